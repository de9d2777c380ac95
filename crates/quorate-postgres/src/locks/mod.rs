//! [`PostgresLocks`]: a lock is a row with its holder's token and a heartbeat counter.

mod expiry;
mod lanes;
mod read_batching;
mod renewal_and_waiting;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{Asked, FencingToken, LockService, Unanswered, millis, reserved_names};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout};
use tokio_postgres::config::Host;
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Config, Row, Socket};

use self::expiry::{Beat, Heartbeats};
use self::lanes::Lanes;
use self::renewal_and_waiting::{Extend, Request, TICK, Wait};
use crate::connection::{Database, Fault, Kind, Lane, malformed, param};
use crate::scan_pace::ScanPace;
use crate::sql_values::{bigint, escape, unescape};

/// Locks, and the records of jobs and failover, in a PostgreSQL database. Clones share up to three connections: for
/// heartbeats and jobs, for other locks, and for cleanup.
#[derive(Debug, Clone)]
pub struct PostgresLocks {
    table: Arc<Table>,
    poller: mpsc::Sender<Request>,
}

#[derive(Debug)]
struct Table {
    lanes: Lanes,
    sweeps: ScanPace,
    runtime: Handle,
    heartbeats: Heartbeats,
    /// Held during a swap of the index of all jobs.
    index_turn: Semaphore,
    /// The locks that this process has acquired, by token.
    own: Mutex<BTreeMap<FencingToken, Own>>,
}

#[derive(Debug)]
struct Own {
    owner: String,
    ttl: Duration,
    used: Instant,
}

/// A held lock.
#[derive(Debug)]
pub(crate) struct Held {
    pub(crate) owner: String,
    pub(crate) token: FencingToken,
    pub(crate) ttl: Duration,
    /// This process may take the lock over after this time, unless it is extended.
    pub(crate) left: Duration,
}

impl PostgresLocks {
    /// Connects to a database, such as `host=db user=shop dbname=shop` or `postgresql://shop@db/shop`, and creates or
    /// migrates the [tables](crate::SETUP). Of several hosts, it uses the one that accepts writes.
    ///
    /// # Errors
    ///
    /// [`Unanswered::Refused`] names the setting that you must change. [`Unanswered::Unknown`] if the server does not respond.
    pub async fn connect<T>(config: &str, tls: T) -> Result<Self, Unanswered>
    where
        T: MakeTlsConnect<Socket> + Clone + Send + Sync + 'static,
        T::Stream: Send,
        T::TlsConnect: Send,
        <T::TlsConnect as TlsConnect<Socket>>::Future: Send,
    {
        Self::connect_lazy(config, tls)?.ready().await
    }

    /// Like [`connect`](Self::connect), but without waiting for the database, so that your program can start while it
    /// is down. Calls fail until it responds.
    ///
    /// # Errors
    ///
    /// [`Unanswered::Refused`] if `config` is malformed.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    pub fn connect_lazy<T>(config: &str, tls: T) -> Result<Self, Unanswered>
    where
        T: MakeTlsConnect<Socket> + Clone + Send + Sync + 'static,
        T::Stream: Send,
        T::TlsConnect: Send,
        <T::TlsConnect as TlsConnect<Socket>>::Future: Send,
    {
        let config = config.parse::<Config>().map_err(|error| {
            Unanswered::Refused(format!(
                "{}. `PostgresLocks::from_url` knows more options",
                malformed(&error)
            ))
        })?;
        // The rest of a password would be taken for the host, and appear in every error.
        let has_at_sign = |host: &Host| matches!(host, Host::Tcp(name) if name.contains('@'));
        if config.get_hosts().iter().any(has_at_sign) {
            return Err(Unanswered::Refused(
                "write an `@` in the user name or password of a URL as `%40`".to_owned(),
            ));
        }
        Ok(Self::new(&Database::new(config, tls)))
    }

