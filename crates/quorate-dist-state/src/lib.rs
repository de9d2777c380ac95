//! quorate's shared state: a linearizable key-value store with transactions, watches, sessions and locks.
//!
//! The `running` module (feature `tokio`) is the async API that applications call. Applications normally get it through
//! `quorate` or `quorate-client`. Depend on this crate directly to write code that works with both, to test it on a
//! `MemoryStore`, or to implement a `Link`.
//!
//! The crate's root re-exports [`quorate_kv`], which has the deterministic [`Store`] that every replica runs, its
//! commands and its invariants.
//!
//! # Example
//!
//! This function works with an embedded node, a remote client and PostgreSQL.
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-dist-state = { git = "REPOSITORY", features = ["tokio"] }
//! ```
//!
//! ```
//! use quorate_dist_state::{Error, Link, State};
//!
//! pub async fn count_visit(state: &State<impl Link>, page: &str) -> Result<u64, Error> {
//!     let visits = state.collection::<u64>("visits/");
//!     visits.update_or_default(page, |count| *count += 1).await
//! }
//!
//! fn main() {} // Your program passes a node's state, or a client.
//! ```
//!
//! # A tour of the API
//!
//! - `State<L>` is the handle for reads, writes, transactions, watches, locks and jobs.
//! - `Link` is the trait through which a `State` reaches the cluster. `quorate::State` works over any link,
//!   whereas `quorate_client::Client` always uses the network. A function that takes a `State<impl Link>` accepts both.
//!   `check_link` tests a link of your own.
//! - `State::collection` returns a `Collection`, which stores serde values as JSON under a key prefix. It has atomic
//!   updates, safe retries and typed watches, and a `Mirror` caches it locally.
//! - `Error` is the error type of collections. Its `ErrorKind` tells you whether a write may have taken effect.
//!
//! # Out of scope
//!
//! This crate opens no connection and no file. A `Link` does that: a node, a remote client or PostgreSQL.

// rustdoc lists the methods of `State` in the order of these modules, so the recommended ones come first.
mod collections;

mod runner;

mod locks;

mod options;

mod keys;

mod conformance;
mod error;
pub mod internal;
mod link;
mod memory;
mod pools;
mod state;

pub use collections::Collection;
pub use collections::events::{Event, Events};
pub use collections::mirror::Mirror;
pub use collections::transact::tx::Tx;
pub use conformance::check_link;
pub use error::Error;
pub use keys::sessions::Session;
pub use keys::sessions::ephemeral_keys::Entry;
pub use link::changes::{ChangeSource, Changes};
pub use link::{CopyState, Dial, Link, TakeLock, TakenLock, WriteFailure};
pub use locks::call_number::new_call;
pub use locks::take_lock::{LockQueue, QueuePlace, TurnStatus, poll_turn, take_lock};
pub use memory::{MemoryLink, MemoryStore, MemoryWatch};
pub use pools::Pools;
pub use quorate_kv::ErrorKind;
pub use runner::lifecycle::Lifecycle;
pub use runner::{BoxError, Runner, RunnerError, Shutdown};
pub use state::{State, unexpected};
