//! Runs the node's loop, and shuts the node down in order. However it ends, its ports and its data directory are free before
//! the end is reported.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use quorate_core::internal::SnapshotSource;
use quorate_core::{Clock as _, Machine as _, Outbox, Record};
use quorate_kv::{Answer, Failure};
use quorate_machine::internal::{copy_state, is_large, is_state_whole, split_snapshot, try_encode};
use quorate_machine::{Effect, NamedStateMachine, NodeInput, NodeMachine};
use quorate_offline::Recovery;
use quorate_offline::internal::prepare_ephemeral_recovery;
use quorate_storage::Journal;
use quorate_storage::internal::{cancel_snapshots, compact};
use quorate_tokio::{
    BootClock, Perform as _, StorageThread, Transport, WithPermit, blocking, drive,
};
use tokio::sync::mpsc;

use super::effects::Performer;
use super::state_machine::complete_snapshot;
use crate::runtime::error::{StopReason, catching};
use crate::runtime::handles::ephemeral::live_recovery;
use crate::runtime::inner::Inner;

/// What a running node holds. If its runtime shuts down, the fields are dropped in this order.
pub(super) struct Resources {
    /// First, because the storage thread may wait for room in this queue.
    pub(super) inputs: mpsc::Receiver<WithPermit<NodeInput>>,
    pub(super) performer: Performer,
    pub(super) stopped: StoppedOnDrop,
}

/// Publishes the end of the node, even if its runtime ends.
pub(super) struct StoppedOnDrop(pub(super) Arc<Inner>);

impl Drop for StoppedOnDrop {
    fn drop(&mut self) {
        self.0.published.clear_leader();
        self.0.calls.end();
        self.0.network.transport().release_datagram_socket();
        self.0.end(if std::thread::panicking() {
            StopReason::Panicked
        } else {
            StopReason::RuntimeEnded
        });
    }
}

/// Runs the node until it is asked to stop or fails.
pub(super) async fn run(
    mut resources: Resources,
    mut machine: NodeMachine,
    first: Vec<Effect>,
    mut stop_receiver: mpsc::Receiver<StopReason>,
) {
    let inner = resources.stopped.0.clone();
    let ended = {
        let mut serving = pin!(serve(&mut resources, &mut machine, first, &mut stop_receiver));
        poll_fn(|context| {
            catching(|| serving.as_mut().poll(context))
                .unwrap_or_else(|panic| Poll::Ready(Err(panic)))
        })
        .await
    };
    let reason = ended.err().unwrap_or(StopReason::Asked);
    // From now on another node may lead.
    inner.published.clear_leader();
    reject_queued_requests(&inner, &mut resources.inputs).await;
    inner.calls.end();
    let performer = &mut resources.performer;
    // Close the transport before the disk, which may take long: otherwise peers would take a new
    // process with this node id for a duplicate. If that process may run already, because the disk
    // was taken over, send nothing more.
    let is_replaced = performer.disk_lease.is_some() && reason != StopReason::Asked;
    let linger = if is_replaced { Duration::ZERO } else { Transport::CLOSE_MAX };
    inner.network.transport().close(linger).await;
    let has_snapshot =
        reason == StopReason::Asked && take_last_snapshot(&mut machine, performer).await;
    #[cfg(feature = "multi-master")]
    if let Some(data) = inner.merged.get() {
        data.merged().clone().stop().await;
    }
    if let Some((known_peers, writer)) = performer.known_peers.take() {
        // The task writes the last state and ends.
        drop(known_peers);
        let _ = writer.await;
    }
    let reason = close_journal(performer, reason, has_snapshot).await;
    inner.stop.release_ports().await;
    // The last writes or commands may have failed.
    inner.end(match (reason, stop_receiver.try_recv()) {
        (
            StopReason::Asked,
            Ok(
                why @ (StopReason::Storage(_)
                | StopReason::DiskFull
                | StopReason::StateMachinePanicked(_)),
            ),
        ) => why,
        (reason, _) => reason,
    });
}

async fn reject_queued_requests(inner: &Inner, inputs: &mut mpsc::Receiver<WithPermit<NodeInput>>) {
    // Close the inputs first. Otherwise a request that arrived after the last turn would wait
    // forever for a response, and the storage thread for room in the queue.
    inputs.close();
    // This also waits for a caller that has just reserved its place in the queue.
    while let Ok(Some(input)) = tokio::time::timeout(RESERVED_MAX, inputs.recv()).await {
        if let NodeInput::Request { id, .. } = input.release() {
            inner.calls.answer(id, Answer::Failed(Failure::Stopping));
        }
    }
}

/// Stops the storage thread and closes the journal. If the node stops to recover its cluster, this does so too. Returns
/// the final reason for the stop.
async fn close_journal(
    performer: &mut Performer,
    reason: StopReason,
    has_snapshot: bool,
) -> StopReason {
    let inner = &performer.inner;
    let storage = performer.storage.0.take();
    let mark = performer.mark.take();
    let recovers = reason == StopReason::Asked && inner.stop.is_recovering();
    // A leader may have returned while this node drained.
    let is_due = recovers && live_recovery::is_still_due(inner);
    let state_machine = inner.dry_runs.as_ref().map(|runs| runs.state_machine.clone());
    // Joining the thread blocks on the disk, so do it outside of the runtime's threads.
    let stop = move || {
        let mut journal = storage.and_then(StorageThread::stop).ok_or("the journal has failed")?;
        if has_snapshot {
            complete_snapshot(&mut journal);
        }
        if let Some(mark) = mark {
            mark.end(&journal);
        }
        if is_due {
            recover(journal, state_machine)
        } else {
            Err("the cluster has a leader again".to_owned())
        }
    };
    let recovery = blocking(stop).await.unwrap_or_else(|error| Err(error.to_string()));
    if !recovers {
        return reason;
    }
    match recovery {
        Ok(()) => StopReason::Recovered,
        Err(why) => StopReason::NotRecovered(why),
    }
}

