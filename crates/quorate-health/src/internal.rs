//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

#[cfg(feature = "tokio")]
pub use crate::running::check::with_failover_interval;
#[cfg(feature = "tokio")]
pub use crate::running::descendants;
#[cfg(feature = "tokio")]
pub use crate::running::environment::filter_environment;
#[cfg(feature = "tokio")]
pub use crate::running::health::{
    has_primary_checks, is_primary_unknown, passes_primary_check, with_defaults,
};
