//! Three whole nodes in simulated time. Messages take 1 ms, and each test sets the time of a sync.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_core::{
    Applied, BootstrapProposal, ClusterId, Configuration, DiskId, Instant, MemberKind, NodeId,
    Outbox, Recovered, Rng, Token,
};
use quorate_kv::{Answer, Op, Request, StateMachineOp};
use quorate_machine::internal::{CallTimer, Supervision, run_commands_in_batches, supervised};
use quorate_machine::{
    Effect, NamedStateMachine, NodeEvent, NodeInput, NodeMachine, NodeSetup, RequestId, WorkResult,
};
use quorate_membership::Channel;
use quorate_raft::StateMachine;
use quorate_replication::ConsistencyLevel;
use quorate_testnet::{Links, Net, World};
use serde::{Deserialize, Serialize};

use crate::test_node::{TestNode, id, membership, write};

const NAMES: [&str; 3] = ["a", "b", "c"];
pub(crate) const MILLISECOND: Duration = Duration::from_millis(1);
/// Longer than any test.
pub(crate) const FOREVER: Duration = Duration::from_secs(86_400);

pub(crate) struct Cluster {
    pub(crate) net: Net<Self>,
    /// How long a sync takes on each node.
    pub(crate) sync: [Duration; 3],
    /// The nodes whose batches of commands don't return.
    pub(crate) is_blocked: [bool; 3],
    pub(crate) seen: Seen,
    is_down: [bool; 3],
    /// The last record of each node that waits for the next sync.
    queued: [Option<Token>; 3],
    answers: BTreeMap<RequestId, Answer>,
    requests: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Seen {
    pub(crate) elections: usize,
    pub(crate) transfers: usize,
    pub(crate) written: usize,
    pub(crate) unwritten: usize,
}

impl Cluster {
    /// Members of these `kinds` that don't gossip, with the priorities `own` in their settings, and `configured` in the
    /// cluster's configuration.
    pub(crate) fn of(kinds: [MemberKind; 3], own: [u8; 3], configured: [u8; 3]) -> Self {
        let mut cluster = Self::without_nodes(MILLISECOND * 2);
        for place in 0..3 {
            let mut setup = setup(place, kinds, configured);
            setup.election.priority = own[place];
            setup.tags.kind = kinds[place];
            cluster.start_node(setup, None);
        }
        cluster.connect_all();
        cluster
    }

    /// Three voters whose state machines run in batches. Returns them once the state machine has begun, and their leader.
    pub(crate) fn start() -> (Self, usize) {
        Self::with_voters(3)
    }

    /// Like [`start`](Self::start), but only the first nodes vote. The others are replicas.
    pub(crate) fn with_voters(voters: usize) -> (Self, usize) {
        let mut cluster = Self::without_nodes(MILLISECOND);
        let mut kinds = [MemberKind::Replica; 3];
        kinds[..voters].fill(MemberKind::Voter);
        for place in 0..3 {
            let mut setup = setup(place, kinds, [100; 3]);
            setup.membership.seeds = vec![address(0).to_string()];
            let timer = Box::new(WorkClock);
            let supervision = Supervision { timer: Some(timer), ..Default::default() };
            let worker = supervised(NamedStateMachine::new("worker", Worker), supervision);
            cluster.start_node(setup, Some(worker));
        }
        cluster.connect_all();
        cluster.run(5_000);
        assert!(cluster.net.machines().all(|(_, node)| node.state_machine_version().is_some()));
        let leader = cluster.leader();
        (cluster, leader)
    }

    fn without_nodes(sync: Duration) -> Self {
        let mut net = Net::new(Rng::seeded(1));
        net.now = Instant::from_millis(1);
        net.links = Links::reliable(MILLISECOND..=MILLISECOND);
        Self {
            net,
            sync: [sync; 3],
            is_blocked: [false; 3],
            seen: Seen::default(),
            is_down: [false; 3],
            queued: [None; 3],
            answers: BTreeMap::new(),
            requests: 0,
        }
    }

    fn start_node(&mut self, setup: NodeSetup, worker: Option<NamedStateMachine>) {
        let place = place_of(&setup.me);
        let has_worker = worker.is_some();
        let mut out = Outbox::new();
        let empty = Recovered::default();
        let seed = place as u64 + 1;
        let mut node =
            NodeMachine::with_state_machine(setup, worker, &empty, seed, self.net.now, &mut out)
                .expect("an empty disk fits");
        if has_worker {
            run_commands_in_batches(&mut node);
        }
        self.net.start(place, node);
        for effect in out.drain() {
            self.carry_out(place, effect);
        }
    }

    fn connect_all(&mut self) {
        for place in 0..3 {
            self.set_down(place, false);
        }
    }

    /// Freezes `place` and disconnects it from the others, or undoes that.
    pub(crate) fn set_down(&mut self, place: usize, is_down: bool) {
        for other in (0..3).filter(|other| *other != place) {
            let peer = name(place);
            let input = if is_down {
                NodeInput::PeerLost { peer, refused: true }
            } else {
                NodeInput::PeerConnected { peer, disk: disk(place) }
            };
            self.input(other, input);
        }
        self.is_down[place] = is_down;
        self.net.pause(place, if is_down { FOREVER } else { Duration::ZERO });
    }

    /// Pauses all nodes for `millis` from now on.
    pub(crate) fn pause(&mut self, millis: u64) {
        for place in 0..3 {
            self.net.pause(place, Duration::from_millis(millis));
        }
    }

    pub(crate) fn node(&self, place: usize) -> &NodeMachine {
        self.net.machine(place).expect("no process ends")
    }

