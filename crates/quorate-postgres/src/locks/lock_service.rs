//! [`PostgresLocks`] as a [`LockService`].

use std::time::Duration;

use quorate_core::{BoxFuture, FencingToken, LockService, StoreFuture};
use quorate_dist_state::internal::LifecycleHooks as _;

use super::PostgresLocks;
use super::write_batching::TurnRequest;
use crate::connection::RESPONSE_WITHIN;

impl LockService for PostgresLocks {
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> StoreFuture<'a, Option<FencingToken>> {
        Box::pin(async move {
            let held = self.acquire(name, owner, ttl, TurnRequest::default()).await?.held;
            Ok((held.owner == owner).then_some(held.token))
        })
    }

    fn extend<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, bool> {
        self.extend_within(name, ticket, RESPONSE_WITHIN)
    }

    fn extend_within<'a>(
        &'a self,
        name: &'a str,
        ticket: FencingToken,
        wait: Duration,
    ) -> StoreFuture<'a, bool> {
        Box::pin(async move { Ok(self.renew(name, ticket, wait).await?) })
    }

    fn extends_only_own_locks(&self) -> bool {
        true
    }

    fn release<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, ()> {
        Box::pin(async move { Ok(self.unlock(name, ticket).await.map(drop)?) })
    }

    fn holder<'a>(&'a self, name: &'a str) -> StoreFuture<'a, Option<(String, FencingToken)>> {
        Box::pin(async move { Ok(self.held(name).await?.map(|held| (held.owner, held.token))) })
    }

    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, Option<(Vec<u8>, u64)>> {
        Box::pin(async move { Ok(self.record(key).await?) })
    }

    fn compare_and_swap<'a>(
        &'a self,
        key: &'a str,
        version: u64,
        value: Vec<u8>,
    ) -> StoreFuture<'a, bool> {
        Box::pin(async move { Ok(self.swap(key, version, Some(value)).await?) })
    }

    fn compare_and_delete<'a>(&'a self, key: &'a str, version: u64) -> StoreFuture<'a, bool> {
        Box::pin(async move { Ok(self.swap(key, version, None).await?) })
    }

    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> StoreFuture<'a, u64> {
        Box::pin(async move { Ok(self.wait(prefix, seen, wait).await?) })
    }

    fn stopping(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.table.tasks.shutdown().stopping())
    }

    fn stopped(&self) -> StoreFuture<'_, ()> {
        self.table.tasks.stopped()
    }

    fn election_max(&self) -> Duration {
        RESTART_MAX
    }
}

/// How long PostgreSQL may take to restart.
const RESTART_MAX: Duration = Duration::from_secs(2);
