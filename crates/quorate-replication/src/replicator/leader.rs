//! The leader: accepts proposals, writes them to its disk and replicates them.

use std::hash::{Hash, Hasher};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{
    ClusterTime, CurrentTerm, Entry, Instant, LeadershipProof, LogId, LogIndex, LogView, NodeId,
    Outbox, Payload, Term, buggify, mutant,
};

use crate::io::{Output, ProposalId, ProposeRefused};
use crate::message::Message;
use crate::replicator::Replicator;
use crate::replicator::peer::{Peer, SendContext};
use crate::replicator::read_index::Reads;
use crate::replicator::state_digests::DigestRound;
use crate::replicator::witness::SyncMonitor;

#[derive(Debug)]
pub(crate) struct LeaderState {
    pub(crate) proof: LeadershipProof,
    /// The first entry of this leader's term. Only entries from here on are committed by counting
    /// replicas.
    pub(crate) first: LogIndex,
    /// A moment on this node's clock and the cluster time at that moment.
    pub(crate) anchor: (Instant, ClusterTime),
    /// Ascending by id.
    pub(crate) peers: Vec<Peer>,
    pub(crate) reads: Reads,
    /// The first entry that was not sent to the disk yet.
    unpersisted: LogIndex,
    /// The size of the entries after the commit index.
    pub(super) uncommitted_bytes: usize,
    /// The size of the entries that are not on this node's disk yet.
    unwritten_bytes: usize,
    /// When followers without new entries are sent the commit index.
    pub(crate) notice_at: Option<Instant>,
    /// The proposal that is answered when the joint configuration is left.
    pub(crate) pending_change: Option<ProposalId>,
    /// The target of the leadership transfer, and whether it was reported to have the whole log.
    pub(crate) transfer_target: Option<(NodeId, bool)>,
    /// No entry commits before this moment, because an earlier leader may hold a lease until then.
    pub(crate) commit_from: Option<Instant>,
    /// The entry that ended the last lease. Only a marker after it begins another lease.
    pub(crate) lease_ended: LogIndex,
    /// The last two lease markers with their append times, the newest last. The older one is
    /// committed before the newer one is appended.
    pub(crate) markers: [(LogIndex, Instant); 2],
    /// An attempt number higher than all that were used with removed peers.
    pub(crate) next_attempt: u64,
    pub(crate) digest_round: DigestRound,
    /// When the next comparison of states may begin.
    pub(crate) compare_at: Instant,
    /// Tracks which data voters keep up, in a cluster with a witness.
    pub(crate) sync_monitor: SyncMonitor,
}

impl LeaderState {
    pub(crate) fn peer(&mut self, id: &NodeId) -> Option<&mut Peer> {
        let at = self.peers.binary_search_by(|peer| peer.id.cmp(id)).ok()?;
        self.peers.get_mut(at)
    }

    pub(crate) fn find_peer(&self, id: &NodeId) -> Option<&Peer> {
        let at = self.peers.binary_search_by(|peer| peer.id.cmp(id)).ok()?;
        self.peers.get(at)
    }

    /// When an entry of this term was appended, on this node's clock. The result is never later
    /// than the actual time.
    pub(crate) fn appended_at(&self, time: ClusterTime) -> Instant {
        let (since, from) = self.anchor;
        since + Duration::from_micros(time.0.saturating_sub(from.0))
    }

    const fn term(&self) -> Term {
        self.proof.term()
    }

    pub(crate) fn assert_invariants(&self, tip: LogId) {
        debug_assert_eq!(tip.term, self.term(), "a leader's log ends with an entry of its own");
        debug_assert!(self.first <= tip.index, "a leader never truncates its log");
        debug_assert!(
            self.peers.is_sorted_by(|one, next| one.id < next.id),
            "peers are searched by ID"
        );
        for peer in &self.peers {
            peer.assert_invariants(tip.index);
        }
    }

