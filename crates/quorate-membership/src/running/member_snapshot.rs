//! Snapshots of the members.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::{Instant, NodeId};

use crate::coordinate::Coordinate;
use crate::membership::Membership;
use crate::view::peer::MemberView;
use crate::wire::update::{Info, State};

/// A member as the node saw it.
///
/// Fields that change without an event (`heard_at`, `rtt`, `loss`, `coordinate`) may be one second
/// old, or some seconds with thousands of members.
#[derive(Debug, Clone, PartialEq)]
pub struct MemberSnapshot {
    /// The member's ID.
    pub id: NodeId,
    /// The member's state.
    pub state: State,
    /// The member's own description of itself.
    pub info: Info,
    /// When the member entered this state, on the [`BootClock`](quorate_tokio::BootClock).
    pub since: Instant,
    /// When the last packet of this incarnation arrived from the member; `None` if never.
    pub heard_at: Option<Instant>,
    /// The smoothed round-trip time; `None` if not measured.
    pub rtt: Option<Duration>,
    /// The recent share of unanswered pings, in millionths.
    pub loss: u32,
    /// When this node's own probes began to fail; `None` if the member is reachable.
    pub failed_at: Option<Instant>,
    /// When the member was suspected, and whether enough observers found it silent; `None` if it is
    /// not suspected by the cluster.
    pub suspected: Option<(Instant, bool)>,
    /// Whether the member is reached over TCP only, because datagrams are lost.
    pub by_stream: bool,
    /// The member's network coordinate, if known.
    pub coordinate: Option<Coordinate>,
}

impl MemberSnapshot {
    fn of(id: &NodeId, view: &MemberView<'_>) -> Self {
        Self {
            id: id.clone(),
            state: view.state,
            info: view.info.clone(),
            since: view.since,
            heard_at: view.heard_at,
            rtt: view.rtt,
            loss: view.loss,
            failed_at: view.failed_at,
            suspected: view.suspected,
            by_stream: view.by_stream,
            coordinate: view.coordinate,
        }
    }
}

/// A snapshot of all members, including this node and the dead and left ones.
#[derive(Debug, Clone, PartialEq)]
pub struct Members {
    me: NodeId,
    members: BTreeMap<NodeId, Arc<MemberSnapshot>>,
}

impl Members {
    pub(super) fn of(machine: &Membership) -> Self {
        let members = machine.members();
        let snapshots =
            members.map(|(id, view)| (id.clone(), Arc::new(MemberSnapshot::of(id, &view))));
        Self { me: machine.me().clone(), members: snapshots.collect() }
    }

    /// Updates one member from the state machine.
    pub(super) fn refresh(&mut self, machine: &Membership, id: &NodeId) {
        match machine.member(id) {
            Some(view) => {
                self.members.insert(id.clone(), Arc::new(MemberSnapshot::of(id, &view)));
            }
            None => {
                self.members.remove(id);
            }
        }
    }

    /// This node's ID.
    #[must_use]
    pub const fn me(&self) -> &NodeId {
        &self.me
    }

    /// One member. O(log members).
    #[must_use]
    pub fn get(&self, id: &NodeId) -> Option<&MemberSnapshot> {
        self.members.get(id).map(|member| &**member)
    }

    /// All members in the order of their IDs.
    pub fn iter(&self) -> impl Iterator<Item = &MemberSnapshot> {
        self.members.values().map(|member| &**member)
    }

    /// The members in the state [`State::Alive`], in the order of their IDs.
    pub fn alive(&self) -> impl Iterator<Item = &MemberSnapshot> {
        self.iter().filter(|member| member.state == State::Alive)
    }

    /// The state of a member; `None` if it is unknown.
    #[must_use]
    pub fn state(&self, id: &NodeId) -> Option<State> {
        self.get(id).map(|member| member.state)
    }
}
