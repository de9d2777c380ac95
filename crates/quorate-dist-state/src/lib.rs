//! A linearizable key-value store as a deterministic state machine over a replicated log.
//!
//! All replicas apply the same commands in log order, and so have the same state and give the same
//! answers. Each change of a key increases the *revision* of the whole store by one.
//!
//! Client sessions make retries safe. If a client lost an answer, it sends the command again with
//! the same session and number. The store keeps its answers as part of the replicated state. So it
//! repeats the first answer instead of applying the command twice.
//!
//! An image (snapshot) shares its memory with the store, so the cost of taking one does not depend
//! on the number of keys.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate-core = { path = "../quorate/crates/quorate-core" }
//! quorate-dist-state = { path = "../quorate/crates/quorate-dist-state" }
//! ```
//!
//! ```
//! use quorate_core::{Applied, ClusterTime, LogId};
//! use quorate_dist_state::{Command, Limits, Op, Reply, Store, Tag};
//!
//! fn main() {
//!     let mut store = Store::new(Limits::default());
//!     let at = |index| Applied { id: LogId::new(1, index), time: ClusterTime(0) };
//!     let open = Command { tag: None, op: Op::OpenSession { ttl_ms: 60_000 } };
//!     let Reply::Session { session, .. } = store.apply(at(1), open) else { unreachable!() };
//!     let tag = Some(Tag { session, seq: 1, acked: 0 });
//!     let put = Command { tag, op: Op::Set { key: "color".into(), value: "blue".into() } };
//!     let first = store.apply(at(2), put.clone());
//!     assert_eq!(store.apply(at(3), put), first); // the retry gets the first answer
//!     assert_eq!(store.get(b"color").unwrap().version, 1);
//! }
//! ```
//!
//! # Invariants
//!
//! - **K1** Commands are applied one after another. Answers and reads are equal to those of a plain
//!   sorted map. Together with the log, this makes the store linearizable.
//! - **K5** Equal commands give equal states, answers and digests. Different states have different
//!   digests, except with a probability of 2^-64.
//! - **K6** A session id is never used again. A session stays open for at least its time to live
//!   after its last use. Commands of an ended session have no effect, and their outcome is reported
//!   as unknown.
//! - **K7** A store restored from an image has the same state as the original store, and gives the
//!   same answers to later commands and retries. Later commands do not change an image.
//! - **K8** The revision increases by one with each command that changes a key or is applied to the
//!   state machine of the program, and never otherwise.
//!   All changes of a transaction have one revision. `version` is the number of writes to a key since
//!   its creation.
//! - **K9** A key that was written with [`Op::Keep`] exists until its session ends, unless a later command
//!   deletes the key or makes it permanent. It is deleted in the entry that ends the session.
//! - **L1** Each ticket of a lock is higher than all earlier tickets of all locks.
//! - **L3** The first ticket of a lock holds it, and no other.
//! - **L4** A lock does not expire within its time to live after it was acquired or extended. From format 4
//!   on this holds for each call of an owner: the lock lasts until the last of its calls has ended.
//! - **L8** Waiting tickets get the lock in the order of their arrival.
//! - **L9** A ticket is refused if its owner would wait for itself through other owners.
//! - **L10** When a ticket expires or is released, the next one holds the lock from that moment, and
//!   must be extended within [`CLAIM`]. From format 4 on, this time begins with the entry that gave the turn.
//! - **X1** A tagged command takes effect at most once. A retry with the same tag and operation
//!   gets the first answer, or the error that the outcome is unknown.
//! - **X2** A number that is used again for another operation is refused and changes no key.
//! - **X3** A refused command does not use up its number.
//! - **X7** The memory for sessions is limited by [`Limits`] and [`SEQ_WINDOW`]. A command beyond a
//!   limit changes nothing, and its error names the limit.
//! - **X11** A resubmitted rolled-back command takes effect at most once, however often it is
//!   resubmitted. It has no effect if its original entry was committed.
//!
//! # Not here
//!
//! The encoding (`quorate-wire`; the types here implement `serde`), the log (`quorate-replication`)
//! and the consistency of reads (`quorate`). There are no watches or
//! reads at an old revision.
//!
//! # Sources
//!
//! Ongaro 2014, section 6.3 (sessions, exactly once); Lee et al. 2015, RIFL (deletion of
//! acknowledged answers); the data model of etcd 3 (revision, create and mod revision, version).

mod answer;
mod applied_commands;
mod client;
mod command;
mod commands;
mod deduplication;
mod deprecated;
mod digest;
mod failure;
mod image;
mod into_key;
mod item;
mod key;
mod key_change;
mod keys;
mod limits;
mod lock_error;
mod lock_op;
mod locks;
mod outcome;
mod reply;
mod request;
#[cfg(feature = "tokio")]
pub mod running;
mod sequence_numbers;
mod session_keys;
mod sessions;
mod sorted;
mod state_machine;
mod store;
mod ticket_calls;

pub use answer::{Answer, Found, LockInfo, NotDone};
pub use applied_commands::CommandOutcome;
pub use client::{ClientCall, ClientMessage, ClientRequest, NodeMessage, WaitCall};
pub use command::{Command, Condition, Expected, KeyWrite, Op, SessionId, Tag};
pub use commands::{Commands, Committed, Transaction, lock_calls};
pub use deduplication::SEQ_WINDOW;
#[doc(hidden)]
pub use deprecated::*;
pub use failure::{Failure, OtherStateMachine, UnknownOutcome};
pub use image::{Image, ImageParts, RestoreError};
pub use into_key::{BorrowedKey, IntoKey, OwnedKey};
pub use item::{Item, Listing, Page, Revision};
pub use key::is_reserved;
pub use key_change::{KeyChange, Seen, Watched};
pub use limits::{EXPIRE_MAX, Limits, TXN_BYTES_MAX, TXN_MAX};
pub use lock_error::LockError;
pub use lock_op::LockOp;
pub use locks::{
    CALLS_MAX, CLAIM, LOCK_TTL_MS_MAX, LOCK_TTL_MS_MIN, LockImage, Place, TICKETS_MAX, TicketState,
};
pub use outcome::{Ran, Swapped, Written};
pub use quorate_core::FencingToken;
#[doc(hidden)]
pub use quorate_core::Ticket;
pub use reply::{LimitKind, LockReply, Rejection, Reply};
pub use request::{Query, ReadLevel, Request, Staleness};
pub use sequence_numbers::SequenceNumbers;
pub use session_keys::{SESSION_KEYS_MAX, SessionKeysImage};
pub use sessions::Session;
pub use state_machine::{RunStateMachine, StateMachineOp, StateMachineRecord};
pub use store::Store;
pub use ticket_calls::CallImage;
