//! Work on the state that is too slow for the node's loop. The driver runs it on another thread, and passes the result
//! back as an input.

use quorate_core::{LogId, Snapshot, SnapshotSource};
use quorate_dist_state::Limits;
use quorate_replication::SnapshotHead;

use super::Applier;
use super::batch::{Batch, FinishedBatch};
use super::first_state::FirstState;
use crate::state_machine::{NamedStateMachine, Unreadable};

/// Slow work that yields a newer state: a snapshot from the leader, or commands for the program's state machine.
#[derive(Debug, Clone)]
pub struct EncodedState(Work);

#[derive(Debug, Clone)]
enum Work {
    /// With the state machine of this program.
    Snapshot(Snapshot, Option<NamedStateMachine>),
    Batch(Box<Batch>),
}

impl EncodedState {
    pub(crate) const fn new(snapshot: Snapshot, own: Option<NamedStateMachine>) -> Self {
        Self(Work::Snapshot(snapshot, own))
    }

    pub(crate) fn of_batch(batch: Batch) -> Self {
        Self(Work::Batch(Box::new(batch)))
    }

    /// Does the work. O(state).
    #[must_use]
    pub fn decode(self) -> DecodedState {
        DecodedState(match self.0 {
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

impl PartialEq for EncodedState {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Work::Snapshot(one, _), Work::Snapshot(other, _)) => one == other,
            (Work::Batch(one), Work::Batch(other)) => one.after() == other.after(),
            _ => false,
        }
    }
}

impl Eq for EncodedState {}

/// The result of [`EncodedState::decode`].
#[derive(Debug, Clone)]
pub struct DecodedState(pub(crate) Done);

#[derive(Debug, Clone)]
pub(crate) enum Done {
    /// With the last entry that the state includes.
    Snapshot(LogId, Result<Box<Applier>, Unreadable>),
    Batch(Box<FinishedBatch>),
    /// The result of [`StateImage::encode_lazily`](super::StateImage::encode_lazily).
    Lazy(Box<(SnapshotSource, SnapshotHead)>),
    /// The state of a cluster that the node is to create.
    First(Box<FirstState>),
}

impl PartialEq for DecodedState {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Done::Snapshot(last, one), Done::Snapshot(at, other)) => {
                (last, one.is_ok()) == (at, other.is_ok())
            }
            (Done::Batch(one), Done::Batch(other)) => one.after == other.after,
            (Done::Lazy(one), Done::Lazy(other)) => one.1 == other.1,
            (Done::First(one), Done::First(other)) => one == other,
            _ => false,
        }
    }
}

impl Eq for DecodedState {}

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
