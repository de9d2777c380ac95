//! Linearizable reads by read index: the leader asks a quorum whether it still leads.
//!
//! One round is under way at a time. Reads that arrive meanwhile share the next round, so one round
//! trip serves any number of reads (Ongaro 2014, section 6.4).

use std::hash::{Hash, Hasher};

use quorate_core::{Instant, LogIndex, mutant};

use crate::io::ReadId;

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
