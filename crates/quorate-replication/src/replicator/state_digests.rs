//! Detects replicas whose states have diverged although their logs are equal.
//!
//! Equal logs lead to equal states, unless memory is damaged or the state machine is not
//! deterministic. So the leader regularly appends an entry at which each replica takes a digest of
//! its state and sends it to the leader. A digest that a quorum shares is right, and the next such
//! entry contains it. Every replica with another digest, the leader included, detects its
//! divergence when it applies that entry, even if it was offline before.

use std::collections::BTreeMap;

use quorate_core::{
    CurrentTerm, Instant, LogIndex, LogView as _, NodeId, Outbox, Payload, StateDigest, mutant,
};

use crate::io::Output;
use crate::message::Message;
use crate::replicator::Replicator;

/// The digests of this replica's own state.
#[derive(Debug, Default)]
pub(crate) struct OwnState {
    /// The digest at the last comparison.
    taken: Option<StateDigest>,
    /// Whether a quorum had another digest.
    pub(crate) has_diverged: bool,
    /// The last leader that sent entries. Digests go there.
    pub(crate) leader: Option<NodeId>,
}

/// The leader's view of one comparison.
#[derive(Debug, Hash)]
pub(crate) struct DigestRound {
    /// The entry at which the digests were taken.
    at: LogIndex,
    digests: BTreeMap<NodeId, u64>,
    /// Whether commands were proposed between the last two comparisons. If none were, there is
    /// nothing new to publish, and an idle log does not grow.
    has_new_commands: bool,
    /// Whether commands were proposed since the last comparison.
    has_changed: bool,
    /// The digest that a quorum shares, until it is in the log.
    agreed: Option<StateDigest>,
}

impl DigestRound {
    pub(crate) const fn new() -> Self {
        let at = LogIndex::ZERO;
        Self {
            at,
            digests: BTreeMap::new(),
            has_new_commands: false,
            has_changed: false,
            agreed: None,
        }
    }

    pub(crate) const fn note_proposal(&mut self) {
        self.has_changed = true;
    }

    /// Whether another comparison is needed.
    pub(crate) const fn is_wanted(&self) -> bool {
        self.has_changed || self.agreed.is_some()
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
        let wanted = leading.digest_round.is_wanted() && leading.transfer_target.is_none();
        wanted.then_some(leading.compare_at)
    }

    /// Begins a comparison if it is due. Its entry contains the result of the previous one.
    pub(crate) fn compare_states(&mut self) {
        if self.compare_at().is_none_or(|due| due > self.now) {
            return;
        }
        let Some(leading) = &mut self.leading else { return };
        let agreed = leading.digest_round.agreed;
        let has_changed = leading.digest_round.has_changed;
        leading.compare_at = self.now + self.config.compare_every;
        if let Some(at) = self.append_own(Payload::Compare(agreed))
            && let Some(leading) = &mut self.leading
        {
            leading.digest_round =
                DigestRound { at: at.index, has_new_commands: has_changed, ..DigestRound::new() };
        }
    }

    pub(crate) fn digested(
        &mut self,
        taken: StateDigest,
        current_term: &CurrentTerm,
        out: &mut Outbox<Output>,
    ) {
        let asked = self.log.entry(taken.index).map(|entry| &entry.payload);
        let Some(Payload::Compare(agreed)) = asked else { return };
        let before = self.own_state.taken.replace(taken);
        if let Some(agreed) = *agreed
            && !mutant!("another-state-ignored")
            && let Some(before) = before
            && agreed.index == before.index
            && agreed.digest != before.digest
        {
            self.own_state.has_diverged = true;
            out.push(Output::Diverged { at: agreed.index });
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
        let is_first = digest_round.digests.insert(from.clone(), taken.digest).is_none();
        // The leader reports differences, too: if no quorum agrees, the log never shows a result.
        if is_first && let Some(own) = own {
            for (peer, digest) in &digest_round.digests {
                let is_new_pair = from == self.me || *peer == from;
                if is_new_pair && *digest != own {
                    out.push(Output::StatesDiffer { peer: peer.clone(), at: taken.index });
                }
            }
        }
        let has_it = |id: &NodeId| digest_round.digests.get(id) == Some(&taken.digest);
        // With a single voter, its digest alone proves nothing.
        let is_shared = digest_round.digests.keys().filter(|id| has_it(id)).count() > 1;
        let is_right = (is_shared && self.log.configuration().has_quorum(has_it))
            || (from == self.me && mutant!("leader-state-is-right"));
        if is_right && digest_round.has_new_commands && digest_round.agreed.is_none() {
            digest_round.agreed = Some(taken);
        }
    }
}
