//! One follower as seen by its leader: its match index and next index, the probing of its log, and the choice of
//! what to send to it next.

mod conflict_backoff;
mod flow_control;
mod send_snapshot;

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};
use std::time::Duration;

use quorate_core::{
    Entry, Instant, Lane, LogId, LogIndex, LogView, NodeId, Outbox, PeerState, Term,
};

use crate::config::Config;
use crate::io::Output;
use crate::log::Log;
use crate::message::Message;
use crate::replicator::lag::AppendTimes;
use crate::replicator::peer::send_snapshot::SnapshotTransfer;

/// The progress of a peer, as known to its leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// The peer.
    pub id: NodeId,
    /// The last entry that was sent, whether it arrived or not.
    pub sent: LogIndex,
    /// The last entry that is on the peer's disk.
    pub durable: LogIndex,
    /// The peer's commit index, as reported by the peer.
    pub commit: LogIndex,
    /// When the peer last answered in this term; `None` before its first answer.
    pub last_heard: Option<Instant>,
    /// How the leader replicates to the peer.
    pub state: PeerState,
}

/// The leader's state for one follower.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) id: NodeId,
    mode: Mode,
    /// The first entry that was not sent yet. It advances when a message is sent, not when it is
    /// answered.
    next: LogIndex,
    /// The first entry of the current attempt.
    streamed_from: LogIndex,
    /// How many attempts in a row the peer has refused without taking their first entry.
    fruitless: u32,
    /// The last entry that the peer was allowed to see at the last flush. Entries after it are new.
    end_at_last_flush: LogIndex,
    /// The peer's disk equals this log up to here. Invariant: never decreases within a term.
    matched: LogIndex,
    /// The highest commit index that was sent to the peer.
    commit_sent: LogIndex,
    /// The highest commit index that the peer has confirmed.
    commit_known: LogIndex,
    /// Increases whenever sending restarts. Rejections of an earlier attempt are ignored.
    attempt: u64,
    /// The first attempt since the peer was added. Answers to earlier attempts are ignored: they
    /// date from an earlier membership and say nothing about the peer's log now.
    first_attempt: u64,
    /// The last entry and the size of every unanswered append, in order.
    inflight: VecDeque<(LogIndex, usize)>,
    inflight_bytes: usize,
    /// The lane of the appends in flight. It changes only when none is in flight, since messages of
    /// a more urgent lane would overtake the others.
    lane: Lane,
    /// When the peer's log is probed; `None` when nothing is unanswered.
    ask_at: Option<Instant>,
    /// When the leader began to wait for the current answer.
    awaited_since: Instant,
    /// How long an answer may take. At least [`Config::resend_after`]; it grows with the measured
    /// answer time and with silence. A link slower than the setting would otherwise be probed
    /// forever and get no entries.
    answer_timeout: Duration,
    last_heard: Option<Instant>,
    /// The last round of reads that the peer confirmed.
    pub(crate) probed: u64,
    /// The index of the configuration that removed the peer, and when that was appended. The leader
    /// keeps sending entries until the peer knows of its removal. Otherwise the peer would campaign
    /// forever.
    leaves: Option<(LogIndex, Instant)>,
    transfer: Option<SnapshotTransfer>,
    /// The size of the large state that the peer was sent, until it has applied the log up to the newest snapshot.
    sent_state_bytes: Option<usize>,
    /// When the peer last acknowledged new entries or a new chunk, or a large state became ready for it.
    advanced_at: Instant,
    /// Whether the peer is a witness and gets entries without their content.
    pub(crate) is_witness: bool,
    /// The append times of missing entries that the log has compacted.
    append_times: AppendTimes,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Mode {
    Probing,
    Streaming,
    Snapshot,
}

/// The parts of the leader's state that are needed for sending.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SendContext<'a> {
    pub(crate) now: Instant,
    pub(crate) term: Term,
    pub(crate) config: &'a Config,
    pub(crate) log: &'a Log,
    /// Whether peers get an empty append when no entry tells them the commit index.
    pub(crate) notices: bool,
    /// The last entry that a witness may see.
    pub(crate) witness_limit: LogIndex,
}

