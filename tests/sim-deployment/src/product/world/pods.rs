//! [`Pods`]: what an orchestrator knows and does. The seats of the simulator are its pool of addresses.

use std::fmt;
use std::ops::{Index, IndexMut, Range};
use std::sync::Arc;
use std::time::Duration;

use quorate::offline::Backup;
use quorate::status::{ClusterId, NodeStatus, Verdict};
use quorate::{Node, NodeId};
use quorate_core::{BoxFuture, Rng};
use quorate_sim::internal::EngineCommand;
use quorate_sim::service::SimDisk;
use quorate_sim::service::internal::Cue;
use quorate_sim::{DiskLoss, Seat, SeatSet};
use tokio::sync::{Notify, mpsc};

use super::conditions::Conditions;
use super::findings::{Action, Findings, Invariant};
use super::{millis, seconds};
use crate::product::options::REUSE;

pub(crate) const SEATS: u8 = 16;

/// The time between SIGTERM and SIGKILL, as in Kubernetes.
pub(crate) const GRACE_PERIOD: Duration = seconds(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PodId(usize);

/// What a pod runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A node, and the service too unless that is a remote client.
    Node,
    /// The service as a remote client.
    App,
    /// A node of another installation, which has the same cluster name.
    Staging,
}

/// The settings that a rollout can change.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Template {
    pub(crate) is_ephemeral: bool,
    /// For ordinary nodes: whether the cluster exists.
    pub(crate) joins: bool,
    pub(crate) has_seeds: bool,
    /// The number of its registry.
    pub(crate) registry: Option<u32>,
    pub(crate) has_five_voters: bool,
    pub(crate) has_new_field: bool,
    pub(crate) has_new_schedules: bool,
    pub(crate) has_other_cluster_name: bool,
    pub(crate) has_other_store: bool,
}

pub(crate) struct Pod {
    pub(crate) name: NodeId,
    pub(crate) kind: Kind,
    pub(crate) template: Template,
    pub(crate) disk: SimDisk,
    /// What the next container does to the disk before it starts the node.
    pub(crate) repair: Option<Repair>,
    pub(crate) container: Option<Container>,
    seat: Seat,
    phase: Phase,
    is_partitioned: bool,
    /// Whether the operator has ended it without a graceful stop.
    was_killed: bool,
    /// Whether its container has ended without the operator, and no other one has started since.
    pub(crate) has_crashed: bool,
    pub(super) was_ready: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Running,
    /// It has its disk, but no container until the operator starts one.
    Down,
    /// It has received SIGTERM at this time, and is `Down` or `Gone` after its exit.
    Stopping {
        since: Duration,
        is_deleted: bool,
    },
    Gone,
}

/// An offline tool.
pub(crate) enum Repair {
    Recover,
    Restore(Box<Backup>),
}

/// A command that runs in a container, as with `kubectl exec`.
pub(crate) type Exec = Box<dyn FnOnce(Node) -> BoxFuture<'static, ()> + Send>;

pub(crate) struct Container {
    /// Unique within the run.
    pub(crate) number: usize,
    pub(crate) sigterm: Arc<Notify>,
    pub(crate) exec: mpsc::UnboundedSender<Exec>,
    pub(crate) probe: Option<Probe>,
    /// Its health summary, and when it was asked for.
    pub(crate) verdict: Option<(Duration, Verdict)>,
}

/// What a container last said about itself.
pub(crate) struct Probe {
    pub(crate) at: Duration,
    pub(crate) is_ready: bool,
    pub(crate) cluster: Option<ClusterId>,
    /// `None` without a node.
    pub(crate) status: Option<Arc<NodeStatus>>,
}

impl Pod {
    /// Its last probe, unless it has stopped responding.
    pub(crate) fn probe(&self, now: Duration) -> Option<&Probe> {
        self.container.as_ref()?.probe.as_ref().filter(|probe| probe.at + millis(100) >= now)
    }

    pub(crate) fn is_ready(&self, now: Duration) -> bool {
        self.phase == Phase::Running && self.probe(now).is_some_and(|probe| probe.is_ready)
    }

