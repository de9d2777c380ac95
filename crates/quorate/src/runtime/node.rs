//! Handles to a running node and to its cluster.

use std::fmt;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use quorate_core::{
    Change, Clock as _, ClusterId, Configuration, Instant, MemberKind, NodeId, Term,
};
use quorate_election::Role;
use quorate_lock::Job;
use quorate_membership::HealthDigest;
use quorate_tokio::{BootClock, Ended, Pulse, StopSignals, Transport, TransportStats};
use tokio::runtime::Handle;
use tokio::sync::broadcast;

use super::calls::Calls;
use super::certificates::Certificates;
use super::changes::Changes;
use super::disk_progress::DiskProgress;
use super::draining::Stop;
use super::gossip_heard::GossipHeard;
use super::health_reports::HealthReports;
use super::lock_turns::{LockStats, LockTurns};
use super::newest_state::NewestStateCalls;
use super::operations::OperationStats;
use super::refusals::Refusals;
use super::state_machine::OwnCalls;
use super::{
    Failover, Keyring, NodeBuilder, Replication, State, StopReason, TransferError, WriteError,
    draining,
};
use crate::{Answer, Config, Failure, NodeEvent, NodeInput, NodeState, NodeStatus, Request};

/// A running node; clones are handles to the same node. It runs on when all handles are dropped;
/// [`shutdown`](Self::shutdown) stops it.
///
/// `S` is the [state machine](Self::machine) of the program, if it has one.
pub struct Node<S = ()> {
    pub(super) inner: Arc<Inner>,
    of: PhantomData<fn() -> S>,
}

/// Shared by the handles and the node's loop.
pub(super) struct Inner {
    pub(super) config: Config,
    pub(super) me: NodeId,
    pub(super) boot: AtomicU64,
    /// The node's runtime, for callers outside of any runtime.
    pub(super) runtime: Handle,
    pub(super) calls: Calls,
    pub(super) undecodable: AtomicU64,
    pub(super) status: RwLock<Arc<NodeStatus>>,
    /// `None` once the node has stopped, so that the listeners' channels close.
    pub(super) events: Mutex<Option<broadcast::Sender<NodeEvent>>>,
    pub(super) stopped: Ended<StopReason>,
    pub(super) transport: Transport,
    #[cfg(feature = "multi-master")]
    pub(super) merged: Option<super::merged::MergedData>,
    pub(super) keyring: Option<Keyring>,
    pub(super) stop: Stop,
    pub(super) clock: BootClock,
    pub(super) pulse: Pulse,
    /// Since when no leader is known, in nanoseconds of the clock; 0 while one is.
    pub(super) leaderless: AtomicU64,
    /// When this node last had all committed entries, in nanoseconds of the clock; 0 until then.
    pub(super) caught_up_at: AtomicU64,
    /// Whether the crate `quorate-api` serves this node.
    pub(super) has_api: AtomicBool,
    pub(super) certificates: Certificates,
    pub(super) locks: LockTurns,
    /// The health checks, once there are some.
    #[cfg(feature = "health")]
    pub(super) health: OnceLock<quorate_health::Health>,
    pub(super) newest_state_calls: NewestStateCalls,
    pub(super) own_calls: OwnCalls,
    pub(super) disk_progress: Arc<DiskProgress>,
    pub(super) gossip_heard: GossipHeard,
    pub(super) refusals: Refusals,
    /// The seeds that have not answered, while this node is in no cluster.
    pub(super) silent_seeds: Mutex<Vec<String>>,
    pub(super) health_reports: Mutex<HealthReports>,
    /// Whether the application or the health checks report that this node is unhealthy.
    pub(super) is_unhealthy: AtomicBool,
    /// The last changes of keys.
    pub(super) changes: Changes,
    /// Set at the start if failover is enabled.
    pub(super) failover: OnceLock<Failover>,
}

impl fmt::Debug for Inner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("me", &self.me).finish_non_exhaustive()
    }
}

impl<S> Clone for Node<S> {
    fn clone(&self) -> Self {
        Self::new(self.inner.clone())
    }
}

impl<S> fmt::Debug for Node<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

impl Inner {
    /// Publishes that this node no longer leads or knows a leader.
    pub(super) fn clear_leader(&self) {
        let mut status = self.status.write();
        let (led, term) = (status.leader.as_ref() == Some(&self.me), status.term);
        let known = NodeStatus::clone(&status);
        *status = Arc::new(NodeStatus { role: Role::Follower, leader: None, ..known });
        drop(status);
        if led {
            self.tell(NodeEvent::BecameFollower { term, leader: None });
        }
    }

