//! Status of a node, of its peers and of gossip, as plain data.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::{ClusterId, Configuration, DiskId, Instant, LogId, LogIndex, NodeId, Term};
use quorate_election::{BootstrapStatus, Role};
use quorate_kv::Revision;
use quorate_membership::{Counters, HealthDigest, Incarnation, State, Tags};
use serde::Serialize;

/// The status of a node at one moment.
///
/// Its serialized form leaves out `neighbours`, `gossip` and `bootstrap`, which are diagnostics of the protocols.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct NodeStatus {
    /// The node.
    pub node: NodeId,
    /// The node's cluster; `None` until it has one.
    #[serde(serialize_with = "quorate_core::internal::serialize_cluster_as_text")]
    pub cluster: Option<ClusterId>,
    /// Its role in the election.
    pub role: Role,
    /// The highest term it has promised.
    pub term: Term,
    /// The leader, if this node can reach it; may be this node.
    pub leader: Option<NodeId>,
    /// Its vote in `term`.
    pub voted_for: Option<NodeId>,
    /// Its last entry.
    pub tip: LogId,
    /// The last entry that it knows to be committed.
    pub commit: LogIndex,
    /// The last entry that it has applied. On a witness, which applies none, the last committed
    /// one.
    pub applied: LogId,
    /// The revision of its state.
    pub revision: Revision,
    /// The digest of its state.
    pub digest: u64,
    /// The configuration in force.
    pub configuration: Configuration,
    /// While the members change: the newest committed configuration that is not joint.
    pub before_change: Option<Configuration>,
    /// Whether committed writes may be on a single disk, because a witness stands in for a data
    /// voter.
    pub has_single_copy: bool,
    /// Whether the leader has committed entries that this node lacks, or hasn't reported its commit index yet.
    pub is_behind: bool,
    /// The peers that this node has a stream to.
    pub connected: BTreeSet<NodeId>,
    /// Connected members, or this node, on another disk than the configuration names. They lost
    /// their disk, and have no vote until they are members with the new one.
    pub another_disk: BTreeMap<NodeId, DiskId>,
    /// Whether this node belongs to a cluster but has no data, because its disk was damaged or
    /// lost. It does not vote until a leader has sent it the data.
    pub is_repairing: bool,
    /// How often since its start the node found its state to differ from a peer's.
    pub states_differ: u64,
    /// Open requests at this node as leader.
    pub open: usize,
    /// How many entries each replica is behind; known to the leader only.
    pub lag: BTreeMap<NodeId, u64>,
    /// All nodes known by gossip, including this one.
    #[serde(skip)]
    pub neighbours: Arc<BTreeMap<NodeId, PeerStatus>>,
    /// The state of gossip itself.
    #[serde(skip)]
    pub gossip: GossipStatus,
    /// Whether the cluster exists, and if not, the reason why the bootstrap waits.
    #[serde(skip)]
    pub bootstrap: BootstrapStatus,
    /// The format of the log. It stays 4 when a large state is stored in format 5.
    pub format: u32,
    /// The members that must be reachable with a current release before the next format (3 or 4) is activated; empty
    /// in the newest format.
    // The OpenAPI document of 0.1.3 requires this name.
    pub format_3_waits_for: Vec<NodeId>,
}

/// A peer as gossip knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerStatus {
    /// Alive, suspected, dead or left.
    pub state: State,
    /// The incarnation that this status is about.
    pub incarnation: Incarnation,
    /// `host:port` of its cluster port.
    pub address: String,
    /// The tags that it publishes.
    pub tags: Tags,
    /// Since when this node sees it in `state`.
    pub since: Instant,
    /// When it last answered; `None` if it never did, and for this node itself.
    pub heard_at: Option<Instant>,
    /// The measured round trip time; `None` before the first answer.
    pub rtt: Option<Duration>,
    /// The round trip time estimated from network coordinates; also known for peers that were never
    /// pinged.
    pub rtt_expected: Option<Duration>,
    /// The share of recent pings without an answer, in millionths.
    pub loss: u32,
    /// Whether it did not answer the last ping.
    pub missed_last_ping: bool,
    /// Since when this node cannot reach it.
    pub failed_at: Option<Instant>,
    /// Whether a new stream to it was made after that, so that the next pings will succeed.
    pub is_back: bool,
    /// Since when this node has a stream to it.
    pub connected_at: Option<Instant>,
    /// When this node lost its stream to it, until there is another one.
    pub lost_at: Option<Instant>,
    /// Since when it is suspected, and whether enough other nodes confirmed the suspicion.
    pub suspected: Option<(Instant, bool)>,
    /// Whether datagrams to it are lost while streams work.
    pub by_stream: bool,
}

