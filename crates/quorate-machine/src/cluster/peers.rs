//! [`Peers`]: the gossip about a node's peers, and the connections that the driver should keep.
//!
//! Nodes of an old cluster never join a recovered one by themselves, because the old one may still be running.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_core::{
    BootEpoch, ClusterId, Configuration, Instant, Machine as _, MemberKind, NodeId, Outbox,
};
use quorate_election::{Candidate, Discovery};
use quorate_membership::{self as membership, HealthDigest, MemberView, Membership, State, Tags};

use crate::cluster::gossip_tags::OwnTags;
use crate::effect::Effect;
use crate::ephemeral::is_ephemeral;
use crate::event::NodeEvent;
use crate::replica::raft::RaftReplica;
use crate::status::{GossipStatus, MemberChanges, PeerStatus};

/// The tag in gossip with the name of a node's state machine.
pub(crate) const STATE_MACHINE_TAG: &str = "state_machine";

/// The tag of a node that finds its peers through a `PeerSource` instead of seeds. With the value [`MAY_CREATE`], the
/// node is its own single seed. With any other value it never creates a cluster.
pub const BOOTSTRAP_TAG: &str = "bootstrap";
/// See [`BOOTSTRAP_TAG`].
pub const MAY_CREATE: &str = "1";

/// The tag with the highest version of its state machine that a node supports. It is missing for version 1.
pub(crate) const VERSION_TAG: &str = "state_machine_version";

/// See [`VERSION_TAG`].
pub(crate) fn version_of(member: &MemberView<'_>) -> u32 {
    member.info.tags.extra.get(VERSION_TAG).and_then(|version| version.parse().ok()).unwrap_or(1)
}

/// The name of the state machine that a node publishes.
pub(crate) fn name_of<'a>(member: &MemberView<'a>) -> Option<&'a str> {
    member.info.tags.extra.get(STATE_MACHINE_TAG).map(String::as_str)
}

/// The SWIM membership, and what the driver was last told about it.
#[derive(Debug)]
pub(crate) struct Peers {
    membership: Membership,
    outputs: Outbox<membership::Output>,
    tags: OwnTags,
    /// The peers that the driver keeps a stream to, with their addresses.
    streams: BTreeMap<NodeId, String>,
    /// When the stream to each peer last opened or broke.
    stream_since: BTreeMap<NodeId, StreamSince>,
    /// Peers that became reachable since the connections were last updated.
    revived: BTreeSet<NodeId>,
    /// The last process of each peer that was reported as too old.
    too_old: BTreeMap<NodeId, BootEpoch>,
    /// The configuration last announced to gossip, and the number of that change in the log.
    announced: Configuration,
    announced_change: Option<u64>,
    /// The leader from which an ephemeral node got its first snapshot or entry.
    log_sender: Option<NodeId>,
    /// Whether gossip or the cluster has changed since the last update.
    changed: bool,
    /// When `view` is rebuilt at the latest: `heard_at` changes without an event.
    publish_at: Instant,
    /// The published status; rebuilt after a change.
    view: Arc<BTreeMap<NodeId, PeerStatus>>,
    gossip: GossipStatus,
    changes: MemberChanges,
}

#[derive(Debug, Clone, Copy)]
enum StreamSince {
    Connected(Instant),
    Lost(Instant),
}

impl Peers {
    pub(crate) fn new(membership: Membership, tags: Tags) -> Self {
        Self {
            membership,
            outputs: Outbox::new(),
            tags: OwnTags::new(tags),
            streams: BTreeMap::new(),
            stream_since: BTreeMap::new(),
            revived: BTreeSet::new(),
            too_old: BTreeMap::new(),
            announced: Configuration::default(),
            announced_change: None,
            log_sender: None,
            changed: true,
            publish_at: Instant::ZERO,
            view: Arc::default(),
            gossip: GossipStatus::default(),
            changes: MemberChanges::default(),
        }
    }

    pub(crate) const fn membership(&self) -> &Membership {
        &self.membership
    }

    /// All nodes known by gossip, as last published.
    pub(crate) const fn view(&self) -> &Arc<BTreeMap<NodeId, PeerStatus>> {
        &self.view
    }

    pub(crate) const fn gossip(&self) -> GossipStatus {
        self.gossip
    }

    /// The health that a node reports of itself.
    pub(crate) fn health_of(&self, id: &NodeId) -> HealthDigest {
        let member = self.membership.member(id);
        member.map_or_else(HealthDigest::default, |member| member.info.tags.health)
    }

