//! Results of writes, for callers in this process and for network clients.

use quorate_core::{ConsistencyLevel, LogId, NodeId};

use super::item::{Item, Revision};
use super::reply::Reply;

/// A write that reached the requested level.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Written {
    /// The revision that it created; `None` if it was acknowledged before it was applied, as
    /// [`Eventual`](ConsistencyLevel::Eventual) writes are.
    pub mod_revision: Option<Revision>,
    /// How many writes the key has had since it was created, including this one; `None` as above.
    pub version: Option<u64>,
    /// The entry of the log that holds it.
    pub log_id: LogId,
    /// The level reached: the requested one, or a higher one.
    pub reached: ConsistencyLevel,
    /// The nodes known to hold it on disk when it was acknowledged.
    pub acked: Vec<NodeId>,
}

impl Written {
    /// The number of copies known to be on disk.
    #[must_use]
    pub const fn copies(&self) -> usize {
        self.acked.len()
    }
}

/// The result of a command, and the copies that hold it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteResponse {
    /// The state machine's result.
    pub reply: Reply,
    /// The entry of the log that holds the command.
    pub log_id: LogId,
    /// The level reached: the requested one, or a higher one.
    pub reached: ConsistencyLevel,
    /// The nodes known to hold it on disk when it was acknowledged.
    pub acked: Vec<NodeId>,
}

impl WriteResponse {
    /// Converts the result of a command that sets a key.
    ///
    /// # Errors
    ///
    /// The reply, if it belongs to another command.
    pub fn into_written(self) -> Result<Written, Reply> {
        let Self { reply, log_id, reached, acked } = self;
        let (mod_revision, version) = match reply {
            Reply::Set { mod_revision, version } => (Some(mod_revision), Some(version)),
            Reply::Pending => (None, None),
            other => return Err(other),
        };
        Ok(Written { mod_revision, version, log_id, reached, acked })
    }
}

/// The result of a compare-and-swap. The compiler warns if it is ignored:
///
/// ```compile_fail
/// # #![deny(unused_must_use)]
/// # fn compare_and_swap() -> Option<quorate_kv::Swapped> { None }
/// compare_and_swap().unwrap();
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "nothing was written unless `swapped` is true"]
pub struct Swapped {
    /// Whether the key held the expected value and was changed.
    pub swapped: bool,
    /// The current item.
    pub current: Option<Item>,
}
