//! [`Elected`]: the election as the leadership of a log.

use quorate_core::{Ballot, CurrentTerm, Instant, NodeId, Outbox, Term};
use quorate_election::{Event, Input, Message, Output, Role, Voter};
use quorate_replication::{
    Input as LogInput, Leadership, LeadershipTask, Output as LogOutput, Replicator,
};

/// The leadership of the node that wins an election.
#[derive(Debug)]
pub struct Elected(
    /// The voter of this node.
    pub Voter,
);

impl Leadership for Elected {
    type Input = Input;
    type Output = Output;
    type Message = Message;
    type News = Event;
    /// The node that the leader transfers its leadership to.
    type Nomination = NodeId;

    fn current_term(&self) -> &CurrentTerm {
        self.0.current_term()
    }

    fn leader(&self) -> Option<&NodeId> {
        self.0.leader()
    }

    fn is_leading(&self, log: &Replicator) -> bool {
        self.0.role() == Role::Leader && log.is_leading()
    }

    fn step(&mut self, now: Instant, input: Input, log: &Replicator, out: &mut Outbox<Output>) {
        // The voter would refuse a second transfer, and the log would take that for the end of the first.
        if matches!(input, Input::TransferLeadership { .. }) && self.0.transfer_target().is_some() {
            return;
        }
        self.0.step(now, input, log.log(), out);
    }

    fn wake(&mut self, now: Instant, log: &Replicator, out: &mut Outbox<Output>) {
        self.0.wake(now, log.log(), out);
    }

    fn deadline(&self, _: &Replicator) -> Option<Instant> {
        self.0.deadline()
    }

    fn term_seen(term: Term, from: NodeId) -> Input {
        Input::TermSeen { term, from }
    }

    fn persisted(ballot: Ballot) -> Input {
        Input::Persisted(ballot)
    }

    fn heard(output: LogOutput) -> Option<Input> {
        match output {
            LogOutput::LeaderHeard { leader, term } => Some(Input::LeaderHeard { leader, term }),
            LogOutput::PeerHeard { peer } => Some(Input::PeerHeard { peer }),
            LogOutput::CaughtUp { peer } => Some(Input::CaughtUp { peer }),
            LogOutput::Removed => Some(Input::Resign),
            _ => None,
        }
    }

    /// Requests are answered, and later terms accepted, from any disk. Votes count only from the disk that
    /// the configuration names.
    fn received(from: NodeId, message: Message, counts: bool) -> Option<Input> {
        Some(if counts || !message.is_answer() {
            Input::Received { from, message }
        } else {
            Input::TermSeen { term: message.term(), from }
        })
    }

    fn nominated(to: NodeId) -> Input {
        Input::TransferLeadership { to }
    }

    fn task(output: Output) -> LeadershipTask<Message, Event> {
        let event = match output {
            Output::Persist(ballot) => return LeadershipTask::Persist(ballot),
            Output::Send { to, message, overtakes } => {
                return LeadershipTask::Send { to, message, overtakes };
            }
            Output::Elected(proof) => return LeadershipTask::Lead(proof),
            Output::Event(event) => event,
        };
        let log = match &event {
            Event::BecameFollower { .. } => Some(LogInput::StepDown),
            Event::TransferStarted { to } => Some(LogInput::TransferLeadership { to: to.clone() }),
            Event::TransferFailed { .. } => Some(LogInput::CancelTransfer),
            Event::BecameLeader { .. }
            | Event::BecameCandidate { .. }
            | Event::QuorumLost
            | Event::QuorumRegained
            | Event::TransferCompleted { .. } => None,
        };
        LeadershipTask::Tell { log, news: Some(event) }
    }
}
