//! The errors of single calls. Most programs need only [`Error`](crate::Error), into which those of reads, writes and
//! locks convert.

pub use quorate_core::Unanswered;
pub use quorate_dist_state::RunnerError;
pub use quorate_failover::{MoveError as FailoverError, PolicyError};
pub use quorate_kv::{Failure, LockError, Rejection, UnknownOutcome};
pub use quorate_storage::{DataDirError, OpenError};
pub use quorate_tokio::KeyringError as RingError;

pub use crate::runtime::{
    ApplyError, BackupError, InitError, KeyringError, NotReady, RecoverError, StartError,
    StopReason, TransferError,
};