    /// Whether `id` has announced that it stops.
    pub(crate) fn has_left(&self, id: &NodeId) -> bool {
        self.membership.member(id).is_some_and(|member| member.state == State::Left)
    }

    /// Whether `id` is known to run a release without these [features](membership::Protocol).
    pub(crate) fn lacks(&self, id: &NodeId, features: u8) -> bool {
        self.membership.member(id).is_some_and(|member| !member.info.protocol.has(features))
    }

    pub(crate) fn has_live_witness(&self) -> bool {
        let mut live = self.membership.members().filter(|(_, member)| member.state.is_live());
        live.any(|(_, member)| member.info.tags.kind == MemberKind::Witness)
    }

    /// Whether the log has a configuration, as far as gossip was told.
    pub(crate) fn has_configuration(&self) -> bool {
        !self.announced.is_empty()
    }

    pub(crate) const fn is_quiet(&self) -> bool {
        self.outputs.is_empty()
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.membership.deadline()
    }

    pub(crate) fn wake(&mut self, now: Instant) {
        self.membership.wake(now, &mut self.outputs);
    }

    pub(crate) fn step(&mut self, now: Instant, input: membership::Input) {
        self.membership.handle(now, input, &mut self.outputs);
    }

    /// Processes the outputs of the gossip.
    pub(crate) fn settle(&mut self, raft: &mut RaftReplica, out: &mut Outbox<Effect>) {
        let mut outputs = std::mem::take(&mut self.outputs);
        for output in outputs.drain() {
            match output {
                membership::Output::Send { to, over, packet } => {
                    out.push(Effect::Packet { to, over, packet });
                }
                membership::Output::Resolve { name } => out.push(Effect::Resolve { name }),
                membership::Output::Event(event) => {
                    self.changed = true;
                    self.count(&event);
                    match &event {
                        membership::Event::Reachable { id } => {
                            self.revived.insert(id.clone());
                            self.check_release(id, out);
                        }
                        membership::Event::Joined { id }
                        | membership::Event::Updated { id }
                        | membership::Event::Restarted { id } => self.check_release(id, out),
                        membership::Event::Collected { id } => {
                            self.too_old.remove(id);
                        }
                        // The next start must have a higher boot epoch, too.
                        membership::Event::ClockBehind { boot, .. } => {
                            raft.persist_identity(|identity| identity.boot = *boot, out);
                        }
                        _ => {}
                    }
                    out.push(Effect::Event(NodeEvent::Member(event)));
                }
            }
        }
        self.outputs = outputs;
    }

    /// Reports each process of `peer` that lacks a required feature, once.
    fn check_release(&mut self, peer: &NodeId, out: &mut Outbox<Effect>) {
        let Some(member) = self.membership.member(peer) else { return };
        let boot = member.info.incarnation.boot;
        if !member.info.protocol.has(membership::Protocol::REQUIRED)
            && self.too_old.insert(peer.clone(), boot) != Some(boot)
        {
            out.push(Effect::Event(NodeEvent::OlderRelease { peer: peer.clone(), boot }));
        }
    }

    pub(crate) fn connected(&mut self, now: Instant, peer: &NodeId) {
        self.stream_since.insert(peer.clone(), StreamSince::Connected(now));
        self.publish_at = now;
    }

    pub(crate) fn lost(&mut self, now: Instant, peer: &NodeId) {
        self.stream_since.insert(peer.clone(), StreamSince::Lost(now));
        // With the old time the peer would look as if it had never been connected.
        self.publish_at = now;
    }

    /// The next update must look at everything again.
    pub(crate) const fn note_change(&mut self) {
        self.changed = true;
    }

    /// The identity record with the cluster is durable, so gossip may name the cluster from now on.
    /// Nodes that hear of a cluster create no other, so a crash must not take back a name that was
    /// gossiped.
    pub(crate) fn set_cluster(&mut self, now: Instant, cluster: ClusterId) {
        self.set_tags(now, |tags| tags.cluster = cluster);
    }

    /// Publishes the health of this node by gossip.
    pub(crate) fn set_health(&mut self, now: Instant, health: HealthDigest) {
        if self.tags.essential().health != health {
            self.set_tags(now, |tags| tags.health = health);
        }
    }

