//! Work on the state that is too slow for the node's loop. The driver runs it on another thread, and passes the result
//! back as an input.

use quorate_core::{LogId, Snapshot};
use quorate_kv::Limits;

use super::Applier;
use super::batch::{Batch, FinishedBatch};
use super::lazy_snapshot::LazySnapshot;
use crate::state_machine::{NamedStateMachine, Unreadable};

/// Work that is too slow for the node's loop, such as decoding a leader's snapshot or running commands of the program's
/// state machine.
#[derive(Debug, Clone)]
pub struct BackgroundWork(Work);

#[derive(Debug, Clone)]
enum Work {
    /// With the state machine of this program.
    Snapshot(Snapshot, Option<NamedStateMachine>),
    Batch(Box<Batch>),
}

impl BackgroundWork {
    pub(crate) const fn new(snapshot: Snapshot, own: Option<NamedStateMachine>) -> Self {
        Self(Work::Snapshot(snapshot, own))
    }

    pub(crate) fn of_batch(batch: Batch) -> Self {
        Self(Work::Batch(Box::new(batch)))
    }

    /// Does the work. O(state).
    #[must_use]
    pub fn run(self) -> WorkResult {
        WorkResult(match self.0 {
            Work::Snapshot(snapshot, own) => {
                let mut applier = Applier::new(Limits::default()).with(own);
                Done::Snapshot(
                    snapshot.last,
                    applier.install(&snapshot).map(|()| Box::new(applier)),
                )
            }
            Work::Batch(batch) => Done::Batch(Box::new(batch.run())),
        })
    }
}

impl PartialEq for BackgroundWork {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Work::Snapshot(one, _), Work::Snapshot(other, _)) => one == other,
            (Work::Batch(one), Work::Batch(other)) => one.after() == other.after(),
            _ => false,
        }
    }
}

impl Eq for BackgroundWork {}

/// The result of [`BackgroundWork::run`], or of other work outside of the node's loop.
#[derive(Debug, Clone)]
pub struct WorkResult(pub(crate) Done);

/// Tells the node that encoding its state has failed with [`SnapshotError::Damaged`](super::SnapshotError::Damaged).
pub const STATE_DAMAGED: WorkResult = WorkResult(Done::Damaged);

#[derive(Debug, Clone)]
pub(crate) enum Done {
    /// With the last entry that the state includes.
    Snapshot(LogId, Result<Box<Applier>, Unreadable>),
    Batch(Box<FinishedBatch>),
    /// The result of [`StateImage::encode_lazily`](crate::internal::encode_lazily).
    Lazy(Box<LazySnapshot>),
    /// An image of the state did not match its digest.
    Damaged,
}

impl PartialEq for WorkResult {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Done::Snapshot(last, one), Done::Snapshot(at, other)) => {
                (last, one.is_ok()) == (at, other.is_ok())
            }
            (Done::Batch(one), Done::Batch(other)) => one.after == other.after,
            (Done::Lazy(one), Done::Lazy(other)) => one.source.last() == other.source.last(),
            (Done::Damaged, Done::Damaged) => true,
            _ => false,
        }
    }
}

impl Eq for WorkResult {}

/// A state that a newer one has replaced.
#[derive(Debug, Clone)]
pub struct ReplacedState(Box<Applier>);

impl ReplacedState {
    pub(crate) fn new(applier: Applier) -> Self {
        Self(Box::new(applier))
    }
}

impl PartialEq for ReplacedState {
    fn eq(&self, other: &Self) -> bool {
        self.0.applied == other.0.applied
    }
}

impl Eq for ReplacedState {}
