//! Prepares the program's state machine for a node, and saves it when the node shuts down.

use std::sync::Arc;
use std::time::Duration;

use quorate_config::Config;
use quorate_core::{BootClock, Clock as _, Instant};
use quorate_machine::NamedStateMachine;
use quorate_machine::internal::{CHECKED, CallTimer, Supervision, supervised};
use quorate_status::Problem;
use quorate_storage::Journal;
use quorate_storage::internal::{has_flag, set_flag};

use crate::runtime::inner::Symptoms;
use crate::runtime::upgrades::DryRuns;

/// Whether the data on the disk of `journal` is marked as strictly checked. Blocks.
pub(super) fn is_marked_checked(journal: &Journal) -> bool {
    has_flag(journal, CHECKED)
}

/// Puts `state_machine` under supervision. Blocks.
pub(super) fn supervise(
    state_machine: NamedStateMachine,
    config: &Config,
    refuses_loss: bool,
    symptoms: Arc<Symptoms>,
    seed: u64,
) -> DryRuns {
    let supervision = Supervision {
        refuses_loss,
        drop_fields: config.state_machine.drop_fields.clone(),
        timer: Some(Box::new(Timer(symptoms))),
        ..Supervision::default()
    };
    DryRuns::new(supervised(state_machine, supervision), seed)
}

/// Completes the snapshot that the node took at shutdown. Blocks.
pub(super) fn complete_snapshot(journal: &mut Journal) {
    let mut written = Ok(None);
    while written.is_ok() && journal.has_background_work() {
        written = journal.do_background_work();
    }
    match written.and_then(|_| journal.mark_durable()) {
        Ok(()) => mark_checked(journal),
        Err(error) => {
            tracing::warn!(%error, "could not save a snapshot, so the next start replays the log");
        }
    }
}

/// Marks the data on the disk of `journal` as strictly checked. A failure is only logged. Blocks.
pub(super) fn mark_checked(journal: &mut Journal) {
    if let Err(error) = set_flag(journal, CHECKED) {
        tracing::warn!(%error, "could not mark the data of the state machine as checked");
    }
}

struct Timer(Arc<Symptoms>);

impl CallTimer for Timer {
    fn now(&self) -> Instant {
        BootClock.now()
    }

    fn slow(&self, text: String) {
        self.0.incident(Problem::SlowStateMachineCall, &text, Duration::from_secs(60));
    }
}
