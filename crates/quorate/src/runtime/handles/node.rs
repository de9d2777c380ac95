//! [`Node`]: the handle to a running node.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use quorate_config::Config;
use quorate_core::{Clock as _, NodeId};
use quorate_dist_state::State;
use quorate_kv::{Answer, Failure, Request};
use quorate_machine::{LimitUsage, NodeEvent, NodeStatus};
use quorate_offline::Backup;
use quorate_raft::StateMachine;
use quorate_tls::{ServerTls, Validity};
use quorate_tokio::internal::DurationHistogram;
use quorate_tokio::{BootClock, TransportStats};
use tokio::sync::broadcast;

use super::cluster::Cluster;
use super::failover::Failover;
use super::replication::Replication;
use crate::runtime::inner::{Inner, Keyring, Leadership, LockStats, OperationStats};
use crate::runtime::link::{BackupError, Embedded, StateMachineHandle};

/// A running node; clones are handles to the same node. Dropping the last handle doesn't stop the
/// node; call [`shutdown`](Self::shutdown) for that.
///
/// `S` is the [state machine](Self::machine) of the program, if it has one. The async methods are cancel safe unless they
/// say otherwise.
pub struct Node<S = ()> {
    pub(crate) inner: Arc<Inner>,
    /// Off unless `failover.enabled` is set.
    pub(crate) failover: Arc<RwLock<Failover>>,
    state: State,
    of: PhantomData<fn() -> S>,
}

/// The statistics of a node: see [`Node::stats`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct NodeStats {
    /// The reads and writes of the shared state that this node has received since its start.
    pub operations: OperationStats,
    /// The locks in the state of this node.
    pub locks: LockStats,
    /// The counters of the transport.
    pub transport: TransportStats,
    /// How close this node's copy of the state is to each limit at which writes are refused.
    pub limits: Vec<LimitUsage>,
    /// The time since the last turn of the node's loop. An idle loop runs once a second.
    pub since_last_turn: Duration,
    /// Whether gossip arrives only over TCP, because a firewall drops the UDP packets on the cluster port. The cluster
    /// works, but detects failures later.
    pub lacks_datagrams: bool,
}

impl<S> Clone for Node<S> {
    fn clone(&self) -> Self {
        self.typed()
    }
}

impl<S> fmt::Debug for Node<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

impl<S> Node<S> {
    pub(crate) fn new(inner: Arc<Inner>, failover: Arc<RwLock<Failover>>) -> Self {
        Self { state: Embedded::state(&inner), inner, failover, of: PhantomData }
    }

    /// A handle without the type of the [state machine](Self::machine), for code that serves any node.
    #[must_use]
    pub fn untyped(&self) -> Node {
        self.typed()
    }

    pub(crate) fn typed<T>(&self) -> Node<T> {
        Node {
            inner: self.inner.clone(),
            failover: self.failover.clone(),
            state: self.state(),
            of: PhantomData,
        }
    }

    /// The node id.
    #[must_use]
    pub fn id(&self) -> &NodeId {
        &self.inner.me
    }

    /// Its configuration.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.inner.config
    }

    /// The status after the last turn of the node's loop. Cheap: a reference count.
    #[must_use]
    pub fn status(&self) -> Arc<NodeStatus> {
        self.inner.published.status()
    }

    /// The cluster.
    #[must_use]
    pub fn cluster(&self) -> Cluster {
        Cluster { node: self.untyped() }
    }

    /// The shared state.
    #[must_use]
    pub fn state(&self) -> State {
        self.state.clone()
    }

    /// A backup of the shared state, with its locks and sessions, as it was at one moment. It contains every write
    /// acknowledged before the call, and this node's multi-master data. Writes continue meanwhile.
    ///
    /// # Errors
    ///
    /// [`BackupError`], for example if no leader responds within `wait`.
    pub async fn backup(&self, wait: Duration) -> Result<Backup, BackupError> {
        Embedded::new(&self.inner).backup(wait).await
    }

    /// Who leads the cluster. The receiver is notified of each change, until the node has stopped.
    ///
    /// This is advisory: a deposed leader may not know it yet. Work that must run on one node only belongs in a
    /// [job](State::job) or the [primary](Self::failover).
    #[must_use]
    pub fn leadership(&self) -> tokio::sync::watch::Receiver<Leadership> {
        self.inner.published.leadership()
    }

    pub(crate) fn limits(&self) -> Vec<LimitUsage> {
        let limits = self.inner.symptoms.limits();
        #[cfg(feature = "multi-master")]
        if let Some(data) = self.merged() {
            let max = quorate_multi_master::DATA_BYTES_MAX;
            let usage = quorate_machine::internal::multi_master_usage(data.size_bytes(), max);
            return [limits, vec![usage]].concat();
        }
        limits
    }

    /// The replication: the state of writes, and the progress of replicas.
    #[must_use]
    pub fn replication(&self) -> Replication {
        Replication::new(self.inner.clone())
    }

    /// The data that all data nodes write at once; `None` unless `replication.mode` is
    /// `multi_master` and this node stores data.
    ///
    /// Writes have the level `replication.consistency` if you have set that option, and are `eventual` otherwise.
    #[cfg(feature = "multi-master")]
    #[must_use]
    pub fn merged(&self) -> Option<quorate_multi_master::Merged> {
        use quorate_multi_master::ConsistencyLevel as Level;
        use quorate_replication::ConsistencyLevel as Configured;

        let level = match self.inner.current_config.get().multi_master_consistency() {
            Configured::Eventual => Level::Eventual,
            Configured::Quorum => Level::Quorum,
            Configured::Strong => Level::Strong,
        };
        self.inner.merged.get().map(|data| data.merged().at_level(level))
    }

    /// A stream of events from now on, until the node has stopped. A listener that is more than
    /// 1,024 events behind is told how many it missed.
    #[must_use]
    pub fn events(&self) -> broadcast::Receiver<NodeEvent> {
        self.inner.published.events()
    }

    /// The counters and gauges of this node. `quorate-api` serves them as metrics.
    #[must_use]
    pub fn stats(&self) -> NodeStats {
        let inner = &self.inner;
        NodeStats {
            operations: inner.calls.stats(),
            locks: inner.waits.locks().stats(),
            transport: inner.network.stats(),
            limits: self.limits(),
            since_last_turn: self.since_last_turn(),
            lacks_datagrams: self.lacks_datagrams(),
        }
    }

    pub(crate) fn since_last_turn(&self) -> Duration {
        BootClock.now().since(self.inner.published.last_turned())
    }

    pub(crate) fn lacks_datagrams(&self) -> bool {
        self.inner.symptoms.gossip().lacks_datagrams(BootClock.now())
    }

    /// The bound address of the cluster port.
    #[must_use]
    pub fn address(&self) -> std::net::SocketAddr {
        self.inner.network.transport().local_addr()
    }
}

