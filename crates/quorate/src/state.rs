//! The arguments and results of calls to the shared state, and to your own state machine.

pub use bytes::Bytes;
pub use quorate_core::{Applied, ConsistencyLevel};
#[cfg(feature = "tokio")]
pub use quorate_dist_state::{
    Changes, Committed, Cursor, Entry, IntoBytes, ParseTokenError, Position, Row, RowChange,
    RowChanges, RowPage, RowStream, Scan, Session,
};
pub use quorate_kv::{
    Condition, Expected, Item, KeyChange, Listing, Op, Page, Reply, Revision, Seen, SessionId,
    Staleness, Swapped, Tag, Watched, Written,
};
