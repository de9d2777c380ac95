//! The service under test, with a time limit on each call and with errors as text.

use std::time::Duration;

use quorate_core::{FencingToken, LockService, StoreFuture, Unanswered};

use super::patience::within;
use super::{LONG_TTL, expect};
use crate::renewal::repeat;

/// How long an idempotent call is repeated while its outcome is unknown.
const REPEAT_FOR: Duration = Duration::from_secs(30);

/// How long a call may take, with its repetitions.
const CALL_MAX: Duration = Duration::from_secs(60);

/// One connection to a store.
#[derive(Clone, Copy)]
pub(super) struct Connection<'a> {
    service: &'a dyn LockService,
}

impl<'a> Connection<'a> {
    pub(super) const fn new(service: &'a dyn LockService) -> Self {
        Self { service }
    }

    pub(super) const fn service(self) -> &'a dyn LockService {
        self.service
    }

    pub(super) async fn try_lock(
        self,
        name: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<FencingToken>, String> {
        patiently("try_lock", || self.service.try_lock(name, owner, ttl)).await
    }

    /// Takes a lock that must be free, as the owner `a`.
    pub(super) async fn acquire(self, name: &str, ttl: Duration) -> Result<FencingToken, String> {
        Ok(self.try_lock(name, "a", ttl).await?.ok_or("a free lock was refused")?)
    }

    pub(super) async fn extend(self, name: &str, ticket: FencingToken) -> Result<bool, String> {
        patiently("extend", || self.service.extend(name, ticket)).await
    }

    pub(super) async fn release(self, name: &str, ticket: FencingToken) -> Result<(), String> {
        patiently("release", || self.service.release(name, ticket)).await
    }

    pub(super) async fn holder(self, name: &str) -> Result<Option<(String, FencingToken)>, String> {
        patiently("holder", || self.service.holder(name)).await
    }

    pub(super) async fn get(self, key: &str) -> Result<Option<(Vec<u8>, u64)>, String> {
        patiently("get", || self.service.get(key)).await
    }

    pub(super) async fn get_existing(self, key: &str) -> Result<(Vec<u8>, u64), String> {
        Ok(self.get(key).await?.ok_or("a key was lost")?)
    }

    /// This call is not idempotent, so it is not repeated.
    pub(super) async fn swap(self, key: &str, version: u64, value: &[u8]) -> Result<bool, String> {
        respond("compare_and_swap", self.service.compare_and_swap(key, version, value.to_vec()))
            .await
    }

    /// Like [`swap`](Self::swap), this is not repeated.
    pub(super) async fn delete(self, key: &str, version: u64) -> Result<bool, String> {
        respond("compare_and_delete", self.service.compare_and_delete(key, version)).await
    }

    /// Sets a key that must not exist yet.
    pub(super) async fn create(self, key: &str, value: &[u8]) -> Result<(), String> {
        expect(self.swap(key, 0, value).await?, "version 0 creates a key")
    }

    pub(super) async fn changed(
        self,
        prefix: &str,
        seen: u64,
        wait: Duration,
    ) -> Result<u64, String> {
        patiently("changed", || self.service.changed(prefix, seen, wait)).await
    }
}

/// Two connections to one store.
#[derive(Clone, Copy)]
pub(super) struct Pair<'a> {
    pub(super) one: Connection<'a>,
    pub(super) other: Connection<'a>,
}

impl<'a> Pair<'a> {
    /// Makes four concurrent calls, two on each connection. `call` gets the name of the caller, which is also returned
    /// with each response.
    pub(super) async fn race<T, F>(
        self,
        call: impl Fn(Connection<'a>, &'static str) -> F,
    ) -> Result<[(&'static str, T); 4], String>
    where
        F: Future<Output = Result<T, String>>,
    {
        let Self { one, other } = self;
        let (w, x, y, z) = tokio::join!(
            call(one, "w"), // The callers alternate between the connections.
            call(other, "x"),
            call(one, "y"),
            call(other, "z"),
        );
        Ok([("w", w?), ("x", x?), ("y", y?), ("z", z?)])
    }

    /// Lets four owners race for a lock. Returns the token of the winner, if there is one.
    pub(super) async fn contend(self, name: &'a str) -> Result<Option<FencingToken>, String> {
        let responses =
            self.race(|connection, owner| connection.try_lock(name, owner, LONG_TTL)).await?;
        let mut winners =
            responses.into_iter().filter_map(|(owner, token)| Some((owner.to_owned(), token?)));
        let Some(winner) = winners.next() else { return Ok(None) };
        expect(winners.next().is_none(), "two racing callers got the same lock")?;
        let token = winner.1;
        expect(
            self.other.holder(name).await? == Some(winner),
            "the winner of a race is the holder",
        )?;
        Ok(Some(token))
    }
}

/// Repeats an idempotent call while its outcome is unknown. A store may derive its timeouts from the shortest TTL, so
/// while a short lock is held, even a brief stall of the test's machine can leave a call unanswered.
async fn patiently<'a, T>(
    method: &str,
    call: impl Fn() -> StoreFuture<'a, T>,
) -> Result<T, String> {
    respond(method, repeat(REPEAT_FOR, call)).await
}

async fn respond<T>(
    method: &str,
    call: impl Future<Output = Result<T, Unanswered>>,
) -> Result<T, String> {
    match within(CALL_MAX, call).await {
        Some(response) => response.map_err(|error| format!("`{method}` failed: {error}")),
        None => Err(format!("`{method}` does not return")),
    }
}
