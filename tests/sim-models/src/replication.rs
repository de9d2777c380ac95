//! Explores all states of the replication model: a few logs that follow a few leaders, crash and
//! restart.
//!
//! An election is a single action here: a candidate asks one voter, and both disks sync at once.
//! The election model explores the details. Between two elections, each message, each record and
//! each effect is a step of its own.

use std::hash::Hash;
use std::rc::Rc;

use quorate_core::{LogId, LogIndex, Term, majority};
use quorate_replication::Message;
use quorate_sim_engine::Violation;
use quorate_sim_engine::exhaust::{Fingerprint, SmallWorld, TransitionCache};

use crate::bounds::{Bounds, NODES_MAX, TERMS_MAX};
use crate::in_flight::InFlight;
use crate::names::name;
use crate::node_step::{NodeEvent, NodeStep, describe_step};
use crate::replication_node::{Fact, NodeMessage, ReplicationNodes, StepResult, UnprobedRead};
use crate::symmetry::{Permuted, Symmetry};

/// The replication model: logs, their disks and the messages in flight.
#[derive(Debug)]
pub(crate) struct Replication {
    bounds: Bounds,
    memory: TransitionCache<ReplicationNodes>,
    symmetry: Symmetry,
}

/// A state of the replication model.
#[derive(Debug, Clone)]
pub(crate) struct ReplicationState {
    seats: Vec<u32>,
    in_flight: InFlight,
    left: Budget,
    history: History,
    broken: Option<Rc<Violation>>,
}

/// The events that the bounds still permit.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Budget {
    crashes: u8,
    leaps: u8,
    proposals: u8,
}

/// The history that the invariants need.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
struct History {
    /// The leader of each term as seat + 1; 0 means none.
    leaders: [u8; TERMS_MAX],
    /// The highest term in any message of each node.
    sent_terms: [u8; NODES_MAX],
    /// Every entry that a node called committed, in order, with the lowest term of such a node.
    committed: Vec<(LogId, Term)>,
    /// For each node and term, the last entry that a later term had committed while the node was still in that term. A
    /// read that it forwarded then must see this entry, however late it arrives.
    reads_need: [[u8; TERMS_MAX]; NODES_MAX],
}

/// An action of the replication model.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Act {
    To(u8, NodeStep),
    /// Like `Receive`, but a copy of the message stays in flight.
    Again(u8, u32),
    Lose(u32),
    /// A candidate campaigns and asks one voter.
    Elect {
        candidate: u8,
        voter: u8,
    },
}

impl Replication {
    pub(crate) fn new(bounds: Bounds) -> Self {
        let memory = TransitionCache::new(ReplicationNodes::new(bounds.nodes));
        Self { bounds, memory, symmetry: Symmetry::new(&bounds) }
    }

    fn add_event(
        &mut self,
        state: &ReplicationState,
        seat: u8,
        event: NodeEvent,
        out: &mut Vec<Act>,
    ) {
        out.push(Act::To(seat, NodeStep::Complete(event)));
        if state.left.crashes == 0 {
            return;
        }
        let local = state.seats[usize::from(seat)];
        let did = self.memory.step(local, NodeStep::Complete(event)).output;
        let writing = self.memory.view(local).writing;
        let cuts = NodeStep::interruptions(event, writing, &did.writes);
        out.extend(cuts.map(|cut| Act::To(seat, cut)));
    }

    /// Runs a step of a node. Returns the election messages that it sent, and whether nothing
    /// changed; `None` if the step exceeds the bounds.
    fn run_step(
        &mut self,
        state: &mut ReplicationState,
        seat: u8,
        node_step: NodeStep,
    ) -> Option<(Vec<u32>, bool)> {
        let at = usize::from(seat);
        let before = state.seats[at];
        let step = self.memory.step(before, node_step);
        let was = self.memory.view(before);
        let is = self.memory.view(step.state);
        if is.term > Term(u64::from(self.bounds.terms)) {
            return None;
        }
        if is.commit < was.commit && !node_step.crashes() {
            let message = format!(
                "the commit index of {} fell from {:?} to {:?}",
                name(seat),
                was.commit,
                is.commit
            );
            state.record_violation(Violation::new("R5", message));
        }
        if is.is_leading && !is.is_elected {
            let message = format!("{} has stepped down, but its log still leads", name(seat));
            state.record_violation(Violation::new("E11", message));
        }
        state.seats[at] = step.state;
        if step.output.facts.iter().any(|fact| self.is_beyond(fact)) {
            return None;
        }
        let votes = self.record_facts(state, seat, &step.output);
        self.forward_reads(state);
        Some((votes, step.state == before && step.output.facts.is_empty()))
    }