impl Peer {
    /// A peer that is assumed to have all entries up to `tip`; its answer to the first append
    /// corrects that. `attempt` must be higher than all attempts of this leader with an earlier
    /// peer of this name.
    pub(crate) const fn new(
        id: NodeId,
        tip: LogIndex,
        attempt: u64,
        answer_timeout: Duration,
    ) -> Self {
        Self {
            id,
            mode: Mode::Streaming,
            next: tip.next(),
            streamed_from: tip.next(),
            fruitless: 0,
            end_at_last_flush: tip,
            matched: LogIndex::ZERO,
            commit_sent: LogIndex::ZERO,
            commit_known: LogIndex::ZERO,
            attempt,
            first_attempt: attempt,
            inflight: VecDeque::new(),
            inflight_bytes: 0,
            lane: Lane::Live,
            ask_at: None,
            awaited_since: Instant::ZERO,
            answer_timeout,
            last_heard: None,
            probed: 0,
            leaves: None,
            transfer: None,
            sent_state_bytes: None,
            advanced_at: Instant::ZERO,
            is_witness: false,
            append_times: AppendTimes([None; 3]),
        }
    }

    pub(crate) const fn append_times(&self) -> &AppendTimes {
        &self.append_times
    }

    /// Stores the times of the peer's missing entries. Call it before the log is compacted.
    pub(crate) fn keep_append_times(&mut self, log: &Log) {
        let sent = self.next.previous().max(self.matched);
        self.append_times.update(log, [sent, self.matched, self.commit_known]);
    }

    pub(crate) const fn matched(&self) -> LogIndex {
        self.matched
    }

    /// An attempt number that no answer in flight can have.
    pub(crate) const fn next_attempt(&self) -> u64 {
        self.attempt + 1
    }

    pub(crate) const fn ask_at(&self) -> Option<Instant> {
        self.ask_at
    }

    /// The last entry of the snapshot that is being sent. The peer will need the entries after it.
    pub(crate) fn snapshot_in_transfer(&self) -> Option<LogIndex> {
        self.transfer.as_ref().map(|transfer| transfer.snapshot.last().index)
    }

    pub(crate) const fn is_catching_up(&self) -> bool {
        self.sent_state_bytes.is_some()
    }

    pub(crate) const fn sent_state_bytes(&self) -> Option<usize> {
        self.sent_state_bytes
    }

    pub(crate) const fn advanced_at(&self) -> Instant {
        self.advanced_at
    }

    /// The index after which the peer needs the entries of the log.
    pub(crate) fn continues_after(&self) -> LogIndex {
        self.snapshot_in_transfer().unwrap_or(self.matched)
    }

    pub(crate) fn progress(&self) -> Progress {
        Progress {
            id: self.id.clone(),
            sent: self.next.previous(),
            durable: self.matched,
            commit: self.commit_known,
            last_heard: self.last_heard,
            state: match (self.mode, &self.transfer) {
                (Mode::Snapshot, Some(transfer)) => PeerState::Snapshot {
                    received: transfer.received as u64,
                    total: transfer.snapshot.state_len() as u64,
                },
                (Mode::Streaming, _) => PeerState::Streaming,
                (Mode::Probing | Mode::Snapshot, _) => PeerState::Probing,
            },
        }
    }

    pub(crate) fn assert_invariants(&self, tip: LogIndex) {
        debug_assert!(self.matched < self.next, "an acknowledged entry is not sent again");
        debug_assert!(self.next <= tip.next(), "only an entry that exists is sent");
    }

    /// See [`Replicator::fingerprint`](crate::Replicator::fingerprint).
    pub(crate) fn fingerprint(&self, now: Instant, hasher: &mut impl Hasher) {
        let Self {
            id,
            mode,
            next,
            streamed_from,
            fruitless,
            end_at_last_flush,
            matched,
            commit_sent,
            commit_known,
            attempt,
            first_attempt,
            inflight,
            inflight_bytes,
            lane,
            ask_at,
            // The timeouts decide when the peer is probed, not how.
            awaited_since: _,
            answer_timeout: _,
            last_heard: _,
            probed,
            leaves,
            transfer,
            sent_state_bytes,
            // Only decides how long the log keeps entries.
            advanced_at: _,
            is_witness,
            // Only reported to operators.
            append_times: _,
        } = self;
        (
            id,
            mode,
            next,
            end_at_last_flush,
            matched,
            commit_sent,
            commit_known,
            attempt,
            first_attempt,
        )
            .hash(hasher);
        (inflight, inflight_bytes, lane, probed, transfer, is_witness).hash(hasher);
        (streamed_from, fruitless, sent_state_bytes).hash(hasher);
        leaves.map(|(index, since)| (index, now.since(since))).hash(hasher);
        ask_at.map(|at| at.since(now)).hash(hasher);
    }

