//! Tools for the data directory of a stopped quorate node: inspect it, recover a cluster that has lost its quorum, and
//! restore a backup.
//!
//! Services use this crate through `quorate::offline`, whose page lists its guarantees, and operators through
//! `quoratectl`. Depend on it directly only for a tool that doesn't run a node.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate-offline = { path = "../quorate/crates/quorate-offline" }
//! ```
//!
//! ```no_run
//! fn main() -> Result<(), quorate_offline::OfflineError> {
//!     println!("the log ends at {}", quorate_offline::inspect("/var/lib/alpha")?.tip);
//!     Ok(())
//! }
//! ```

mod backup_format;
mod bootstrap_abort;
mod error;
mod inspection;
mod recovery;

use std::path::Path;

use quorate_core::{Disk, Identity, Instant, Recovered};
use quorate_replication::{self as replication, Replicator};
use quorate_storage::{DataDirView, FileDisk, Journal, Opened};

pub use backup_format::{Backup, InvalidBackup, restore, restore_to, restore_with};
pub use bootstrap_abort::BootstrapAbort;
pub use error::OfflineError;
pub use inspection::{Aside, Inspection, inspect};
pub use recovery::{Recovery, Statement, is_recovered};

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
#[doc(hidden)]
#[must_use]
pub fn log_of(identity: &Identity, recovered: &Recovered) -> Replicator {
    let config = replication::Config::default();
    Replicator::new(identity.node.clone(), config, recovered, Instant::ZERO).on_disk(identity.disk)
}