impl PeerStatus {
    /// Whether the peer does not answer this node. Other nodes may reach it.
    const fn is_silent(&self) -> bool {
        let loses_pings = self.loss > LOSS_MAX && self.missed_last_ping;
        (self.failed_at.is_some() || loses_pings) && !self.is_back
    }
}

/// The share of unanswered pings, in millionths, above which a link counts as broken.
const LOSS_MAX: u32 = 750_000;

/// The state of gossip at one node. At most 1 s old.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GossipStatus {
    /// Equal on two nodes exactly if they know the same live members in the same incarnations.
    pub view_hash: u64,
    /// The factor by which this node extends its timeouts because it misses expected messages
    /// (Lifeguard's local health): 1 is healthy, 8 is worst.
    pub health_multiplier: u32,
    /// How many members are live, this node included.
    pub live: usize,
    /// How long a member is suspected before it is declared dead.
    pub suspicion: Duration,
    /// How often a member entered each state.
    pub changes: MemberChanges,
    /// Further counters.
    pub counters: Counters,
}

/// How often a member entered each state, as this node saw it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct MemberChanges {
    /// Joined, reachable again, or restarted.
    pub alive: u64,
    /// Unreachable; can be reverted.
    pub unreachable: u64,
    /// Declared dead; final for this incarnation.
    pub dead: u64,
    /// Left on purpose.
    pub left: u64,
}

/// The state of a node in its cluster, as shown to users. If several apply, the first in this order
/// is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum NodeState {
    /// The node leaves, or has left, on purpose.
    Leaving,
    /// The node does not answer. A removed node whose DNS name no longer resolves stays in this state.
    Unreachable,
    /// The node is alive, but not a member yet, or a member that does not hold the data yet.
    Joining,
    /// The node answers, and reports itself as degraded.
    Degraded,
    /// The node leads.
    Leader,
    /// The node is a healthy member.
    Active,
}

impl fmt::Display for NodeState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Leaving => "LEAVING",
            Self::Unreachable => "UNREACHABLE",
            Self::Joining => "JOINING",
            Self::Degraded => "DEGRADED",
            Self::Leader => "LEADER",
            Self::Active => "ACTIVE",
        })
    }
}

impl NodeStatus {
    /// The members without a change that is still in progress.
    #[must_use]
    pub fn committed_configuration(&self) -> &Configuration {
        self.before_change.as_ref().unwrap_or(&self.configuration)
    }

    /// The voters that a change of the members waits for: it needs a quorum of the old and of the
    /// new voters, and they are unreachable.
    #[must_use]
    pub fn change_waits_for(&self) -> Vec<NodeId> {
        let is_lost = |id: &NodeId| self.state(id) == Some(NodeState::Unreachable);
        if self.before_change.is_none() || self.configuration.has_quorum(|id| !is_lost(id)) {
            return Vec::new();
        }
        self.configuration.voters().filter(|id| is_lost(id)).cloned().collect()
    }

    /// The members, and the nodes that may join, with their states. Excludes nodes that are no
    /// members and have left, were removed, or are dead.
    #[must_use]
    pub fn nodes(&self) -> BTreeMap<NodeId, NodeState> {
        let known = self.neighbours.keys().chain(self.configuration.ids());
        let states = known.filter_map(|id| Some((id.clone(), self.state(id)?)));
        states.collect()
    }