    pub(crate) const fn heard(&mut self, now: Instant) {
        self.last_heard = Some(now);
    }

    /// Marks the peer as removed by the configuration at the given index, or with `None` as a
    /// member.
    pub(crate) const fn leave(&mut self, leaves: Option<(LogIndex, Instant)>) {
        self.leaves = leaves;
    }

    pub(crate) const fn is_leaving(&self) -> bool {
        self.leaves.is_some()
    }

    /// Whether the leader can forget a removed peer: the peer knows of its removal, or has been
    /// silent for a long time.
    pub(crate) fn can_be_dropped(&self, now: Instant, config: &Config) -> bool {
        self.leaves.is_some_and(|(index, since)| {
            let silent = now >= since + config.resend_after * REMOVED_FACTOR_MAX;
            self.commit_known >= index || silent
        })
    }

    /// Whether the peer holds committed entries and does not know yet that they are committed.
    pub(crate) fn wants_notice(&self, commit: LogIndex) -> bool {
        self.mode == Mode::Streaming && commit.min(self.matched) > self.commit_sent
    }

    /// Processes an acknowledgement: the peer's disk holds all entries up to `matched`.
    pub(crate) fn acked(
        &mut self,
        context: SendContext<'_>,
        attempt: u64,
        matched: LogIndex,
        commit: LogIndex,
    ) {
        if attempt < self.first_attempt {
            return;
        }
        self.commit_known = self.commit_known.max(commit);
        self.commit_sent = self.commit_sent.max(commit);
        if self.commit_known >= context.log.snapshot_index() {
            self.sent_state_bytes = None;
        }
        let progress = matched > self.matched;
        if progress {
            self.adapt_timeout(context);
            self.fruitless = 0;
            self.advanced_at = context.now;
        }
        self.matched = self.matched.max(matched);
        self.next = self.next.max(self.matched.next());
        while let Some((_, size)) = self.inflight.front().filter(|(last, _)| *last <= self.matched)
        {
            self.inflight_bytes -= size;
            self.inflight.pop_front();
        }
        let installed = self.snapshot_in_transfer().is_some_and(|last| self.matched >= last);
        if installed {
            self.transfer = None;
        }
        // After an answer to an earlier attempt, wait for the answer to the current one.
        let asked = self.mode == Mode::Probing && attempt == self.attempt;
        if asked || (self.mode == Mode::Snapshot && installed) {
            self.stream_from(self.matched.next());
        }
        if self.is_answered() {
            self.ask_at = None;
        } else if progress {
            self.await_answer(context);
        }
    }

    /// Sets the timeout to at least twice the time that the peer took to answer.
    fn adapt_timeout(&mut self, context: SendContext<'_>) {
        if self.ask_at.is_some() {
            let taken = context.now.since(self.awaited_since);
            let faded = self.answer_timeout - self.answer_timeout / 8;
            self.answer_timeout = faded.max(taken * 2).max(context.config.resend_after);
        }
    }

    fn await_answer(&mut self, context: SendContext<'_>) {
        self.awaited_since = context.now;
        self.ask_at = Some(context.now + self.answer_timeout);
    }

    /// Messages in flight may be lost: probes the peer at the next flush.
    pub(crate) fn ask_now(&mut self) {
        self.start_over(Mode::Probing);
        self.ask_at = None;
    }

    /// Messages in flight are lost and the peer is unreachable: probes it after the answer timeout.
    pub(crate) fn ask_later(&mut self, context: SendContext<'_>) {
        self.start_over(Mode::Probing);
        self.await_answer(context);
    }

