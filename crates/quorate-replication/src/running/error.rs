//! Errors of a running replicated state: start, propose, read, and why it stopped.

use quorate_core::{
    ChangeRefused, ConsistencyLevel, LogId, LogIndex, NodeId, RestoreError, WriteStatus,
};
use quorate_tokio::{BindError, DataDirError, JournalError};

use crate::config::ConfigError;
use crate::io::ProposeRefused;

/// Why a replicated state was not started. Nothing runs then, and no port is bound.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReplicationStartError {
    /// Settings contradict each other.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// Settings of the leadership contradict each other.
    #[error("{0}")]
    Leadership(String),
    /// An append would not fit into a message and would be sent again forever.
    #[error(
        "an append of {bytes} bytes does not fit a message: `command_bytes` and `batch_bytes` are at most 7 MiB"
    )]
    AppendTooLarge {
        /// The larger of both.
        bytes: usize,
    },
    /// The data directory cannot be used. Most likely another process uses it.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The journal cannot be opened.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The data directory was opened and then failed.
    #[error("the data directory failed: {0}")]
    Disk(String),
    /// The data directory belongs to another node.
    #[error("the data directory belongs to node {theirs}, not to {ours}: give each node its own")]
    OtherNode {
        /// The name asked for.
        ours: NodeId,
        /// The name in the data directory.
        theirs: NodeId,
    },
    /// The snapshot in the data directory belongs to another state machine.
    #[error(transparent)]
    Restore(#[from] RestoreError),
    /// The port cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
}

/// Why a command or a membership change was not acknowledged, and whether it may still take effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ProposeError {
    /// The command had no effect and will have none.
    #[error(transparent)]
    Refused(#[from] ProposeRefused),
    /// The change had no effect and will have none.
    #[error(transparent)]
    ChangeRefused(#[from] ChangeRefused),
    /// Unknown outcome: this node no longer leads. The command took effect if exactly this entry is
    /// applied. A state machine that must know can store the [`Applied::id`](quorate_core::Applied)
    /// of its commands.
    #[error("another node leads: the outcome of entry {at} is unknown")]
    Unknown {
        /// The entry of the command.
        at: LogId,
    },
    /// Replicas that must hold a [`Strong`](crate::ConsistencyLevel::Strong) write are unreachable.
    /// Nothing was written.
    #[error("nothing was written: the required replicas {} are unreachable", names(.missing))]
    Unavailable {
        /// The unreachable replicas.
        missing: Vec<NodeId>,
    },
    /// The write is in the log and did not reach its level in time. It may still reach it, or be
    /// lost. Call [`await_level`](crate::Running::await_level) to wait longer.
    #[error("the entry {} did not reach level `{wanted}` in time{}", .status.log_id, missing_text(&.status.missing))]
    Indeterminate {
        /// The requested level.
        wanted: ConsistencyLevel,
        /// The present state of the write.
        status: WriteStatus,
    },
    /// Unknown outcome: the command was not acknowledged in time and may still take effect.
    #[error("not acknowledged in time: it may still take effect")]
    Late,
    /// Unknown outcome: this node has ended, and the command may have taken effect.
    #[error("this node has stopped: the outcome is unknown")]
    Ended,
}

fn missing_text(nodes: &[NodeId]) -> String {
    if nodes.is_empty() { String::new() } else { format!("; not acknowledged by {}", names(nodes)) }
}

fn names(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
}

/// Why a read was not answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReadError {
    /// This node does not lead, or too many reads wait. Ask the leader.
    #[error("this node is not the leader; send the request to the leader")]
    Refused,
    /// No answer in time. Most likely no quorum confirmed that this node still leads.
    #[error("no response in time; try again")]
    Late,
    /// This node has ended.
    #[error("this node has stopped")]
    Ended,
}

/// Why a replicated state stopped.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum End {
    /// It was stopped, or its last handle was dropped.
    #[error("the node was stopped")]
    Asked,
    /// The disk failed or is full. Acknowledged writes are on other disks. Repair the disk and
    /// start the node again.
    #[error("the node has stopped, because its disk failed: {0}")]
    Disk(String),
    /// The leader's snapshot could not be restored: the nodes run different state machines.
    #[error("the node has stopped, because it cannot restore the leader's snapshot: {0}")]
    Snapshot(String),
    /// Its state differs from the state that a quorum computed from the same log. Its memory or
    /// disk is damaged, or the state machine is not deterministic. Replace it like a node that lost
    /// its data directory.
    #[error(
        "the node has stopped, because its state differs from the others' at index {at}: replace it"
    )]
    Diverged {
        /// The index at which the difference was found.
        at: LogIndex,
    },
    /// Another process uses the same node name.
    #[error("another process uses the name of this node: stop one of them")]
    DuplicateId,
    /// The state machine or the source of masters panicked, or quorate has a bug. The log shows
    /// where. The port and the data directory are released shortly.
    #[error("the node has panicked; the log shows where")]
    Panicked,
    /// The tokio runtime on which it was started has shut down. The port and the data directory are
    /// released shortly.
    #[error("the tokio runtime of the node has shut down")]
    RuntimeEnded,
}
