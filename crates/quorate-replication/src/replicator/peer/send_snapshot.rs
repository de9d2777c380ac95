//! Sends a snapshot, in chunks, to a follower that needs entries which the log has compacted. An interrupted
//! transfer resumes at the last acknowledged byte.

use std::hash::Hash;

use quorate_core::internal::{SnapshotSource, is_detached};
use quorate_core::{Instant, Lane, LogId, Outbox, buggify};

use crate::io::Output;
use crate::log::Log;
use crate::message::{Message, SnapshotHead};
use crate::replicator::peer::{Mode, Peer, SendContext};

#[derive(Debug, Hash)]
pub(super) struct SnapshotTransfer {
    pub(super) snapshot: SnapshotSource,
    /// The position of the next chunk; `None` when all chunks were sent.
    pub(super) next: Option<usize>,
    /// The bytes that arrived without a gap.
    pub(super) received: usize,
    /// Whether the peer has answered in this attempt.
    answered: bool,
    /// Whether the peer was asked in this attempt how much of the snapshot it has. It may have a
    /// part from an earlier attempt, or from another leader with the same snapshot.
    is_asked: bool,
    head: SnapshotHead,
}

impl SnapshotTransfer {
    const fn new(snapshot: SnapshotSource, head: SnapshotHead) -> Self {
        Self { snapshot, next: Some(0), received: 0, answered: false, is_asked: false, head }
    }
}

impl Peer {
    pub(super) fn needs_snapshot(&self, log: &Log) -> bool {
        self.next <= log.base().index || self.mode == Mode::Snapshot
    }

    /// Whether this peer responds, and needs a state that is not being sent yet.
    pub(crate) fn awaits_state(&self, log: &Log) -> bool {
        let responds = self.mode != Mode::Probing;
        responds && self.needs_snapshot(log) && self.transfer.is_none() && !self.is_witness
    }

    pub(crate) fn begin_lazy_transfer(
        &mut self,
        now: Instant,
        snapshot: SnapshotSource,
        head: SnapshotHead,
    ) {
        self.sent_state_bytes = Some(snapshot.state_len());
        self.transfer = Some(SnapshotTransfer::new(snapshot, head));
        self.advanced_at = now;
    }

    /// Processes a snapshot reply: the peer has the first `received` bytes.
    ///
    /// Answers may arrive out of order, so within an attempt only higher values count. The first
    /// answer of an attempt counts as it is, since the peer may have lost data.
    pub(crate) fn chunk_acked(
        &mut self,
        context: SendContext<'_>,
        attempt: u64,
        last: LogId,
        received: u64,
    ) {
        if attempt != self.attempt || self.mode != Mode::Snapshot {
            return;
        }
        let Some(transfer) = &mut self.transfer else { return };
        if transfer.snapshot.last() != last {
            return;
        }
        let total = transfer.snapshot.state_len();
        let received = usize::try_from(received).unwrap_or(usize::MAX).min(total);
        if transfer.answered && received <= transfer.received {
            return;
        }
        let lost = received < transfer.received;
        if lost || (transfer.is_asked && !transfer.answered) {
            transfer.next = Some(received);
        } else if let Some(next) = &mut transfer.next {
            *next = received.max(*next);
        }
        if received > transfer.received {
            self.advanced_at = context.now;
        }
        transfer.answered = true;
        transfer.received = received;
        self.adapt_timeout(context);
        self.await_answer(context);
    }

    /// Gives up a transfer if `log` no longer has the entries after its snapshot. That frees the snapshot even if the
    /// peer never responds again.
    pub(crate) fn drop_outdated_transfer(&mut self, log: &Log) {
        self.transfer.take_if(|transfer| transfer.snapshot.last().index < log.base().index);
    }

    /// A new transfer of the newest snapshot; `None` if the log doesn't have its state.
    fn transfer_of_newest(&self, log: &Log) -> Option<SnapshotTransfer> {
        let (newest, head) = log.snapshot().zip(log.snapshot_head())?;
        if self.is_witness {
            Some(SnapshotTransfer::new(newest.without_state().into(), head.without_state()))
        } else if is_detached(newest) {
            None
        } else {
            Some(SnapshotTransfer::new(newest.clone().into(), head.clone()))
        }
    }

    pub(super) fn send_snapshot(&mut self, context: SendContext<'_>, out: &mut Outbox<Output>) {
        let transfer = self.transfer.take().or_else(|| self.transfer_of_newest(context.log));
        let Some(mut transfer) = transfer else { return };
        if self.mode != Mode::Snapshot {
            // Resume an interrupted transfer at the last confirmed byte.
            self.start_over(Mode::Snapshot);
            transfer.next = Some(transfer.received);
            transfer.answered = false;
            transfer.is_asked = false;
            self.ask_at = None;
        }
        let total = transfer.snapshot.state_len();
        let tiny = total < 4_096 && buggify("tiny chunks of a snapshot");
        let chunk = if tiny { 64 } else { context.config.snapshot_chunk_bytes };
        let window = chunk * context.config.snapshot_chunks;
        // The peer may have some chunks already. An empty chunk makes it report them.
        let asks = !transfer.answered && total > chunk;
        let may_be_sent = |offset: &usize| *offset < transfer.received + window;
        while let Some(offset) = transfer.next.filter(may_be_sent) {
            let end = if asks { offset } else { total.min(offset + chunk) };
            let message = Message::SnapshotChunk {
                term: context.term,
                attempt: self.attempt,
                head: transfer.head.clone(),
                offset: offset as u64,
                data: transfer.snapshot.read(offset..end),
            };
            let to = self.id.clone();
            let lane = Lane::Snapshot;
            out.push(Output::Send { to, lane, message, overtakes: true });
            transfer.next = (end < total && !asks).then_some(end);
            transfer.is_asked = asks;
        }
        self.transfer = Some(transfer);
    }
}
