//! [`Start`] and [`MachineEvent`]: the arguments and events that a simulated machine gets.

use quorate_core::{Entry, Instant, Payload, Recovered};

use crate::seat::Seat;

/// The arguments with which a machine starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Start {
    /// The seat of this node.
    pub me: Seat,
    /// The number of nodes.
    pub nodes: u8,
    /// How many processes ran on this node before.
    pub life: u32,
    /// The seed for the machine's random numbers.
    pub seed: u64,
    /// The time on the node's local clock.
    pub now: Instant,
    /// The records in the journal: see [`super::Actions::persist`].
    pub recovered: Recovered,
}

impl Start {
    /// The bytes that an earlier process saved last with [`super::Actions::save`].
    #[must_use]
    pub fn saved(&self) -> Option<&[u8]> {
        let kept = self.recovered.snapshot.as_ref().map(|snapshot| &*snapshot.state);
        match self.recovered.entries.last() {
            Some(Entry { payload: Payload::Command(bytes), .. }) => Some(bytes),
            _ => kept,
        }
    }

    /// The seats of all other nodes.
    pub fn peers(&self) -> impl Iterator<Item = Seat> + use<> {
        let me = self.me;
        (0..self.nodes).map(Seat).filter(move |seat| *seat != me)
    }
}

/// An event for a machine, other than the passing of time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MachineEvent<'a> {
    /// A message from a peer. It may be late, duplicated or out of order.
    Message {
        /// The sender.
        from: Seat,
        /// The message.
        bytes: &'a [u8],
    },
    /// The stream to a peer is established. Messages can be sent on it from now on.
    Connected(Seat),
    /// The stream to a peer is lost.
    Lost(Seat),
    /// The first `records` records that this process persisted or saved are durable.
    Persisted {
        /// The number of durable records.
        records: u64,
    },
    /// The process is asked to shut down. It is stopped 200 ms later.
    Stopping,
    /// A client request.
    Asked {
        /// Identifies the request; the answer needs it.
        id: u64,
        /// The request. The machine decides the meaning of each number.
        number: u32,
    },
}
