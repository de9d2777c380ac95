//! Routes that show how far writes have been replicated: the lag of each replica, the status of a single write, and
//! writes that were rolled back after a leader change.

pub(crate) mod lag;
pub(crate) mod rolled_back;
pub(crate) mod write_status;
