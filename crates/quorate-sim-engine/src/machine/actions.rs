//! [`Actions`]: the actions that a machine requests from the engine.

use bytes::Bytes;
use quorate_core::Record;

use crate::effects::Copies;
use crate::seat::Seat;

/// Collects the actions of a machine: send, persist, reply.
#[derive(Debug, Default)]
pub struct Actions {
    pub(super) items: Vec<Action>,
}

/// An action that may have to wait until earlier records are durable.
#[derive(Debug)]
pub(super) enum Action {
    Send { to: To, copies: Copies, bytes: Bytes },
    Overtake { to: Seat, bytes: Bytes },
    Datagram { to: Seat, bytes: Bytes },
    Persist(Box<Record>),
    Save(Bytes),
    Reply { id: u64, answer: Bytes },
}

/// The recipients.
#[derive(Debug, Clone, Copy)]
pub(super) enum To {
    One(Seat),
    All,
}

impl Actions {
    /// Sends a message on the stream to a peer, if it is connected. Faults may duplicate the
    /// message.
    pub fn send(&mut self, to: Seat, bytes: impl AsRef<[u8]>) {
        self.items.push(Action::Send { to: To::One(to), copies: Copies::Any, bytes: copy(bytes) });
    }

    /// Sends a message to all other nodes.
    pub fn send_all(&mut self, bytes: impl AsRef<[u8]>) {
        self.items.push(Action::Send { to: To::All, copies: Copies::Any, bytes: copy(bytes) });
    }

    /// As [`Self::send`], but the message arrives at most once.
    pub fn send_once(&mut self, to: Seat, bytes: impl AsRef<[u8]>) {
        self.items.push(Action::Send {
            to: To::One(to),
            copies: Copies::AtMostOnce,
            bytes: copy(bytes),
        });
    }

    /// As [`Self::send`], but without waiting until earlier records are durable.
    pub fn send_now(&mut self, to: Seat, bytes: impl AsRef<[u8]>) {
        self.items.push(Action::Overtake { to, bytes: copy(bytes) });
    }

    /// Sends a datagram. It needs no stream and may be lost.
    pub fn datagram(&mut self, to: Seat, bytes: impl AsRef<[u8]>) {
        self.items.push(Action::Datagram { to, bytes: copy(bytes) });
    }

    /// Makes `bytes` durable in place of the previously saved bytes. After a restart they are in
    /// [`super::Start::saved`]. Do not combine this with [`Self::persist`].
    pub fn save(&mut self, bytes: impl AsRef<[u8]>) {
        self.items.push(Action::Save(copy(bytes)));
    }

    /// Appends a record to the journal. After a restart it is in [`super::Start::recovered`].
    pub fn persist(&mut self, record: Record) {
        self.items.push(Action::Persist(Box::new(record)));
    }

    /// Answers the client request `id`.
    pub fn reply(&mut self, id: u64, answer: impl AsRef<[u8]>) {
        self.items.push(Action::Reply { id, answer: copy(answer) });
    }
}

fn copy(bytes: impl AsRef<[u8]>) -> Bytes {
    Bytes::copy_from_slice(bytes.as_ref())
}
