//! A PostgreSQL backend for quorate's locks, jobs and failover, with fencing tokens that the database enforces.
//!
//! The crate has two parts, which you can use together or separately:
//!
//! - [`PostgresLocks`] stores the locks in the database. Use it with `quorate-lock` or `quorate-failover`, instead of
//!   embedding `quorate`, if your service already has PostgreSQL and needs no cluster of its own.
//! - [`Fence`] makes the database reject the transactions of a process that has lost its lock. A process that was
//!   paused doesn't know that its lock has expired, and keeps writing. No lock service can prevent that, but the
//!   database can: each transaction presents its fencing token, and fails if the database has seen a higher one.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate-lock = { path = "../quorate/crates/quorate-lock", features = ["cron"] }
//! quorate-postgres = { path = "../quorate/crates/quorate-postgres" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! tokio-postgres = "0.7"
//! ```
//!
//! ```no_run
//! use quorate_lock::Job;
//! use quorate_postgres::{Fence as _, PostgresLocks};
//! use tokio_postgres::NoTls;
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let url = "postgresql://shop@db/shop";
//!     let locks = PostgresLocks::connect(url, NoTls).await?;
//!     let job = Job::new(locks, "payroll").cron("0 6 1 * *", "Europe/Berlin");
//!     job.run(|run| async move {
//!         let (mut database, connection) = tokio_postgres::connect(url, NoTls).await?;
//!         tokio::spawn(connection);
//!         let transaction = database.transaction().await?;
//!         run.fence(&transaction).await?; // must come first in the transaction
//!         transaction.execute("UPDATE months SET paid = true", &[]).await?;
//!         Ok(transaction.commit().await?)
//!     })
//!     .await?;
//!     Ok(())
//! }
//! ```
//!
//! You can fence with any lock guard: one from `state.lock` or `state.exclusively`, the run of a job, or the role of a
//! primary. With another database client, such as `sqlx`, execute [`FENCE`] with the lock's two [`arguments`].
//!
//! # Invariants
//!
//! - **B1** After a holder's first fenced transaction, no transaction of an earlier holder takes effect.
//! - **B2** An earlier holder that stalls inside a transaction does not block a later holder forever.
//! - **B3** At most one process relies on a lock. This does not depend on any machine's wall clock.
//!
//! To guarantee B2, the first transaction of a new holder terminates the connections on which earlier holders have open
//! transactions, provided that they use the same database role. With `SET quorate.old_holder = 'wait'`, it waits for
//! them instead.
//!
//! To guarantee B3, the holder sends heartbeats, and another process takes the lock only after it has seen none for a
//! full TTL. Waiting processes poll four times per second.
//!
//! # Out of scope
//!
//! Transactions that don't call the fence aren't protected. Locks also don't survive the loss of the database's most
//! recent transactions, so if a standby server can take over, configure [synchronous replication][synchronous].
//!
//! # Sources
//!
//! The PostgreSQL manual, "Explicit Locking": row locks, and advisory locks with two keys.
//!
//! [synchronous]: https://www.postgresql.org/docs/current/warm-standby.html#SYNCHRONOUS-REPLICATION

mod fence;
mod locks;
mod servers;
mod session;

pub use fence::{FENCE, Fence, FenceError, arguments};
pub use locks::PostgresLocks;

/// The SQL script that creates this crate's tables and functions. It is idempotent. Run it once, as the role that owns
/// your other tables.
pub const SETUP: &str = include_str!("setup.sql");

/// Escapes a name for storage. Job names contain NUL bytes, which PostgreSQL can't store in text.
fn stored(name: &str) -> String {
    name.replace('\\', r"\\").replace('\0', r"\0")
}

/// Converts with saturation, because PostgreSQL has only signed integers.
fn number(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
