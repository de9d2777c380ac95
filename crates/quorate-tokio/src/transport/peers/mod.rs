//! The permanent connections that carry messages between nodes: dialing and reconnecting, the send
//! queues, and the checks of which node, process and cluster is at the other end.

pub(crate) mod dial;
pub(crate) mod duplicate_id;
pub(crate) mod inbound_registry;
pub(crate) mod joinable;
pub(crate) mod lanes;
pub(crate) mod query;
pub(crate) mod too_old;
