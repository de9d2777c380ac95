//! [`StateMachineActivation`]: a leader activates the program's state machine once all data members run it. Nodes with
//! another state machine cannot join.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::{Instant, NodeId, Outbox};
use quorate_kv::{Command, Failure, Op, OtherStateMachine, Rejection, StateMachineOp};
use quorate_membership::{MemberView, Tags};

use crate::cluster::members::Members;
use crate::cluster::peers::{Peers, STATE_MACHINE_TAG, VERSION_TAG, name_of};
use crate::cluster::state_machine_compatibility::{Mismatch, Requirement};
use crate::effect::Effect;
use crate::event::NodeEvent;
use crate::replica::raft::RaftReplica;
use crate::state_machine::NamedStateMachine;

/// How long a leader waits for the entry that activates the state machine before it proposes another one.
const PROPOSE_EVERY: Duration = Duration::from_millis(500);

/// The progress of the activation, as far as this node has seen it.
#[derive(Debug, Default)]
pub(crate) struct StateMachineActivation {
    /// Whether the state machine is active, and the commands that waited for it have been served.
    is_activated: bool,
    /// When this leader last proposed the entry.
    proposed_at: Option<Instant>,
    /// The nodes that cannot be in one cluster with this node.
    others: BTreeMap<NodeId, Conflict>,
}

/// What [`StateMachineActivation::step`] did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    None,
    /// This leader proposed the entry that activates the state machine.
    Proposed,
    /// The state machine is active now, so serve the commands that waited for it.
    Activated,
}

/// Publishes the name and version of `own` by gossip.
pub(crate) fn publish_state_machine(own: Option<&NamedStateMachine>, tags: &mut Tags) {
    if let Some(own) = own {
        tags.extra.insert(STATE_MACHINE_TAG.to_owned(), own.name().to_owned());
        if own.supported_version() > 1 {
            tags.extra.insert(VERSION_TAG.to_owned(), own.supported_version().to_string());
        }
    }
}

impl StateMachineActivation {
    /// Activates the program's state machine when this leader sees that all data members run it.
    pub(crate) fn step(&mut self, now: Instant, raft: &mut RaftReplica, peers: &Peers) -> Step {
        if self.is_activated || raft.applier().own().is_none() {
            return Step::None;
        }
        if raft.applier().store().state_machine().is_some() {
            self.is_activated = true;
            return Step::Activated;
        }
        let was_proposed = self.proposed_at.is_some_and(|at| now.since(at) < PROPOSE_EVERY);
        let is_due = raft.is_leading() && raft.log().format() >= 3 && !was_proposed;
        if !is_due || Members::new(raft, peers).lacking_state_machine().next().is_some() {
            return Step::None;
        }
        self.proposed_at = Some(now);
        let Some(op) = activation_op(raft, peers) else { return Step::None };
        if raft.propose_unasked(now, &Command { tag: None, op }) {
            Step::Proposed
        } else {
            Step::None
        }
    }

    /// Checks `op` before it is written, or sent to the leader.
    pub(crate) fn may_run(
        &self,
        op: &StateMachineOp,
        raft: &RaftReplica,
        peers: &Peers,
    ) -> Result<(), Failure> {
        let StateMachineOp::Apply { name, .. } = op else {
            // Only a leader activates a state machine.
            return Err(Failure::Rejected(Rejection::NoStateMachine));
        };
        let active = raft.applier().store().state_machine();
        if let Some(active) = active.filter(|active| active.name() != name) {
            return Err(other_state_machine(active.name(), name));
        }
        self.can_join(raft)?;
        // A leader without a state machine can't activate one.
        if active.is_none()
            && let Some(leader) = raft.leader()
            && leader != raft.me()
            && let Some(member) = peers.membership().member(leader)
            && name_of(&member).is_none()
        {
            return Err(Failure::StateMachineMissing { members: vec![leader.clone()] });
        }
        // The program here may be older than that of the caller.
        let own = raft.applier().own().filter(|own| own.name() == name);
        let can_run = match own {
            Some(own) => own.check(op).is_ok(),
            None => raft.is_witness(),
        };
        if can_run {
            Ok(())
        } else {
            Err(Failure::StateMachineMissing { members: vec![raft.me().clone()] })
        }
    }

