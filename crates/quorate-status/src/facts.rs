//! [`Facts`]: what a node knows, before any conclusion.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_config::Config;
use quorate_core::internal::FailingJob;
use quorate_core::{Instant, NodeId, millis};
use quorate_failover::{FailoverState, FailoverStatus};
use quorate_machine::internal::Survey;
use quorate_machine::{LimitUsage, NodeStatus};

use crate::problem::Problem;

/// The cluster, as one node sees it.
#[derive(Debug)]
pub struct Facts {
    /// The node's current options.
    pub config: Arc<Config>,
    /// Its view of Raft and gossip.
    pub status: Arc<NodeStatus>,
    /// The monotonic clock.
    pub now: Instant,
    /// The wall clock, since 1970.
    pub date: Duration,
    /// Why this node has stopped, if it has.
    pub stop_reason: Option<String>,
    /// The problem that keeps this node from being ready.
    pub unready: Option<Problem>,
    /// For how long it has known no leader.
    pub leaderless_for: Duration,
    /// This node hears the leader, but its requests get no response.
    pub is_unheard: bool,
    /// The problems that the node's own tasks have noticed, each with its next step.
    pub symptoms: Vec<(Problem, String)>,
    /// Whether gossip arrives over TCP only.
    pub lacks_datagrams: bool,
    /// Why this node and others have refused each other lately.
    pub refusals: Vec<RecentRefusal>,
    /// The seeds that have not responded, while this node is in no cluster.
    pub silent_seeds: Vec<String>,
    /// `None` unless this node is ephemeral.
    pub discovery: Option<Discovery>,
    /// `None` while failover is off or unused here.
    pub failover: Option<Failover>,
    /// Whether an outside store has the primary role, which then needs no quorum.
    pub has_failover_store: bool,
    /// The masters with which this node can't exchange multi-master data, and how many of its writes each lacks, if that is known.
    pub silent_masters: BTreeMap<NodeId, Option<u64>>,
    /// Whether this node accepts them at the level `eventual`.
    pub accepts_multi_master_writes: bool,
    /// How full the data is.
    pub limits: Vec<LimitUsage>,
    /// The jobs that need an operator, the worst one first.
    pub jobs: Vec<FailingJob>,
    /// The names of the jobs that an operator has paused.
    pub paused_jobs: Vec<String>,
    /// The step that activates a new version of the program's state machine.
    pub pending_upgrade: Option<String>,
}

/// Why this node and another one refused each other, such as another cluster name, another keyring or a bad
/// certificate. Any host can cause such a text, so it only explains another problem.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecentRefusal {
    /// The other node, if it has sent its name.
    pub node: Option<NodeId>,
    /// The reason, in one sentence.
    pub text: String,
}

/// What an ephemeral node has found out about the others.
#[derive(Debug)]
pub struct Discovery {
    /// The latest responses of the others, while this node has no leader.
    pub survey: Option<Arc<Survey>>,
    /// What keeps this node from joining or creating a cluster.
    pub obstacle: Option<String>,
    /// Whether peer discovery has yet to succeed.
    pub awaits_source: bool,
}

/// The state of failover.
#[derive(Debug, Default)]
pub struct Failover {
    pub(crate) primary: Option<NodeId>,
    /// The nodes that are ready, the best one first.
    pub(crate) ready: Vec<NodeId>,
    /// Those of them that would take over without an operator.
    pub(crate) successors: Vec<NodeId>,
    /// The nodes whose program failed and hasn't served since.
    pub(crate) failed: Vec<NodeId>,
    pub(crate) is_paused: bool,
    pub(crate) are_recoveries_paused: bool,
    pub(crate) is_failback_suspended: bool,
    /// Whether an operator must choose the next primary.
    pub(crate) needs_order: bool,
    /// Whether this node cannot tell if there is a primary, or no node may take over.
    pub(crate) is_detecting: bool,
    pub(crate) reason: String,
    /// The node and the error, if the primary's work has failed lately.
    pub(crate) failure: Option<(NodeId, String)>,
    /// Whether that work keeps failing, on whichever nodes.
    pub keeps_failing: bool,
}

impl Failover {
    /// `date` is the time since 1970.
    #[must_use]
    pub fn new(status: &FailoverStatus, date: Duration) -> Self {
        let failure = status.last_failure.as_ref().filter(|it| it.is_recent(millis(date)));
        Self {
            primary: status.primary_node.clone(),
            ready: status.secondary_nodes.clone(),
            successors: status.successors.clone(),
            failed: status.failed_nodes.clone(),
            is_paused: status.is_paused,
            are_recoveries_paused: status.are_recoveries_paused,
            is_failback_suspended: status.is_failback_suspended,
            needs_order: status.action_required,
            is_detecting: status.state == FailoverState::Detecting,
            reason: status.reason.clone(),
            failure: failure.map(|it| (it.node.clone(), it.error.clone())),
            keeps_failing: failure.is_some_and(|it| it.in_a_row >= PRIMARY_FAILING_FROM),
        }
    }

    /// What the node `me` tells the nodes without failover.
    #[must_use]
    pub fn gossiped_problem(&self, me: &NodeId) -> Option<Problem> {
        // A failing primary comes and goes, which must not change the tag each time.
        if self.keeps_failing || (self.is_detecting && !self.needs_order) {
            return Some(Problem::FailoverImpaired);
        }
        match &self.primary {
            None => Some(Problem::NoPrimary),
            Some(_) if self.is_paused || !self.failed.is_empty() => Some(Problem::FailoverImpaired),
            Some(primary) if primary == me && self.ready.is_empty() => Some(Problem::NoSecondary),
            Some(_) => None,
        }
    }
}

/// The failures of a primary include no crashes, and each one interrupts the service.
const PRIMARY_FAILING_FROM: u32 = 2;
