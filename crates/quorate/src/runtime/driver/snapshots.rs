//! Takes snapshots outside of the node's loop.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::internal::FORMAT_4_STATE_BYTES_MAX;
use quorate_core::{Instant, LogIndex};
use quorate_machine::internal::{copy_state, encode_for_node, is_state_whole};
use quorate_machine::{NodeMachine, StateImage};
use quorate_status::Problem;
use quorate_storage::Journal;
use quorate_storage::internal::has_compacted;
use quorate_tokio::blocking;
use tokio::runtime::Handle;

use crate::runtime::error::catching;
use crate::runtime::inner::Inner;

#[derive(Default)]
pub(super) struct Snapshots {
    /// When to try a failed snapshot again. The log asks only once.
    retry_at: Arc<Mutex<Option<Instant>>>,
    /// The last index of a snapshot that the journal may not have written yet, and when to check that.
    unconfirmed: Arc<Mutex<Option<(LogIndex, Instant)>>>,
    /// Whether the journal has been told that the state is too large for older releases.
    is_beyond_format_4: bool,
}

impl Snapshots {
    /// Encodes `image` and passes the result to the node.
    pub(super) fn take(&self, now: Instant, image: StateImage, inner: Arc<Inner>) {
        let retry_at = self.retry_at.clone();
        let runtime = Handle::current();
        let free = move |state| drop(runtime.spawn(blocking(|| drop(state))));
        tokio::spawn(async move {
            let error = match blocking(|| catching(|| encode_for_node(image, free))).await {
                Ok(Ok(Ok(inputs))) => {
                    for input in inputs {
                        // An error means that the node has stopped.
                        drop(inner.calls.inputs().send(input.into()).await);
                    }
                    inner.symptoms.set_problem(Problem::SnapshotFailing, None);
                    return;
                }
                Ok(Ok(Err(error))) => error.0,
                Ok(Err(panic)) => panic.to_string(),
                Err(error) => error.to_string(),
            };
            let text =
                format!("{} cannot take a snapshot, so its log keeps growing: {error}", inner.me);
            tracing::error!("{text}");
            inner.symptoms.set_problem(Problem::SnapshotFailing, Some(text));
            *retry_at.lock() = Some(now + RETRY_AFTER);
        });
    }

    /// The state to take a snapshot of, if it is time to repeat a failed one.
    pub(super) fn to_retry(&self, now: Instant, machine: &NodeMachine) -> Option<StateImage> {
        let mut retry_at = self.retry_at.lock();
        let is_due = retry_at.is_some_and(|at| at <= now) && is_state_whole(machine);
        if !is_due {
            return None;
        }
        *retry_at = None;
        drop(retry_at);
        copy_state(machine)
    }

    /// The snapshot up to `index` was passed to the journal.
    pub(super) fn submitted(&self, now: Instant, index: LogIndex) {
        *self.unconfirmed.lock() = Some((index, now + RETRY_AFTER));
    }

    /// A check for the storage thread, if one is due. The journal discards a snapshot when the disk is full, and the node
    /// would take the next one only after the log has grown by the size of the state.
    pub(super) fn to_confirm(&self, now: Instant) -> Option<impl FnOnce(&Journal) + use<>> {
        let (index, _) = self.unconfirmed.lock().take_if(|(_, at)| *at <= now)?;
        let unconfirmed = self.unconfirmed.clone();
        let retry_at = self.retry_at.clone();
        Some(move |journal: &Journal| match has_compacted(journal, index) {
            Some(true) => {}
            Some(false) => *retry_at.lock() = Some(now + RETRY_DISCARDED_AFTER),
            None => {
                unconfirmed.lock().get_or_insert((index, now + RETRY_AFTER));
            }
        })
    }

    /// Whether the state has just become too large for older releases.
    pub(super) fn outgrows_format_4(&mut self, machine: &NodeMachine) -> bool {
        let is_new = !self.is_beyond_format_4 && machine.store().bytes() > FORMAT_4_STATE_BYTES_MAX;
        self.is_beyond_format_4 |= is_new;
        is_new
    }
}

/// How long after a failed snapshot the next one is taken.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// The further wait after a discarded one, because each attempt may fill the disk.
const RETRY_DISCARDED_AFTER: Duration = Duration::from_secs(90);

#[cfg(test)]
mod tests {
    use quorate_core::{ClusterTime, Configuration, LogId, Record, Snapshot};
    use quorate_storage::{Options, SimDisk};

    use super::*;

    #[test]
    fn only_a_snapshot_that_the_journal_has_discarded_is_taken_again() {
        let (mut journal, _) = Journal::open(SimDisk::new().attach(), Options::default()).unwrap();
        let written = Snapshot {
            last: LogId::new(1, 5),
            time: ClusterTime::ZERO,
            configuration: Configuration::default(),
            state: "state".into(),
        };
        journal.write(&Record::Snapshot(written)).unwrap();
        let second = |count: u64| Instant::from_millis(count * 1_000);
        for (index, retry_at) in [(5, None), (6, Some(second(120)))] {
            let snapshots = Snapshots::default();
            snapshots.submitted(second(0), LogIndex(index));
            assert!(snapshots.to_confirm(second(29)).is_none());
            snapshots.to_confirm(second(30)).unwrap()(&journal);
            assert_eq!(*snapshots.retry_at.lock(), retry_at);
            assert!(snapshots.to_confirm(second(90)).is_none());
        }
    }
}
