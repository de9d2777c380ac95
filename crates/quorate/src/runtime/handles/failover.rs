//! Failover over the shared state of a node.

use std::sync::Arc;
use std::time::Duration;

use quorate_config::{Config, ConfigError};
use quorate_core::{FencingToken, LockService, NodeId, Unanswered, millis, since_1970};
use quorate_dist_state::State;
use quorate_dist_state::internal::with_locks_in;
use quorate_failover::internal::{handover_of, record_key, replace_home, start_on};
use quorate_failover::{FailoverOptions, FailoverRole, FailoverStatus};
use quorate_lock::internal::STORE_ID_PREFIX;
use quorate_lock::store_id;
use quorate_machine::NodeEvent;
use quorate_status::Problem;
use quorate_status::internal::StoreCheck;

use super::fitness::NodeHost;
use super::node::Node;
use crate::runtime::handles::node::current_config;
use crate::runtime::inner::Inner;
use crate::runtime::link::Embedded;

/// Failover: one of the nodes is the primary. [`failover.md`](REPOSITORY/blob/HEAD/docs/guides/failover.md) has examples.
pub type Failover = quorate_failover::Failover<State>;

impl<S> Node<S> {
    /// Failover. Without `failover.enabled` each of its calls fails.
    #[must_use]
    pub fn failover(&self) -> Failover {
        self.failover.read().clone()
    }
}

/// For the Python package, which enables failover before it knows whether the program uses it. The health summary
/// then misses a primary only once there has been one.
pub fn set_primary_optional<S>(node: &Node<S>) {
    node.inner.symptoms.set_primary_optional();
}

/// For `quorated`: its program has failed in `epoch`. This node is then only a last resort, until the program has served.
pub fn report_program_failure(node: &Node, epoch: FencingToken) {
    node.inner.health.set_program_failed(epoch);
}

/// For `quorated`: `failover.stop` has failed, which the log and the health summary show.
pub fn report_stop_failure(node: &Node, text: &str) {
    node.inner.symptoms.incident(Problem::StopCommandFailed, text, STOP_FAILURE_SHOWN_FOR);
}

/// Long enough for the alert on a lasting warning.
const STOP_FAILURE_SHOWN_FOR: Duration = Duration::from_secs(600);

/// The longest time for which a stopping node waits for its primary.
#[must_use]
pub fn failover_stop_max(node: &Node) -> Duration {
    let failover = node.failover();
    handover_of(&failover) + failover.lease()
}

/// Starts failover on this node, if it is enabled. The role is kept in `store`, or else in the cluster.
pub(crate) fn start(
    inner: &Arc<Inner>,
    config: &Config,
    store: Option<Arc<dyn LockService>>,
) -> Result<Failover, ConfigError> {
    if !config.failover.enabled {
        return Ok(Failover::off("failover is off: set failover.enabled"));
    }
    // A witness has no data for a program.
    let role = if config.cluster.witness { FailoverRole::Standby } else { config.failover.role };
    let priority = config.election.priority;
    let policy = config.failover_policy();
    let mut options =
        FailoverOptions { role, priority, policy, group: config.failover.group.clone() };
    let is_outside = store.is_some();
    inner.symptoms.set_has_failover_store(is_outside);
    let binding = record_key(&options);
    let state = match store.clone() {
        Some(store) => {
            // Several clusters may share the store.
            options.group = format!("{}:{}", config.cluster.name, options.group);
            with_locks_in(Embedded::state(inner), store, binding.clone())
        }
        None => Embedded::state(inner),
    };
    let host = NodeHost::new(inner, config, is_outside);
    let failover =
        start_on(host, state, inner.me.clone(), options).map_err(ConfigError::Failover)?;
    let moves = report_moves(inner.clone(), failover.clone(), is_outside);
    inner.tasks.spawn("monitoring failover", moves);
    inner.symptoms.set_store_check(StoreCheck::Pending);
    inner.tasks.spawn("checking the failover store", check_store(inner.clone(), store, binding));
    Ok(failover)
}