    pub(crate) fn status(&self, now: Duration) -> Option<&NodeStatus> {
        self.probe(now)?.status.as_deref()
    }

    pub(crate) fn is_running(&self) -> bool {
        self.phase == Phase::Running
    }

    pub(crate) const fn is_stopping(&self) -> bool {
        matches!(self.phase, Phase::Stopping { .. })
    }

    pub(super) fn is_gone(&self) -> bool {
        self.phase == Phase::Gone
    }

    pub(super) const fn is_disabled_by_operator(&self) -> bool {
        self.was_killed || self.is_partitioned
    }

    pub(super) fn is_on(&self, seats: SeatSet) -> bool {
        !self.is_gone() && seats.contains(self.seat)
    }
}

pub(crate) struct Pods {
    all: Vec<Pod>,
    /// The pods that are not gone, the oldest first.
    present: Vec<PodId>,
    /// The addresses without a pod, the most recently used last.
    free: Vec<Seat>,
    /// The addresses whose machines have vanished.
    silent: SeatSet,
    refusing: SeatSet,
    /// When each container has started.
    starts: Vec<Duration>,
    timed_out_stops: Vec<Range<Duration>>,
    reuses_addresses: bool,
    now: Duration,
    rng: Rng,
    cues: Vec<Cue>,
}

impl Default for Pods {
    fn default() -> Self {
        Self {
            all: Vec::new(),
            present: Vec::new(),
            free: SeatSet::first(SEATS).iter().collect(),
            silent: SeatSet::NONE,
            refusing: SeatSet::NONE,
            starts: Vec::new(),
            timed_out_stops: Vec::new(),
            reuses_addresses: false,
            now: Duration::ZERO,
            rng: Rng::seeded(0),
            cues: Vec::new(),
        }
    }
}

impl Pods {
    pub(super) fn begin(&mut self, conditions: &Conditions) {
        self.rng = Rng::stream(conditions.seed(), "pods");
        self.reuses_addresses = conditions.has(REUSE);
    }

    /// Does the work of the kubelets.
    pub(super) fn tick(&mut self, conditions: &mut Conditions, findings: &mut Findings) {
        self.now = conditions.now();
        for id in self.present.clone() {
            let pod = &mut self.all[id.0];
            pod.was_ready |= pod.is_ready(self.now);
            if pod.is_disabled_by_operator() {
                conditions.disturb();
            }
            let Phase::Stopping { since, is_deleted } = pod.phase else { continue };
            if pod.container.is_some() && self.now < since + GRACE_PERIOD {
                continue;
            }
            let took = self.now - since;
            self.timed_out_stops.extend((took >= STOP_MAX).then_some(since..self.now));
            if took >= STOP_MAX && conditions.is_quiet_since(since) {
                let detail = format_args!("{} took {took:.1?}", pod.name);
                findings.violate(Invariant::FreeStops, "a pod stops without a timeout", detail);
            }
            findings.note(format_args!("{} has exited", pod.name));
            self.end(id, if is_deleted { Phase::Gone } else { Phase::Down }, DiskLoss::Nothing);
        }
        if !self.silent.is_empty() {
            conditions.disturb();
        }
    }

    pub(super) fn take_cues(&mut self) -> Vec<Cue> {
        let is_occupied = |id: &&PodId| self[**id].phase != Phase::Down;
        let occupied = self.present.iter().filter(is_occupied).map(|id| self[*id].seat).collect();
        let refusing = SeatSet::first(SEATS).minus(occupied).minus(self.silent);
        if refusing != std::mem::replace(&mut self.refusing, refusing) {
            self.cues.push(Cue::Refuse(refusing));
        }
        std::mem::take(&mut self.cues)
    }

    pub(crate) const fn created(&self) -> usize {
        self.all.len()
    }

    /// The pods that are not gone, the oldest first.
    pub(crate) fn present(&self) -> impl Iterator<Item = (PodId, &Pod)> {
        self.present.iter().map(|id| (*id, &self[*id]))
    }

    /// The pods of this kind that are meant to run, the oldest first.
    pub(crate) fn running(&self, kind: Kind) -> Vec<PodId> {
        let running = self.present().filter(|(_, pod)| pod.kind == kind && pod.is_running());
        running.map(|(id, _)| id).collect()
    }

