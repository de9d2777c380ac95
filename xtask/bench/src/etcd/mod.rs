//! etcd: a cluster of real processes, and a gRPC client.

mod client;
mod cluster;
mod messages;

pub(crate) use client::EtcdConnection;
pub(crate) use cluster::EtcdCluster;
