//! Whether a node can serve its callers.

use std::time::Duration;

use quorate_machine::NodeStatus;
use quorate_replication::ConsistencyLevel;

use crate::problem::Problem;

/// Why a node is not ready.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NotReady {
    /// It is stopping, or has stopped.
    #[error("draining")]
    Stopping,
    /// Its disk was lost or damaged.
    #[error("repairing: waiting for the data of the other nodes")]
    Repairing,
    /// It knows no leader: an election is under way, or it reaches no majority.
    #[error("no leader")]
    NoLeader,
    /// It lacks committed entries.
    #[error("catching up: committed entries are missing")]
    Behind,
    /// It takes no writes of multi-master data: it has not reached another master yet, it was removed, or its disk hangs.
    #[error("merged writes are refused now")]
    Merged,
    /// A critical component of the service is unhealthy, or was not checked yet.
    #[error("{0}")]
    Component(String),
    /// Its event loop hangs, or the program's state machine has made no progress for a minute.
    #[error("stuck")]
    Stuck,
    /// It is ephemeral, and could not take over a vote yet.
    #[error("joining: not a member of the cluster yet")]
    Joining,
    /// Its failover group keeps the role of the primary in another store, so it could never become primary.
    #[error("failover uses another store than on the other nodes")]
    FailoverStore,
    /// It has just started, and lacks multi-master writes of the masters that it can reach.
    #[error("catching up: multi-master writes are missing")]
    MergedBehind,
}

/// The few facts that a probe needs.
#[derive(Debug)]
pub struct Readiness<'a> {
    /// The node's view of Raft.
    pub status: &'a NodeStatus,
    /// Whether it has begun to stop.
    pub is_stopping: bool,
    /// The option `cluster.ephemeral`.
    pub is_ephemeral: bool,
    /// Why a critical check doesn't pass.
    pub failed_check: Option<String>,
    /// The state of its multi-master data.
    pub multi_master: MultiMasterState,
    /// Its default level for that data.
    pub multi_master_level: ConsistencyLevel,
    /// Whether its failover store is the right one.
    pub store_check: StoreCheck,
    /// For how long the node has lacked committed entries.
    pub lags_for: Duration,
    /// Whether it has had all of them at some time since its start.
    pub has_caught_up_once: bool,
}

/// What a node does with multi-master data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MultiMasterState {
    /// It has none.
    Off,
    /// It is empty or removed, or its disk hangs.
    Refusing,
    /// It has yet to catch up for the first time since its start.
    Returning,
    /// It accepts reads and writes.
    Serving,
}

/// Whether this node keeps the role of the primary in the same store as the rest of its failover group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreCheck {
    /// The node doesn't know yet.
    Pending,
    /// It does, or failover is off.
    Passed,
    /// It uses another store.
    Failed,
}

impl Readiness<'_> {
    /// # Errors
    ///
    /// The first problem that keeps the node from being ready, and how probes report it.
    pub fn check(self) -> Result<(), (Problem, NotReady)> {
        let first = self.problems().find_map(|problem| Some((problem, problem.rule().not_ready?)));
        match first {
            None => Ok(()),
            Some((problem, NotReady::Component(_))) => {
                Err((problem, NotReady::Component(self.failed_check.unwrap_or_default())))
            }
            Some(other) => Err(other),
        }
    }

    fn problems(&self) -> impl Iterator<Item = Problem> + use<> {
        let status = self.status;
        let writes_alone = self.multi_master == MultiMasterState::Serving
            && self.multi_master_level == ConsistencyLevel::Eventual;
        // A restarted node must first find its cluster. Otherwise a rolling restart could stop a majority.
        let needs_log = status.leader.is_some() || !writes_alone || !self.has_caught_up_once;
        let has_other_store = self.store_check == StoreCheck::Failed;
        // A rollout stops the next node as soon as this one is ready.
        let is_joining = !status.is_member() || self.store_check == StoreCheck::Pending;
        let checks = [
            (Problem::Stopping, self.is_stopping),
            (Problem::MultiMasterRefused, self.multi_master == MultiMasterState::Refusing),
            (Problem::MultiMasterBehind, self.multi_master == MultiMasterState::Returning),
            (Problem::ServiceUnready, self.failed_check.is_some()),
            (Problem::Repairing, needs_log && status.is_repairing),
            (Problem::NoLeader, needs_log && status.leader.is_none()),
            (Problem::OtherFailoverStore, needs_log && has_other_store),
            (Problem::Joining, self.is_ephemeral && is_joining),
            (Problem::Behind, needs_log && self.lags_for >= BEHIND_MAX),
        ];
        checks.into_iter().filter_map(|(problem, applies)| applies.then_some(problem))
    }
}

/// How long a ready node may lack committed entries.
const BEHIND_MAX: Duration = Duration::from_millis(500);
