//! [`KubernetesLocks`]: the calls of a lock service as conditional writes.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Config;
use quorate_core::internal::Supervisor;
use quorate_core::internal::reserved_names::job_lock;
use quorate_core::{BootClock, Clock as _, FencingToken, LockService, StoreFuture, Unanswered};
use tokio::task::JoinSet;

use crate::api::{Api, RESPONSE_WITHIN, late};
use crate::objects::{self, VERSION, blank, holder, number, object_name};
use crate::renewal::{own_lease, renew};
use crate::tokens::Tokens;
use crate::watch_cache::Observed;

/// Locks and records in one Kubernetes namespace. Clones share their connections and watches.
#[derive(Clone)]
pub struct KubernetesLocks {
    shared: Arc<Shared>,
    /// Started by the first caller that waits for a change, and aborted with the last clone.
    watches: Arc<OnceLock<JoinSet<()>>>,
}

struct Shared {
    api: Api,
    leases: Observed,
    records: Observed,
    tokens: Tokens,
    supervisor: Supervisor,
}

impl fmt::Debug for KubernetesLocks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("KubernetesLocks").field(&self.shared.api.namespace()).finish()
    }
}

impl KubernetesLocks {
    /// Uses the current context of your kubeconfig or, in a pod, its service account and namespace. Rotated tokens are
    /// picked up automatically. The API server is not contacted before the first call.
    ///
    /// # Errors
    ///
    /// [`Unanswered::Refused`] if there is no usable configuration.
    pub async fn connect() -> Result<Self, Unanswered> {
        Self::with_config(infer().await?)
    }

    /// Like [`connect`](Self::connect), in another namespace.
    pub async fn connect_in(namespace: &str) -> Result<Self, Unanswered> {
        let mut config = infer().await?;
        namespace.clone_into(&mut config.default_namespace);
        Self::with_config(config)
    }

    /// Uses the server and the default namespace of `config`.
    ///
    /// # Errors
    ///
    /// [`Unanswered::Refused`] if its namespace or credentials are malformed.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    pub fn with_config(config: Config) -> Result<Self, Unanswered> {
        let namespace = &config.default_namespace;
        if namespace.is_empty()
            || !namespace.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        {
            let why =
                format!("{namespace:?} is not a Kubernetes namespace: use only a-z, 0-9 and -");
            return Err(Unanswered::Refused(why));
        }
        let shared = Shared {
            api: Api::new(config)?,
            leases: Observed::default(),
            records: Observed::default(),
            tokens: Tokens::default(),
            supervisor: Supervisor::default(),
        };
        Ok(Self { shared: Arc::new(shared), watches: Arc::default() })
    }

    async fn wait(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Unanswered> {
        self.watches.get_or_init(|| {
            let mut tasks = JoinSet::new();
            let shared = self.shared.clone();
            tasks.spawn(self.shared.supervisor.supervise("watching Kubernetes", async move {
                let Shared { api, leases, records, .. } = &*shared;
                tokio::join!(leases.follow::<Lease>(api), records.follow::<ConfigMap>(api));
            }));
            tasks
        });
        if let Some(panic) = self.shared.supervisor.first_panic() {
            return Err(Unanswered::Refused(format!("{panic}. Restart this process")));
        }
        let Shared { leases, records, .. } = &*self.shared;
        let prefix = objects::encode(prefix);
        let end = BootClock.now() + wait;
        loop {
            let lease_changed = leases.next_change();
            let record_changed = records.next_change();
            let (holders, expiry) = leases.state_of(&prefix)?;
            let (versions, _) = records.state_of(&prefix)?;
            let state = (holders ^ versions.rotate_left(1)).max(1);
            let now = BootClock.now();
            if state != seen || now >= end {
                return Ok(state);
            }
            tokio::select! {
                biased;
                () = lease_changed => {}
                () = record_changed => {}
                () = tokio::time::sleep(expiry.unwrap_or(end).min(end).since(now)) => {}
            }
        }
    }
}

impl Shared {
    /// Reads a Lease, and whether it has a holder that has not expired.
    async fn lease(&self, name: &str) -> Result<Option<(Lease, bool)>, Unanswered> {
        let Some(lease) = within(self.api.get::<Lease>(name)).await? else {
            self.leases.saw_none(name);
            return Ok(None);
        };
        let is_valid = self.leases.saw(&lease).is_some_and(|expires| BootClock.now() < expires);
        let is_held = is_valid && holder(&lease).is_some();
        Ok(Some((lease, is_held)))
    }

