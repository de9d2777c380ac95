//! Sends a snapshot, in chunks, to a follower that needs entries which the log has compacted. An interrupted
//! transfer resumes at the last acknowledged byte.

use std::hash::Hash;

use quorate_core::{Lane, LogId, Outbox, SnapshotSource, buggify};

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

impl Peer {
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

    pub(super) fn send_snapshot(&mut self, context: SendContext<'_>, out: &mut Outbox<Output>) {
        let log = context.log;
        let Some((newest, head)) = log.snapshot_source().zip(log.snapshot_head()) else { return };
        let mut transfer = self.transfer.take().unwrap_or_else(|| SnapshotTransfer {
            snapshot: if self.is_witness { newest.without_state() } else { newest.clone() },
            next: Some(0),
            received: 0,
            answered: false,
            is_asked: false,
            head: if self.is_witness { head.without_state() } else { head.clone() },
        });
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
