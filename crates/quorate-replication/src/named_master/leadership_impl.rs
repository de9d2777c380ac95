//! [`Mastership`] as the [`Leadership`] of a log.

use quorate_core::{Ballot, CurrentTerm, Instant, MasterNomination, NodeId, Outbox, Term};

use super::io::{MastershipInput, MastershipOutput};
use super::mastership::Mastership;
use super::message::MastershipMessage;
use crate::consensus::leadership::{Leadership, LeadershipTask};
use crate::io::{Input, Output};
use crate::replicator::Replicator;

impl Leadership for Mastership {
    type Input = MastershipInput;
    type Output = MastershipOutput;
    type Message = MastershipMessage;
    type News = std::convert::Infallible;
    type Nomination = MasterNomination;

    fn current_term(&self) -> &CurrentTerm {
        self.current_term()
    }

    fn leader(&self) -> Option<&NodeId> {
        self.leader()
    }

    fn is_leading(&self, log: &Replicator) -> bool {
        self.leads(log)
    }

    fn step(
        &mut self,
        now: Instant,
        input: MastershipInput,
        log: &Replicator,
        out: &mut Outbox<MastershipOutput>,
    ) {
        self.step(now, input, log, out);
    }

    fn wake(&mut self, now: Instant, log: &Replicator, out: &mut Outbox<MastershipOutput>) {
        self.wake(now, log, out);
    }

    fn deadline(&self, log: &Replicator) -> Option<Instant> {
        self.deadline(log)
    }

    fn term_seen(term: Term, _: NodeId) -> MastershipInput {
        MastershipInput::TermSeen(term)
    }

    fn persisted(ballot: Ballot) -> MastershipInput {
        MastershipInput::Persisted(ballot)
    }

    fn heard(output: Output) -> Option<MastershipInput> {
        match output {
            Output::LeaderHeard { leader, term } => {
                Some(MastershipInput::LeaderHeard { leader, term })
            }
            Output::CaughtUp { peer } => Some(MastershipInput::CaughtUp { peer }),
            // The master is named, so the health of peers does not matter. A removed leader has
            // stepped down already.
            _ => None,
        }
    }

    fn received(from: NodeId, message: MastershipMessage, counts: bool) -> Option<MastershipInput> {
        (counts || !message.is_promise()).then_some(MastershipInput::Received { from, message })
    }

    fn nominated(wish: MasterNomination) -> MastershipInput {
        MastershipInput::Named(wish)
    }

    fn task(output: MastershipOutput) -> LeadershipTask<MastershipMessage, Self::News> {
        let log = match output {
            MastershipOutput::Persist(ballot) => return LeadershipTask::Persist(ballot),
            MastershipOutput::Send { to, message, overtakes } => {
                return LeadershipTask::Send { to, message, overtakes };
            }
            MastershipOutput::Elected(proof) => return LeadershipTask::Lead(proof),
            MastershipOutput::TransferLeadership { to } => Input::TransferLeadership { to },
            MastershipOutput::CancelTransfer => Input::CancelTransfer,
        };
        LeadershipTask::Tell { log: Some(log), news: None }
    }
}
