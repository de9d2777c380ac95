//! [`Replicator`]: Raft log replication on one node, as leader or follower.
//!
//! This file dispatches inputs and timers. Each of the others implements one part of the protocol.

mod commit_rule;
pub(crate) mod compaction;
pub(crate) mod consistency_level;
pub(crate) mod follower;
pub(crate) mod install_snapshot;
mod lag;
mod leader;
mod leadership_transfer;
mod lease;
pub(crate) mod log_retention;
mod membership_change;
pub(crate) mod peer;
pub(crate) mod read_index;
pub(crate) mod state_digests;
pub(crate) mod witness;

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::time::Duration;

use quorate_core::internal::SnapshotPiece;
use quorate_core::{
    ClusterTime, Configuration, CurrentTerm, DiskId, Entry, Instant, Lane, LogId, LogIndex,
    LogView, NodeId, Outbox, Payload, Record, Recovered, mutant,
};

use crate::config::Config;
use crate::io::{Distrust, Input, Output};
use crate::log::Log;
use crate::message::Message;
use crate::replicator::install_snapshot::IncomingSnapshot;
use crate::replicator::leader::LeaderState;
use crate::replicator::peer::{Peer, Progress};
use crate::replicator::state_digests::OwnState;

/// The replicated log of one node.
///
/// It follows the contract of [`quorate_core::Machine`]. It does not implement that trait, because
/// each step borrows the [`CurrentTerm`] of the node's voter. Proposals of one turn are appended as they
/// come. The next [`wake`](Self::wake) writes and sends them as one batch.
#[derive(Debug)]
pub struct Replicator {
    pub(crate) me: NodeId,
    pub(crate) config: Config,
    pub(crate) log: Log,
    pub(crate) leading: Option<LeaderState>,
    pub(crate) incoming: Option<IncomingSnapshot>,
    /// An incoming snapshot above this size, in bytes, is not collected but passed on in `pieces`.
    pub(crate) collected_bytes_max: u64,
    pub(crate) pieces: Vec<SnapshotPiece>,
    /// The most by which the log grows for a follower that catches up, in bytes.
    catch_up_bytes_max: usize,
    /// The time of the last call.
    pub(crate) now: Instant,
    /// When the last entry was appended or received; for entries from the disk, the start of this
    /// node.
    pub(crate) tip_seen: Instant,
    /// When the last lease marker was appended or received, also as part of a snapshot; for markers
    /// from the disk, the start of this node.
    pub(crate) marker_seen: Instant,
    /// When the next flush is due.
    pub(crate) flush_at: Option<Instant>,
    /// The highest commit index that was sent to the disk. Invariant: at most the log's commit
    /// index.
    marked: LogIndex,
    /// When a commit index above `marked` is written without an entry.
    mark_at: Option<Instant>,
    /// Whether a snapshot was requested and has not arrived yet.
    pub(crate) snapshot_asked: bool,
    pub(crate) own_state: OwnState,
    /// The members without a connection, and since when.
    pub(crate) lost_connections: BTreeMap<NodeId, Instant>,
    /// The commit index in the last append of a leader; `None` before the first one.
    pub(crate) leader_commit: Option<LogIndex>,
    /// Where a leader's log has contradicted the committed entries here. This log is frozen from then on.
    pub(crate) contradicted_at: Option<LogIndex>,
}

impl Replicator {
    /// A follower with the log that `recovered` describes.
    ///
    /// Entries up to `log().commit()` are committed already. The owner restores the snapshot and
    /// applies these entries before it processes the first output. A [`Config`] that fails
    /// [validation](Config::validate) can hurt performance or liveness, but never safety.
    #[must_use]
    pub fn new(me: NodeId, config: Config, recovered: &Recovered, now: Instant) -> Self {
        let log = Log::recover(recovered);
        let marked = log.commit();
        let own_state = OwnState::new(log.tip());
        Self {
            me,
            config,
            log,
            leading: None,
            incoming: None,
            collected_bytes_max: u64::MAX,
            pieces: Vec::new(),
            catch_up_bytes_max: usize::MAX,
            now,
            tip_seen: now,
            marker_seen: now,
            flush_at: None,
            marked,
            mark_at: None,
            snapshot_asked: false,
            own_state,
            lost_connections: BTreeMap::new(),
            leader_commit: None,
            contradicted_at: None,
        }
    }

