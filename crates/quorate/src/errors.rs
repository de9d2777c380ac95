//! The details of an [`Error`](crate::Error), and the errors of the calls that don't belong to a [`State`](crate::State).

pub use quorate_core::{ChangeRefused, Unanswered};
pub use quorate_dist_state::RunnerError;
pub use quorate_failover::{MoveError as FailoverError, PolicyError};
pub use quorate_kv::{Failure, LockError, Rejection, UnknownOutcome};
pub use quorate_storage::{DataDirError, OpenError};

pub use crate::runtime::{
    ApplyError, BackupError, InitError, NotReady, RecoverError, StartError, StopReason,
    TransferError,
};
