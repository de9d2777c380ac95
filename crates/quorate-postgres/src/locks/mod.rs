//! [`PostgresLocks`]: a lock is a row with its holder's token and a heartbeat counter.

mod acquisition;
mod change_polling;
mod expiry;
mod lock_service;
mod read_batching;
mod renewal;
mod write_batching;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::internal::reserved_names;
use quorate_core::{FencingToken, Unanswered};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::config::Host;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Config, Row, Socket};

pub(crate) use self::acquisition::Attempt;
use self::change_polling::{Request, Wait};
use self::expiry::{Beat, Heartbeats};
use self::read_batching::{BatchReader, start_reader};
use self::renewal::{Renewal, Renewer};
pub(crate) use self::write_batching::TurnRequest;
use self::write_batching::{BatchWriter, Write, start_writer};
use crate::connection::{Connection, Database, Fault, Kind, Lane, Listener, Tasks, malformed};
use crate::scan_pace::ScanPace;
use crate::sql_values::{bigint, escape, unescape};

/// Locks, and the records of jobs and failover, in a PostgreSQL database. Clones share their connections: one for
/// heartbeats, one for cleanup, one for notifications, one for all other calls, and two more for the heartbeats of a primary.
#[derive(Debug, Clone)]
pub struct PostgresLocks {
    table: Arc<Table>,
    poller: mpsc::Sender<Request>,
    listener: Listener,
}