    /// See [`Replicator::fingerprint`].
    pub(crate) fn fingerprint(&self, now: Instant, hasher: &mut impl Hasher) {
        let Self {
            proof,
            first,
            anchor: (since, time),
            peers,
            reads,
            unpersisted,
            uncommitted_bytes,
            unwritten_bytes,
            notice_at,
            pending_change,
            transfer_target,
            commit_from,
            lease_ended,
            // Only matters with leases: see the caller.
            markers: _,
            next_attempt,
            digest_round,
            compare_at,
            sync_monitor,
        } = self;
        (proof.term(), proof.leader(), first, unpersisted, pending_change, next_attempt)
            .hash(hasher);
        (transfer_target, lease_ended, digest_round).hash(hasher);
        digest_round.is_wanted().then(|| compare_at.since(now)).hash(hasher);
        (uncommitted_bytes, unwritten_bytes, *time + now.since(*since)).hash(hasher);
        notice_at.map(|at| at.since(now)).hash(hasher);
        commit_from.map(|at| at.since(now)).hash(hasher);
        reads.fingerprint(now, hasher);
        sync_monitor.fingerprint(now, hasher);
        for peer in peers {
            peer.fingerprint(now, hasher);
        }
    }
}

impl Replicator {
    /// Makes this node the leader. The leader's own log may hold any entries; a leader never
    /// truncates its log.
    pub(crate) fn lead(
        &mut self,
        proof: LeadershipProof,
        current_term: &CurrentTerm,
        out: &mut Outbox<Output>,
    ) {
        self.depose(out);
        let tip = self.log.tip();
        if !proof.is_current(current_term) || *proof.leader() != self.me || proof.term() <= tip.term
        {
            out.push(Output::Deposed);
            return;
        }
        let others = self.log.configuration().ids().filter(|id| **id != self.me);
        let answer_timeout = self.config.resend_after;
        let commit_from = Some(self.earlier_leases_end_at()).filter(|until| *until > self.now);
        let peers = others.map(|id| Peer::new(id.clone(), tip.index, 0, answer_timeout)).collect();
        self.leading = Some(LeaderState {
            proof,
            first: tip.index.next(),
            anchor: if mutant!("time-begins-anew") {
                (self.now, ClusterTime::ZERO)
            } else {
                (self.tip_seen, self.log.tip_time())
            },
            peers,
            reads: Reads::default(),
            unpersisted: tip.index.next(),
            uncommitted_bytes: self.log.sizes(self.log.commit(), tip.index),
            unwritten_bytes: self.log.sizes(self.log.durable().index, tip.index),
            notice_at: None,
            pending_change: None,
            transfer_target: None,
            commit_from,
            lease_ended: LogIndex::ZERO,
            markers: [(LogIndex::ZERO, self.now); 2],
            next_attempt: 0,
            digest_round: DigestRound::new(tip, &self.config),
            compare_at: self.now + self.config.compare_every,
            sync_monitor: SyncMonitor::default(),
        });
        if let Some(leading) = &mut self.leading {
            leading.mark_witnesses(self.log.configuration());
        }
        self.append_own(Payload::Noop);
    }

    /// Appends an entry; the next flush writes and sends it.
    pub(crate) fn append_own(&mut self, payload: Payload) -> Option<LogId> {
        let leading = self.leading.as_mut()?;
        let id = LogId { term: leading.term(), index: self.log.tip().index.next() };
        let (since, time) = leading.anchor;
        if payload == Payload::Noop {
            leading.markers = [leading.markers[1], (id.index, self.now)];
            self.marker_seen = self.now;
        }
        let entry = Entry { id, time: time + self.now.since(since), payload };
        leading.uncommitted_bytes += entry.size_bytes();
        leading.unwritten_bytes += entry.size_bytes();
        self.log.push(entry);
        self.tip_seen = self.now;
        self.flush_at = Some(self.now);
        Some(id)
    }

    /// Appends the entry that begins `format`, if it follows that of the log. The leader must have
    /// committed an entry of its term. Until then, an earlier leader whose release reads only
    /// format 2 may hold a lease based on any entry.
    pub(crate) fn begin_format(&mut self, format: u32) {
        let Some(leading) = &self.leading else { return };
        let is_ready = self.log.commit() >= leading.first && leading.transfer_target.is_none();
        let payload = match (self.log.format(), format) {
            (2, 3) => Payload::Format3,
            (3, 4) => Payload::Format4,
            _ => return,
        };
        if is_ready {
            self.append_own(payload);
        }
    }

