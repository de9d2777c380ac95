//! [`Lane`]: ordered, gap-free delivery of messages between two masters, over any transport.

use quorate_core::mutant;

use crate::message::{Body, Message, Ticket};
use crate::version_vector::Actor;

/// The messages to one peer and from it.
///
/// The receiver issues a ticket. The sender puts it on its messages and numbers them. After a lost message or a new
/// connection the receiver issues another ticket, and the sender starts over.
#[derive(Debug)]
pub(crate) struct Lane {
    /// The ticket for messages from the peer.
    issued: Ticket,
    /// The number of the next message from the peer.
    received: u64,
    /// The ticket for messages to the peer; `None` until the peer has issued one.
    granted: Option<Ticket>,
    /// The number of the next message to the peer.
    sent: u64,
}

/// The result of an arriving message.
#[derive(Debug)]
pub(crate) enum Arrival {
    /// The next message from the peer.
    Next(Body),
    /// A message of an earlier lane, or a duplicate.
    Leftover,
    /// The lane from the peer must restart: a message was lost, or the peer uses another ticket.
    Broken,
    /// The peer has issued a ticket.
    Opened {
        /// Whether the lane to the peer restarts.
        is_new: bool,
        /// Whether the peer knows the ticket that this master has issued.
        knows_ours: bool,
    },
}

impl Lane {
    pub(crate) const fn new(me: Actor) -> Self {
        Self { issued: Ticket { receiver: me, count: 0 }, received: 0, granted: None, sent: 0 }
    }

    /// Rejects all messages that the peer has sent so far. `count` must never have been used before.
    pub(crate) const fn restart(&mut self, count: u64) {
        self.issued.count = count;
        self.received = 0;
    }

    pub(crate) const fn open(&self) -> Message {
        Message::Open { ticket: self.issued, known: self.granted }
    }

    /// Whether the peer accepts messages.
    pub(crate) const fn is_open(&self) -> bool {
        self.granted.is_some()
    }

    /// Whether a message of the current lane has arrived.
    pub(crate) const fn has_begun(&self) -> bool {
        self.received > 0
    }

    /// Numbers a message to the peer; `None` until the peer accepts messages.
    pub(crate) fn send(&mut self, body: Body) -> Option<Message> {
        let ticket = self.granted?;
        let number = self.sent;
        self.sent += 1;
        Some(Message::Numbered { ticket, number, body })
    }

    /// Classifies a message from the peer.
    pub(crate) fn receive(&mut self, message: Message) -> Arrival {
        match message {
            Message::Open { ticket, known } => {
                let is_new = self.granted != Some(ticket);
                if is_new {
                    self.granted = Some(ticket);
                    self.sent = 0;
                }
                Arrival::Opened { is_new, knows_ours: known == Some(self.issued) }
            }
            Message::Numbered { ticket, number, body } => {
                if ticket != self.issued {
                    if mutant!("merged-leftovers-accepted") {
                        return Arrival::Next(body);
                    }
                    // The peer may have received an old `Open` and restarted that lane.
                    let is_replaced = number == 0 && self.has_begun();
                    return if is_replaced { Arrival::Broken } else { Arrival::Leftover };
                }
                if number == self.received {
                    self.received += 1;
                    return Arrival::Next(body);
                }
                if number < self.received { Arrival::Leftover } else { Arrival::Broken }
            }
        }
    }
}