    /// Ends the events and publishes why the node has stopped.
    pub(super) fn end(&self, reason: StopReason) {
        self.events.lock().take();
        self.newest_state_calls.end();
        self.stopped.set(reason);
    }

    /// Publishes an event.
    pub(super) fn tell(&self, event: NodeEvent) {
        if let Some(events) = &*self.events.lock() {
            // An error means that there are no listeners.
            let _ = events.send(event);
        }
    }

    /// How long this node has known no leader.
    pub(super) fn leaderless_for(&self, now: Instant) -> Duration {
        match self.leaderless.load(Ordering::Relaxed) {
            0 => Duration::ZERO,
            since => now.since(Instant::from_nanos(since)),
        }
    }

    /// Whether clients should use this node rather than another one: its loop runs, and it knows a
    /// leader or lost one less than 1 s ago.
    pub(super) fn serves(&self, now: Instant) -> bool {
        self.leaderless_for(now) < LEADERLESS_MAX && now.since(self.pulse.last_turned()) < STILL_MAX
    }
}

/// Longer than a successful election takes.
const LEADERLESS_MAX: Duration = Duration::from_secs(1);

/// An idle loop runs once a second.
const STILL_MAX: Duration = Duration::from_secs(3);

impl Node {
    /// Builds a node; [`NodeBuilder::start`] starts it.
    pub const fn builder(config: Config) -> NodeBuilder {
        NodeBuilder::new(config)
    }
}

impl<S> Node<S> {
    pub(super) const fn new(inner: Arc<Inner>) -> Self {
        Self { inner, of: PhantomData }
    }

    /// A handle without the type of the [state machine](Self::machine), for code that serves any node.
    #[must_use]
    pub fn untyped(&self) -> Node {
        Node::new(self.inner.clone())
    }

    /// The node id.
    #[must_use]
    pub fn id(&self) -> &NodeId {
        &self.inner.me
    }

    /// How often a node was started on the data directory, this time included.
    #[must_use]
    pub fn boot(&self) -> u64 {
        self.inner.boot.load(Ordering::Relaxed)
    }

