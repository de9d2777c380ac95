//! The node's driver: carries out the effects that the machine emits, and logs its events.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_core::{Instant, Lane, NodeId, Record, Token};
use quorate_election::BootstrapStatus;
use quorate_kv::{Answer, Failure};
use quorate_machine::internal::{is_applying_on_time, other_state_cap, state_machine_conflict};
use quorate_machine::{
    Effect, EventDescription, NodeEvent, NodeMachine, NodeStatus, PeerMessage, RequestId,
};
use quorate_membership::{self as membership, Channel};
use quorate_replication::Distrust;
use quorate_status::Problem;
use quorate_storage::{Journal, WriteError};
use quorate_tokio::internal::{refuse_as_too_old, run_on_journal};
use quorate_tokio::{
    Perform, Resolver, SendError, StorageEnded, StorageError, StorageThread, blocking,
    encode_packet,
};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tracing::Level;

use super::disk_lease::DiskLease;
use super::dns_lookups::{Lookups, resolve};
use super::known_peers::KnownPeers;
use super::long_counts::LongCounts;
use super::lost_writes;
use super::peer_discovery::mark_record_settled;
use super::power_loss::PowerMark;
use super::snapshots::Snapshots;
use crate::runtime::diagnosis::SizeLog;
use crate::runtime::error::StopReason;
use crate::runtime::inner::Inner;

pub(super) struct Performer {
    pub(super) inner: Arc<Inner>,
    pub(super) storage: Storage,
    /// Stops the node.
    pub(super) stop_sender: mpsc::Sender<StopReason>,
    pub(super) resolver: Resolver,
    pub(super) lookups: Arc<Mutex<Lookups>>,
    pub(super) size_log: SizeLog,
    pub(super) snapshots: Snapshots,
    pub(super) counts: LongCounts,
    /// Whether the cluster was created since the last turn.
    pub(super) has_created_cluster: bool,
    /// Whether the configured priority has been compared with the one in the cluster.
    pub(super) priority_checked: bool,
    /// The file of known peers, with the task that writes it; `None` without a data directory.
    pub(super) known_peers: Option<(KnownPeers, JoinHandle<()>)>,
    /// When a protocol violation of a peer was last logged; there may be many.
    pub(super) distrusted_logged_at: Option<Instant>,
    /// The mark that entries may count before they are on the disk.
    pub(super) mark: Option<PowerMark>,
    /// Until when this node is certainly the only user of its disk; `None` if the disk is locked.
    pub(super) disk_lease: Option<DiskLease>,
}

/// The storage thread. Dropping it waits until the data directory is free.
pub(super) struct Storage(pub(super) Option<StorageThread>);

impl Storage {
    pub(super) const fn new(thread: StorageThread) -> Self {
        Self(Some(thread))
    }

    pub(super) fn submit(
        &self,
        token: Token,
        record: Record,
        on_disk: bool,
    ) -> Result<(), StorageEnded> {
        let thread = self.0.as_ref().ok_or(StorageEnded)?;
        if on_disk { thread.submit_to_disk(token, record) } else { thread.submit(token, record) }
    }

    /// Runs `task` on the storage thread, in order with the records.
    pub(super) fn run(
        &self,
        task: impl FnOnce(&mut Journal) -> Result<(), WriteError> + Send + 'static,
    ) -> Result<(), StopReason> {
        let queued =
            self.0.as_ref().ok_or(StorageEnded).and_then(|thread| run_on_journal(thread, task));
        // The thread has reported separately why it ended.
        queued.map_err(|error| StopReason::Storage(error.to_string()))
    }
}

impl Drop for Storage {
    fn drop(&mut self) {
        if let Some(thread) = self.0.take() {
            thread.close_within(DISK_MAX);
        }
    }
}

/// How long a runtime that shuts down waits for a disk that hangs.
const DISK_MAX: Duration = Duration::from_secs(5);

/// Sends a message. If its queue is full the message is lost, and the transport counts it.
pub(super) fn send(inner: &Inner, to: &NodeId, lane: Lane, message: &PeerMessage) {
    let sent = match quorate_wire::encode(message) {
        Ok(bytes) => inner.network.transport().send(to, lane, Bytes::from(bytes)),
        Err(error) => return tracing::error!(%error, %to, "could not encode a message"),
    };
    // Without a response, the peer's client would wait until its deadline.
    if let Err(error) = sent
        && let PeerMessage::Answer { id, answer } = message
        && let Some(answer) = answer.instead(error == SendError::TooLarge)
    {
        send(inner, to, lane, &PeerMessage::Answer { id: *id, answer });
    }
}

