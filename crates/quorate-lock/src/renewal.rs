//! Lease renewal and retries on tokio. Drives a [`Lease`] before it is used, while it is held, and when it is released.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use quorate_core::internal::Backoff;
use quorate_core::{
    BootClock, Clock as _, FencingToken, Instant, Lease, LockService, Unanswered, certain,
};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::paused_time::check_interval;

/// Sends one renewal of a lock with the TTL `ttl`. Its response counts for as long as the lease that it would grant
/// lasts, so that is how long this waits. If the future is dropped, the lock may or may not be extended.
///
/// # Errors
///
/// That of the service, or [`Unanswered::Unknown`] after this time.
pub async fn extend_lock(
    service: &impl LockService,
    name: &str,
    ticket: FencingToken,
    ttl: Duration,
) -> Result<bool, Unanswered> {
    let wait = certain(ttl);
    within(wait, service.extend_within(name, ticket, wait)).await
}

/// Renews `lease` until it [is fresh](Lease::is_fresh), so that work may begin under it. Returns when the acknowledged
/// request was sent, or `None` if the lease is lost. `extend` reports whether it was still held. This is cancel safe.
///
/// # Errors
///
/// [`Unanswered::Unknown`] if the lease is not fresh by `deadline`, or another error of `extend`.
pub async fn refresh<F>(
    mut lease: Lease,
    deadline: Instant,
    extend: impl Fn() -> F,
) -> Result<Option<Instant>, Unanswered>
where
    F: Future<Output = Result<bool, Unanswered>>,
{
    loop {
        let now = BootClock.now();
        if lease.is_fresh(now) {
            return Ok(lease.since());
        }
        if now >= deadline {
            let ttl = lease.ttl();
            return Err(Unanswered::Unknown(format!("no response within a third of {ttl:?}")));
        }
        match within(deadline.since(now), extend()).await {
            Ok(true) => lease.renewed(now),
            Ok(false) => return Ok(None),
            Err(Unanswered::Unknown(_)) => sleep(PAUSE_MIN).await,
            Err(error) => return Err(error),
        }
    }
}

/// Renews `lease` whenever that is due, and passes it to `renewed` after each acknowledgement. Returns when
/// `extend` reports that the lease is lost. Leases with the same TTL are renewed at the same moments, so that a store can
/// batch the writes.
///
/// Failed renewals are repeated without a limit, and a slow one stays open beside the next. The holder stops by itself
/// at [`Lease::until`].
///
/// # Cancel safety
///
/// If the future is dropped, the lease expires.
pub async fn renew<F>(mut lease: Lease, extend: impl Fn() -> F, renewed: impl Fn(&Lease))
where
    F: Future<Output = Result<bool, Unanswered>>,
{
    let mut has_warned = false;
    let mut pending = FuturesUnordered::new();
    // When the newest renewal was sent, until it has ended.
    let mut awaited: Option<Instant> = None;
    loop {
        let now = BootClock.now();
        let due = match awaited {
            // A slow store gets no more requests than a fast one.
            Some(sent) => sent + lease.renewal_timeout(),
            None => aligned_renewal(&lease, now),
        };
        let (sent, response) = tokio::select! {
            biased;
            Some(ended) = pending.next() => ended,
            () = sleep(due.since(now)) => {
                let sent = BootClock.now();
                lease.renewing(sent);
                awaited = Some(sent);
                let response = within(certain(lease.ttl()), extend());
                pending.push(async move { (sent, response.await) });
                continue;
            }
        };
        if awaited == Some(sent) {
            awaited = None;
        }
        match response {
            Ok(true) => {
                lease.renewed(sent);
                renewed(&lease);
                has_warned = false;
            }
            Ok(false) => return,
            Err(_) if lease.since() > Some(sent) => {}
            Err(error) if !has_warned && error != Unanswered::Stopped => {
                let left = lease.until().since(BootClock.now());
                tracing::warn!(%error, ?left, "could not renew a lock or session; retrying");
                has_warned = true;
            }
            Err(_) => {}
        }
    }
}

/// The next renewal of `lease`, brought forward to a multiple of a third of its TTL unless that moment has passed.
fn aligned_renewal(lease: &Lease, now: Instant) -> Instant {
    let due = lease.renew_at();
    let Ok(period) = u64::try_from((lease.ttl() / 3).as_nanos()) else { return due };
    let early = due.as_nanos().checked_rem(period).unwrap_or(0);
    let aligned = Instant::from_nanos(due.as_nanos() - early);
    if aligned > now { aligned } else { due }
}

/// Repeats an idempotent `request`, such as a release, with growing pauses until it gets a response. No attempt
/// begins after `patience`.
///
/// # Errors
///
/// The error of the last attempt. Only [`Unanswered::Unknown`] is retried.
///
/// # Cancel safety
///
/// If the future is dropped, the request may or may not take effect.
pub async fn repeat<T, F>(patience: Duration, request: impl Fn() -> F) -> Result<T, Unanswered>
where
    F: Future<Output = Result<T, Unanswered>>,
{
    let deadline = BootClock.now() + patience;
    let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
    loop {
        let pause = backoff.pause();
        match request().await {
            Err(Unanswered::Unknown(error)) if BootClock.now() + pause < deadline => {
                tracing::debug!(error, "the lock service did not respond; retrying");
            }
            response => return response,
        }
        sleep(pause).await;
    }
}

/// Returns when the boot clock has reached the moment `until` in the newest value of `leased`. This is cancel safe.
pub async fn reached<T>(mut leased: watch::Receiver<T>, until: impl Fn(&T) -> Instant) {
    loop {
        let end = until(&leased.borrow_and_update());
        let left = end.since(BootClock.now());
        if left.is_zero() {
            return;
        }
        // After a pause, a response may wake the holder's task before its timer has fired.
        let has_passed =
            poll_fn(|_| if BootClock.now() >= end { Poll::Ready(()) } else { Poll::Pending });
        tokio::select! {
            biased;
            () = has_passed => {}
            // Tokio's timers stop in suspend, so read the clock often.
            () = sleep(left.min(check_interval(SLEEP_MAX))) => {}
            Ok(()) = leased.changed() => {}
        }
    }
}

async fn within(
    time: Duration,
    response: impl Future<Output = Result<bool, Unanswered>>,
) -> Result<bool, Unanswered> {
    let late = |_| Err(Unanswered::Unknown(format!("no response within {time:?}")));
    timeout(time, response).await.unwrap_or_else(late)
}

const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The longest sleep without reading the boot clock.
const SLEEP_MAX: Duration = Duration::from_millis(500);
