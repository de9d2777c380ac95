//! A node of the election model: the production voter, its disk, and messages that wait for the disk.

use std::collections::VecDeque;
use std::hash::Hash;
use std::time::Duration;

use quorate_core::{
    Ballot, Configuration, Instant, Machine as _, NodeId, Outbox, PersistBarrier, Rng, Term, Token,
};
use quorate_election::{Config, Input, Message, Output, StandaloneElection};
use quorate_sim_engine::exhaust::{Actor, Fingerprint};

use crate::bounds::{Bounds, Pace};
use crate::in_flight::Packets;
use crate::names;
use crate::node_step::{NodeEvent, NodeStep};
use crate::symmetry::Relabel;

/// Runs the nodes of the election model.
#[derive(Debug)]
pub(crate) struct ElectionNodes {
    config: Config,
    pace: Pace,
    configuration: Configuration,
    ids: Vec<NodeId>,
    pub(crate) packets: Packets<Message>,
}

/// A node.
#[derive(Debug)]
pub(crate) struct ElectionNode {
    seat: u8,
    solo: StandaloneElection,
    now: Instant,
    disk: Ballot,
    /// Written records that are not synced, in order.
    writing: VecDeque<(Token, Ballot)>,
    token: Token,
    hold: PersistBarrier<u32>,
}

/// A result of a step that other nodes or the checks can see.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fact {
    /// It sent a message.
    Sent(u32),
    /// This ballot is durable.
    Durable(Ballot),
    /// It leads this term.
    Elected(Term),
    /// It restarted from a disk with this term.
    Booted(Term),
}

/// The results of a step.
#[derive(Debug)]
pub(crate) struct StepResult {
    pub(crate) facts: Vec<Fact>,
    /// For each effect, in order, whether it writes to the disk.
    pub(crate) writes: Vec<bool>,
}

/// The state of a node between two steps.
#[derive(Debug)]
pub(crate) struct NodeView {
    pub(crate) term: Term,
    pub(crate) writing: u8,
}

enum Effect {
    Write(Token, Ballot),
    Tell(Fact),
}

impl ElectionNodes {
    pub(crate) fn new(bounds: &Bounds) -> Self {
        let Bounds { nodes, pace, pre_vote, check_quorum, .. } = *bounds;
        let ids = names::ids(nodes);
        let configuration = Configuration::of_voters(ids.clone());
        Self {
            config: Config { pre_vote, check_quorum, ..nanoseconds() },
            pace,
            configuration,
            ids,
            packets: Packets::new(),
        }
    }

    /// A time that is longer than every timeout.
    fn leap(&self) -> Duration {
        self.config.election_max * 5
    }

    fn boot(&self, seat: u8, disk: Ballot, now: Instant) -> ElectionNode {
        let me = self.ids[usize::from(seat)].clone();
        let config = self.config.clone();
        let members = self.configuration.clone();
        let rng = Rng::seeded(u64::from(seat));
        let solo = StandaloneElection::new(me, config, members, disk.clone(), rng, now);
        let token = Token(0);
        let writing = VecDeque::new();
        ElectionNode { seat, solo, now, disk, writing, token, hold: PersistBarrier::new(token) }
    }

    /// Runs the voter. Returns its effects in the order in which a driver carries them out.
    fn act(
        &mut self,
        node: &mut ElectionNode,
        event: NodeEvent,
        facts: &mut Vec<Fact>,
    ) -> Vec<Effect> {
        let mut effects = Vec::new();
        let mut out = Outbox::new();
        match event {
            NodeEvent::Wake => {
                node.now = node.solo.deadline().unwrap_or(node.now).max(node.now);
                node.solo.wake(node.now, &mut out);
            }
            NodeEvent::Stall => {
                node.now += self.leap();
                node.solo.wake(node.now, &mut out);
            }
            // A voter alone has no leadership to give up and no commands.
            NodeEvent::Campaign | NodeEvent::Propose(_) => {}
            NodeEvent::Receive(number) => {
                let packet = self.packets.get(number);
                let from = self.ids[usize::from(packet.from)].clone();
                let input = Input::Received { from, message: packet.message.clone() };
                node.solo.handle(node.now, input, &mut out);
            }
            NodeEvent::Sync(records) => {
                let mut last = None;
                for (token, ballot) in node.writing.drain(..usize::from(records)) {
                    node.disk = ballot.clone();
                    facts.push(Fact::Durable(ballot.clone()));
                    last = Some((token, ballot));
                }
                if let Some((token, ballot)) = last {
                    let tell = |number| effects.push(Effect::Tell(Fact::Sent(number)));
                    node.hold.release(token, tell);
                    node.solo.handle(node.now, Input::Persisted(ballot), &mut out);
                }
            }
        }
        for output in out.drain() {
            self.perform(node, output, &mut effects);
        }
        effects
    }

