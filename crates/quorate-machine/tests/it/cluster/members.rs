//! Membership changes by the autopilot.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_core::{
    BootEpoch, Change, ChangeRefused, ClusterId, Configuration, DiskId, Instant, LogView as _,
    Machine as _, MemberKind, Outbox, Recovered, Rng,
};
use quorate_election::{Message as Vote, Role};
use quorate_kv::{Answer, Failure, Op, Request};
use quorate_machine::{
    AutopilotConfig, Effect, NamedStateMachine, NodeEvent, NodeInput, PeerMessage,
};
use quorate_membership::{self as gossip, Channel, Membership, Packet, Tags};
use quorate_replication::{ConsistencyLevel as Level, Message as Log};

use crate::test_node::{DISK, TestNode, id, membership, set_strong, write};

/// The tested leader `a`, and other nodes that gossip, vote and acknowledge correctly.
pub(crate) struct Scene {
    pub(crate) node: TestNode,
    others: Vec<Other>,
    boots: u64,
    pub(crate) replies: Vec<(u64, Answer)>,
    pub(crate) events: Vec<NodeEvent>,
    /// A node that reports fewer features by gossip, as an older release, and the newest format that it reads.
    pub(crate) older: (&'static str, u32),
    /// The name of the state machine of the nodes that start from now on; empty if they have none.
    pub(crate) state_machine: &'static str,
    /// Whether the nodes that start from now on report that they lack multi-master data.
    is_copying: bool,
}

struct Other {
    name: &'static str,
    disk: DiskId,
    address: SocketAddr,
    membership: Membership,
}

const A: &str = "10.0.0.1:7946";

/// The first disk of every node except `a`.
pub(crate) const FIRST: DiskId = DiskId(1);

impl Scene {
    /// A cluster with `members`, of which only `a` is running.
    pub(crate) fn new(members: &[(&str, MemberKind)], autopilot: AutopilotConfig) -> Self {
        Self::with(members, autopilot, None)
    }

    /// As [`new`](Self::new), with a state machine of its own on `a`.
    pub(crate) fn with(
        members: &[(&str, MemberKind)],
        autopilot: AutopilotConfig,
        own: Option<NamedStateMachine>,
    ) -> Self {
        Self::start_on(members, autopilot, own, |_| Recovered::default())
    }

    /// As [`with`](Self::with), on the data directory that `data_dir` returns for the configuration.
    pub(crate) fn start_on(
        members: &[(&str, MemberKind)],
        autopilot: AutopilotConfig,
        own: Option<NamedStateMachine>,
        data_dir: impl FnOnce(Configuration) -> Recovered,
    ) -> Self {
        let mut configuration = Configuration::of_voters(members.iter().map(|(name, _)| id(name)));
        for (name, kind) in members {
            let member = configuration.members.get_mut(&id(name)).expect("it is one of them");
            member.kind = *kind;
            member.disk = if *name == "a" { DISK } else { FIRST };
        }
        let recovered = data_dir(configuration.clone());
        let mut setup = TestNode::setup_of(configuration);
        setup.autopilot = Some(autopilot);
        let mut node = TestNode::start_with(setup, own, &recovered);
        node.sync();
        Self {
            node,
            others: Vec::new(),
            boots: 0,
            replies: Vec::new(),
            events: Vec::new(),
            older: ("", 2),
            state_machine: "",
            is_copying: false,
        }
    }

    /// Starts `name` on `disk` as `kind`.
    pub(crate) fn start(&mut self, name: &'static str, disk: DiskId, kind: MemberKind) {
        let address = format!("10.0.1.{}:7946", name.as_bytes()[0]);
        let config = gossip::Config { seeds: vec![A.to_owned()], ..membership(&address) };
        let mut tags = Tags { kind, cluster: ClusterId(7), ..Tags::default() };
        if !self.state_machine.is_empty() {
            tags.extra.insert("state_machine".to_owned(), self.state_machine.to_owned());
        }
        if self.is_copying {
            tags.extra.insert("copying".to_owned(), "400".to_owned());
        }
        self.boots += 1;
        let boot = BootEpoch(self.boots);
        let rng = Rng::seeded(self.boots);
        let now = self.node.now;
        let membership = Membership::new(id(name), boot, self.boots, config, tags, rng, now);
        let address = address.parse().expect("it is an address");
        self.others.push(Other { name, disk, address, membership });
        self.node.handle(NodeInput::PeerConnected { peer: id(name), disk });
    }

    pub(crate) fn kill(&mut self, name: &str) {
        self.others.retain(|other| other.name != name);
        self.node.handle(NodeInput::PeerLost { peer: id(name), refused: true });
    }

