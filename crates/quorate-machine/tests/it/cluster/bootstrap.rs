//! A node before and during the bootstrap of its cluster.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_core::{
    BootEpoch, BootstrapBallot, BootstrapPromise, BootstrapProposal, ClusterId, ClusterTime,
    Configuration, Entry, Identity, Instant, LeaseTiming, LogId, LogIndex, LogView as _,
    Machine as _, NodeId, Outbox, Payload, Record, Recovered, Rng, Term, Token, check_contract,
};
use quorate_election::{BootstrapMessage, BootstrapStatus};
use quorate_machine::{Effect, NodeInput, NodeMachine, PeerMessage};
use quorate_membership::{self as gossip, Channel, Membership, Tags};

use crate::test_node::{DISK, TestNode, id, membership};

/// The gossip of another node.
struct GossipPeer {
    membership: Membership,
    address: SocketAddr,
}

impl GossipPeer {
    /// A node with `a` as its seed.
    fn new(name: &str, address: &str, cluster: ClusterId) -> Self {
        let seeds = vec![A.to_owned()];
        let config = gossip::Config { seeds, ..membership(address) };
        let tags = Tags { cluster, ..Tags::default() };
        let rng = Rng::seeded(9);
        let membership =
            Membership::new(id(name), BootEpoch(1), 9, config, tags, rng, Instant::ZERO);
        Self { membership, address: address.parse().expect("it is an address") }
    }

    /// Lets it and the tested node exchange packets for a second. Returns those of `a`.
    fn exchange(&mut self, node: &mut TestNode) -> Vec<gossip::Packet> {
        let mut sent = Vec::new();
        for _ in 0..20 {
            let now = node.now + Duration::from_millis(50);
            let mut out = Outbox::new();
            self.membership.wake(now, &mut out);
            let seen = node.effects.len();
            node.run_until(now, false);
            for output in out.drain() {
                if let gossip::Output::Send { packet, .. } = output {
                    node.handle(NodeInput::Packet {
                        from: self.address,
                        over: Channel::Datagram,
                        packet,
                    });
                }
            }
            for effect in node.effects.split_off(seen) {
                match effect {
                    Effect::Packet { to, packet, .. } if to == self.address => {
                        sent.push(packet.clone());
                        let from = A.parse().expect("it is an address");
                        let input =
                            gossip::Input::Received { from, over: Channel::Datagram, packet };
                        self.membership.handle(now, input, &mut Outbox::new());
                    }
                    effect => node.effects.push(effect),
                }
            }
        }
        sent
    }
}

const A: &str = "10.0.0.1:7946";
const B: &str = "10.0.0.2:7946";

fn identity(cluster: ClusterId) -> Option<Identity> {
    Some(Identity {
        node: id("a"),
        cluster,
        boot: BootEpoch(1),
        disk: DISK,
        lease: LeaseTiming::NONE,
    })
}

fn accepted(round: u64, cluster: ClusterId) -> BootstrapPromise {
    let ballot = BootstrapBallot { round, priority: 100, proposer: Some(id("b")) };
    let configuration = Configuration::of_voters(["a", "b", "c"].map(id));
    let proposal = BootstrapProposal { cluster, configuration };
    BootstrapPromise { promised: ballot.clone(), accepted: Some((ballot, proposal)) }
}

fn joined_clusters(node: &TestNode) -> Vec<ClusterId> {
    let cluster = |effect: &Effect| match effect {
        Effect::Belong { cluster } => Some(*cluster),
        _ => None,
    };
    node.effects.iter().filter_map(cluster).collect()
}

/// The node crashed between the record of its cluster and the first entry. It is still a member,
/// and tells the others the result of the bootstrap.
#[test]
fn a_bootstrap_interrupted_by_a_crash_is_completed() {
    let recovered = Recovered {
        identity: identity(ClusterId(7)),
        promise: accepted(1, ClusterId(7)),
        ..Recovered::default()
    };
    let mut node = TestNode::without_cluster(3, &[A, B], &recovered);
    assert_eq!(node.node.status().bootstrap, BootstrapStatus::Formed(ClusterId(7)));
    node.sync();
    let ballot = BootstrapBallot { round: 9, priority: 100, proposer: Some(id("c")) };
    node.receive("c", PeerMessage::Bootstrap(BootstrapMessage::Prepare { ballot }));
    let tells = |effect: &Effect| {
        let Effect::Send { message: PeerMessage::Bootstrap(message), .. } = effect else {
            return false;
        };
        matches!(message, BootstrapMessage::Chosen { .. })
    };
    assert!(node.effects.iter().any(tells), "{:?}", node.effects);
}

