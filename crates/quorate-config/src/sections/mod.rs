//! The sections of a configuration file as plain structs, with their defaults. Nothing here parses or validates, so these
//! files are the place to look up what an option means.

pub(crate) mod api;
pub(crate) mod arbiter;
pub(crate) mod cluster;
pub(crate) mod election;
pub(crate) mod failover;
pub(crate) mod ha;
pub(crate) mod health;
pub(crate) mod limits;
pub(crate) mod node;
pub(crate) mod replication;
pub(crate) mod state;
pub(crate) mod storage;
pub(crate) mod store;
