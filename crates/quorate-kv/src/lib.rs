//! quorate's key-value store as a deterministic state machine, with transactions, sessions, locks and TTLs.
//!
//! Every replica runs a [`Store`] on top of the Raft log. Depend on this crate to run the store on a replicated log of
//! your own. The async API that applications call is in `quorate-dist-state`.
//!
//! # Example
//!
//! The store needs no runtime and reads no clock. Feed it commands in the order of your log, each with its position and
//! time. Here, a lock expires, and the store refuses a write that depends on it.
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-core = { git = "REPOSITORY" }
//! quorate-kv = { git = "REPOSITORY" }
//! ```
//!
//! ```
//! use quorate_core::{Applied, ClusterTime, LogId};
//! use quorate_kv::{Command, Condition, Limits, LockOp, LockReply, Op, Reply, Store};
//!
//! fn main() {
//!     let mut store = Store::new(Limits::default());
//!     store.begin_format(4); // the newest log format
//!     let mut index = 0;
//!     let mut apply = |millis: u64, op| {
//!         index += 1;
//!         let time = ClusterTime(millis * 1_000); // in microseconds
//!         store.apply(Applied { id: LogId::new(1, index), time }, Command { tag: None, op })
//!     };
//!     let lock = LockOp::Acquire { name: "report".into(), owner: "a".into(), ttl_ms: 1_000, wait_ms: 0 };
//!     let Reply::Lock(LockReply::Acquired { ticket, .. }) = apply(0, Op::Lock(lock)) else { panic!() };
//!     let fenced = |value: &'static str| Op::Txn {
//!         conditions: vec![Condition::Lock { name: "report".into(), ticket }],
//!         then: vec![Op::Set { key: "total".into(), value: value.into() }],
//!         otherwise: Vec::new(),
//!     };
//!     apply(500, fenced("in time"));
//!     apply(1_500, Op::Lock(LockOp::Expire)); // due at `store.lock_deadline()`
//!     apply(1_500, fenced("too late"));
//!     assert_eq!(store.get(b"total").unwrap().value, "in time");
//! }
//! ```
//!
//! # A tour of the API
//!
//! - [`Store`] applies a [`Command`] and returns a [`Reply`]; [`Op`] lists the operations. Replicas apply the same
//!   commands in log order, so they reach the same state and give the same responses.
//! - An [`Item`] is a value with its metadata. As in etcd, each change increments the [`Revision`] of the whole store.
//! - Expiry is a command too. Apply one empty [`Op::ExpireKeys`] to activate keys with a TTL, and further ones for the
//!   keys that are [overdue](KeyDeadlines::overdue). Until then, [`Store::get`] still returns them.
//!
//! # Snapshots
//!
//! A snapshot has three parts, which work with any serde format. They share memory with the store, so the cost of taking
//! one doesn't depend on the number of keys.
//!
//! ```
//! # use quorate_kv::{Limits, Store};
//! # let mut store = Store::new(Limits::default());
//! # store.begin_format(4);
//! let snapshot = (store.image(), store.image_parts(), store.key_deadlines().cloned());
//! let (image, parts, deadlines) = serde_json::from_slice(&serde_json::to_vec(&snapshot)?)?;
//! let restored = Store::restore(image, parts, deadlines)?;
//! assert_eq!(restored.digest(), store.digest());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Invariants
//!
//! A *ticket* is a place in the queue of a lock. The holder's ticket is its fencing token.
//!
//! - **K1** Commands are applied one at a time. Responses and reads equal those of a plain sorted map. Together with
//!   the log, this makes the store linearizable.
//! - **K5** Equal commands produce equal states, responses and digests. Different states have different digests, except
//!   with a probability of 2^-64.
//! - **K6** A session ID is never reused. A session stays open for at least its TTL after its last use. Commands of a
//!   session that has ended have no effect, and their outcome is reported as unknown.
//! - **K7** A store restored from an image has the same state as the original, and gives the same responses to later
//!   commands and retries. Later commands do not change an image.
//! - **K8** The revision increases by one with each command that changes a key or is applied to the application's state
//!   machine, and never otherwise. All changes of a transaction share one revision. `version` is the number of writes
//!   to a key since it was created.
//! - **K9** A key written with [`Op::Keep`] exists until its session ends, unless a later command deletes the key or
//!   makes it permanent. It is deleted in the entry that ends the session.
//! - **K10** A key with a TTL exists until its deadline, unless a command deletes or replaces it. No command sees it
//!   afterwards, and its expiry is a change like any other delete.
//! - **L1** Each ticket of a lock is higher than all earlier tickets of all locks.
//! - **L3** The first ticket of a lock holds it, and no other ticket does.
//! - **L4** A lock does not expire within its TTL after it was acquired or extended. From format 4 on, this holds for
//!   each call of an owner: the lock lasts until the last of the owner's calls has ended.
//! - **L8** Waiting tickets get the lock in the order in which they arrived.
//! - **L9** A ticket is refused if it would deadlock: if its owner would wait for itself through other owners.
//! - **L10** When a ticket expires or is released, the next one holds the lock from that moment, and must be extended
//!   within [`CLAIM`]. From format 4 on, this period starts with the entry that gave the ticket its turn.
//! - **X1** A tagged command takes effect at most once. A retry with the same tag and operation gets the original
//!   response, or an error saying that the outcome is unknown.
//! - **X2** A sequence number that is reused for a different operation is refused, and no key changes.
//! - **X3** A refused command does not use up its sequence number.
//! - **X7** The memory for sessions is bounded by [`Limits`] and [`SEQ_WINDOW`]. A command that exceeds a limit changes
//!   nothing, and its error names the limit.
//! - **X11** A rolled-back command that is resubmitted takes effect at most once, however often it is resubmitted. It
//!   has no effect if its original entry was committed.
//!
//! # Out of scope
//!
//! The store keeps only the current value of each key, so you can't read at an old revision. The log is in
//! `quorate-replication`, and `quorate-machine` enforces the consistency level of reads. Commands implement the `serde`
//! traits, and `quorate-wire` encodes them.
//!
//! # Sources
//!
//! - Ongaro 2014, section 6.3: sessions and exactly-once semantics.
//! - Lee et al. 2015 (RIFL): discarding acknowledged responses.
//! - The etcd 3 data model: revision, create and mod revision, and version.