    /// Sets or removes a tag of the driver. It is published whenever there is room for it.
    pub(crate) fn set_optional_tag(&mut self, now: Instant, name: String, value: Option<String>) {
        self.tags.set_optional(name, value);
        self.publish_tags(now);
    }

    /// Sets or removes a tag that other nodes act on. If room is short, it displaces optional tags.
    pub(crate) fn set_tag(&mut self, now: Instant, name: &str, value: Option<&str>) {
        if self.tags.essential().extra.get(name).map(String::as_str) == value {
            return;
        }
        self.set_tags(now, |tags| {
            if let Some(value) = value {
                tags.extra.insert(name.to_owned(), value.to_owned());
            } else {
                tags.extra.remove(name);
            }
        });
    }

    fn set_tags(&mut self, now: Instant, change: impl FnOnce(&mut Tags)) {
        if self.tags.change(change) {
            self.publish_tags(now);
        }
    }

    fn publish_tags(&mut self, now: Instant) {
        self.step(now, membership::Input::SetTags(self.tags.published()));
        self.changed = true;
    }

    /// Whether the log's configuration changed since the last [`Self::update`].
    pub(crate) fn lacks_configuration(&self, raft: &RaftReplica) -> bool {
        self.announced_change != Some(raft.log().configuration_changes())
    }

    /// After gossip or the configuration may have changed. Returns whether the bootstrap and the driver
    /// must hear of it.
    pub(crate) fn update(&mut self, now: Instant, raft: &RaftReplica) -> bool {
        if self.lacks_configuration(raft) {
            let configuration = raft.configuration().clone();
            self.announced_change = Some(raft.log().configuration_changes());
            for (id, member) in &configuration.members {
                if id != raft.me() && !member.address.is_empty() {
                    let id = id.clone();
                    let address = member.address.clone();
                    self.step(now, membership::Input::Known { id, address });
                }
            }
            self.announced = configuration;
            self.changed = true;
        }
        if now >= self.publish_at {
            self.publish(now);
        }
        // Before there is a cluster, responses from seeds matter as well, and they raise no event.
        raft.cluster().is_none() || self.changed
    }

    /// `leader` has filled the empty log of this node.
    pub(crate) fn got_log_from(&mut self, leader: NodeId) {
        self.log_sender = Some(leader);
    }

    /// The cluster that the members in the log report by gossip. Other clusters that gossip
    /// mentions do not count. Nor does the proposal that this node accepted in a bootstrap, because
    /// another one may have been chosen.
    pub(crate) fn cluster_of_the_log(&self, me: &NodeId) -> Option<ClusterId> {
        let others = self.announced.ids().filter(|id| *id != me);
        let known = others.filter_map(|id| self.membership.member(id));
        let mut clusters = known.map(|member| member.info.tags.cluster);
        let Some(first) = clusters.find(|cluster| *cluster != ClusterId::NONE) else {
            // After a rollout, a snapshot may name only nodes that are gone.
            let sender = self.membership.member(self.log_sender.as_ref()?)?;
            return Some(sender.info.tags.cluster).filter(|cluster| *cluster != ClusterId::NONE);
        };
        // If they disagree, wait: a member will send the result of the bootstrap.
        clusters.all(|other| other == ClusterId::NONE || other == first).then_some(first)
    }

    /// The view of gossip for the bootstrap: seeds, an existing cluster, and candidates for first
    /// members.
    pub(crate) fn discovery(&self, raft: &RaftReplica) -> Discovery {
        let seeds = match self.tags.get(BOOTSTRAP_TAG) {
            // New nodes cannot tell a first installation from the loss of all data.
            _ if is_ephemeral(self.tags.essential()) => vec![None],
            Some(value) => vec![(value == MAY_CREATE).then(|| raft.me().clone())],
            None => self.membership.seeds().into_iter().map(|seed| seed.node).collect(),
        };
        let ambiguous_seed = self.membership.ambiguous_seed().map(str::to_owned);
        let mut discovery = Discovery { seeds, ambiguous_seed, ..Discovery::default() };
        if raft.cluster().is_none() && self.has_configuration() {
            return discovery;
        }
        for (id, member) in self.membership.members() {
            let tags = &member.info.tags;
            if tags.cluster != ClusterId::NONE {
                // Also count dead nodes and those that left: they may return with their data. If
                // the seeds lost their data and the cluster lives on other nodes, only these
                // entries name it.
                discovery.cluster.get_or_insert(tags.cluster);
            } else if member.state == State::Alive
                && tags.kind == MemberKind::Voter
                && !is_ephemeral(tags)
                && (id == raft.me() || raft.connected().contains_key(id))
            {
                let priority = tags.priority;
                let address = member.info.address.clone();
                let disk = raft.connected().get(id).copied().unwrap_or_else(|| raft.disk());
                let candidate = Candidate { priority, address, disk, kind: tags.kind };
                discovery.candidates.insert(id.clone(), candidate);
            }
        }
        discovery
    }

