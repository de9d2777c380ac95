//! Inspection of a data directory.

use std::path::Path;

use quorate_core::internal::state_bytes_of;
use quorate_core::{
    Ballot, BootstrapPromise, Configuration, Disk, Identity, LogId, LogIndex, LogView as _,
    Recovered,
};
use quorate_storage::internal::{examine_aside_with, examine_with};
use quorate_storage::{DataDirView, OpenError, Torn};

use crate::data_dir::log_of;
use crate::error::OfflineError;
use crate::load_state::streaming;
use crate::recovery_report::statements;

/// The contents of a data directory, as far as they can be read.
#[derive(Debug)]
#[non_exhaustive]
pub struct Inspection {
    /// Whether a process uses it, so that this may be outdated already.
    pub in_use: bool,
    /// Why a node would not start on it. The other fields then show the state before the damage.
    pub damage: Option<OpenError>,
    /// The incomplete record that a crash or an interrupted copy left at the end.
    pub torn: Option<Torn>,
    /// The node that owns it; `None` if that cannot be read.
    pub identity: Option<Identity>,
    /// The highest term promised, and the vote in it.
    pub ballot: Ballot,
    /// The node's promise and accepted proposal in the bootstrap of the cluster.
    pub promise: BootstrapPromise,
    /// The last entry of the log.
    pub tip: LogId,
    /// The highest commit index on the disk; later entries may be committed, too.
    pub commit: LogIndex,
    /// The last entry of the newest snapshot, and the size of its state in bytes.
    pub snapshot: Option<(LogId, usize)>,
    /// The newest configuration in the log.
    pub configuration: Configuration,
    /// Damaged journals that were set aside, the oldest first.
    pub aside: Vec<Aside>,
    /// A line for each recovery that was begun. If the last one does not lead to the directory's
    /// cluster, it was interrupted.
    pub recoveries: Vec<String>,
}

/// A journal that was set aside, as far as it can be read.
#[derive(Debug)]
#[non_exhaustive]
pub struct Aside {
    /// The prefix of its file names. Without the prefix they are a data directory.
    pub prefix: String,
    /// The damage; `None` if the journal is intact and was set aside because its state had
    /// diverged.
    pub damage: Option<OpenError>,
    /// The last entry that can be read.
    pub tip: LogId,
    /// The highest commit index on the disk.
    pub commit: LogIndex,
}

/// Inspects the data directory `path` without changing it; it may be in use or damaged. Reads all
/// files.
///
/// # Errors
///
/// [`OfflineError::DataDir`] if it does not exist or cannot be read, [`OfflineError::Unused`] if no
/// node has ever run on it.
pub fn inspect(path: impl AsRef<Path>) -> Result<Inspection, OfflineError> {
    let mut view = DataDirView::open(path)?;
    if !view.has_journal()? {
        return Err(OfflineError::Unused);
    }
    for _ in 1..ATTEMPTS_MAX {
        let in_use = view.is_in_use()?;
        let found = Inspection::of(&mut view, in_use);
        // Files that a node writes meanwhile may look damaged once, but not every time.
        if !in_use || found.damage.is_none() {
            return Ok(found);
        }
    }
    let in_use = view.is_in_use()?;
    Ok(Inspection::of(&mut view, in_use))
}

/// How often to inspect a directory in use that seems damaged.
const ATTEMPTS_MAX: usize = 10;

impl Inspection {
    fn of(disk: &mut dyn Disk, in_use: bool) -> Self {
        let examined = examine_with(disk, &streaming());
        let recovered = examined.recovered;
        let LogSummary { tip, commit, configuration } = LogSummary::of(&recovered);
        let snapshot = match &examined.opened.detached {
            Some(detached) => detached.file(),
            None => recovered.snapshot.as_ref().map(|it| (it.last, state_bytes_of(it))),
        };
        Self {
            in_use,
            damage: examined.damage,
            // In a running node an incomplete record is a write in progress.
            torn: if in_use { None } else { examined.opened.torn },
            tip,
            commit,
            configuration,
            snapshot: snapshot
                .map(|(last, bytes)| (last, usize::try_from(bytes).unwrap_or(usize::MAX))),
            identity: recovered.identity,
            ballot: recovered.ballot,
            promise: recovered.promise,
            aside: aside(disk),
            recoveries: statements(disk),
        }
    }
}

fn aside(disk: &mut dyn Disk) -> Vec<Aside> {
    // If not even the file names can be read, another field reports that already.
    let examined = examine_aside_with(disk, &streaming()).unwrap_or_default().into_iter();
    let all = examined.map(|(prefix, examined)| {
        let LogSummary { tip, commit, .. } = LogSummary::of(&examined.recovered);
        Aside { prefix, damage: examined.damage, tip, commit }
    });
    all.collect()
}

#[derive(Default)]
struct LogSummary {
    tip: LogId,
    commit: LogIndex,
    configuration: Configuration,
}

impl LogSummary {
    fn of(recovered: &Recovered) -> Self {
        let Some(identity) = &recovered.identity else { return Self::default() };
        let replicator = log_of(identity, recovered);
        let log = replicator.log();
        Self { tip: log.tip(), commit: log.commit(), configuration: log.configuration().clone() }
    }
}