    /// Sets the ID of the disk that holds this log. Without it, the node may lead only if its
    /// member in the configuration names no disk.
    #[must_use]
    pub const fn on_disk(mut self, disk: DiskId) -> Self {
        self.log.set_disk(disk);
        self
    }

    /// Creates the log of a new cluster on one of its first members. The first configuration
    /// becomes entry 1 of term 0, the same on each first member, and is committed.
    ///
    /// This is safe because the bootstrap decides once. A node calls this only with a configuration
    /// that it knows to be decided, so no log of the cluster has another first entry. Term 0 has no
    /// leader, so every later entry is newer. If the node crashes before the entry is durable, it
    /// calls this again after the restart, from its bootstrap promise on disk. All other nodes get
    /// the entry from a leader.
    ///
    /// Returns `false` and does nothing if the log is not empty.
    pub fn bootstrap(
        &mut self,
        now: Instant,
        configuration: Configuration,
        out: &mut Outbox<Output>,
    ) -> bool {
        self.bootstrap_in_format(now, configuration, 2, out)
    }

    /// Like [`bootstrap`](Self::bootstrap), for first members that all read `format`. The entries that begin the
    /// formats up to this one follow the configuration, so they precede every command.
    ///
    /// The first members need not agree on `format`. Entry 2 of term 0 is always the start of format 3, and entry 3
    /// that of format 4, so two logs never differ in an entry with the same id. These entries are not committed: the
    /// first leader commits them if it has them, and overwrites them otherwise.
    pub fn bootstrap_in_format(
        &mut self,
        now: Instant,
        configuration: Configuration,
        format: u32,
        out: &mut Outbox<Output>,
    ) -> bool {
        self.now = self.now.max(now);
        if self.log.tip() != LogId::ZERO || configuration.is_empty() {
            return false;
        }
        let formats = [Payload::Format3, Payload::Format4].into_iter();
        let formats = formats.filter(|payload| payload.begins_format() <= Some(format));
        let payloads = std::iter::once(Payload::Configuration(configuration)).chain(formats);
        let entry =
            |(index, payload)| Entry { id: LogId::new(0, index), time: ClusterTime::ZERO, payload };
        let entries: Vec<Entry> = (1..).zip(payloads).map(entry).collect();
        for entry in &entries {
            self.log.push(entry.clone());
        }
        self.tip_seen = self.now;
        self.persist(entries, out);
        self.raise_commit(LogIndex(1), out);
        true
    }

    /// The log. The voter's step borrows it.
    #[must_use]
    pub const fn log(&self) -> &Log {
        &self.log
    }

    #[cfg(feature = "tokio")]
    pub(crate) const fn set_joining(&mut self) {
        self.log.set_joining();
    }

    pub(crate) fn end_join(&mut self) {
        self.log.end_join(&self.me);
    }

    /// The cluster time now: the time of the last entry plus the time that passed on this node's
    /// clock.
    #[must_use]
    pub fn cluster_time(&self, now: Instant) -> ClusterTime {
        self.log.tip_time() + now.since(self.tip_seen)
    }

    /// When the cluster time reaches `time` on this node's clock, if no entry comes before.
    #[must_use]
    pub fn instant_of(&self, time: ClusterTime) -> Instant {
        self.tip_seen + Duration::from_micros(time.0.saturating_sub(self.log.tip_time().0))
    }

    /// A moment on this node's clock, and the cluster time at that moment. The times of the entries that this leader
    /// appends count from there. `None` unless this node leads.
    #[must_use]
    pub fn own_times(&self) -> Option<(Instant, ClusterTime)> {
        self.leading.as_ref().map(|leading| leading.anchor)
    }

