//! Raft's `InstallSnapshot` on the follower: collects the chunks of a snapshot and replaces the log
//! with it. The leader's side is `Peer::send_snapshot`.
//!
//! The chunks of a large snapshot go to the owner's disk instead, and the snapshot is installed detached.

use bytes::{Bytes, BytesMut};
use quorate_core::internal::{SnapshotPiece, StateEnd, detached_state};
use quorate_core::{Instant, LogId, LogView as _, NodeId, Outbox, Record, Snapshot, Term, mutant};

use crate::io::{Distrust, Output};
use crate::message::{Message, SnapshotHead};
use crate::replicator::Replicator;
use crate::snapshot_checksum::RunningChecksum;

#[derive(Debug, Hash)]
pub(crate) struct IncomingSnapshot {
    /// Independent of the term, since another leader may have the same snapshot.
    head: SnapshotHead,
    /// How many bytes of the state have arrived, without a gap.
    received: u64,
    state: IncomingState,
    /// The checksum of those bytes. Computed with each chunk, because a large state takes too long for one turn
    /// of the loop.
    sum: RunningChecksum,
}

#[derive(Debug, Hash)]
enum IncomingState {
    Collected(BytesMut),
    PassedOn(StateEnd),
}

impl IncomingSnapshot {
    fn new(head: SnapshotHead, total: u64, collected_bytes_max: u64) -> Self {
        let state = if total > collected_bytes_max {
            IncomingState::PassedOn(StateEnd::default())
        } else {
            // Reserve everything at once, because a growing buffer would be copied repeatedly.
            // The operating system commits the memory only as it is written.
            IncomingState::Collected(BytesMut::with_capacity(total as usize))
        };
        Self { head, received: 0, state, sum: RunningChecksum::new(total) }
    }

    /// Takes the next chunk. Returns it as a piece if it is not kept here.
    fn push(&mut self, data: &Bytes) -> Option<SnapshotPiece> {
        let offset = self.received;
        self.received += data.len() as u64;
        self.sum.add(data);
        match &mut self.state {
            IncomingState::Collected(state) => {
                state.extend_from_slice(data);
                None
            }
            IncomingState::PassedOn(end) => {
                end.extend(data);
                let SnapshotHead { last, time, configuration, state_bytes, .. } = self.head.clone();
                let state = detached_state(state_bytes, end.format());
                let of = Snapshot { last, time, configuration, state };
                let is_zeroed = offset > 0 && mutant!("received-piece-zeroed");
                let data = if is_zeroed { vec![0; data.len()].into() } else { data.clone() };
                Some(SnapshotPiece { of, offset, data })
            }
        }
    }
}

impl Replicator {
    pub(crate) fn receive_chunk(
        &mut self,
        from: &NodeId,
        (term, attempt): (Term, u64),
        head: SnapshotHead,
        offset: u64,
        data: &Bytes,
        out: &mut Outbox<Output>,
    ) {
        if head.last.term > term || head.last.index.0 > INDEX_MAX {
            self.distrust(from, Distrust::Malformed, out);
            return;
        }
        out.push(Output::LeaderHeard { leader: from.clone(), term });
        if let Some(at) = self.contradicted_at {
            return self.contradict(from, at, out);
        }
        let is_withheld = head.state_bytes == SnapshotHead::WITHHELD;
        if is_withheld != self.log.is_witness() {
            self.distrust(from, Distrust::OtherKind, out);
            return;
        }
        let total = if is_withheld { 0 } else { head.state_bytes };
        if total > self.config.snapshot_bytes {
            self.distrust(from, Distrust::SnapshotTooLarge, out);
            return;
        }
        let last = head.last;
        if self.log.holds(last) && last.index > self.log.commit() {
            // The log holds all of the snapshot's entries, and entries that a leader compacted are
            // committed.
            self.raise_commit(last.index, out);
        }
        if last.index <= self.log.commit() && !mutant!("snapshot-goes-back") {
            self.incoming = None;
            self.acknowledge(from, (term, attempt), last.index, out);
            return;
        }
        let resumes = self
            .incoming
            .as_ref()
            .is_some_and(|incoming| incoming.head == head || mutant!("resumes-another-snapshot"));
        if !resumes {
            self.incoming = Some(IncomingSnapshot::new(head, total, self.collected_bytes_max));
        }
        let Some(incoming) = &mut self.incoming else { return };
        let fits = offset == incoming.received && data.len() as u64 <= total - offset;
        let piece = if fits && !data.is_empty() { incoming.push(data) } else { None };
        let received = incoming.received;
        if let Some(piece) = piece {
            self.pass_on(piece, out);
        }
        if received < total {
            self.answer(from, Message::SnapshotReply { term, attempt, last, received }, out);
        } else if let Some(IncomingSnapshot { head, state, sum, .. }) = self.incoming.take() {
            if !is_withheld
                && sum.finish() != head.state_sum
                && !mutant!("resumes-another-snapshot")
            {
                // The first part came from a different snapshot, or was damaged on its way.
                let message = Message::SnapshotReply { term, attempt, last, received: 0 };
                return self.answer(from, message, out);
            }
            let state = match state {
                IncomingState::Collected(state) => state.freeze(),
                IncomingState::PassedOn(end) => detached_state(total, end.format()),
            };
            self.install(term, head, state, out);
            self.acknowledge(from, (term, attempt), last.index, out);
        }
    }

