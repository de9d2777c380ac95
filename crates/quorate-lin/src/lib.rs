//! A linearizability checker for recorded histories of concurrent operations.
//!
//! Use it to test any concurrent or distributed system; it depends on no other quorate crate. Record the invocation and
//! response of each operation in a [`History`], and [`check()`] it against a [`Model`], the sequential specification of
//! the object. The history is linearizable if each operation can be assigned a point between its invocation and its
//! response, such that running the operations in that order produces the recorded responses. Each key is checked
//! separately.
//!
//! An operation with an unknown outcome, such as a timeout or a lost response, may have taken effect at any time after
//! its invocation, or never. The search considers such an operation only where it makes a difference, so hundreds of
//! them are cheap. The resulting [`Verdict`] is linearizable (with a witness), not linearizable (with a
//! counterexample), or undecided if the [`Budget`] ran out.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-lin = { git = "REPOSITORY" }
//! ```
//!
//! ```
//! use quorate_lin::{Access, Answer, Budget, History, Register, Verdict, check};
//!
//! fn main() {
//!     let mut history = History::new();
//!     let write = history.invoke(1, "color", Access::Write("red"));
//!     let read = history.invoke(2, "color", Access::Read);
//!     history.ok(read, Answer::Value(Some("red")));
//!     history.info(write); // no response, but a read has returned the value
//!     let late = history.invoke(2, "color", Access::Read);
//!     history.ok(late, Answer::Value(None)); // so the value cannot be absent now
//!     let verdict = check(&Register::new(), &history, &mut Budget::default());
//!     assert!(matches!(verdict, Verdict::NotLinearizable(_)));
//! }
//! ```
//!
//! # Invariants
//!
//! - **V1** A decided verdict equals that of an exhaustive search.
//! - **V2** An operation with an unknown outcome may take effect at any time after its invocation, even after later
//!   operations of the same process, or never.
//! - **V3** A check that exceeds its budget is `Undecided`. A larger budget may decide it, but never changes a decided
//!   verdict.
//! - **V4** Equal histories and budgets give equal verdicts after the same number of steps.
//! - **V5** A witness can be replayed: every response is legal, and real-time order is preserved.
//! - **V6** A counterexample names the first impossible operation: there is a linearization of all operations that
//!   completed before it, but none that includes it.
//! - **V7** The parser for history files never panics, and its errors name the line.
//!
//! # Out of scope
//!
//! The checker doesn't verify session guarantees, or strict serializability of multi-key transactions. For the latter,
//! put all operations under one key or use another checker. Recording the history is up to your test clients.
//!
//! # Sources
//!
//! - Wing and Gong 1993: the search.
//! - Lowe 2017, "Testing for linearizability": caching pairs of linearized operations and state, just-in-time
//!   linearization, and partitioning.
//! - Horn and Kroening 2015: checking each key separately.
//! - Gibbons and Korach 1997: registers with unique values are easy to check, because each read identifies its write.
//!
//! This crate adds two techniques. An operation with an unknown outcome enters the search only if it affects the next
//! operation, and sets of such operations are compared by inclusion (see `search.rs`). The search also counts the
//! operations that can still produce a state that a recorded response requires, which extends the rule of Gibbons and
//! Korach to all models (see `required_states.rs`).

mod bit_set;
mod budget;
mod check;
mod decision;
mod growth;
mod history;
mod model;
mod models;
mod ndjson;
mod partition;
mod required_states;
mod search;
mod unknown_operations;
mod unobserved;
mod verdict;

pub use budget::Budget;
pub use check::check;
pub use history::{History, Operation, OperationError, Pending};
pub use model::Model;
pub use models::{
    Access, Answer, Grants, Mutex, MutexCall, Register, TokenAnswer, TokenCall, TokenLock,
};
pub use ndjson::{HistoryFileError, LineProblem, MODEL_NAMES, Report, Value, check_ndjson};
pub use verdict::{CounterExample, Undecided, Verdict, Witness};
