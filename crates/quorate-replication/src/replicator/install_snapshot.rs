//! Raft's `InstallSnapshot` on the follower: collects the chunks of a snapshot and replaces the log
//! with it. The leader's side is `Peer::send_snapshot`.

use bytes::{Bytes, BytesMut};
use quorate_core::{Instant, LogId, LogView as _, NodeId, Outbox, Record, Snapshot, Term, mutant};

use crate::io::{Distrust, Output};
use crate::message::{Message, SnapshotHead};
use crate::replicator::Replicator;
use crate::snapshot_checksum::RunningChecksum;

#[derive(Debug, Hash)]
pub(crate) struct IncomingSnapshot {
    /// Independent of the term, since another leader may have the same snapshot.
    head: SnapshotHead,
    /// Invariant: the first bytes of the state, without a gap.
    state: BytesMut,
    /// The checksum of `state`. Computed with each chunk, because a large state takes too long for one turn
    /// of the loop.
    sum: RunningChecksum,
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
            let sum = RunningChecksum::new(total);
            self.incoming = Some(IncomingSnapshot { head, state: BytesMut::new(), sum });
        }
        let Some(incoming) = &mut self.incoming else { return };
        let fits = offset == incoming.state.len() as u64 && data.len() as u64 <= total - offset;
        if fits {
            if offset == 0 {
                // Reserve everything at once, because a growing buffer would be copied repeatedly.
                // The operating system commits the memory only as it is written.
                incoming.state.reserve(usize::try_from(total).unwrap_or_default());
            }
            incoming.state.extend_from_slice(data);
            incoming.sum.advance(&incoming.state);
        }
        let received = incoming.state.len() as u64;
        if received < total {
            self.answer(from, Message::SnapshotReply { term, attempt, last, received }, out);
        } else if let Some(IncomingSnapshot { head, state, sum }) = self.incoming.take() {
            if !is_withheld
                && sum.finish(&state) != head.state_sum
                && !mutant!("resumes-another-snapshot")
            {
                // The first part came from a different snapshot, or was damaged on its way.
                let message = Message::SnapshotReply { term, attempt, last, received: 0 };
                return self.answer(from, message, out);
            }
            self.install(term, head, state.freeze(), out);
            self.acknowledge(from, (term, attempt), last.index, out);
        }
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
    #[doc(hidden)]
    pub fn bootstrap_at(&mut self, now: Instant, snapshot: Snapshot, out: &mut Outbox<Output>) {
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

/// No log is this long. A snapshot with a higher index would leave no room for further entries.
const INDEX_MAX: u64 = u64::MAX >> 1;