    /// Like [`connect_lazy`](Self::connect_lazy), with the connection strings and the TLS of [`connect`](crate::connect).
    ///
    /// # Errors
    ///
    /// [`Unanswered::Refused`] if `url` is malformed, or names a certificate that cannot be read.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    pub fn from_url(url: &str) -> Result<Self, Unanswered> {
        Ok(Self::new(&Database::from_url(url)?))
    }

    pub(crate) fn new(database: &Database) -> Self {
        let table = Arc::new(Table {
            lanes: Lanes::to(database),
            sweeps: ScanPace::new(SWEEP_EVERY),
            runtime: database.runtime().clone(),
            heartbeats: Heartbeats::default(),
            index_turn: Semaphore::new(1),
            own: Mutex::default(),
        });
        let (poller, requests) = mpsc::channel(REQUESTS_MAX);
        database.runtime().spawn(renewal_and_waiting::run(Arc::clone(&table), requests));
        Self { table, poller }
    }

    async fn ready(self) -> Result<Self, Unanswered> {
        self.table.lanes.records().ready().await?;
        Ok(self)
    }

    pub(crate) fn background(&self) -> &Lane {
        self.table.lanes.background()
    }

    /// Tries to take a lock. Returns its holder, and whether this call has acquired it.
    pub(crate) async fn acquire(
        &self,
        name: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<(Held, bool), Fault> {
        if owner.contains('\0') {
            return Err(Fault::new(
                Kind::Refused,
                "PostgreSQL cannot store an owner with a NUL byte in its name",
            ));
        }
        let key = escape(name);
        let ttl_ms = bigint(millis(ttl));
        let (held, is_new) = loop {
            let expired = self.table.heartbeats.expired(&key);
            let token = expired.map(|expired| expired.token);
            let beat = expired.map(|expired| expired.beat);
            let params = [param(&key), param(&owner), param(&ttl_ms), param(&token), param(&beat)];
            let row = self.table.lanes.acquiring(name).call("quorate_acquire", &params).await?;
            // If the row shows no live holder, the lock has become free during the call, so try again.
            if let Some(held) = self.table.held(&key, &row) {
                let is_new: bool = row.get("is_new");
                if is_new || !held.left.is_zero() {
                    break (held, is_new);
                }
            }
        };
        if held.owner == owner {
            self.table.remember(&held);
            self.wake_waiters();
            if reserved_names::is_job_or_primary(name) {
                Box::pin(self.claim(&key, &held)).await?;
            }
            self.sweep_if_due();
        }
        Ok((held, is_new))
    }

    /// Deletes the rows of old locks. A program without the shared state does this only when it adds a row.
    pub(crate) fn sweep_if_due(&self) {
        let Some(began) = self.table.sweeps.try_begin() else { return };
        let table = Arc::clone(&self.table);
        self.table.runtime.spawn(async move {
            let swept = table.lanes.background().run("quorate_sweep_locks", &[]).await;
            table.sweeps.end(began);
            if let Err(error) = swept {
                tracing::warn!(%error, "could not delete the rows of old locks");
            }
        });
    }

    /// Shuts out the fenced transactions of earlier holders before the work begins.
    async fn claim(&self, name: &str, held: &Held) -> Result<(), Fault> {
        let store = quorate_lock::store_id(self)
            .await
            .map_err(|error| Fault::new(Kind::Unknown, error.to_string()))?;
        let store = String::from_utf8_lossy(&store).into_owned();
        let token = bigint(held.token.0);
        let patience = bigint(millis((held.ttl / 5).min(CLAIM_MAX)));
        let params = [param(&name), param(&token), param(&store), param(&patience)];
        match self.background().run("quorate_claim_first", &params).await {
            Ok(()) => Ok(()),
            // A fence does not know the store, so it would take the lock away from one that may still be running.
            Err(error) if error.code == Some(SqlState::from_code("QR002")) => Err(error),
            // Work that does not use the fence must still run. Other work fails at its first fence, for the same reason.
            Err(error) if error.kind == Kind::Refused => {
                tracing::warn!(lock = name, %error, "could not claim a lock, so an earlier holder can commit until this one's first fenced transaction");
                Ok(())
            }
            Err(error) => Err(Fault { kind: Kind::Unknown, ..error }),
        }
    }

    pub(crate) async fn renew(&self, name: &str, token: FencingToken) -> Result<bool, Fault> {
        let own = self.table.own.lock().get_mut(&token).map(|own| {
            own.used = Instant::now();
            (own.owner.clone(), own.ttl)
        });
        let (owner, ttl) = own.unzip();
        let gap = TICK.min(ttl.unwrap_or_default() / 40);
        let extend = |reply| {
            Request::Extend(Extend {
                name: escape(name),
                token: bigint(token.0),
                owner,
                gap,
                asked: Instant::now(),
                reply,
            })
        };
        self.ask_poller(extend).await
    }

    /// Releases a lock. Returns whether `token` held it.
    pub(crate) async fn unlock(&self, name: &str, token: FencingToken) -> Result<bool, Fault> {
        let owner = self.table.own.lock().get(&token).map(|own| own.owner.clone());
        let lane = self.table.lanes.releasing(name);
        let name = escape(name);
        let stored_token = bigint(token.0);
        let params = [param(&name), param(&stored_token), param(&owner)];
        let row = lane.call("quorate_release", &params).await?;
        self.table.own.lock().remove(&token);
        self.wake_waiters();
        Ok(row.get(0))
    }

    pub(crate) async fn held(&self, name: &str) -> Result<Option<Held>, Fault> {
        let key = escape(name);
        let rows = self.table.lanes.reading(name).read(only(&key)).await?;
        let held = rows.first().and_then(|row| self.table.held(&key, row));
        Ok(held.filter(|held| !held.left.is_zero()))
    }

    /// A page of the held locks under `prefix`, and whether more follow.
    pub(crate) async fn list(
        &self,
        prefix: &str,
        after: &str,
    ) -> Result<(Vec<(String, Held)>, bool), Fault> {
        let reader = self.table.lanes.reading(prefix);
        let prefix = escape(prefix);
        let end = prefix_end(&prefix);
        let mut after = escape(after);
        loop {
            let start = only(&after).end.max(prefix.clone());
            let rows = reader.read(start..end.clone()).await?;
            let held = rows.iter().filter_map(|row| {
                Some((unescape(row.get("name")), self.table.held(row.get("name"), row)?))
            });
            let held: Vec<_> = held.filter(|(_, held)| !held.left.is_zero()).collect();
            match rows.get(PAGE - 1) {
                Some(last) if held.is_empty() => after = last.get("name"),
                last => return Ok((held, last.is_some())),
            }
        }
    }

    pub(crate) async fn record(&self, key: &str) -> Result<Option<(Vec<u8>, u64)>, Fault> {
        let rows = self.table.lanes.record_reader().read(only(&escape(key))).await?;
        Ok(rows.first().map(|row| (row.get("value"), row.get::<_, i64>("version").unsigned_abs())))
    }

    pub(crate) async fn swap(&self, key: &str, version: u64, value: &[u8]) -> Result<bool, Fault> {
        // New jobs add themselves to the index by the hundred, and retry after a conflict. Of their concurrent swaps only
        // one can succeed, so the others would just fill the lane.
        let index_turn =
            (key == reserved_names::JOB_INDEX).then(|| self.table.index_turn.try_acquire());
        if let Some(Err(_)) = index_turn {
            return Ok(false);
        }
        let key = escape(key);
        let version = bigint(version);
        let params = [param(&key), param(&version), param(&value)];
        let row = self.table.lanes.records().call("quorate_swap", &params).await?;
        self.wake_waiters();
        Ok(row.get(0))
    }

    pub(crate) async fn wait(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Fault> {
        let prefix = escape(prefix);
        self.wait_in(prefix.clone()..prefix_end(&prefix), seen, wait).await
    }

    /// As [`wait`](Self::wait), but ignores longer names.
    pub(crate) async fn wait_for(
        &self,
        name: &str,
        seen: u64,
        wait: Duration,
    ) -> Result<u64, Fault> {
        self.wait_in(only(&escape(name)), seen, wait).await
    }

    async fn wait_in(&self, names: Range<String>, seen: u64, wait: Duration) -> Result<u64, Fault> {
        let changed = self.ask_poller(|reply| Request::Wait(Wait { names, seen, reply }));
        if seen == 0 {
            // The caller has seen nothing yet, so the next tick answers it.
            return changed.await;
        }
        timeout(wait, changed).await.unwrap_or(Ok(seen))
    }

    async fn ask_poller<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<Result<T, Fault>>) -> Request,
    ) -> Result<T, Fault> {
        let (reply, response) = oneshot::channel();
        // If this fails, it drops `reply`.
        let _ = self.poller.send(request(reply)).await;
        response.await.unwrap_or_else(|_| Err(Fault::stopped()))
    }

    fn wake_waiters(&self) {
        // A full queue means that a tick is due anyway.
        let _ = self.poller.try_send(Request::Changed);
    }
}

