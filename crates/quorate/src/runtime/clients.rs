//! Serves network clients on the cluster port.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_core::Clock as _;
use quorate_dist_state::running::QueuePlace;
use quorate_dist_state::{ClientRequest, Item, KeyChange, Reply, Watched};
use quorate_tokio::{ClientGone, ClientMemory, ClientStream};
use tokio::sync::{Notify, oneshot};

use super::client_waits::{Waits, await_turn, wait_for};
use super::node::Inner;
use super::operations::Operation;
use crate::{Answer, ClientCall, Failure, Found, NodeMessage, ReadLevel, Request};

/// Serves a client until it disconnects, breaks the protocol, or the node has stopped.
pub(super) async fn serve(inner: Arc<Inner>, mut client: Box<ClientStream>) {
    let responses = Arc::new(Responses::new(client.memory()));
    // Protocol errors are counted where they are found.
    let _: Result<(), ClientGone> = talk(&inner, &mut client, &responses).await;
}

async fn talk(
    inner: &Arc<Inner>,
    client: &mut ClientStream,
    responses: &Arc<Responses>,
) -> Result<(), ClientGone> {
    let mut stopped = inner.stopped.subscribe();
    let mut batch = Vec::new();
    let mut waits = Waits::default();
    loop {
        // Check this first: a node that has stopped has given all its answers by then.
        let is_over = stopped.borrow_and_update().is_some();
        while let Some((message, bytes)) = client.next_message()? {
            let wait = |millis: u32| Duration::from_millis(millis.into()).min(WAIT_MAX);
            let refused = match message {
                ClientRequest::Ask { number, wait_ms, call: ClientCall::Wait(call) } => {
                    let waiting = wait_for(Arc::clone(inner), call, wait(wait_ms));
                    begin_wait(responses, &mut waits, (number, bytes), waiting)
                }
                ClientRequest::AwaitTurn { number, wait_ms, name, ticket, call } => {
                    let place = QueuePlace { name, ticket, call };
                    let waiting = await_turn(Arc::clone(inner), place, wait(wait_ms));
                    begin_wait(responses, &mut waits, (number, bytes), waiting)
                }
                ClientRequest::Ask { number, wait_ms, call } => {
                    ask(inner, client, responses, (number, bytes), call, wait(wait_ms)).await?
                }
                ClientRequest::Cancel { number } => {
                    waits.cancel(number);
                    None
                }
                ClientRequest::Ping => {
                    let pong = NodeMessage::Pong { serves: inner.serves(inner.clock.now()) };
                    client.put(&pong).map_err(|_| ClientGone)?;
                    None
                }
                _ => return Err(client.count_violation("client_forbidden")),
            };
            if let Some((number, failure)) = refused {
                put(client, number, Answer::Failed(failure))?;
            }
        }
        responses.take_answers(&mut batch);
        let (mut answers, mut held) = (0, 0);
        for Ready { number, answer, bytes } in batch.drain(..) {
            (answers, held) = (answers + 1, held + bytes);
            if put(client, number, answer)? > BATCH_BYTES {
                client.flush().await?;
                responses.release(answers, held);
                (answers, held) = (0, 0);
            }
        }
        batch.shrink_to(KEEP_ANSWERS);
        client.flush().await?;
        responses.release(answers, held);
        if is_over {
            return Ok(());
        }
        tokio::select! {
            biased;
            () = responses.ready.notified() => {}
            arrived = client.arrived() => arrived?,
            // An error means that the node is gone.
            changed = stopped.changed() => changed.map_err(|_| ClientGone)?,
        }
    }
}

fn put(client: &mut ClientStream, number: u64, answer: Answer) -> Result<usize, ClientGone> {
    let message = NodeMessage::Answer { number, answer };
    let put = client.put(&message).or_else(|error| {
        // One answer that is too large must not end the other calls of the client.
        let NodeMessage::Answer { answer, .. } = &message else { return Err(error) };
        let answer = answer.instead(true).ok_or(error)?;
        client.put(&NodeMessage::Answer { number, answer })
    });
    put.map_err(|error| {
        tracing::error!(%error, "could not encode an answer to a client");
        ClientGone
    })
}

/// The number of a request that was refused at once, and the reason.
type Refused = Option<(u64, Failure)>;

