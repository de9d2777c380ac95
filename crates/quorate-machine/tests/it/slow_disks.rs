//! Three whole nodes with slow disks: messages take 1 ms, and each test sets the time of a sync.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use quorate_core::{
    BootstrapProposal, ClusterId, Configuration, DiskId, Instant, Machine as _, MemberKind, Outbox,
    Recovered, Token,
};
use quorate_election::Role;
use quorate_kv::Answer;
use quorate_machine::{Effect, NodeEvent, NodeInput, NodeMachine, PeerMessage, RequestId};
use quorate_replication::Config;

use crate::test_node::{TestNode, id, membership, set};

mod elections;

const NAMES: [&str; 3] = ["a", "b", "c"];
const MILLISECOND: Duration = Duration::from_millis(1);

/// The records that wait for the next sync, and the sync in progress.
#[derive(Default)]
struct Drive {
    queued: Option<Token>,
    syncing: Option<(Instant, Token)>,
}

struct Cluster {
    nodes: Vec<NodeMachine>,
    is_down: [bool; 3],
    drives: [Drive; 3],
    /// How long a sync takes.
    sync: Duration,
    mail: VecDeque<(Instant, usize, usize, PeerMessage)>,
    now: Instant,
    asked: BTreeMap<u64, Instant>,
    next: u64,
    seen: Seen,
}

#[derive(Debug, Default)]
struct Seen {
    elections: usize,
    transfers: usize,
    written: usize,
    unwritten: usize,
}

const fn disk(place: usize) -> DiskId {
    DiskId(100 + place as u64)
}

impl Cluster {
    /// Nodes with the priorities `own` in their settings, and `configured` in the cluster's
    /// configuration.
    fn new(own: [u8; 3], configured: [u8; 3], config: &Config) -> Self {
        Self::of([MemberKind::Voter; 3], own, configured, config)
    }

    /// The data nodes `a` and `b`, and the witness `c`.
    fn with_witness() -> Self {
        let kinds = [MemberKind::Voter, MemberKind::Voter, MemberKind::Witness];
        Self::of(kinds, [100; 3], [100; 3], &Config::default())
    }

    fn of(kinds: [MemberKind; 3], own: [u8; 3], configured: [u8; 3], config: &Config) -> Self {
        let mut configuration = Configuration::of_voters(NAMES.map(id));
        for (place, name) in NAMES.into_iter().enumerate() {
            let member = configuration.members.get_mut(&id(name)).expect("it is a member");
            member.priority = configured[place];
            member.disk = disk(place);
            member.kind = kinds[place];
        }
        let mut cluster = Self {
            nodes: Vec::new(),
            is_down: [false; 3],
            drives: Default::default(),
            sync: MILLISECOND * 2,
            mail: VecDeque::new(),
            now: Instant::from_millis(1),
            asked: BTreeMap::new(),
            next: 0,
            seen: Seen::default(),
        };
        for (place, name) in NAMES.into_iter().enumerate() {
            let mut setup = TestNode::setup_without_cluster(3, &[]);
            setup.me = id(name);
            setup.disk = disk(place);
            setup.instance = place as u64;
            setup.membership = membership(&format!("10.0.0.{place}:7946"));
            setup.election.priority = own[place];
            setup.tags.kind = kinds[place];
            setup.replication = config.clone();
            let configuration = configuration.clone();
            setup.founders = Some(BootstrapProposal { cluster: ClusterId(7), configuration });
            let mut out = Outbox::new();
            let seed = place as u64 + 1;
            let node = NodeMachine::new(setup, &Recovered::default(), seed, cluster.now, &mut out)
                .expect("an empty disk fits");
            cluster.nodes.push(node);
            cluster.perform(place, &mut out);
        }
        for (place, peer) in (0..9).map(|pair| (pair / 3, pair % 3)).filter(|(a, b)| a != b) {
            let connected = NodeInput::PeerConnected { peer: id(NAMES[peer]), disk: disk(peer) };
            cluster.handle(place, connected);
        }
        cluster
    }

    fn handle(&mut self, place: usize, input: NodeInput) {
        if !self.is_down[place] {
            let mut out = Outbox::new();
            self.nodes[place].handle(self.now, input, &mut out);
            self.perform(place, &mut out);
        }
    }

