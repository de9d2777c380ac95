//! How a node joins and leaves the cluster: it announces itself to seeds, discovered contacts and lost peers, rejects
//! packets from other clusters, and resolves conflicts over a node ID.

pub(crate) mod admission;
pub(crate) mod contacts;
pub(crate) mod id_conflict;
pub(crate) mod leaving;
pub(crate) mod reconnect;
pub(crate) mod seed_list;
