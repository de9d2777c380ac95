//! Reads on the caller's thread.
//!
//! The node's loop publishes a view of its state after each step, and withdraws it before the next. A read of the view is
//! therefore the same as a request that the loop handles at that moment. And since nobody shares the state while it
//! changes, writes don't have to copy any of it. The loop never waits for a reader, whose thread may be descheduled. A reader
//! that comes during a step waits for the next view, which is cheaper than a request to the loop.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{Clock as _, Instant};
use quorate_kv::{Answer, Found, KeyDeadlines, Query, ReadLevel, Request, Revision};
use quorate_machine::internal::{ReadView, read_view};
use quorate_machine::{NodeInput, NodeMachine, RequestId};
use quorate_tokio::internal::ViewSlots;
use quorate_tokio::{BootClock, Ended};
use tokio::sync::Notify;

use super::{Caller, Calls, Operation};

#[derive(Debug, Default)]
pub(crate) struct DirectReads {
    view: ViewSlots<ReadView>,
    /// Only a hint. A follower is often behind the leader's revision, so it forwards whole reads instead.
    leads: AtomicBool,
    /// The last revision at which no key had a deadline.
    no_deadlines_at: AtomicU64,
    /// Whether the loop is in a step. If so, `step_ended` is notified at its end.
    is_stepping: AtomicBool,
    step_ended: Notify,
    /// How many steps the loop has begun.
    steps: AtomicU64,
    /// The newest request for a read index, and `steps` at its creation. Until the next step the loop has not taken it,
    /// so any read that has begun by then can share it.
    next_round: Mutex<Option<(u64, Arc<Round>)>>,
}

/// A revision that includes every write acknowledged before the round; `None` if the round has failed.
type Round = Ended<Option<Revision>>;

impl DirectReads {
    /// Must be called before the machine changes.
    pub(crate) fn withdraw(&self) {
        self.is_stepping.store(true, Ordering::SeqCst);
        self.view.withdraw();
        self.steps.fetch_add(1, Ordering::SeqCst);
    }

    pub(crate) fn publish(&self, machine: &NodeMachine) {
        let view = read_view(machine);
        self.leads.store(view.is_some() && machine.replicator().is_leading(), Ordering::Relaxed);
        if let Some(view) = view {
            let store = machine.store();
            if store.key_deadlines().and_then(KeyDeadlines::earliest).is_none() {
                self.no_deadlines_at.store(store.revision().0, Ordering::Relaxed);
            }
            self.view.publish(view);
        }
        self.end_step();
    }

    /// Withdraws the view permanently, because the node has stopped.
    pub(super) fn end(&self) {
        self.withdraw();
        self.end_step();
    }

    fn end_step(&self) {
        self.is_stepping.store(false, Ordering::SeqCst);
        self.step_ended.notify_waiters();
    }

    /// Returns once the loop's current step, if there is one, has ended.
    async fn after_step(&self) {
        let ended = self.step_ended.notified();
        if self.is_stepping.load(Ordering::SeqCst) {
            ended.await;
        }
    }

    fn read(&self, query: &Query, level: ReadLevel) -> Option<(Found, Revision)> {
        self.view.read(|view| view.read(query, level, || BootClock.now()))?
    }

    /// Reads a state that includes `seen`, unless the key has a deadline.
    fn read_permanent(&self, query: &Query, seen: Revision) -> Option<(Found, Revision)> {
        self.view.read(|view| {
            if view.may_expire(query) {
                return None;
            }
            view.read(query, ReadLevel::Session { seen }, || BootClock.now())
        })?
    }

    /// Only a hint, which saves a useless round.
    fn may_expire(&self, query: &Query) -> bool {
        self.view.read(|view| view.may_expire(query)) == Some(true)
    }
}

impl Calls {
    /// Serves a read from the view if it can, and otherwise sends it to the node's loop.
    pub(crate) async fn read(&self, query: Query, level: ReadLevel, wait: Duration) -> Answer {
        // A loop of reads that never wait must still let other tasks run.
        tokio::task::coop::consume_budget().await;
        if let Some((found, revision)) = self.direct.read(&query, level) {
            self.operations.count_read();
            return Answer::Found { found, revision };
        }
        let began = BootClock.now();
        let mut operation = self.operations.open(Operation::read(began));
        // Boxed, so that the future of a direct read stays small.
        let answer = Box::pin(self.read_slowly(query, level, began, wait)).await;
        operation.end(&answer);
        answer
    }

