//! Configuration for a quorate node, from code, a TOML file, environment variables and command-line flags.
//!
//! [`ConfigBuilder`] layers these sources, with each one overriding those before it, and returns a validated
//! [`Config`]. An error names the option at fault and says how to fix it.
//! [`options.md`](REPOSITORY/blob/HEAD/docs/reference/options.md) lists all
//! options.
//!
//! Services use this crate through `quorate::config`. Depend on it directly only to validate a configuration without
//! pulling in the runtime.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-config = { git = "REPOSITORY" }
//! ```
//!
//! ```
//! use quorate_config::{Config, ConfigError};
//!
//! fn main() -> Result<(), ConfigError> {
//!     let config = Config::builder().option("cluster.port", "7000").file("[cluster]\nname = \"shop\"").build()?;
//!     assert_eq!((config.cluster.name.as_str(), config.cluster.port), ("shop", 7000));
//!     Ok(())
//! }
//! ```

mod builder;
mod config;
mod derived;
mod error;
pub mod internal;
mod listing;
mod missing_options;
mod option_table;
mod secret;
mod sections;
mod sources;
mod suggestions;
mod tokens;
mod validation;
mod warnings;

pub use builder::ConfigBuilder;
pub use config::Config;
pub use error::ConfigError;
pub use listing::{ConfigFlag, ConfigOption};
pub use secret::Secret;
pub use sections::api::ApiConfig;
pub use sections::arbiter::ArbiterConfig;
pub use sections::cluster::{ClusterConfig, GossipTiming, PlainGossip};
pub use sections::election::{ElectionConfig, Timing};
pub use sections::failover::FailoverConfig;
pub use sections::ha::{HaConfig, Preset, Strategy};
pub use sections::health::HealthConfig;
pub use sections::limits::LimitsConfig;
pub use sections::node::NodeConfig;
pub use sections::replication::{ReplicationConfig, ReplicationMode};
pub use sections::state::{StateConfig, StateMachineConfig};
pub use sections::storage::StorageConfig;
pub use sections::store::{StoreConfig, StoreUse};
pub use sources::layers::Origin;
pub use sources::lenient_parsing::text_of_file;
