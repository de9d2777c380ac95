//! Detects replicas whose states have diverged although their logs are equal.
//!
//! Equal logs lead to equal states, unless memory is damaged or the state machine is not
//! deterministic. So the leader regularly appends an entry at which each replica takes a digest of
//! its state and sends it to the leader. A digest that a quorum shares is right, and the next such
//! entry contains it. Every replica with another digest, the leader included, detects its
//! divergence when it applies that entry, even if it was offline before. A replica that copies a
//! wrong state as a snapshot before the next comparison shares its digest, so that state can win.
//!
//! Only a comparison that took place while this process ran can show that it has diverged. An older
//! one may stem from a build with other digests, and then every replica would discard its data. A
//! replica that disagrees with such a result has the leader compare again.
//!
//! An idle log does not grow, except that each new leader compares once, and that a leader keeps
//! comparing while a member differs from it.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::{
    CurrentTerm, Instant, LogId, LogIndex, LogView as _, NodeId, Outbox, Payload, StateDigest,
    Term, mutant,
};

use crate::config::Config;
use crate::io::Output;
use crate::message::Message;
use crate::replicator::Replicator;

/// The digests of this replica's own state.
#[derive(Debug, Default)]
pub(crate) struct OwnState {
    /// The digest at the last comparison.
    taken: Option<StateDigest>,
    /// Whether that comparison may be older than this process.
    is_replayed: bool,
    /// Whether the last result was that of a replayed comparison, and had another digest.
    is_in_doubt: bool,
    /// Whether a quorum had another digest.
    has_diverged: bool,
    /// The last leader that sent entries. Digests go there.
    leader: Option<NodeId>,
    /// The last entry that was on the disk when this process started.
    tip_at_start: LogId,
    /// The commit index in the first append that this process received.
    first_commit: LogIndex,
}

impl OwnState {
    pub(crate) fn new(tip_at_start: LogId) -> Self {
        Self { tip_at_start, ..Self::default() }
    }
}

/// The leader's view of one comparison.
#[derive(Debug, Default, Hash)]
pub(crate) struct DigestRound {
    /// The entry at which the digests were taken.
    at: LogIndex,
    digests: BTreeMap<NodeId, u64>,
    /// Whether commands were proposed between the last two comparisons. If none were, there is
    /// nothing new to publish, and an idle log does not grow.
    has_new_commands: bool,
    /// Whether commands were proposed since the last comparison.
    has_changed: bool,
    /// Whether this leader has yet to compare the states that an earlier leader left behind.
    is_inherited: bool,
    /// The digest that a quorum shares.
    agreed: Option<StateDigest>,
    /// The peers whose latest digest, in this round or an earlier one, differed from the leader's.
    differing: BTreeSet<NodeId>,
}

impl DigestRound {
    /// The view of a leader that was elected with the log up to `tip`.
    pub(crate) fn new(tip: LogId, config: &Config) -> Self {
        let is_inherited = tip.term > Term(0) && !config.compare_every.is_zero();
        Self { is_inherited, ..Self::default() }
    }

    pub(crate) const fn note_proposal(&mut self) {
        self.has_changed = true;
    }

    /// Whether another comparison is needed.
    pub(crate) fn is_wanted(&self) -> bool {
        self.has_news() || self.is_inherited || !self.differing.is_empty()
    }

    /// Whether there are new commands to compare, or their result to publish.
    const fn has_news(&self) -> bool {
        self.has_changed || (self.has_new_commands && self.agreed.is_some())
    }

    /// The result for the next entry, if a replica may need it.
    fn result(&self) -> Option<StateDigest> {
        let is_needed = self.has_new_commands || !self.differing.is_empty();
        if is_needed { self.agreed } else { None }
    }
}

impl Replicator {
    /// Whether this replica's state differs from the state that a quorum computed from the same
    /// log. Such a replica must not serve clients; restore it from another replica.
    #[must_use]
    pub const fn has_diverged(&self) -> bool {
        self.own_state.has_diverged
    }

    /// When the leader begins the next comparison.
    pub(crate) fn compare_at(&self) -> Option<Instant> {
        let leading = self.leading.as_ref()?;
        if !leading.digest_round.is_wanted() || leading.transfer_target.is_some() {
            return None;
        }
        if leading.digest_round.has_news() {
            return Some(leading.compare_at);
        }
        // A difference can last for days, so a short interval must not fill an idle log.
        Some(leading.compare_at + Config::COMPARE_EVERY.saturating_sub(self.config.compare_every))
    }

