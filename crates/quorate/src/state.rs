//! The arguments and results of calls to the shared state, and to your own state machine.

pub use quorate_core::{Applied, ConsistencyLevel};
#[cfg(feature = "tokio")]
pub use quorate_dist_state::{Changes, Entry};
pub use quorate_kv::{
    Committed, Condition, Expected, IntoKey, Item, KeyChange, Listing, LockInfo, Op, Page, Reply,
    Revision, Seen, Staleness, Swapped, Watched, Written,
};
pub use quorate_raft::EncodedStateMachine;

#[cfg(feature = "tokio")]
pub use crate::runtime::Session;
