//! The cap on the size of the shared state, and how the members agree on it.
//!
//! Each node publishes the cap of its configuration by gossip. Once all data members publish the same one, the leader
//! stores it in a reserved key. The stored cap is in force, so a member that is away or newly misconfigured changes
//! nothing. A node that publishes none counts as the default.

use std::time::Duration;

use quorate_core::internal::reserved_names;
use quorate_core::{Instant, MemberKind, NodeId};
use quorate_kv::internal::STATE_BYTES_DEFAULT;
use quorate_kv::{Command, Op, Store};
use quorate_membership::{MemberView, Tags};

use crate::cluster::members::Members;
use crate::cluster::peers::Peers;
use crate::replica::raft::RaftReplica;

/// The gossip tag with a node's cap in bytes.
const TAG: &str = "cap";

/// How long a leader waits for the entry that stores the cap before it proposes another one.
const PROPOSE_EVERY: Duration = Duration::from_secs(1);

/// Publishes `bytes` as the cap that this node is configured with.
pub fn publish_state_cap(tags: &mut Tags, bytes: u64) {
    if bytes != STATE_BYTES_DEFAULT {
        tags.extra.insert(TAG.to_owned(), bytes.to_string());
    }
}

/// The cap in force, in bytes.
pub(crate) fn state_cap(store: &Store) -> u64 {
    let stored = store.get(reserved_names::STATE_CAP.as_bytes());
    stored
        .and_then(|item| str::from_utf8(&item.value).ok()?.parse().ok())
        .unwrap_or(STATE_BYTES_DEFAULT)
}

/// The leader's part of the agreement.
#[derive(Debug, Default)]
pub(crate) struct CapAgreement {
    proposed_at: Option<Instant>,
}

impl CapAgreement {
    /// Stores the cap if this node leads, and all data members publish the same new one.
    pub(crate) fn step(&mut self, now: Instant, raft: &mut RaftReplica, peers: &Peers) {
        let is_current = raft.is_leading() && raft.applier().applied().term == raft.voter().term();
        let was_proposed = self.proposed_at.is_some_and(|at| now.since(at) < PROPOSE_EVERY);
        if !is_current || was_proposed {
            return;
        }
        let members = Members::new(raft, peers);
        let Some(own) = live_cap(members, raft.me()) else { return };
        let all_agree = || data_members(members).all(|id| live_cap(members, id) == Some(own));
        if own != state_cap(raft.applier().store()) && all_agree() {
            self.proposed_at = Some(now);
            let key = reserved_names::STATE_CAP.into();
            let value = own.to_string().into();
            raft.propose_unasked(now, &Command { tag: None, op: Op::Set { key, value } });
        }
    }
}

/// A data member that doesn't publish the cap of this data node, with its own cap in bytes. One that is away has none,
/// and is returned only by a leader whose cap it keeps from taking effect.
pub(crate) fn other_cap<'a>(
    raft: &'a RaftReplica,
    peers: &'a Peers,
) -> Option<(&'a NodeId, Option<u64>)> {
    let members = Members::new(raft, peers);
    data_members(members).find(|id| *id == raft.me())?;
    let own = live_cap(members, raft.me())?;
    let is_waiting = || raft.is_leading() && own != state_cap(raft.applier().store());
    let mut caps = data_members(members).map(|id| (id, live_cap(members, id)));
    caps.find(|(_, cap)| cap.map_or_else(is_waiting, |cap| cap != own))
}

fn data_members(members: Members<'_>) -> impl Iterator<Item = &NodeId> {
    let configuration = members.configuration();
    configuration.ids().filter(|id| configuration.kind(id) != Some(MemberKind::Witness))
}

/// The cap that `id` publishes; `None` unless it is live.
fn live_cap(members: Members<'_>, id: &NodeId) -> Option<u64> {
    let MemberView { info, .. } = members.gossiped(id).filter(|member| member.state.is_live())?;
    info.tags.extra.get(TAG).map_or(Some(STATE_BYTES_DEFAULT), |bytes| bytes.parse().ok())
}