    /// The nodes that run although this node cannot connect to them, with the addresses of their cluster ports:
    /// other nodes reach them, or a firewall lets UDP through, but not TCP.
    #[must_use]
    pub fn cut_off(&self, now: Instant) -> BTreeMap<NodeId, String> {
        // A dead node is suspected or dead by then.
        let is_old = |since: Instant| now.since(since) > CONNECTED_WITHIN;
        let is_cut_off = |(id, peer): &(&NodeId, &PeerStatus)| {
            // A node that has just restarted lost its stream long ago.
            let lost_at = peer.lost_at.map_or(peer.since, |at| at.max(peer.since));
            let has_no_stream = !self.connected.contains(*id) && is_old(lost_at);
            let is_alive = peer.state == State::Alive && **id != self.node;
            let is_long_silent = peer.is_silent() && is_old(peer.heard_at.unwrap_or(peer.since));
            is_alive && (has_no_stream || is_long_silent)
        };
        let cut_off = self.neighbours.iter().filter(is_cut_off);
        cut_off.map(|(id, peer)| (id.clone(), peer.address.clone())).collect()
    }

    /// The members that this node is connected to, but hears no gossip from: their keyrings or cluster names differ.
    #[must_use]
    pub fn without_gossip(&self, now: Instant) -> Vec<NodeId> {
        let started = self.neighbours.get(&self.node).map_or(now, |me| me.since);
        let hears_nothing = |id: &&NodeId| match self.neighbours.get(*id) {
            // A new connection comes before the first gossip.
            None => now.since(started) > CONNECTED_WITHIN,
            // An older connection proves nothing: that of a process that hangs stays open.
            Some(peer) => {
                let new = peer.connected_at.filter(|at| *at > peer.since);
                !peer.state.is_live() && new.is_some_and(|at| now.since(at) > HEARD_WITHIN)
            }
        };
        let members = self.connected.iter().filter(|id| self.configuration.member(id).is_some());
        members.filter(hears_nothing).cloned().collect()
    }

    /// The pairs of voters that run and cannot connect to each other, as gossip tells. They cannot elect each
    /// other.
    #[must_use]
    pub fn cut_links(&self, now: Instant) -> BTreeSet<[NodeId; 2]> {
        let own = self.cut_off(now).into_keys().map(|other| [self.node.clone(), other]);
        let told = self.neighbours.iter().filter(|(_, peer)| peer.state.is_live());
        let told = told.flat_map(|(id, peer)| {
            let others = peer.tags.extra.get(CUT_OFF).map_or("", String::as_str).split(',');
            others.filter_map(|other| Some([id.clone(), NodeId::new(other).ok()?]))
        });
        let votes = |link: &[NodeId; 2]| link.iter().all(|id| self.configuration.votes(id));
        let links = own.chain(told).filter(votes);
        links.map(|[one, other]| if one < other { [one, other] } else { [other, one] }).collect()
    }

    fn state(&self, id: &NodeId) -> Option<NodeState> {
        let gossip = self.neighbours.get(id).map(|peer| peer.state);
        let is_member = self.configuration.member(id).is_some();
        let is_gone = gossip == Some(State::Dead) || self.configuration.removed.contains(id);
        if is_gone && !is_member && !self.configuration.is_empty() {
            return None;
        }
        // Only the leader and the learner itself know how far the learner is.
        let behind = |lag: &u64| *lag > CAUGHT_UP;
        let is_behind = self.configuration.kind(id).is_some_and(|kind| !kind.votes())
            && (self.lag.get(id).is_some_and(behind)
                || (*id == self.node && self.commit > self.applied.index));
        // A working stream outweighs the suspicion of other nodes. But the streams of a process that hangs stay
        // open, and so do idle ones in a network partition. In both cases the node stops answering pings.
        let is_silent = self.neighbours.get(id).is_some_and(PeerStatus::is_silent);
        // When a partition heals, the leader's first message arrives before anything else.
        let leads = self.leader.as_ref() == Some(id);
        let has_working_stream = self.connected.contains(id) && (leads || !is_silent);
        let is_reached =
            (*id == self.node || has_working_stream) && !self.another_disk.contains_key(id);
        let health = self.neighbours.get(id).map(|peer| peer.tags.health);
        let is_degraded = health >= Some(HealthDigest::Degraded);
        match state(gossip, is_member, is_reached, leads) {
            Some(NodeState::Active) if is_behind => Some(NodeState::Joining),
            Some(NodeState::Active | NodeState::Leader) if is_degraded => Some(NodeState::Degraded),
            state => state,
        }
    }
}

