//! The former paths of items that are documented elsewhere. Rust can't deprecate a re-export, so these are only hidden.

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
pub use super::node::StopDelay;
#[cfg(feature = "tokio")]
#[doc(hidden)]
pub use crate::runtime::{
    ApplyError, InitError, NotReady, ReadError, RecoverError, StartError, StopReason,
    TransferError, Watch, WriteError,
};

#[cfg(feature = "tokio")]
pub(crate) mod in_parts {
    #[doc(hidden)]
    pub use quorate_core::Unanswered;
    #[cfg(feature = "health")]
    #[doc(hidden)]
    pub use quorate_health::ComponentType;
}

#[cfg(feature = "tokio")]
pub(crate) mod in_status {
    #[cfg(feature = "health")]
    #[doc(hidden)]
    pub use quorate_health::{ComponentType, InvalidCheck, Overall, Recovery};
    #[doc(hidden)]
    pub use {
        crate::runtime::{BackupError, DiskLease, KeyringError, Local},
        quorate_storage::{DataDirError, OpenError},
        quorate_tokio::{BindError, KeyError, KeyringError as RingError},
    };
}

pub(crate) mod in_machine {
    #[allow(deprecated, reason = "the old names of `WorkResult` and `BackgroundWork`")]
    #[doc(hidden)]
    pub use quorate_machine::{DecodedState, EncodedState};
}
