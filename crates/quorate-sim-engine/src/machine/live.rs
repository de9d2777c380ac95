//! [`LiveNodes`]: what the invariant checks can see after a step.

use bytes::Bytes;

use crate::seat::{Seat, SeatSet};

/// The running nodes and the latest client answers, after a step of one node.
#[derive(Debug)]
pub struct LiveNodes<'a, M> {
    pub(super) machines: &'a [Option<M>],
    pub(super) among: SeatSet,
    pub(super) stepped: Option<Seat>,
    pub(super) time: u64,
    pub(super) answers: &'a [ClientAnswer],
}

impl<'a, M> LiveNodes<'a, M> {
    /// The machines with their seats.
    pub fn iter(&self) -> impl Iterator<Item = (Seat, &'a M)> + use<'a, M> {
        let among = self.among;
        let seats = (0..).map(Seat).zip(self.machines);
        seats.filter_map(move |(seat, machine)| {
            let machine = machine.as_ref()?;
            among.contains(seat).then_some((seat, machine))
        })
    }

    /// The machine on `seat`, if it runs.
    #[must_use]
    pub fn get(&self, seat: Seat) -> Option<&'a M> {
        self.iter().find(|(known, _)| *known == seat).map(|(_, machine)| machine)
    }

    /// The node that took the step; `None` in the calm phase.
    #[must_use]
    pub const fn stepped(&self) -> Option<Seat> {
        self.stepped
    }

    /// Simulated time in nanoseconds since the start of the run.
    #[must_use]
    pub const fn time(&self) -> u64 {
        self.time
    }

    /// The client answers since the previous step of any node.
    #[must_use]
    pub const fn answers(&self) -> &'a [ClientAnswer] {
        self.answers
    }
}

/// An answer that reached its client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientAnswer {
    /// The node that was asked.
    pub seat: Seat,
    /// The request.
    pub number: u32,
    /// The answer.
    pub answer: Bytes,
    /// When the request was sent, in nanoseconds of simulated time.
    pub asked_at: u64,
    /// When the answer arrived, in nanoseconds of simulated time.
    pub at: u64,
}
