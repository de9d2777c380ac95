//! The client of a quorate cluster: reads, writes and sessions from outside the cluster, over the
//! cluster port.
//!
//! A [`Client`] sends many calls at once over one connection to one node. If that node is gone,
//! hangs or is partitioned, it connects to the next one. Every call ends by its deadline as
//! successful, failed or unknown. `docs/guides/clients.md` describes the protocol.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate-client = { path = "../quorate/crates/quorate-client" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! ```no_run
//! use quorate_client::Client;
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let client = Client::connect(["10.0.0.1:7946", "10.0.0.2:7946", "10.0.0.3:7946"]).await?;
//!     let written = client.set("greeting", "hello").await?;
//!     println!("held on disk by {:?}", written.acked);
//!     let found = client.get("greeting").await?;
//!     assert_eq!(found.map(|item| item.value), Some("hello".into()));
//!     Ok(())
//! }
//! ```
//!
//! # Invariants
//!
//! - **A1** A call that is reported as failed had no effect and will have none, including its
//!   earlier attempts.
//! - **A2** The client sends a write once. It repeats the write only with a session's sequence
//!   number, or after the node has reported that nothing happened.
//! - **A3** Every call ends by its deadline, even if no node answers or reads a byte.
//! - **A4** A client talks to one cluster: that of the first node that accepted it. A node without
//!   a cluster refuses clients.
//! - **A5** A client without the token learns nothing, and no output shows the token.
//! - **A6** The memory that clients can use in a node is bounded. Beyond the limit, calls fail as
//!   overloaded.
//! - **A7** Invalid bytes cost a node only their connection and one count in its statistics.
//! - **A8** A client leaves a node that hangs or has no leader. It dials one node at a time with
//!   growing pauses, regardless of the number of waiting calls.
//! - **A9** Clients can send only the calls in [`quorate_dist_state::ClientCall`].
//!
//! # Not part of this crate
//!
//! The server side (`quorate`, `quorate-tokio`) and certificates of clients: they show a token.
//!
//! # Sources
//!
//! Ongaro 2014, chapter 6 (clients of Raft). Brooker 2015 (pauses with jitter).

/// Compiles the examples of `docs/guides/clients.md`.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/clients.md")]
pub struct Clients;

mod client;
mod connection;
mod deprecated;
mod error;
mod failover;
mod locks;
mod watch;

pub use client::{Client, ClientBuilder, Collection, Remote, Runner, Session};
#[doc(hidden)]
pub use deprecated::*;
pub use error::{DialError, ReadError, Unreachable, WriteError};
pub use locks::Lock;
pub use watch::Watch;

pub use quorate_core::{ConsistencyLevel, LogId, NodeId, WriteState, WriteStatus};
pub use quorate_dist_state::running::{
    BoxError, Changes, Entry, Error, ErrorKind, Event, Events, Mirror, RunnerError, Shutdown,
};
pub use quorate_dist_state::{
    Command, Committed, Expected, Failure, FencingToken, Found, IntoKey, Item, KeyChange, Listing,
    LockError, Op, Page, Query, Ran, ReadLevel, Rejection, Reply, Revision, Seen, SessionId,
    Staleness, Swapped, Tag, Transaction, UnknownOutcome, Watched, Written,
};
pub use quorate_wire::ClientRefusal;
