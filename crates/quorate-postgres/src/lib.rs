//! quorate's shared state, locks, jobs and failover on PostgreSQL, with fencing tokens that the database enforces.
//!
//! The crate has three parts, which you can use together or separately:
//!
//! - [`connect`] returns the whole shared state without any node: collections, transactions, watches, locks, service
//!   registration and jobs. Use it if your instances have no disks, or your data outgrows a cluster's memory.
//! - [`PostgresLocks`] is only the lock store, for `quorate-lock` and `quorate-failover`.
//! - [`Fence`] makes the database reject your own transactions once their process has lost its lock. A process that was
//!   paused doesn't know that its lock has expired, and keeps writing. No lock service can prevent that, but the
//!   database can: each transaction presents its fencing token, and fails if the database has seen a higher one.
//!
//! To choose between PostgreSQL and a cluster at run time, use `quorate::connect` instead; this crate is the lighter
//! dependency.
//!
//! It needs PostgreSQL 12 or later, and works through PgBouncer in transaction mode.
//! [`postgres.md`](REPOSITORY/blob/HEAD/docs/guides/postgres.md) is the
//! manual.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-postgres = { git = "REPOSITORY", features = ["cron"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! tokio-postgres = "0.7"
//! ```
//!
//! ```no_run
//! use quorate_postgres::Fence as _;
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let url = "postgresql://shop@db/shop";
//!     let state = quorate_postgres::connect(url).await?;
//!     state.collection::<u64>("visits/").update_or_default("home", |count| *count += 1).await?;
//!
//!     let job = state.job("payroll").cron("0 6 1 * *", "Europe/Berlin");
//!     let payroll = job.try_run(async move |run| {
//!         let (mut database, connection) = tokio_postgres::connect(url, tokio_postgres::NoTls).await?;
//!         tokio::spawn(connection);
//!         let transaction = database.transaction().await?;
//!         run.fence(&transaction).await?; // must come first in the transaction
//!         transaction.execute("UPDATE months SET paid = true", &[]).await?;
//!         Ok(transaction.commit().await?)
//!     });
//!     state.runner().task("payroll", payroll).run_until_signal().await?; // SIGTERM or Ctrl-C
//!     Ok(())
//! }
//! ```
//!
//! You can fence with any lock guard: one from `state.lock` or `state.exclusively`, the run of a job, or the role of a
//! primary. With another database client, such as `sqlx`, execute [`FENCE`] with the lock's two [`arguments`].
//!
//! # Invariants
//!
//! - **B1** After a holder's [claim](Claim) or first fenced transaction, no transaction of an earlier holder takes effect.
//! - **B2** An earlier holder that stalls inside a transaction does not block a later holder forever.
//! - **B3** At most one process relies on a lock.
//! - **B4** The shared state responds as a `Store` does, and is linearizable. A write that is reported as failed has no
//!   effect.
//! - **B5** A read never comes from a standby, or shows a commit that still waits for its synchronous standby. If the
//!   database loses a commit that a watch has seen, the watch gets a gap.
//!
//! For B2, a claim terminates the connections on which earlier holders have open transactions. If its role may not do
//! that, it fails after 3 s and names them.
//!
//! For B3, the holder sends heartbeats, and another process takes the lock only after it has seen none for a full TTL on
//! its own clock. Short-lived programs use the server's clock instead: one records that the heartbeat is overdue, and a
//! TTL later another may take the lock.
//!
//! For B4, no rule is repeated in SQL. Each process loads the rows that a batch of commands names, applies the commands
//! to a partial `Store`, and commits the result if none of those rows has changed.
//!
//! # Out of scope
//!
//! Transactions that don't call the fence aren't protected. Nothing survives the loss of the database's most recent
//! transactions, so if a standby server can take over, configure [synchronous replication][synchronous].
//!
//! # Sources
//!
//! - The PostgreSQL manual: "Explicit Locking", "Transaction Management" in PL/pgSQL, and "Connection Strings".
//! - Kung and Robinson 1981: optimistic concurrency control.
//!
//! [synchronous]: https://www.postgresql.org/docs/current/warm-standby.html#SYNCHRONOUS-REPLICATION