    /// Runs for `seconds`.
    pub(crate) fn run(&mut self, seconds: u64) {
        for _ in 0..seconds * 50 {
            self.node.run_until(self.node.now + Duration::from_millis(20), true);
            let now = self.node.now;
            let mut packets = VecDeque::new();
            for other in &mut self.others {
                let mut out = Outbox::new();
                other.membership.wake(now, &mut out);
                packets.extend(sent(other.address, &mut out));
            }
            loop {
                for effect in std::mem::take(&mut self.node.effects) {
                    match effect {
                        Effect::Packet { to, packet, .. } => packets.push_back((a(), to, packet)),
                        Effect::Send { to, message, .. } => self.answer(to.as_str(), message),
                        Effect::Reply { id, answer } => self.replies.push((id.0, answer)),
                        Effect::Event(event) => self.events.push(event),
                        _ => {}
                    }
                }
                let Some((from, to, packet)) = packets.pop_front() else { break };
                let over = Channel::Datagram;
                if to == a() {
                    let packet = self.aged(packet);
                    self.node.handle(NodeInput::Packet { from, over, packet });
                } else if let Some(other) = self.others.iter_mut().find(|it| it.address == to) {
                    let mut out = Outbox::new();
                    let input = gossip::Input::Received { from, over, packet };
                    other.membership.handle(now, input, &mut out);
                    packets.extend(sent(to, &mut out));
                }
            }
        }
        assert_eq!(self.node.node.voter().role(), Role::Leader);
    }

    /// Removes the features from the gossip about `older`.
    fn aged(&self, mut packet: Packet) -> Packet {
        let (older, format) = self.older;
        for update in packet.updates.iter_mut().filter(|it| it.id.as_str() == older) {
            let info = gossip::Info::clone(&update.info);
            let features = match format {
                2 => 0,
                3 => gossip::Protocol::FORMAT_3,
                4 => gossip::Protocol::FORMAT_3 | gossip::Protocol::FORMAT_4,
                _ => info.protocol.features,
            };
            let protocol = gossip::Protocol { features, ..info.protocol };
            update.info = gossip::Info { protocol, ..info }.into();
        }
        packet
    }

    /// The reply of `to`: it grants every vote and acknowledges all entries.
    fn answer(&mut self, to: &str, message: PeerMessage) {
        let Some(other) = self.others.iter().find(|other| other.name == to) else { return };
        let disk = other.disk;
        let tip = self.node.node.log().tip();
        let granted = true;
        let answer = match message {
            PeerMessage::Election(Vote::PreVote { term, .. }) => {
                PeerMessage::Election(Vote::PreVoteReply { term, asked: term, granted, tip })
            }
            PeerMessage::Election(Vote::Vote { term, .. }) => {
                PeerMessage::Election(Vote::VoteReply { term, granted, tip })
            }
            PeerMessage::Election(Vote::Heartbeat { term, .. }) => {
                PeerMessage::Election(Vote::HeartbeatReply { term })
            }
            PeerMessage::Replication(Log::Append { term, prev, commit, attempt, entries }) => {
                let matched = entries.last().map_or(prev.index, |entry| entry.id.index);
                let commit = commit.min(matched);
                PeerMessage::Replication(Log::Appended { term, attempt, matched, commit })
            }
            _ => return,
        };
        self.node.handle(NodeInput::Message { from: id(to), disk, message: answer });
        self.node.sync();
    }

    /// The members with their kinds, from the leader's log.
    fn members(&self) -> Vec<(String, MemberKind)> {
        let configuration = self.node.node.log().configuration();
        assert!(!configuration.is_joint());
        let members = configuration.members.iter();
        members.map(|(id, member)| (id.to_string(), member.kind)).collect()
    }

