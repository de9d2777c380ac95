//! How nodes form a cluster, change its members and upgrade it.

pub(crate) mod bootstrap;
mod first_ttl;
pub(crate) mod format;
pub(crate) mod leaving;
pub(crate) mod members;
pub(crate) mod rollback_check;
pub(crate) mod two_nodes;
pub(crate) mod upgrades;
pub(crate) mod witness;
