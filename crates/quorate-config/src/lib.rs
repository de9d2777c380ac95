//! The configuration of a quorate node, from code, a TOML file, environment variables and command-line flags.
//!
//! [`ConfigBuilder`] layers these sources and returns a validated [`Config`]. Every error names the option and its
//! fix. `docs/reference/options.md` lists all options. Services use this crate through `quorate::config`; depend on it
//! directly to validate a configuration without the runtime.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate-config = { path = "../quorate/crates/quorate-config" }
//! ```
//!
//! ```
//! use quorate_config::{Config, ConfigError};
//!
//! fn main() -> Result<(), ConfigError> {
//!     let config = Config::builder().file("[cluster]\nname = \"shop\"").flag("cluster.port", "7000").build()?;
//!     assert_eq!((config.cluster.name.as_str(), config.cluster.port), ("shop", 7000));
//!     Ok(())
//! }
//! ```

mod builder;
mod check;
mod deprecated;
mod error;
mod failover;
mod flags;
mod health;
mod host;
mod keys;
mod layers;
mod listing;
mod notes;
mod secret;
mod spelling;
mod strategy;
mod typed;

pub use builder::ConfigBuilder;
pub use error::ConfigError;
pub use layers::Origin;
pub use listing::{ConfigFlag, ConfigOption};
pub use secret::Secret;
pub use spelling::text_of_file;
pub use strategy::{HaConfig, Preset, Strategy};
pub use typed::{
    ApiConfig, ArbiterConfig, ClusterConfig, Config, ElectionConfig, FailoverConfig, GossipTiming,
    HealthConfig, NodeConfig, PlainGossip, ReplicationConfig, ReplicationMode, StateConfig,
    StorageConfig, Timing,
};