    /// Fails if this node is in no cluster, and its state machine keeps it out of the one that it has found.
    pub(crate) fn can_join(&self, raft: &RaftReplica) -> Result<(), Failure> {
        match self.others.values().next() {
            Some(conflict) if raft.configuration().is_empty() => {
                Err(other_state_machine(&conflict.theirs, &conflict.ours))
            }
            _ => Ok(()),
        }
    }

    /// Reports the nodes that cannot be in one cluster with this node because of their state machine, each
    /// once.
    pub(crate) fn report_others(
        &mut self,
        raft: &RaftReplica,
        peers: &Peers,
        out: &mut Outbox<Effect>,
    ) {
        let live = peers.membership().members().filter(|(_, member)| member.state.is_live());
        let others: BTreeMap<NodeId, Conflict> = live
            .filter_map(|(id, member)| Some((id.clone(), conflict_with(id, &member, raft, peers)?)))
            .collect();
        for (peer, conflict) in &others {
            if self.others.get(peer) != Some(conflict) {
                out.push(Effect::Event(conflict.event(peer)));
            }
        }
        self.others = others;
    }

    /// One of the conflicts that [`report_others`](Self::report_others) has found, while it lasts.
    pub(crate) fn conflict(&self) -> Option<NodeEvent> {
        self.others.first_key_value().map(|(peer, conflict)| conflict.event(peer))
    }
}

/// The operation that activates the state machine, at the highest version that all data members support.
fn activation_op(raft: &RaftReplica, peers: &Peers) -> Option<Op> {
    let own = raft.applier().own()?;
    let version = Members::new(raft, peers).versions().fold(own.supported_version(), u32::min);
    // The driver has checked that the initial state can be encoded.
    let state = own.initial_state(version).ok()?;
    Some(Op::StateMachine(StateMachineOp::Begin { name: own.name().to_owned(), state }))
}

/// An empty `ours` stands for no state machine.
fn other_state_machine(theirs: &str, ours: &str) -> Failure {
    let ours = (!ours.is_empty()).then(|| ours.to_owned());
    Failure::OtherStateMachine(OtherStateMachine { theirs: theirs.to_owned(), ours })
}

/// The state machines of a peer and of this node, which cannot be in one cluster.
#[derive(Debug, PartialEq, Eq)]
struct Conflict {
    theirs: String,
    ours: String,
}

impl Conflict {
    fn event(&self, peer: &NodeId) -> NodeEvent {
        NodeEvent::OtherStateMachine {
            peer: peer.clone(),
            theirs: self.theirs.clone(),
            ours: self.ours.clone(),
        }
    }
}

/// Why this node would not admit `peer`, or why the cluster of `peer` does not admit this node.
fn conflict_with(
    id: &NodeId,
    peer: &MemberView<'_>,
    raft: &RaftReplica,
    peers: &Peers,
) -> Option<Conflict> {
    if raft.configuration().is_empty() {
        let me = peers.membership().member(raft.me())?;
        let Mismatch { required, offered } = Requirement::of_peer(peer)?.mismatch(&me)?;
        return Some(Conflict { theirs: required, ours: offered });
    }
    // Finalization asks each member for its version, so gossip that shows a lower one is outdated.
    let ours = raft.applier().own().map(NamedStateMachine::name);
    if raft.configuration().member(id).is_some() && name_of(peer) == ours {
        return None;
    }
    let Mismatch { required, offered } = Requirement::of_this_node(raft)?.mismatch(peer)?;
    Some(Conflict { theirs: offered, ours: required })
}