#[test]
fn a_seed_name_may_have_one_address_of_each_family() {
    const NAME: &str = "shop.invalid:7946";
    for (addresses, is_refused) in [
        (&[B][..], false),
        (&[B, "[fd00::2]:7946"], false),
        (&[A, B], true),
        (&[B, "[fd00::1]:7946", "[fd00::2]:7946"], true),
    ] {
        // An address counts for the name even if the list has it too.
        let mut node = TestNode::without_cluster(2, &[A, NAME], &Recovered::default());
        node.run_until(node.now + Duration::from_millis(50), false);
        let resolved = addresses.iter().map(|address| address.parse().unwrap()).collect();
        node.handle(NodeInput::Resolved { name: NAME.to_owned(), addresses: resolved });
        let status = node.node.status().bootstrap;
        let refusal = BootstrapStatus::AmbiguousSeed(NAME.to_owned());
        assert_eq!(status == refusal, is_refused, "{addresses:?}: {status}");
    }
}

/// No leader exists yet, so nothing that happens to a member later can delay the format.
#[test]
fn a_new_log_starts_in_the_newest_format_although_a_first_member_is_away() {
    let mut node = TestNode::without_cluster(3, &[A, B], &Recovered::default());
    GossipPeer::new("b", B, ClusterId::NONE).exchange(&mut node);
    let (ballot, proposal) = accepted(1, ClusterId(7)).accepted.expect("it has a proposal");
    node.receive("b", PeerMessage::Bootstrap(BootstrapMessage::Chosen { ballot, proposal }));
    let log = node.node.log();
    assert_eq!(
        log.commit(),
        LogIndex(1),
        "a leader of 0.1.3 without the formats may overwrite them"
    );
    let formats: Vec<Payload> =
        log.entries(LogIndex(2)..=log.tip().index).map(|it| it.payload.clone()).collect();
    assert_eq!(formats, [Payload::Format3, Payload::Format4]);
}

/// Nodes that hear of a cluster create no other. So gossip must not name a cluster that a crash
/// could take back.
#[test]
fn gossip_names_a_cluster_when_its_record_is_durable() {
    let mut node = TestNode::without_cluster(1, &[], &Recovered::default());
    let mut other = GossipPeer::new("b", B, ClusterId::NONE);
    let sent = other.exchange(&mut node);
    assert!(!sent.is_empty());
    assert!(node.node.status().cluster.is_some(), "it has created a cluster alone");
    for packet in &sent {
        assert_eq!(packet.cluster, 0, "{packet:?}");
        let mut tags = packet.updates.iter().map(|update| &update.info.tags);
        assert!(tags.all(|tags| tags.cluster == ClusterId::NONE), "{packet:?}");
    }
    node.sync();
    let sent = other.exchange(&mut node);
    assert!(sent.iter().any(|packet| packet.cluster != 0), "{sent:?}");
}

/// A node may receive the log before the result of the bootstrap. The proposal that it accepted may
/// not be the chosen one, even with the same members, and other clusters in gossip may not be its
/// own.
#[test]
fn a_node_takes_its_cluster_from_the_members_in_its_log() {
    let recovered = Recovered { promise: accepted(1, ClusterId(1)), ..Recovered::default() };
    let mut node = TestNode::without_cluster(3, &[A, B], &recovered);
    let mut stale = GossipPeer::new("_", "10.0.0.9:7946", ClusterId(9));
    stale.exchange(&mut node);
    append(&mut node);
    node.sync();
    assert_eq!(node.node.status().configuration.ids().count(), 3, "it has the log");
    assert_eq!(joined_clusters(&node), [], "no member has named its cluster");
    let mut leader = GossipPeer::new("b", B, ClusterId(3));
    leader.exchange(&mut node);
    node.sync();
    assert_eq!(joined_clusters(&node), [ClusterId(3)]);
    let identities: Vec<ClusterId> = (node.effects.iter())
        .filter_map(|effect| match effect {
            Effect::Persist { record: Record::Identity(identity), .. } => Some(identity.cluster),
            _ => None,
        })
        .collect();
    assert_eq!(identities, [ClusterId(3)]);
}

/// After a rollout, the beginning of the log names only nodes that are gone.
#[test]
fn an_ephemeral_node_takes_its_cluster_from_the_leader_that_sent_its_log() {
    for is_gossip_first in [true, false] {
        let mut setup = TestNode::setup_without_cluster(3, &[A, B]);
        quorate_machine::make_ephemeral(&mut setup.tags, Duration::from_secs(5));
        let mut node = TestNode::start(setup, &Recovered::default());
        GossipPeer::new("_", "10.0.0.9:7946", ClusterId(9)).exchange(&mut node);
        let mut leader = GossipPeer::new("b", B, ClusterId(3));
        if is_gossip_first {
            leader.exchange(&mut node);
        }
        assert_eq!(node.node.status().cluster, None, "it has no data yet");
        append_members(&mut node, &["retired"]);
        if !is_gossip_first {
            leader.exchange(&mut node);
        }
        node.sync();
        assert_eq!(joined_clusters(&node), [ClusterId(3)]);
    }
}

