//! [`Member`]: the machine that the driver runs, which can get its first configuration after it has started.

use quorate_core::{Configuration, Instant, Machine, Outbox, RawStateMachine};
use quorate_tokio::WithPermit;

use crate::consensus::leadership::Leadership;
use crate::replicated::Replicated;
use crate::replicated::io::{ReplicatedInput, ReplicatedOutput};

pub(super) struct Member<S, L: Leadership>(pub(super) Replicated<S, L>);

pub(super) enum MemberInput<L: Leadership> {
    /// An event, with its share of the transport's memory.
    Event(WithPermit<ReplicatedInput<L::Nomination, L::Message>>),
    /// The cluster is new, and has these members.
    Bootstrap(Configuration),
}

impl<L: Leadership> From<ReplicatedInput<L::Nomination, L::Message>> for MemberInput<L> {
    fn from(event: ReplicatedInput<L::Nomination, L::Message>) -> Self {
        Self::Event(event.into())
    }
}

impl<S: RawStateMachine, L: Leadership> Machine for Member<S, L> {
    type Input = MemberInput<L>;
    type Output = ReplicatedOutput<L::Message>;

    fn handle(&mut self, now: Instant, input: Self::Input, out: &mut Outbox<Self::Output>) {
        match input {
            MemberInput::Event(event) => self.0.handle(now, event.release(), out),
            MemberInput::Bootstrap(members) => {
                self.0.bootstrap(now, members, out);
            }
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<Self::Output>) {
        self.0.wake(now, out);
    }

    fn deadline(&self) -> Option<Instant> {
        self.0.deadline()
    }
}