#[derive(Debug)]
struct Table {
    /// The writer, the two readers and the poller each have one statement in it at a time.
    lane: Lane,
    writer: BatchWriter,
    lock_reader: BatchReader,
    record_reader: BatchReader,
    renewer: Renewer,
    /// A primary relies on less than half of its lease, so it can't wait for one response before it renews again.
    primary_renewer: Renewer,
    /// Claims and cleanup, which may take seconds.
    background: Lane,
    sweeps: ScanPace,
    tasks: Tasks,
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
        let tasks = database.tasks();
        let lane = Connection::to(database).lane(SLOTS);
        let table = Arc::new(Table {
            writer: start_writer(tasks, lane.clone()),
            lock_reader: start_reader(tasks, lane.clone(), "quorate_read_locks"),
            record_reader: start_reader(tasks, lane.clone(), "quorate_read_records"),
            lane,
            renewer: Renewer::start(database, 1),
            primary_renewer: Renewer::start(database, 2),
            background: Connection::to(database).lane(SLOTS),
            sweeps: ScanPace::new(SWEEP_EVERY),
            tasks: tasks.clone(),
            heartbeats: Heartbeats::default(),
            index_turn: Semaphore::new(1),
            own: Mutex::default(),
        });
        let (poller, requests) = mpsc::channel(REQUESTS_MAX);
        tasks.spawn("polling for changes", change_polling::run(Arc::clone(&table), requests));
        Self { table, poller, listener: Listener::start(database) }
    }

    async fn ready(self) -> Result<Self, Unanswered> {
        self.table.lane.ready().await?;
        Ok(self)
    }

    pub(crate) const fn listener(&self) -> &Listener {
        &self.listener
    }

    pub(crate) fn background(&self) -> &Lane {
        &self.table.background
    }

    /// Deletes the rows of old locks. A program without the shared state does this only when it adds a row.
    pub(crate) fn sweep_if_due(&self) {
        let Some(began) = self.table.sweeps.try_begin() else { return };
        let table = Arc::clone(&self.table);
        self.table.tasks.spawn("deleting old locks", async move {
            let swept = table.background.run("quorate_sweep_locks", &[]).await;
            table.sweeps.end(began);
            if let Err(error) = swept {
                tracing::warn!(%error, "could not delete the rows of old locks");
            }
        });
    }

    pub(crate) async fn renew(
        &self,
        name: &str,
        token: FencingToken,
        wait: Duration,
    ) -> Result<bool, Fault> {
        let own = self.table.own.lock().get_mut(&token).map(|own| {
            own.used = Instant::now();
            (own.owner.clone(), own.ttl)
        });
        let (owner, ttl) = own.unzip();
        let ttl = ttl.unwrap_or_default();
        let wait = wait.min(renewal::WAIT_MAX);
        let renewal = Renewal { name: escape(name), token: bigint(token.0), owner, ttl, wait };
        let renewed = when_row_is_free(|| self.table.renewer(name).renew(renewal.clone()));
        timeout(wait, renewed).await.unwrap_or_else(|_| Err(Fault::late(Kind::Unknown)))
    }

    /// Releases a lock. Returns whether `token` held it.
    pub(crate) async fn unlock(&self, name: &str, token: FencingToken) -> Result<bool, Fault> {
        let owner = self.table.own.lock().get(&token).map(|own| own.owner.clone());
        let was_held = self.write(Write::release(name, Some(token.0), owner)).await?;
        self.table.own.lock().remove(&token);
        Ok(was_held)
    }

    /// Gives up the lock or its next turn, if `owner` has either.
    pub(crate) async fn withdraw(&self, name: &str, owner: &str) -> Result<(), Fault> {
        self.write(Write::release(name, None, Some(owner.to_owned()))).await.map(drop)
    }

    async fn write(&self, write: Write) -> Result<bool, Fault> {
        let send = || async { Ok(self.table.writer.send(write.clone()).await??.is_written) };
        let is_written = when_row_is_free(send).await?;
        self.wake_waiters();
        Ok(is_written)
    }

    pub(crate) async fn held(&self, name: &str) -> Result<Option<Held>, Fault> {
        let key = escape(name);
        let rows = self.table.lock_reader.read(only(&key)).await?;
        let held = rows.first().and_then(|row| self.table.held(&key, row));
        Ok(held.filter(|held| !held.left.is_zero()))
    }

    /// A page of the held locks under `prefix`, and whether more follow.
    pub(crate) async fn list(
        &self,
        prefix: &str,
        after: &str,
    ) -> Result<(Vec<(String, Held)>, bool), Fault> {
        let prefix = escape(prefix);
        let end = prefix_end(&prefix);
        let mut after = escape(after);
        loop {
            let start = only(&after).end.max(prefix.clone());
            let rows = self.table.lock_reader.read(start..end.clone()).await?;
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
        let rows = self.table.record_reader.read(only(&escape(key))).await?;
        Ok(rows.first().map(|row| (row.get("value"), row.get::<_, i64>("version").unsigned_abs())))
    }

    /// Without a value, it deletes the record.
    pub(crate) async fn swap(
        &self,
        key: &str,
        version: u64,
        value: Option<Vec<u8>>,
    ) -> Result<bool, Fault> {
        // New jobs add themselves to the index by the hundred, and retry after a conflict. Of their concurrent swaps only
        // one can succeed, so the others would just fill the batch.
        let index_turn =
            (key == reserved_names::JOB_INDEX).then(|| self.table.index_turn.try_acquire());
        if let Some(Err(_)) = index_turn {
            return Ok(false);
        }
        self.write(Write::swap(key, version, value)).await
    }

    pub(crate) async fn wait(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Fault> {
        self.listen_for_commands();
        let prefix = escape(prefix);
        let names = prefix.clone()..prefix_end(&prefix);
        let changed = async {
            let (reply, response) = oneshot::channel();
            // If this fails, it drops `reply`.
            let _ = self.poller.send(Request::Wait(Wait { names, seen, reply })).await;
            response.await.unwrap_or_else(|_| Err(Fault::stopped()))
        };
        if seen == 0 {
            // The caller has seen nothing yet, so the next tick answers it.
            return changed.await;
        }
        timeout(wait, changed).await.unwrap_or(Ok(seen))
    }

    fn listen_for_commands(&self) {
        let poller = self.poller.downgrade();
        self.listener.subscribe("quorate_commands", move |_| {
            if let Some(poller) = poller.upgrade() {
                // A full queue means that a tick is due anyway.
                let _ = poller.try_send(Request::Changed);
            }
        });
    }

    fn wake_waiters(&self) {
        // A full queue means that a tick is due anyway.
        let _ = self.poller.try_send(Request::Changed);
    }
}

impl Table {
    fn renewer(&self, name: &str) -> &Renewer {
        if reserved_names::is_primary(name) { &self.primary_renewer } else { &self.renewer }
    }

    /// Reads a row of `quorate_locks`. `None` if the lock is free.
    fn held(&self, name: &str, row: &Row) -> Option<Held> {
        let owner = row.get::<_, Option<String>>("owner")?;
        Some(self.observe(
            name,
            owner,
            Beat::new(row.get("token"), row.get("beat"), row.get("ttl_ms")),
        ))
    }

    fn observe(&self, name: &str, owner: String, beat: Beat) -> Held {
        let token = FencingToken(beat.token.unsigned_abs());
        Held { owner, token, ttl: beat.ttl, left: self.heartbeats.observe(name, beat) }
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
}

/// Repeats a write while it returns `None`, which means that another transaction has locked its row.
async fn when_row_is_free<T, F>(write: impl Fn() -> F) -> Result<T, Fault>
where
    F: Future<Output = Result<Option<T>, Fault>>,
{
    let began = Instant::now();
    loop {
        if let Some(result) = write().await? {
            return Ok(result);
        }
        if began.elapsed() >= LOCKED_MAX {
            return Err(Fault::row_locked());
        }
        sleep(SOON.max(began.elapsed() / 8)).await;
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
const SLOTS: usize = 4;

/// How often a waiter polls, and the shortest pause between two statements that are repeated.
pub(crate) const TICK: Duration = Duration::from_millis(250);
pub(crate) const SOON: Duration = Duration::from_millis(10);

/// As the lock timeout in `quorate_begin`.
const LOCKED_MAX: Duration = Duration::from_secs(2);

/// How long after its TTL this process remembers a lock that it has neither seen, extended nor released.
const FORGET_AFTER: Duration = Duration::from_secs(60);
