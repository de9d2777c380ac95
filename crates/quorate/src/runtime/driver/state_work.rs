//! The driver's work on whole states: storing, receiving, loading and decoding them outside of the node's loop.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::Instant;
use quorate_core::internal::{SnapshotPiece, state_bytes_of};
use quorate_machine::internal::DiskTask;
use quorate_machine::{BackgroundWork, Effect, NodeInput, NodeMachine, WorkResult};
use quorate_offline::internal::{OpenedState, run_disk_task};
use quorate_status::Problem;
use quorate_storage::internal::begin_large_format;
use quorate_tokio::{Perform as _, blocking};
use tokio::sync::{mpsc, oneshot};

use super::effects::Performer;
use super::load_progress::Reporter;
use crate::runtime::error::{StopReason, catching};
use crate::runtime::inner::Inner;

/// A transfer without a new piece for this long has probably been given up.
const TRANSFER_SHOWN_FOR: Duration = Duration::from_secs(5);

impl Performer {
    /// Passes `work` to another thread.
    pub(super) fn start_work(&self, work: BackgroundWork) {
        let stop_sender = self.stop_sender.clone();
        tokio::spawn(run_in_background(|| work.run(), self.inner.clone(), stop_sender));
    }

    /// Passes `task` to the storage thread.
    pub(super) fn run_on_disk(&self, now: Instant, task: DiskTask) -> Result<(), StopReason> {
        let (sender, opened) = oneshot::channel();
        match &task {
            DiskTask::Store(snapshot) => self.snapshots.submitted(now, snapshot.last().index),
            DiskTask::Receive(piece) => self.show_transfer(piece),
            DiskTask::ReceiveWhole(_) => {}
            DiskTask::Load(_) => self.load_in_background(opened),
        }
        self.storage.run(move |journal| {
            if let Some(state) = run_disk_task(journal, task)? {
                // An error means that the node has stopped.
                let _ = sender.send(state);
            }
            Ok(())
        })
    }

    /// Shows in the health summary how much of the leader's snapshot has arrived with `piece`.
    fn show_transfer(&self, piece: &SnapshotPiece) {
        let total = state_bytes_of(&piece.of);
        let done = piece.offset + piece.data.len() as u64;
        let text = format!(
            "{} is receiving the leader's state, and has {} of {} MiB: wait, because a restart begins the transfer again",
            self.inner.me,
            done >> 20,
            total >> 20
        );
        let shown_for = if done < total { TRANSFER_SHOWN_FOR } else { Duration::ZERO };
        self.inner.symptoms.incident(Problem::ReceivingState, &text, shown_for);
    }

    /// Loads the leader's snapshot once its file is `opened`, and passes the state to the node.
    fn load_in_background(&self, opened: oneshot::Receiver<OpenedState>) {
        let inner = self.inner.clone();
        let stop_sender = self.stop_sender.clone();
        tokio::spawn(async move {
            // If the storage thread has ended, it has stopped the node too.
            let Ok(state) = opened.await else { return };
            let node = inner.clone();
            let load = move || {
                let mut reporter = Reporter::new(|text| {
                    let text =
                        format!("{} has received the leader's state, and is {text}", node.me);
                    node.symptoms.set_problem(Problem::LoadingState, Some(text));
                });
                let loaded = state.load(|done, total| reporter.report("snapshot", done, total));
                node.symptoms.set_problem(Problem::LoadingState, None);
                loaded
            };
            run_in_background(load, inner, stop_sender).await;
        });
    }

    /// Repeats a snapshot that failed or was discarded, and switches the format when the state has outgrown it.
    pub(super) fn tend_snapshots(
        &mut self,
        now: Instant,
        machine: &NodeMachine,
    ) -> Result<(), StopReason> {
        if let Some(image) = self.snapshots.to_retry(now, machine) {
            self.perform(now, Effect::Encode(image))?;
        }
        if let Some(confirm) = self.snapshots.to_confirm(now) {
            self.storage.run(|journal| {
                confirm(journal);
                Ok(())
            })?;
        }
        if self.snapshots.outgrows_format_4(machine) {
            tracing::info!(
                "the state is larger than 1 GiB, so the data directory has format 5, and a release that reads only \
                 format 4 can no longer open it"
            );
            self.storage.run(begin_large_format)?;
        }
        Ok(())
    }
}

/// Runs `work` outside of the loop, and passes the state to the node.
async fn run_in_background(
    work: impl FnOnce() -> WorkResult + Send + 'static,
    inner: Arc<Inner>,
    stop_sender: mpsc::Sender<StopReason>,
) {
    match blocking(|| catching(work)).await {
        Ok(Ok(state)) => drop(inner.calls.inputs().send(NodeInput::Decoded(state).into()).await),
        // Without this state the node can apply nothing more.
        Ok(Err(panic)) => drop(stop_sender.try_send(panic)),
        Err(_) => drop(stop_sender.try_send(StopReason::RuntimeEnded)),
    }
}