/// Runs a request of so many `bytes` that waits for other clients.
fn begin_wait(
    responses: &Arc<Responses>,
    waits: &mut Waits,
    (number, bytes): (u64, usize),
    waiting: impl Future<Output = Answer> + Send + 'static,
) -> Refused {
    if waits.is_full() || !responses.reserve(bytes) {
        return Some((number, Failure::Overloaded));
    }
    let responses = Arc::clone(responses);
    waits.begin(number, waiting, move |answer| responses.answer(number, answer, bytes));
    None
}

/// Passes a request of so many `bytes` to the node, which answers into `responses`.
async fn ask(
    inner: &Arc<Inner>,
    client: &ClientStream,
    responses: &Arc<Responses>,
    (number, bytes): (u64, usize),
    call: ClientCall,
    wait: Duration,
) -> Result<Refused, ClientGone> {
    let failed = |failure| Ok(Some((number, failure)));
    let Some(request) = call.into_request(inner.config.replication.consistency) else {
        return Err(client.count_violation("client_forbidden"));
    };
    let needs_leader = match &request {
        Request::Read { level, .. } => matches!(level, ReadLevel::Linearizable | ReadLevel::Lease),
        _ => true,
    };
    if needs_leader && !inner.serves(inner.clock.now()) {
        // Another node may know a leader, so do not let the client wait here.
        return failed(Failure::NoLeader);
    }
    if !responses.reserve(bytes) {
        return failed(Failure::Overloaded);
    }
    let responses = Arc::clone(responses);
    let caller = |operation| Caller::Client { responses, number, bytes, operation };
    // No further request is read while the node's queue is full.
    inner.calls.send_for(request, wait, caller).await;
    Ok(None)
}

/// The sender of a request, to which the answer goes.
#[derive(Debug)]
pub(super) enum Caller {
    /// A call within this process.
    Handle(oneshot::Sender<Answer>),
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
    pub(super) fn answer(self, answer: Answer) {
        match self {
            // An error means that the caller has gone.
            Self::Handle(waiting) => drop(waiting.send(answer)),
            Self::Client { responses, number, bytes, .. } => {
                responses.answer(number, answer, bytes);
            }
        }
    }
}

/// The open requests of one client, and its answers that were not sent yet.
#[derive(Debug)]
pub(super) struct Responses {
    answers: Mutex<Vec<Ready>>,
    ready: Notify,
    /// The number of open requests and unsent answers.
    open: AtomicUsize,
    /// The memory that they take of the budget.
    held: AtomicUsize,
    memory: Arc<ClientMemory>,
}

#[derive(Debug)]
struct Ready {
    number: u64,
    answer: Answer,
    bytes: usize,
}

impl Responses {
    fn new(memory: Arc<ClientMemory>) -> Self {
        Self {
            answers: Mutex::default(),
            ready: Notify::new(),
            open: AtomicUsize::new(0),
            held: AtomicUsize::new(0),
            memory,
        }
    }

    /// Reserves memory for a request of so many `bytes`; `false` if there is none.
    fn reserve(&self, bytes: usize) -> bool {
        if self.open.load(Ordering::Relaxed) >= OPEN_MAX || !self.memory.take(bytes) {
            return false;
        }
        self.held.fetch_add(bytes, Ordering::Relaxed);
        self.open.fetch_add(1, Ordering::Relaxed);
        true
    }

    /// Takes the node's answer to a request of `reserved` bytes.
    fn answer(&self, number: u64, answer: Answer, reserved: usize) {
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

    fn take_answers(&self, batch: &mut Vec<Ready>) {
        std::mem::swap(&mut *self.answers.lock(), batch);
    }

    /// Releases the memory of answers that were sent.
    fn release(&self, answers: usize, bytes: usize) {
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

/// The longest wait for one request.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Answers are sent when so many bytes are encoded.
const BATCH_BYTES: usize = 1 << 20;

/// The size of an item in a page, without key and value.
const ITEM_BYTES: usize = 128;

/// The capacity that an idle connection keeps; there may be many of them.
const KEEP_ANSWERS: usize = 64;

#[cfg(test)]
mod tests {
    use quorate_dist_state::Revision;

    use super::*;

    fn found(bytes: usize) -> Answer {
        let value = vec![0; bytes].into();
        let (create_revision, mod_revision) = (Revision(1), Revision(1));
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
