//! A node under test. Its clock and disk advance only when the test says so.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{
    BootEpoch, BootstrapProposal, ClusterId, Configuration, DiskId, Instant, LogIndex,
    Machine as _, NodeId, Outbox, Recovered, Term, Token,
};
use quorate_kv::{Answer, Command, Op, Query, ReadLevel, Request};
use quorate_machine::{
    Effect, NamedStateMachine, NodeInput, NodeMachine, NodeSetup, PeerMessage, RequestId,
};
use quorate_replication::ConsistencyLevel;

/// The disk of every node, unless a test sets another one.
pub(crate) const DISK: DiskId = DiskId(0xd15c);

/// A deadline that no test reaches.
pub(crate) const LATE: Instant = Instant::from_millis(60_000);

/// A node with its clock and the effects that it has emitted.
pub(crate) struct TestNode {
    pub(crate) node: NodeMachine,
    pub(crate) now: Instant,
    /// The last record handed to the disk, durable or not.
    pub(crate) written: Token,
    pub(crate) effects: Vec<Effect>,
    out: Outbox<Effect>,
}

pub(crate) fn id(name: &str) -> NodeId {
    NodeId::new(name).expect("a letter is an id")
}

/// A write without a session.
pub(crate) const fn write(op: Op, level: ConsistencyLevel) -> Request {
    Request::Write { command: Command { tag: None, op }, level }
}

pub(crate) fn set_at(level: ConsistencyLevel, key: &'static str, value: &'static str) -> Request {
    write(Op::Set { key: key.into(), value: value.into() }, level)
}

pub(crate) fn set(key: &'static str, value: &'static str) -> Request {
    set_at(ConsistencyLevel::Quorum, key, value)
}

pub(crate) fn set_strong(key: &'static str, value: &'static str) -> Request {
    set_at(ConsistencyLevel::Strong, key, value)
}

pub(crate) fn get(key: &'static str) -> Request {
    let query = Query::Get { key: Bytes::from(key) };
    Request::Read { query, level: ReadLevel::Linearizable }
}

/// The gossip settings of a node at `address`.
pub(crate) fn membership(address: &str) -> quorate_membership::Config {
    quorate_membership::Config {
        cluster_name: "desk".into(),
        address: address.into(),
        ..quorate_membership::Config::lan()
    }
}

impl TestNode {
    /// The node `a` of a new cluster of `members`.
    pub(crate) fn new(members: &[&str]) -> Self {
        Self::with(members, quorate_replication::Config::default())
    }

    /// The node `a` of a new cluster with this configuration.
    pub(crate) fn with_configuration(configuration: Configuration) -> Self {
        Self::start(Self::setup_of(configuration), &Recovered::default())
    }

    /// The settings of `a` as a first member of a cluster with this configuration.
    pub(crate) fn setup_of(configuration: Configuration) -> NodeSetup {
        let founders = Some(BootstrapProposal { cluster: ClusterId(7), configuration });
        NodeSetup { founders, ..Self::setup_without_cluster(1, &[]) }
    }

    /// As [`Self::new`], with other replication settings.
    pub(crate) fn with(members: &[&str], replication: quorate_replication::Config) -> Self {
        let voters = Configuration::of_voters(members.iter().map(|name| id(name)));
        let bootstrap = quorate_election::BootstrapConfig::new(members.len());
        let setup = NodeSetup { replication, bootstrap, ..Self::setup_of(voters) };
        Self::start(setup, &Recovered::default())
    }

    /// The node `a` without a cluster: it discovers others through `seeds`, or continues from
    /// `recovered`.
    pub(crate) fn without_cluster(min_nodes: usize, seeds: &[&str], recovered: &Recovered) -> Self {
        Self::start(Self::setup_without_cluster(min_nodes, seeds), recovered)
    }

