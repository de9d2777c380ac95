//! Collects and publishes the facts from which the crate `quorate-status` judges the cluster.

#[cfg(feature = "multi-master")]
pub(super) mod copy_progress;
pub(crate) mod disk_room;
pub(super) mod ephemeral;
mod facts;
pub(crate) mod service_work;
mod size_log;
mod slow_syncs;
pub(super) mod summary_log;
pub(crate) mod unserved_api;
pub(super) mod warning_tags;

use std::time::Duration;

use quorate_core::NodeId;
use quorate_dist_state::Error;
use quorate_kv::{Answer, Failure, Query, ReadLevel, Request};
use quorate_status::internal::{Facts, advice, summarize};
use quorate_status::{StopGuard, Verdict};

use crate::runtime::handles::{Cluster, Node, NodeLag};

pub use self::service_work::is_primary_failing;
pub(crate) use self::size_log::SizeLog;

impl Cluster {
    /// The state of the cluster, with reasons and next steps. `quoratectl status` and the dashboard show the same,
    /// and the node logs each change. The call returns at once, or within 2 s if the leader does not respond.
    ///
    /// ```no_run
    /// # async fn run(node: quorate::Node) {
    /// let verdict = node.cluster().verdict().await;
    /// if verdict.level != quorate::status::Level::Good {
    ///     eprintln!("{}: {:?}", verdict.title, verdict.next);
    /// }
    /// # }
    /// ```
    pub async fn verdict(&self) -> Verdict {
        verdict_within(self, READ_MAX).await
    }
}

/// Whether this node hears the leader, but its requests don't reach the leader. A single lost ping proves nothing,
/// so a read decides.
async fn is_unheard(node: &Node, wait: Duration) -> bool {
    let status = node.status();
    let leader = status.leader.as_ref().and_then(|leader| status.neighbours.get(leader));
    if !leader.is_some_and(|leader| leader.missed_last_ping) {
        return false;
    }
    let read = Request::Read { query: Query::Revision, level: ReadLevel::Linearizable };
    let answer = node.inner.calls.send_request(read, wait).await;
    matches!(answer, Answer::Failed(Failure::NoLeader | Failure::NoQuorum | Failure::ForwardLost))
}

/// Like [`verdict`](Cluster::verdict), but waits no longer than `wait` for the leader.
pub async fn verdict_within(cluster: &Cluster, wait: Duration) -> Verdict {
    let node = cluster.node.clone();
    let is_unheard = is_unheard(&node, wait.min(READ_MAX)).await;
    let failover = node.failover().last_status().await.ok();
    summarize(&Facts { is_unheard, ..facts::collect(&node, failover.as_ref()) })
}

/// Suggestions and problems, each in one sentence. The [health summary](Cluster::verdict) weighs them,
/// and adds the nodes that are not responding.
#[must_use]
pub fn cluster_advice(cluster: &Cluster) -> Vec<String> {
    advice(&facts::collect(&cluster.node, None))
}

/// The reasons not to stop `node` now; empty if everything that is enabled keeps working without it: the quorum, the
/// primary, and writes at their default level. Check this before each stop of a rolling restart. `cluster.autopilot`
/// must be the same on all nodes.
///
/// # Errors
///
/// [`Error`] if the leader did not respond within `wait`.
pub async fn stop_guards(
    cluster: &Cluster,
    node: &NodeId,
    wait: Duration,
) -> Result<Vec<StopGuard>, Error> {
    let status = cluster.node.status();
    // A node that waits for a cluster has no vote and no data.
    if *node == status.node && status.cluster.is_none() && status.configuration.is_empty() {
        return Ok(Vec::new());
    }
    let replication = match cluster.node.replication().status(wait).await {
        Ok(replication) => replication,
        Err(error) if error.failure() == Some(&Failure::NoLeader) => {
            return Ok(vec![StopGuard::NoLeader]);
        }
        Err(error) => return Err(error),
    };
    let silent_max = LAG_MAX.max(cluster.node.inner.config.election_config().heartbeat * 2);
    let keeps_up = |id: &NodeId| {
        replication.nodes.get(id).is_some_and(|NodeLag { replica, .. }| {
            let is_heard = replica.silent_for.is_some_and(|silent| silent <= silent_max);
            is_heard && replica.durable.lag.age <= LAG_MAX
        })
    };
    let failover = cluster.node.failover().status().await.ok();
    Ok(quorate_status::internal::stop_guards(
        &facts::collect(&cluster.node, failover.as_ref()),
        node,
        keeps_up,
    ))
}

/// A health summary must come promptly even if the leader is silent.
const READ_MAX: Duration = Duration::from_secs(2);

/// How long a healthy node may be silent, and how old the oldest write may be that it lacks.
const LAG_MAX: Duration = Duration::from_secs(1);
