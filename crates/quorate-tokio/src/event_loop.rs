//! The event loop that runs a state machine: inputs, deadlines, outputs.

use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_core::{BootClock, Clock, Instant, Machine, Outbox};
use tokio::sync::mpsc;

use crate::timers::DeadlineTimer;
use crate::transport::MemoryPermit;

/// Executes the outputs of a machine. It must never block. Slow work goes to a thread or a task,
/// and its result comes back as an input.
///
/// Every closure `FnMut(Instant, M::Output) -> Result<(), E>` implements this trait.
pub trait Perform<M: Machine> {
    /// An error that stops the node.
    type Error;

    /// Executes one output. Outputs arrive in order.
    ///
    /// # Errors
    ///
    /// An error ends the loop. The remaining outputs are dropped.
    fn perform(&mut self, now: Instant, output: M::Output) -> Result<(), Self::Error>;

    /// Called before the machine changes in an iteration.
    fn stepping(&mut self) {}

    /// Called when the machine has stopped changing in an iteration, before its outputs are executed.
    fn stepped(&mut self, machine: &M) {
        let _ = machine;
    }

    /// Called after each iteration, when all its outputs were executed. Use it to publish the
    /// status of the machine.
    ///
    /// # Errors
    ///
    /// An error ends the loop.
    fn turned(&mut self, now: Instant, machine: &M) -> Result<(), Self::Error> {
        let _ = (now, machine);
        Ok(())
    }
}

impl<M, F, E> Perform<M> for F
where
    M: Machine,
    F: FnMut(Instant, M::Output) -> Result<(), E>,
{
    type Error = E;

    fn perform(&mut self, now: Instant, output: M::Output) -> Result<(), E> {
        self(now, output)
    }
}

/// Why [`drive`] returned without an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DriveEnd {
    /// The shutdown signal arrived.
    Shutdown,
    /// All senders of inputs were dropped.
    InputsClosed,
}

/// When the loop last ran, for the liveness probe `/livez`. Clones share the same value.
#[derive(Clone, Default)]
pub struct Pulse(Arc<AtomicU64>);

impl Pulse {
    /// Creates a pulse for a loop that has not started.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The start of the last iteration; [`Instant::ZERO`] before the first.
    ///
    /// An idle loop runs at least once per [`IDLE_MAX`].
    #[must_use]
    pub fn last_turned(&self) -> Instant {
        Instant::from_nanos(self.0.load(Ordering::Relaxed))
    }

    fn beat(&self, now: Instant) {
        self.0.store(now.as_nanos(), Ordering::Relaxed);
    }
}

impl fmt::Debug for Pulse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Pulse").field(&self.last_turned()).finish()
    }
}

/// The longest wait of a loop without inputs and deadlines, so that its [`Pulse`] advances.
pub const IDLE_MAX: Duration = Duration::from_secs(1);

/// Adds waiting inputs to `batch`, up to [`BATCH`] in total.
fn take_waiting<I>(inputs: &mut mpsc::Receiver<I>, batch: &mut Vec<I>) {
    while batch.len() < BATCH
        && let Ok(input) = inputs.try_recv()
    {
        batch.push(input);
    }
}

/// The largest number of inputs per iteration. Their outputs form one batch for the disk, and a
/// larger batch would delay the first of them.
const BATCH: usize = 512;

/// An input together with its share of the transport's receive memory. The share is released when
/// the machine takes the input. This bounds the memory of inputs that wait for a busy loop.
#[derive(Debug)]
pub struct WithPermit<I> {
    input: I,
    _room: MemoryPermit,
}

impl<I> WithPermit<I> {
    /// Combines `input` with the permit `room` that arrived with it.
    #[must_use]
    pub const fn new(input: I, room: MemoryPermit) -> Self {
        Self { input, _room: room }
    }

    /// Returns the input and releases its memory share.
    #[must_use]
    pub fn release(self) -> I {
        self.input
    }
}