/// Keeps this node unready while it has another store than its group, so that a rollout of that setting stalls before
/// it has removed the last node that can be primary.
async fn check_store(inner: Arc<Inner>, store: Option<Arc<dyn LockService>>, binding: String) {
    let checks = async {
        while inner.symptoms.store_check() != StoreCheck::Passed {
            let has_leader = inner.published.status().leader.is_some();
            if has_leader
                && let Ok(bound) = LockService::get(&Embedded::state(&inner), &binding).await
            {
                let is_same = match bound {
                    Some((bound, _)) => is_same_store(&bound, store.as_deref()).await,
                    None => true,
                };
                let check = if is_same { StoreCheck::Passed } else { StoreCheck::Failed };
                inner.symptoms.set_store_check(check);
            }
            let has_failed = inner.symptoms.store_check() == StoreCheck::Failed;
            tokio::time::sleep(Duration::from_millis(if has_failed { 5_000 } else { 50 })).await;
        }
    };
    tokio::select! {
        biased;
        _ = inner.stop.ended().wait() => {}
        () = checks => {}
    }
}

/// `bound` is the ID of an outside store, or else the group's own record.
async fn is_same_store(bound: &[u8], store: Option<&dyn LockService>) -> bool {
    match (bound.starts_with(STORE_ID_PREFIX.as_bytes()), store) {
        (true, Some(store)) => {
            // A node must be able to start while its store is down.
            let id = tokio::time::timeout(STORE_MAX, store_id(store)).await;
            !matches!(id, Ok(Ok(id)) if id != bound)
        }
        (is_outside, store) => is_outside == store.is_some(),
    }
}

const STORE_MAX: Duration = Duration::from_secs(5);

/// Publishes each change of the primary as an event, and problems in the health summary, until the node stops.
async fn report_moves(inner: Arc<Inner>, failover: Failover, is_outside: bool) {
    let started_ms = millis(since_1970());
    let mut known = None;
    while let Ok(status) = failover.last_status().await {
        report_problem(&inner, failover.problem().await, is_outside);
        replace_removed_home(&inner, &failover, &status).await;
        if let Some(last) = status.changes.last()
            && known != Some(last.epoch)
        {
            let is_history = known.is_none() && last.at_ms < started_ms;
            if !is_history {
                report_primary(&inner, last.from.clone(), &last.to, &last.reason);
                known = Some(last.epoch);
            } else if status.primary_node.as_ref() == Some(&last.to) && status.epoch == last.epoch {
                report_primary(&inner, None, &last.to, "it already was when this node started");
                known = Some(last.epoch);
            }
        }
        tokio::select! {
            biased;
            _ = inner.stop.ended().wait() => return,
            () = tokio::time::sleep(failover.lease() / 4) => {}
        }
    }
    // Failover has ended before the node, so its status no longer shows that there is no primary.
    if let Some(cause) = failover.problem().await {
        report_problem(&inner, Some(cause), is_outside);
    }
}

fn report_primary(inner: &Inner, from: Option<NodeId>, to: &NodeId, reason: &str) {
    let before = from.as_ref().map(NodeId::as_str);
    tracing::info!(primary = %to, before, reason, "this node has learned of a primary");
    let reason = reason.to_owned();
    inner.published.tell(NodeEvent::PrimaryChanged { from, to: to.clone(), reason });
}

/// Otherwise the state would stay `FAILED_OVER`, and wait for a failback that can't happen.
async fn replace_removed_home(inner: &Inner, failover: &Failover, status: &FailoverStatus) {
    let node = inner.published.status();
    if let Some(home) = &status.home_node
        && status.primary_node.as_ref() == Some(&inner.me)
        && *home != inner.me
        && node.configuration.removed.contains(home)
        && node.configuration.member(home).is_none()
    {
        // After an error, the next round tries again.
        let _ = replace_home(failover, home).await;
    }
}

fn report_problem(inner: &Inner, problem: Option<Unanswered>, is_outside: bool) {
    // The health summary already explains why the cluster itself does not respond.
    let problem = problem.filter(|why| is_outside || matches!(why, Unanswered::Refused(_)));
    let text = problem.as_ref().map(|why| format!("failover is not working: {why}"));
    if inner.symptoms.set_problem(Problem::FailoverStoreFailing, text) {
        match problem {
            Some(error @ Unanswered::Unknown(_)) => {
                tracing::warn!(%error, "failover is not working; retrying");
            }
            // The agent logs a refusal itself.
            Some(_) => {}
            None => tracing::info!("failover works again"),
        }
    }
}

/// Gives up the role of the primary. Its program finishes first.
pub(crate) async fn give_up(node: &Node) {
    let failover = node.failover();
    if !current_config(node).failover.enabled {
        return;
    }
    // A program that does not stop must not keep the node from stopping.
    if tokio::time::timeout(failover_stop_max(node), failover.stop()).await.is_err() {
        tracing::error!("the primary's task has not stopped; the node is shutting down without it");
    }
}
