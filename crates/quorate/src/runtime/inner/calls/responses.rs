//! Where responses go: to a caller in this process, or into the bounded queue of a remote client.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_kv::{Answer, Failure, Found, Item, KeyChange, Reply, Watched};
use quorate_tokio::ClientMemory;
use tokio::sync::{Notify, oneshot};

use super::direct_reads::RoundReply;
use super::operation_stats::Operation;

/// The sender of a request, to which the answer goes.
#[derive(Debug)]
pub(crate) enum Caller {
    /// A call within this process.
    Handle(oneshot::Sender<Answer>),
    /// The linearizable reads of this process that share one read index.
    Round(RoundReply),
    /// A client of the cluster port.
    Client {
        responses: Arc<Responses>,
        /// The client's number of the request.
        number: u64,
        /// The memory that the request takes of the clients' budget.
        bytes: usize,
        operation: Operation,
    },
}

impl Caller {
    pub(crate) fn answer(self, answer: Answer) {
        match self {
            // An error means that the caller has gone.
            Self::Handle(waiting) => drop(waiting.send(answer)),
            Self::Round(round) => round.send(&answer),
            Self::Client { responses, number, bytes, .. } => {
                responses.answer(number, answer, bytes);
            }
        }
    }
}

/// The open requests of one client, and its answers that were not sent yet.
#[derive(Debug)]
pub(crate) struct Responses {
    answers: Mutex<Vec<Ready>>,
    ready: Notify,
    /// The number of open requests and unsent answers.
    open: AtomicUsize,
    /// The memory that they take of the budget.
    held: AtomicUsize,
    memory: Arc<ClientMemory>,
}

#[derive(Debug)]
pub(crate) struct Ready {
    pub(crate) number: u64,
    pub(crate) answer: Answer,
    pub(crate) bytes: usize,
}

impl Responses {
    pub(crate) fn new(memory: Arc<ClientMemory>) -> Self {
        Self {
            answers: Mutex::default(),
            ready: Notify::new(),
            open: AtomicUsize::new(0),
            held: AtomicUsize::new(0),
            memory,
        }
    }

    /// Reserves memory for a request of size `bytes`; `false` if there is none.
    pub(crate) fn reserve(&self, bytes: usize) -> bool {
        if self.open.load(Ordering::Relaxed) >= OPEN_MAX || !self.memory.take(bytes) {
            return false;
        }
        self.held.fetch_add(bytes, Ordering::Relaxed);
        self.open.fetch_add(1, Ordering::Relaxed);
        true
    }

    /// Takes the node's answer to a request of `reserved` bytes.
    pub(crate) fn answer(&self, number: u64, answer: Answer, reserved: usize) {
        let more = weight(&answer).saturating_sub(reserved);
        if self.memory.take(more) {
            return self.push(Ready { number, answer, bytes: reserved + more }, more);
        }
        if matches!(answer, Answer::Found { .. }) {
            // A read changed nothing, so the client can repeat it.
            let answer = Answer::Failed(Failure::Overloaded);
            return self.push(Ready { number, answer, bytes: reserved }, 0);
        }
        self.memory.take_anyway(more);
        self.push(Ready { number, answer, bytes: reserved + more }, more);
    }

    fn push(&self, ready: Ready, more: usize) {
        self.held.fetch_add(more, Ordering::Relaxed);
        let mut answers = self.answers.lock();
        answers.push(ready);
        if answers.len() == 1 {
            self.ready.notify_one();
        }
    }

    /// Returns when a response is ready to be sent.
    pub(crate) async fn ready(&self) {
        self.ready.notified().await;
    }

    pub(crate) fn take_answers(&self, batch: &mut Vec<Ready>) {
        std::mem::swap(&mut *self.answers.lock(), batch);
    }

    /// Releases the memory of answers that were sent.
    pub(crate) fn release(&self, answers: usize, bytes: usize) {
        self.memory.give_back(bytes);
        self.held.fetch_sub(bytes, Ordering::Relaxed);
        self.open.fetch_sub(answers, Ordering::Relaxed);
    }
}

impl Drop for Responses {
    fn drop(&mut self) {
        self.memory.give_back(self.held.load(Ordering::Relaxed));
    }
}

/// The memory that an answer takes while it waits. Counts only the parts that clients control.
fn weight(answer: &Answer) -> usize {
    let item = |item: &Item| item.value.len();
    match answer {
        Answer::Found { found: Found::Item(found), .. } => found.as_ref().map_or(0, item),
        Answer::Found { found: Found::Page { items, .. }, .. } => {
            items.iter().map(|(key, found)| key.len() + item(found) + ITEM_BYTES).sum()
        }
        Answer::Found { found: Found::Listed { items, .. }, .. } => {
            items.iter().map(|listed| listed.key.len() + item(&listed.item) + ITEM_BYTES).sum()
        }
        Answer::Found { found: Found::Watched { changes, .. }, .. } => {
            changes.iter().map(|change| watched(change) + ITEM_BYTES).sum()
        }
        Answer::Written { reply: Reply::Swapped { current: Some(found), .. }, .. } => item(found),
        _ => 0,
    }
}

fn watched(change: &Watched) -> usize {
    match change {
        Watched::Changed(KeyChange { key, value, .. }) => {
            key.len() + value.as_ref().map_or(0, Bytes::len)
        }
        _ => 0,
    }
}

/// How many open requests and unread answers one client may have.
const OPEN_MAX: usize = 1_024;

/// The size of an item in a page, without key and value.
const ITEM_BYTES: usize = 128;

#[cfg(test)]
mod tests {
    use quorate_kv::Revision;

    use super::*;

    fn found(bytes: usize) -> Answer {
        let value = vec![0; bytes].into();
        let create_revision = Revision(1);
        let mod_revision = Revision(1);
        let item = Item { value, create_revision, mod_revision, version: 1 };
        Answer::Found { found: Found::Item(Some(item)), revision: Revision(1) }
    }

    #[test]
    fn open_requests_and_unread_answers_per_client_are_limited() {
        let responses = Responses::new(Arc::new(ClientMemory::new(1 << 20)));
        assert!((0..OPEN_MAX).all(|_| responses.reserve(10)));
        assert!(!responses.reserve(10));
        // An unread answer takes the place of its request.
        responses.answer(1, found(1), 10);
        assert!(!responses.reserve(10));
        responses.release(1, 10);
        assert!(responses.reserve(10));
    }

    #[test]
    fn unread_answers_share_one_memory_budget() {
        let memory = Arc::new(ClientMemory::new(1_000));
        let responses = Responses::new(Arc::clone(&memory));
        assert!(responses.reserve(100) && responses.reserve(100) && !responses.reserve(900));
        responses.answer(1, found(800), 100);
        responses.answer(2, found(800), 100);
        let mut answers = Vec::new();
        responses.take_answers(&mut answers);
        let second = &answers[1].answer;
        assert!(matches!(second, Answer::Failed(Failure::Overloaded)), "{second:?}");
        assert!(!memory.take(101) && memory.take(100));
        drop(responses);
        assert!(memory.take(900), "all that a client held is given back with it");
    }
}
