//! One round of a Paxos proposer.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::{BootstrapBallot, BootstrapProposal, NodeId, mutant};

use super::acceptor::latest;
use super::discovery::is_most;

/// The round in progress.
#[derive(Debug, Clone)]
pub(crate) struct Round {
    pub(crate) ballot: BootstrapBallot,
    /// The node behind each seed address at the start of the round. The quorum does not change
    /// during a round.
    seeds: Vec<Option<NodeId>>,
    /// The proposal of this round. An accepted proposal from an earlier round replaces it.
    pub(crate) proposal: BootstrapProposal,
    promises: BTreeMap<NodeId, Option<(BootstrapBallot, BootstrapProposal)>>,
    /// The nodes that have accepted the proposal. `None` during the first phase.
    accepted: Option<BTreeSet<NodeId>>,
}

impl Round {
    pub(crate) const fn new(
        ballot: BootstrapBallot,
        seeds: Vec<Option<NodeId>>,
        proposal: BootstrapProposal,
    ) -> Self {
        Self { ballot, seeds, proposal, promises: BTreeMap::new(), accepted: None }
    }

    /// The nodes whose answers count: the seeds and the proposed members.
    pub(crate) fn asked(&self) -> BTreeSet<NodeId> {
        let named = self.proposal.configuration.ids().cloned();
        self.seeds.iter().flatten().cloned().chain(named).collect()
    }

    /// The nodes that have not answered yet.
    pub(crate) fn missing(&self) -> BTreeSet<NodeId> {
        let mut asked = self.asked();
        match &self.accepted {
            None => asked.retain(|id| !self.promises.contains_key(id)),
            Some(accepted) => asked.retain(|id| !accepted.contains(id)),
        }
        asked
    }

    pub(crate) const fn is_accepting(&self) -> bool {
        self.accepted.is_some()
    }

    /// Counts a promise. Returns `true` if the proposal is final and may be sent.
    pub(crate) fn promised(
        &mut self,
        from: NodeId,
        accepted: Option<(BootstrapBallot, BootstrapProposal)>,
    ) -> bool {
        if self.accepted.is_some() {
            return false;
        }
        self.promises.insert(from, accepted);
        if !self.is_agreed(|id| self.promises.contains_key(id)) {
            return false;
        }
        if let Some(earlier) = latest(self.promises.values().flatten())
            && !mutant!("bootstrap-forgets-accepted")
        {
            self.proposal = earlier.clone();
        } else if !self.proposal.configuration.ids().all(|id| self.promises.contains_key(id)) {
            // Without the promises of all proposed members, the proposal cannot be chosen. Waiting
            // loses nothing.
            return false;
        }
        self.accepted = Some(BTreeSet::new());
        true
    }

    /// Counts an acceptance. Returns `true` if the proposal is chosen.
    pub(crate) fn accepted(&mut self, from: NodeId) -> bool {
        if let Some(accepted) = &mut self.accepted {
            accepted.insert(from);
        }
        let has_accepted = |id: &NodeId| self.accepted.as_ref().is_some_and(|by| by.contains(id));
        // All proposed members must accept. A member that learns of the cluster only days later
        // could create a second one with members that have lost their disks meanwhile.
        self.proposal.configuration.ids().all(has_accepted) && self.is_agreed(has_accepted)
    }

    /// Whether more than half of the seeds agree. That they are reachable is not enough: two
    /// isolated proposers may reach the same seed, and would create two clusters.
    fn is_agreed(&self, agrees: impl Fn(&NodeId) -> bool) -> bool {
        mutant!("bootstrap-seeds-not-asked") || is_most(&self.seeds, agrees)
    }
}
