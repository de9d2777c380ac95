//! The nodes that a node has discovered before it has a cluster.

use std::collections::BTreeMap;

use quorate_core::{ClusterId, Configuration, DiskId, Member, MemberKind, NodeId};

/// A node that may become one of the first members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// Nodes of higher priority are chosen first.
    pub priority: u8,
    /// `host:port` of the cluster port.
    pub address: String,
    /// The identity of its data directory.
    pub disk: DiskId,
    /// Whether it may be a voter.
    pub kind: MemberKind,
}

impl Candidate {
    pub(crate) fn member(&self) -> Member {
        let Self { priority, address, disk, kind } = self.clone();
        Member { kind, priority, address, disk }
    }
}

/// The discovered nodes, from gossip or another source.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Discovery {
    /// The reachable nodes without a cluster, including this node.
    pub candidates: BTreeMap<NodeId, Candidate>,
    /// For each address of the seed list, the node that answers there. This node appears where it
    /// is listed.
    pub seeds: Vec<Option<NodeId>>,
    /// A seed name that stands for several nodes. DNS may give each node another part of them, so the majorities
    /// of two nodes need not overlap.
    pub ambiguous_seed: Option<String>,
    /// A cluster of this name, if any node is known to belong to one. That node may be gone.
    pub cluster: Option<ClusterId>,
}

impl Discovery {
    /// Whether more than half of the seed list answers.
    #[must_use]
    pub fn hears_most_seeds(&self) -> bool {
        is_most(&self.seeds, |_| true)
    }

    /// The candidates that may vote, ordered by priority (highest first) and then by id.
    pub(crate) fn ranked(&self) -> Vec<&NodeId> {
        let mut ids: Vec<_> =
            self.candidates.iter().filter(|(_, c)| c.kind == MemberKind::Voter).collect();
        ids.sort_by_key(|(id, candidate)| (u8::MAX - candidate.priority, *id));
        ids.into_iter().map(|(id, _)| id).collect()
    }

    /// A configuration of the first `count` candidates in [`Self::ranked`], if there are enough.
    pub(crate) fn best(&self, count: usize) -> Option<Configuration> {
        let best = self.ranked();
        let members = best
            .get(..count)?
            .iter()
            .filter_map(|id| Some(((*id).clone(), self.candidates.get(*id)?.member())));
        Some(Configuration::of_members(members.collect()))
    }
}

/// Whether `agrees` holds for the nodes at more than half of the addresses.
pub(crate) fn is_most(seeds: &[Option<NodeId>], agrees: impl Fn(&NodeId) -> bool) -> bool {
    let count = seeds.iter().flatten().filter(|id| agrees(id)).count();
    if quorate_core::mutant!("bootstrap-half-of-the-seeds") {
        return count * 2 >= seeds.len();
    }
    count * 2 > seeds.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn candidates_rank_by_highest_priority_then_lowest_name() {
        let id = |name| NodeId::new(name).unwrap();
        let disk = DiskId::NONE;
        let candidate = |priority, kind| Candidate { priority, address: String::new(), disk, kind };
        let discovery = Discovery {
            candidates: [
                (id("a"), candidate(100, MemberKind::Voter)),
                (id("b"), candidate(200, MemberKind::Observer)),
                (id("c"), candidate(120, MemberKind::Voter)),
                (id("d"), candidate(100, MemberKind::Voter)),
            ]
            .into(),
            ..Discovery::default()
        };
        assert_eq!(discovery.ranked(), [&id("c"), &id("a"), &id("d")]);
        assert!(discovery.best(2).unwrap().ids().eq([&id("a"), &id("c")]));
        assert_eq!(discovery.best(4), None);
    }
}