/// Turns the data of a stopped ephemeral node into a new cluster. Blocks.
fn recover(journal: Journal, state_machine: Option<NamedStateMachine>) -> Result<(), String> {
    let statement = prepare_ephemeral_recovery(journal.into_disk(), state_machine)
        .and_then(Recovery::carry_out);
    let statement = statement.map_err(|error| error.to_string())?;
    tracing::warn!(%statement, "recovered the cluster from this node's data; replace all other old nodes");
    Ok(())
}

/// Runs the loop until the stop, and then while the node resigns and leaves.
async fn serve(
    Resources { inputs, performer, stopped: StoppedOnDrop(inner) }: &mut Resources,
    machine: &mut NodeMachine,
    first: Vec<Effect>,
    stop_receiver: &mut mpsc::Receiver<StopReason>,
) -> Result<(), StopReason> {
    let clock = BootClock;
    let pulse = inner.published.pulse();
    let mut ended = Ok(());
    for effect in first {
        ended = performer.perform(clock.now(), effect);
        if ended.is_err() {
            break;
        }
    }
    if ended.is_ok() {
        ended = quorate_tokio::run(
            machine,
            inputs,
            performer,
            pulse,
            inner.stop.ordered(),
            stop_receiver,
        )
        .await;
    }
    // Resign and answer all open requests. After a failed write only the responses are sent.
    let mut out = Outbox::new();
    performer.stepping();
    machine.handle(clock.now(), NodeInput::Stop, &mut out);
    if machine.is_finishing() {
        // Discard a notification of an earlier turn.
        let _ = tokio::time::timeout(Duration::ZERO, inner.stop.transferred()).await;
    }
    for effect in out.drain() {
        if ended.is_ok() || matches!(effect, Effect::Reply { .. }) {
            // The other responses must still go out. The storage thread reports a disk error itself.
            let _ = performer.perform(clock.now(), effect);
        }
    }
    ended?;
    // Keep running for a while, so that the leave message spreads by gossip even if a datagram is
    // lost, and a new leader with all entries takes over.
    let transfer_max = machine.transfer_patience();
    let has_led = machine.is_transferring_leadership();
    let leaving = async {
        let left = tokio::time::timeout(LEAVE_SPREAD_MAX, inner.stop.left());
        let transferred = tokio::time::timeout(transfer_max, inner.stop.transferred());
        let _ = tokio::join!(left, transferred);
        if has_led {
            tokio::time::sleep(LATE_FORWARDS_MAX).await;
        }
    };
    drive(machine, &clock, inputs, performer, pulse, leaving).await.map(drop)
}

/// Saves the program's state machine, so that the next build does not replay old commands under new rules. Returns whether
/// a snapshot was submitted.
async fn take_last_snapshot(machine: &mut NodeMachine, performer: &mut Performer) -> bool {
    if !is_state_whole(machine) && machine.state_machine_version().is_some() {
        tracing::warn!(
            "the state machine is still busy, so there is no last snapshot and the next start replays the log"
        );
    }
    let Some(image) = machine.state_machine_version().and_then(|_| copy_state(machine)) else {
        return false;
    };
    let encode = || {
        if is_large(&image) {
            Ok(split_snapshot(image)?.into_source(drop))
        } else {
            try_encode(image).map(Into::into)
        }
    };
    let snapshot: SnapshotSource = match blocking(|| catching(encode)).await {
        Ok(Ok(Ok(snapshot))) => snapshot,
        Ok(Ok(Err(error))) => {
            tracing::error!(
                %error,
                "could not take a snapshot, so the next start replays the log"
            );
            return false;
        }
        // The panic hook has reported it.
        _ => return false,
    };
    if snapshot.is_lazy() {
        let store = move |journal: &mut Journal| {
            // Completing an earlier snapshot first would double the time.
            cancel_snapshots(journal);
            compact(journal, &snapshot)
        };
        return performer.storage.run(store).is_ok();
    }
    let snapshot = snapshot.encode();
    // The journal may still be writing a snapshot of the same state.
    let mut is_submitted = machine.log().snapshot_index() == snapshot.last.index;
    let mut out = Outbox::new();
    machine.handle(BootClock.now(), NodeInput::Encoded(snapshot), &mut out);
    for effect in out.drain() {
        if let Effect::Persist { record, .. } = &effect {
            let is_snapshot = matches!(record, Record::Snapshot(_));
            is_submitted |= performer.perform(BootClock.now(), effect).is_ok() && is_snapshot;
        }
    }
    is_submitted
}

/// How long a stopping node waits for its gossip to spread; shorter than the timeout after which it
/// could be elected again.
const LEAVE_SPREAD_MAX: Duration = Duration::from_millis(100);

/// How long a former leader stays to refuse the writes of followers that haven't heard of its successor yet. They repeat
/// a refused write there, but one that gets no response ends as unknown.
const LATE_FORWARDS_MAX: Duration = Duration::from_millis(100);

/// A caller uses its place in the queue at once, unless its future is no longer polled.
const RESERVED_MAX: Duration = Duration::from_secs(1);