impl Table {
    /// Reads a row of `quorate_locks`. `None` if the lock is free.
    fn held(&self, name: &str, row: &Row) -> Option<Held> {
        let owner = row.get::<_, Option<String>>("owner")?;
        let ttl = Duration::from_millis(row.get::<_, i64>("ttl_ms").unsigned_abs());
        let beat = Beat { token: row.get("token"), beat: row.get("beat"), ttl };
        Some(Held {
            owner,
            token: FencingToken(beat.token.unsigned_abs()),
            ttl,
            left: self.heartbeats.observe(name, beat),
        })
    }

    fn remember(&self, held: &Held) {
        let mut own = self.own.lock();
        if own.len().is_power_of_two() {
            own.retain(|_, own| own.used.elapsed() < own.ttl.saturating_add(FORGET_AFTER));
        }
        own.insert(
            held.token,
            Own { owner: held.owner.clone(), ttl: held.ttl, used: Instant::now() },
        );
    }

    /// How long a heartbeat may go unanswered: a fifth of the shortest TTL.
    fn patience(&self) -> Duration {
        let shortest = self
            .own
            .lock()
            .values()
            .filter(|own| own.used.elapsed() < own.ttl)
            .map(|own| own.ttl)
            .min();
        shortest.map_or(PATIENCE_MAX, |ttl| (ttl / 5).clamp(PATIENCE_MIN, PATIENCE_MAX))
    }
}

