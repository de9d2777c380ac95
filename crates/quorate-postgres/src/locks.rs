//! A lock is a row with the token of its holder. The holder raises the number `beat` again and again.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{
    Asked, BootClock, Clock as _, FencingToken, Instant, LockService, Unanswered, millis,
};
use tokio::sync::OnceCell;
use tokio_postgres::config::Host;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Config, Row, Socket};

use crate::session::Session;
use crate::{SETUP, number, stored};

/// Locks in a PostgreSQL database, for services that have nothing else. Clones share one connection.
#[derive(Debug, Clone)]
pub struct PostgresLocks {
    session: Arc<Session>,
    /// Set once the tables are known to exist.
    setup: Arc<OnceCell<()>>,
    /// By the names of the locks.
    beats: Arc<Mutex<BTreeMap<String, Beat>>>,
}

/// The newest sign of life of a holder.
#[derive(Debug, Clone, Copy)]
struct Beat {
    token: i64,
    beat: i64,
    /// This process saw it first at this time. So no clock of another machine counts.
    since: Instant,
}

/// The row of a held lock.
struct Held {
    owner: String,
    token: i64,
    beat: i64,
    /// The holder has been silent for the whole TTL.
    is_over: bool,
}

impl PostgresLocks {
    /// Connects to a database, such as `host=db user=shop dbname=shop` or `postgresql://shop@db/shop`. Creates the
    /// [tables](SETUP) if they are missing. Several hosts may be named: the one that accepts writes is used.
    ///
    /// # Errors
    ///
    /// [`Unanswered::Refused`] names the setting that you must change. [`Unanswered::Unknown`] if the server does not answer.
    pub async fn connect<T>(config: &str, tls: T) -> Result<Self, Unanswered>
    where
        T: MakeTlsConnect<Socket> + Clone + Send + Sync + 'static,
        T::Stream: Send,
        T::TlsConnect: Send,
        <T::TlsConnect as TlsConnect<Socket>>::Future: Send,
    {
        let locks = Self::connect_lazy(config, tls)?;
        locks.set_up().await?;
        Ok(locks)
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
        let config = config.parse::<Config>();
        let config = config.map_err(|error| {
            let example = "host=db user=shop dbname=shop";
            let cause = error.source().map_or_else(String::new, |cause| format!(": {cause}"));
            Unanswered::Refused(format!("{error}{cause}. An example is `{example}`"))
        })?;
        // The rest of a password would be taken for the host, and appear in every error.
        if config
            .get_hosts()
            .iter()
            .any(|host| matches!(host, Host::Tcp(name) if name.contains('@')))
        {
            return Err(Unanswered::Refused(
                "write an `@` in the user name or password of a URL as `%40`".to_owned(),
            ));
        }
        let session = Arc::new(Session::open(config, tls));
        Ok(Self { session, setup: Arc::default(), beats: Arc::default() })
    }

    async fn set_up(&self) -> Result<(), Unanswered> {
        let create = || {
            self.session.ask(async |client| {
                let found = client.query_typed_one(FIND_TABLES, &[]).await?;
                if found.get(0) { Ok(()) } else { client.batch_execute(SETUP).await }
            })
        };
        self.setup.get_or_try_init(create).await.copied()
    }

    async fn ask<T, F>(&self, call: impl FnOnce(Arc<Client>) -> F) -> Result<T, Unanswered>
    where
        F: Future<Output = Result<T, tokio_postgres::Error>>,
    {
        self.set_up().await?;
        self.session.ask(call).await
    }

    /// Reads the row of a lock. `None` if the lock is free.
    async fn held(&self, name: &str) -> Result<Option<Held>, Unanswered> {
        let name = stored(name);
        let row = self
            .ask(async |client| client.query_typed_opt(FIND_HOLDER, &[(&name, Type::TEXT)]).await);
        Ok(row.await?.and_then(|row| self.read(&row)))
    }

    /// Reads the row of a lock. `None` if it is free.
    fn read(&self, row: &Row) -> Option<Held> {
        let name: &str = row.get("name");
        let mut beats = self.beats.lock();
        let Some(owner) = row.get::<_, Option<String>>("owner") else {
            beats.remove(name);
            return None;
        };
        let (token, beat) = (row.get("token"), row.get("beat"));
        let now = BootClock.now();
        let known = beats.get(name).filter(|known| (known.token, known.beat) == (token, beat));
        let since = known.map_or(now, |known| known.since);
        if known.is_none() {
            beats.insert(name.to_owned(), Beat { token, beat, since });
        }
        let ttl = Duration::from_millis(row.get::<_, i64>("ttl_ms").unsigned_abs());
        Some(Held { owner, token, beat, is_over: now.since(since) >= ttl })
    }