    fn perform(&mut self, node: &mut ElectionNode, output: Output, effects: &mut Vec<Effect>) {
        match output {
            Output::Persist(ballot) => {
                node.token = Token(node.token.0 + 1);
                node.hold.depend_on(node.token);
                effects.push(Effect::Write(node.token, ballot));
            }
            Output::Send { to, message, overtakes } => {
                let to = names::seat(&to);
                let number = self.packets.number(node.seat, to, message);
                let mut tell = |number| effects.push(Effect::Tell(Fact::Sent(number)));
                if overtakes {
                    tell(number);
                } else if !node.hold.waiting().any(|(_, held)| *held == number) {
                    // Equal messages in flight count as one, so the second copy is not needed.
                    node.hold.push(number, tell);
                }
            }
            Output::Elected(mandate) => {
                effects.push(Effect::Tell(Fact::Elected(mandate.term())));
            }
            Output::Event(_) => {}
        }
    }

    /// Stops the process and restarts it from the disk. Of the unsynced records, the first `kept`
    /// are on the disk.
    fn crash(&self, node: &mut ElectionNode, kept: u8, facts: &mut Vec<Fact>) {
        for (_, ballot) in node.writing.drain(..).take(usize::from(kept)) {
            node.disk = ballot.clone();
            facts.push(Fact::Durable(ballot));
        }
        facts.push(Fact::Booted(node.disk.term));
        *node = self.boot(node.seat, node.disk.clone(), node.now);
    }
}

impl ElectionNode {
    fn carry_out(&mut self, effect: Effect, facts: &mut Vec<Fact>) {
        match effect {
            Effect::Write(token, ballot) => self.writing.push_back((token, ballot)),
            Effect::Tell(fact) => facts.push(fact),
        }
    }
}

impl Actor for ElectionNodes {
    type Machine = ElectionNode;
    type Start = u8;
    type Input = NodeStep;
    type Output = StepResult;
    type View = NodeView;

    fn start(&mut self, seat: &u8) -> ElectionNode {
        self.boot(*seat, Ballot::default(), Instant::ZERO)
    }

    fn step(&mut self, node: &mut ElectionNode, node_step: NodeStep) -> StepResult {
        let mut facts = Vec::new();
        let act = |event| self.act(node, event, &mut facts);
        let effects = node_step.event().map_or_else(Vec::new, act);
        let writes = effects.iter().map(|effect| matches!(effect, Effect::Write(..))).collect();
        let done = match node_step {
            NodeStep::Complete(_) => effects.len(),
            NodeStep::Interrupted { after, .. } => usize::from(after),
            NodeStep::Crash { .. } => 0,
        };
        for effect in effects.into_iter().take(done) {
            node.carry_out(effect, &mut facts);
        }
        if let NodeStep::Interrupted { kept, .. } | NodeStep::Crash { kept } = node_step {
            self.crash(node, kept, &mut facts);
        }
        StepResult { facts, writes }
    }

    fn fingerprint(&self, node: &ElectionNode) -> u128 {
        let mut hasher = Fingerprint::new();
        let ElectionNode { seat, solo, now, disk, writing, token, hold } = node;
        (seat, disk, writing.len()).hash(&mut hasher);
        let seen_at = match self.pace {
            // All stored times are older than the next leap, and the leap passes all of them. Only
            // their presence matters, so the fingerprint is taken from after the leap.
            Pace::Leaps => *now + self.leap(),
            Pace::Steps => *now,
        };
        solo.voter().fingerprint(seen_at, &mut hasher);
        // Tokens are only names. Their distance to the last token is all that matters.
        let behind = |earlier: Token| token.0 - earlier.0;
        for (token, ballot) in writing {
            (behind(*token), ballot).hash(&mut hasher);
        }
        hold.fingerprint(*token, &mut hasher);
        hasher.value()
    }

    fn view(&self, node: &ElectionNode) -> NodeView {
        let voter = node.solo.voter();
        let writing = node.writing.len() as u8;
        NodeView { term: voter.term(), writing }
    }
}

/// Timeouts of a few nanoseconds, so that there are few different times. Their ratio is that of the
/// presets, with a heartbeat of 1 ns.
pub(crate) const fn nanoseconds() -> Config {
    Config {
        heartbeat: Duration::from_nanos(1),
        election_min: Duration::from_nanos(3),
        election_max: Duration::from_nanos(4),
        ..Config::lan()
    }
}

impl Relabel for ElectionNodes {
    fn relabel(&mut self, packet: u32, order: &[u8]) -> u32 {
        self.packets.relabel(packet, order)
    }
}