/// A connection takes less than a second. Several attempts fit into this time, and gossip notices dead nodes.
const CONNECTED_WITHIN: Duration = Duration::from_secs(10);

/// Gossip arrives within this time after a connection was made.
const HEARD_WITHIN: Duration = Duration::from_secs(3);

/// The tag with the voters that a node cannot connect to, with commas between them.
pub const CUT_OFF: &str = "cut_off";

/// A learner that lacks at most this many entries counts as up to date.
const CAUGHT_UP: u64 = 1_024;

/// `None` for a node that left and is no member. A dead node is shown until gossip forgets it.
fn state(
    gossip: Option<State>,
    is_member: bool,
    is_reached: bool,
    leads: bool,
) -> Option<NodeState> {
    Some(match gossip {
        Some(State::Left) if is_member => NodeState::Leaving,
        Some(State::Left) => return None,
        Some(State::Dead) => NodeState::Unreachable,
        // Only members need a stream; that of a new node may still be connecting.
        _ if !is_reached && (is_member || gossip != Some(State::Alive)) => NodeState::Unreachable,
        _ if !is_member => NodeState::Joining,
        _ if leads => NodeState::Leader,
        _ => NodeState::Active,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The average of lost pings needs several more pings to fall.
    #[test]
    fn after_a_cut_one_answer_ends_the_silence_of_a_peer() {
        let cut = PeerStatus {
            state: State::Alive,
            incarnation: Incarnation::first(quorate_core::BootEpoch(1)),
            address: String::new(),
            tags: Tags::default(),
            since: Instant::ZERO,
            heard_at: None,
            rtt: None,
            rtt_expected: None,
            loss: 930_000,
            missed_last_ping: true,
            failed_at: None,
            is_back: false,
            connected_at: None,
            lost_at: None,
            suspected: None,
            by_stream: false,
        };
        assert!(cut.is_silent());
        assert!(!PeerStatus { missed_last_ping: false, ..cut.clone() }.is_silent());
        assert!(!PeerStatus { loss: 60_000, ..cut }.is_silent(), "one lost ping is chance");
    }

    #[test]
    fn of_several_states_the_first_in_their_order_is_shown() {
        use NodeState::{Active, Joining, Leader, Leaving, Unreachable};
        use State::{Alive, Dead, Left, Suspect};
        for (gossip, is_member, is_reached, leads, shown) in [
            (Some(Alive), true, true, false, Some(Active)),
            (Some(Alive), true, true, true, Some(Leader)),
            (Some(Suspect), true, true, true, Some(Leader)),
            (Some(Alive), true, false, true, Some(Unreachable)),
            (None, true, true, false, Some(Active)),
            (None, true, false, false, Some(Unreachable)),
            (Some(Left), true, true, true, Some(Leaving)),
            (Some(Left), false, false, false, None),
            (Some(Alive), false, false, false, Some(Joining)),
            (Some(Suspect), false, false, false, Some(Unreachable)),
            (Some(Dead), false, false, false, Some(Unreachable)),
            (Some(Dead), true, false, false, Some(Unreachable)),
            (Some(Dead), true, true, true, Some(Unreachable)),
        ] {
            let case = (gossip, is_member, is_reached, leads);
            assert_eq!(state(gossip, is_member, is_reached, leads), shown, "{case:?}");
        }
    }
}
