//! Three whole nodes whose state machines run in batches, in simulated time. Messages and syncs take 1 ms.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_core::{
    Applied, BootstrapProposal, ClusterId, Configuration, DiskId, Instant, Machine as _,
    MemberKind, NodeId, Outbox, Recovered,
};
use quorate_kv::{Answer, Op, Request, StateMachineOp};
use quorate_machine::internal::{CallTimer, Supervision, run_commands_in_batches, supervised};
use quorate_machine::{Effect, NamedStateMachine, NodeInput, NodeMachine, RequestId, WorkResult};
use quorate_membership::Channel;
use quorate_raft::StateMachine;
use quorate_replication::ConsistencyLevel;
use serde::{Deserialize, Serialize};

use crate::test_node::{TestNode, id, membership, write};

const NAMES: [&str; 3] = ["a", "b", "c"];

thread_local! {
    /// The total time that commands have taken.
    static WORKED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// A command is the number of milliseconds that it takes.
#[derive(Clone, Serialize, Deserialize)]
struct Worker;

impl StateMachine for Worker {
    type Command = u64;
    type Reply = ();
    fn apply(&mut self, _: Applied, millis: u64) {
        WORKED.set(WORKED.get() + Duration::from_millis(millis));
    }
}

struct WorkClock;

impl CallTimer for WorkClock {
    fn now(&self) -> Instant {
        Instant::ZERO + WORKED.get()
    }

    fn slow(&self, _: String) {}
}

/// A command that takes `millis` on every node.
pub(super) fn work(millis: u64) -> Request {
    let command = quorate_raft::encode(&millis).expect("a number has an encoding");
    let op = Op::StateMachine(StateMachineOp::Apply { name: "worker".to_owned(), command });
    write(op, ConsistencyLevel::Quorum)
}

pub(super) fn name(place: usize) -> NodeId {
    id(NAMES[place])
}

const fn disk(place: usize) -> DiskId {
    DiskId(100 + place as u64)
}

fn address(place: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1 + place as u8], 7946))
}

pub(super) struct Cluster {
    pub(super) nodes: Vec<NodeMachine>,
    /// The nodes whose batches don't return.
    pub(super) is_blocked: [bool; 3],
    pub(super) now: Instant,
    /// The running batch of each node, and when it ends.
    batches: [Option<(Instant, WorkResult)>; 3],
    /// The inputs for the next millisecond.
    inputs: Vec<(usize, NodeInput)>,
    answers: BTreeMap<RequestId, Answer>,
    requests: u64,
}

impl Cluster {
    /// Returns the cluster once its state machine has begun, and its leader.
    pub(super) fn start() -> (Self, usize) {
        Self::with_voters(3)
    }

    /// Like [`start`](Self::start), but only the first nodes vote. The others are replicas.
    pub(super) fn with_voters(voters: usize) -> (Self, usize) {
        let mut cluster = Self {
            nodes: Vec::new(),
            is_blocked: [false; 3],
            now: Instant::from_millis(1),
            batches: Default::default(),
            inputs: Vec::new(),
            answers: BTreeMap::new(),
            requests: 0,
        };
        for place in 0..3 {
            cluster.start_node(place, voters);
        }
        cluster.run(5_000);
        assert!(cluster.nodes.iter().all(|node| node.state_machine_version().is_some()));
        let leader = cluster.leader();
        (cluster, leader)
    }

