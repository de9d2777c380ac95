//! Offline tools for the data directory of a stopped node: inspect it, recover a cluster without a
//! quorum, restore a backup, abort a bootstrap.
//!
//! `quoratectl` offers them on the command line, and `docs/operations/recovery.md` says when to use them.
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
//! - **U1** After a crash at any moment, a directory is either unchanged or completely recovered.
//! - **U2** A recovered node keeps all entries of its directory, also those after the commit index,
//!   because some of them may have been acknowledged.
//! - **U3** Terms, log indexes, revisions and sessions of a recovered cluster are higher than all
//!   those of the old cluster, and of every earlier recovery of it.
//! - **U4** A recovered cluster shares no cluster id, disk id or log index with the rest of the old
//!   one. So the two never merge or elect a leader together, and a copy of the old log is replaced
//!   as a whole.
//! - **U5** Directories that are in use or damaged are not changed, and an inspection changes
//!   nothing.
//! - **U6** An aborted bootstrap keeps the promised ballot, so no message of its rounds is accepted
//!   again. The directory of a node with a cluster is not changed.
//! - **U7** A restored cluster has the state of one moment of the old cluster, and U3 and U4 hold for it.
//! - **U8** After a restore that failed or was interrupted, no node starts on the directory, and the next
//!   restore works.
//!
//! # Out of scope
//!
//! Tasks that need a running node: use its API. Confirmation by the operator: `quoratectl` asks.
//!
//! # Sources
//!
//! hashicorp/raft's `RecoverCluster` also takes the whole log as committed.

pub use quorate_offline::{
    Aside, Backup, BootstrapAbort, Inspection, InvalidBackup, OfflineError, Recovery, Statement,
    inspect, lock, restore, restore_to, restore_with,
};

pub use crate::deprecated::in_offline::*;
