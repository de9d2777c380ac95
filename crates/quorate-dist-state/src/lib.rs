//! quorate's shared state: a linearizable key-value store with transactions, watches, sessions and locks.
//!
//! This is the async API that applications call, normally through `quorate` or `quorate-client`. Depend on it directly to
//! write code that works with both, to test that on a [`MemoryStore`], or to implement a [`Link`].
//!
//! # Example
//!
//! This function works with an embedded node, a remote client and PostgreSQL.
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-dist-state = { git = "REPOSITORY" }
//! ```
//!
//! ```
//! use quorate_dist_state::{Error, State};
//!
//! pub async fn count_visit(state: &State, page: &str) -> Result<u64, Error> {
//!     let visits = state.collection::<u64>("visits/");
//!     visits.update_or_default(page, |count| *count += 1).await
//! }
//!
//! fn main() {} // Your program passes a node's state, or a client.
//! ```
//!
//! # A tour of the API
//!
//! - [`State`] is the handle for reads, writes, transactions, watches, locks and jobs.
//! - A [`Collection`] stores serde values as JSON under a key prefix. It has atomic updates, safe retries and typed
//!   watches. A [`Scan`] reads it in pages, and a [`Mirror`] caches it locally.
//! - Every call fails with an [`Error`], whose [`ErrorKind`] tells you whether a write may have taken effect.
//! - A [`Link`] carries the commands of a `State` to its store, and a [`LinkWrapper`] observes or changes them.
//!
//! # Out of scope
//!
//! This crate opens no connection and no file. A `Link` does that: a node, a remote client or PostgreSQL. The
//! deterministic store that every replica runs, with its commands and its invariants, is in [`quorate_kv`].

// rustdoc lists the methods of `State` in the order of these modules, so the recommended ones come first.
mod collections;

mod runner;

mod locks;

mod options;

mod keys;

mod backend;
mod conformance;
mod error;
pub mod internal;
mod lifecycle;
mod link;
mod memory;
mod pools;
mod process;
mod state;

pub use collections::Collection;
pub use collections::events::{Event, Events};
pub use collections::mirror::Mirror;
pub use collections::row_changes::{RowChange, RowChanges};
pub use collections::scan::{Row, RowPage, RowStream, Scan};
pub use collections::transact::tx::Tx;
pub use conformance::check_link;
pub use error::{BoxError, Error};
pub use keys::into_bytes::IntoBytes;
pub use keys::positions::{ParseTokenError, Position};
pub use keys::scans::Cursor;
pub use keys::sessions::Session;
pub use keys::sessions::ephemeral_keys::Entry;
pub use keys::transaction::{Committed, Transaction};
pub use lifecycle::Lifecycle;
pub use link::changes::{ChangeSource, Changes};
pub use link::wrapper::LinkWrapper;
pub use link::{Link, TakeLock, TakenLock};
pub use locks::Lock;
pub use memory::MemoryStore;
pub use quorate_kv::ErrorKind;
pub use runner::{Runner, RunnerError, Shutdown};
pub use state::State;
