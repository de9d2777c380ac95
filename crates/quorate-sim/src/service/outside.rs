//! [`Outside`]: the calls from a simulated service to the outside world.

use std::any::Any;
use std::collections::VecDeque;
use std::fmt;
use std::panic::Location;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use quorate_storage::SimDisk;
use tokio::sync::oneshot;

/// The outside world of all processes, such as a bank or a database. It never crashes.
///
/// Even a partitioned process reaches it, and its clock is always correct. A task that it spawns runs only when a call
/// arrives.
pub struct Outside<S>(pub(super) Arc<Calls<S>>);

impl<S: 'static> Outside<S> {
    /// Runs `act` on the outside world, and returns its result. Inside `act`, `tokio::time::Instant::now()` is the time
    /// at which the call arrives. As with real machines, an `Instant` is meaningless in another process.
    ///
    /// The call is sent when the future is first polled, and both the call and its response take time to travel. Once
    /// sent, a call arrives even if its process crashes or drops the future; only the response is lost then.
    ///
    /// # Cancel safety
    ///
    /// Not cancel safe: after a timeout the call may still take effect.
    #[track_caller]
    pub fn call<R, F>(&self, act: F) -> impl Future<Output = R> + Send + use<S, R, F>
    where
        R: Send + 'static,
        F: FnOnce(&mut S) -> R + Send + 'static,
    {
        let calls = Arc::clone(&self.0);
        let place = Location::caller();
        async move {
            let (answer, answered) = oneshot::channel();
            let act = move |outside: &mut dyn Any| -> Answer {
                let result = act(typed(outside));
                // If the caller is gone, its answer is lost.
                Box::new(move || drop(answer.send(result)))
            };
            let _waiting = calls.send(Call { place, act: Box::new(act) });
            match answered.await {
                Ok(result) => result,
                // The run has ended.
                Err(_) => std::future::pending().await,
            }
        }
    }
}

impl<S> Outside<S> {
    /// Runs `act` on the outside world without any latency, as soon as all tasks of this process are waiting. No real
    /// program can do this. Use it for conditions about the processes themselves, such as "no two of them work at the
    /// same time". Inside `act`, `tokio::time::Instant::now()` is on the same clock as in [`call`](Self::call).
    pub fn tell(&self, act: impl FnOnce(&mut S) + Send + 'static) {
        self.0.told.lock().unwrap_or_else(PoisonError::into_inner).push_back(Box::new(act));
    }
}

/// A call on its way to the outside world.
pub(super) struct Call {
    /// Where the service makes the call.
    pub(super) place: &'static Location<'static>,
    pub(super) act: Act,
}

type Act = Box<dyn FnOnce(&mut dyn Any) -> Answer + Send>;

/// A message of [`Outside::tell`].
type Told<S> = Box<dyn FnOnce(&mut S) + Send>;

/// The answer to a call. The process runs it to receive the result.
pub(super) type Answer = Box<dyn FnOnce() + Send>;

/// The calls of one process.
pub(super) struct Calls<S> {
    sent: Mutex<Vec<Call>>,
    told: Mutex<VecDeque<Told<S>>>,
    /// How many tasks of the process wait for an answer.
    waiting: AtomicUsize,
    /// The disk of a pod, until the simulator has taken note of it.
    mounted: Mutex<Option<SimDisk>>,
}

impl<S> Calls<S> {
    pub(super) const fn new() -> Self {
        Self {
            sent: Mutex::new(Vec::new()),
            told: Mutex::new(VecDeque::new()),
            waiting: AtomicUsize::new(0),
            mounted: Mutex::new(None),
        }
    }

    pub(super) fn mount(&self, disk: SimDisk) {
        *self.mounted.lock().unwrap_or_else(PoisonError::into_inner) = Some(disk);
    }

    fn send(&self, call: Call) -> Waiting<'_> {
        self.sent.lock().unwrap_or_else(PoisonError::into_inner).push(call);
        self.waiting.fetch_add(1, Ordering::Relaxed);
        Waiting(&self.waiting)
    }
}

/// The simulator's side of [`Calls`].
pub(super) trait Outbox: fmt::Debug {
    /// Removes the calls sent since the last time.
    fn take(&self) -> Vec<Call>;

    /// Delivers the next message of [`Outside::tell`] to `outside`, if there is one.
    fn tell(&self, outside: &mut dyn Any);

    /// Whether there is a message of [`Outside::tell`].
    fn has_told(&self) -> bool;

    /// The disk that the process has begun to use since the last time.
    fn take_mounted(&self) -> Option<SimDisk>;

    /// Whether a task waits for a response.
    fn is_waiting(&self) -> bool;
}

impl<S: 'static> Outbox for Calls<S> {
    fn take(&self) -> Vec<Call> {
        std::mem::take(&mut self.sent.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn tell(&self, outside: &mut dyn Any) {
        let told = self.told.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
        if let Some(act) = told {
            act(typed(outside));
        }
    }

    fn has_told(&self) -> bool {
        !self.told.lock().unwrap_or_else(PoisonError::into_inner).is_empty()
    }

    fn take_mounted(&self) -> Option<SimDisk> {
        self.mounted.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    fn is_waiting(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }
}

fn typed<S: 'static>(outside: &mut dyn Any) -> &mut S {
    outside.downcast_mut().expect("a simulation has one type of outside world")
}

/// Counts a task as waiting until it has its answer or gives up.
struct Waiting<'a>(&'a AtomicUsize);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl<S> Clone for Outside<S> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<S> fmt::Debug for Outside<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outside").finish_non_exhaustive()
    }
}

impl<S> fmt::Debug for Calls<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Calls").field("waiting", &self.waiting).finish_non_exhaustive()
    }
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call").field("place", &self.place).finish_non_exhaustive()
    }
}
