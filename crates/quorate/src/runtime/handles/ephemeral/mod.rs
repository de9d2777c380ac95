//! The operations of ephemeral nodes: creating a cluster, leaving it, and recovering it while it runs. Before a node
//! creates or recovers a cluster, it surveys all the other nodes that it can find.

pub(crate) mod init;
pub(crate) mod leave;
pub(crate) mod live_recovery;
pub(crate) mod survey;
