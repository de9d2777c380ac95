//! Routes that inspect and manage the cluster: its members, its leader, its primary and its gossip keys, and the
//! status and configuration of this node.

pub(crate) mod can_stop;
pub(crate) mod config;
pub(crate) mod creation;
pub(crate) mod failover;
pub(crate) mod info;
pub(crate) mod keyring;
pub(crate) mod leader_transfer;
pub(crate) mod member_changes;
mod member_fields;
pub(crate) mod members;
pub(crate) mod node_status;
mod release;
