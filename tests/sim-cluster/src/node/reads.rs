//! K1 for one node: tracks whether a majority has confirmed its leadership since a linearizable read began.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::{Configuration, Instant, NodeId, Term};
use quorate_kv::Answer;
use quorate_machine::PeerMessage;
use quorate_replication::Message as Log;

use crate::node::inspect::{is_linearizable, term_of_forwarded_read};

/// The node that forwarded a read, if any, and the number of its request.
pub(super) type ReadId = (Option<NodeId>, u64);

/// The waiting linearizable reads, and the leadership confirmations so far. All times are on the node's own clock.
#[derive(Debug, Default)]
pub(super) struct Reads {
    /// When each read arrived.
    arrivals: BTreeMap<ReadId, Instant>,
    /// The term that the sender of a forwarded read has confirmed with it.
    confirmed_by_sender: BTreeMap<ReadId, Term>,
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

    /// Notes forwarded reads, and the confirmations of leadership; `counts` if the sender's disk is that of a member.
    pub(super) fn received(
        &mut self,
        from: &NodeId,
        message: &PeerMessage,
        counts: bool,
        now: Instant,
    ) {
        match message {
            PeerMessage::Forward { id, request, .. } => {
                let read = (Some(from.clone()), *id);
                let term = term_of_forwarded_read(message);
                if counts && let Some(term) = term {
                    self.confirmed_by_sender.insert(read.clone(), term);
                }
                if term.is_some() || is_linearizable(request) {
                    self.arrived(read, now);
                }
            }
            PeerMessage::Replication(Log::ProbeReply { term, seq, .. }) if counts => {
                if let Some(began) = self.rounds.get(&(*term, *seq)) {
                    let confirmed = self.confirmed.entry(from.clone()).or_insert(*began);
                    *confirmed = (*confirmed).max(*began);
                }
            }
            _ => {}
        }
    }

    /// Notes the reads that a majority of the `configuration` in force has confirmed by now, to `me` in `term`.
    pub(super) fn note_confirmed(
        &mut self,
        me: &NodeId,
        term: Term,
        configuration: &Configuration,
    ) {
        for (read, arrived) in &self.arrivals {
            let has_sender_confirmed = self.confirmed_by_sender.get(read) == Some(&term);
            let confirms = |id: &NodeId| {
                let has_replied = self.confirmed.get(id).is_some_and(|at| at >= arrived);
                id == me || has_replied || (has_sender_confirmed && read.0.as_ref() == Some(id))
            };
            if is_majority(configuration, confirms) {
                self.confirmed_reads.insert(read.clone());
            }
        }
    }

    /// Forgets an answered read. Returns whether it was confirmed, if the node served it from its own state.
    pub(super) fn served(&mut self, read: &ReadId, answer: &Answer) -> Option<bool> {
        self.arrivals.remove(read)?;
        self.confirmed_by_sender.remove(read);
        let is_confirmed = self.confirmed_reads.remove(read);
        (!self.is_relayed && matches!(answer, Answer::Found { .. })).then_some(is_confirmed)
    }
}

/// Whether a majority of each half of `configuration` `confirms`.
fn is_majority(configuration: &Configuration, confirms: impl Fn(&NodeId) -> bool) -> bool {
    let mut halves = std::iter::once(&configuration.members).chain(&configuration.outgoing);
    halves.all(|half| {
        let voters = half.iter().filter(|(_, member)| member.kind.votes());
        2 * voters.clone().filter(|(id, _)| confirms(id)).count() > voters.count()
    })
}
