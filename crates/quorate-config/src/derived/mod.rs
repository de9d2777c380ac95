//! Settings that are computed from the options: the configuration of each protocol, the addresses, the failover policy,
//! the health checks and the defaults of ephemeral nodes.

mod addresses;
mod ephemeral;
mod failover_policy;
mod health_checks;
mod protocol_configs;