    pub(crate) fn nodes_up(&self) -> Vec<usize> {
        (0..3).filter(|place| !self.is_down[*place]).collect()
    }

    pub(crate) fn leader(&self) -> usize {
        let leads = |place: &usize| self.node(*place).replicator().is_leading();
        self.nodes_up().into_iter().find(leads).expect("one leads")
    }

    /// Sends `request` to a node, with the default deadline.
    pub(crate) fn ask(&mut self, place: usize, request: Request) -> RequestId {
        self.requests += 1;
        let id = RequestId(self.requests);
        let deadline = self.net.now + Duration::from_secs(5);
        self.input(place, NodeInput::Request { id, deadline, request });
        id
    }

    pub(crate) fn answer(&self, id: RequestId) -> Option<&Answer> {
        self.answers.get(&id)
    }

    pub(crate) fn has_answered_all(&self) -> bool {
        self.answers.len() as u64 == self.requests
    }

    /// Sends `request`, and runs until it is answered.
    pub(crate) fn call(&mut self, place: usize, request: Request) -> Answer {
        let id = self.ask(place, request);
        while self.answer(id).is_none() {
            self.run(1);
        }
        self.answers[&id].clone()
    }

    /// What `observer` has heard about the state machine of `place`.
    pub(crate) fn tag(&self, observer: usize, place: usize) -> Option<String> {
        let member = self.node(observer).membership().member(&name(place))?;
        member.info.tags.extra.get("apply_behind").cloned()
    }

    fn send(
        &mut self,
        from: usize,
        to: usize,
        input: impl FnOnce() -> NodeInput + Clone + 'static,
    ) {
        self.net.send(from, to, move |cluster| {
            if !cluster.is_down[to] {
                cluster.input(to, input());
            }
        });
    }

    /// Syncs all queued records of `place` together, once its disk is idle.
    fn sync_soon(&mut self, place: usize) {
        self.net.at(self.net.now, move |cluster| {
            if cluster.net.unsynced(place) == 0
                && let Some(token) = cluster.queued[place].take()
            {
                cluster.net.write(place, cluster.sync[place]..=cluster.sync[place], token);
            }
        });
    }

    fn finish_batch(&mut self, place: usize, batch: WorkResult, after: Duration) {
        self.net.at(self.net.now + after, move |cluster| {
            if cluster.is_blocked[place] {
                cluster.finish_batch(place, batch, MILLISECOND);
            } else {
                cluster.input(place, NodeInput::Decoded(batch));
            }
        });
    }
}

impl World for Cluster {
    type Machine = NodeMachine;
    type Record = Token;

    // A node looks at its lag in every wake, and needs a second wake when it begins a transfer.
    const CHECKS_WAKES: bool = false;

    fn net(&mut self) -> &mut Net<Self> {
        &mut self.net
    }

    fn carry_out(&mut self, place: usize, effect: Effect) {
        match effect {
            Effect::Persist { token, .. } => {
                self.queued[place] = Some(token);
                self.sync_soon(place);
            }
            Effect::Send { to, message, .. } => self.send(place, place_of(&to), move || {
                NodeInput::Message { from: name(place), disk: disk(place), message }
            }),
            Effect::Packet { to, packet, .. } => {
                let to = (0..3).find(|peer| address(*peer) == to).expect("one of the three");
                let over = Channel::Datagram;
                self.send(place, to, move || NodeInput::Packet {
                    from: address(place),
                    over,
                    packet,
                });
            }
            Effect::Decode(batch) => {
                let before = WORKED.get();
                let finished = batch.run();
                self.finish_batch(place, finished, WORKED.get() - before);
            }
            Effect::Reply { id, answer } => {
                match answer {
                    Answer::Written { .. } => self.seen.written += 1,
                    _ => self.seen.unwritten += 1,
                }
                assert!(self.answers.insert(id, answer).is_none(), "each is answered once");
            }
            Effect::Event(NodeEvent::TransferStarted { .. }) => self.seen.transfers += 1,
            Effect::Event(NodeEvent::BecameLeader { .. }) => self.seen.elections += 1,
            _ => {}
        }
    }

    fn durable(&mut self, place: usize, tokens: Vec<Token>) {
        for token in tokens {
            self.input(place, NodeInput::Persisted(token));
        }
        self.sync_soon(place);
    }
}

fn setup(place: usize, kinds: [MemberKind; 3], priorities: [u8; 3]) -> NodeSetup {
    let mut configuration = Configuration::of_voters(NAMES.map(id));
    for (place, member) in configuration.members.values_mut().enumerate() {
        member.disk = disk(place);
        member.kind = kinds[place];
        member.priority = priorities[place];
    }
    NodeSetup {
        me: name(place),
        disk: disk(place),
        instance: place as u64,
        membership: membership(&address(place).to_string()),
        founders: Some(BootstrapProposal { cluster: ClusterId(7), configuration }),
        ..TestNode::setup_without_cluster(3, &[])
    }
}

pub(crate) fn name(place: usize) -> NodeId {
    id(NAMES[place])
}

fn place_of(node: &NodeId) -> usize {
    NAMES.iter().position(|name| *name == node.as_str()).expect("one of the three")
}

const fn disk(place: usize) -> DiskId {
    DiskId(100 + place as u64)
}

fn address(place: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1 + place as u8], 7946))
}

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
pub(crate) fn work(millis: u64) -> Request {
    let command = quorate_raft::encode(&millis).expect("a number has an encoding");
    let op = Op::StateMachine(StateMachineOp::Apply { name: "worker".to_owned(), command });
    write(op, ConsistencyLevel::Quorum)
}