    /// Every node forwards a read in every state.
    fn forward_reads(&self, state: &mut ReplicationState) {
        for (seat, node) in state.seats.iter().enumerate() {
            let term = self.memory.view(*node).term;
            state.history.reads_need[seat][term.0 as usize] =
                state.history.last_committed(|by| by > term);
        }
    }

    /// K1: a leader that serves a forwarded read without a probe has all entries that were committed before it began.
    /// Those of the read's own and earlier terms count whenever they were committed, which saves most of the states.
    fn check_reads(&self, state: &ReplicationState) -> Result<(), Violation> {
        for (seat, node) in (0..).zip(&state.seats) {
            for UnprobedRead { sender, term, index } in &self.memory.view(*node).unprobed_reads {
                let of_later_terms =
                    state.history.reads_need[usize::from(*sender)][term.0 as usize];
                let need = of_later_terms.max(state.history.last_committed(|by| by <= *term));
                if index.0 < u64::from(need) {
                    let message = format!(
                        "{} serves a read of {} in {term:?} at {index:?}, but entry {need} is committed",
                        name(seat),
                        name(*sender)
                    );
                    return Err(Violation::new("K1", message));
                }
            }
        }
        Ok(())
    }

    /// Whether a leader started over with a peer more often than the bounds permit.
    fn is_beyond(&self, fact: &Fact) -> bool {
        let Fact::Sent(number) = fact else { return false };
        let NodeMessage::Log(message) = &self.memory.actor().packets.get(*number).message else {
            return false;
        };
        matches!(message, Message::Append { attempt, .. }
            if *attempt > u64::from(self.bounds.attempts))
    }

    fn record_facts(&self, state: &mut ReplicationState, seat: u8, did: &StepResult) -> Vec<u32> {
        let mut votes = Vec::new();
        for fact in &did.facts {
            let noted = match fact {
                Fact::Sent(number) => {
                    let packet = self.memory.actor().packets.get(*number);
                    let term = match &packet.message {
                        NodeMessage::Vote(message) => {
                            votes.push(*number);
                            message.term()
                        }
                        NodeMessage::Log(message) => {
                            state.in_flight.send(*number);
                            message.term()
                        }
                    };
                    state.history.sent_terms(seat, term);
                    Ok(())
                }
                Fact::Elected(term) => state.history.elected(seat, *term),
                Fact::Committed(term, ids) => state.history.committed(seat, *term, ids),
                Fact::Booted(term, commit) => self.booted(state, seat, *term, *commit),
            };
            if let Err(violation) = noted {
                state.record_violation(violation);
            }
        }
        votes
    }

    fn booted(
        &self,
        state: &ReplicationState,
        seat: u8,
        term: Term,
        commit: LogIndex,
    ) -> Result<(), Violation> {
        let sent_terms = state.history.sent_terms[usize::from(seat)];
        if term.0 < u64::from(sent_terms) {
            let message =
                format!("{} had sent t{sent_terms} and restarted in {term:?}", name(seat));
            return Err(Violation::new("E5", message));
        }
        let mark = self.memory.view(state.seats[usize::from(seat)]).disk_commit;
        if commit < mark {
            let message =
                format!("{} restarted with commit {commit:?}; its disk has {mark:?}", name(seat));
            return Err(Violation::new("R5", message));
        }
        Ok(())
    }

    /// Runs a whole election: the candidate campaigns, one voter answers, and both disks sync at
    /// once.
    fn elect(&mut self, state: &mut ReplicationState, candidate: u8, voter: u8) -> Option<()> {
        self.sync(state, candidate)?;
        let campaign = NodeStep::Complete(NodeEvent::Campaign);
        let (mut asked, _) = self.run_step(state, candidate, campaign)?;
        asked.append(&mut self.sync(state, candidate)?);
        self.sync(state, voter)?;
        for number in self.addressed(asked, voter) {
            let receive = NodeStep::Complete(NodeEvent::Receive(number));
            let (mut answers, _) = self.run_step(state, voter, receive)?;
            answers.append(&mut self.sync(state, voter)?);
            for number in self.addressed(answers, candidate) {
                self.run_step(state, candidate, NodeStep::Complete(NodeEvent::Receive(number)))?;
            }
        }
        Some(())
    }

    fn addressed(&self, mut votes: Vec<u32>, to: u8) -> Vec<u32> {
        votes.retain(|number| self.memory.actor().packets.get(*number).to == to);
        votes
    }