    fn has(&self, members: &[(&str, MemberKind)]) {
        let wanted = members.iter().map(|(name, kind)| ((*name).to_owned(), *kind));
        assert_eq!(self.members(), wanted.collect::<Vec<_>>(), "at {}", self.node.now);
    }
}

fn a() -> SocketAddr {
    A.parse().expect("it is an address")
}

fn sent(
    from: SocketAddr,
    out: &mut Outbox<gossip::Output>,
) -> Vec<(SocketAddr, SocketAddr, Packet)> {
    let sent = out.drain().filter_map(|output| match output {
        gossip::Output::Send { to, packet, .. } => Some((from, to, packet)),
        _ => None,
    });
    sent.collect()
}

const SECOND_DISK: DiskId = DiskId(2);

#[test]
fn a_voter_gets_more_time_to_restart_if_the_state_is_large() {
    let members = [("a", MemberKind::Voter), ("b", MemberKind::Voter), ("c", MemberKind::Voter)];
    let replace_after = Duration::from_secs(20);
    // 30 s per GiB.
    for (mib, seconds) in [(0, 0), (70, 2)] {
        let mut scene =
            Scene::new(&members, AutopilotConfig { replace_after, ..AutopilotConfig::default() });
        for name in ["b", "c", "d"] {
            scene.start(name, FIRST, MemberKind::Voter);
        }
        scene.run(10);
        for key in 0..mib {
            let op = Op::Set { key: vec![b'k', key].into(), value: vec![0; 1 << 20].into() };
            scene.node.ask(key.into(), LATE, write(op, Level::Quorum));
            if key % 35 == 34 {
                scene.run(1);
            }
        }
        scene.kill("c");
        let is_live = |scene: &Scene| {
            scene.node.node.membership().member(&id("c")).is_some_and(|c| c.state.is_live())
        };
        while is_live(&scene) {
            scene.run(1);
        }
        scene.run(18 + seconds);
        assert!(scene.node.node.log().configuration().votes(&id("c")), "{mib} MiB");
        scene.run(3);
        assert!(!scene.node.node.log().configuration().votes(&id("c")), "{mib} MiB");
    }
}

#[test]
fn a_late_witness_joins_a_cluster_with_a_lone_voter() {
    let autopilot = AutopilotConfig { lone_voter: true, ..AutopilotConfig::default() };
    let mut scene = Scene::new(&[("a", MemberKind::Voter), ("b", MemberKind::Replica)], autopilot);
    scene.start("b", FIRST, MemberKind::Voter);
    scene.run(10);
    scene.has(&[("a", MemberKind::Voter), ("b", MemberKind::Replica)]);
    scene.start("w", FIRST, MemberKind::Witness);
    scene.run(10);
    scene.has(&[("a", MemberKind::Voter), ("b", MemberKind::Voter), ("w", MemberKind::Witness)]);
    let changes = scene.node.node.log().configuration_changes();
    scene.run(20);
    assert_eq!(scene.node.node.log().configuration_changes(), changes, "and that is all");
}

/// The data nodes `a` and `b`, and the witness `w`.
fn with_witness() -> Scene {
    let members = [("a", MemberKind::Voter), ("b", MemberKind::Voter), ("w", MemberKind::Witness)];
    let mut scene = Scene::new(&members, AutopilotConfig::default());
    scene.start("b", FIRST, MemberKind::Voter);
    scene.start("w", FIRST, MemberKind::Witness);
    scene.run(2);
    scene.has(&members);
    scene
}

#[test]
fn a_new_node_replaces_a_dead_voter_before_the_witness() {
    let mut scene = with_witness();
    scene.kill("b");
    scene.start("c", FIRST, MemberKind::Voter);
    scene.run(40);
    scene.has(&[("a", MemberKind::Voter), ("c", MemberKind::Voter), ("w", MemberKind::Witness)]);
    // The replaced node returns and replaces the witness, since three copies are better than two.
    scene.start("b", FIRST, MemberKind::Voter);
    scene.run(20);
    scene.has(&[("a", MemberKind::Voter), ("b", MemberKind::Voter), ("c", MemberKind::Voter)]);
}

#[test]
fn a_new_witness_replaces_a_lost_one() {
    let mut scene = with_witness();
    scene.kill("w");
    scene.start("v", FIRST, MemberKind::Witness);
    scene.run(50);
    scene.has(&[("a", MemberKind::Voter), ("b", MemberKind::Voter), ("w", MemberKind::Witness)]);
    scene.run(50);
    let members = [("a", MemberKind::Voter), ("b", MemberKind::Voter), ("v", MemberKind::Witness)];
    scene.has(&members);
    // The first witness waits when it comes back.
    scene.start("w", FIRST, MemberKind::Witness);
    scene.run(100);
    scene.has(&members);
}

#[test]
fn a_witness_replaces_a_lost_data_voter() {
    let members = [("a", MemberKind::Voter), ("b", MemberKind::Voter), ("c", MemberKind::Voter)];
    let mut scene = Scene::new(&members, AutopilotConfig::default());
    scene.start("b", FIRST, MemberKind::Voter);
    scene.start("c", FIRST, MemberKind::Voter);
    scene.run(10);
    scene.kill("c");
    scene.run(100);
    // An unstable witness does not replace a voter that may come back.
    scene.start("w", FIRST, MemberKind::Witness);
    scene.run(3);
    scene.has(&members);
    scene.run(10);
    scene.has(&[("a", MemberKind::Voter), ("b", MemberKind::Voter), ("w", MemberKind::Witness)]);
    scene.start("c", FIRST, MemberKind::Voter);
    scene.run(20);
    scene.has(&members);
}

#[test]
fn a_member_that_returns_on_an_empty_disk_as_another_kind_joins_as_that_kind() {
    let mut scene = with_witness();
    scene.kill("w");
    scene.run(2);
    scene.start("w", SECOND_DISK, MemberKind::Voter);
    scene.run(15);
    scene.has(&[("a", MemberKind::Voter), ("b", MemberKind::Voter), ("w", MemberKind::Voter)]);
    scene.kill("w");
    scene.run(2);
    scene.start("w", DiskId(3), MemberKind::Witness);
    scene.run(15);
    scene.has(&[("a", MemberKind::Voter), ("b", MemberKind::Voter), ("w", MemberKind::Witness)]);
}

const LATE: Instant = Instant::from_millis(600_000);

#[test]
fn x8_with_a_witness_a_single_disk_never_satisfies_strong() {
    let members =
        [("a", MemberKind::Voter), ("b", MemberKind::Learner), ("w", MemberKind::Witness)];
    let mut scene = Scene::new(&members, AutopilotConfig::default());
    scene.start("w", FIRST, MemberKind::Witness);
    scene.run(2);
    scene.node.ask(1, LATE, set_strong("k", "v"));
    scene.run(1);
    let unavailable = Failure::Unavailable { level: Level::Strong, missing: Vec::new() };
    assert_eq!(scene.replies, [(1, Answer::Failed(unavailable))]);

    // The same holds if the other data voter is removed while a write waits for it.
    let mut scene = with_witness();
    scene.others.retain(|other| other.name != "b");
    scene.node.ask(1, LATE, set_strong("k", "v"));
    let change = Change::Remove { id: id("b"), may_return: false };
    scene.node.ask(2, LATE, Request::Change(change));
    scene.run(3);
    scene.has(&[("a", MemberKind::Voter), ("w", MemberKind::Witness)]);
    let answered: Vec<u64> = scene.replies.iter().map(|(number, _)| *number).collect();
    assert_eq!(answered, [2]);
}

#[test]
fn the_voters_do_not_grow_while_one_is_away() {
    let voters = ["a", "b", "c"].map(|name| (name, MemberKind::Voter));
    let mut scene = Scene::new(&voters, AutopilotConfig::default());
    for name in ["b", "d", "e"] {
        scene.start(name, FIRST, MemberKind::Voter);
    }
    scene.run(20);
    scene.has(&[&voters[..], &[("d", MemberKind::Learner), ("e", MemberKind::Learner)]].concat());
    scene.start("c", FIRST, MemberKind::Voter);
    scene.run(2);
    scene.has(&["a", "b", "c", "d", "e"].map(|name| (name, MemberKind::Voter)));
}

#[test]
fn a_learner_gets_its_vote_only_after_it_has_copied_the_multi_master_data() {
    let mut scene = Scene::new(&[("a", MemberKind::Voter)], AutopilotConfig::default());
    for (is_copying, kind) in [(true, MemberKind::Learner), (false, MemberKind::Voter)] {
        scene.is_copying = is_copying;
        for name in ["b", "c"] {
            scene.kill(name);
            scene.start(name, FIRST, MemberKind::Voter);
        }
        scene.run(20);
        scene.has(&[("a", MemberKind::Voter), ("b", kind), ("c", kind)]);
    }
}

#[test]
fn the_last_member_with_the_multi_master_data_is_not_removed() {
    let voters = ["a", "b", "c"].map(|name| (name, MemberKind::Voter));
    let mut scene = Scene::new(&voters, AutopilotConfig::default());
    scene.is_copying = true;
    for name in ["b", "c"] {
        scene.start(name, FIRST, MemberKind::Voter);
    }
    scene.run(5);
    for name in ["a", "c"] {
        let change = Change::Remove { id: id(name), may_return: false };
        scene.node.ask(1, LATE, Request::Change(change));
        scene.run(1);
    }
    let refused = ChangeRefused::NotCaughtUp { id: id("b"), behind: 400 };
    assert_eq!(scene.replies[0], (1, Answer::Failed(Failure::Change(refused))));
    scene.has(&voters[..2]);
}

#[test]
fn each_process_that_lacks_a_required_feature_is_reported() {
    let mut scene = Scene::new(&[("a", MemberKind::Voter)], AutopilotConfig::default());
    for format in [2, 3, 4, 5] {
        scene.older = ("b", format);
        scene.start("b", FIRST, MemberKind::Voter);
        scene.run(3);
        scene.kill("b");
    }
    let reported = scene.events.iter().filter_map(|event| match event {
        NodeEvent::OlderRelease { peer, boot } => Some((peer.as_str(), boot.0)),
        _ => None,
    });
    assert_eq!(Vec::from_iter(reported), [("b", 1), ("b", 2), ("b", 3)]);
}
