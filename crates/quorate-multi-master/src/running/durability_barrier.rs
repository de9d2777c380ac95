//! [`Outlet`]: holds messages and responses back until the changes before them are durable.

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_core::{NodeId, PersistBarrier, Token};
use quorate_tokio::internal::{Listeners, Requests};
use tokio::sync::oneshot;

use crate::io::{RequestId, WriteError};
use crate::lww_cell::Conflict;

/// The outcome of a write.
type WriteResult = Result<(), WriteError>;

/// Sends a message to a master. A message that cannot be sent is dropped.
pub(super) type SendMessage = Box<dyn Fn(&NodeId, Bytes) + Send + Sync>;

/// An effect that waits until the changes before it are durable.
pub(super) enum Effect {
    Send(NodeId, Bytes),
    Answer(RequestId, WriteResult),
    Conflict(Conflict),
}

/// The master's loop adds effects, and the storage thread releases them.
pub(super) struct Outlet {
    barrier: Mutex<PersistBarrier<Effect>>,
    send: SendMessage,
    pub(super) replies: Requests<RequestId, oneshot::Sender<WriteResult>>,
    pub(super) conflicts: Listeners<Conflict>,
}

impl Outlet {
    pub(super) fn new(send: SendMessage) -> Self {
        Self {
            barrier: Mutex::new(PersistBarrier::new(Token(0))),
            send,
            replies: Requests::default(),
            conflicts: Listeners::new(CONFLICTS_MAX),
        }
    }

    /// Makes later effects wait for the change `token`.
    pub(super) fn depend_on(&self, token: Token) {
        self.barrier.lock().depend_on(token);
    }

    pub(super) fn push(&self, effect: Effect) {
        self.barrier.lock().push(effect, |effect| self.perform(effect));
    }

    /// The changes up to `token` are durable.
    pub(super) fn release(&self, token: Token) {
        self.barrier.lock().release(token, |effect| self.perform(effect));
    }

    /// The change that the oldest effect waits for.
    pub(super) fn waits_for(&self) -> Option<Token> {
        self.barrier.lock().waiting().next().map(|(token, _)| token)
    }

    fn perform(&self, effect: Effect) {
        match effect {
            Effect::Send(to, bytes) => (self.send)(&to, bytes),
            Effect::Answer(id, outcome) => {
                if let Some(waiting) = self.replies.remove(id) {
                    // An error means that the caller no longer waits.
                    let _ = waiting.send(outcome);
                }
            }
            Effect::Conflict(conflict) => self.conflicts.send(conflict),
        }
    }

    /// Drops all waiting requests and listeners.
    pub(super) fn close(&self) {
        self.replies.close();
        self.conflicts.close();
    }
}

/// How many conflicts a listener may lag behind.
const CONFLICTS_MAX: usize = 1_024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_waiting_change_stays_until_the_disk_has_it() {
        let outlet = Outlet::new(Box::new(|_, _| {}));
        assert_eq!(outlet.waits_for(), None);
        for change in [1, 2] {
            outlet.depend_on(Token(change));
            outlet.push(Effect::Answer(RequestId(change), Ok(())));
            assert_eq!(outlet.waits_for(), Some(Token(1)));
        }
        outlet.release(Token(1));
        assert_eq!(outlet.waits_for(), Some(Token(2)));
        outlet.release(Token(2));
        assert_eq!(outlet.waits_for(), None);
    }
}
