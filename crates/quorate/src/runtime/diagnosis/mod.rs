//! The health summary of the cluster: one assessment for the program, the log, `quoratectl status` and the dashboard.

mod advice;
mod apply_lag;
mod can_stop_rules;
mod certificate_expiry;
#[cfg(feature = "multi-master")]
pub(super) mod copy_progress;
pub(super) mod ephemeral;
mod health_summary;
mod impairments;
pub(super) mod service_work;
mod situation;
mod size_advice;
pub(super) mod summary_log;
pub(super) mod unserved_api;
pub(super) mod warning_tags;

use std::time::Duration;

use quorate_dist_state::{Answer, Failure, Query, ReadLevel, Request};
use serde::Serialize;

use self::situation::Situation;
use crate::runtime::handles::{Cluster, Node};

pub use self::can_stop_rules::StopGuard;
pub use self::service_work::is_primary_failing;
pub(crate) use self::size_advice::SizeLog;

/// The state of the cluster as one node sees it, with the next steps. The sentences are for people, and may change
/// with each release. Backquotes mark commands.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Verdict {
    /// How urgent it is.
    pub level: Level,
    /// The worst problem, in one sentence.
    pub title: String,
    /// The leader and the quorum; then the primary, and the reason for it.
    pub because: Vec<String>,
    /// The steps for an operator, in order. If all is well, they would only make the cluster stronger.
    pub next: Vec<String>,
}

/// How urgent a [`Verdict`] is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// Nothing needs attention.
    Good,
    /// The cluster, a job or the work of the primary needs attention, or this node is not a member of it.
    Warning,
    /// This node takes no writes, or no node is primary.
    Bad,
}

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
        self.verdict_within(READ_MAX).await
    }

    /// Like [`verdict`](Self::verdict), but waits no longer than `wait` for the leader.
    pub async fn verdict_within(&self, wait: Duration) -> Verdict {
        let node = self.node.clone();
        let is_unheard = is_unheard(&node, wait.min(READ_MAX)).await;
        let failover = service_work::failover_status(&node).await;
        Situation { is_unheard, ..Situation::of(&node, failover) }.verdict()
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

/// The dashboard waits 3 s for a health summary.
const READ_MAX: Duration = Duration::from_secs(2);