    /// Queues `piece` for the disk. Now and then a record follows it. Replies wait for that record, so the leader cannot
    /// send faster than this disk writes.
    fn pass_on(&mut self, piece: SnapshotPiece, out: &mut Outbox<Output>) {
        let queued_max = (self.collected_bytes_max / 4).max(1);
        let end = piece.offset + piece.data.len() as u64;
        if piece.offset / queued_max < end / queued_max {
            self.mark(out);
        }
        self.pieces.push(piece);
    }

    /// Replaces the log by a complete snapshot. No committed entry is lost: the snapshot's last
    /// entry is after the commit index, and the snapshot contains all entries before.
    fn install(&mut self, term: Term, head: SnapshotHead, state: Bytes, out: &mut Outbox<Output>) {
        let SnapshotHead { last, time, configuration, .. } = head.clone();
        // The snapshot contains the entries of its last entry's term, since one leader appended
        // them all. For entries of other terms that is unknown until the snapshot is installed.
        let stays = |id: LogId| id.term == last.term && id.index <= last.index;
        self.persist_rolled_back(LogId { term, index: self.log.commit().next() }, stays, out);
        self.begin_at(Snapshot { last, time, configuration, state }, out);
        self.log.describe_snapshot(head);
    }

    /// Like [`bootstrap`](Self::bootstrap), for a cluster of this node alone whose log begins with `snapshot`.
    pub(crate) fn bootstrap_at(
        &mut self,
        now: Instant,
        snapshot: Snapshot,
        out: &mut Outbox<Output>,
    ) {
        self.now = self.now.max(now);
        if self.log.tip() == LogId::ZERO {
            self.begin_at(snapshot, out);
        }
    }

    fn begin_at(&mut self, snapshot: Snapshot, out: &mut Outbox<Output>) {
        self.log.install(snapshot.clone());
        self.tip_seen = self.now;
        self.marker_seen = self.now;
        self.commit_persisted(snapshot.last.index);
        self.snapshot_asked = false;
        out.push(Output::Persist(Record::Snapshot(snapshot.clone())));
        out.push(Output::Install(snapshot));
    }
}

/// From now on, the chunks of a snapshot above `bytes` are not collected. The owner must
/// [take](take_pieces) them after each step, and pass them to its journal before the records of that step.
pub const fn pass_on_snapshots_above(replicator: &mut Replicator, bytes: u64) {
    replicator.collected_bytes_max = bytes;
}

/// The pieces of a large snapshot that have arrived since the last call.
pub fn take_pieces(replicator: &mut Replicator) -> Vec<SnapshotPiece> {
    std::mem::take(&mut replicator.pieces)
}

/// While the owner loads a detached snapshot, this node doesn't campaign.
pub const fn set_loading(replicator: &mut Replicator, is_loading: bool) {
    replicator.log.set_loading(is_loading);
}

/// No log is this long. A snapshot with a higher index would leave no room for further entries.
const INDEX_MAX: u64 = u64::MAX >> 1;
