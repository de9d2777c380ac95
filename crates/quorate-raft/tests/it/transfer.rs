//! Two nodes without disks and sockets: a leader that is asked twice to transfer its leadership.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_core::{
    Ballot, Configuration, DiskId, Instant, Machine as _, NodeId, Outbox, Recovered, Rng,
};
use quorate_election::{Message, Voter};
use quorate_raft::{Elected, ElectionConfig, EncodedStateMachine};
use quorate_replication::{
    Config, ProposalId, ProposeRefused, Replicated, ReplicatedInput, ReplicatedOutput,
};

use crate::Ledger;

type Node = Replicated<EncodedStateMachine<Ledger>, Elected>;
type Input = ReplicatedInput<NodeId, Message>;

fn id(at: usize) -> NodeId {
    NodeId::new(["a", "b"][at]).unwrap()
}

fn node(at: usize) -> Node {
    let rng = Rng::seeded(at as u64);
    let now = Instant::ZERO;
    let voter = Voter::new(id(at), ElectionConfig::fast(), Ballot::default(), rng, now);
    let state = EncodedStateMachine::new(Ledger::default());
    let config = Config::default();
    let disk = Recovered::default();
    Node::led_by(Elected(voter), (id(at), DiskId::NONE), config, &disk, state, now).unwrap()
}

/// Passes outputs on until both nodes are quiet.
fn deliver(nodes: &mut [Node], now: Instant, mut inputs: VecDeque<(usize, Input)>) {
    while let Some((at, input)) = inputs.pop_front() {
        let mut out = Outbox::new();
        nodes[at].handle(now, input, &mut out);
        inputs.extend(out.drain().filter_map(|output| follow(at, output)));
    }
}

fn follow(at: usize, output: ReplicatedOutput<Message>) -> Option<(usize, Input)> {
    match output {
        ReplicatedOutput::Persist { token, .. } => Some((at, Input::Persisted(token))),
        ReplicatedOutput::Send { message, .. } => {
            Some((1 - at, Input::Received { from: id(at), disk: DiskId::NONE, message }))
        }
        _ => None,
    }
}

#[test]
fn a_second_request_does_not_end_a_transfer() {
    let mut nodes = [node(0), node(1)];
    let mut now = Instant::ZERO;
    for at in [0, 1] {
        let members = Configuration::of_voters([id(0), id(1)]);
        let mut out = Outbox::new();
        nodes[at].bootstrap(now, members, &mut out);
        let first = out.drain().filter_map(|output| follow(at, output)).collect();
        deliver(&mut nodes, now, first);
        deliver(&mut nodes, now, [(at, Input::PeerConnected(id(1 - at)))].into());
    }
    while !nodes.iter().any(Node::is_leading) {
        now += Duration::from_millis(5);
        for at in [0, 1] {
            let mut out = Outbox::new();
            nodes[at].wake(now, &mut out);
            let woken = out.drain().filter_map(|output| follow(at, output)).collect();
            deliver(&mut nodes, now, woken);
        }
    }
    let leader = usize::from(nodes[1].is_leading());
    let mut out = Outbox::new();
    let to = id(1 - leader);
    nodes[leader].handle(now, Input::Named(to.clone()), &mut out);
    nodes[leader].handle(now, Input::Named(to), &mut out);
    let command = EncodedStateMachine::<Ledger>::command(&1).into();
    nodes[leader].handle(now, Input::Propose { id: ProposalId(1), command }, &mut out);
    let why = ProposeRefused::LeadershipTransfer;
    let refused = ReplicatedOutput::Refused { id: ProposalId(1), why };
    assert!(out.as_slice().contains(&refused), "{:?}", out.as_slice());
}
