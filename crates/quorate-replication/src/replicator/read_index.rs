//! Linearizable reads by read index: the leader asks a quorum whether it still leads.
//!
//! One round is under way at a time. Reads that arrive meanwhile share the next round, so one round
//! trip serves any number of reads (Ongaro 2014, section 6.4).

use std::hash::{Hash, Hasher};

use quorate_core::{Instant, Lane, LogIndex, LogView as _, Outbox, buggify, mutant};

use crate::io::{Output, ReadId};
use crate::message::Message;
use crate::replicator::Replicator;
use crate::replicator::peer::Peer;

#[derive(Debug, Default)]
pub(crate) struct Reads {
    /// The reads of the next round.
    waiting: Vec<ReadId>,
    round: Option<Round>,
    /// The number of the last round.
    seq: u64,
}

/// A round of probes that waits for a quorum.
#[derive(Debug)]
pub(crate) struct Round {
    pub(crate) seq: u64,
    /// The commit index when the round began: the lowest index that its reads may see.
    pub(crate) index: LogIndex,
    pub(crate) ids: Vec<ReadId>,
    /// When voters without an answer are probed again.
    pub(crate) ask_at: Instant,
}

impl Reads {
    pub(crate) const fn len(&self) -> usize {
        let in_round = match &self.round {
            Some(round) => round.ids.len(),
            None => 0,
        };
        self.waiting.len() + in_round
    }

    pub(crate) fn wait(&mut self, id: ReadId) {
        match &mut self.round {
            Some(round) if mutant!("read-joins-round") => round.ids.push(id),
            _ => self.waiting.push(id),
        }
    }

    /// Begins a round for the waiting reads. Does nothing if a round is under way or no read waits.
    pub(crate) fn begin(&mut self, index: LogIndex, ask_at: Instant) {
        if self.round.is_some() || self.waiting.is_empty() {
            return;
        }
        self.seq += 1;
        let ids = std::mem::take(&mut self.waiting);
        self.round = Some(Round { seq: self.seq, index, ids, ask_at });
    }

    pub(crate) const fn round(&self) -> Option<&Round> {
        self.round.as_ref()
    }

    pub(crate) const fn round_mut(&mut self) -> Option<&mut Round> {
        self.round.as_mut()
    }

    pub(crate) const fn finish(&mut self) -> Option<Round> {
        self.round.take()
    }

    /// Whether reads wait for a new round.
    pub(crate) const fn wait_for_round(&self) -> bool {
        !self.waiting.is_empty() && self.round.is_none()
    }

    /// See [`Replicator::fingerprint`](crate::Replicator::fingerprint).
    pub(crate) fn fingerprint(&self, now: Instant, hasher: &mut impl Hasher) {
        let Self { waiting, round, seq } = self;
        (waiting, seq).hash(hasher);
        if let Some(Round { seq, index, ids, ask_at }) = round {
            (seq, index, ids, ask_at.since(now)).hash(hasher);
        }
    }

    /// Removes and returns all unanswered reads.
    pub(crate) fn take_all(&mut self) -> Vec<ReadId> {
        let mut ids = self.round.take().map_or_else(Vec::new, |round| round.ids);
        ids.append(&mut self.waiting);
        ids
    }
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
        let confirmed = leading.reads.round().is_some_and(|round| {
            self.log.configuration().has_quorum(|id| {
                let confirms = |peer: &Peer| peer.id == *id && peer.probed >= round.seq;
                *id == self.me || leading.peers.iter().any(confirms)
            })
        });
        if confirmed && let Some(round) = leading.reads.finish() {
            for id in round.ids {
                out.push(Output::ReadAt { id, index: round.index });
            }
        }
        let own_committed = self.log.commit() >= leading.first || mutant!("read-before-own-commit");
        let due = self.now + self.config.resend_after;
        if leading.reads.wait_for_round() && own_committed {
            if self.log.configuration().has_quorum(|id| *id == self.me) {
                for id in leading.reads.take_all() {
                    out.push(Output::ReadAt { id, index: self.log.commit() });
                }
                return;
            }
            leading.reads.begin(self.log.commit(), self.now);
        }
        let term = leading.proof.term();
        let Some(round) = leading.reads.round_mut().filter(|round| round.ask_at <= self.now) else {
            return;
        };
        round.ask_at = due;
        for peer in &leading.peers {
            if peer.probed < round.seq && self.log.configuration().votes(&peer.id) {
                let message = Message::Probe { term, seq: round.seq };
                let to = peer.id.clone();
                let lane = Lane::Urgent;
                out.push(Output::Send { to, lane, message, overtakes: true });
            }
        }
    }
}
