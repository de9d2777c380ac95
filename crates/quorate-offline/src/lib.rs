//! Tools for the data directory of a stopped quorate node: inspect it, recover a cluster that has lost its quorum, and
//! restore a backup.
//!
//! Services use this crate through `quorate::offline`, and operators through `quoratectl`. Depend on it directly only
//! for a tool that doesn't run a node.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-offline = { git = "REPOSITORY" }
//! ```
//!
//! ```no_run
//! fn main() -> Result<(), quorate_offline::OfflineError> {
//!     println!("the log ends at {}", quorate_offline::inspect("/var/lib/alpha")?.tip);
//!     Ok(())
//! }
//! ```
//!
//! # Invariants
//!
//! - **U1** After a crash at any moment, a directory is either unchanged or completely recovered.
//! - **U2** A recovered node keeps all entries of its directory, also those after the commit index,
//!   because some of them may have been acknowledged.
//! - **U3** Terms, log indexes, revisions and sessions of a recovered cluster are higher than all
//!   those of the old cluster, and of every earlier recovery of it. The latter needs a clock that hasn't
//!   been set back to before that recovery.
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
//! # Sources
//!
//! hashicorp/raft's `RecoverCluster` also takes the whole log as committed.

mod backup_contents;
mod backup_format;
mod bootstrap_abort;
mod data_dir;
mod disk_tasks;
mod error;
mod inspection;
pub mod internal;
mod load_state;
mod multi_master;
mod numbering;
mod recovery;
mod recovery_report;
mod restore;

pub use backup_format::{Backup, InvalidBackup};
pub use bootstrap_abort::BootstrapAbort;
pub use data_dir::lock;
pub use error::OfflineError;
pub use inspection::{Aside, Inspection, inspect};
pub use recovery::Recovery;
pub use recovery_report::Statement;
pub use restore::{restore, restore_to, restore_with};