    /// Syncs all records of a node.
    fn sync(&mut self, state: &mut ReplicationState, seat: u8) -> Option<Vec<u32>> {
        let mut votes = Vec::new();
        loop {
            let writing = self.memory.view(state.seats[usize::from(seat)]).writing;
            if writing == 0 {
                return Some(votes);
            }
            let sync = NodeStep::Complete(NodeEvent::Sync(writing));
            let (mut sent, _) = self.run_step(state, seat, sync)?;
            votes.append(&mut sent);
        }
    }

    /// R1: two logs that share an entry are equal up to that entry.
    fn logs_match(&self, one: u32, other: u32) -> bool {
        let one = &self.memory.view(one).log;
        let other = &self.memory.view(other).log;
        let shared = one.iter().zip(other).rposition(|(one, other)| one.0 == other.0);
        shared.is_none_or(|last| one[..=last] == other[..=last])
    }
}

impl ReplicationState {
    fn record_violation(&mut self, violation: Violation) {
        self.broken.get_or_insert_with(|| Rc::new(violation));
    }
}

impl History {
    fn sent_terms(&mut self, seat: u8, term: Term) {
        let sent_terms = &mut self.sent_terms[usize::from(seat)];
        *sent_terms = (*sent_terms).max(term.0 as u8);
    }

    fn elected(&mut self, seat: u8, term: Term) -> Result<(), Violation> {
        let leader = &mut self.leaders[(term.0 as usize).min(TERMS_MAX - 1)];
        if *leader != 0 && *leader != seat + 1 {
            let message =
                format!("{} leads {term:?}, which {} led before", name(seat), name(*leader - 1));
            return Err(Violation::new("E1", message));
        }
        *leader = seat + 1;
        Ok(())
    }

    fn committed(&mut self, seat: u8, term: Term, ids: &[LogId]) -> Result<(), Violation> {
        for (at, id) in ids.iter().enumerate() {
            match self.committed.get_mut(at) {
                Some((known, by)) if known == id => *by = (*by).min(term),
                Some((known, _)) => {
                    let message =
                        format!("{} committed {id}; other nodes committed {known}", name(seat));
                    return Err(Violation::new("R3", message));
                }
                None => self.committed.push((*id, term)),
            }
        }
        Ok(())
    }

    /// The index of the last entry that was first committed in a term that `matches`; 0 if there is none.
    fn last_committed(&self, matches: impl Fn(Term) -> bool) -> u8 {
        self.committed.iter().rfind(|(_, by)| matches(*by)).map_or(0, |(id, _)| id.index.0 as u8)
    }

    /// The same history with the nodes permuted by `order`.
    fn permuted(&self, order: &[u8]) -> Self {
        let who = |one_above: u8| match one_above.checked_sub(1) {
            Some(seat) => order[usize::from(seat)] + 1,
            None => 0,
        };
        let mut permuted = Self { leaders: self.leaders.map(who), ..self.clone() };
        for (from, to) in order.iter().enumerate() {
            permuted.sent_terms[usize::from(*to)] = self.sent_terms[from];
            permuted.reads_need[usize::from(*to)] = self.reads_need[from];
        }
        permuted
    }
}

impl SmallWorld for Replication {
    type State = ReplicationState;
    type Action = Act;

    fn initial(&mut self) -> ReplicationState {
        let Bounds { nodes, crashes, leaps, proposals, post, .. } = self.bounds;
        let first = (LogId::new(0, 1), Term::ZERO);
        ReplicationState {
            seats: (0..nodes).map(|seat| self.memory.start(seat)).collect(),
            in_flight: InFlight::new(post),
            left: Budget { crashes, leaps, proposals },
            history: History { committed: vec![first], ..History::default() },
            broken: None,
        }
    }

