//! Linearizable reads by read index: the leader asks a quorum whether it still leads.
//!
//! The reads that arrive in one step share a round of probes, so one round trip serves any number of reads (Ongaro 2014,
//! section 6.4). Several rounds can be under way, so that a read need not wait for the previous round before its own
//! begins. A reply also confirms all earlier rounds, because it was sent after they began.
//!
//! A read that a follower forwards needs no round if that follower and the leader are a quorum.

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};
use std::time::Duration;

use quorate_core::{Instant, Lane, LogIndex, LogView as _, NodeId, Outbox, Term, buggify, mutant};

use crate::io::{Output, ReadId};
use crate::message::Message;
use crate::replicator::Replicator;
use crate::replicator::peer::Peer;

/// The most rounds under way at once. It bounds the probes per round trip, and further reads share the next round.
const ROUNDS_MAX: usize = 8;

/// If a quorum has ever responded within this time, rounds don't overlap. The limit is then CPU time rather than the
/// network, and more rounds with fewer reads each would cost about a tenth of the throughput.
const NEAR: Duration = Duration::from_micros(500);

#[derive(Debug, Default)]
pub(crate) struct Reads {
    /// The reads of the next round.
    waiting: Vec<ReadId>,
    /// The rounds that wait for a quorum, oldest first.
    rounds: VecDeque<Round>,
    /// The number of the last round.
    seq: u64,
    /// When the voters that have not confirmed the last round are probed; `None` without a round.
    ask_at: Option<Instant>,
    /// Whether a round of this term has ended within [`NEAR`].
    is_quorum_near: bool,
}

#[derive(Debug)]
struct Round {
    seq: u64,
    began: Instant,
    /// The commit index when the round began: the lowest index that its reads may see.
    index: LogIndex,
    ids: Vec<ReadId>,
}

impl Reads {
    fn len(&self) -> usize {
        self.waiting.len() + self.rounds.iter().map(|round| round.ids.len()).sum::<usize>()
    }

    pub(crate) const fn ask_at(&self) -> Option<Instant> {
        self.ask_at
    }

    fn wait(&mut self, id: ReadId) {
        match self.rounds.back_mut() {
            Some(round) if mutant!("read-joins-round") => round.ids.push(id),
            _ => self.waiting.push(id),
        }
    }

    /// Whether reads wait for a new round, and there is room for one.
    fn wants_round(&self) -> bool {
        let rounds_max = if self.is_quorum_near { 1 } else { ROUNDS_MAX };
        !self.waiting.is_empty() && self.rounds.len() < rounds_max
    }

    /// Begins a round for the waiting reads.
    fn begin(&mut self, index: LogIndex, now: Instant) {
        self.seq += 1;
        let ids = std::mem::take(&mut self.waiting);
        self.rounds.push_back(Round { seq: self.seq, began: now, index, ids });
        self.ask_at = Some(now);
    }

    /// Removes the oldest round if a quorum has confirmed its number.
    fn finish(&mut self, now: Instant, is_confirmed: impl Fn(u64) -> bool) -> Option<Round> {
        let oldest = self.rounds.front().filter(|round| is_confirmed(round.seq))?.seq;
        if oldest == self.seq {
            self.ask_at = None;
        }
        let mut round = self.rounds.pop_front()?;
        self.is_quorum_near |= now.since(round.began) < NEAR;
        if mutant!("reply-confirms-later-rounds") {
            round.ids.extend(self.rounds.iter_mut().flat_map(|later| later.ids.drain(..)));
        }
        Some(round)
    }

    /// The number to probe the voters with, if a probe is due. The next one is due at `again`.
    fn take_probe(&mut self, now: Instant, again: Instant) -> Option<u64> {
        *self.ask_at.as_mut().filter(|ask_at| **ask_at <= now)? = again;
        Some(self.seq)
    }

