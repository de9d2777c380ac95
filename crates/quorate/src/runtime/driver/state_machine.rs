//! Prepares the program's state machine for a node, and saves it when the node shuts down.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant};
use quorate_machine::internal::{CallTimer, DryRuns, Supervision};
use quorate_storage::Journal;
use quorate_tokio::StateDir;

use crate::runtime::inner::Symptoms;
use crate::{Config, NamedStateMachine};

/// The subdirectory and file that mark data as checked. Earlier releases dropped unknown fields silently, so their data may
/// have fields that the program removed long ago. Those only cause a warning until a snapshot has replaced them.
const MARK: (&str, &str) = ("state-machine", "checked");

/// Puts `own` under supervision. `directory` is the data directory, and `is_new` says whether it is empty. Blocks.
pub(super) fn supervise(
    own: NamedStateMachine,
    config: &Config,
    (directory, is_new): (Option<&Path>, bool),
    symptoms: Arc<Symptoms>,
    seed: u64,
) -> DryRuns {
    let read_mark = |directory: &Path| {
        if is_new {
            mark_checked(directory);
        }
        StateDir::open(directory.join(MARK.0)).ok()?.read::<bool>(MARK.1).ok()?
    };
    let supervision = Supervision {
        refuses_loss: is_new | directory.and_then(read_mark).is_some(),
        drop_fields: config.state_machine.drop_fields.clone(),
        timer: Some(Box::new(Timer(symptoms))),
        ..Supervision::default()
    };
    DryRuns::new(own.supervised(supervision), seed)
}

/// Completes the snapshot that the node took at shutdown. Blocks.
pub(super) fn complete_snapshot(journal: &mut Journal, directory: Option<PathBuf>) {
    let mut written = Ok(None);
    while written.is_ok() && journal.has_background_work() {
        written = journal.do_background_work();
    }
    match written.and_then(|_| journal.mark_durable()) {
        Ok(()) => directory.iter().for_each(|directory| mark_checked(directory)),
        Err(error) => {
            tracing::warn!(%error, "could not save a snapshot, so the next start replays the log");
        }
    }
}

fn mark_checked(directory: &Path) {
    let written = StateDir::open(directory.join(MARK.0)).map_err(io::Error::other);
    if let Err(error) = written.and_then(|mut directory| directory.write(MARK.1, &true)) {
        tracing::warn!(%error, "could not mark the data of the state machine as checked");
    }
}

struct Timer(Arc<Symptoms>);

impl CallTimer for Timer {
    fn now(&self) -> Instant {
        BootClock.now()
    }

    fn slow(&self, text: String) {
        self.0.incident("slow call", &text, Duration::from_secs(60));
    }
}