    pub(crate) fn setup_without_cluster(min_nodes: usize, seeds: &[&str]) -> NodeSetup {
        let bootstrap = quorate_election::BootstrapConfig::new(min_nodes);
        let settle = if min_nodes == 1 { Duration::ZERO } else { bootstrap.settle };
        let seeds = seeds.iter().map(ToString::to_string).collect();
        NodeSetup {
            me: id("a"),
            election: quorate_election::Config::lan(),
            replication: quorate_replication::Config::default(),
            limits: quorate_kv::Limits::default(),
            membership: quorate_membership::Config { seeds, ..membership("10.0.0.1:7946") },
            tags: quorate_membership::Tags::default(),
            bootstrap: quorate_election::BootstrapConfig { settle, ..bootstrap },
            boot: BootEpoch(1),
            disk: DISK,
            was_used: false,
            instance: 1,
            founders: None,
            autopilot: None,
        }
    }

    pub(crate) fn start(setup: NodeSetup, recovered: &Recovered) -> Self {
        Self::start_with(setup, None, recovered)
    }

    /// As [`start`](Self::start), with a state machine of its own.
    pub(crate) fn start_with(
        setup: NodeSetup,
        own: Option<NamedStateMachine>,
        recovered: &Recovered,
    ) -> Self {
        let now = Instant::from_millis(1);
        let mut out = Outbox::new();
        let node = NodeMachine::with_state_machine(setup, own, recovered, 1, now, &mut out);
        let node = node.expect("a new node starts");
        let mut node = Self { node, now, written: Token(0), effects: Vec::new(), out };
        node.collect();
        node
    }

    pub(crate) fn collect(&mut self) {
        for effect in self.out.drain() {
            if let Effect::Persist { token, .. } = &effect {
                self.written = *token;
            }
            self.effects.push(effect);
        }
    }

    pub(crate) fn handle(&mut self, input: NodeInput) {
        self.node.handle(self.now, input, &mut self.out);
        self.collect();
    }

    /// Makes all records so far durable.
    pub(crate) fn sync(&mut self) {
        self.handle(NodeInput::Persisted(self.written));
    }

    /// Runs until `end`. With `disk`, every record is durable at once.
    pub(crate) fn run_until(&mut self, end: Instant, disk: bool) {
        let mut wakes = 0;
        while let Some(due) = self.node.deadline().filter(|due| *due <= end) {
            wakes += 1;
            assert!(wakes < 10_000, "a node that always wants to be woken makes no progress");
            self.now = self.now.max(due);
            self.node.wake(self.now, &mut self.out);
            self.collect();
            if disk {
                self.sync();
            }
        }
        self.now = end;
    }

    pub(crate) fn ask(&mut self, number: u64, deadline: Instant, request: Request) {
        self.handle(NodeInput::Request { id: RequestId(number), deadline, request });
    }

    pub(crate) fn receive(&mut self, from: &str, message: PeerMessage) {
        self.handle(NodeInput::Message { from: id(from), disk: DISK, message });
    }

    pub(crate) fn connect(&mut self, peer: &str) {
        self.handle(NodeInput::PeerConnected { peer: id(peer), disk: DISK });
    }

    /// Receives a heartbeat of `leader`, and makes its term durable.
    pub(crate) fn follow(&mut self, leader: &str, term: Term) {
        let heartbeat = quorate_election::Message::Heartbeat { term, held: LogIndex::ZERO };
        self.receive(leader, PeerMessage::Election(heartbeat));
        self.sync();
    }

    /// The id and content of each request that this node has forwarded to `peer`.
    pub(crate) fn forwards(&self, peer: &str) -> Vec<(u64, &Request)> {
        let sent = self.effects.iter().filter_map(|effect| match effect {
            Effect::Send { to, message: PeerMessage::Forward { id, request, .. }, .. } => {
                (to.as_str() == peer).then_some((*id, request))
            }
            _ => None,
        });
        sent.collect()
    }

    /// The answers to request `number`.
    pub(crate) fn answers(&self, number: u64) -> Vec<&Answer> {
        let answer = |effect| match effect {
            &Effect::Reply { id: RequestId(id), ref answer } if id == number => Some(answer),
            _ => None,
        };
        self.effects.iter().filter_map(answer).collect()
    }

    pub(crate) fn sends(&self) -> usize {
        self.effects.iter().filter(|effect| matches!(effect, Effect::Send { .. })).count()
    }
}
