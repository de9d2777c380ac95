//! [`run`]: runs a machine until it is stopped or something around it fails.

use std::future::Future;

use quorate_core::{BootClock, Machine};
use tokio::sync::mpsc;

use crate::drive;
use crate::drive::{Perform, Pulse};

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