mod connection;
mod fence;
pub mod internal;
mod locks;
mod moves;
mod scan_pace;
mod sql_values;
mod state;

use quorate_dist_state::BoxError;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Config, Socket};

use self::connection::Database;
use self::state::Postgres;
pub use connection::SETUP;
pub use fence::{CLAIM, Claim, FENCE, Fence, FenceError, arguments, claim_arguments};
pub use locks::PostgresLocks;
pub use quorate_core::Unanswered;
pub use quorate_dist_state::{
    Collection, Error, ErrorKind, Event, Events, Lock, Mirror, State, Tx,
};
pub use quorate_kv::{Failure, LockError, Watched};
pub use quorate_lock::Job;

/// The types of [jobs](Job): their runs, and the commands and status for operators.
pub mod jobs {
    pub use quorate_lock::{
        CurrentRun, JobError, JobState, JobStatus, Jobs, LastSuccess, Outcome, PastRun, RunError,
    };
    #[cfg(feature = "cron")]
    pub use quorate_lock::{Missed, Run, Scheduled};
}

/// Connects to the shared state in a database, and creates or migrates its [tables](SETUP).
///
/// `url` is a connection string of libpq or sqlx, such as `postgresql://shop@db/shop?sslmode=verify-full` or
/// `host=db user=shop`. The `PG*` variables and `~/.pgpass` supply what it leaves out. Of several hosts, the one that
/// accepts writes is used. Passwords and certificates are read again for each new connection. Connecting is cancel safe.
///
/// Unlike libpq, it uses the first host's password for all hosts, supports neither `sslcrl` nor `require_auth`, and
/// ignores `PGSERVICE`, `PGSSLCRLDIR`, `PGGSSENCMODE`, `PGREQUIREPEER`, `PGREQUIRESSL` and `root.crl`.
///
/// # Errors
///
/// [`Unanswered::Refused`] names the setting or privilege that you must change. [`Unanswered::Unknown`] if the server
/// cannot be reached, or does not accept writes.
pub async fn connect(url: &str) -> Result<State, Unanswered> {
    Postgres::connect(Database::from_url(url)?).await
}

/// Like [`connect`], but calls `password` for each new connection. Use it for tokens that expire, such as those of a
/// cloud's identity service.
///
/// ```no_run
/// # async fn fetch_token() -> std::io::Result<String> { Ok(String::new()) }
/// # async fn run() -> Result<(), quorate_postgres::Unanswered> {
/// let url = "postgresql://shop@db/shop?sslmode=verify-full";
/// let state = quorate_postgres::connect_with_password(url, || async { Ok(fetch_token().await?) }).await?;
/// # Ok(())
/// # }
/// ```
///
/// # Errors
///
/// As [`connect`]. If `password` fails or takes more than 10 s, so does that attempt to connect.
pub async fn connect_with_password<F>(
    url: &str,
    password: impl Fn() -> F + Send + Sync + 'static,
) -> Result<State, Unanswered>
where
    F: Future<Output = Result<String, BoxError>> + Send + 'static,
{
    Postgres::connect(Database::with_password(url, password)).await
}

/// Like [`connect`], with a configuration and a TLS connector of your own. It fails in the same ways.
pub async fn connect_with<T>(config: Config, tls: T) -> Result<State, Unanswered>
where
    T: MakeTlsConnect<Socket> + Clone + Send + Sync + 'static,
    T::Stream: Send,
    T::TlsConnect: Send,
    <T::TlsConnect as TlsConnect<Socket>>::Future: Send,
{
    Postgres::connect(Database::new(config, tls)).await
}
