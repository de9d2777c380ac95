//! Requests that wait for changes.
//!
//! A node keeps a limited number of waiting requests for each client. Streams, mirrors and jobs take only part of them,
//! so that waits for locks still fit. Beyond that part they ask about once a second, with requests that don't wait.

use std::time::Duration;

use quorate_core::internal::limit;
use quorate_core::{Rng, entropy};
use quorate_kv::{Answer, ClientCall, Found, WAITS_MAX, WaitCall};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::task::JoinSet;

use crate::error::CallError;
use crate::link::Remote;
use crate::retries::Retry;

/// The requests that one client may have open.
#[derive(Debug)]
pub(crate) struct PollSlots {
    long: Semaphore,
    /// For waits that end before the next poll would be due, such as that of a spread for its plan.
    brief: Semaphore,
    short: Semaphore,
}

impl PollSlots {
    pub(crate) fn new() -> Self {
        let long = limit("small-waits", LONG_POLLS_MAX, 4);
        let short = limit("small-waits", SHORT_POLLS_MAX, 2);
        let brief = limit("small-waits", BRIEF_POLLS_MAX, 1);
        Self {
            long: Semaphore::new(long),
            brief: Semaphore::new(brief),
            short: Semaphore::new(short),
        }
    }

    fn for_waiting(&self, wait: Duration) -> Option<SemaphorePermit<'_>> {
        let reserve = || if wait < POLL_EVERY { self.brief.try_acquire().ok() } else { None };
        self.long.try_acquire().ok().or_else(reserve)
    }
}

impl Remote {
    /// Waits up to `wait` for a change: at the node if a slot is free, and otherwise here.
    pub(crate) async fn poll(&self, call: WaitCall, wait: Duration) -> Result<Found, CallError> {
        if let Some(_slot) = self.poll_slots.for_waiting(wait) {
            return self.long_poll(call, wait).await;
        }
        let found = self.short_poll(call.clone()).await?;
        if is_unchanged(&call, &found) {
            // At a fixed rate, a standby could miss every moment at which a periodic job's lock is free.
            let pause = Rng::seeded(entropy()).duration(POLL_EVERY / 2, POLL_EVERY);
            tokio::time::sleep(wait.min(pause)).await;
        }
        Ok(found)
    }

    /// Lets the node wait for a change, and expects its response within `wait`.
    async fn long_poll(&self, call: WaitCall, wait: Duration) -> Result<Found, CallError> {
        // A watch that misses the response keeps its old position, which soon falls out of the node's buffer.
        let is_watch = matches!(call, WaitCall::Watch { .. });
        let hold = if is_watch { wait.saturating_sub(RESPOND_WITHIN) } else { wait };
        self.send_poll(call, wait, hold).await
    }

    /// Asks for the changes that the node has now.
    pub(crate) async fn short_poll(&self, call: WaitCall) -> Result<Found, CallError> {
        // In a task, because a caller that is no longer polled, such as a watch with a busy consumer, would keep its slot.
        let remote = self.clone();
        let mut task = JoinSet::new();
        task.spawn(async move {
            // The semaphore is never closed.
            let _slot = remote.poll_slots.short.acquire().await;
            remote.send_poll(call, RESPOND_WITHIN, Duration::ZERO).await
        });
        task.join_next().await.and_then(Result::ok).unwrap_or_else(|| Err(CallError::UNEXPECTED))
    }

    async fn send_poll(
        &self,
        call: WaitCall,
        wait: Duration,
        hold: Duration,
    ) -> Result<Found, CallError> {
        // A watch follows the reads to another node at once, because those tell whether it is current.
        let is_watch = matches!(call, WaitCall::Watch { .. });
        let retry = if is_watch { Retry::Always } else { Retry::Numbered };
        match self.ask_holding(ClientCall::Wait(call), wait, hold, retry).await? {
            Answer::Found { found, .. } => Ok(found),
            _ => Err(CallError::UNEXPECTED),
        }
    }
}

fn is_unchanged(call: &WaitCall, found: &Found) -> bool {
    match (call, found) {
        (WaitCall::Change { seen, .. }, Found::Changed(number)) => seen == number,
        (_, Found::Watched { changes, .. }) => changes.is_empty(),
        _ => true,
    }
}

const LONG_POLLS_MAX: usize = 512;
const BRIEF_POLLS_MAX: usize = 16;
const SHORT_POLLS_MAX: usize = 64;
const _: () = assert!(LONG_POLLS_MAX + BRIEF_POLLS_MAX + SHORT_POLLS_MAX < WAITS_MAX);

const POLL_EVERY: Duration = Duration::from_secs(1);
const RESPOND_WITHIN: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_waits_leave_a_slot_for_a_brief_one() {
        let slots = PollSlots::new();
        let taken =
            Vec::from_iter(std::iter::from_fn(|| slots.for_waiting(Duration::from_secs(10))));
        assert_eq!(taken.len(), 512);
        assert!(slots.for_waiting(Duration::from_millis(500)).is_some());
    }
}