    async fn read_slowly(
        &self,
        query: Query,
        mut level: ReadLevel,
        began: Instant,
        wait: Duration,
    ) -> Answer {
        let end = began + wait;
        let is_get = matches!(query, Query::Get { .. });
        if is_get
            && level == ReadLevel::Linearizable
            && !self.direct.may_expire(&query)
            && let Some(seen) = self.read_index(wait).await
        {
            // Unlike a linearizable read, a session read would return an overdue key.
            let read = || self.direct.read_permanent(&query, seen);
            if seen.0 <= self.direct.no_deadlines_at.load(Ordering::Relaxed) {
                level = ReadLevel::Session { seen };
            } else if let Some((found, revision)) = self.read_next_view(read, end).await {
                return Answer::Found { found, revision };
            }
        }
        let read = || self.direct.read(&query, level);
        if is_get
            && !matches!(level, ReadLevel::Linearizable | ReadLevel::Dirty)
            && let Some((found, revision)) = self.read_next_view(read, end).await
        {
            return Answer::Found { found, revision };
        }
        self.send_request(Request::Read { query, level }, end.since(BootClock.now())).await
    }

    /// A revision that includes every write acknowledged before the call; `None` unless this node leads.
    async fn read_index(&self, wait: Duration) -> Option<Revision> {
        if !self.direct.leads.load(Ordering::Relaxed) {
            return None;
        }
        let round = self.round(wait);
        let seen = tokio::select! {
            biased;
            seen = round.wait() => seen,
            () = self.sleep(wait) => None,
        };
        // A node that was deposed meanwhile may take long to reach the revision of the new leader.
        if self.direct.leads.load(Ordering::Relaxed) { seen } else { None }
    }

    /// Reads the current view or, during a step, the next one.
    async fn read_next_view(
        &self,
        read: impl Fn() -> Option<(Found, Revision)> + Send,
        end: Instant,
    ) -> Option<(Found, Revision)> {
        if let Some(found) = read() {
            return Some(found);
        }
        tokio::select! {
            biased;
            () = self.direct.after_step() => read(),
            () = self.sleep(end.since(BootClock.now())) => None,
        }
    }

    fn round(&self, wait: Duration) -> Arc<Round> {
        let mut next = self.direct.next_round.lock();
        let steps = self.direct.steps.load(Ordering::SeqCst);
        if let Some((created_at, round)) = &*next
            && *created_at == steps
            && !round.is_set()
        {
            return round.clone();
        }
        let round = Arc::<Round>::default();
        *next = Some((steps, round.clone()));
        drop(next);
        let id = RequestId(self.number());
        let deadline = BootClock.now() + wait;
        self.callers.lock().insert(id, Caller::Round(RoundReply(round.clone())));
        let request = Request::Read { query: Query::Revision, level: ReadLevel::Linearizable };
        if self.inputs.try_send(NodeInput::Request { id, deadline, request }.into()).is_err() {
            self.callers.lock().remove(&id);
        }
        round
    }
}

/// Fails its round if it is dropped without an answer.
#[derive(Debug)]
pub(crate) struct RoundReply(Arc<Round>);

impl RoundReply {
    pub(super) fn send(self, answer: &Answer) {
        self.0.set(answer.revision());
    }
}

impl Drop for RoundReply {
    fn drop(&mut self) {
        self.0.set(None);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    /// Its quorum may have answered before the later read began.
    #[tokio::test]
    async fn a_read_does_not_share_a_round_that_the_loop_may_have_taken() {
        let (inputs, queue) = tokio::sync::mpsc::channel(2);
        let calls = Calls::new(inputs, tokio::runtime::Handle::current());
        let [first, second] = [(); 2].map(|()| calls.round(Duration::MAX));
        assert!(Arc::ptr_eq(&first, &second) && queue.len() == 1);
        calls.direct.withdraw();
        assert!(!Arc::ptr_eq(&first, &calls.round(Duration::MAX)) && queue.len() == 2);
        calls.direct.withdraw();
        assert_eq!(calls.round(Duration::MAX).wait().await, None, "the queue is full");
        calls.end();
        assert_eq!(first.wait().await, None);
    }

    #[tokio::test]
    async fn a_read_during_a_step_goes_to_the_loop_only_if_the_step_publishes_no_view() {
        let (inputs, queue) = tokio::sync::mpsc::channel(2);
        let calls = Calls::new(inputs, tokio::runtime::Handle::current());
        let mut context = Context::from_waker(Waker::noop());
        calls.direct.withdraw();
        let query = Query::Get { key: "key".into() };
        let mut read = pin!(calls.read(query, ReadLevel::Local, Duration::from_secs(3_600)));
        assert!(read.as_mut().poll(&mut context).is_pending());
        assert_eq!(queue.len(), 0);
        calls.end();
        assert!(read.as_mut().poll(&mut context).is_pending());
        assert_eq!(queue.len(), 1);
    }
}
