//! Fencing for a failover group that keeps its locks in an external store: [`FailoverStore`].
//!
//! The shared state cannot check a lock in another store. The holder therefore also takes the lock of the same name in
//! the cluster, its *proxy*, and its writes depend on that. It does so before its first read or write, so nothing that
//! an earlier holder writes can take effect after the new one has looked at the state.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_core::internal::reserved_names::STORE_ID;
use quorate_core::{
    BootClock, Clock as _, FencingToken, Instant, LockService, StoreFuture, Unanswered, entropy,
};
use quorate_kv::internal::DEFAULT_CALL;
use quorate_kv::{Failure, Found, LOCK_TTL_MS_MAX, NotDone, Query, ReadLevel};
use quorate_lock::internal::STORE_ID_PREFIX;
use quorate_lock::store_id;

use super::lock_calls;
use crate::state::State;

pub(crate) struct FailoverStore {
    store: Arc<dyn LockService>,
    /// The key in the shared state that binds the group to one store.
    binding: String,
    /// The ID of the store, while the group is known to be bound to it.
    bound_id: Mutex<Option<Vec<u8>>>,
    /// Distinguishes this process, even if a store that has lost data repeats a token.
    instance: u64,
    proxy: Mutex<Option<Proxy>>,
    /// Lets one caller at a time take the proxy.
    taking: tokio::sync::Mutex<()>,
}

/// The lock in the cluster that stands for a lock in the external store.
#[derive(Debug, Clone, Copy)]
struct Proxy {
    external: FencingToken,
    ticket: FencingToken,
    renew_at: Instant,
}

/// A handle that, as a [`LockService`], keeps its locks and records in `store`. Guards of these locks still fence
/// writes to the shared state. It serves one held lock at a time, which is what failover needs.
///
/// The first handle writes the ID of its store to the key `binding`. If that key holds anything else, every call
/// is refused, so that processes with different stores can never hold the same lock.
#[must_use]
pub fn with_locks_in(state: State, store: Arc<dyn LockService>, binding: String) -> State {
    let external = FailoverStore {
        store,
        binding,
        bound_id: Mutex::new(None),
        instance: entropy(),
        proxy: Mutex::new(None),
        taking: tokio::sync::Mutex::new(()),
    };
    State { external: Some(Arc::new(external)), ..state }
}

// Keeps `State` unwind-safe. A panic leaves nothing half-changed here, because each field is replaced as a whole.
impl std::panic::RefUnwindSafe for FailoverStore {}

impl FailoverStore {
    pub(super) fn election_max(&self) -> Duration {
        self.store.election_max()
    }

    /// The store, once it is known to be the one that the group uses.
    pub(super) async fn bound(&self, state: &State) -> Result<&dyn LockService, Unanswered> {
        if self.bound_id.lock().is_none() {
            let id = store_id(&*self.store).await?;
            let binding = self.read_binding(&state.with_defaults().unfenced(), &id).await?;
            if binding != id {
                return Err(mismatch(&binding));
            }
            *self.bound_id.lock() = Some(id);
        }
        Ok(&*self.store)
    }

    /// Passes on the result of a call that grants a lock, if it came from the right store. The address of a store may lead
    /// to another one after a reconnect, and a store may lose its data.
    pub(super) async fn confirm<T>(&self, granted: StoreFuture<'_, T>) -> Result<T, Unanswered> {
        let granted = granted.await?;
        let id = self.store.get(STORE_ID).await?.map(|(id, _)| id);
        let mut bound_id = self.bound_id.lock();
        if *bound_id != id {
            *bound_id = None;
        }
        if bound_id.is_some() { Ok(granted) } else { Err(mismatch(STORE_ID_PREFIX.as_bytes())) }
    }

    /// The value of the binding, which becomes `id` if there is none yet.
    async fn read_binding(&self, state: &State, id: &[u8]) -> Result<Vec<u8>, Unanswered> {
        // A binding never changes, so the local replica will do. A node can then restart without a quorum.
        let query = Query::Get { key: self.binding.clone().into() };
        if let Ok(Found::Item(Some(item))) = state.read(query, ReadLevel::Local).await {
            return Ok(item.value.into());
        }
        loop {
            if let Some((binding, _)) = lock_calls::get(state, &self.binding).await? {
                return Ok(binding);
            }
            lock_calls::compare_and_swap(state, &self.binding, 0, Some(id.to_vec())).await?;
        }
    }