    pub(crate) fn propose(&mut self, id: ProposalId, command: Bytes, out: &mut Outbox<Output>) {
        match self.may_propose(&command) {
            Err(why) => out.push(Output::Refused { id, why }),
            Ok(()) => {
                if let Some(leading) = &mut self.leading
                    && !self.config.compare_every.is_zero()
                {
                    leading.digest_round.note_proposal();
                }
                if let Some(at) = self.append_own(Payload::Command(command)) {
                    out.push(Output::Proposed { id, at });
                }
            }
        }
    }

    fn may_propose(&self, command: &Bytes) -> Result<(), ProposeRefused> {
        let Some(leading) = &self.leading else { return Err(ProposeRefused::NotLeading) };
        if leading.transfer_target.is_some() && !mutant!("proposes-while-handing-over") {
            return Err(ProposeRefused::LeadershipTransfer);
        }
        if command.len() > self.config.command_bytes {
            return Err(ProposeRefused::TooLarge);
        }
        // Entries can be committed by other nodes while this node's disk is stuck. Count those that
        // wait for the disk, too.
        let behind = self.log.commit().min(self.log.durable().index);
        let entries = self.log.tip().index.0 - behind.0;
        let bytes = leading.uncommitted_bytes.max(leading.unwritten_bytes);
        let full = entries >= self.config.uncommitted_entries
            || bytes + command.len() > self.config.uncommitted_bytes
            || buggify("too much is uncommitted");
        // An empty backlog accepts every command up to `command_bytes`, regardless of the entry's
        // overhead.
        if full && entries > 0 { Err(ProposeRefused::Overloaded) } else { Ok(()) }
    }

    /// The entries up to `tip` are on this node's disk.
    pub(crate) fn written(&mut self, tip: LogId) {
        let before = self.log.durable().index;
        self.log.set_durable(tip);
        let durable = self.log.durable().index;
        let Some(leading) = &mut self.leading else { return };
        let newly = self.log.sizes(before, durable);
        // Entries that were compacted before they were written are no longer in the log.
        let is_all_written = durable == self.log.tip().index;
        leading.unwritten_bytes =
            if is_all_written { 0 } else { leading.unwritten_bytes.saturating_sub(newly) };
    }

    /// The age of the oldest entry that the other members of a quorum do not hold yet. This node's
    /// disk does not count. Zero if they hold all entries, or if this node does not lead.
    #[must_use]
    pub fn quorum_lag(&self, now: Instant) -> Duration {
        let Some(leading) = &self.leading else { return Duration::ZERO };
        let tip = self.log.tip().index;
        let witness_limit = self.witness_limit();
        let held = |id: &NodeId| {
            if *id == self.me {
                return tip;
            }
            match leading.peers.iter().find(|peer| peer.id == *id) {
                // This witness is waiting for this node.
                Some(peer) if peer.is_witness && peer.matched() >= witness_limit => tip,
                Some(peer) => peer.matched(),
                None => LogIndex::ZERO,
            }
        };
        let configuration = self.log.configuration();
        let held = configuration.committed(held).min(configuration.stored_by_data_voters(held));
        if held >= tip {
            return Duration::ZERO;
        }
        // The log keeps the time of the last compacted entry only.
        let next = held.next().max(self.log.base().index);
        let oldest = self.log.time_at(next);
        oldest.map_or(Duration::ZERO, |time| now.since(leading.appended_at(time)))
    }

