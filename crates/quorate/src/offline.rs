//! Offline tools for the data directory of a stopped node: inspect it, recover a cluster without a
//! quorum, restore a backup, abort a bootstrap.
//!
//! `quoratectl` offers them on the command line, and [`recovery.md`](REPOSITORY/blob/HEAD/docs/operations/recovery.md)
//! says when to use them.
//! They read and write with the same journal, log and state machine as a node.
//!
//! # Example
//!
//! ```no_run
//! use quorate::offline::{Recovery, inspect, lock};
//!
//! println!("{:?}", inspect("/var/lib/alpha")?.tip);
//! let recovery = Recovery::prepare(lock("/var/lib/alpha")?, 0)?;
//! println!("{}", recovery.statement()); // nothing has changed yet
//! recovery.carry_out()?;
//! # Ok::<(), quorate::offline::OfflineError>(())
//! ```
//!
//! # Invariants
//!
//! The crate [`quorate_offline`] implements these tools, and lists their guarantees.
//!
//! # Out of scope
//!
//! Tasks that need a running node: use its API. Confirmation by the operator: `quoratectl` asks.

pub use quorate_machine::NamedStateMachine;
pub use quorate_offline::{
    Aside, Backup, BootstrapAbort, Inspection, InvalidBackup, OfflineError, Recovery, Statement,
    inspect, lock, restore, restore_to, restore_with,
};
