//! This node's Raft replica: its election, its log and the state applied from that log, all backed by one disk.
//!
//! [`RaftReplica`](raft::RaftReplica) is the entry point. The other modules pace the applying of entries, detect a disk
//! that can't be trusted, and expire sessions and locks.

mod applied_state;
pub(crate) mod apply_lag;
pub(crate) mod command_window;
mod disk_trust;
pub(crate) mod finding;
mod outages;
pub(crate) mod raft;
mod recent_lock_tickets;
pub(crate) mod session_and_lock_expiry;
pub(crate) mod witness;