    /// The pods that have a disk, but no container.
    pub(crate) fn down(&self) -> Vec<PodId> {
        self.present().filter(|(_, pod)| pod.phase == Phase::Down).map(|(id, _)| id).collect()
    }

    pub(crate) fn named(&self, name: &NodeId) -> Option<PodId> {
        self.present().find(|(_, pod)| pod.name == *name).map(|(id, _)| id)
    }

    /// Like [`named`](Self::named), but also finds a pod that is gone.
    pub(super) fn ever_named(&self, name: &NodeId) -> Option<&Pod> {
        self.all.iter().rfind(|pod| pod.name == *name)
    }

    pub(super) fn seats_of_nodes(&self) -> SeatSet {
        self.present().filter(|(_, pod)| pod.kind == Kind::Node).map(|(_, pod)| pod.seat).collect()
    }

    pub(super) fn timed_out_stops(&self) -> &[Range<Duration>] {
        &self.timed_out_stops
    }

    pub(crate) fn is_any_stopping(&self) -> bool {
        self.present().any(|(_, pod)| pod.is_stopping())
    }

    pub(crate) fn is_any_partitioned(&self) -> bool {
        self.present().any(|(_, pod)| pod.is_partitioned)
    }

    /// Creates a pod with a new name and an empty disk; `None` if no address is free.
    pub(crate) fn create(
        &mut self,
        kind: Kind,
        template: Template,
        findings: &mut Findings,
    ) -> Option<PodId> {
        let seat = self.take_address(kind, findings)?;
        let id = PodId(self.all.len());
        // Names must not sort by age.
        let name = format!("{}{}", char::from(b'a' + (id.0 * 7 % 26) as u8), id.0);
        self.all.push(Pod {
            name: NodeId::new(&name).expect("it is a valid name"),
            kind,
            template,
            disk: SimDisk::new(),
            repair: None,
            container: None,
            seat,
            phase: Phase::Down,
            is_partitioned: false,
            was_killed: false,
            has_crashed: false,
            was_ready: false,
        });
        self.present.push(id);
        self.start(id, findings);
        Some(id)
    }

    fn take_address(&mut self, kind: Kind, findings: &mut Findings) -> Option<Seat> {
        let was_used = |seat: &Seat| self.all.iter().any(|pod| pod.seat == *seat);
        let may_reuse = self.free.last().is_some_and(was_used) && self.reuses_addresses;
        if may_reuse && (kind == Kind::Staging || self.rng.chance(500_000)) {
            findings.count(Action::ReuseAddress.name());
            return self.free.pop();
        }
        (!self.free.is_empty()).then(|| self.free.remove(0))
    }

    /// Starts a pod that is down.
    pub(crate) fn start(&mut self, id: PodId, findings: &mut Findings) {
        let pod = &mut self.all[id.0];
        pod.phase = Phase::Running;
        pod.was_killed = false;
        findings.note(format_args!("{} ({:?}) starts on {}", pod.name, pod.kind, pod.seat));
        self.silent = self.silent.minus(SeatSet::only(pod.seat));
        self.cues.push(Cue::Engine(EngineCommand::Start(pod.seat)));
    }

    /// Gives a pod that is down another address.
    pub(crate) fn relocate(&mut self, id: PodId, findings: &mut Findings) {
        if let Some(seat) = self.take_address(self[id].kind, findings) {
            let old = std::mem::replace(&mut self[id].seat, seat);
            self.free.push(old);
        }
    }

    /// Exchanges the addresses of two pods that are down.
    pub(crate) fn swap_addresses(&mut self, one: PodId, other: PodId) {
        let seat = self[one].seat;
        self[one].seat = std::mem::replace(&mut self[other].seat, seat);
    }

    /// Sends SIGTERM. After its exit, the pod is gone if it `is_deleted`, and down otherwise.
    pub(crate) fn stop(&mut self, id: PodId, is_deleted: bool, findings: &mut Findings) {
        let pod = &mut self.all[id.0];
        if pod.phase != Phase::Running {
            return;
        }
        findings.note(format_args!("{} gets SIGTERM", pod.name));
        pod.phase = Phase::Stopping { since: self.now, is_deleted };
        if let Some(container) = &pod.container {
            container.sigterm.notify_one();
        }
    }

