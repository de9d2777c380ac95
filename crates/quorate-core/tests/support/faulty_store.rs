//! [`FaultyStore`]: a lock service as one unlucky process sees it. The tests of several crates include this file.
#![allow(dead_code, reason = "no crate needs every fault")]

use std::sync::Arc;
use std::time::Duration;

use quorate_core::{FencingToken, LockService, StoreFuture, Unanswered};
use tokio::time::sleep;

/// A call of a [`LockService`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Call<'a> {
    TryLock,
    Extend,
    Release,
    Holder,
    Get { key: &'a str },
    CompareAndSwap { bytes: usize },
    CompareAndDelete,
    Changed,
}

/// What happens to a call.
#[derive(Debug, Clone)]
pub(crate) enum Fault {
    /// The call reaches the store this much later.
    LateRequest(Duration),
    /// The call takes effect at once, and returns this much later.
    LateResponse(Duration),
    /// The call has no effect, and fails at once.
    Fails(Unanswered),
    /// The call has no effect, and fails after this time.
    FailsAfter(Duration, Unanswered),
    /// The call takes effect, but fails.
    LosesResponse(Unanswered),
    /// The call has no effect, and never returns.
    Hangs,
    /// The store has a bug.
    Panics,
}

type Faults = dyn Fn(Call<'_>) -> Option<Fault> + Send + Sync;

#[derive(Clone)]
pub(crate) struct FaultyStore {
    store: Arc<dyn LockService>,
    faults: Arc<Faults>,
    /// What the service reports as [`LockService::election_max`].
    pub(crate) election_max: Duration,
    /// If set, a wait never reports a change, and returns this number after a second.
    pub(crate) waits_return: Option<u64>,
}

impl FaultyStore {
    /// Passes each call to `store`, with the fault that `faults` chooses for it.
    pub(crate) fn new(
        store: impl LockService + 'static,
        faults: impl Fn(Call<'_>) -> Option<Fault> + Send + Sync + 'static,
    ) -> Self {
        let store = Arc::new(store);
        Self { store, faults: Arc::new(faults), election_max: Duration::ZERO, waits_return: None }
    }

    fn pass<'a, T: Send + 'a>(
        &self,
        call: Call<'_>,
        send: impl FnOnce() -> StoreFuture<'a, T> + Send + 'a,
    ) -> StoreFuture<'a, T> {
        let Some(fault) = (self.faults)(call) else { return send() };
        Box::pin(async move {
            match fault {
                Fault::LateRequest(delay) => {
                    sleep(delay).await;
                    send().await
                }
                Fault::LateResponse(delay) => {
                    let response = send().await;
                    sleep(delay).await;
                    response
                }
                Fault::Fails(error) => Err(error),
                Fault::FailsAfter(delay, error) => {
                    sleep(delay).await;
                    Err(error)
                }
                Fault::LosesResponse(error) => send().await.and(Err(error)),
                Fault::Hangs => std::future::pending().await,
                Fault::Panics => panic!("a bug in the store"),
            }
        })
    }
}

impl LockService for FaultyStore {
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> StoreFuture<'a, Option<FencingToken>> {
        self.pass(Call::TryLock, move || self.store.try_lock(name, owner, ttl))
    }

    fn extend<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, bool> {
        self.pass(Call::Extend, move || self.store.extend(name, ticket))
    }

    fn release<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, ()> {
        self.pass(Call::Release, move || self.store.release(name, ticket))
    }

    fn holder<'a>(&'a self, name: &'a str) -> StoreFuture<'a, Option<(String, FencingToken)>> {
        self.pass(Call::Holder, move || self.store.holder(name))
    }

    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, Option<(Vec<u8>, u64)>> {
        self.pass(Call::Get { key }, move || self.store.get(key))
    }

    fn compare_and_swap<'a>(
        &'a self,
        key: &'a str,
        at: u64,
        value: Vec<u8>,
    ) -> StoreFuture<'a, bool> {
        let call = Call::CompareAndSwap { bytes: value.len() };
        self.pass(call, move || self.store.compare_and_swap(key, at, value))
    }

    fn compare_and_delete<'a>(&'a self, key: &'a str, version: u64) -> StoreFuture<'a, bool> {
        self.pass(Call::CompareAndDelete, move || self.store.compare_and_delete(key, version))
    }

    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> StoreFuture<'a, u64> {
        self.pass(Call::Changed, move || match self.waits_return {
            None => self.store.changed(prefix, seen, wait),
            Some(number) => Box::pin(async move {
                sleep(Duration::from_secs(1)).await;
                Ok(number)
            }),
        })
    }

    fn election_max(&self) -> Duration {
        self.election_max
    }
}
