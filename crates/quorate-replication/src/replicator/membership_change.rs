//! Membership changes by joint consensus (Ongaro 2014, section 4.3): promotion of learners,
//! removal, and the peers to which the leader sends.
//!
//! The configuration that grants a vote must itself name the disk, or a lost disk could return and lead in the same
//! term as its replacement. A removed node receives entries until it has seen its removal, so that it doesn't campaign.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::{
    Change, ChangeRefused, Configuration, DiskId, LogId, LogIndex, LogView as _, MemberKind,
    NodeId, Outbox, Payload, mutant,
};

use crate::io::{Output, ProposalId};
use crate::replicator::Replicator;
use crate::replicator::peer::Peer;

impl Replicator {
    pub(crate) fn change(&mut self, id: ProposalId, change: &Change, out: &mut Outbox<Output>) {
        if self.leading.is_none() {
            out.push(Output::ChangeRefused { id, why: None });
            return;
        }
        match self.may_change(change) {
            Err(why) => out.push(Output::ChangeRefused { id, why: Some(why) }),
            Ok(next) if next.is_joint() => {
                self.append_configuration(next);
                if let Some(leading) = &mut self.leading {
                    leading.pending_change = Some(id);
                }
            }
            Ok(next) => {
                if let Some(at) = self.append_configuration(next) {
                    out.push(Output::Proposed { id, at });
                }
            }
        }
    }

    /// The configuration with which `change` begins, or an error that says why it cannot begin now
    /// and what to do.
    ///
    /// The leader must have committed an entry of its term: before that, an earlier leader's change
    /// may still be undecided. The previous change must be committed, since two overlapping changes
    /// need not share a voter. No leadership transfer may be under way, since the target would lack
    /// the entry and lose the election.
    pub fn may_change(&self, change: &Change) -> Result<Configuration, ChangeRefused> {
        let Some(leading) = &self.leading else { return Err(ChangeRefused::NotReady) };
        let commit = self.log.commit();
        if commit < leading.first && !mutant!("change-before-own-commit") {
            return Err(ChangeRefused::NotReady);
        }
        if self.is_transferring_leadership() && !mutant!("changes-while-handing-over") {
            return Err(ChangeRefused::NotReady);
        }
        // This comes first, so that `UnknownNode` proves a removal to be committed.
        if self.log.configured_at() > commit && !mutant!("two-changes-at-once") {
            return Err(ChangeRefused::UnderWay);
        }
        let next = self.log.configuration().after(change)?;
        match change {
            Change::Promote { ids } => {
                for id in ids {
                    self.has_caught_up(id)?;
                }
            }
            Change::Replace { new, .. } => self.has_caught_up(new)?,
            // The leader itself is on its present disk and cannot move to another one.
            Change::Rejoin { id, .. } if *id == self.me => {
                return Err(ChangeRefused::SameDisk { id: id.clone(), disk: self.log.disk() });
            }
            Change::Recast { kinds } => {
                let gains_duties = |id: &NodeId, to: MemberKind| {
                    let from = self.log.configuration().kind(id);
                    let did = |what: fn(MemberKind) -> bool| from.is_some_and(what);
                    (to.votes() && !did(MemberKind::votes))
                        || (to.counts_for_strong() && !did(MemberKind::counts_for_strong))
                };
                for (id, to) in kinds {
                    if gains_duties(id, *to) {
                        self.has_caught_up(id)?;
                    }
                }
            }
            Change::Add { .. }
            | Change::Remove { .. }
            | Change::Rejoin { .. }
            | Change::Prioritise { .. } => {}
        }
        Ok(next)
    }

    /// Checks that the learner `id` holds nearly all committed entries, including some of this
    /// term. Fails with [`ChangeRefused::NotCaughtUp`] otherwise.
    pub fn has_caught_up(&self, id: &NodeId) -> Result<(), ChangeRefused> {
        let commit = self.log.commit();
        // A peer without an entry of this term counts as having none at all.
        let peer = self.leading.as_ref().and_then(|leading| {
            let peer = leading.peers.iter().find(|peer| peer.id == *id)?;
            (peer.matched() >= leading.first).then_some(peer)
        });
        let behind = commit.0.saturating_sub(peer.map_or(0, |peer| peer.matched().0));
        let is_near = peer.is_some_and(|peer| {
            behind <= self.config.caught_up_entries
                || self.lacks_only_recent_entries(peer.matched())
        });
        if is_near || mutant!("vote-before-caught-up") {
            return Ok(());
        }
        Err(ChangeRefused::NotCaughtUp { id: id.clone(), behind })
    }

