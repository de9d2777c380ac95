//! Explores all states of the election model: a few voters that campaign, vote, crash and restart.

use std::hash::Hash;
use std::rc::Rc;

use quorate_core::{Ballot, Term, majority};
use quorate_election::Message;
use quorate_sim_engine::Violation;
use quorate_sim_engine::exhaust::{Fingerprint, SmallWorld, TransitionCache};

use crate::bounds::{Bounds, NODES_MAX, Pace, TERMS_MAX};
use crate::election_node::{ElectionNodes, Fact, StepResult};
use crate::in_flight::InFlight;
use crate::names::{self, name};
use crate::node_step::{NodeEvent, NodeStep, describe_step};
use crate::symmetry::{Permuted, Symmetry};

/// The election model: voters, their disks and the messages in flight.
#[derive(Debug)]
pub(crate) struct Election {
    bounds: Bounds,
    memory: TransitionCache<ElectionNodes>,
    symmetry: Symmetry,
}

/// A state of the election model.
#[derive(Debug, Clone)]
pub(crate) struct ElectionState {
    seats: Vec<u32>,
    in_flight: InFlight,
    crashes: u8,
    leaps: u8,
    history: History,
    broken: Option<Rc<Violation>>,
}

/// The history that the invariants need. Nodes are stored as seat + 1; 0 means none.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
struct History {
    /// The leader of each term.
    leaders: [u8; TERMS_MAX],
    /// The candidate to which each voter sent its vote, per term.
    granted: [[u8; NODES_MAX]; TERMS_MAX],
    /// The candidate in each voter's durable ballot, per term.
    durable: [[u8; NODES_MAX]; TERMS_MAX],
    /// The highest term in any message of each node.
    sent_terms: [u8; NODES_MAX],
}

/// An action of the election model.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Act {
    To(u8, NodeStep),
    /// Like `Receive`, but a copy of the message stays in flight.
    Again(u8, u32),
    Lose(u32),
}

impl Election {
    pub(crate) fn new(bounds: Bounds) -> Self {
        let memory = TransitionCache::new(ElectionNodes::new(&bounds));
        Self { bounds, memory, symmetry: Symmetry::new(&bounds) }
    }

    fn add_event(&mut self, state: &ElectionState, seat: u8, event: NodeEvent, out: &mut Vec<Act>) {
        out.push(Act::To(seat, NodeStep::Complete(event)));
        if state.crashes == 0 {
            return;
        }
        let local = state.seats[usize::from(seat)];
        let did = self.memory.step(local, NodeStep::Complete(event)).output;
        let writing = self.memory.view(local).writing;
        let cuts = NodeStep::interruptions(event, writing, &did.writes);
        out.extend(cuts.map(|cut| Act::To(seat, cut)));
    }

    fn record_facts(&self, seat: u8, did: &StepResult, state: &mut ElectionState) {
        for fact in &did.facts {
            let noted = match fact {
                Fact::Sent(number) => {
                    state.in_flight.send(*number);
                    let packet = self.memory.actor().packets.get(*number);
                    state.history.sent(seat, &packet.message, packet.to)
                }
                Fact::Durable(ballot) => state.history.durable(seat, ballot),
                Fact::Elected(term) => state.history.elected(seat, *term, self.bounds.nodes),
                Fact::Booted(term) => state.history.booted(seat, *term),
            };
            if let Err(violation) = noted {
                state.broken.get_or_insert_with(|| Rc::new(violation));
            }
        }
    }
}

impl History {
    fn sent(&mut self, seat: u8, message: &Message, to: u8) -> Result<(), Violation> {
        let at = usize::from(seat);
        let term = message.term();
        self.sent_terms[at] = self.sent_terms[at].max(term.0 as u8);
        if !matches!(message, Message::VoteReply { granted: true, .. }) {
            return Ok(());
        }
        let vote = &mut self.granted[place(term)][at];
        if *vote != 0 && *vote != to + 1 {
            let message = format!("{} granted its vote in {term:?} to two candidates", name(seat));
            return Err(Violation::new("E3", message));
        }
        *vote = to + 1;
        Ok(())
    }

    fn durable(&mut self, seat: u8, ballot: &Ballot) -> Result<(), Violation> {
        let Some(vote) = &ballot.vote else { return Ok(()) };
        let candidate = names::seat(vote) + 1;
        let known = &mut self.durable[place(ballot.term)][usize::from(seat)];
        if *known != 0 && *known != candidate {
            let message =
                format!("{} stored votes for two candidates in {:?}", name(seat), ballot.term);
            return Err(Violation::new("E3", message));
        }
        *known = candidate;
        Ok(())
    }