    /// Makes later calls under `external` check the store again, which fails once that lock is released.
    pub(super) fn forget(&self, external: FencingToken) {
        self.proxy.lock().take_if(|proxy| proxy.external == external);
    }

    /// The ticket of the proxy, on which writes under the lock `external` depend. If that lock is lost, this returns a
    /// ticket that never holds a lock, so that the store refuses those writes.
    pub(crate) async fn proxy_ticket(
        &self,
        state: &State,
        name: &Bytes,
        external: FencingToken,
        wait: Duration,
    ) -> Result<FencingToken, NotDone> {
        if let Some(ticket) = self.known(external) {
            return Ok(ticket);
        }
        let taking = self.take_proxy_alone(state.with_defaults().within(wait), name, external);
        let late = |_| Err(Unanswered::Unknown(format!("no response within {wait:?}")));
        match tokio::time::timeout(wait, taking).await.unwrap_or_else(late) {
            Ok(ticket) => Ok(ticket.unwrap_or_default()),
            Err(Unanswered::Stopped) => Err(NotDone::Failed(Failure::Stopping)),
            Err(error) => {
                tracing::warn!(%error, "the primary cannot use the shared state before it has fenced off its predecessor");
                Err(NotDone::Failed(Failure::NoQuorum))
            }
        }
    }

    fn known(&self, external: FencingToken) -> Option<FencingToken> {
        let is_valid =
            |proxy: &Proxy| proxy.external == external && BootClock.now() < proxy.renew_at;
        self.proxy.lock().filter(is_valid).map(|proxy| proxy.ticket)
    }

    /// Boxed, because it reads and writes, and is itself part of every read and write.
    fn take_proxy_alone<'a>(
        &'a self,
        state: State,
        name: &'a Bytes,
        external: FencingToken,
    ) -> StoreFuture<'a, Option<FencingToken>> {
        Box::pin(async move {
            let _alone = self.taking.lock().await;
            match self.known(external) {
                Some(ticket) => Ok(Some(ticket)),
                None => self.take_proxy(&state, &String::from_utf8_lossy(name), external).await,
            }
        })
    }

    /// Takes or renews the proxy. Returns `None` if `external` no longer holds its lock.
    async fn take_proxy(
        &self,
        state: &State,
        name: &str,
        external: FencingToken,
    ) -> Result<Option<FencingToken>, Unanswered> {
        let me = format!("{:x}/{external}", self.instance);
        let renew_at = BootClock.now() + PROXY_TTL / 3;
        let holds = async || {
            let holder = self.store.holder(name).await?;
            Ok::<_, Unanswered>(holder.is_some_and(|(_, ticket)| ticket == external))
        };
        let ticket = loop {
            // Read the proxy first, and check the external lock afterwards. If we still hold that lock, the proxy
            // cannot belong to a later holder, so it is safe to release.
            let before = lock_calls::holder(state, name).await?;
            if !holds().await? {
                return Ok(None);
            }
            if let Some((owner, ticket)) = before {
                if owner == me && lock_calls::extend(state, name, ticket, DEFAULT_CALL).await? {
                    break ticket;
                }
                lock_calls::release(state, name, ticket, DEFAULT_CALL).await?;
            }
            if let Some(ticket) = lock_calls::try_lock(state, name, &me, PROXY_TTL).await? {
                break ticket;
            }
        };
        // After a long pause, the proxy may have been free only because that of a later holder had expired.
        if !holds().await? {
            return Ok(None);
        }
        *self.proxy.lock() = Some(Proxy { external, ticket, renew_at });
        Ok(Some(ticket))
    }
}

fn mismatch(binding: &[u8]) -> Unanswered {
    let used = if binding.starts_with(STORE_ID_PREFIX.as_bytes()) {
        "another store"
    } else {
        "the cluster itself"
    };
    Unanswered::Refused(format!(
        "this failover group keeps its role in {used}, so this node will not become primary. Give all nodes the same \
         store. To change the store, first restart the nodes one by one with failover off, and then with the new store \
         and a new `failover.group`"
    ))
}

/// The proxy is renewed only when it is used, so it lasts as long as a lock can.
const PROXY_TTL: Duration = Duration::from_millis(LOCK_TTL_MS_MAX);
