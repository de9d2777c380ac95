//! Items that programs may name at the crate's root, although they are documented elsewhere.

#[doc(hidden)]
pub use quorate_core::{Instant, LockService};
#[cfg(feature = "tokio")]
#[doc(hidden)]
pub use quorate_dist_state::running::RunnerError;
#[doc(hidden)]
pub use quorate_dist_state::{Failure, LockError, NotDone, Ran, ReadLevel, UnknownOutcome};
#[cfg(feature = "tokio")]
#[doc(hidden)]
pub use quorate_failover::MoveError as FailoverError;
#[cfg(feature = "health")]
#[doc(hidden)]
pub use quorate_health::{
    Check, Checker, ComponentHealth, DiskCheck, Finding, Health, HealthStatus, Probe,
};

#[cfg(feature = "tokio")]
#[doc(hidden)]
pub use crate::runtime::{
    ApplyError, InitError, NotReady, ReadError, RecoverError, StartError, StopDelay, StopReason,
    TransferError, Watch, WriteError,
};
