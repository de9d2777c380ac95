//! The errors of [`Election`](crate::Election): why it cannot start, and why it ended.

use std::io;

use quorate_core::NodeId;
use quorate_tokio::{BindError, DataDirError};

use crate::config::ConfigError;

/// Why an election could not start. Nothing runs and no port is bound.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ElectionStartError {
    /// The configuration is inconsistent.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// This node is missing from the list of voters.
    #[error("{me} is missing from the voters: add it to `Options::voters`")]
    NoVoter {
        /// This node.
        me: NodeId,
    },
    /// The data directory cannot be used, most likely because another process uses it.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The data directory cannot be read or written.
    #[error("the data directory cannot be read or written: check its disk and permissions")]
    Disk(#[from] io::Error),
    /// The last vote cannot be read, so the node must not vote again under its name.
    #[error(
        "the last vote of this node cannot be read: {why}. It must not vote again under this \
         name: give it a new name and an empty data directory, and change the name on all voters. Do \
         that only while all the others are running, or the term may go back"
    )]
    Damaged {
        /// Why the file cannot be read.
        why: String,
    },
    /// The data directory belongs to another node.
    #[error("the data directory belongs to node {theirs}, not {ours}: give each node its own")]
    OtherNode {
        /// The name of this node.
        ours: NodeId,
        /// The name of the node that owns the data directory.
        theirs: NodeId,
    },
    /// The port cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
}

/// Why an election ended on this node. The other voters continue while they are a majority.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum End {
    /// The election was stopped, or its last handle was dropped.
    #[error("the election was stopped")]
    Asked,
    /// The vote could not be written, so this node can no longer vote.
    #[error("the vote could not be written, so the election has ended on this node: {0}")]
    Disk(String),
    /// Another process uses the same node name.
    #[error("another process uses the name of this node: stop one of them")]
    DuplicateId,
    /// A bug, described in the log. Port and data directory become free soon.
    #[error("the election has panicked; the log shows where")]
    Panicked,
    /// The tokio runtime has ended. Port and data directory become free soon.
    #[error("the tokio runtime of the election has shut down")]
    RuntimeEnded,
}
