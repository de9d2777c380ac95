//! K1 for one node: tracks whether a majority has confirmed its leadership since a linearizable read arrived.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::{Configuration, Instant, NodeId, Term};
use quorate_kv::Answer;
use quorate_machine::PeerMessage;
use quorate_replication::Message as Log;

use crate::node::inspect::is_linearizable;

/// The node that forwarded a read, if any, and the number of its request.
pub(super) type ReadId = (Option<NodeId>, u64);

/// The waiting linearizable reads, and the leadership confirmations so far. All times are on the node's own clock.
#[derive(Debug, Default)]
pub(super) struct Reads {
    /// When each read arrived.
    arrivals: BTreeMap<ReadId, Instant>,
    /// The reads that a majority has confirmed. The members may change while they wait for the state machine.
    confirmed_reads: BTreeSet<ReadId>,
    /// When each of the last probe rounds began.
    rounds: BTreeMap<(Term, u64), Instant>,
    /// For each peer, the start of the newest probe round that it answered.
    confirmed: BTreeMap<NodeId, Instant>,
    /// Whether the node is relaying another node's answer.
    pub(super) is_relayed: bool,
}

/// The number of probe rounds that are remembered. An answer to an older round does not count.
const ROUNDS_MAX: usize = 8;

impl Reads {
    pub(super) fn arrived(&mut self, read: ReadId, now: Instant) {
        self.arrivals.insert(read, now);
    }

    /// Notes the start of a probe round.
    pub(super) fn probed(&mut self, term: Term, seq: u64, now: Instant) {
        self.rounds.entry((term, seq)).or_insert(now);
        if self.rounds.len() > ROUNDS_MAX {
            self.rounds.pop_first();
        }
    }

    /// Notes forwarded reads, and probe replies that confirm leadership.
    pub(super) fn received(&mut self, from: &NodeId, message: &PeerMessage, now: Instant) {
        match message {
            PeerMessage::Forward { id, request, .. } if is_linearizable(request) => {
                self.arrived((Some(from.clone()), *id), now);
            }
            PeerMessage::Replication(Log::ProbeReply { term, seq, .. }) => {
                if let Some(began) = self.rounds.get(&(*term, *seq)) {
                    let confirmed = self.confirmed.entry(from.clone()).or_insert(*began);
                    *confirmed = (*confirmed).max(*began);
                }
            }
            _ => {}
        }
    }

    /// Notes the reads that a majority of the `configuration` in force has confirmed by now.
    pub(super) fn note_confirmed(&mut self, me: &NodeId, configuration: &Configuration) {
        for (read, arrived) in &self.arrivals {
            if self.is_confirmed(me, configuration, *arrived) {
                self.confirmed_reads.insert(read.clone());
            }
        }
    }

    /// Forgets an answered read. Returns whether it was confirmed, if the node served it from its own state.
    pub(super) fn served(&mut self, read: &ReadId, answer: &Answer) -> Option<bool> {
        self.arrivals.remove(read)?;
        let is_confirmed = self.confirmed_reads.remove(read);
        (!self.is_relayed && matches!(answer, Answer::Found { .. })).then_some(is_confirmed)
    }

    /// Whether a majority of each half of `configuration` has confirmed the leadership of `me` since `since`.
    fn is_confirmed(&self, me: &NodeId, configuration: &Configuration, since: Instant) -> bool {
        let mut halves = std::iter::once(&configuration.members).chain(&configuration.outgoing);
        halves.all(|half| {
            let mut voters = 0;
            let mut confirmed = 0;
            for (id, _) in half.iter().filter(|(_, member)| member.kind.votes()) {
                let at = self.confirmed.get(id);
                voters += 1;
                confirmed += usize::from(id == me || at.is_some_and(|at| *at >= since));
            }
            2 * confirmed > voters
        })
    }
}