/// Its configuration, with the changes of [`reconfigure`](crate::internal::reconfigure).
#[must_use]
pub fn current_config<S>(node: &Node<S>) -> Arc<Config> {
    node.inner.current_config.get()
}

/// For how long it has known no leader; `None` while it knows one.
#[must_use]
pub fn leaderless_for<S>(node: &Node<S>) -> Option<Duration> {
    let time = node.inner.published.leaderless_for(BootClock.now());
    (!time.is_zero()).then_some(time)
}

/// How long the reads and writes take, by kind. The histograms keep counting.
#[must_use]
pub fn request_durations<S>(node: &Node<S>) -> [(&'static str, DurationHistogram); 2] {
    node.inner.calls.durations()
}

/// How long the syncs of the log take. The histogram keeps counting.
#[must_use]
pub fn sync_durations<S>(node: &Node<S>) -> DurationHistogram {
    node.inner.sync_durations.clone()
}

/// How long ago the oldest overdue key should have been deleted.
#[must_use]
pub fn expiry_lag<S>(node: &Node<S>) -> Duration {
    node.inner.symptoms.expiry_lag()
}

/// The time that the election's timers have skipped since the start, because this node did not run.
#[must_use]
pub fn time_stalled<S>(node: &Node<S>) -> Duration {
    node.inner.symptoms.time_stalled()
}

/// For the crate `quorate-api`: the one value that it keeps for each node, which `init` creates on the first call.
///
/// # Panics
///
/// If an earlier call had another type.
pub fn api_part<S, T: Send + Sync + 'static>(
    node: &Node<S>,
    init: impl FnOnce() -> Arc<T>,
) -> Arc<T> {
    let part = node.inner.api_part.get_or_init(|| init());
    Arc::clone(part).downcast().expect("the API keeps only one type")
}

/// For the crate `quorate-api`: this certificate is in use.
pub fn set_api_certificate<S>(node: &Node<S>, tls: ServerTls) {
    node.inner.network.set_api_certificate(tls);
}

impl<S: StateMachine> Node<S> {
    /// The state machine of the program, which [`NodeBuilder::state_machine`](crate::NodeBuilder) started.
    #[must_use]
    pub fn machine(&self) -> StateMachineHandle<S> {
        StateMachineHandle::new(&self.inner)
    }
}

/// How often a node was started on the data directory, this time included.
#[must_use]
pub fn boot<S>(node: &Node<S>) -> u64 {
    node.inner.network.boot()
}

/// Sends a raw request to the node. Answered shortly after `wait` at the latest. Keys below `\0quorate/`
/// belong to quorate itself, and cannot be written.
///
/// # Cancel safety
///
/// Dropping the future does not cancel a write.
pub async fn request<S>(node: &Node<S>, request: Request, wait: Duration) -> Answer {
    if let Request::Write { command, .. } = &request
        && let Err(why) = command.op.check_reserved()
    {
        return Answer::Failed(Failure::Rejected(why));
    }
    node.inner.calls.request(request, wait).await
}

/// The gossip encryption keys; `None` without encryption.
#[must_use]
pub fn keyring<S>(node: &Node<S>) -> Option<Keyring> {
    node.inner.network.keyring()
}

/// The certificates of this node with the time in which they are valid, by the options that name their files.
#[must_use]
pub fn certificates<S>(node: &Node<S>) -> Vec<(&'static str, Validity)> {
    let known = |(option, validity): (_, Option<_>)| Some((option, validity?));
    node.inner.network.certificates().filter_map(known).collect()
}