/// A node with a configuration accepts no new bootstrap, even before it knows its cluster.
#[test]
fn a_node_with_a_log_joins_no_other_bootstrap() {
    for has_log in [false, true] {
        let mut node = TestNode::without_cluster(3, &[A, B], &Recovered::default());
        if has_log {
            append(&mut node);
        }
        let ballot = BootstrapBallot { round: 7, priority: 100, proposer: Some(id("z")) };
        node.receive("z", PeerMessage::Bootstrap(BootstrapMessage::Prepare { ballot }));
        let promises = |effect: &Effect| {
            matches!(effect, Effect::Persist { record: Record::BootstrapPromise(_), .. })
        };
        assert_eq!(node.effects.iter().any(promises), !has_log);
    }
}

fn append(node: &mut TestNode) {
    append_members(node, &["a", "b", "c"]);
}

fn append_members(node: &mut TestNode, voters: &[&str]) {
    let configuration = Configuration::of_voters(voters.iter().copied().map(id));
    let payload = Payload::Configuration(configuration);
    let entry = Entry { id: LogId::new(0, 1), time: ClusterTime::ZERO, payload };
    let message = quorate_replication::Message::Append {
        term: Term(1),
        prev: LogId::ZERO,
        commit: LogIndex(1),
        attempt: 1,
        entries: vec![entry],
    };
    node.receive("b", PeerMessage::Replication(message));
}

/// The contract of `Machine`, for a node during discovery and bootstrap.
#[test]
#[ignore = "slow"]
fn a_node_without_a_cluster_keeps_the_machine_contract() {
    for seed in 0..60 {
        let mut rng = Rng::stream(seed, "laws");
        let setups: [(usize, &[&str]); 4] =
            [(1, &[]), (2, &[A, B]), (2, &["name:7946"]), (3, &[B])];
        let (min_nodes, seeds) = setups[rng.index(4)];
        let make = || {
            let setup = TestNode::setup_without_cluster(min_nodes, seeds);
            let mut out = Outbox::new();
            NodeMachine::new(setup, &Recovered::default(), seed, Instant::ZERO, &mut out)
                .expect("a new node starts")
        };
        check_contract(make, script(&mut rng)).unwrap_or_else(|law| panic!("seed {seed}: {law}"));
    }
}

/// Half a minute of packets and messages of another node, a slow disk, and streams that break.
fn script(rng: &mut Rng) -> Vec<(Instant, NodeInput)> {
    let mut other =
        GossipPeer::new("b", B, [ClusterId::NONE, ClusterId(3)][rng.index(2)]).membership;
    let mut now = Instant::ZERO;
    let mut script = Vec::new();
    let from: SocketAddr = B.parse().expect("it is an address");
    let b: NodeId = id("b");
    while now < Instant::from_millis(30_000) {
        now += Duration::from_millis(rng.below(300));
        let mut out = Outbox::new();
        other.wake(now, &mut out);
        for output in out.drain() {
            if let gossip::Output::Send { packet, .. } = output {
                script.push((now, NodeInput::Packet { from, over: Channel::Datagram, packet }));
            }
        }
        let ballot =
            BootstrapBallot { round: rng.below(9), priority: 100, proposer: Some(id("b")) };
        let proposal = || {
            let configuration = Configuration::of_voters(["a", "b"].map(id));
            BootstrapProposal { cluster: ClusterId(3), configuration }
        };
        let message = match rng.below(6) {
            0 => BootstrapMessage::Prepare { ballot },
            1 => BootstrapMessage::Promise { ballot, accepted: None },
            2 => BootstrapMessage::Accept { ballot, proposal: proposal() },
            3 => BootstrapMessage::Accepted { ballot },
            4 => BootstrapMessage::Refused { promised: ballot.clone(), ballot },
            _ => BootstrapMessage::Chosen { ballot, proposal: proposal() },
        };
        script.push(match rng.below(6) {
            0 => (now, NodeInput::PeerConnected { peer: b.clone(), disk: DISK }),
            1 if rng.chance(200_000) => {
                (now, NodeInput::PeerLost { peer: b.clone(), refused: true })
            }
            2 | 3 => (now, NodeInput::Persisted(Token(rng.below(40)))),
            4 if rng.chance(300_000) => {
                let message = PeerMessage::Bootstrap(message);
                (now, NodeInput::Message { from: b.clone(), disk: DISK, message })
            }
            _ => {
                let addresses = vec![from];
                (now, NodeInput::Resolved { name: "name:7946".into(), addresses })
            }
        });
    }
    script
}