    /// Its configuration.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.inner.config
    }

    /// The status after the last turn of the node's loop. Cheap: a reference count.
    #[must_use]
    pub fn status(&self) -> Arc<NodeStatus> {
        self.inner.status.read().clone()
    }

    /// The cluster.
    #[must_use]
    pub fn cluster(&self) -> Cluster {
        Cluster { inner: self.inner.clone() }
    }

    /// A job that runs on one node only, over the shared state. Call it on every node; the node that holds
    /// the job's lock runs it. `docs/LOCKS.md` has examples.
    pub fn job(&self, name: impl AsRef<str>) -> Job<State> {
        self.state().job(name)
    }

    /// The replication: the state of writes, and the progress of replicas.
    #[must_use]
    pub fn replication(&self) -> Replication {
        Replication::new(self.inner.clone())
    }

    /// The data that all data nodes write at once; `None` unless `replication.mode` is
    /// `multi_master` and this node stores data.
    #[cfg(feature = "multi-master")]
    #[must_use]
    pub fn merged(&self) -> Option<crate::merged::Merged> {
        self.inner.merged.as_ref().map(|data| data.merged.clone())
    }

    /// The gossip encryption keys; `None` without encryption.
    #[must_use]
    pub fn keyring(&self) -> Option<Keyring> {
        self.inner.keyring.clone()
    }

    /// A stream of events from now on, until the node has stopped. A listener that is more than
    /// 1,024 events behind is told how many it missed.
    #[must_use]
    pub fn events(&self) -> broadcast::Receiver<NodeEvent> {
        let open = self.inner.events.lock().as_ref().map(broadcast::Sender::subscribe);
        open.unwrap_or_else(|| broadcast::channel(1).1)
    }

    /// Sends a raw request to the node. Answered shortly after `wait` at the latest. Keys below `\0quorate/`
    /// belong to quorate itself, and cannot be written.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel a write.
    pub async fn request(&self, request: Request, wait: Duration) -> Answer {
        if let Request::Write { command, .. } = &request
            && let Err(why) = command.op.check_reserved()
        {
            return Answer::Failed(Failure::Rejected(why));
        }
        self.inner.calls.request(request, wait).await
    }

    /// The time since the last turn of the node's loop. An idle loop runs once a second.
    #[must_use]
    pub fn since_last_turn(&self) -> Duration {
        self.inner.clock.now().since(self.inner.pulse.last_turned())
    }

    /// Whether gossip arrives only over TCP: a firewall drops the UDP packets on the cluster port. The
    /// cluster works, but detects failures later.
    #[must_use]
    pub fn lacks_datagrams(&self) -> bool {
        self.inner.gossip_heard.lacks_datagrams(self.inner.clock.now())
    }

    /// The reads and writes of the shared state that this node was asked for, since its start.
    #[must_use]
    pub fn operation_stats(&self) -> OperationStats {
        self.inner.calls.stats()
    }

    /// The locks in the state of this node.
    #[must_use]
    pub fn lock_stats(&self) -> LockStats {
        self.inner.locks.stats()
    }

    /// Counters of the transport.
    #[must_use]
    pub fn transport_stats(&self) -> TransportStats {
        let mut stats = self.inner.transport.stats();
        let undecodable = self.inner.undecodable.load(Ordering::Relaxed);
        stats.rejected_frames.insert("undecodable", undecodable);
        stats
    }

    /// The bound address of the cluster port.
    #[must_use]
    pub fn address(&self) -> std::net::SocketAddr {
        self.inner.transport.local_addr()
    }

    /// The current time on the node's clock.
    #[must_use]
    pub fn now(&self) -> Instant {
        self.inner.clock.now()
    }

    /// Waits until the node stops for any reason.
    ///
    /// # Cancel safety
    ///
    /// Safe.
    pub async fn stopped(&self) -> StopReason {
        self.inner.stopped.wait().await
    }

    /// Stops the node: it [drains](Self::drain), transfers its leadership, answers all open requests and
    /// completes its writes.
    ///
    /// # Cancel safety
    ///
    /// The node stops even if the future is dropped.
    pub async fn shutdown(self) {
        self.stop();
        self.stopped().await;
    }

    /// Runs the node until this process gets SIGTERM, SIGINT (Ctrl-C) or SIGHUP, then stops the node as
    /// [`shutdown`](Self::shutdown) does. At a second signal it returns at once, also if the disk
    /// hangs.
    ///
    /// # Errors
    ///
    /// [`StopReason`] with the fix in its text, if the node stops by itself or its disk fails.
    ///
    /// # Cancel safety
    ///
    /// The node runs on. These signals no longer end the process by themselves.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime with I/O enabled, or if the system accepts no signal handler.
    pub async fn run_until_signal(&self) -> Result<(), StopReason> {
        let mut signals = StopSignals::new().expect("the system takes a signal handler");
        let mut is_stopping = false;
        loop {
            tokio::select! {
                biased;
                reason = self.stopped() => return match reason {
                    StopReason::Asked => Ok(()),
                    reason => Err(reason),
                },
                () = signals.next() => {}
            }
            if is_stopping {
                return Ok(());
            }
            self.stop();
            is_stopping = true;
        }
    }

    /// Asks the node to stop; [`stopped`](Self::stopped) returns when it has.
    pub fn stop(&self) {
        draining::stop(&self.inner);
    }
}

/// The cluster as this node sees it.
#[derive(Debug, Clone)]
pub struct Cluster {
    pub(super) inner: Arc<Inner>,
}

/// A summary of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterInfo {
    /// The cluster's id; `None` until the cluster exists.
    pub cluster_id: Option<ClusterId>,
    /// Its name.
    pub cluster_name: String,
    /// The number of known nodes.
    pub total_nodes: usize,
    /// The leader, if one is known.
    pub leader_node: Option<LeaderNode>,
    /// A leader is known, this node reaches every voter and replica, and no voter is degraded or
    /// lagging. [`Cluster::verdict`] also covers the primary, disks and certificates, and has the next steps.
    pub is_healthy: bool,
    /// Writes are confirmed by a single copy, because a witness stands in for the other data voter.
    /// The loss of that disk would stop the cluster and lose data.
    pub is_single_copy: bool,
    /// The number of voters.
    pub voters: usize,
    /// How many voters this node reaches, including itself.
    pub reachable: usize,
    /// The size of a majority.
    pub needed: usize,
}

/// The result of a leadership transfer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transferred {
    /// The new leader.
    pub leader: NodeId,
    /// Its term.
    pub term: Term,
}

/// The leader with its address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderNode {
    /// The node id.
    pub node_id: NodeId,
    /// `host:port` of its cluster port.
    pub address: String,
}