    /// After a change: has the driver keep a stream to every member in the log and every live peer, at
    /// the address that gossip has for it.
    pub(crate) fn update_connections(
        &mut self,
        now: Instant,
        raft: &RaftReplica,
        out: &mut Outbox<Effect>,
    ) {
        if !std::mem::take(&mut self.changed) {
            return;
        }
        self.publish(now);
        let live = self.membership.members().filter(|(_, member)| member.state.is_live());
        let ids: BTreeSet<&NodeId> = live.map(|(id, _)| id).chain(self.announced.ids()).collect();
        let mut streams = BTreeMap::new();
        for id in ids.into_iter().filter(|id| *id != raft.me()) {
            let known = self.membership.member(id).map(|member| member.info.address.clone());
            let listed = || Some(self.announced.member(id)?.address.clone());
            if let Some(address) = known.or_else(listed).filter(|address| !address.is_empty()) {
                streams.insert(id.clone(), address);
            }
        }
        for id in self.streams.keys().filter(|id| !streams.contains_key(*id)) {
            out.push(Effect::Disconnect { peer: id.clone() });
        }
        let revived = std::mem::take(&mut self.revived);
        for (id, address) in &streams {
            let revived = revived.contains(id) && !raft.connected().contains_key(id);
            if revived || self.streams.get(id) != Some(address) {
                let peer = id.clone();
                let address = address.clone();
                out.push(Effect::Connect { peer, address });
            }
        }
        self.streams = streams;
    }

    fn publish(&mut self, now: Instant) {
        self.publish_at = now + PUBLISH_EVERY;
        self.stream_since.retain(|id, _| self.membership.member(id).is_some());
        let here = self.membership.coordinate();
        let status = |(id, member): (&NodeId, MemberView<'_>)| {
            let info = member.info.clone();
            let (connected_at, lost_at) = match self.stream_since.get(id) {
                Some(StreamSince::Connected(at)) => (Some(*at), None),
                Some(StreamSince::Lost(at)) => (None, Some(*at)),
                None => (None, None),
            };
            let failed_at = member.failed_at;
            let is_back = connected_at
                .is_some_and(|at| Some(at) > failed_at && now.since(at) < ANSWERS_WITHIN);
            let status = PeerStatus {
                state: member.state,
                incarnation: info.incarnation,
                address: info.address,
                tags: info.tags,
                since: member.since,
                heard_at: member.heard_at,
                rtt: member.rtt,
                rtt_expected: member.coordinate.map(|there| here.distance(&there)),
                loss: member.loss,
                missed_last_ping: member.missed_last_ping,
                failed_at,
                is_back,
                connected_at,
                lost_at,
                suspected: member.suspected,
                by_stream: member.by_stream,
            };
            (id.clone(), status)
        };
        self.view = Arc::new(self.membership.members().map(status).collect());
        self.gossip = GossipStatus {
            view_hash: self.membership.view_hash(),
            health_multiplier: self.membership.health_multiplier(),
            live: self.membership.live(),
            suspicion: self.membership.suspicion_time(),
            changes: self.changes,
            counters: *self.membership.counters(),
        };
    }

    /// Counts the changes of members by their new state.
    const fn count(&mut self, event: &membership::Event) {
        use membership::Event;
        let changes = &mut self.changes;
        let count = match event {
            Event::Joined { .. } | Event::Reachable { .. } => &mut changes.alive,
            Event::Unreachable { .. } => &mut changes.unreachable,
            Event::Dead { .. } => &mut changes.dead,
            Event::Left { .. } => &mut changes.left,
            // Other events do not change a member's state.
            _ => return,
        };
        *count += 1;
    }
}

/// Pings succeed again within this time after a connection to a member was made.
const ANSWERS_WITHIN: Duration = Duration::from_secs(10);

/// The maximum age of the published times.
const PUBLISH_EVERY: Duration = Duration::from_secs(1);
