//! Long polls of remote clients: requests that wait for a change, or for their turn at a lock.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _};
use quorate_dist_state::internal::{LockQueue as _, QueuePlace, TurnStatus};
use quorate_kv::internal::{DEFAULT_CALL, waits_max};
use quorate_kv::{
    Answer, CLAIM, Command, Failure, Found, LockOp, Op, TicketState, UnknownOutcome, WaitCall,
};
use quorate_status::Problem;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use crate::runtime::inner::Inner;
use crate::runtime::link::{Embedded, NodeWatch, poll_leader};

/// The open waits of one client. They end with its connection.
#[derive(Default)]
pub(super) struct OpenWaits {
    tasks: JoinSet<u64>,
    /// Cancels a wait, by the number of its request.
    cancels: BTreeMap<u64, oneshot::Sender<()>>,
}

impl OpenWaits {
    /// Whether the client may not begin another wait. Waits that took all its slots would block its other
    /// requests, and so cost it its locks.
    pub(super) fn is_full(&mut self, inner: &Inner) -> bool {
        while let Some(ended) = self.tasks.try_join_next() {
            // An error means that the runtime is shutting down.
            if let Ok(number) = ended {
                self.cancels.remove(&number);
            }
        }
        let limit = waits_max();
        let is_full = self.cancels.len() >= limit;
        if is_full {
            let text =
                format!("a client has reached the limit of {limit} watches and waits for locks");
            inner.symptoms.incident(Problem::TooManyWaits, &text, Duration::from_secs(60));
        }
        is_full
    }

    /// Runs `wait`, and calls `respond` once: with its result, or early if the request is cancelled.
    pub(super) fn begin(
        &mut self,
        number: u64,
        wait: impl Future<Output = Answer> + Send + 'static,
        respond: impl FnOnce(Answer) + Send + 'static,
    ) {
        let (cancel, cancelled) = oneshot::channel();
        self.cancels.insert(number, cancel);
        self.tasks.spawn(async move {
            respond(tokio::select! {
                biased;
                answer = wait => answer,
                Ok(()) = cancelled => Answer::Unknown(UnknownOutcome::Deadline),
            });
            number
        });
    }

    pub(super) fn cancel(&mut self, number: u64) {
        if let Some(cancel) = self.cancels.remove(&number) {
            // The wait may have ended already.
            let _ = cancel.send(());
        }
    }
}

/// Serves [`ClientRequest::AwaitTurn`](quorate_kv::ClientRequest::AwaitTurn).
pub(super) async fn await_turn(inner: Arc<Inner>, place: QueuePlace, wait: Duration) -> Answer {
    let is_shared = place.call == DEFAULT_CALL;
    let mut abandoned = Abandoned { inner: &inner, place: (!is_shared).then_some(&place) };
    let turn = Embedded::new(&inner).turn(&place, wait).await;
    abandoned.place = None;
    let holds = matches!(turn, Ok(TurnStatus::Holds { .. }));
    found(&inner, Found::Ticket(if holds { TicketState::Holds } else { TicketState::Waits }))
}

/// Serves a [`WaitCall`], and responds after `wait` at the latest.
pub(super) async fn wait_for(inner: Arc<Inner>, call: WaitCall, wait: Duration) -> Answer {
    if inner.config.cluster.witness {
        return match call {
            WaitCall::Watch { prefix, seen } if wait.is_zero() => {
                poll_leader(&inner, prefix, seen).await
            }
            // A witness has no state to wait for, so the client moves on to a node with data.
            _ => Answer::Failed(Failure::NoLeader),
        };
    }
    match call {
        WaitCall::Unused => Answer::Failed(Failure::Unsupported("this call is unused".to_owned())),
        WaitCall::Change { prefix, seen } => match inner.changed(&prefix, seen, wait).await {
            Ok(number) => found(&inner, Found::Changed(number)),
            Err(_) => Answer::Failed(Failure::Stopping),
        },
        WaitCall::Watch { prefix, seen } => {
            let mut watch = NodeWatch::new(inner.clone(), prefix, seen);
            let Some(changes) = watch.next_some(wait).await else {
                return Answer::Failed(Failure::Stopping);
            };
            watch.response(changes)
        }
    }
}

/// If a wait for a turn is dropped, releases its call once the client has had time to continue at another node.
struct Abandoned<'a> {
    inner: &'a Arc<Inner>,
    place: Option<&'a QueuePlace>,
}

impl Drop for Abandoned<'_> {
    fn drop(&mut self) {
        let Some(QueuePlace { name, ticket, call }) = self.place.cloned() else { return };
        let inner = self.inner.clone();
        self.inner.calls.runtime().spawn(async move {
            let state = Embedded::state(&inner).within(RECONNECT_WITHIN);
            time_to_reconnect(inner).await;
            // If this fails, the place expires.
            let op = Op::Lock(LockOp::release(name.into(), ticket, call));
            let _ = state.write(Command { tag: None, op }).await;
        });
    }
}

/// Gives a client time to continue at another node. Only time with a leader counts. After an outage the client may
/// be in a long backoff, so it gets as long as its place lasts anyway.
async fn time_to_reconnect(inner: Arc<Inner>) {
    let began = BootClock.now();
    let mut end = began + RECONNECT_WITHIN;
    while BootClock.now() < end.min(began + OUTAGE_MAX) {
        if inner.published.status().leader.is_none() {
            end = BootClock.now() + CLAIM;
        }
        tokio::time::sleep(RECONNECT_WITHIN / 20).await;
    }
}

fn found(inner: &Inner, found: Found) -> Answer {
    Answer::Found { found, revision: inner.published.status().revision }
}

/// How long a client that lost its connection may need to continue at another node.
const RECONNECT_WITHIN: Duration = Duration::from_secs(2);

/// How long the node remembers the wait of a lost client.
const OUTAGE_MAX: Duration = Duration::from_secs(60);