/// Responds to a caller at this node.
pub(super) fn reply(inner: &Inner, id: RequestId, answer: Answer) {
    if matches!(answer, Answer::Failed(Failure::Overloaded)) {
        let text = "requests are refused because too many are waiting: reduce the load, or check the disks";
        inner.symptoms.incident(Problem::Overloaded, text, Duration::from_secs(10));
    }
    inner.calls.answer(id, answer);
}

impl Performer {
    /// Logs an event, records what the health summary needs of it, and publishes it.
    fn handle_event(&mut self, now: Instant, event: NodeEvent) -> Result<(), StopReason> {
        self.log_rate_limited(now, &event);
        if is_refusal(&event) {
            let EventDescription { name, text, .. } = event.describe();
            self.inner.symptoms.refusals().note(name, event.node(), text, now);
        }
        if let NodeEvent::StatesDiffer { peer, .. } = &event {
            let text = format!(
                "the data of `{peer}` differs from the leader's: check that both run the same program"
            );
            self.inner.symptoms.incident(Problem::Diverged, &text, Duration::from_secs(30));
        }
        if let NodeEvent::Distrusted { why: Distrust::CommittedDiffers { .. }, .. } = event
            && let Some(cluster) = self.inner.published.status().cluster
            && lost_writes::report(&self.inner.symptoms)
        {
            self.storage.run(move |journal| {
                lost_writes::mark(journal, cluster);
                Ok(())
            })?;
        }
        if matches!(event, NodeEvent::Founded { .. }) {
            self.has_created_cluster = true;
        }
        // Without keys any host could send this packet. Then only a peer that refuses the
        // connection counts.
        if let NodeEvent::Member(membership::Event::Refused { by, holder }) = &event
            && self.inner.network.transport().trusts_packets()
        {
            let text = format!(
                "{by} reports another process with this node id at {holder}: give this \
                 node another node id, or stop the other process"
            );
            return Err(StopReason::DuplicateId(text));
        }
        if let NodeEvent::Member(membership::Event::ClockBehind { boot, .. }) = &event {
            self.inner.network.set_boot(*boot);
        }
        if let NodeEvent::OlderRelease { peer, boot } = &event {
            refuse_as_too_old(self.inner.network.transport(), peer, *boot);
        }
        if event == NodeEvent::Member(membership::Event::LeaveSpread) {
            self.inner.stop.has_left();
        }
        self.inner.published.tell(event);
        Ok(())
    }

    /// Logs `event`, unless it is a protocol violation of a peer and the last one was logged recently.
    fn log_rate_limited(&mut self, now: Instant, event: &NodeEvent) {
        if matches!(event, NodeEvent::Distrusted { .. }) {
            if self.distrusted_logged_at.is_some_and(|at| now.since(at) < DISTRUSTED_LOG_EVERY) {
                return;
            }
            self.distrusted_logged_at = Some(now);
        }
        log(event);
    }

    fn note_foreign_seeds(&self, machine: &NodeMachine, status: &NodeStatus) {
        if status.gossip.counters.foreign_name + status.gossip.counters.foreign_cluster > 0 {
            let problem = machine.membership().foreign_seeds().next().map(|seed| {
                format!(
                    "the seed {seed} belongs to another cluster: correct `cluster.seeds` or `cluster.name`. Before you \
                     empty either node, check which one has your data"
                )
            });
            self.inner.symptoms.set_problem(Problem::ForeignSeed, problem);
        }
    }

    fn note_other_cap(&self, machine: &NodeMachine) {
        let me = &self.inner.me;
        let ours = self.inner.config.limits.state_bytes;
        let problem = other_state_cap(machine).map(|(member, theirs)| match theirs {
            Some(theirs) => format!(
                "`limits.state_bytes` is {ours} on {me} but {theirs} on {member}, so the cluster keeps its cap: set the \
                 same value on all nodes"
            ),
            None => format!(
                "the new `limits.state_bytes` is not in force, because {member} is away: start it with the same value, \
                 or remove it"
            ),
        });
        self.inner.symptoms.set_problem(Problem::CapsDiffer, problem);
    }

