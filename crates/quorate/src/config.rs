//! Configuration from code, a file, the environment and flags.

pub use quorate_config::*;
pub use quorate_core::Durability;
#[cfg(feature = "tokio")]
pub use quorate_failover::FailoverOptions;
pub use quorate_failover::{FailoverMode, FailoverPolicy, FailoverRole};