    fn stream_from(&mut self, next: LogIndex) {
        self.start_over(Mode::Streaming);
        self.next = next;
        self.streamed_from = next;
        self.ask_at = None;
    }

    fn start_over(&mut self, mode: Mode) {
        self.mode = mode;
        self.attempt += 1;
        self.inflight.clear();
        self.inflight_bytes = 0;
        self.commit_sent = self.commit_known;
    }

    /// Whether every message was answered. Commit notices count, too, since they may be lost.
    fn is_answered(&self) -> bool {
        self.mode == Mode::Streaming
            && self.inflight.is_empty()
            && self.commit_sent <= self.commit_known
    }

    /// Sends all messages that are due within the flow-control limits.
    pub(crate) fn send(&mut self, context: SendContext<'_>, out: &mut Outbox<Output>) {
        self.send_due(context, out);
        self.end_at_last_flush = self.send_limit(context);
    }

    fn send_due(&mut self, context: SendContext<'_>, out: &mut Outbox<Output>) {
        if self.ask_at.is_some_and(|due| due <= context.now) {
            let longest = context.config.resend_after * TIMEOUT_FACTOR_MAX;
            self.answer_timeout = (self.answer_timeout * 2).min(longest.max(self.answer_timeout));
            if self.mode != Mode::Probing {
                self.ask_now();
            }
        }
        if self.mode == Mode::Probing {
            self.ask(context, out);
            return;
        }
        if self.needs_snapshot(context.log) {
            self.send_snapshot(context, out);
        } else {
            self.send_entries(context, out);
            if context.notices && self.wants_notice(context.log.commit()) {
                self.send_notice(context, out);
            }
        }
        if !self.is_answered() && self.ask_at.is_none() {
            self.await_answer(context);
        }
    }

    /// Probes whether the peer has all entries that it may see. A peer that lacks some answers with
    /// the last entries of its terms.
    fn ask(&mut self, context: SendContext<'_>, out: &mut Outbox<Output>) {
        if self.ask_at.is_some_and(|due| due > context.now) {
            return;
        }
        let index = self.send_limit(context);
        let Some(term) = context.log.term_at(index) else { return };
        self.append(context, Lane::Live, LogId { term, index }, Vec::new(), out);
        self.await_answer(context);
    }

    /// The last entry that this peer may see.
    ///
    /// A peer without a vote gets committed entries only. With an uncommitted entry it could block
    /// the next election: candidates with a configuration in which it is a voter need its vote, it
    /// refuses every shorter log, and its own log does not allow it to campaign.
    /// If there is only one voter, no election can be blocked.
    fn send_limit(&self, context: SendContext<'_>) -> LogIndex {
        let log = context.log;
        let end = if self.is_witness { context.witness_limit } else { log.tip().index };
        let members = log.configuration();
        let may_know_all = members.votes(&self.id) || members.voters().nth(1).is_none();
        if may_know_all { end } else { end.min(log.commit()) }
    }

    /// Sends the commit index in an empty append. It follows an entry that the peer is known to
    /// have, so the peer never refuses it.
    fn send_notice(&mut self, context: SendContext<'_>, out: &mut Outbox<Output>) {
        let Some(term) = context.log.term_at(self.matched) else { return };
        let prev = LogId { term, index: self.matched };
        self.append(context, Lane::Live, prev, Vec::new(), out);
        self.commit_sent = context.log.commit().min(self.matched);
    }

    fn append(
        &self,
        context: SendContext<'_>,
        lane: Lane,
        prev: LogId,
        entries: Vec<Entry>,
        out: &mut Outbox<Output>,
    ) {
        let term = context.term;
        let commit = context.log.commit();
        let attempt = self.attempt;
        let message = Message::Append { term, prev, commit, attempt, entries };
        out.push(Output::Send { to: self.id.clone(), lane, message, overtakes: true });
    }
}

/// The answer timeout grows up to this many times [`Config::resend_after`]. So a dead peer costs
/// few messages, and a peer that returns without a new connection is found soon enough.
const TIMEOUT_FACTOR_MAX: u32 = 8;

/// A removed peer that stays silent is forgotten after this many times [`Config::resend_after`].
const REMOVED_FACTOR_MAX: u32 = 50;