    fn elected(&mut self, seat: u8, term: Term, nodes: u8) -> Result<(), Violation> {
        let leader = &mut self.leaders[place(term)];
        if *leader != 0 && *leader != seat + 1 {
            let message =
                format!("{} leads {term:?}, which {} led before", name(seat), name(*leader - 1));
            return Err(Violation::new("E1", message));
        }
        *leader = seat + 1;
        let votes = self.durable[place(term)].iter().filter(|vote| **vote == seat + 1).count();
        if votes < majority(usize::from(nodes)) {
            let message =
                format!("{} leads {term:?} with only {votes} durable vote(s)", name(seat));
            return Err(Violation::new("E6", message));
        }
        Ok(())
    }

    /// The same history with the nodes permuted by `order`.
    fn permuted(&self, order: &[u8]) -> Self {
        let who = |one_above: u8| match one_above.checked_sub(1) {
            Some(seat) => order[usize::from(seat)] + 1,
            None => 0,
        };
        let mut permuted = Self { leaders: self.leaders.map(who), ..Self::default() };
        for (from, to) in order.iter().enumerate() {
            let to = usize::from(*to);
            permuted.sent_terms[to] = self.sent_terms[from];
            for term in 0..TERMS_MAX {
                permuted.granted[term][to] = who(self.granted[term][from]);
                permuted.durable[term][to] = who(self.durable[term][from]);
            }
        }
        permuted
    }

    fn booted(&self, seat: u8, term: Term) -> Result<(), Violation> {
        let sent_terms = self.sent_terms[usize::from(seat)];
        if term.0 < u64::from(sent_terms) {
            let message =
                format!("{} had sent t{sent_terms} and restarted in {term:?}", name(seat));
            return Err(Violation::new("E5", message));
        }
        Ok(())
    }
}

impl SmallWorld for Election {
    type State = ElectionState;
    type Action = Act;

    fn initial(&mut self) -> ElectionState {
        let seats = (0..self.bounds.nodes).map(|seat| self.memory.start(seat)).collect();
        ElectionState {
            seats,
            in_flight: InFlight::new(self.bounds.post),
            crashes: self.bounds.crashes,
            leaps: self.bounds.leaps,
            history: History::default(),
            broken: None,
        }
    }

    fn actions(&mut self, state: &ElectionState, out: &mut Vec<Act>) {
        for number in state.in_flight.numbers() {
            let to = self.memory.actor().packets.get(*number).to;
            self.add_event(state, to, NodeEvent::Receive(*number), out);
            if state.in_flight.may_duplicate() {
                out.push(Act::Again(to, *number));
            }
            if state.in_flight.may_lose() {
                out.push(Act::Lose(*number));
            }
        }
        for seat in 0..self.bounds.nodes {
            let writing = self.memory.view(state.seats[usize::from(seat)]).writing;
            for records in 1..=writing {
                self.add_event(state, seat, NodeEvent::Sync(records), out);
            }
            if state.leaps > 0 {
                if self.bounds.pace == Pace::Steps {
                    self.add_event(state, seat, NodeEvent::Wake, out);
                }
                self.add_event(state, seat, NodeEvent::Stall, out);
            }
            if state.crashes > 0 {
                out.extend((0..=writing).map(|kept| Act::To(seat, NodeStep::Crash { kept })));
            }
        }
    }

    fn apply(&mut self, state: &ElectionState, act: &Act) -> Option<ElectionState> {
        let mut next = state.clone();
        let (seat, node_step) = match *act {
            Act::Lose(number) => {
                next.in_flight.lose(number);
                return Some(next);
            }
            Act::To(seat, node_step) => (seat, node_step),
            Act::Again(seat, number) => (seat, NodeStep::Complete(NodeEvent::Receive(number))),
        };
        let step = self.memory.step(state.seats[usize::from(seat)], node_step);
        if self.memory.view(step.state).term > Term(u64::from(self.bounds.terms)) {
            return None;
        }
        let is_idle = step.state == state.seats[usize::from(seat)] && step.output.facts.is_empty();
        next.seats[usize::from(seat)] = step.state;
        match node_step.event() {
            Some(NodeEvent::Receive(number)) => {
                next.in_flight.deliver(number, matches!(act, Act::Again(..)));
            }
            // If the passing of time changes nothing, it does not count against the bound.
            Some(event) => next.leaps -= u8::from(event.leaps() && !is_idle),
            None => {}
        }
        next.crashes -= u8::from(node_step.crashes());
        self.record_facts(seat, &step.output, &mut next);
        Some(next)
    }