    fn start_node(&mut self, place: usize, voters: usize) {
        let mut configuration = Configuration::of_voters(NAMES.map(id));
        for (place, member) in configuration.members.values_mut().enumerate() {
            member.disk = disk(place);
            if place >= voters {
                member.kind = MemberKind::Replica;
            }
        }
        let mut setup = TestNode::setup_without_cluster(3, &[]);
        if voters < 3 {
            setup.autopilot = None;
        }
        setup.me = name(place);
        setup.disk = disk(place);
        setup.instance = place as u64;
        setup.membership = membership(&address(place).to_string());
        setup.membership.seeds = vec![address(0).to_string()];
        setup.founders = Some(BootstrapProposal { cluster: ClusterId(7), configuration });
        let supervision = Supervision { timer: Some(Box::new(WorkClock)), ..Default::default() };
        let worker = supervised(NamedStateMachine::new("worker", Worker), supervision);
        let mut out = Outbox::new();
        let empty = Recovered::default();
        let seed = place as u64 + 1;
        let mut node =
            NodeMachine::with_state_machine(setup, Some(worker), &empty, seed, self.now, &mut out)
                .expect("an empty disk fits");
        run_commands_in_batches(&mut node);
        self.nodes.push(node);
        self.perform(place, &mut out);
        for peer in (0..3).filter(|peer| *peer != place) {
            let connected = NodeInput::PeerConnected { peer: name(peer), disk: disk(peer) };
            self.inputs.push((place, connected));
        }
    }

    pub(super) fn leader(&self) -> usize {
        self.nodes.iter().position(|node| node.replicator().is_leading()).expect("one leads")
    }

    /// Sends `request` to a node, with the default deadline.
    pub(super) fn ask(&mut self, place: usize, request: Request) -> RequestId {
        self.requests += 1;
        let id = RequestId(self.requests);
        let deadline = self.now + Duration::from_secs(5);
        self.handle(place, NodeInput::Request { id, deadline, request });
        id
    }

    pub(super) fn answer(&self, id: RequestId) -> Option<&Answer> {
        self.answers.get(&id)
    }

    /// Sends `request`, and runs until it is answered.
    pub(super) fn call(&mut self, place: usize, request: Request) -> Answer {
        let id = self.ask(place, request);
        while self.answer(id).is_none() {
            self.run(1);
        }
        self.answers[&id].clone()
    }

    /// What `observer` has heard about the state machine of `place`.
    pub(super) fn tag(&self, observer: usize, place: usize) -> Option<String> {
        let member = self.nodes[observer].membership().member(&name(place))?;
        member.info.tags.extra.get("apply_behind").cloned()
    }

    pub(super) fn run(&mut self, millis: u64) {
        for _ in 0..millis {
            self.now += Duration::from_millis(1);
            for (place, input) in std::mem::take(&mut self.inputs) {
                self.handle(place, input);
            }
            for place in 0..3 {
                self.finish_batch(place);
                while self.nodes[place].deadline().is_some_and(|due| due <= self.now) {
                    let mut out = Outbox::new();
                    self.nodes[place].wake(self.now, &mut out);
                    self.perform(place, &mut out);
                }
            }
        }
    }

    fn finish_batch(&mut self, place: usize) {
        if !self.is_blocked[place]
            && let Some((_, batch)) = self.batches[place].take_if(|(end, _)| *end <= self.now)
        {
            self.handle(place, NodeInput::Decoded(batch));
        }
    }

    pub(super) fn handle(&mut self, place: usize, input: NodeInput) {
        let mut out = Outbox::new();
        self.nodes[place].handle(self.now, input, &mut out);
        self.perform(place, &mut out);
    }

    fn perform(&mut self, place: usize, out: &mut Outbox<Effect>) {
        for effect in out.drain() {
            match effect {
                Effect::Persist { token, .. } => {
                    self.inputs.push((place, NodeInput::Persisted(token)));
                }
                Effect::Send { to, message, .. } => {
                    let to = (0..3).find(|peer| name(*peer) == to).expect("one of the three");
                    let input =
                        NodeInput::Message { from: name(place), disk: disk(place), message };
                    self.inputs.push((to, input));
                }
                Effect::Packet { to, packet, .. } => {
                    let to = (0..3).find(|peer| address(*peer) == to).expect("one of the three");
                    let over = Channel::Datagram;
                    self.inputs
                        .push((to, NodeInput::Packet { from: address(place), over, packet }));
                }
                Effect::Decode(batch) => {
                    let before = WORKED.get();
                    let finished = batch.run();
                    self.batches[place] = Some((self.now + (WORKED.get() - before), finished));
                }
                Effect::Reply { id, answer } => {
                    self.answers.insert(id, answer);
                }
                _ => {}
            }
        }
    }
}
