//! Why a node did not start.

use std::io;

use quorate_config::ConfigError;
use quorate_core::InvalidNodeId;
use quorate_machine::NodeError;
use quorate_membership::TagsError;
use quorate_storage::{DataDirError, OpenError};
use quorate_tls::TlsError;
use quorate_tokio::BindError;

use crate::runtime::inner::KeyringError;

/// Why a node did not start. No part of it runs.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The name of the state machine is empty or too long, its first state is too large, or it panicked.
    #[error("{0}")]
    StateMachine(String),
    /// Neither the shared state nor the cluster is enabled.
    #[error("nothing is enabled: set state.enabled or cluster.enabled")]
    NothingEnabled,
    /// The configuration lacks something that this node needs, or was changed after it was built.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The published tags of this node are too long.
    #[error(transparent)]
    Tags(#[from] TagsError),
    /// No data directory is configured.
    #[error("node.data_dir is not set: give this node a directory of its own")]
    NoDataDir,
    /// `replication.durability = memory` does not work with a custom disk.
    #[error("`replication.durability = memory` needs the journal in `node.data_dir`")]
    MemoryWithoutDataDir,
    /// The machine lost power, and with it the last entries that this node acknowledged. The node
    /// must not vote, and cannot rejoin by itself. Nothing was changed.
    #[error("the machine lost power while `replication.durability` was `memory`, and {why}")]
    LostPower {
        /// The reason.
        why: &'static str,
    },
    /// A seed is a DNS SRV name, and this build does not support them.
    #[error("seed `{seed}` is a DNS SRV name: build with feature `srv`, or write host:port")]
    NoSrv {
        /// The seed.
        seed: String,
    },
    /// The keyring cannot be created.
    #[error(transparent)]
    Keyring(#[from] KeyringError),
    /// The certificate of this node cannot be used. A restart helps once its files are renewed.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The data directory cannot be used, or another process uses it.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The journal cannot be read.
    #[error("the journal cannot be opened")]
    Journal(#[from] OpenError),
    /// The journal cannot be written.
    #[error("the journal cannot be written")]
    Write(#[from] quorate_storage::WriteError),
    /// The multi-master data cannot be opened.
    #[cfg(feature = "multi-master")]
    #[error(transparent)]
    Merged(#[from] quorate_multi_master::MultiMasterStartError),
    /// A port cannot be bound.
    #[error("{0} (cluster.address, cluster.port, cluster.advertise)")]
    Bind(#[from] BindError),
    /// The contents of the disk do not belong to this node, or are unreadable.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// No valid node id could be generated from the host name.
    #[error("no node id is set and none can be generated: set node.id")]
    Id(#[from] InvalidNodeId),
    /// The thread for disk operations could not be started, or panicked.
    #[error("the thread for disk operations failed")]
    Thread(#[source] io::Error),
}