    /// Ends a pod at once. In half of the cases its machine vanishes, so that connections time out.
    pub(crate) fn kill(&mut self, id: PodId, is_deleted: bool, findings: &mut Findings) {
        if self[id].phase == Phase::Gone {
            return;
        }
        let vanishes = self.rng.chance(500_000);
        let how = if vanishes { "vanishes with its machine" } else { "is killed" };
        findings.note(format_args!("{} {how}", self[id].name));
        if vanishes {
            self.silent = self.silent.with(self[id].seat);
        }
        self[id].was_killed = true;
        let loss = if vanishes { DiskLoss::Some } else { DiskLoss::Nothing };
        self.end(id, if is_deleted { Phase::Gone } else { Phase::Down }, loss);
    }

    fn end(&mut self, id: PodId, phase: Phase, loss: DiskLoss) {
        let pod = &mut self.all[id.0];
        pod.phase = phase;
        pod.container = None;
        let seat = pod.seat;
        self.cues.push(Cue::Engine(EngineCommand::Remove(seat, loss)));
        if phase == Phase::Gone {
            self.present.retain(|other| *other != id);
            self.free.push(seat);
            if self[id].is_partitioned {
                self.order_partition();
            }
        }
    }

    /// Partitions `pods` from all others, and ends the previous partition.
    pub(crate) fn partition(&mut self, pods: &[PodId], findings: &mut Findings) {
        for id in &self.present {
            let pod = &mut self.all[id.0];
            let is_partitioned = pods.contains(id);
            if is_partitioned != std::mem::replace(&mut pod.is_partitioned, is_partitioned) {
                let what = if is_partitioned { "partitioned" } else { "back" };
                findings.note(format_args!("{} is {what}", pod.name));
            }
        }
        self.order_partition();
    }

    fn order_partition(&mut self) {
        let seats = self.present().filter(|(_, pod)| pod.is_partitioned).map(|(_, pod)| pod.seat);
        self.cues.push(Cue::Engine(EngineCommand::Partition(seats.collect())));
    }

    /// The machines that have vanished come back, and refuse connections again.
    pub(crate) const fn bring_machines_back(&mut self) {
        self.silent = SeatSet::NONE;
    }

    /// The pod whose container should run on `seat`.
    pub(crate) fn scheduled_on(&self, seat: usize) -> Option<PodId> {
        let mut present = self.present();
        present.find(|(_, pod)| pod.seat.index() == seat && pod.is_running()).map(|(id, _)| id)
    }

    /// Counts the start of a process, and returns its number.
    pub(crate) fn count_start(&mut self) -> usize {
        self.starts.push(self.now);
        self.starts.len()
    }

    /// How many processes have run within the last `period`, at most.
    pub(crate) fn processes_within(&self, period: Duration) -> usize {
        // Those that have ended were mostly replaced by one that has started.
        let started = self.starts.iter().filter(|at| **at + period >= self.now).count();
        self.present.len() + 1 + started
    }
}

impl Index<PodId> for Pods {
    type Output = Pod;

    fn index(&self, id: PodId) -> &Pod {
        &self.all[id.0]
    }
}

impl IndexMut<PodId> for Pods {
    fn index_mut(&mut self, id: PodId) -> &mut Pod {
        &mut self.all[id.0]
    }
}

impl fmt::Debug for Pods {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (_, pod)) in self.present().enumerate() {
            let separator = if index == 0 { "" } else { "; " };
            write!(f, "{separator}{} on {}", pod.name, pod.seat)?;
            match pod.container.as_ref().and_then(|container| container.verdict.as_ref()) {
                Some((_, verdict)) => write!(f, " says \"{}\"", verdict.title)?,
                None => write!(f, " is {:?}", pod.phase)?,
            }
        }
        Ok(())
    }
}

/// A stop that takes this long has run into `cluster.leave_timeout` or the drain timeout.
const STOP_MAX: Duration = seconds(19);