    fn check(&self, state: &ElectionState) -> Result<(), Violation> {
        state.broken.as_ref().map_or(Ok(()), |broken| Err(Violation::clone(broken)))
    }

    fn describe(&self, act: &Act) -> String {
        let packet = |number: u32| {
            let packet = self.memory.actor().packets.get(number);
            format!("{:?} from {}", packet.message, name(packet.from))
        };
        match *act {
            Act::To(seat, node_step) => describe_step(seat, node_step, packet),
            Act::Again(seat, number) => {
                format!("{} receives {}, and a copy stays in flight", name(seat), packet(number))
            }
            Act::Lose(number) => format!("lost: {}", packet(number)),
        }
    }

    fn fingerprint(&mut self, state: &ElectionState) -> u128 {
        let ElectionState { seats, in_flight, crashes, leaps, history, broken } = state;
        let numbers = |(order, permuted): (&[u8], Permuted<'_>)| {
            let mut hasher = Fingerprint::new();
            (permuted, in_flight.left(), crashes, leaps, history.permuted(order), broken.is_some())
                .hash(&mut hasher);
            hasher.value()
        };
        self.symmetry.canonical(&mut self.memory, seats, in_flight.numbers(), numbers)
    }
}

fn place(term: Term) -> usize {
    (term.0 as usize).min(TERMS_MAX - 1)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use quorate_sim_engine::exhaust::{Limits, explore, fingerprint};

    use super::*;
    use crate::bounds::{Delivery, Scope};

    /// Explores the states with node names, and collects their fingerprints without names.
    struct NamedStates {
        election: Election,
        unnamed: BTreeSet<u128>,
    }

    impl SmallWorld for NamedStates {
        type State = ElectionState;
        type Action = Act;

        fn initial(&mut self) -> ElectionState {
            self.election.initial()
        }

        fn actions(&mut self, state: &ElectionState, out: &mut Vec<Act>) {
            self.election.actions(state, out);
        }

        fn apply(&mut self, state: &ElectionState, act: &Act) -> Option<ElectionState> {
            self.election.apply(state, act)
        }

        fn check(&self, state: &ElectionState) -> Result<(), Violation> {
            self.election.check(state)
        }

        fn describe(&self, act: &Act) -> String {
            self.election.describe(act)
        }

        fn fingerprint(&mut self, state: &ElectionState) -> u128 {
            self.unnamed.insert(self.election.fingerprint(state));
            let ElectionState { seats, in_flight, crashes, leaps, history, .. } = state;
            fingerprint(&(seats, in_flight.numbers(), in_flight.left(), crashes, leaps, history))
        }
    }

    #[test]
    fn symmetry_reduction_reaches_every_state() {
        // Crashes are left out: a crash between two sends depends on the order of the names.
        for post in [Delivery::Lasting, Delivery::Counted { losses: 1, duplicates: 0 }] {
            let bounds = Bounds { terms: 1, crashes: 0, post, ..Bounds::small(Scope::Election) };
            let unnamed = explore(&mut Election::new(bounds), Limits::default(), |_| ());
            let election = Election::new(bounds);
            let mut every = NamedStates { election, unnamed: BTreeSet::new() };
            let named = explore(&mut every, Limits::default(), |_| ());
            assert!(unnamed.complete && named.complete);
            assert_eq!(unnamed.counts.states, every.unnamed.len() as u64);
            assert!(named.counts.states > 5 * unnamed.counts.states);
        }
    }

    #[test]
    #[ignore = "slow"]
    fn voters_with_equal_fingerprints_behave_equally() {
        let mut election = Election::new(Bounds::small(Scope::Election));
        assert!(explore(&mut election, Limits::default(), |_| ()).complete);
        let (tried, differs) = election.memory.verify_fingerprint(|node_step, one, other| {
            // Messages that wait for the same record may leave in another order, so a crash may cut
            // them elsewhere.
            let told = |did: &StepResult| {
                BTreeSet::from_iter(did.facts.iter().map(|it| format!("{it:?}")))
            };
            matches!(node_step, NodeStep::Interrupted { .. }) || told(one) == told(other)
        });

        assert_eq!(differs, None);
        assert!(tried > 1_000);
    }
}