    /// See [`Replicator::fingerprint`](crate::Replicator::fingerprint).
    pub(crate) fn fingerprint(&self, now: Instant, hasher: &mut impl Hasher) {
        let Self { waiting, rounds, seq, ask_at, is_quorum_near } = self;
        (waiting, seq, ask_at.map(|ask_at| ask_at.since(now)), is_quorum_near).hash(hasher);
        for Round { seq, began, index, ids } in rounds {
            (seq, now.since(*began) < NEAR, index, ids).hash(hasher);
        }
    }

    /// Removes and returns all unanswered reads.
    pub(crate) fn take_all(&mut self) -> Vec<ReadId> {
        self.ask_at = None;
        let in_rounds = self.rounds.drain(..).flat_map(|round| round.ids);
        in_rounds.chain(self.waiting.drain(..)).collect()
    }
}

/// The index for a read that `sender` has forwarded, if that needs no probe. The sender was in `term` after the read
/// began, so its request proves what its reply to a probe would: it had not helped to elect a later leader.
#[must_use]
pub fn confirmed_read_index(
    replicator: &Replicator,
    sender: &NodeId,
    term: Term,
) -> Option<LogIndex> {
    let Replicator { me, log, leading, .. } = replicator;
    let leading = leading.as_ref()?;
    let is_current = term == leading.proof.term() || mutant!("later-term-confirms-read");
    let is_quorum = log.configuration().has_quorum(|id| id == me || id == sender)
        || mutant!("any-sender-confirms-read");
    let own_committed = log.commit() >= leading.first || mutant!("read-before-own-commit");
    (is_current && is_quorum && own_committed).then(|| log.commit())
}

impl Replicator {
    /// Serves a read at once if this node alone is a quorum. Otherwise queues it for a round.
    pub(crate) fn read(&mut self, id: ReadId, out: &mut Outbox<Output>) {
        let limit = self.config.waiting_reads;
        let commit = self.log.commit();
        let has_room = |reads| reads < limit && !buggify("too many reads wait");
        let Some(leading) = self.leading.as_mut().filter(|leading| has_room(leading.reads.len()))
        else {
            out.push(Output::ReadRefused { id });
            return;
        };
        let own_committed = commit >= leading.first || mutant!("read-before-own-commit");
        let alone = self.log.configuration().has_quorum(|voter| *voter == self.me);
        if own_committed && (alone || mutant!("read-without-probe")) {
            out.push(Output::ReadAt { id, index: commit });
            return;
        }
        leading.reads.wait(id);
        self.flush_at = Some(self.now);
    }

    /// Answers the reads that a quorum has confirmed, begins the next round, and sends its probes.
    pub(crate) fn serve_reads(&mut self, out: &mut Outbox<Output>) {
        let Some(leading) = &mut self.leading else { return };
        let configuration = self.log.configuration();
        let is_confirmed = |seq| {
            configuration.has_quorum(|id| {
                let confirms = |peer: &Peer| peer.id == *id && peer.probed >= seq;
                *id == self.me || leading.peers.iter().any(confirms)
            })
        };
        while let Some(round) = leading.reads.finish(self.now, is_confirmed) {
            for id in round.ids {
                out.push(Output::ReadAt { id, index: round.index });
            }
        }
        let own_committed = self.log.commit() >= leading.first || mutant!("read-before-own-commit");
        if leading.reads.wants_round() && own_committed {
            if configuration.has_quorum(|id| *id == self.me) {
                for id in leading.reads.take_all() {
                    out.push(Output::ReadAt { id, index: self.log.commit() });
                }
                return;
            }
            leading.reads.begin(self.log.commit(), self.now);
        }
        let again = self.now + self.config.resend_after;
        let Some(seq) = leading.reads.take_probe(self.now, again) else { return };
        let term = leading.proof.term();
        for peer in &leading.peers {
            if peer.probed < seq && configuration.votes(&peer.id) {
                let message = Message::Probe { term, seq };
                let to = peer.id.clone();
                let lane = Lane::Urgent;
                out.push(Output::Send { to, lane, message, overtakes: true });
            }
        }
    }
}