    fn actions(&mut self, state: &ReplicationState, out: &mut Vec<Act>) {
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
            let view = self.memory.view(state.seats[usize::from(seat)]);
            let writing = view.writing;
            let is_leading = view.is_leading;
            for records in 1..=writing {
                self.add_event(state, seat, NodeEvent::Sync(records), out);
            }
            if is_leading && state.left.proposals > 0 {
                self.add_event(state, seat, NodeEvent::Propose(state.left.proposals), out);
            }
            if state.left.leaps > 0 {
                self.add_event(state, seat, NodeEvent::Stall, out);
            }
            if state.left.crashes > 0 {
                out.extend((0..=writing).map(|kept| Act::To(seat, NodeStep::Crash { kept })));
            }
            for voter in (0..self.bounds.nodes).filter(|voter| *voter != seat) {
                out.push(Act::Elect { candidate: seat, voter });
            }
        }
    }

    fn apply(&mut self, state: &ReplicationState, act: &Act) -> Option<ReplicationState> {
        let mut next = state.clone();
        let (seat, node_step) = match *act {
            Act::Lose(number) => {
                next.in_flight.lose(number);
                return Some(next);
            }
            Act::Elect { candidate, voter } => {
                self.elect(&mut next, candidate, voter)?;
                return Some(next);
            }
            Act::To(seat, node_step) => (seat, node_step),
            Act::Again(seat, number) => (seat, NodeStep::Complete(NodeEvent::Receive(number))),
        };
        if let Some(NodeEvent::Receive(number)) = node_step.event() {
            next.in_flight.deliver(number, matches!(act, Act::Again(..)));
        }
        let (_, is_idle) = self.run_step(&mut next, seat, node_step)?;
        let event = node_step.event();
        // If the passing of time changes nothing, it does not count against the bound.
        next.left.leaps -= u8::from(event.is_some_and(NodeEvent::leaps) && !is_idle);
        next.left.proposals -= u8::from(matches!(event, Some(NodeEvent::Propose(_))));
        next.left.crashes -= u8::from(node_step.crashes());
        Some(next)
    }

    fn check(&self, state: &ReplicationState) -> Result<(), Violation> {
        if let Some(broken) = &state.broken {
            return Err(Violation::clone(broken));
        }
        for (at, one) in state.seats.iter().enumerate() {
            if let Some(other) =
                state.seats[..at].iter().find(|other| !self.logs_match(*one, **other))
            {
                let ids = |node: &u32| -> Vec<LogId> {
                    self.memory.view(*node).log.iter().map(|(id, _)| *id).collect()
                };
                let logs = (ids(one), ids(other));
                return Err(Violation::new("R1", format!("these logs do not match: {logs:?}")));
            }
        }
        let views = || (0..).zip(state.seats.iter().map(|seat| self.memory.view(*seat)));
        for (place, (id, by)) in state.history.committed.iter().enumerate() {
            let copies = views().filter(|(_, view)| view.disk.get(place) == Some(id)).count();
            if copies < majority(state.seats.len()) {
                let message = format!("{id} is committed with only {copies} durable cop(ies)");
                return Err(Violation::new("R4", message));
            }
            for (seat, view) in views() {
                let held = view.log.get(place).map(|(id, _)| id);
                if view.is_leading && view.term > *by && held != Some(id) {
                    let message = format!(
                        "{} leads {:?} without the committed entry {id}",
                        name(seat),
                        view.term
                    );
                    return Err(Violation::new("R2", message));
                }
                if view.commit >= id.index && held != Some(id) {
                    let message =
                        format!("{} committed {held:?}; other nodes committed {id}", name(seat));
                    return Err(Violation::new("R3", message));
                }
            }
        }
        self.check_reads(state)
    }

    fn describe(&self, act: &Act) -> String {
        let packet = |number: u32| {
            let packet = self.memory.actor().packets.get(number);
            let note = match &packet.message {
                NodeMessage::Vote(message) => format!("{message:?}"),
                NodeMessage::Log(message) => format!("{message:?}"),
            };
            format!("{note} from {}", name(packet.from))
        };
        match *act {
            Act::To(seat, node_step) => describe_step(seat, node_step, packet),
            Act::Again(seat, number) => {
                format!("{} receives {}, and a copy stays in flight", name(seat), packet(number))
            }
            Act::Lose(number) => format!("lost: {}", packet(number)),
            Act::Elect { candidate, voter } => {
                format!("{} campaigns, and {} answers", name(candidate), name(voter))
            }
        }
    }

    fn fingerprint(&mut self, state: &ReplicationState) -> u128 {
        let ReplicationState { seats, in_flight, left, history, broken } = state;
        let numbers = |(order, permuted): (&[u8], Permuted<'_>)| {
            let mut hasher = Fingerprint::new();
            (permuted, in_flight.left(), left, history.permuted(order), broken.is_some())
                .hash(&mut hasher);
            hasher.value()
        };
        self.symmetry.canonical(&mut self.memory, seats, in_flight.numbers(), numbers)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use quorate_sim_engine::exhaust::{Limits, explore};

    use super::*;
    use crate::bounds::Scope;

    #[test]
    #[ignore = "slow"]
    fn nodes_with_equal_fingerprints_behave_equally() {
        let small = Bounds::small(Scope::Replication);
        let bounds = Bounds { terms: 1, proposals: 1, leaps: 1, attempts: 0, ..small };
        let mut replication = Replication::new(bounds);
        assert!(explore(&mut replication, Limits::default(), |_| ()).complete);
        let (tried, differs) = replication.memory.verify_fingerprint(|node_step, one, other| {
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
