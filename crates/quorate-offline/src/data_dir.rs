//! Locks and reads the data directory of a stopped node.

use std::path::Path;

use quorate_core::{Disk, Identity, Instant, Recovered};
use quorate_machine::internal::SplitSnapshot;
use quorate_replication::{self as replication, Replicator};
use quorate_storage::internal::{DetachedState, examine_with};
use quorate_storage::{DataDirView, FileDisk, Torn};

use crate::error::OfflineError;
use crate::load_state::streaming;

/// Locks the data directory `path`, so that no node can start on it. Does not create it.
///
/// # Errors
///
/// [`OfflineError::DataDir`] if it does not exist or is in use, [`OfflineError::Unused`] if no node
/// has ever run on it.
pub fn lock(path: impl AsRef<Path>) -> Result<Box<dyn Disk>, OfflineError> {
    if !DataDirView::open(&path)?.has_journal()? {
        return Err(OfflineError::Unused);
    }
    Ok(Box::new(FileDisk::open(path)?))
}

/// What an undamaged data directory holds.
pub(crate) struct Contents {
    pub(crate) identity: Identity,
    pub(crate) recovered: Recovered,
    pub(crate) state: StateSource,
    /// The incomplete record that a crash left at the end.
    pub(crate) torn: Option<Torn>,
}

/// Where the state of the recovered snapshot is.
pub(crate) enum StateSource {
    /// In that snapshot, if there is one.
    Recovered,
    Disk(DetachedState),
    Backup(SplitSnapshot),
}

/// Reads the directory. Fails if it is damaged, or if no node has run on it.
pub(crate) fn read(disk: &mut dyn Disk) -> Result<Contents, OfflineError> {
    let examined = examine_with(disk, &streaming());
    if let Some(damage) = examined.damage {
        return Err(damage.into());
    }
    let identity = examined.recovered.identity.clone().ok_or(OfflineError::Unused)?;
    let state = examined.opened.detached.map_or(StateSource::Recovered, StateSource::Disk);
    Ok(Contents { identity, recovered: examined.recovered, state, torn: examined.opened.torn })
}

/// The log with which the node would start.
#[must_use]
pub fn log_of(identity: &Identity, recovered: &Recovered) -> Replicator {
    let config = replication::Config::default();
    Replicator::new(identity.node.clone(), config, recovered, Instant::ZERO).on_disk(identity.disk)
}
