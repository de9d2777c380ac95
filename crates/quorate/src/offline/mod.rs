//! Offline tools for the data directory of a stopped node: inspect it, recover a cluster without a
//! quorum, restore a backup, abort a bootstrap.
//!
//! `quoratectl` offers them on the command line, and `docs/operations/recovery.md` says when to use them.
//! They read and write with the same journal, log and state machine as a node.
//!
//! # Example
//!
//! ```no_run
//! use quorate::offline::{Recovery, inspect, lock};
//!
//! println!("{:?}", inspect("/var/lib/alpha")?.tip);
//! let recovery = Recovery::prepare(lock("/var/lib/alpha")?, 0)?;
//! println!("{}", recovery.statement()); // nothing has changed yet
//! recovery.carry_out()?;
//! # Ok::<(), quorate::offline::OfflineError>(())
//! ```
//!
//! # Invariants
//!
//! - **U1** After a crash at any moment, a directory is either unchanged or completely recovered.
//! - **U2** A recovered node keeps all entries of its directory, also those after the commit index,
//!   because some of them may have been acknowledged.
//! - **U3** Terms, log indexes, revisions and sessions of a recovered cluster are higher than all
//!   those of the old cluster, and of every earlier recovery of it.
//! - **U4** A recovered cluster shares no cluster id, disk id or log index with the rest of the old
//!   one. So the two never merge or elect a leader together, and a copy of the old log is replaced
//!   as a whole.
//! - **U5** Directories that are in use or damaged are not changed, and an inspection changes
//!   nothing.
//! - **U6** An aborted bootstrap keeps the promised ballot, so no message of its rounds is accepted
//!   again. The directory of a node with a cluster is not changed.
//! - **U7** A restored cluster has the state of one moment of the old cluster, and U3 and U4 hold for it.
//! - **U8** After a restore that failed or was interrupted, no node starts on the directory, and the next
//!   restore works.
//!
//! # Out of scope
//!
//! Tasks that need a running node: use its API. Confirmation by the operator: `quoratectl` asks.
//!
//! # Sources
//!
//! hashicorp/raft's `RecoverCluster` also takes the whole log as committed.

mod backup;
mod bootstrap;
mod error;
mod inspection;
mod recovery;

use std::path::Path;

use quorate_core::{Disk, Identity, Instant, Recovered};
use quorate_replication::{self as replication, Replicator};
use quorate_storage::{DataDirView, FileDisk, Journal, Opened};

pub use crate::deprecated::in_offline::*;
pub use backup::{Backup, InvalidBackup, restore, restore_to, restore_with};
pub use bootstrap::BootstrapAbort;
pub use error::OfflineError;
pub use inspection::{Aside, Inspection, inspect};
pub use recovery::{Recovery, Statement};

/// Locks the data directory `path`, so that no node can start on it. Does not create it.
///
/// # Errors
///
/// [`OfflineError::Folder`] if it does not exist or is in use, [`OfflineError::Unused`] if no node
/// has ever run on it.
pub fn lock(path: impl AsRef<Path>) -> Result<Box<dyn Disk>, OfflineError> {
    if !DataDirView::open(&path)?.has_journal()? {
        return Err(OfflineError::Unused);
    }
    Ok(Box::new(FileDisk::open(path)?))
}

/// Reads the directory with its identity; refuses a damaged one.
fn read(disk: &mut dyn Disk) -> Result<(Identity, Recovered, Opened), OfflineError> {
    let examined = Journal::examine(disk);
    if let Some(damage) = examined.damage {
        return Err(damage.into());
    }
    let identity = examined.recovered.identity.clone().ok_or(OfflineError::Unused)?;
    Ok((identity, examined.recovered, examined.opened))
}

/// The log with which the node would start.
pub(crate) fn log_of(identity: &Identity, recovered: &Recovered) -> Replicator {
    let config = replication::Config::default();
    Replicator::new(identity.node.clone(), config, recovered, Instant::ZERO).on_disk(identity.disk)
}
