//! Client requests: reads, consistency levels, sessions and rolled-back writes.

pub(crate) mod confirmed_reads;
pub(crate) mod follower_reads;
pub(crate) mod key_expiry;
pub(crate) mod levels;
pub(crate) mod rolled_back;
pub(crate) mod sessions;