    /// If a Lease looks abandoned by the wall clock, waits until it is renewed or expires. Otherwise a program that only
    /// lists the jobs and exits would never notice that a holder has died.
    async fn observe_if_overdue(&self, name: &str) -> Result<(), Unanswered> {
        let Some((first, true)) = self.lease(name).await? else { return Ok(()) };
        let ttl = objects::ttl(&first);
        if !objects::looks_overdue(&first) || ttl > OBSERVED_TTL_MAX {
            return Ok(());
        }
        while let Some(expires) = self.leases.saw(&first) {
            tokio::time::sleep(expires.since(BootClock.now()).min(ttl / 4)).await;
            let Some((lease, true)) = self.lease(name).await? else { return Ok(()) };
            if lease.metadata.resource_version != first.metadata.resource_version {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Draws the token between reading and replacing the Lease, so it is higher than that of every earlier holder. A
    /// missing Lease is first created without a holder, because creating cannot detect a holder that came and went.
    async fn acquire(
        &self,
        name: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<FencingToken>, Unanswered> {
        let name = object_name(name)?;
        loop {
            let free = match self.lease(&name).await? {
                Some((lease, true)) => {
                    return Ok(holder(&lease)
                        .filter(|(held, _)| *held == owner)
                        .map(|(_, token)| token));
                }
                Some((lease, false)) => Some(lease),
                None => self.api.put(&blank(&name)).await?,
            };
            let Some(mut lease) = free else { continue };
            let token = self.tokens.next(&self.api).await?;
            objects::grant(&mut lease, owner, token, ttl);
            if self.api.put(&lease).await?.is_some() {
                return Ok(Some(token));
            }
        }
    }
}

impl LockService for KubernetesLocks {
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> StoreFuture<'a, Option<FencingToken>> {
        within(self.shared.acquire(name, owner, ttl))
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
        Box::pin(async move {
            let api = self.shared.api.for_renewal(wait);
            renew(&api, &object_name(name)?, ticket).await
        })
    }

    /// Tokens count microseconds, so two stores don't issue the same one for a lock.
    fn extends_only_own_locks(&self) -> bool {
        true
    }

    fn release<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, ()> {
        within(async move {
            let name = object_name(name)?;
            while let Some(lease) = own_lease(&self.shared.api, &name, ticket).await? {
                if self.shared.api.delete(&lease).await? {
                    self.shared.leases.saw_none(&name);
                    break;
                }
            }
            Ok(())
        })
    }

    fn holder<'a>(&'a self, name: &'a str) -> StoreFuture<'a, Option<(String, FencingToken)>> {
        Box::pin(async move {
            let object = object_name(name)?;
            if name.starts_with(&job_lock("")) && !self.shared.leases.has_seen_change(&object) {
                self.shared.observe_if_overdue(&object).await?;
            }
            let Some((lease, true)) = self.shared.lease(&object).await? else { return Ok(None) };
            Ok(holder(&lease).map(|(owner, token)| (owner.to_owned(), token)))
        })
    }

    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, Option<(Vec<u8>, u64)>> {
        within(async move {
            let record = self.shared.api.get::<ConfigMap>(&object_name(key)?).await?;
            Ok(record.map(|record| {
                let version = number(&record, VERSION);
                (objects::value(record), version)
            }))
        })
    }

    fn compare_and_swap<'a>(
        &'a self,
        key: &'a str,
        version: u64,
        value: Vec<u8>,
    ) -> StoreFuture<'a, bool> {
        within(async move {
            let api = &self.shared.api;
            let name = object_name(key)?;
            // A conflict need not mean a new version: a controller may only have added a label.
            loop {
                let mut record: ConfigMap = api.get(&name).await?.unwrap_or_else(|| blank(&name));
                if number(&record, VERSION) != version {
                    return Ok(false);
                }
                objects::set_value(&mut record, value.clone(), objects::version_after(version));
                if api.put(&record).await?.is_some() {
                    return Ok(true);
                }
            }
        })
    }

    fn compare_and_delete<'a>(&'a self, key: &'a str, version: u64) -> StoreFuture<'a, bool> {
        within(async move {
            let api = &self.shared.api;
            let name = object_name(key)?;
            while let Some(record) = api.get::<ConfigMap>(&name).await?
                && number(&record, VERSION) == version
            {
                if api.delete(&record).await? {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }

    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> StoreFuture<'a, u64> {
        Box::pin(self.wait(prefix, seen, wait))
    }

    fn election_max(&self) -> Duration {
        ELECTION_MAX
    }
}

async fn infer() -> Result<Config, Unanswered> {
    // The error may quote lines of the kubeconfig, such as its token.
    let why = "found no Kubernetes configuration: run in a pod with a service account token, or point KUBECONFIG to a file \
               that `kubectl config view` can read";
    Config::infer().await.map_err(|_| Unanswered::Refused(why.to_owned()))
}

/// Limits a call, which waits for its turns and repeats its requests after conflicts.
fn within<'a, T>(
    call: impl Future<Output = Result<T, Unanswered>> + Send + 'a,
) -> StoreFuture<'a, T> {
    Box::pin(async move { tokio::time::timeout(CALL_WITHIN, call).await.map_err(|_| late())? })
}

/// Longer than the five requests of an acquisition may take.
const CALL_WITHIN: Duration = Duration::from_secs(30);

/// The longest TTL for which a query waits to learn whether the holder of a job is alive.
const OBSERVED_TTL_MAX: Duration = Duration::from_secs(60);

/// How long the etcd behind the API server may take to elect a leader, with its default settings.
const ELECTION_MAX: Duration = Duration::from_secs(2);