    fn perform(&mut self, place: usize, out: &mut Outbox<Effect>) {
        for effect in out.drain() {
            match effect {
                Effect::Persist { token, .. } => self.drives[place].queued = Some(token),
                Effect::Send { to, message, .. } => {
                    let to =
                        NAMES.iter().position(|name| id(name) == to).expect("one of the three");
                    self.mail.push_back((self.now + MILLISECOND, place, to, message));
                }
                Effect::Reply { id: RequestId(id), answer } => {
                    self.asked.remove(&id).expect("each is answered once");
                    let written = matches!(answer, Answer::Written { .. });
                    *(if written { &mut self.seen.written } else { &mut self.seen.unwritten }) += 1;
                }
                Effect::Event(NodeEvent::HandingOver { .. }) => self.seen.transfers += 1,
                Effect::Event(NodeEvent::BecameLeader { .. }) => self.seen.elections += 1,
                _ => {}
            }
        }
    }

    /// Runs for `millis`. Every `each` milliseconds a client of each node writes.
    fn run(&mut self, millis: u64, each: u64) {
        for millisecond in 0..millis {
            self.now += MILLISECOND;
            for place in 0..3 {
                let done = self.drives[place].syncing.take_if(|(at, _)| *at <= self.now);
                if let Some((_, token)) = done {
                    self.handle(place, NodeInput::Persisted(token));
                }
            }
            while self.mail.front().is_some_and(|(at, ..)| *at <= self.now)
                && let Some((_, from, to, message)) = self.mail.pop_front()
            {
                let disk = disk(from);
                let from = id(NAMES[from]);
                self.handle(to, NodeInput::Message { from, disk, message });
            }
            for place in (0..3).filter(|place| !self.is_down[*place]).collect::<Vec<_>>() {
                if millisecond % each == 0 {
                    self.next += 1;
                    self.asked.insert(self.next, self.now);
                    let deadline = self.now + Duration::from_secs(5);
                    let id = RequestId(self.next);
                    let request = set("k", "v");
                    self.handle(place, NodeInput::Request { id, deadline, request });
                }
                while self.nodes[place].deadline().is_some_and(|due| due <= self.now) {
                    let mut out = Outbox::new();
                    self.nodes[place].wake(self.now, &mut out);
                    self.perform(place, &mut out);
                }
                let Drive { queued, syncing } = &mut self.drives[place];
                if syncing.is_none() {
                    *syncing = queued.take().map(|token| (self.now + self.sync, token));
                }
            }
        }
    }

    fn has_leader(&self) -> bool {
        self.leader().is_some()
    }

    fn leader(&self) -> Option<usize> {
        let leads = |node: &NodeMachine| node.voter().role() == Role::Leader;
        (0..3).find(|place| !self.is_down[*place] && leads(&self.nodes[*place]))
    }

    /// Disconnects `place` from the others, or connects it again.
    fn cut(&mut self, place: usize, is_down: bool) {
        for other in (0..3).filter(|other| *other != place) {
            let peer = id(NAMES[place]);
            let input = if is_down {
                NodeInput::PeerLost { peer, refused: true }
            } else {
                NodeInput::PeerConnected { peer, disk: disk(place) }
            };
            self.handle(other, input);
        }
        self.is_down[place] = is_down;
    }
}

#[test]
fn a_write_that_waited_for_a_paused_leader_succeeds_whether_or_not_that_was_replaced() {
    for (pause, new_leaders) in [(180_u32, 0), (1_000, 1)] {
        let mut cluster = Cluster::new([100; 3], [100; 3], &Config::default());
        cluster.run(2_000, 50);
        cluster.seen = Seen::default();
        let leader = cluster.leader().unwrap();
        if new_leaders == 0 {
            cluster.now += MILLISECOND * pause;
        } else {
            cluster.cut(leader, true);
            cluster.run(pause.into(), 500);
            cluster.cut(leader, false);
        }
        let mut out = Outbox::new();
        cluster.nodes[leader].wake(cluster.now, &mut out);
        cluster.perform(leader, &mut out);
        cluster.asked.insert(0, cluster.now);
        let deadline = cluster.now + Duration::from_secs(5);
        cluster.handle(
            leader,
            NodeInput::Request { id: RequestId(0), deadline, request: set("k", "v") },
        );
        cluster.run(500, 500);
        assert!(cluster.asked.is_empty());
        assert_eq!((cluster.seen.elections, cluster.seen.unwritten), (new_leaders, 0));
    }
}

