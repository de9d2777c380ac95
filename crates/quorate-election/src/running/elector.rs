//! Combines an election without a log with automatic leadership transfer and a persist barrier.

use quorate_core::{
    Ballot, Configuration, Instant, Machine, NodeId, Outbox, PersistBarrier, Rng, Term, Token,
};

use crate::config::Config;
use crate::message::Message;
use crate::standalone::StandaloneElection;
use crate::transfer_policy::{LeaderHealth, TransferPolicy};
use crate::voter_io::{Event, Input, Output, Role};

/// One voter of a fixed set of voters.
pub(super) struct Elector {
    me: NodeId,
    config: Config,
    election: StandaloneElection,
    health: LeaderHealth,
    /// The other voters and their priorities.
    others: Vec<(NodeId, u8)>,
    policy: TransferPolicy,
    /// Whether the transfer in progress was started by `policy`.
    is_automatic: bool,
    /// When a leader next checks for a better voter.
    check_at: Instant,
    /// Messages that wait until their ballot is durable.
    barrier: PersistBarrier<(NodeId, Message)>,
    token: Token,
}

pub(super) enum ElectorInput {
    Election(Input),
    /// This ballot and every earlier ballot are durable.
    Persisted(Token, Ballot),
}

pub(super) enum Effect {
    Persist(Token, Ballot),
    Send(NodeId, Message),
    Notify(Event),
}

impl Elector {
    pub(super) fn new(
        me: NodeId,
        config: Config,
        voters: Configuration,
        ballot: Ballot,
        rng: Rng,
        now: Instant,
    ) -> Self {
        let priority = voters.member(&me).map_or(config.priority, |member| member.priority);
        let others = voters.members.iter().filter(|(id, _)| **id != me);
        let others = others.map(|(id, member)| (id.clone(), member.priority)).collect();
        Self {
            election: StandaloneElection::new(me.clone(), config.clone(), voters, ballot, rng, now)
                .skipping_stalls(now),
            me,
            config,
            health: LeaderHealth { priority, unfit: false },
            others,
            policy: TransferPolicy::default(),
            is_automatic: false,
            check_at: now,
            barrier: PersistBarrier::new(Token::default()),
            token: Token::default(),
        }
    }

    /// The leader and its term, as far as this node knows.
    pub(super) fn leader(&self) -> Option<(NodeId, Term)> {
        let voter = self.election.voter();
        let leader = if self.leads() { Some(&self.me) } else { voter.leader() };
        Some((leader?.clone(), voter.term()))
    }

    pub(super) fn leads(&self) -> bool {
        self.election.voter().role() == Role::Leader
    }

    /// Transfers leadership to the reachable voter of the highest priority before this node stops.
    /// Returns whether a transfer is in progress.
    pub(super) fn transfer_before_stop(&mut self, now: Instant, out: &mut Outbox<Effect>) -> bool {
        let best = self.transfer_candidates().into_iter().max_by_key(|(_, priority)| *priority);
        if let Some((to, _)) = best {
            self.step(now, Input::TransferLeadership { to }, out);
        }
        self.election.voter().transfer_target().is_some()
    }

    fn transfer_candidates(&self) -> Vec<(NodeId, u8)> {
        let voter = self.election.voter();
        let may_lead = |(id, priority): &&(NodeId, u8)| *priority > 0 && voter.hears(id);
        self.others.iter().filter(may_lead).cloned().collect()
    }

    fn step(&mut self, now: Instant, input: Input, out: &mut Outbox<Effect>) {
        let mut outputs = Outbox::new();
        self.election.handle(now, input, &mut outputs);
        self.process_outputs(now, outputs, out);
    }

    fn process_outputs(
        &mut self,
        now: Instant,
        mut outputs: Outbox<Output>,
        out: &mut Outbox<Effect>,
    ) {
        for output in outputs.drain() {
            match output {
                Output::Persist(ballot) => {
                    self.token = Token(self.token.0 + 1);
                    self.barrier.depend_on(self.token);
                    out.push(Effect::Persist(self.token, ballot));
                }
                Output::Send { to, message, overtakes: true } => {
                    out.push(Effect::Send(to, message));
                }
                Output::Send { to, message, .. } => {
                    self.barrier
                        .push((to, message), |(to, message)| out.push(Effect::Send(to, message)));
                }
                Output::Elected(_) => {
                    self.policy.begin(now, &self.config);
                    self.check_at = now + self.config.heartbeat;
                }
                Output::Event(event) => {
                    let failed = matches!(event, Event::TransferFailed { .. });
                    let is_over = failed || matches!(event, Event::TransferCompleted { .. });
                    // If another transfer is in progress, the refused one changes nothing.
                    if is_over && self.election.voter().transfer_target().is_none() {
                        let was_automatic = std::mem::take(&mut self.is_automatic);
                        if was_automatic && failed {
                            self.policy.failed(now, &self.config);
                        }
                    }
                    out.push(Effect::Notify(event));
                }
            }
        }
    }
}

impl Machine for Elector {
    type Input = ElectorInput;
    type Output = Effect;

    fn handle(&mut self, now: Instant, input: ElectorInput, out: &mut Outbox<Effect>) {
        match input {
            ElectorInput::Election(input) => self.step(now, input, out),
            ElectorInput::Persisted(token, ballot) => {
                self.barrier.release(token, |(to, message)| out.push(Effect::Send(to, message)));
                self.step(now, Input::Persisted(ballot), out);
            }
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<Effect>) {
        let mut outputs = Outbox::new();
        self.election.wake(now, &mut outputs);
        self.process_outputs(now, outputs, out);
        if !self.leads() || now < self.check_at {
            return;
        }
        self.check_at = now + self.config.heartbeat;
        if self.election.voter().transfer_target().is_none()
            && let Some(to) = self.policy.choose_target(
                now,
                &self.config,
                self.health,
                &self.transfer_candidates(),
            )
        {
            self.is_automatic = true;
            self.step(now, Input::TransferLeadership { to }, out);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        let check_at = self.leads().then_some(self.check_at);
        self.election.deadline().into_iter().chain(check_at).min()
    }
}
