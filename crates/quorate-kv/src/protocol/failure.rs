//! Why a request failed, or why its outcome is unknown.

use quorate_core::{ChangeRefused, ConsistencyLevel, LogId, NodeId, Unanswered};
use serde::{Deserialize, Serialize};

use super::reply::Rejection;

/// Why a request failed. It had no effect and will have none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Failure {
    /// No leader became known before the deadline.
    #[error(
        "no leader is known: a majority of voters must reach one another, and a new cluster \
         waits for `cluster.min_nodes` or `quoratectl init`"
    )]
    NoLeader,
    /// The leader could not confirm its leadership before the deadline. Only reads fail this way.
    #[error("no majority responded in time")]
    NoQuorum,
    /// The node is not the leader, or no longer is. Retry the request.
    #[error("this node is not the leader")]
    NotLeading,
    /// Too many requests are open.
    #[error("overloaded: too many requests are waiting; try again later")]
    Overloaded,
    /// The command exceeds a limit or breaks a rule of the state machine.
    #[error("{0}")]
    Rejected(Rejection),
    /// The node is shutting down.
    #[error("the node is stopping")]
    Stopping,
    /// The response to a read was lost with the connection. Retry the request.
    #[error("the connection to the leader was lost")]
    ForwardLost,
    /// This membership change is not possible, or not now.
    #[error("{0}")]
    Change(ChangeRefused),
    /// No other voter can take over leadership.
    #[error(
        "no other voter with a priority above 0 can be reached, or the requested target is none of \
         them"
    )]
    NoTransferTarget,
    /// Leadership is being transferred to a different target than the one requested.
    #[error("a leadership transfer is already in progress; try again in a moment")]
    TransferInProgress,
    /// The target did not catch up within an election timeout. The leader keeps leading.
    #[error("the transfer target did not catch up in time, so the leader keeps leading")]
    TransferTimedOut,
    /// Nodes that must hold the write at this level cannot be reached. Nothing was written.
    #[error("{level}: {} cannot be reached; nothing was written", unreached(missing))]
    Unavailable {
        /// The requested level.
        level: ConsistencyLevel,
        /// The unreachable nodes; empty if a witness stands in and no other data node exists.
        missing: Vec<NodeId>,
    },
    /// The leader's release does not support the level, as older releases don't support `eventual`.
    #[error("{level}: not supported by the leader's release; use `quorum` or `strong`")]
    LevelNotOffered {
        /// The requested level.
        level: ConsistencyLevel,
    },
    /// The state of the queried node did not reach the required revision in time.
    #[error("this node did not catch up in time: query another node, or the leader")]
    Behind,
    /// The cluster still has the data format of an early release, which lacks this command.
    #[error(
        "this command needs a newer data format, which begins once all members are up: start or remove the members \
         that `GET /v1/status` names in `format_3_waits_for`"
    )]
    // 0.1.3 sends and decodes the variants by position.
    OlderRelease,
    /// Not every member with data runs the state machine of this program, or the leader does not know the
    /// command.
    #[error(
        "the state machine of this program, or its command, needs {}: start the same program there",
        members.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
    )]
    StateMachineMissing {
        /// The members that run another program, or are unreachable.
        members: Vec<NodeId>,
    },
    /// The cluster has another state machine than this program.
    #[error("{0}")]
    OtherStateMachine(OtherStateMachine),
    /// The command needs a version of the state machine that is not active yet.
    #[error(
        "the command needs version {required} of the state machine, but {active} is active: call `finalize_upgrade`"
    )]
    UpgradePending {
        /// The version that the command needs.
        required: u32,
        /// The active version.
        active: u32,
    },
    /// An upgrade of the state machine cannot be finalized yet.
    #[error(
        "cannot finalize version {version}: start a program that supports it on {}",
        listed(members)
    )]
    UpgradeBlocked {
        /// The version to activate.
        version: u32,
        /// The data members that are down, or run an older program.
        members: Vec<NodeId>,
    },
    /// The external store that holds the state, such as PostgreSQL, is unavailable or refuses the request.
    #[error("{0}")]
    Store(String),
    /// The external store that holds the state does not offer this.
    #[error("{0}")]
    Unsupported(String),
    /// The client has as many watches and waits for locks open as a node accepts on one connection. Nodes report this
    /// as [`Overloaded`](Self::Overloaded), which older clients can read, and the client adds the reason.
    #[error(
        "this client has {limit} watches and waits for locks open, which is the limit: drop some, watch a \
         shorter prefix, or connect another client"
    )]
    TooManyWaits {
        /// The limit.
        limit: u64,
    },
    /// A listing of several pages could not follow the changes made meanwhile. Nodes never send this.
    #[error(
        "the listing could not follow the concurrent changes: use a nearer node that is not a witness, or read the keys with `range` if they need not show one moment"
    )]
    ListingBehind,
    /// Only a leader of 0.1.3 responds with this: it accepts a cluster's first write with a TTL only while all members are up.
    #[error(
        "a leader of 0.1.3 needs all members for the first key with a TTL: upgrade it, or start or remove {}",
        listed(members)
    )]
    // Only a leader of 0.1.3 sends this.
    TtlBlocked {
        /// The members that are known to be down.
        members: Vec<NodeId>,
    },
    /// The node in this process has no shared state. Nodes never send this.
    #[error("the shared state is off: set `state.enabled`")]
    Disabled,
    /// The query is [new](crate::Query::is_new_in_0_2), and the node that would get it can't decode it.
    #[error(
        "{node} runs quorate 0.1, which can't scan, count, clear or get many keys: upgrade all nodes first"
    )]
    NeedsUpgrade {
        /// The leader, or the node to which the client is connected.
        node: NodeId,
    },
}