mod digest;
pub mod internal;
mod protocol;
mod reserved_keys;
mod store;

pub use protocol::answer::{
    Answer, Found, LockInfo, NotDone, QueuedLock, TicketState, WAITERS_NAMED_MAX,
};
pub use protocol::client_messages::{ClientCall, ClientRequest, NodeMessage, WAITS_MAX, WaitCall};
pub use protocol::command::{Command, Condition, Expected, KeyWrite, Op, SessionId, Tag};
pub use protocol::error_kind::ErrorKind;
pub use protocol::failure::{Failure, OtherStateMachine, UnknownOutcome};
pub use protocol::item::{Item, Listed, Listing, Page, Revision};
pub use protocol::key_change::{KeyChange, Seen, Watched};
pub use protocol::key_scan::KeyScan;
pub use protocol::limits::{
    CALLS_MAX, EXPIRE_MAX, GET_MANY_MAX, KEY_TTL_MS_MAX, LOCK_TTL_MS_MAX, LOCK_TTL_MS_MIN, Limits,
    SEQ_WINDOW, SESSION_KEYS_MAX, TICKETS_MAX, TXN_BYTES_MAX, TXN_MAX,
};
pub use protocol::lock_error::LockError;
pub use protocol::lock_op::LockOp;
pub use protocol::reply::{LimitKind, LockReply, Rejection, Reply};
pub use protocol::request::{Query, ReadLevel, Request, Staleness};
pub use protocol::state_machine::{RunStateMachine, StateMachineOp, StateMachineRecord};
pub use protocol::write_result::{Swapped, WriteResponse, Written};
pub use quorate_core::FencingToken;
pub use reserved_keys::is_reserved;
pub use store::Store;
pub use store::applied_commands::CommandOutcome;
pub use store::key_deadlines::KeyDeadlines;
pub use store::locks::ticket_calls::CallImage;
pub use store::locks::{CLAIM, LockImage, Place};
pub use store::rows::{Rows, SessionRow};
pub use store::session_keys::SessionKeysImage;
pub use store::sessions::Session;
pub use store::snapshot::{Image, ImageParts, RestoreError};