    /// Warns once if the cluster has another priority for this member than its configuration.
    fn warn_if_priority_differs(&mut self, status: &NodeStatus) {
        if !self.priority_checked
            && let Some(member) = status.configuration.member(&status.node)
        {
            self.priority_checked = true;
            let set = self.inner.config.election.priority;
            if member.priority != set {
                tracing::warn!(
                    set,
                    counts = member.priority,
                    "`election.priority` applies to new members only: this member keeps its \
                     priority in the cluster until `quoratectl set-priority` changes it"
                );
            }
        }
    }

    fn note_silent_seeds(&self, machine: &NodeMachine) {
        let seeds = machine.membership().seeds();
        let silent = seeds.iter().filter(|seed| seed.node.is_none());
        self.inner.symptoms.set_silent_seeds(silent.map(|seed| seed.name.clone()).collect());
    }

    /// Warns if this node has just created a cluster alone although nothing asked for that.
    fn warn_if_alone(&mut self, status: &NodeStatus) {
        let cluster = &self.inner.config.cluster;
        let is_alone = status.configuration.voters().count() == 1;
        if std::mem::take(&mut self.has_created_cluster)
            && is_alone
            && cluster.seeds.is_empty()
            && cluster.min_nodes.is_none()
            && !self.inner.config.cluster.ephemeral
        {
            tracing::warn!(
                "this node has created a cluster alone, because no seeds are set. If there are other \
                 nodes, stop it, empty its data directory, and set cluster.seeds on all nodes"
            );
        }
    }

    fn check_disk_lease(&self, now: Instant) -> Result<(), StopReason> {
        match &self.disk_lease {
            Some(disk_lease) if disk_lease.is_over(now) => Err(StopReason::Storage(format!(
                "{} no longer confirms that this node alone uses it",
                disk_lease.place()
            ))),
            _ => Ok(()),
        }
    }
}

impl Perform<NodeMachine> for Performer {
    type Error = StopReason;

    fn perform(&mut self, now: Instant, effect: Effect) -> Result<(), StopReason> {
        self.check_disk_lease(now)?;
        match effect {
            Effect::Persist { token, record, on_disk } => {
                self.inner.symptoms.disk().submit(token);
                // The thread has reported separately why it ended.
                let ended = |error: StorageEnded| StopReason::Storage(error.to_string());
                self.storage.submit(token, record, on_disk).map_err(ended)?;
            }
            Effect::Send { to, lane, message } => send(&self.inner, &to, lane, &message),
            Effect::Packet { to, over, packet } => match encode_packet(&packet) {
                Ok(bytes) => match over {
                    Channel::Datagram => self.inner.network.transport().send_datagram(to, &bytes),
                    Channel::Stream => self.inner.network.transport().send_over_stream(to, &bytes),
                },
                Err(error) => tracing::error!(%error, %to, "could not encode a packet"),
            },
            Effect::Resolve { name } => {
                let resolver = self.resolver.clone();
                let lookups = self.lookups.clone();
                tokio::spawn(resolve(name, resolver, lookups, self.inner.clone()));
            }
            Effect::Encode(image) => self.snapshots.take(now, image, self.inner.clone()),
            Effect::Decode(work) => self.start_work(work),
            Effect::Count(count) => self.counts.start(*count, self.inner.clone()),
            Effect::Disk(task) => self.run_on_disk(now, task)?,
            Effect::Discard(state) => drop(tokio::spawn(blocking(|| drop(state)))),
            Effect::Connect { peer, address } => {
                self.inner.network.transport().set_peer(peer, address);
            }
            Effect::Disconnect { peer } => self.inner.network.transport().remove_peer(&peer),
            Effect::Belong { cluster } => self.inner.network.transport().set_cluster(cluster),
            Effect::Reply { id, answer } => reply(&self.inner, id, answer),
            Effect::Changed(changes) => self.inner.waits.keys().add(changes),
            Effect::Event(event) => self.handle_event(now, event)?,
        }
        Ok(())
    }

    fn stepping(&mut self) {
        self.inner.calls.direct_reads().withdraw();
    }

