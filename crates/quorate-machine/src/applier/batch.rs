//! Runs commands of the program's state machine outside of the node's loop, so that a slow one delays no heartbeat.
//!
//! A [`Batch`] takes the state machine and a copy of the store, which decides whether a command is a retry. It applies the
//! entries and records the answers. The loop then applies the same entries to its own store, with those answers.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{Entry, LogId, Payload};
use quorate_kv::Command;

use super::Applier;
use crate::state_machine::{NamedStateMachine, Unreadable};

/// A batch starts no further command after this long, because no reply is sent until the batch has finished.
const BATCH_TIME_MAX: Duration = Duration::from_millis(10);

/// How an [`Applier`] handles commands of the state machine.
#[derive(Debug, Clone)]
pub(super) enum Mode {
    /// It runs them.
    Direct,
    /// It skips them: this is a preview of uncommitted entries for reads of keys.
    Preview,
    /// It runs them in a batch, and keeps the answers.
    Recording(VecDeque<Bytes>),
    /// A batch has the state machine, so no entry can be applied.
    Waiting,
    /// The state machine has run the entries up to this one already, with these answers.
    Replaying(LogId, VecDeque<Bytes>),
    /// The keys have made room for a snapshot that is being loaded, so nothing can be applied or read.
    Unloaded,
}

impl Mode {
    /// The answer to a command. `run` executes it on the state machine, and is called only if this mode requires that.
    pub(super) fn answer(&mut self, run: impl FnOnce() -> Bytes) -> Bytes {
        match self {
            Self::Direct => run(),
            Self::Preview => Bytes::new(),
            Self::Recording(answers) => {
                let answer = run();
                answers.push_back(answer.clone());
                answer
            }
            Self::Replaying(_, answers) => answers.pop_front().expect("the batch ran this command"),
            Self::Waiting | Self::Unloaded => unreachable!("no entry is applied in this mode"),
        }
    }
}

/// Committed entries, with the state to apply them to.
#[derive(Debug, Clone)]
pub(crate) struct Batch {
    applier: Applier,
    entries: Vec<Entry>,
}

/// A batch that has run.
#[derive(Debug, Clone)]
pub(crate) struct FinishedBatch {
    /// The last entry before the batch.
    pub(super) after: LogId,
    /// How many commands it ran, and how long they took together.
    pub(crate) commands: u32,
    pub(crate) took: Duration,
    result: Result<(Option<NamedStateMachine>, Mode), Unreadable>,
}

impl Batch {
    pub(super) const fn after(&self) -> LogId {
        self.applier.applied
    }

    pub(super) fn run(mut self) -> FinishedBatch {
        let after = self.after();
        let elapsed = self.apply_for_a_while();
        let Applier { own, mode, applied, .. } = self.applier;
        let Mode::Recording(answers) = mode else { unreachable!("a batch records") };
        let commands = u32::try_from(answers.len()).unwrap_or(u32::MAX).max(1);
        let took = elapsed.as_ref().copied().unwrap_or_default();
        let result = elapsed.map(|_| (own, Mode::Replaying(applied, answers)));
        FinishedBatch { after, commands, took, result }
    }

    /// Applies at least one entry, and returns the time taken. The rest goes into the next batch.
    fn apply_for_a_while(&mut self) -> Result<Duration, Unreadable> {
        let now = |applier: &Applier| applier.own().and_then(NamedStateMachine::now);
        let began = now(&self.applier);
        let mut took = Duration::ZERO;
        for entry in &self.entries {
            self.applier.apply(entry)?;
            let ended = now(&self.applier);
            if let Some(began) = began
                && let Some(ended) = ended
            {
                took = ended.since(began);
            }
            if took >= BATCH_TIME_MAX {
                break;
            }
        }
        Ok(took)
    }
}

impl Applier {
    /// Whether the state machine is here, and at the same entry as the store.
    pub(crate) const fn is_whole(&self) -> bool {
        matches!(self.mode, Mode::Direct)
    }

    pub(crate) const fn waits_for_batch(&self) -> bool {
        matches!(self.mode, Mode::Waiting)
    }

    pub(crate) const fn is_unloaded(&self) -> bool {
        matches!(self.mode, Mode::Unloaded)
    }

    /// Whether applying `entry` would run the state machine.
    pub(crate) fn runs_own(&self, entry: &Entry) -> bool {
        let Payload::Command(bytes) = &entry.payload else { return false };
        self.is_whole()
            && self.store.state_machine().is_some()
            && quorate_wire::decode::<Command>(bytes)
                .is_ok_and(|command| command.op.state_machine_op().is_some())
    }

    /// Hands the state machine to a batch of the next `entries`.
    pub(crate) fn start_batch(&mut self, entries: Vec<Entry>) -> Batch {
        debug_assert!(self.is_whole(), "only one batch runs at a time");
        debug_assert!(!entries.is_empty(), "the replay of an empty batch would never end");
        let own = self.own.as_mut().map(NamedStateMachine::take);
        self.mode = Mode::Waiting;
        Batch {
            applier: Self { own, mode: Mode::Recording(VecDeque::new()), ..self.clone() },
            entries,
        }
    }

    /// Takes the state machine back, unless a snapshot has replaced the state meanwhile.
    pub(crate) fn finish_batch(&mut self, batch: FinishedBatch) -> Result<(), Unreadable> {
        if self.waits_for_batch() && self.applied == batch.after {
            let (own, mode) = batch.result?;
            self.own = own;
            self.mode = mode;
        }
        Ok(())
    }
}
