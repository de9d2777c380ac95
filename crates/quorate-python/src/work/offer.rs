//! [`Offer`]: offers a Python function as a job or as the primary, and limits how long a shutdown waits for it.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

use crate::bridge::call::Call;
use crate::bridge::loan::{Borrower, give_up};
use crate::bridge::value::{CallResult, Value};
use crate::connection::Connection;
use crate::process::Process;

pub(crate) struct Offer {
    pub(crate) connection: Arc<Connection>,
    /// Names the function in log lines.
    pub(crate) what: String,
    pub(crate) max_stall: Option<Duration>,
    pub(crate) finish_within: Duration,
    /// Whether to stop competing while the function outlasts its future. A job waits for that by itself.
    pub(crate) withdraws_when_stuck: bool,
}

impl Offer {
    /// A call that runs `compete`, which lends each run to its argument, until it winds down or the connection stops.
    ///
    /// The call then ends within a bounded time. A function that is still running is left behind with its lock, because
    /// a thread can't be stopped, and releasing the lock would let another process run beside it.
    pub(crate) fn call<F: Future<Output = CallResult> + Send + 'static>(
        self,
        compete: impl Fn(Borrower) -> F + Send + 'static,
    ) -> Call {
        let (wind_down, winds_down) = watch::channel(false);
        Call::with_events(Some(wind_down.clone()), move |caller| {
            let running = self.connection.count_running();
            let borrower = Borrower::until(caller, winds_down);
            async move {
                let offer = Arc::new(self);
                let mut competing = Box::pin(offer.clone().compete(borrower.clone(), compete));
                let outcome = tokio::select! {
                    biased;
                    () = offer.overdue(&borrower, &wind_down) => None,
                    outcome = &mut competing => Some(outcome),
                };
                if outcome.is_none() {
                    let left_behind = offer.connection.count_left_behind();
                    tokio::spawn(async move {
                        let _ = competing.await;
                        drop(left_behind);
                    });
                }
                let straggler = Process::current().connections.count_straggler();
                tokio::spawn(async move {
                    borrower.idle().await;
                    drop(straggler);
                });
                drop(running);
                match outcome {
                    Some(outcome) => outcome,
                    None => offer.connection.end_of_call().await,
                }
            }
        })
    }

    /// Competes whenever the function could be called: the event loop turns, and no orphaned call is running.
    async fn compete<F: Future<Output = CallResult>>(
        self: Arc<Self>,
        borrower: Borrower,
        compete: impl Fn(Borrower) -> F,
    ) -> CallResult {
        let what = &self.what;
        loop {
            let competing = compete(borrower.clone());
            tokio::select! {
                biased;
                () = borrower.caller.stalled(self.max_stall) => drop(give_up(what)),
                outcome = competing => return outcome,
                () = borrower.stuck(), if self.withdraws_when_stuck => tracing::warn!(
                    "{what} has lost its lock, but its function is still running. This process can't \
                     run it again until the function returns"
                ),
            }
            tokio::select! {
                biased;
                () = borrower.winds_down() => return Ok(Value::NONE),
                () = self.connection.stopping() => return self.connection.end_of_call().await,
                _ = async { tokio::join!(borrower.caller.turned(), borrower.turn()) } => {}
            }
        }
    }

    /// Returns when a shutdown has waited long enough.
    async fn overdue(&self, borrower: &Borrower, wind_down: &watch::Sender<bool>) {
        let exit = async {
            self.connection.jobs_end().await;
            wind_down.send_replace(true);
            pending::<()>().await;
        };
        tokio::select! {
            biased;
            () = exit => {}
            () = borrower.winds_down() => {}
            () = self.connection.stopping() => {}
        }
        let limit = self.finish_within + CLEANUP;
        sleep(limit).await;
        let what = &self.what;
        tracing::error!(
            "{what} is still running {limit:?} after the shutdown began; leaving it behind"
        );
    }
}

/// How long a shutdown waits for a run after its time to finish.
pub(crate) const CLEANUP: Duration = Duration::from_secs(3);
