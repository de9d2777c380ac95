//! The values of a [`Config`](crate::Config)'s options, and its errors.

pub use quorate_config::{
    ConfigError, GossipTiming, PlainGossip, Preset, ReplicationMode, Secret, StoreUse, Strategy,
    Timing,
};
pub use quorate_core::Durability;
#[cfg(feature = "tokio")]
pub use quorate_failover::FailoverOptions;
pub use quorate_failover::{FailoverMode, FailoverPolicy, FailoverRole};
