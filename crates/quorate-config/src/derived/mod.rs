//! Settings that are computed from the options: the configuration of each protocol, the failover policy, the health
//! checks and the defaults of ephemeral nodes.

pub(crate) mod ephemeral;
pub(crate) mod failover_policy;
pub(crate) mod health_checks;
