//! Settings that are computed from the options: the configuration of each protocol, the addresses, the failover policy,
//! the health checks, the gossip keys and the defaults of ephemeral nodes.

mod addresses;
#[cfg(feature = "health")]
mod check_table;
pub(crate) mod ephemeral;
mod failover_policy;
pub(crate) mod health_checks;
#[cfg(feature = "tokio")]
pub(crate) mod keyring;
pub(crate) mod protocol_configs;
