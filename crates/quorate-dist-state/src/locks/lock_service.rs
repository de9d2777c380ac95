//! [`State`] as a [`LockService`], on which guards, jobs and failover run.
//!
//! Each call goes to the handle's external store if it has one, and otherwise to the shared state.

use std::any::Any;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::{BoxFuture, FencingToken, LockService, StoreFuture, Unanswered};
use quorate_kv::{LOCK_TTL_MS_MAX, LOCK_TTL_MS_MIN};

use super::lock_calls;
use crate::state::State;

impl State {
    /// The store that serves the calls of [`LockService`] in place of the shared state, if there is one.
    async fn external(&self) -> Result<Option<&dyn LockService>, Unanswered> {
        match &self.external {
            Some(external) => Box::pin(external.bound(self)).await.map(Some),
            None => Ok(None),
        }
    }

    /// Passes on the result of a call that grants a lock, once it is known to come from the right store.
    async fn confirmed<T>(&self, granted: StoreFuture<'_, T>) -> Result<T, Unanswered> {
        match &self.external {
            Some(external) => external.confirm(granted).await,
            None => granted.await,
        }
    }
}

impl LockService for State {
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> StoreFuture<'a, Option<FencingToken>> {
        Box::pin(async move {
            if self.lifecycle().is_stopping() {
                return Err(Unanswered::Stopped);
            }
            match self.external().await? {
                Some(store) => self.confirmed(store.try_lock(name, owner, ttl)).await,
                None => lock_calls::try_lock(self, name, owner, ttl).await,
            }
        })
    }

    fn extend<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, bool> {
        self.extend_within(name, ticket, self.wait)
    }

    fn extend_within<'a>(
        &'a self,
        name: &'a str,
        ticket: FencingToken,
        wait: Duration,
    ) -> StoreFuture<'a, bool> {
        Box::pin(async move {
            match self.external().await? {
                // The role must not outlive its node.
                Some(_) if self.lifecycle().has_stopped() => Err(Unanswered::Stopped),
                Some(store) if store.extends_only_own_locks() => {
                    store.extend_within(name, ticket, wait).await
                }
                Some(store) => self.confirmed(store.extend_within(name, ticket, wait)).await,
                None => {
                    let state = self.within(wait);
                    lock_calls::extend(&state, name, ticket, self.call).await
                }
            }
        })
    }

    fn release<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, ()> {
        Box::pin(async move {
            let released = match self.external().await? {
                Some(store) => store.release(name, ticket).await,
                None => lock_calls::release(self, name, ticket, self.call).await,
            };
            if let Some(external) = &self.external {
                external.forget(ticket);
            }
            released
        })
    }

    fn holder<'a>(&'a self, name: &'a str) -> StoreFuture<'a, Option<(String, FencingToken)>> {
        Box::pin(async move {
            match self.external().await? {
                Some(store) => store.holder(name).await,
                None => lock_calls::holder(self, name).await,
            }
        })
    }

    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, Option<(Vec<u8>, u64)>> {
        Box::pin(async move {
            match self.external().await? {
                Some(store) => store.get(key).await,
                None => lock_calls::get(self, key).await,
            }
        })
    }

    fn compare_and_swap<'a>(
        &'a self,
        key: &'a str,
        version: u64,
        value: Vec<u8>,
    ) -> StoreFuture<'a, bool> {
        Box::pin(async move {
            match self.external().await? {
                Some(store) => store.compare_and_swap(key, version, value).await,
                None => lock_calls::compare_and_swap(self, key, version, Some(value)).await,
            }
        })
    }

    fn compare_and_delete<'a>(&'a self, key: &'a str, version: u64) -> StoreFuture<'a, bool> {
        Box::pin(async move {
            match self.external().await? {
                Some(store) => store.compare_and_delete(key, version).await,
                // The shared state would report the delete of an absent key as a success.
                None if version == 0 => Ok(false),
                None => lock_calls::compare_and_swap(self, key, version, None).await,
            }
        })
    }

    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> StoreFuture<'a, u64> {
        Box::pin(async move {
            match self.external().await? {
                Some(store) => store.changed(prefix, seen, wait).await,
                None => Ok(self.link().changed(prefix, seen, wait).await?),
            }
        })
    }

    fn ttl_range(&self) -> RangeInclusive<Duration> {
        Duration::from_millis(LOCK_TTL_MS_MIN)..=Duration::from_millis(LOCK_TTL_MS_MAX)
    }

    fn election_max(&self) -> Duration {
        match &self.external {
            Some(external) => external.election_max(),
            None => self.process().profile().election_max,
        }
    }

    fn stopping(&self) -> BoxFuture<'_, ()> {
        Self::stopping(self)
    }

    fn stopped(&self) -> StoreFuture<'_, ()> {
        Box::pin(async { self.lifecycle().hooks().stopped().await })
    }

    fn delay_stop(&self, max: Duration) -> Box<dyn Send> {
        Box::new((self.lifecycle().delay_stop(max), self.shutdown_steps().add_work()))
    }

    fn fence(&self, name: &str, ticket: FencingToken) -> Option<Arc<dyn Any + Send + Sync>> {
        Some(self.scope_fence(name, ticket))
    }
}