    /// Whether the committed entries after `held` are so new that they may be in flight. With many
    /// writes and a long round trip there are always many of them.
    fn lacks_only_recent_entries(&self, held: LogIndex) -> bool {
        let Some(leading) = &self.leading else { return false };
        let oldest = self.log.time_at(held.next());
        let is_new = |time| self.now.since(leading.appended_at(time)) < RECENT_FOR;
        oldest.is_some_and(is_new) && self.log.sizes(held, self.log.commit()) <= RECENT_BYTES_MAX
    }

    /// Leaves a committed joint configuration, whichever leader began it. From then on the new half
    /// alone decides. So the joint configuration must be committed by both halves first.
    pub(crate) fn leave_joint(&mut self, out: &mut Outbox<Output>) {
        let Some(leading) = &self.leading else { return };
        let committed = self.log.configured_at().max(leading.first) <= self.log.commit();
        // The transfer target gets the whole log before it campaigns. It leaves the joint
        // configuration itself.
        let waits = self.is_transferring_leadership() && !mutant!("changes-while-handing-over");
        if !committed || waits || !self.log.configuration().is_joint() {
            return;
        }
        let settled = self.log.configuration().without_outgoing();
        let at = self.append_configuration(settled);
        let pending = self.leading.as_mut().and_then(|leading| leading.pending_change.take());
        if let Some(id) = pending
            && let Some(at) = at
        {
            out.push(Output::Proposed { id, at });
        }
    }

    /// Whether this leader has no vote in the committed configuration and must step down. During a
    /// leadership transfer it continues to lead, so that the target takes over the waiting
    /// requests. The voter limits the duration.
    pub(crate) fn is_removed(&self) -> bool {
        let configuration = self.log.configuration();
        self.leading.is_some()
            && self.log.configured_at() <= self.log.commit()
            && !configuration.is_joint()
            && !configuration.votes(&self.me)
            && !self.is_transferring_leadership()
            && !mutant!("removed-leader-stays")
    }

    /// Appends a configuration. It counts from its append, so the leader sends to its members from
    /// now on.
    pub(crate) fn append_configuration(&mut self, configuration: Configuration) -> Option<LogId> {
        let before = self.log.tip().index;
        let disks: BTreeMap<NodeId, DiskId> = {
            let counted = self.log.configuration();
            counted.ids().filter_map(|id| Some((id.clone(), counted.disk(id)?))).collect()
        };
        let at = self.append_own(Payload::Configuration(configuration))?;
        let leading = self.leading.as_mut()?;
        let configuration = self.log.configuration();
        let answer_timeout = self.config.resend_after;
        for id in configuration.ids().filter(|id| **id != self.me) {
            match leading.peers.binary_search_by(|peer| peer.id.cmp(id)) {
                // The member returns and may have lost entries; on a new disk it has none.
                Ok(place)
                    if leading.peers[place].is_leaving()
                        || (disks.get(id).copied() != configuration.disk(id)
                            && !mutant!("wiped-keeps-matched")) =>
                {
                    let attempt = leading.peers[place].next_attempt();
                    leading.peers[place] = Peer::new(id.clone(), before, attempt, answer_timeout);
                }
                Ok(_) => {}
                Err(place) => {
                    let peer = Peer::new(id.clone(), before, leading.next_attempt, answer_timeout);
                    leading.peers.insert(place, peer);
                }
            }
        }
        for peer in &mut leading.peers {
            let leaves = configuration.member(&peer.id).is_none().then_some((at.index, self.now));
            peer.leave(leaves);
        }
        leading.mark_witnesses(configuration);
        Some(at)
    }

    /// Forgets removed peers that know of their removal.
    pub(crate) fn drop_removed_peers(&mut self) {
        let now = self.now;
        let config = &self.config;
        let Some(leading) = &mut self.leading else { return };
        let dismissed = leading.peers.iter().filter(|peer| peer.can_be_dropped(now, config));
        if let Some(attempt) = dismissed.map(Peer::next_attempt).max() {
            leading.next_attempt = leading.next_attempt.max(attempt);
            leading.peers.retain(|peer| !peer.can_be_dropped(now, config));
        }
    }
}

/// Committed entries up to this age may be missing on a learner that is promoted.
const RECENT_FOR: Duration = Duration::from_secs(1);
/// Missing entries may have at most this size. On a slow link all writes would wait for them once
/// the learner votes.
const RECENT_BYTES_MAX: usize = 2 << 20;