impl LockService for PostgresLocks {
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> Asked<'a, Option<FencingToken>> {
        Box::pin(async move {
            let (held, _) = self.acquire(name, owner, ttl).await?;
            Ok((held.owner == owner).then_some(held.token))
        })
    }

    fn extend<'a>(&'a self, name: &'a str, ticket: FencingToken) -> Asked<'a, bool> {
        Box::pin(async move { Ok(self.renew(name, ticket).await?) })
    }

    fn release<'a>(&'a self, name: &'a str, ticket: FencingToken) -> Asked<'a, ()> {
        Box::pin(async move { Ok(self.unlock(name, ticket).await.map(drop)?) })
    }

    fn holder<'a>(&'a self, name: &'a str) -> Asked<'a, Option<(String, FencingToken)>> {
        Box::pin(async move { Ok(self.held(name).await?.map(|held| (held.owner, held.token))) })
    }

    fn get<'a>(&'a self, key: &'a str) -> Asked<'a, Option<(Vec<u8>, u64)>> {
        Box::pin(async move { Ok(self.record(key).await?) })
    }

    fn compare_and_swap<'a>(
        &'a self,
        key: &'a str,
        version: u64,
        value: Vec<u8>,
    ) -> Asked<'a, bool> {
        Box::pin(async move { Ok(self.swap(key, version, &value).await?) })
    }

    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> Asked<'a, u64> {
        Box::pin(async move { Ok(self.wait(prefix, seen, wait).await?) })
    }

    fn election_max(&self) -> Duration {
        RESTART_MAX
    }
}

/// The range that contains nothing but `name`.
fn only(name: &str) -> Range<String> {
    name.to_owned()..format!("{name}\u{1}")
}

/// The lowest text after all that begin with `prefix`.
fn prefix_end(prefix: &str) -> String {
    let mut end = prefix.to_owned();
    while let Some(last) = end.pop() {
        if let Some(next) = (last..=char::MAX).nth(1) {
            return format!("{end}{next}");
        }
    }
    char::MAX.into()
}

/// As in `quorate_read_locks`.
const PAGE: usize = 1_000;
const REQUESTS_MAX: usize = 4_096;
const SWEEP_EVERY: Duration = Duration::from_secs(2);
const CLAIM_MAX: Duration = Duration::from_secs(3);
const PATIENCE_MIN: Duration = Duration::from_secs(1);
const PATIENCE_MAX: Duration = Duration::from_secs(5);

/// How long after its TTL this process remembers a lock that it has neither extended nor released.
const FORGET_AFTER: Duration = Duration::from_secs(60);

/// How long PostgreSQL may take to restart.
const RESTART_MAX: Duration = Duration::from_secs(2);