impl<I> From<I> for WithPermit<I> {
    /// An input that uses no receive memory.
    fn from(input: I) -> Self {
        Self::new(input, MemoryPermit::default())
    }
}

/// Runs `machine` until `shutdown` is ready, all senders of inputs are gone, or an output fails.
///
/// Each iteration takes the waiting inputs, at most 512, and wakes the machine. Then it applies the
/// inputs, and wakes the machine again if a deadline is due; machines flush their batches there.
/// Finally it executes the outputs in order. `shutdown` takes effect between two iterations. To let
/// the machine send last messages, give it an input for that first.
///
/// # Errors
///
/// The first error of `perform`.
///
/// # Cancel safety
///
/// Not safe: inputs that were received but not applied are lost. Use `shutdown` instead.
pub async fn drive<M: Machine, P: Perform<M>, I: Into<M::Input>>(
    machine: &mut M,
    clock: &impl Clock,
    inputs: &mut mpsc::Receiver<I>,
    perform: &mut P,
    pulse: &Pulse,
    shutdown: impl Future<Output = ()>,
) -> Result<DriveEnd, P::Error> {
    let mut shutdown = std::pin::pin!(shutdown);
    let mut batch = Vec::with_capacity(BATCH);
    let mut out = Outbox::new();
    let mut timer = DeadlineTimer::new();
    let mut now = clock.now();
    loop {
        let idle = now + IDLE_MAX;
        let due = machine.deadline().map_or(idle, |deadline| deadline.min(idle));
        tokio::select! {
            // With this order many inputs cannot delay the shutdown signal. They cannot delay
            // deadlines either, because every iteration wakes the machine.
            biased;
            () = &mut shutdown => return Ok(DriveEnd::Shutdown),
            received = inputs.recv_many(&mut batch, BATCH) => {
                if received == 0 {
                    return Ok(DriveEnd::InputsClosed);
                }
                // Other tasks may be about to send more inputs. Letting them run first gives one
                // record and one message per peer for many inputs, instead of many small ones. If
                // there are none, this costs one poll of the sockets.
                tokio::task::yield_now().await;
                take_waiting(inputs, &mut batch);
            }
            // A machine that always has a deadline due must not starve the sockets.
            () = timer.wait(clock, due) => tokio::task::yield_now().await,
        }
        now = now.max(clock.now());
        pulse.beat(now);
        perform.stepping();
        // An early wake-up changes nothing, so the cause of this iteration does not matter.
        machine.wake(now, &mut out);
        for input in batch.drain(..) {
            machine.handle(now, input.into(), &mut out);
        }
        if machine.deadline().is_some_and(|deadline| deadline <= now) {
            machine.wake(now, &mut out);
        }
        perform.stepped(machine);
        for output in out.drain() {
            perform.perform(now, output)?;
        }
        perform.turned(now, machine)?;
    }
}

/// Runs `machine` with [`drive`] until `stop` is ready, or until `failure` receives the error of a task
/// that works for the machine, such as the storage thread.
///
/// # Errors
///
/// The error from `failure`, or else that of `perform`. The task's own error says more than the failed
/// attempt to use it.
///
/// # Cancel safety
///
/// Not safe: see [`drive`].
pub async fn run<M: Machine, P: Perform<M>, I: Into<M::Input>>(
    machine: &mut M,
    inputs: &mut mpsc::Receiver<I>,
    perform: &mut P,
    pulse: &Pulse,
    stop: impl Future<Output = ()>,
    failure: &mut mpsc::Receiver<P::Error>,
) -> Result<(), P::Error> {
    let mut failed = None;
    let signal = async {
        tokio::select! {
            biased;
            why = failure.recv() => failed = why,
            () = stop => {}
        }
    };
    let ended = drive(machine, &BootClock, inputs, perform, pulse, signal).await;
    match (ended, failed) {
        (_, Some(why)) => Err(why),
        (Err(why), None) => Err(failure.try_recv().unwrap_or(why)),
        (Ok(_), None) => Ok(()),
    }
}