    /// Whether this node considers itself the leader.
    #[must_use]
    pub const fn is_leading(&self) -> bool {
        self.leading.is_some()
    }

    /// The progress of each peer, in order of their ids; empty on a follower.
    pub fn progress(&self) -> impl Iterator<Item = Progress> + '_ {
        self.leading.iter().flat_map(|leading| &leading.peers).map(Peer::progress)
    }

    /// Adds the state that decides this replicator's behaviour to `hasher`, for model checkers that
    /// compare states. `now` is the time of its last call.
    ///
    /// Instants are hashed relative to `now`. Constants and the adapted answer timeouts are left
    /// out.
    pub fn fingerprint(&self, now: Instant, hasher: &mut impl Hasher) {
        let Self {
            me,
            config,
            log,
            leading,
            incoming,
            collected_bytes_max: _,
            // The owner takes them after each step.
            pieces: _,
            catch_up_bytes_max: _,
            now: _,
            tip_seen,
            marker_seen,
            flush_at,
            marked,
            mark_at,
            snapshot_asked,
            // Affects only the digests sent to the leader.
            own_state: _,
            lost_connections,
            // Only reported to operators.
            leader_commit: _,
            contradicted_at,
        } = self;
        let left = |at: &Option<Instant>| at.map(|at| at.since(now));
        (me, incoming, marked, snapshot_asked, left(flush_at), left(mark_at)).hash(hasher);
        (log.tip_time() + now.since(*tip_seen)).hash(hasher);
        if !config.lease.is_zero() {
            now.since(*marker_seen).hash(hasher);
            let markers = leading.iter().flat_map(|leading| leading.markers);
            for (index, appended) in markers {
                (index, now.since(appended)).hash(hasher);
            }
        }
        if log.configuration().tracks_in_sync() {
            for (id, since) in lost_connections {
                (id, now.since(*since)).hash(hasher);
            }
        }
        contradicted_at.hash(hasher);
        log.fingerprint(hasher);
        leading.is_some().hash(hasher);
        if let Some(leading) = leading {
            leading.fingerprint(now, hasher);
        }
    }

    /// Applies one input. `current_term` is the voter's current term, after the voter saw the
    /// message's term.
    pub fn step(
        &mut self,
        now: Instant,
        input: Input,
        current_term: &CurrentTerm,
        out: &mut Outbox<Output>,
    ) {
        self.now = self.now.max(now);
        self.step_down_if_outdated(current_term, out);
        match input {
            Input::Lead(proof) => self.lead(proof, current_term, out),
            Input::StepDown => self.depose(out),
            Input::Received { from, message } => self.receive(&from, message, current_term, out),
            Input::Persisted { tip } => {
                self.written(tip);
                if self.leading.is_some() {
                    self.flush_at = Some(self.now);
                }
            }
            Input::Propose { id, command } => self.propose(id, command, out),
            Input::Change { id, change } => self.change(id, &change, out),
            Input::BeginFormat(format) => self.begin_format(format),
            Input::Read { id } => self.read(id, out),
            Input::LeaseRead { id } => self.lease_read(id, out),
            Input::Snapshotted(snapshot) => self.compact(snapshot, out),
            Input::Described(head) => self.log.describe_snapshot(head),
            Input::Digested(taken) => self.digested(taken, current_term, out),
            Input::TransferLeadership { to } => self.transfer_leadership(to),
            Input::CancelTransfer => self.cancel_transfer(),
            Input::PeerConnected(id) => {
                self.lost_connections.remove(&id);
                self.peer_connected(&id);
            }
            Input::PeerLost(id) => {
                self.note_lost(&id, false);
                self.peer_lost(&id);
            }
            Input::PeerGone(id) => {
                self.note_lost(&id, true);
                self.peer_lost(&id);
            }
        }
        self.assert_invariants();
    }

    /// Processes timers. Does nothing before [`deadline`](Self::deadline), except that an outdated
    /// leader steps down.
    pub fn wake(&mut self, now: Instant, current_term: &CurrentTerm, out: &mut Outbox<Output>) {
        self.now = self.now.max(now);
        self.step_down_if_outdated(current_term, out);
        if self.deadline().is_none_or(|due| due > self.now) {
            return;
        }
        self.flush_at = None;
        self.flush_leader(out);
        if self.mark_at.is_some_and(|due| due <= self.now) {
            self.mark(out);
        }
        self.assert_invariants();
    }

    fn assert_invariants(&self) {
        self.log.assert_invariants();
        debug_assert!(self.marked <= self.log.commit(), "the disk marks only committed entries");
        if let Some(leading) = &self.leading {
            leading.assert_invariants(self.log.tip());
        }
    }

    /// When `wake` is due next; not later than the last `now` if a flush is pending. `O(peers)`.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let own = self.flush_at.into_iter().chain(self.mark_at);
        let leading = self.leading.iter().flat_map(|leading| {
            let asks = leading.peers.iter().filter_map(Peer::ask_at);
            let round = leading.reads.ask_at();
            asks.chain(round).chain(leading.notice_at).chain(leading.commit_from)
        });
        own.chain(leading).chain(self.compare_at()).chain(self.sync_check_at()).min()
    }

    /// Steps down when the voter has promised a later term.
    fn step_down_if_outdated(&mut self, current_term: &CurrentTerm, out: &mut Outbox<Output>) {
        if self.leading.as_ref().is_some_and(|leading| !leading.proof.is_current(current_term)) {
            self.depose(out);
        }
    }

    fn receive(
        &mut self,
        from: &NodeId,
        message: Message,
        current_term: &CurrentTerm,
        out: &mut Outbox<Output>,
    ) {
        let term = message.term();
        let stale = !current_term.admits(term) && !mutant!("stale-leader-append-accepted");
        if stale && message.is_of_leader() {
            // Tells the old leader that its term is over.
            self.answer(from, Message::Stale { term: current_term.current() }, out);
        }
        // The voter has not seen a term above `current_term`, so the message does not count yet.
        if stale || term > current_term.current() || *from == self.me {
            return;
        }
        if message.is_of_leader() && self.leading.is_some() {
            self.distrust(from, Distrust::SecondLeader { term }, out);
            return;
        }
        match message {
            Message::Append { term, prev, commit, attempt, entries } => {
                self.note_leader(from, term, commit, out);
                self.receive_append(from, (term, attempt), prev, commit, entries, out);
            }
            Message::Probe { term, seq } => {
                out.push(Output::LeaderHeard { leader: from.clone(), term });
                let message = Message::ProbeReply { term, seq };
                let to = from.clone();
                let lane = Lane::Urgent;
                out.push(Output::Send { to, lane, message, overtakes: true });
            }
            Message::SnapshotChunk { term, attempt, head, offset, data } => {
                self.receive_chunk(from, (term, attempt), head, offset, &data, out);
            }
            Message::Digest { taken, .. } => self.count_digest(from.clone(), taken, out),
            Message::Appended { .. }
            | Message::Diverged { .. }
            | Message::ProbeReply { .. }
            | Message::SnapshotReply { .. }
            | Message::Stale { .. } => self.receive_reply(from.clone(), message, out),
        }
    }

    /// Writes `entries` to the disk, and the commit index before them: there it costs no extra
    /// fsync.
    pub(crate) fn persist(&mut self, entries: Vec<Entry>, out: &mut Outbox<Output>) {
        if self.log.commit() > self.marked {
            self.mark(out);
        }
        out.push(Output::Persist(Record::Entries(entries)));
    }

    pub(crate) fn mark(&mut self, out: &mut Outbox<Output>) {
        let mark =
            if mutant!("mark-ahead-of-commit") { self.log.tip().index } else { self.log.commit() };
        out.push(Output::Persist(Record::Commit(mark)));
        self.commit_persisted(self.log.commit());
    }
}
