//! Which state machine a node must run to be in a cluster. One rule decides who may join and what is reported.

use quorate_core::{Instant, MemberKind, mutant};
use quorate_membership::MemberView;

use crate::cluster::peers::{Peers, name_of, version_of};
use crate::replica::raft::RaftReplica;
use crate::state_machine::NamedStateMachine;

/// The tag with the active version of the state machine in a node's cluster. It is missing for version 1.
const ACTIVE_TAG: &str = "state_machine_active";

/// The state machine that a cluster requires of its nodes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Requirement<'a> {
    name: &'a str,
    version: u32,
    /// Until the state machine is activated, nodes without one may still be upgraded.
    allows_none: bool,
}

/// How a node fails a [`Requirement`], in words. An empty text stands for no state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Mismatch {
    pub(crate) required: String,
    pub(crate) offered: String,
}

impl<'a> Requirement<'a> {
    /// What this node requires of others; `None` if it has no state machine.
    pub(crate) fn of_this_node(raft: &'a RaftReplica) -> Option<Self> {
        let applier = raft.applier();
        let record = applier.store().state_machine().map(|record| record.name());
        Some(Self {
            name: record.or_else(|| applier.own().map(NamedStateMachine::name))?,
            version: applier.active_version().unwrap_or(1),
            allows_none: record.is_none(),
        })
    }

    /// What the cluster of `peer` requires of a new node, as far as gossip tells.
    pub(crate) fn of_peer(peer: &MemberView<'a>) -> Option<Self> {
        let active = peer.info.tags.extra.get(ACTIVE_TAG).and_then(|active| active.parse().ok());
        Some(Self { name: name_of(peer)?, version: active.unwrap_or(1), allows_none: false })
    }

    pub(crate) fn mismatch(self, node: &MemberView<'_>) -> Option<Mismatch> {
        if node.info.tags.kind == MemberKind::Witness {
            return None;
        }
        let versioned = |version: u32| format!("{}, version {version}", self.name);
        match name_of(node) {
            None if self.allows_none => None,
            Some(name) if name == self.name => {
                let supported = version_of(node);
                (supported < self.version && !mutant!("older-program-joins")).then(|| Mismatch {
                    required: versioned(self.version),
                    offered: versioned(supported),
                })
            }
            other => Some(Mismatch {
                required: self.name.to_owned(),
                offered: other.unwrap_or_default().to_owned(),
            }),
        }
    }
}

/// Publishes the active version, so that an older program can tell why it cannot join.
pub(crate) fn publish_active_version(now: Instant, raft: &RaftReplica, peers: &mut Peers) {
    let active = raft.applier().active_version().filter(|active| *active > 1);
    peers.set_tag(now, ACTIVE_TAG, active.map(|active| active.to_string()).as_deref());
}
