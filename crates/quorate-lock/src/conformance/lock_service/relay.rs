//! [`Relay`]: lends the service under test to a job.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use quorate_core::{BoxFuture, FencingToken, LockService, StoreFuture, Unanswered};
use tokio::sync::{mpsc, oneshot};

/// A lock service that passes its calls on to a borrowed one. A job needs a service that it can clone and move into
/// tasks, whereas the suite has only a reference.
///
/// It also puts a prefix before all names, which keeps the suite's job apart from the real jobs in the store.
#[derive(Clone)]
pub(super) struct Relay {
    prefix: Arc<str>,
    calls: mpsc::Sender<Call>,
    was_slow: Arc<AtomicBool>,
}

type Call = Box<dyn for<'a> FnOnce(&'a dyn LockService) -> BoxFuture<'a, ()> + Send>;

/// A response for a lock that takes longer than this is slow. A job with a TTL of 1.5 s needs two within 500 ms.
const SLOW: Duration = Duration::from_millis(200);

impl Relay {
    /// Runs `user` with a relay to `service`. Dropping the future ends all calls at once, as a crash does, including
    /// those of tasks that `user` has spawned. `was_slow` is set if `try_lock` or `extend` takes long.
    pub(super) async fn lend<F: Future>(
        service: &dyn LockService,
        prefix: &str,
        was_slow: Arc<AtomicBool>,
        user: impl FnOnce(Self) -> F,
    ) -> F::Output {
        let (calls, mut requested) = mpsc::channel::<Call>(1);
        let mut user = Box::pin(user(Self { prefix: prefix.into(), calls, was_slow }));
        let mut running = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                output = &mut user => return output,
                Some(call) = requested.recv() => running.push(call(service)),
                Some(()) = running.next() => {}
            }
        }
    }

    fn name(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    /// Runs `call` on the service. Dropping the future cancels it there, too.
    fn send<T: Send + 'static>(
        &self,
        call: impl for<'a> FnOnce(&'a dyn LockService) -> StoreFuture<'a, T> + Send + 'static,
    ) -> StoreFuture<'_, T> {
        let (mut caller, response) = oneshot::channel();
        let call: Call = Box::new(move |service| {
            Box::pin(async move {
                tokio::select! {
                    biased;
                    () = caller.closed() => {}
                    // An error means that the caller has gone.
                    response = call(service) => drop(caller.send(response)),
                }
            })
        });
        Box::pin(async move {
            self.calls.send(call).await.map_err(|_| Unanswered::Stopped)?;
            response.await.unwrap_or(Err(Unanswered::Stopped))
        })
    }

    fn timed<'a, T: Send + 'a>(&'a self, mut call: StoreFuture<'a, T>) -> StoreFuture<'a, T> {
        Box::pin(async move {
            tokio::select! {
                biased;
                () = tokio::time::sleep(SLOW) => self.was_slow.store(true, Ordering::Relaxed),
                response = &mut call => return response,
            }
            call.await
        })
    }
}

impl LockService for Relay {
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> StoreFuture<'a, Option<FencingToken>> {
        let name = self.name(name);
        let owner = owner.to_owned();
        self.timed(self.send(move |service| {
            Box::pin(async move { service.try_lock(&name, &owner, ttl).await })
        }))
    }

    fn extend<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, bool> {
        let name = self.name(name);
        self.timed(
            self.send(move |service| Box::pin(async move { service.extend(&name, ticket).await })),
        )
    }

    fn extend_within<'a>(
        &'a self,
        name: &'a str,
        ticket: FencingToken,
        wait: Duration,
    ) -> StoreFuture<'a, bool> {
        let name = self.name(name);
        self.timed(self.send(move |service| {
            Box::pin(async move { service.extend_within(&name, ticket, wait).await })
        }))
    }

    fn release<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, ()> {
        let name = self.name(name);
        self.send(move |service| Box::pin(async move { service.release(&name, ticket).await }))
    }

    fn holder<'a>(&'a self, name: &'a str) -> StoreFuture<'a, Option<(String, FencingToken)>> {
        let name = self.name(name);
        self.send(move |service| Box::pin(async move { service.holder(&name).await }))
    }

    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, Option<(Vec<u8>, u64)>> {
        let key = self.name(key);
        self.send(move |service| Box::pin(async move { service.get(&key).await }))
    }

    fn compare_and_swap<'a>(
        &'a self,
        key: &'a str,
        version: u64,
        value: Vec<u8>,
    ) -> StoreFuture<'a, bool> {
        let key = self.name(key);
        self.send(move |service| {
            Box::pin(async move { service.compare_and_swap(&key, version, value).await })
        })
    }

    fn compare_and_delete<'a>(&'a self, key: &'a str, version: u64) -> StoreFuture<'a, bool> {
        let key = self.name(key);
        self.send(move |service| {
            Box::pin(async move { service.compare_and_delete(&key, version).await })
        })
    }

    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> StoreFuture<'a, u64> {
        let prefix = self.name(prefix);
        self.send(move |service| {
            Box::pin(async move { service.changed(&prefix, seen, wait).await })
        })
    }
}