#[test]
fn a_pause_of_all_nodes_is_blamed_on_neither_peers_nor_disks() {
    let mut cluster = Cluster::new([100; 3], [100; 3], &Config::default());
    cluster.run(2_000, 50);
    cluster.seen = Seen::default();
    let leader = cluster.leader().unwrap();
    // The followers have a write, and the leader's own sync ends only after the pause.
    cluster.run(1, 50);
    let pause = MILLISECOND * 2_500;
    cluster.drives[leader].syncing.as_mut().unwrap().0 += pause + MILLISECOND * 100;
    cluster.run(30, 50);
    cluster.now += pause;
    let mut out = Outbox::new();
    cluster.nodes[leader].wake(cluster.now, &mut out);
    cluster.perform(leader, &mut out);
    cluster.run(1_000, 50);
    let Seen { elections, transfers, unwritten, .. } = cluster.seen;
    assert_eq!((elections, transfers, unwritten), (0, 0, 0));
}

#[test]
#[ignore = "slow"]
fn slow_disks_cause_neither_elections_nor_transfers() {
    let plain = Cluster::new([100; 3], [100; 3], &Config::default());
    for mut cluster in [plain, Cluster::with_witness()] {
        cluster.run(2_000, 50);
        cluster.seen = Seen::default();
        // Longer than an election timeout, but equal on all disks, so none counts as hanging.
        cluster.sync = MILLISECOND * 500;
        cluster.run(60_000, 50);
        let Seen { elections, transfers, written, unwritten } = cluster.seen;
        assert_eq!((elections, transfers, unwritten), (0, 0, 0), "{written} were written");
        assert!(written > 3_000, "{written}");
    }
}

#[test]
fn e11_a_leader_whose_disk_hangs_loses_its_leadership() {
    let mut cluster = Cluster::new([100; 3], [100; 3], &Config::default());
    cluster.run(2_000, 50);
    cluster.seen = Seen::default();
    let leads = |node: &NodeMachine| node.voter().role() == Role::Leader;
    let leader = cluster.nodes.iter().position(leads).expect("one leads");
    cluster.drives[leader].syncing = Some((Instant::FAR, Token(0)));
    // Two election timeouts.
    cluster.run(600, 50);
    assert_eq!((cluster.seen.transfers, cluster.seen.elections), (1, 1), "{:?}", cluster.seen);
    assert!(!leads(&cluster.nodes[leader]));
}

/// The leader does not send a witness entries that its own disk lacks. The witness's silence about
/// them must not count as a slow disk, however long it lasts.
#[test]
fn e11_with_a_witness_a_hung_leader_transfers_once_the_other_data_voter_caught_up() {
    let mut cluster = Cluster::with_witness();
    cluster.run(2_000, 50);
    let leader = cluster.leader().expect("one leads");
    assert!(leader < 2, "a witness does not");
    cluster.cut(1 - leader, true);
    cluster.run(2_000, 50);
    cluster.drives[leader].syncing = Some((Instant::FAR, Token(0)));
    cluster.run(30_000, 50);
    assert_eq!(cluster.leader(), Some(leader), "no other node has all confirmed writes");
    cluster.cut(1 - leader, false);
    cluster.run(3_000, 50);
    assert_eq!(cluster.leader(), Some(1 - leader), "{:?}", cluster.seen);
}

#[test]
#[ignore = "slow"]
fn e9_the_priority_in_the_configuration_overrides_the_nodes_own_setting() {
    let mut cluster = Cluster::new([50, 100, 100], [200, 100, 100], &Config::default());
    cluster.run(600_000, 1_000);
    assert!(cluster.seen.transfers <= 1, "{:?}", cluster.seen);
}

#[test]
fn e7_two_voters_set_to_priority_0_still_elect_a_leader() {
    let mut cluster = Cluster::new([0, 0, 100], [100; 3], &Config::default());
    cluster.run(10_000, 100);
    cluster.cut(2, true);
    cluster.run(10_000, 100);
    assert!(cluster.has_leader(), "{:?}", cluster.seen);
}