impl Cluster {
    /// A summary of the cluster.
    #[must_use]
    pub fn info(&self) -> ClusterInfo {
        let status = self.inner.status.read().clone();
        // A change of the voters does not count before it is committed.
        let voters: Vec<&NodeId> = status.committed_configuration().voters().collect();
        let nodes = status.nodes();
        let count = |good: fn(NodeState) -> bool| {
            let states = voters.iter().filter_map(|id| nodes.get(*id));
            states.filter(|state| good(**state)).count()
        };
        let is_reached = |state| state != NodeState::Unreachable && state != NodeState::Leaving;
        let reachable = count(is_reached);
        let degraded = count(|state| state == NodeState::Degraded);
        let leader_node = self.leader_node();
        let members = status.configuration.members.iter();
        let mut replicas = members.filter(|(_, member)| member.kind == MemberKind::Replica);
        let has_copies = replicas.all(|(id, _)| nodes.get(id).copied().is_some_and(is_reached));
        let is_single_copy = status.has_single_copy;
        // With a witness, the others may have a quorum without this node, and it may not know that
        // yet.
        let may_be_left_out = status.is_behind && status.configuration.has_witness();
        ClusterInfo {
            cluster_id: status.cluster,
            cluster_name: self.inner.config.cluster.name.clone(),
            total_nodes: nodes.len(),
            is_healthy: leader_node.is_some()
                && reachable == voters.len()
                && degraded == 0
                && has_copies
                && !is_single_copy
                && !may_be_left_out,
            is_single_copy,
            leader_node,
            voters: voters.len(),
            reachable,
            needed: quorate_core::majority(voters.len()),
        }
    }

    /// Changes the membership: adds, promotes, removes or replaces members, or changes their
    /// priority or kind. Returns the new configuration when the change is complete and committed. A
    /// `wait` of 30 s is reasonable, because a new node may need time to answer.
    ///
    /// # Errors
    ///
    /// `Failed` guarantees that nothing was changed, and names the fix. After `Unknown`, check the
    /// members before you repeat the request.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel the change.
    pub async fn change(
        &self,
        change: Change,
        wait: Duration,
    ) -> Result<Configuration, WriteError> {
        let answer = self.inner.calls.request(Request::Change(change), wait).await;
        let configuration = answer.result(|answer| match answer {
            Answer::Changed { configuration, .. } => Some(configuration),
            _ => None,
        })?;
        Ok(configuration)
    }

    /// Transfers leadership to `to`, or to the best voter. If the leader is the only voter, its
    /// vote moves to a replica, too. Writes wait for a few round trips; none is lost. If the target
    /// does not take over within an election timeout, the leader keeps leading. Any node accepts
    /// the request. If `to` leads already, nothing changes.
    ///
    /// # Errors
    ///
    /// [`TransferError`]: `Failed` guarantees that this request did not replace the leader.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel the transfer.
    pub async fn transfer_leadership(
        &self,
        to: Option<NodeId>,
        wait: Duration,
    ) -> Result<Transferred, TransferError> {
        let answer = self.inner.calls.request(Request::HandOver { to }, wait).await;
        let transferred = answer.result(|answer| match answer {
            Answer::HandedOver { leader, term } => Some(Transferred { leader, term }),
            _ => None,
        })?;
        Ok(transferred)
    }

    /// Publishes the health of this node to the others, until the next report. From `Degraded` on
    /// the node is shown as `DEGRADED`, and leads only if no healthier node can. An `Unhealthy` primary hands
    /// its role over to a node that is ready.
    ///
    /// If the node also runs health checks, it publishes the worse of their status and this report.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the report may be lost.
    pub async fn report_health(&self, health: HealthDigest) {
        self.inner.publish_health(|reports| reports.program = health).await;
    }

    /// Sends a payload of up to 512 bytes to all other nodes by gossip. Each receives it once, as a
    /// [`Member`](NodeEvent::Member) event. Nodes that are partitioned, or join later, may miss it.
    /// `false` if the payload is too long, or the node is busy or stopping.
    #[must_use]
    pub fn broadcast(&self, payload: impl Into<Vec<u8>>) -> bool {
        let payload = payload.into();
        if payload.len() > quorate_membership::Broadcast::BYTES_MAX {
            return false;
        }
        let input = quorate_membership::Input::Broadcast { payload };
        self.inner.calls.inputs().try_send(NodeInput::Gossip(input).into()).is_ok()
    }

    /// The leader, if this node knows one.
    #[must_use]
    pub fn leader_node(&self) -> Option<LeaderNode> {
        let status = self.inner.status.read().clone();
        let node_id = status.leader.clone()?;
        // Gossip has the current address, the log that of the time when the node joined.
        let now = status.neighbours.get(&node_id).map(|peer| &peer.address);
        let joined = || Some(&status.configuration.member(&node_id)?.address);
        let address = now.or_else(joined)?.clone();
        Some(LeaderNode { node_id, address })
    }
}