    fn stepped(&mut self, machine: &NodeMachine) {
        self.inner.calls.direct_reads().publish(machine);
    }

    fn turned(&mut self, now: Instant, machine: &NodeMachine) -> Result<(), StopReason> {
        self.check_disk_lease(now)?;
        check_can_continue(machine)?;
        if let Some((known_peers, _)) = &mut self.known_peers {
            known_peers.update(machine.membership());
        }
        if let Some(cluster) = self.inner.discovery.take_settled_record() {
            self.storage.run(move |journal| {
                mark_record_settled(journal, cluster);
                Ok(())
            })?;
        }
        if machine.has_left() {
            self.inner.stop.was_removed();
        }
        if !machine.is_finishing() {
            self.inner.stop.has_transferred();
        }
        self.tend_snapshots(now, machine)?;
        self.note_other_cap(machine);
        self.inner.symptoms.turned(now, machine);
        let conflict = state_machine_conflict(machine).map(|event| event.describe().text);
        self.inner.symptoms.set_problem(Problem::StateMachinesDiffer, conflict);
        if let Some(runs) = &self.inner.dry_runs
            && let Some(version) = machine.state_machine_version()
        {
            runs.saw_active(version);
        }
        self.inner.waits.locks().follow(machine);
        self.inner.waits.revision_waiters().serve(machine);
        let status = machine.status();
        self.warn_if_alone(&status);
        if !matches!(status.bootstrap, BootstrapStatus::Formed(_)) {
            self.note_silent_seeds(machine);
        }
        self.note_foreign_seeds(machine, &status);
        self.size_log.check(now, &self.inner.current_config.get(), &status.configuration);
        #[cfg(feature = "multi-master")]
        if let Some(data) = self.inner.merged.get() {
            data.members(&status);
        }
        self.warn_if_priority_differs(&status);
        self.inner.published.update(now, status, is_applying_on_time(machine));
        // Last, because a response to a reader contains the revision of the status.
        self.inner.waits.keys().reached(machine.store().revision());
        Ok(())
    }
}

/// Fails if the machine has reached a state in which the node must stop.
fn check_can_continue(machine: &NodeMachine) -> Result<(), StopReason> {
    if let Some(error) = machine.failure() {
        return Err(StopReason::Snapshot(error.to_string()));
    }
    if machine.is_stranded() {
        return Err(StopReason::Stranded);
    }
    if machine.must_restart() {
        let diverged = machine.has_diverged();
        return Err(if diverged { StopReason::Diverged } else { StopReason::RestoredFromOldCopy });
    }
    Ok(())
}

/// How often protocol violations of peers are logged.
const DISTRUSTED_LOG_EVERY: Duration = Duration::from_secs(10);

/// Whether the event explains why this node and another one refuse each other.
const fn is_refusal(event: &NodeEvent) -> bool {
    use membership::Event::{DuplicateId, ForeignCluster, ForeignName, OtherVersion, Refused};
    matches!(
        event,
        NodeEvent::TwoClusters { .. }
            | NodeEvent::Member(
                ForeignName { .. }
                    | ForeignCluster { .. }
                    | OtherVersion { .. }
                    | DuplicateId { .. }
                    | Refused { .. }
            )
    )
}

fn log(event: &NodeEvent) {
    let EventDescription { name, level, text, .. } = event.describe();
    let node = event.node().map(NodeId::as_str);
    match level {
        Level::ERROR => tracing::error!(event = name, node, "{text}"),
        Level::WARN => tracing::warn!(event = name, node, "{text}"),
        Level::INFO => tracing::info!(event = name, node, "{text}"),
        _ => tracing::debug!(?event),
    }
}

/// The reason to stop after a failed write of the journal.
pub(super) fn storage_failed(error: &StorageError) -> StopReason {
    match error {
        StorageError::DiskFull { source } => {
            if let Some(error) = source.source() {
                // The reason below has no place for the path.
                tracing::error!(%error, "cannot write to the data directory");
            }
            StopReason::DiskFull
        }
        StorageError::Failed { source } => StopReason::Storage(match source.source() {
            Some(why) => format!("{source}: {why}"),
            None => source.to_string(),
        }),
        _ => StopReason::Storage(error.to_string()),
    }
}
