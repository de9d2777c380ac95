//! Serves network clients on the cluster port.

mod long_polls;

use std::sync::Arc;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _};
use quorate_dist_state::internal::QueuePlace;
use quorate_kv::{Answer, ClientCall, ClientRequest, Failure, NodeMessage, ReadLevel, Request};
use quorate_tokio::{ClientGone, ClientStream};

use self::long_polls::{OpenWaits, await_turn, wait_for};
use crate::runtime::inner::{Caller, Inner, Ready, Responses};

/// Serves a client until it disconnects, breaks the protocol, or the node has stopped.
pub(crate) async fn serve(inner: Arc<Inner>, mut client: Box<ClientStream>) {
    let responses = Arc::new(Responses::new(client.memory()));
    // Protocol errors are counted where they are found.
    let _: Result<(), ClientGone> = exchange_messages(&inner, &mut client, &responses).await;
}

async fn exchange_messages(
    inner: &Arc<Inner>,
    client: &mut ClientStream,
    responses: &Arc<Responses>,
) -> Result<(), ClientGone> {
    let mut stopped = inner.stop.ended().subscribe();
    let mut batch = Vec::new();
    let mut waits = OpenWaits::default();
    loop {
        // Check this first: a node that has stopped has produced all its responses by then.
        let is_over = stopped.borrow_and_update().is_some();
        while let Some((message, bytes)) = client.next_message()? {
            let wait = |millis: u32| Duration::from_millis(millis.into()).min(WAIT_MAX);
            let refused = match message {
                ClientRequest::Ask { number, wait_ms, call: ClientCall::Wait(call) } => {
                    let waiting = wait_for(Arc::clone(inner), call, wait(wait_ms));
                    begin_wait(inner, responses, &mut waits, RequestHead { number, bytes }, waiting)
                }
                ClientRequest::AwaitTurn { number, wait_ms, name, ticket, call } => {
                    let place = QueuePlace { name, ticket, call };
                    let waiting = await_turn(Arc::clone(inner), place, wait(wait_ms));
                    begin_wait(inner, responses, &mut waits, RequestHead { number, bytes }, waiting)
                }
                ClientRequest::Ask { number, wait_ms, call } => {
                    ask(
                        inner,
                        client,
                        responses,
                        RequestHead { number, bytes },
                        call,
                        wait(wait_ms),
                    )
                    .await?
                }
                ClientRequest::Cancel { number } => {
                    waits.cancel(number);
                    None
                }
                ClientRequest::Ping => {
                    let pong =
                        NodeMessage::Pong { serves: inner.published.serves(BootClock.now()) };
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
        let mut answers = 0;
        let mut held = 0;
        for Ready { number, answer, bytes } in batch.drain(..) {
            answers += 1;
            held += bytes;
            if put(client, number, answer)? > BATCH_BYTES {
                client.flush().await?;
                responses.release(answers, held);
                answers = 0;
                held = 0;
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
            () = responses.ready() => {}
            arrived = client.arrived() => arrived?,
            // An error means that the node is gone.
            changed = stopped.changed() => changed.map_err(|_| ClientGone)?,
        }
    }
}

fn put(client: &mut ClientStream, number: u64, answer: Answer) -> Result<usize, ClientGone> {
    let message = NodeMessage::Answer { number, answer };
    let put = client.put(&message).or_else(|error| {
        // One oversized response must not fail the other calls of the client.
        let NodeMessage::Answer { answer, .. } = &message else { return Err(error) };
        let answer = answer.instead(true).ok_or(error)?;
        client.put(&NodeMessage::Answer { number, answer })
    });
    put.map_err(|error| {
        tracing::error!(%error, "could not encode a response to a client");
        ClientGone
    })
}

/// The client's number for a request, and the size of the request.
struct RequestHead {
    number: u64,
    bytes: usize,
}

/// The number of a request that was refused at once, and the reason.
type Refused = Option<(u64, Failure)>;

/// Runs a request that waits for other clients.
fn begin_wait(
    inner: &Inner,
    responses: &Arc<Responses>,
    waits: &mut OpenWaits,
    RequestHead { number, bytes }: RequestHead,
    waiting: impl Future<Output = Answer> + Send + 'static,
) -> Refused {
    if waits.is_full(inner) || !responses.reserve(bytes) {
        return Some((number, Failure::Overloaded));
    }
    let responses = Arc::clone(responses);
    waits.begin(number, waiting, move |answer| responses.answer(number, answer, bytes));
    None
}

/// Passes a request to the node, which puts its response into `responses`.
async fn ask(
    inner: &Arc<Inner>,
    client: &ClientStream,
    responses: &Arc<Responses>,
    RequestHead { number, bytes }: RequestHead,
    call: ClientCall,
    wait: Duration,
) -> Result<Refused, ClientGone> {
    let failed = |failure| Ok(Some((number, failure)));
    let Some(request) = call.into_request(inner.current_config.consistency()) else {
        return Err(client.count_violation("client_forbidden"));
    };
    let needs_leader = match &request {
        Request::Read { level, .. } => matches!(level, ReadLevel::Linearizable | ReadLevel::Lease),
        _ => true,
    };
    if needs_leader && !inner.published.serves(BootClock.now()) {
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

/// The longest wait for one request.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// The encoded responses are flushed once they exceed this size.
const BATCH_BYTES: usize = 1 << 20;

/// The capacity that an idle connection keeps; there may be many of them.
const KEEP_ANSWERS: usize = 64;