    pub(crate) fn receive_reply(
        &mut self,
        from: NodeId,
        message: Message,
        out: &mut Outbox<Output>,
    ) {
        let Some(leading) = &mut self.leading else { return };
        let context = SendContext {
            now: self.now,
            term: leading.term(),
            config: &self.config,
            log: &self.log,
            notices: false,
            witness_limit: LogIndex::ZERO,
        };
        let Some(peer) = leading.peer(&from) else { return };
        peer.heard(self.now);
        let was_leaving = peer.is_leaving();
        match message {
            Message::Appended { attempt, matched, commit, .. } => {
                // A follower cannot hold more entries than this log.
                let tip = self.log.tip().index;
                peer.acked(context, attempt, matched.min(tip), commit.min(tip));
                if peer.wants_notice(self.log.commit()) {
                    let due = self.now + self.config.commit_notice_after;
                    leading.notice_at.get_or_insert(due);
                }
            }
            Message::Diverged { attempt, prev, table, .. } => {
                peer.back_off_after_conflict(context, attempt, prev, &table);
            }
            Message::SnapshotReply { attempt, last, received, .. } => {
                peer.chunk_acked(context, attempt, last, received);
            }
            Message::ProbeReply { seq, .. } => peer.probed = peer.probed.max(seq),
            Message::Append { .. }
            | Message::Probe { .. }
            | Message::SnapshotChunk { .. }
            | Message::Digest { .. }
            | Message::Stale { .. } => return,
        }
        if was_leaving {
            self.drop_removed_peers();
        }
        self.flush_at = Some(self.now);
        out.push(Output::PeerHeard { peer: from });
    }

    pub(crate) fn peer_connected(&mut self, id: &NodeId) {
        let Some(peer) = self.leading.as_mut().and_then(|leading| leading.peer(id)) else { return };
        peer.ask_now();
        self.flush_at = Some(self.now);
    }

    pub(crate) fn peer_lost(&mut self, id: &NodeId) {
        let Some(leading) = &mut self.leading else { return };
        let context = SendContext {
            now: self.now,
            term: leading.term(),
            config: &self.config,
            log: &self.log,
            notices: false,
            witness_limit: LogIndex::ZERO,
        };
        if let Some(peer) = leading.peer(id) {
            peer.ask_later(context);
        }
    }

    /// Advances the commit index, then writes and sends the entries since the last flush.
    pub(crate) fn flush_leader(&mut self, out: &mut Outbox<Output>) {
        self.mark_lagging_voters();
        self.advance_commit(out);
        self.leave_joint(out);
        self.compare_states();
        self.persist_own(out);
        self.drop_removed_peers();
        let is_removed = self.is_removed();
        if is_removed && let Some(leading) = &mut self.leading {
            // Tell the remaining members of the commit now, rather than leaving it to the next
            // leader.
            leading.notice_at = Some(self.now);
        }
        self.send_to_peers(out);
        self.ask_for_awaited_state(out);
        self.serve_reads(out);
        self.check_transfer_target(out);
        if is_removed {
            self.depose(out);
            out.push(Output::Removed);
        }
    }

    /// Writes the entries appended since the last flush, preceded by the commit index if it has
    /// advanced.
    pub(crate) fn persist_own(&mut self, out: &mut Outbox<Output>) {
        let Some(leading) = &mut self.leading else { return };
        let tip = self.log.tip().index;
        if leading.unpersisted > tip {
            return;
        }
        let mut entries = Vec::new();
        let mut batches = Vec::new();
        let mut size = 0;
        for entry in self.log.entries(leading.unpersisted..=tip) {
            if size > 0 && size + entry.size_bytes() > self.config.batch_bytes {
                batches.push(std::mem::take(&mut entries));
                size = 0;
            }
            size += entry.size_bytes();
            entries.push(entry.clone());
        }
        batches.push(entries);
        leading.unpersisted = tip.next();
        for entries in batches {
            self.persist(entries, out);
        }
    }

    fn send_to_peers(&mut self, out: &mut Outbox<Output>) {
        let witness_limit = self.witness_limit();
        let Some(leading) = &mut self.leading else { return };
        let context = SendContext {
            now: self.now,
            term: leading.proof.term(),
            config: &self.config,
            log: &self.log,
            notices: leading.notice_at.is_some_and(|due| due <= self.now),
            witness_limit,
        };
        for peer in &mut leading.peers {
            peer.send(context, out);
        }
        if context.notices {
            leading.notice_at = None;
        }
    }

    /// Steps down. Unwritten entries are still written: the voter saw them in the log, and the
    /// clients were told their index.
    pub(crate) fn depose(&mut self, out: &mut Outbox<Output>) {
        self.persist_own(out);
        let Some(mut leading) = self.leading.take() else { return };
        for id in leading.reads.take_all() {
            out.push(Output::ReadRefused { id });
        }
        out.push(Output::Deposed);
    }
}