    async fn acquire(
        &self,
        name: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<FencingToken>, Unanswered> {
        if owner.contains('\0') {
            let text = "PostgreSQL cannot store an owner with a NUL byte in its name";
            return Err(Unanswered::Refused(text.to_owned()));
        }
        let mut held = self.held(name).await?;
        if held.as_ref().is_none_or(|held| held.is_over) {
            // The row changes only if the old holder still gives no sign of life.
            let (token, beat) = held.map_or((0, 0), |held| (held.token, held.beat));
            let (stored, ttl) = (stored(name), number(millis(ttl)));
            let row = self.ask(async |client| {
                let values = [
                    (&stored as _, Type::TEXT),
                    (&owner as _, Type::TEXT),
                    (&ttl as _, Type::INT8),
                    (&token as _, Type::INT8),
                    (&beat as _, Type::INT8),
                ];
                client.query_typed_opt(ACQUIRE, &values).await
            });
            if let Some(row) = row.await? {
                return Ok(Some(ticket(row.get(0))));
            }
            held = self.held(name).await?;
        }
        Ok(held.filter(|held| held.owner == owner).map(|held| ticket(held.token)))
    }

    /// Changes the row of a lock that `ticket` holds. Returns whether there was one.
    async fn change(
        &self,
        statement: &str,
        name: &str,
        ticket: FencingToken,
    ) -> Result<bool, Unanswered> {
        let (name, token) = (stored(name), number(ticket.0));
        let changed = self.ask(async |client| {
            client.execute_typed(statement, &[(&name, Type::TEXT), (&token, Type::INT8)]).await
        });
        Ok(changed.await? > 0)
    }

    /// A number that differs as soon as a record or the holder of a lock below `prefix` has changed.
    async fn state_of(&self, prefix: &str) -> Result<u64, Unanswered> {
        let prefix = stored(prefix);
        let rows =
            self.ask(async |client| client.query_typed(FIND_ALL, &[(&prefix, Type::TEXT)]).await);
        let mut hash = DefaultHasher::new();
        for row in rows.await? {
            let version = if row.get("is_lock") {
                self.read(&row).filter(|held| !held.is_over).map(|held| held.token)
            } else {
                Some(row.get("token"))
            };
            (row.get::<_, &str>("name"), version).hash(&mut hash);
        }
        Ok(hash.finish().max(1))
    }

    async fn wait(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Unanswered> {
        let end = BootClock.now() + wait;
        loop {
            let now = self.state_of(prefix).await?;
            let left = end.since(BootClock.now());
            if now != seen || left.is_zero() {
                return Ok(now);
            }
            tokio::time::sleep(left.min(LOOK_EVERY)).await;
        }
    }
}

impl LockService for PostgresLocks {
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> Asked<'a, Option<FencingToken>> {
        Box::pin(self.acquire(name, owner, ttl))
    }

    fn extend<'a>(&'a self, name: &'a str, ticket: FencingToken) -> Asked<'a, bool> {
        Box::pin(self.change(EXTEND, name, ticket))
    }

    fn release<'a>(&'a self, name: &'a str, ticket: FencingToken) -> Asked<'a, ()> {
        Box::pin(async move { self.change(RELEASE, name, ticket).await.map(|_| ()) })
    }

    fn holder<'a>(&'a self, name: &'a str) -> Asked<'a, Option<(String, FencingToken)>> {
        Box::pin(async move {
            let held = self.held(name).await?.filter(|held| !held.is_over);
            Ok(held.map(|held| (held.owner, ticket(held.token))))
        })
    }

    fn get<'a>(&'a self, key: &'a str) -> Asked<'a, Option<(Vec<u8>, u64)>> {
        Box::pin(async move {
            let key = stored(key);
            let row =
                self.ask(async |client| client.query_typed_opt(GET, &[(&key, Type::TEXT)]).await);
            Ok(row.await?.map(|row| (row.get(0), row.get::<_, i64>(1).unsigned_abs())))
        })
    }

    fn compare_and_swap<'a>(
        &'a self,
        key: &'a str,
        version: u64,
        value: Vec<u8>,
    ) -> Asked<'a, bool> {
        Box::pin(async move {
            let (key, version) = (stored(key), number(version));
            let statement = if version == 0 { CREATE } else { SWAP };
            let changed = self.ask(async |client| {
                let values = [
                    (&key as _, Type::TEXT),
                    (&value as _, Type::BYTEA),
                    (&version as _, Type::INT8),
                ];
                client.execute_typed(statement, &values).await
            });
            Ok(changed.await? > 0)
        })
    }

    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> Asked<'a, u64> {
        Box::pin(self.wait(prefix, seen, wait))
    }

    fn election_max(&self) -> Duration {
        RESTART_MAX
    }
}

const fn ticket(token: i64) -> FencingToken {
    FencingToken(token.unsigned_abs())
}

const FIND_TABLES: &str = "SELECT to_regclass('quorate_locks') IS NOT NULL";

const FIND_HOLDER: &str = "SELECT * FROM quorate_locks WHERE name = $1";

const FIND_ALL: &str = "\
    SELECT true AS is_lock, name, owner, token, beat, ttl_ms FROM quorate_locks WHERE name ^@ $1 \
    UNION ALL SELECT false, name, NULL, version, 0, 0 FROM quorate_records WHERE name ^@ $1 \
    ORDER BY is_lock, name";

/// The next token is taken while the row is locked, so that the tokens of a lock rise.
const ACQUIRE: &str = "\
    INSERT INTO quorate_locks AS held (name, owner, ttl_ms, token, beat) \
        VALUES ($1, $2, $3, nextval('quorate_tokens'), 0) \
    ON CONFLICT (name) DO UPDATE \
        SET owner = $2, ttl_ms = $3, token = nextval('quorate_tokens'), beat = 0 \
        WHERE held.owner IS NULL OR (held.token = $4 AND held.beat = $5) \
    RETURNING token";

const EXTEND: &str =
    "UPDATE quorate_locks SET beat = beat + 1 WHERE name = $1 AND token = $2 AND owner IS NOT NULL";

const RELEASE: &str = "UPDATE quorate_locks SET owner = NULL WHERE name = $1 AND token = $2";

const GET: &str = "SELECT value, version FROM quorate_records WHERE name = $1";

const CREATE: &str = "\
    INSERT INTO quorate_records (name, value, version) VALUES ($1, $2, $3 + 1) \
    ON CONFLICT (name) DO NOTHING";

const SWAP: &str = "\
    UPDATE quorate_records SET value = $2, version = version + 1 WHERE name = $1 AND version = $3";

/// How often a waiting caller looks for changes.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// How long PostgreSQL may take to restart.
const RESTART_MAX: Duration = Duration::from_secs(2);
