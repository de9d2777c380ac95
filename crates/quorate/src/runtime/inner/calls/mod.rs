//! [`Calls`]: the requests to the node's loop. Each is answered by its deadline.

mod direct_reads;
mod operation_stats;
mod responses;

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::Clock as _;
use quorate_kv::{Answer, Failure, Request, UnknownOutcome};
use quorate_machine::{NodeInput, RequestId};
use quorate_tokio::internal::DurationHistogram;
use quorate_tokio::{BootClock, WithPermit};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Sleep;

use self::direct_reads::DirectReads;
use self::operation_stats::{Operation, OperationCounts};

pub use self::operation_stats::{OperationKindStats, OperationStats};
pub(crate) use self::responses::{Caller, Ready, Responses};

/// The queue of the node's loop, and the callers that wait for answers.
pub(crate) struct Calls {
    inputs: mpsc::Sender<WithPermit<NodeInput>>,
    callers: Mutex<BTreeMap<RequestId, Caller>>,
    next: AtomicU64,

    operations: OperationCounts,
    direct: DirectReads,
    /// The node's runtime, for callers outside of any runtime.
    runtime: Handle,
}

impl Calls {
    pub(crate) fn new(inputs: mpsc::Sender<WithPermit<NodeInput>>, runtime: Handle) -> Self {
        Self {
            inputs,
            callers: Mutex::default(),
            next: AtomicU64::new(1),

            operations: OperationCounts::default(),
            direct: DirectReads::default(),
            runtime,
        }
    }

    /// The queue of the loop.
    pub(crate) const fn inputs(&self) -> &mpsc::Sender<WithPermit<NodeInput>> {
        &self.inputs
    }

    /// A number that this process uses once.
    pub(crate) fn number(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    /// Sends a request to the node. Answered shortly after `wait` at the latest.
    pub(crate) async fn request(&self, request: Request, wait: Duration) -> Answer {
        let mut operation = self.operations.open(Operation::begin(&request, BootClock.now()));
        let answer = self.send_request(request, wait).await;
        operation.end(&answer);
        answer
    }

    /// As [`request`](Self::request), for requests of the node itself: the statistics do not count them.
    pub(crate) async fn send_request(&self, request: Request, wait: Duration) -> Answer {
        let mutates = request.mutates();
        let id = RequestId(self.number());
        let deadline = BootClock.now() + wait;
        let (answer, answered) = oneshot::channel();
        self.callers.lock().insert(id, Caller::Handle(answer));
        // If the caller gives up, this removes its entry from `callers`.
        let _guard = CallerGuard { calls: self, id };
        // The node answers by the deadline, unless it stalls.
        let mut late = pin!(self.sleep(wait.saturating_add(STALL_MAX)));
        let room = tokio::select! {
            biased;
            room = self.inputs.reserve() => room,
            () = &mut late => return Answer::Failed(Failure::Overloaded),
        };
        let Ok(room) = room else { return Answer::Failed(Failure::Stopping) };
        room.send(NodeInput::Request { id, deadline, request }.into());
        let (outcome, failure) = tokio::select! {
            biased;
            answer = answered => match answer {
                Ok(answer) => return answer,
                Err(_) => (UnknownOutcome::Stopping, Failure::Stopping),
            },
            () = late => (UnknownOutcome::Deadline, Failure::Overloaded),
        };
        if mutates { Answer::Unknown(outcome) } else { Answer::Failed(failure) }
    }

    /// Sends a request for `caller`, which gets the answer elsewhere. This waits while the node's queue is full.
    pub(crate) async fn send_for(
        &self,
        request: Request,
        wait: Duration,
        caller: impl FnOnce(Operation) -> Caller,
    ) {
        let now = BootClock.now();
        let id = RequestId(self.number());
        let deadline = now + wait;
        self.callers.lock().insert(id, caller(Operation::begin(&request, now)));
        let request = NodeInput::Request { id, deadline, request };
        if self.inputs.send(request.into()).await.is_err() {
            self.answer(id, Answer::Failed(Failure::Stopping));
        }
    }

    /// Passes the node's answer to the caller of `id`, if it still waits.
    pub(crate) fn answer(&self, id: RequestId, answer: Answer) {
        let caller = self.callers.lock().remove(&id);
        if let Some(caller) = caller {
            if let Caller::Client { operation, .. } = &caller {
                self.operations.end(*operation, &answer, BootClock.now());
            }
            caller.answer(answer);
        }
    }

    /// Ends all calls, because the node has stopped.
    pub(crate) fn end(&self) {
        self.direct.end();
        self.callers.lock().clear();
    }

    pub(crate) fn stats(&self) -> OperationStats {
        self.operations.stats()
    }

    pub(crate) fn durations(&self) -> [(&'static str, DurationHistogram); 2] {
        self.operations.durations()
    }

    /// Sleeps for a caller, which may be outside of any runtime.
    pub(crate) fn sleep(&self, wait: Duration) -> Sleep {
        // Prefer the caller's runtime: its timers work even if the node's runtime stalls.
        let _inside = Handle::try_current().is_err().then(|| self.runtime.enter());
        tokio::time::sleep(wait)
    }

    pub(crate) const fn direct_reads(&self) -> &DirectReads {
        &self.direct
    }

    /// The node's runtime, for callers outside of any runtime.
    pub(crate) const fn runtime(&self) -> &Handle {
        &self.runtime
    }
}

/// How much later than its deadline a call may end: longer than a turn of a healthy node's loop.
const STALL_MAX: Duration = Duration::from_millis(100);

/// Removes a caller that has given up.
struct CallerGuard<'a> {
    calls: &'a Calls,
    id: RequestId,
}

impl Drop for CallerGuard<'_> {
    fn drop(&mut self) {
        self.calls.callers.lock().remove(&self.id);
    }
}