impl From<&Failure> for Unanswered {
    fn from(failure: &Failure) -> Self {
        let text = failure.to_string();
        match failure {
            Failure::Stopping => Self::Stopped,
            // There may be room later.
            Failure::Rejected(Rejection::Full { .. } | Rejection::TooManyLocks { .. }) => {
                Self::Unknown(text)
            }
            Failure::Rejected(_) | Failure::Unsupported(_) | Failure::Disabled => {
                Self::Refused(text)
            }
            _ => Self::Unknown(text),
        }
    }
}

/// Why the outcome of a write is unknown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum UnknownOutcome {
    /// The deadline passed after the write was proposed.
    #[error("the deadline passed while the write was in flight")]
    Deadline,
    /// The leader lost its leadership after it had proposed the write.
    #[error("the leader was deposed while the write was in flight")]
    Deposed {
        /// The entry of the write. Query the next leader for its status.
        at: Option<LogId>,
    },
    /// The connection to the leader broke after the request was sent.
    #[error("the connection to the leader was lost while the write was in flight")]
    ForwardLost,
    /// The node stopped after the write was proposed.
    #[error("the node stopped while the write was in flight")]
    Stopping,
    /// The session is gone, so nothing shows whether the write took effect.
    #[error("the session is gone, so nothing shows whether the write took effect: {0}")]
    Session(Rejection),
    /// The write is in the leader's log, but did not reach the requested level before the deadline. It is not rolled
    /// back: keep waiting, or query its status.
    #[error("{log_id} did not reach {wanted} in time; not acknowledged by: {}", listed(missing))]
    Indeterminate {
        /// The entry of the write.
        log_id: LogId,
        /// The requested level.
        wanted: ConsistencyLevel,
        /// The highest level reached; `None` if not even the lowest.
        reached: Option<ConsistencyLevel>,
        /// The nodes known to hold the write on disk.
        acked: Vec<NodeId>,
        /// The data voters not known to hold it.
        missing: Vec<NodeId>,
    },
    /// The target did not take over within an election timeout. It was already told to campaign, so
    /// it may still do so.
    #[error("the transfer target did not take over in time, but may still do so")]
    TransferPending,
    /// The external store that holds the state, such as PostgreSQL, did not confirm the commit.
    #[error("the commit was not confirmed: {0}")]
    Store(String),
}

/// The cluster has a state machine that this program does not have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error(
    "the cluster has the state machine `{theirs}`, and this program has {}: start the node with \
     `NodeBuilder::state_machine(\"{theirs}\", ..)`",
    .ours.as_ref().map_or_else(|| "none".to_owned(), |ours| format!("`{ours}`"))
)]
pub struct OtherStateMachine {
    /// The name in the cluster.
    pub theirs: String,
    /// The name in this program; `None` if it has no state machine.
    pub ours: Option<String>,
}

/// The names of `ids` for an error text.
fn unreached(ids: &[NodeId]) -> String {
    if ids.is_empty() { "a second disk".to_owned() } else { listed(ids) }
}

fn listed(ids: &[NodeId]) -> String {
    let names: Vec<&str> = ids.iter().map(NodeId::as_str).collect();
    names.join(", ")
}
