//! A remote client for a quorate cluster, with linearizable reads and writes, typed collections, watches, locks and
//! jobs.
//!
//! Depend on this crate instead of `quorate` when a process needs the cluster's state but shouldn't be a member, such
//! as a short-lived worker or a command-line tool. A client needs no disk and doesn't vote. To choose the backend at
//! run time, use `quorate::connect` instead; this crate is the lighter dependency.
//!
//! A [`Client`] multiplexes concurrent calls over one connection to the cluster port of one node. If that node crashes,
//! hangs or is partitioned from the leader, the client connects to the next one. Every call returns by its deadline,
//! with success, failure or an unknown outcome.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-client = { git = "REPOSITORY" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! ```no_run
//! use quorate_client::Client;
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let client = Client::connect(["10.0.0.1:7946", "10.0.0.2:7946", "10.0.0.3:7946"]).await?;
//!     let stock = client.collection::<u32>("stock/");
//!     stock.set("apples", &50).await?;
//!     assert_eq!(stock.get("apples").await?, Some(50));
//!     Ok(())
//! }
//! ```
//!
//! # A tour of the API
//!
//! - [`Client`] dereferences to the same [`State`] that an embedded node returns, so it has all its methods. Use a
//!   [`ClientBuilder`] to set the cluster name, a token or TLS.
//! - [`Collection`] stores serde values under a key prefix, and retries its writes safely. A [`Mirror`] is a local
//!   cache of a collection, and `changes` reports the raw changes under a prefix.
//! - [`Lock`] is the guard of a distributed lock. It renews itself and carries a [`FencingToken`].
//! - [`Session`] makes raw writes idempotent, so that they can be retried after a lost response.
//! - [`Runner`] runs your servers and background tasks, and shuts them down gracefully.
//! - Every call fails with an [`Error`], whose kind says whether a write may have taken effect.
//!
//! [`clients.md`](REPOSITORY/blob/HEAD/docs/guides/clients.md) has more examples.
//!
//! # Invariants
//!
//! - **A1** A call that is reported as failed had no effect and never will. This includes its earlier attempts.
//! - **A2** The client sends a write once. It retries the write only with a session's sequence number, or after the
//!   node has reported that nothing happened.
//! - **A3** Every call returns by its deadline, even if no node responds or reads a single byte.
//! - **A4** A client talks to one cluster only: that of the first node that accepted it. A node that has no cluster
//!   refuses clients.
//! - **A5** A client without the token learns nothing, and the token appears in no output.
//! - **A6** The memory that clients can use on a node is bounded. Beyond the limit, calls fail as overloaded.
//! - **A7** Invalid bytes cost a node only the connection that carried them and one count in its statistics.
//! - **A8** A client abandons a node that hangs or has no leader. It dials one node at a time with increasing backoff,
//!   however many calls are waiting.
//! - **A9** Clients can send only the calls in [`quorate_kv::ClientCall`].
//!
//! # Out of scope
//!
//! The server side is in `quorate` and `quorate-tokio`. Client certificates are not supported; clients authenticate
//! with a token.
//!
//! # Sources
//!
//! - Ongaro 2014, chapter 6: client interaction in Raft.
//! - Brooker 2015: exponential backoff with jitter.

/// Compiles the examples in `docs/guides/clients.md`.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/clients.md")]
pub struct Clients;

mod builder;
mod client;
mod connection;
mod dial;
mod error;
mod link;
mod locks;
mod platform;
mod polls;
mod reconnect;
mod retries;
mod watch;

pub use builder::ClientBuilder;
pub use client::Client;
pub use error::{DialError, Unreachable};

pub use quorate_core::{ConsistencyLevel, LogId, NodeId, WriteState, WriteStatus};
pub use quorate_dist_state::{
    BoxError, Changes, Collection, Committed, Cursor, Entry, Error, ErrorKind, Event, Events,
    IntoBytes, Lock, Mirror, ParseTokenError, Position, Row, RowChange, RowChanges, RowPage,
    RowStream, Runner, RunnerError, Scan, Session, Shutdown, State, Transaction, Tx,
};
pub use quorate_kv::{
    Command, Expected, Failure, FencingToken, Found, Item, KeyChange, KeyScan, Listed, Listing,
    LockError, Op, Page, Query, ReadLevel, Rejection, Reply, Revision, Seen, SessionId, Staleness,
    Swapped, Tag, UnknownOutcome, Watched, WriteResponse, Written,
};
pub use quorate_wire::ClientRefusal;
