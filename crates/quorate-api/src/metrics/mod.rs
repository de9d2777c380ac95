//! What a node records about itself: Prometheus metrics, recent events, and the load of the last minutes.
//!
//! This file has the registry and the metrics of Raft, replication and HTTP. Every other group of metrics has a file of
//! its own. The handlers that serve all this are in `routes::monitoring`.

mod certificates;
pub(crate) mod event_buffer;
mod failover;
pub(crate) mod format;
mod gossip;
pub(crate) mod job_page;
mod jobs;
pub(crate) mod labels;
mod latency;
mod limits;
pub(crate) mod load_history;
mod locks;
mod metric_set;
mod multi_master;
pub(crate) mod recent_jobs;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::internal::{
    api_part, expiry_lag, failing_jobs, request, time_stalled, verdict_within,
};

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;
use quorate::Node;
use quorate::status::{Level, NodeEvent, OperationKindStats, OperationStats, Replica};
use quorate_core::{BootClock, Clock as _};
use quorate_kv::{Answer, Request};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

use self::certificates::CertificateMetrics;
use self::failover::FailoverMetrics;
use self::format::Format;
use self::gossip::GossipMetrics;
use self::jobs::JobMetrics;
use self::labels::Peer;
use self::limits::LimitMetrics;
use self::locks::LockMetrics;
use self::metric_set::metric_set;
use self::multi_master::MergedMetrics;
use self::recent_jobs::RecentJobs;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Status {
    status: u16,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Operation {
    kind: &'static str,
    outcome: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Reason {
    reason: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Component {
    component: String,
}

metric_set! {
    struct NodeMetrics {
        /// HTTP answers by status
        answers: Family<Status, Counter> = "quorate_http_answers",
        /// operations on the shared state by kind and outcome
        operations: Family<Operation, Counter> = "quorate_state_operations",
        /// level of the health summary: 0 good, 1 warning, 2 down
        status_level: Gauge = "quorate_status_level",
        /// current term
        term: Gauge = "quorate_term",
        /// 1 on the leader
        is_leader: Gauge = "quorate_is_leader",
        /// 1 if a leader is known
        has_leader: Gauge = "quorate_has_leader",
        /// last entry known to be committed
        commit: Gauge = "quorate_commit_index",
        /// last entry applied
        applied: Gauge = "quorate_applied_index",
        /// revision of the shared state
        revision: Gauge = "quorate_revision",
        /// open requests at this node
        open: Gauge = "quorate_requests_open",
        /// members of the configuration
        members: Gauge = "quorate_members",
        /// voters, during a change those of both configurations
        voters: Gauge = "quorate_voters",
        /// 1 while a change of the voters is in progress
        changing: Gauge = "quorate_membership_changing",
        /// 1 while this node waits for the data of the other nodes
        repairing: Gauge = "quorate_repairing",
        /// state differences between this node and a peer, found since the start
        states_differ: Gauge = "quorate_states_differ",
        /// 1 while only one node stores new writes, because a witness replaces the other
        single_copy: Gauge = "quorate_single_copy",
        /// leaders seen, one per term
        leader_changes: Counter = "quorate_leader_changes",
        /// time in which this node did not run, beyond two heartbeats per stall
        stalled: Counter<f64, AtomicU64> = "quorate_stalled" in Seconds,
        /// age of the oldest key that has expired but is not deleted yet; 0 if there is none
        expiry_lag: Gauge<f64, AtomicU64> = "quorate_expiry_lag_seconds",
        /// when a client last reported a stored backup from this node, in seconds since 1970; 0 if none since the start
        backup_completed: Gauge = "quorate_backup_completed_timestamp_seconds",
        /// protocol violations by peers
        distrusted: Counter = "quorate_distrusted",
        /// writes that were rolled back from the log of this node, and may have been acknowledged
        rolled_back_writes: Counter = "quorate_rejected_writes",
        /// committed entries that a replica has not applied; only on the leader
        lag_entries: Family<Peer, Gauge> = "quorate_replication_lag_entries",
        /// size of those entries
        lag_bytes: Family<Peer, Gauge> = "quorate_replication_lag_bytes",
        /// age of the oldest of those entries; 0 if there is none
        lag_seconds: Family<Peer, Gauge<f64, AtomicU64>> = "quorate_replication_lag_seconds",
        /// frames refused since the start, by reason
        rejected: Family<Reason, Gauge> = "quorate_rejected_frames",
        /// failed health checks by component
        health_check_failures: Family<Component, Counter> = "quorate_health_check_failures",
    }
}

/// The metrics of a node, for a service's own `/metrics`: see [`metrics`]. It is cheap to clone.
#[derive(Debug, Clone)]
pub struct Metrics {
    node: Node,
    recorder: Arc<Recorder>,
}

/// Returns the metrics that the API serves at `/metrics`, without a server. Call it right after the node has started,
/// because events such as elections are counted from the first call on.
///
/// # Panics
///
/// Panics if called outside a tokio runtime.
#[must_use]
pub fn metrics<S>(node: &Node<S>) -> Metrics {
    let node = node.untyped();
    Metrics { recorder: Recorder::of(&node), node }
}

impl Metrics {
    /// The current values in Prometheus's text format, which you can append to your own. All names begin with `quorate_`.
    ///
    /// Without a leader, this can take a few seconds. It is cancel safe.
    pub async fn text(&self) -> String {
        self.recorder.page(&self.node, Format::Prometheus).await
    }
}

/// Keeps the metrics of one node, for all its servers and [`Metrics`].
#[derive(Debug, Default)]
pub(crate) struct Recorder {
    registry: Mutex<Registry>,
    own: NodeMetrics,
    gossip: GossipMetrics,
    locks: LockMetrics,
    jobs: JobMetrics,
    recent_jobs: RecentJobs,
    limits: LimitMetrics,
    certificates: CertificateMetrics,
    failover: FailoverMetrics,
    merged: MergedMetrics,
    /// The highest term with a counted leader.
    counted_term: AtomicU64,
}

impl Recorder {
    pub(crate) const fn failover(&self) -> &FailoverMetrics {
        &self.failover
    }

    pub(crate) const fn recent_jobs(&self) -> &RecentJobs {
        &self.recent_jobs
    }

    pub(crate) fn of(node: &Node) -> Arc<Self> {
        api_part(node, || {
            let recorder = Arc::<Self>::default();
            recorder.register(node);
            tokio::spawn(Arc::clone(&recorder).count_leaders(node.events()));
            recorder
        })
    }

    fn register(&self, node: &Node) {
        let mut registry = self.registry.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        let registry = &mut *registry;
        // There are no common labels: some metrics use the label `node` for a peer, and Prometheus
        // rejects the whole page if a series has a label twice.
        let cluster = node.config().cluster.name.clone();
        let info = Info::new(vec![("node", node.id().to_string()), ("cluster", cluster)]);
        registry.register("quorate_node", "id and cluster name of this node", info);
        self.own.register(registry);
        latency::register(node, registry);
        self.gossip.register(registry);
        self.locks.register(registry);
        self.jobs.register(registry);
        self.limits.register(registry);
        self.certificates.register(registry);
        self.failover.register(registry);
        self.merged.register(registry);
    }

    pub(crate) fn count_response(&self, status: u16) {
        self.own.answers.get_or_create(&Status { status }).inc();
    }

    pub(crate) fn note_backup(&self, wall_ms: u64) {
        self.own.backup_completed.set((wall_ms / 1_000).try_into().unwrap_or(i64::MAX));
    }

    /// Counts the leaders that the node reports, until the node has stopped. Comparing two scrapes
    /// would miss leaders between them.
    async fn count_leaders(self: Arc<Self>, mut events: Receiver<NodeEvent>) {
        loop {
            match events.recv().await {
                Ok(
                    NodeEvent::BecameLeader { term }
                    | NodeEvent::BecameFollower { term, leader: Some(_) },
                ) => self.count_leader(term.0),
                Ok(NodeEvent::Distrusted { .. }) => {
                    self.own.distrusted.inc();
                }
                Ok(NodeEvent::Rejected { writes, .. }) => {
                    self.own.rolled_back_writes.inc_by(writes.try_into().unwrap_or(u64::MAX));
                }
                Ok(_) | Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            }
        }
    }

    fn count_leader(&self, term: u64) {
        if self.counted_term.fetch_max(term, Ordering::Relaxed) < term {
            self.own.leader_changes.inc();
        }
    }

    /// Updates the gauges.
    fn observe(&self, node: &Node, replicas: &[Replica]) {
        let status = node.status();
        let gauge = |gauge: &Gauge, value: u64| {
            gauge.set(value.try_into().unwrap_or(i64::MAX));
        };
        gauge(&self.own.term, status.term.0);
        gauge(&self.own.is_leader, u64::from(status.leader.as_ref() == Some(&status.node)));
        gauge(&self.own.has_leader, u64::from(status.leader.is_some()));
        gauge(&self.own.commit, status.commit.0);
        gauge(&self.own.applied, status.applied.index.0);
        gauge(&self.own.revision, status.revision.0);
        gauge(&self.own.open, status.open as u64);
        gauge(&self.own.members, status.configuration.ids().count() as u64);
        gauge(&self.own.voters, status.configuration.voters().count() as u64);
        gauge(&self.own.changing, u64::from(status.configuration.is_joint()));
        gauge(&self.own.repairing, u64::from(status.is_repairing));
        gauge(&self.own.states_differ, status.states_differ);
        gauge(&self.own.single_copy, u64::from(status.has_single_copy));
        self.own.expiry_lag.set(expiry_lag(node).as_secs_f64());
        let stalled = time_stalled(node).as_secs_f64();
        self.own.stalled.inner().store(stalled.to_bits(), Ordering::Relaxed);
        // A leader may have been elected before we subscribed to the events.
        if status.leader.is_some() {
            self.count_leader(status.term.0);
        }
        self.own.lag_entries.clear();
        self.own.lag_bytes.clear();
        self.own.lag_seconds.clear();
        for Replica { id, applied, .. } in replicas {
            let peer = Peer { node: id.to_string() };
            gauge(&self.own.lag_entries.get_or_create(&peer), applied.lag.entries);
            gauge(&self.own.lag_bytes.get_or_create(&peer), applied.lag.bytes);
            self.own.lag_seconds.get_or_create(&peer).set(applied.lag.age.as_secs_f64());
        }
        self.own.health_check_failures.clear();
        for (component, health) in node.health().checked() {
            let component = Component { component };
            self.own.health_check_failures.get_or_create(&component).inc_by(health.failures);
        }
        let OperationStats { reads, writes, .. } = node.stats().operations;
        for (kind, counts) in [("read", reads), ("write", writes)] {
            let OperationKindStats { ok, failed, unknown, .. } = counts;
            for (outcome, count) in [("ok", ok), ("failed", failed), ("unknown", unknown)] {
                let counter = self.own.operations.get_or_create(&Operation { kind, outcome });
                counter.inner().store(count, Ordering::Relaxed);
            }
        }
        self.gossip.observe(&status, BootClock.now());
        self.locks.observe(node);
        self.certificates.observe(node);
        self.merged.observe(node);
        for (reason, count) in node.stats().transport.rejected_frames {
            gauge(&self.own.rejected.get_or_create(&Reason { reason }), count);
        }
    }

    /// All metrics of `node`.
    pub(crate) async fn page(&self, node: &Node, format: Format) -> String {
        // This comes first, because it brings the health summary up to date.
        let jobs = self.recent_jobs.list(node).await;
        let summary = verdict_within(&node.cluster(), Duration::from_secs(1)).await;
        self.own.status_level.set(match summary.level {
            Level::Good => 0,
            Level::Warning => 1,
            Level::Bad => 2,
        });
        let replicas = replicas(node).await;
        let failover = node.failover().last_status().await;
        // Locked before `observe` clears the families. Otherwise a concurrent request could write a
        // page without them.
        let registry = self.registry.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        self.observe(node, &replicas);
        match &jobs {
            Ok(jobs) => self.jobs.observe(jobs, &failing_jobs(&node.cluster())),
            // Such a node has no jobs to list.
            Err(_) if !node.config().state.enabled || node.config().cluster.witness => {}
            Err(_) => self.jobs.listing_failed(),
        }
        self.limits.observe(&node.stats().limits);
        match &failover {
            Ok(failover) => self.failover.observe(node.id(), failover),
            Err(_) => self.failover.not_running(),
        }
        format.encode(&registry)
    }
}

/// The progress of the replicas, if this node is the leader. That way only one node exports each lag.
async fn replicas(node: &Node) -> Vec<Replica> {
    let status = node.status();
    if status.leader.as_ref() != Some(&status.node) {
        return Vec::new();
    }
    match request(node, Request::Replicas, Duration::from_secs(1)).await {
        Answer::Replicas { leader, replicas } if leader == status.node => replicas,
        _ => Vec::new(),
    }
}