    /// Begins a comparison if it is due. Its entry contains the result of the previous one.
    pub(crate) fn compare_states(&mut self) {
        if self.compare_at().is_none_or(|due| due > self.now) {
            return;
        }
        let Some(leading) = &mut self.leading else { return };
        let mut previous = std::mem::take(&mut leading.digest_round);
        leading.compare_at = self.now + self.config.compare_every;
        if let Some(at) = self.append_own(Payload::Compare(previous.result()))
            && let Some(leading) = &mut self.leading
        {
            previous
                .differing
                .retain(|id| leading.find_peer(id).is_some_and(|peer| !peer.is_witness));
            leading.digest_round = DigestRound {
                at: at.index,
                has_new_commands: previous.has_changed,
                differing: previous.differing,
                ..DigestRound::default()
            };
        }
    }

    /// Notes an append of `leader`, and sends it a doubtful digest that was replayed before a leader was known.
    pub(crate) fn note_leader(
        &mut self,
        leader: &NodeId,
        term: Term,
        commit: LogIndex,
        out: &mut Outbox<Output>,
    ) {
        let own = &mut self.own_state;
        if own.leader.is_none() {
            own.first_commit = commit;
        }
        if own.leader.as_ref() != Some(leader) {
            own.leader = Some(leader.clone());
        }
        if own.is_in_doubt
            && own.is_replayed
            && let Some(taken) = own.taken
        {
            self.answer(leader, Message::Digest { term, taken }, out);
        }
    }

    pub(crate) fn digested(
        &mut self,
        taken: StateDigest,
        current_term: &CurrentTerm,
        out: &mut Outbox<Output>,
    ) {
        let Some(entry) = self.log.entry(taken.index) else { return };
        let Payload::Compare(agreed) = entry.payload else { return };
        let own = &mut self.own_state;
        if let Some(agreed) = agreed
            && !mutant!("another-state-ignored")
            && let Some(before) = own.taken
            && agreed.index == before.index
        {
            let differs = agreed.digest != before.digest;
            own.is_in_doubt = differs && own.is_replayed;
            if differs && !own.is_replayed {
                own.has_diverged = true;
                out.push(Output::Diverged { at: agreed.index });
            }
        }
        own.taken = Some(taken);
        own.is_replayed = entry.id <= own.tip_at_start || taken.index <= own.first_commit;
        // A state that is about to be discarded must not help to outvote another one.
        if own.has_diverged {
            return;
        }
        if self.leading.is_some() {
            self.count_digest(self.me.clone(), taken, out);
        } else if let Some(leader) = self.own_state.leader.clone() {
            self.answer(&leader, Message::Digest { term: current_term.current(), taken }, out);
        }
    }

    pub(crate) fn count_digest(
        &mut self,
        from: NodeId,
        taken: StateDigest,
        out: &mut Outbox<Output>,
    ) {
        let Some(leading) = &mut self.leading else { return };
        let digest_round = &mut leading.digest_round;
        if digest_round.at != taken.index {
            return;
        }
        let own = if from == self.me {
            Some(taken.digest)
        } else {
            digest_round.digests.get(&self.me).copied()
        };
        // A peer that has restarted can report another digest for the same entry.
        let is_new = digest_round.digests.insert(from.clone(), taken.digest) != Some(taken.digest);
        // The leader reports differences, too: if no quorum agrees, the log never shows a result.
        if is_new && let Some(own) = own {
            for (peer, digest) in &digest_round.digests {
                let is_new_pair = from == self.me || *peer == from;
                if *digest == own {
                    digest_round.differing.remove(peer);
                } else if is_new_pair {
                    digest_round.differing.insert(peer.clone());
                    out.push(Output::StatesDiffer { peer: peer.clone(), at: taken.index });
                }
            }
        }
        let has_it = |id: &NodeId| digest_round.digests.get(id) == Some(&taken.digest);
        // With a single voter, its digest alone proves nothing.
        let is_shared = digest_round.digests.keys().filter(|id| has_it(id)).count() > 1;
        let is_right = (is_shared && self.log.configuration().has_quorum(has_it))
            || (from == self.me && mutant!("leader-state-is-right"));
        if is_right && digest_round.agreed.is_none() {
            digest_round.agreed = Some(taken);
        }
    }
}

/// Whether this replica's state differs from a result that is older than this process, so that only a new
/// comparison can tell whether it has diverged.
#[must_use]
pub const fn doubts_state(replicator: &Replicator) -> bool {
    replicator.own_state.is_in_doubt
}
