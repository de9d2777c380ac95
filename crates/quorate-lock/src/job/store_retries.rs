//! [`RetryingStore`]: the lock service as a job uses it, with one policy for all retries.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_core::internal::Backoff;
use quorate_core::{BootClock, Clock as _, Instant, LockService, StoreFuture, Unanswered};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::record::to_json;

#[derive(Clone)]
pub(super) struct RetryingStore<S> {
    pub(super) service: S,
    pub(super) job: Arc<str>,
    has_responded: Arc<AtomicBool>,
}

impl<S: LockService> RetryingStore<S> {
    pub(super) fn new(service: S, job: &str) -> Self {
        Self { service, job: job.into(), has_responded: Arc::default() }
    }

    /// The same store, without the type of its service.
    pub(super) fn erased(&self) -> RetryingStore<Arc<dyn LockService>>
    where
        S: Clone + 'static,
    {
        let Self { service, job, has_responded } = self.clone();
        RetryingStore { service: Arc::new(service), job, has_responded }
    }

    /// Repeats `call` until it gets a response, or until [`Retries::after`] gives up.
    pub(super) async fn patiently<'a, T>(
        &self,
        call: impl Fn() -> StoreFuture<'a, T>,
    ) -> Result<T, Unanswered> {
        let mut retries = self.retries();
        loop {
            if let Some(response) = retries.after(call().await).await? {
                return Ok(response);
            }
        }
    }

    /// The value and version of `key`; empty and 0 if it does not exist.
    pub(super) async fn read(&self, key: &str) -> Result<(Vec<u8>, u64), Unanswered> {
        Ok(self.patiently(|| self.service.get(key)).await?.unwrap_or_default())
    }

    pub(super) fn retries(&self) -> Retries<'_> {
        let warn_at = BootClock.now() + WARN_AFTER;
        Retries {
            job: &self.job,
            has_responded: &self.has_responded,
            backoff: Backoff::new(PAUSE_MIN, PAUSE_MAX),
            warn_at,
            has_warned: false,
        }
    }
}

/// The attempts of one call.
pub(super) struct Retries<'a> {
    job: &'a str,
    has_responded: &'a AtomicBool,
    backoff: Backoff,
    warn_at: Instant,
    has_warned: bool,
}

impl Retries<'_> {
    /// Passes a response on. After a failure, it waits for the next attempt and returns `None`.
    ///
    /// # Errors
    ///
    /// The service has stopped, or refuses before it has ever responded. A later refusal, such as an expired password,
    /// is a misconfiguration that will be fixed, so it must not end the job on all nodes.
    pub(super) async fn after<T>(
        &mut self,
        result: Result<T, Unanswered>,
    ) -> Result<Option<T>, Unanswered> {
        let job = self.job;
        let now = BootClock.now();
        match result {
            Ok(response) => {
                if self.has_warned {
                    tracing::info!(job, "the job's store works again");
                }
                self.has_responded.store(true, Ordering::Relaxed);
                return Ok(Some(response));
            }
            Err(Unanswered::Stopped) => return Err(Unanswered::Stopped),
            Err(error @ Unanswered::Refused(_)) if !self.has_responded.load(Ordering::Relaxed) => {
                return Err(error);
            }
            Err(error) if now >= self.warn_at => {
                tracing::warn!(job, %error, "the job cannot use its store; retrying");
                self.warn_at = now + WARN_EVERY;
                self.has_warned = true;
            }
            Err(error) => tracing::debug!(job, %error, "a call of the job has failed; retrying"),
        }
        tokio::time::sleep(self.backoff.pause()).await;
        Ok(None)
    }
}

/// Applies `edit` to the JSON value of `key`, which several processes change.
pub(super) async fn edit<T>(
    service: &impl LockService,
    key: &str,
    edit: impl Fn(&mut T) + Send,
) -> Result<(), Unanswered>
where
    T: Serialize + DeserializeOwned + Default + Clone + PartialEq + Send,
{
    let mut conflicts = Conflicts::default();
    loop {
        let (text, version) = service.get(key).await?.unwrap_or_default();
        let old: T = parse_or_default(key, &text);
        let mut new = old.clone();
        edit(&mut new);
        if new == old || service.compare_and_swap(key, version, to_json(&new)).await? {
            return Ok(());
        }
        conflicts.pause().await;
    }
}

/// Pauses after each lost compare-and-swap, for a random and growing time. Hundreds of jobs may be competing for the index.
#[derive(Default)]
pub(super) struct Conflicts {
    spread_ms: u64,
}

impl Conflicts {
    pub(super) async fn pause(&mut self) {
        self.spread_ms = (self.spread_ms * 3).clamp(SPREAD_MS_MIN, SPREAD_MS_MAX);
        tokio::time::sleep(Duration::from_millis(quorate_core::entropy() % self.spread_ms)).await;
    }
}

/// The JSON value of `key`. A missing value counts as the default. So does a damaged one, so that the next edit repairs it.
pub(super) fn parse_or_default<T: DeserializeOwned + Default>(key: &str, text: &[u8]) -> T {
    if text.is_empty() {
        return T::default();
    }
    serde_json::from_slice(text).unwrap_or_else(|error| {
        tracing::error!(?key, %error, "a key of the jobs is damaged, and counts as empty");
        T::default()
    })
}

const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(3);
const WARN_AFTER: Duration = Duration::from_secs(3);
const WARN_EVERY: Duration = Duration::from_secs(60);
const SPREAD_MS_MIN: u64 = 20;
const SPREAD_MS_MAX: u64 = 10_000;
