//! Runs the task of a machine, stops it, and reports why it ended.

use quorate_core::Machine;
use tokio::sync::{mpsc, watch};

use crate::event_loop::{self, Perform, Pulse};

/// Stops a [`MainLoop`] on request, or when the last clone is dropped.
#[derive(Debug, Clone)]
pub struct StopHandle(watch::Sender<bool>);

impl StopHandle {
    /// Asks the loop to stop after its current iteration.
    pub fn stop(&self) {
        self.0.send_replace(true);
    }
}

/// The channels of a machine's task, with inputs `I` and fatal errors `E`.
#[derive(Debug)]
pub struct MainLoop<I, E> {
    /// The inputs. Drop this field after the loop, so that no sender waits any longer.
    pub inputs: mpsc::Receiver<I>,
    /// A task that works for the machine sends its fatal error to a clone of this.
    pub failed: mpsc::Sender<E>,
    /// The first such error.
    pub failure: mpsc::Receiver<E>,
    stopped: watch::Receiver<bool>,
}

impl<I, E> MainLoop<I, E> {
    /// Creates the channels. Senders wait while `capacity` inputs are queued.
    #[must_use]
    pub fn new(capacity: usize) -> (Self, mpsc::Sender<I>, StopHandle) {
        let (sender, inputs) = mpsc::channel(capacity);
        let (failed, failure) = mpsc::channel(1);
        let (stop, stopped) = watch::channel(false);
        (Self { inputs, failed, failure, stopped }, sender, StopHandle(stop))
    }

    /// Runs `machine` until it is stopped, or fails as [`run`](crate::run()) does. Not cancel safe.
    pub async fn run<M, P>(&mut self, machine: &mut M, perform: &mut P) -> Result<(), E>
    where
        M: Machine,
        P: Perform<M, Error = E>,
        I: Into<M::Input>,
    {
        // An error means that the last handle was dropped.
        let stop = async { drop(self.stopped.wait_for(|stop| *stop).await) };
        event_loop::run(machine, &mut self.inputs, perform, &Pulse::new(), stop, &mut self.failure)
            .await
    }
}

/// Reports the end of a task exactly once, even if the task panics or its runtime shuts down.
/// Otherwise the handles would wait forever.
#[expect(missing_debug_implementations, reason = "it holds only a closure")]
pub struct EndGuard<E>(Option<Report<E>>);

type Report<E> = Box<dyn FnOnce(Option<E>) + Send>;

impl<E: Send + 'static> EndGuard<E> {
    /// If the guard is dropped without [`set`](Self::set), `report` gets one of the other two values.
    pub fn new(panicked: E, runtime_ended: E, report: impl FnOnce(E) + Send + 'static) -> Self {
        let unplanned = || if std::thread::panicking() { panicked } else { runtime_ended };
        Self(Some(Box::new(|end| report(end.unwrap_or_else(unplanned)))))
    }

    /// Reports a regular end.
    pub fn set(mut self, end: E) {
        if let Some(report) = self.0.take() {
            report(Some(end));
        }
    }
}

impl<E> Drop for EndGuard<E> {
    fn drop(&mut self) {
        if let Some(report) = self.0.take() {
            report(None);
        }
    }
}
