//! [`World`]: the clock, the network and the kubelet, and the invariants that hold after every event.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_core::{
    ClusterId, Configuration, Instant, LogView as _, Machine as _, Outbox, Record, Rng,
    SimulatedMachine, Term, Token,
};
use quorate_machine::internal::{Creator, FirstState, Report, Response, Survey};
use quorate_machine::{Effect, NodeEvent, NodeInput, Remedy, RequestId};
use quorate_offline::Recovery;
use quorate_storage::{Journal, WriteError};

use crate::clients::Clients;
use crate::pod::{Phase, Pod, Template};
use crate::violation::Checked;

/// The date at the start of a run: 2026-01-01.
const STARTED: Duration = Duration::from_secs(1_767_225_600);
const LEAVE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a stream stays open while nothing gets through.
const STREAM_TIMEOUT: Duration = Duration::from_secs(3);

/// Everything in a run.
#[derive(Debug)]
pub(crate) struct World {
    pub(crate) now: Instant,
    pub(crate) rng: Rng,
    pub(crate) pods: Vec<Pod>,
    pub(crate) template: Template,
    pub(crate) clients: Clients,
    pub(crate) timeline: Vec<String>,
    /// What happens as soon as a leader begins the next joint configuration.
    pub(crate) at_joint: Option<AtJoint>,
    /// Whether a fault has struck during this step, so that writes may pause.
    pub(crate) is_disturbed: bool,
    pub(crate) longest_pause: Duration,
    /// The pods with a process.
    running: BTreeSet<usize>,
    events: BTreeMap<(Instant, u64), Event>,
    scheduled: u64,
    latency_max: Duration,
    clusters: BTreeSet<ClusterId>,
    leaders: BTreeMap<(ClusterId, Term), usize>,
    /// The newest configuration of a leader.
    configuration: Configuration,
    out: Outbox<Effect>,
}

/// A fault at the worst moment: during a joint configuration.
#[derive(Debug, Clone, Copy)]
pub(crate) enum AtJoint {
    KillSomePod,
    DeleteSuccessors,
}

#[derive(Debug)]
enum Event {
    /// For the process of this pod and start.
    Input(usize, u64, Box<NodeInput>),
    Wake(usize),
    Sync(usize),
    /// The kubelet and the transports look at their pods.
    Tick,
    Call,
}

impl World {
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = Rng::stream(seed, "deployment");
        let template = Template {
            is_ephemeral: true,
            max_voters: [3, 5, 5][rng.index(3)],
            compact_entries: [40, 10_000][rng.index(2)],
        };
        let latency_max = Duration::from_millis([1, 5, 15][rng.index(3)]);
        let now = Instant::from_millis(1_000);
        Self {
            now,
            rng,
            pods: Vec::new(),
            template,
            clients: Clients::default(),
            timeline: Vec::new(),
            at_joint: None,
            is_disturbed: true,
            longest_pause: Duration::ZERO,
            running: BTreeSet::new(),
            events: [((now, 0), Event::Tick), ((now, 1), Event::Call)].into(),
            scheduled: 2,
            latency_max,
            clusters: BTreeSet::new(),
            leaders: BTreeMap::new(),
            configuration: Configuration::default(),
            out: Outbox::new(),
        }
    }

    pub(crate) fn note(&mut self, text: impl std::fmt::Display) {
        self.timeline
            .push(format!("{:9.3} s  {text}", self.now.since(Instant::ZERO).as_secs_f64()));
    }

    /// The pods that count as replicas, the oldest first.
    pub(crate) fn replicas(&self) -> Vec<usize> {
        self.running.iter().copied().filter(|pod| !self.pods[*pod].is_deleted).collect()
    }

    /// Whether a pod is shutting down.
    pub(crate) fn is_terminating(&self) -> bool {
        self.running.iter().any(|pod| self.pods[*pod].is_deleted)
    }

    pub(crate) const fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    /// Runs until `condition` holds, for at most `limit`. Returns whether it does.
    pub(crate) fn run_until(
        &mut self,
        limit: Duration,
        condition: impl Fn(&Self) -> bool,
    ) -> Result<bool, String> {
        let end = self.now + limit;
        while let Some(next) = self.events.first_entry()
            && next.key().0 <= end
        {
            let ((at, _), event) = next.remove_entry();
            self.now = self.now.max(at);
            let is_tick = matches!(event, Event::Tick);
            self.happen(event)?;
            if is_tick && condition(self) {
                return Ok(true);
            }
        }
        self.now = end;
        Ok(false)
    }

    pub(crate) fn create(&mut self) -> Result<usize, String> {
        let pod = self.pods.len();
        self.pods.push(Pod::new(pod, self.template));
        self.start(pod)?;
        Ok(pod)
    }

    pub(crate) fn start(&mut self, pod: usize) -> Checked {
        self.pods[pod].start(self.rng.next_u64(), self.now, &mut self.out)?;
        self.running.insert(pod);
        self.note(format!("{} starts", self.pods[pod].id));
        self.carry_out(pod)
    }

    /// Deletes a pod gracefully.
    pub(crate) fn delete(&mut self, pod: usize) -> Checked {
        if self.pods[pod].is_deleted {
            return Ok(());
        }
        self.pods[pod].is_deleted = true;
        self.terminate(pod)
    }

    /// Sends SIGTERM.
    pub(crate) fn terminate(&mut self, pod: usize) -> Checked {
        let until = self.now
            + self.rng.duration(Duration::ZERO, Duration::from_millis(500))
                * self.rng.below(2) as u32;
        let Some(process) = &mut self.pods[pod].process else { return Ok(()) };
        process.phase = Phase::Draining { until, timeout: self.now + LEAVE_TIMEOUT };
        self.note(format!("{} gets SIGTERM", self.pods[pod].id));
        self.input(pod, NodeInput::draining())
    }

    /// Ends the process of a pod at once.
    pub(crate) fn kill(&mut self, pod: usize) {
        self.is_disturbed = true;
        self.exit(pod, "is killed");
    }

    /// Deletes a pod without a graceful shutdown. In half of the cases its machine vanishes.
    pub(crate) fn destroy(&mut self, pod: usize) {
        self.pods[pod].is_deleted = true;
        self.pods[pod].is_silent = self.rng.chance(500_000);
        self.kill(pod);
    }

    /// The remedy that `pod` finds by querying all pods that it can reach.
    pub(crate) fn remedy(&self, pod: usize) -> Option<Remedy> {
        let leaderless_for = |pod: usize| {
            let since = self.pods[pod].process.as_ref().and_then(|it| it.leaderless_since);
            since.map_or(Duration::ZERO, |since| self.now.since(since))
        };
        let response = |other: &usize| {
            let status = self.pods[*other].machine()?.status();
            Some(Response {
                report: Some(Report::new(&status, leaderless_for(*other))),
                address: self.pods[*other].address.to_string(),
                cluster: status.cluster,
                node: status.node,
            })
        };
        let reached = self.running.iter().filter(|other| self.reaches(pod, **other));
        let responses = reached.filter_map(response).collect();
        let status = self.pods[pod].machine()?.status();
        Survey::new(&status, leaderless_for(pod), responses, self.now).remedy()
    }

    /// An operator asks `pod` for its status, and carries out the remedy if it concerns that pod. Returns the remedy.
    pub(crate) fn operate(&mut self, pod: usize) -> Result<Option<Remedy>, String> {
        let remedy = self.remedy(pod);
        let since_1970 = STARTED + self.now.since(Instant::ZERO);
        match &remedy {
            Some(Remedy::Init) => {
                self.clients.clusters += 1;
                let process = self.pods[pod].process.as_ref().expect("it has responded");
                let status = process.machine.status();
                let creator = Creator { status: &status, disk: process.disk, since_1970 };
                let state =
                    FirstState::empty(ClusterId(self.rng.next_u64().max(1).into()), creator)?;
                self.input(pod, state.into())?;
            }
            Some(Remedy::Recover(node)) if Pod::named(node) == pod => {
                self.input(pod, NodeInput::Stop)?;
                self.exit(pod, "recovers the cluster");
                self.clients.clusters += 1;
                let recover =
                    || Recovery::prepare_ephemeral(self.pods[pod].disk.attach(), None)?.carry_out();
                let mut machine =
                    SimulatedMachine { now: self.now, since_1970, rng: self.rng.fork() };
                machine.run(recover).map_err(|error| format!("the recovery fails: {error}"))?;
                self.start(pod)?;
            }
            _ => {}
        }
        Ok(remedy)
    }

    fn exit(&mut self, pod: usize, how: &str) {
        self.pods[pod].process = None;
        self.running.remove(&pod);
        self.note(format!("{} {how}", self.pods[pod].id));
    }

    fn schedule(&mut self, at: Instant, event: Event) {
        self.scheduled += 1;
        self.events.insert((at, self.scheduled), event);
    }

    fn latency(&mut self) -> Duration {
        self.rng.duration(Duration::from_micros(100), self.latency_max)
    }

    fn happen(&mut self, event: Event) -> Checked {
        match event {
            Event::Input(pod, start, input) if self.pods[pod].starts == start => {
                self.input(pod, *input)
            }
            Event::Input(..) => Ok(()),
            Event::Wake(pod) => {
                let Some(process) = &mut self.pods[pod].process else { return Ok(()) };
                if process.wake_at.take_if(|at| *at <= self.now).is_none() {
                    return Ok(());
                }
                process.machine.wake(self.now, &mut self.out);
                self.carry_out(pod)
            }
            Event::Sync(pod) => self.sync(pod),
            Event::Tick => {
                let next = self.now
                    + self.rng.duration(Duration::from_millis(5), Duration::from_millis(80));
                self.schedule(next, Event::Tick);
                for pod in self.running.clone() {
                    self.connect(pod)?;
                    self.shut_down(pod)?;
                }
                Ok(())
            }
            Event::Call => {
                self.schedule(self.now + Duration::from_millis(100), Event::Call);
                // The load balancer picks a ready pod.
                let mut pods = self.replicas();
                self.rng.shuffle(&mut pods);
                let Some(pod) = pods.into_iter().find(|pod| self.pods[*pod].is_ready()) else {
                    return Ok(());
                };
                let (number, request) = self.clients.next();
                let deadline = self.now + Duration::from_secs(1);
                self.input(pod, NodeInput::Request { id: RequestId(number), deadline, request })
            }
        }
    }

    fn input(&mut self, pod: usize, input: NodeInput) -> Checked {
        let Some(process) = &mut self.pods[pod].process else { return Ok(()) };
        process.machine.handle(self.now, input, &mut self.out);
        self.carry_out(pod)
    }

    fn sync(&mut self, pod: usize) -> Checked {
        let Some(process) = &mut self.pods[pod].process else { return Ok(()) };
        let records = std::mem::take(&mut process.unsynced);
        let Some((token, _)) = records.last() else { return Ok(()) };
        write_and_sync(&mut process.journal, &records)
            .map_err(|error| format!("the journal of {} fails: {error:?}", self.pods[pod].id))?;
        self.input(pod, NodeInput::Persisted(*token))
    }

    /// Whether packets get from one pod to a process on the other.
    fn reaches(&self, from: usize, to: usize) -> bool {
        self.pods[to].process.is_some()
            && self.pods[from].is_partitioned == self.pods[to].is_partitioned
    }

    /// Whether two pods accept each other's streams.
    fn accepts(&self, one: usize, other: usize) -> bool {
        let cluster_of = |pod: usize| {
            self.pods[pod].process.as_ref().map_or(ClusterId::NONE, |process| process.cluster)
        };
        let one = cluster_of(one);
        let other = cluster_of(other);
        one == other || one == ClusterId::NONE || other == ClusterId::NONE
    }

    /// Opens and closes the streams of a pod.
    fn connect(&mut self, pod: usize) -> Checked {
        let Some(process) = &self.pods[pod].process else { return Ok(()) };
        let peers: Vec<usize> = process.links.keys().copied().collect();
        for to in peers {
            let works = self.reaches(pod, to) && self.accepts(pod, to);
            let other = &self.pods[to];
            let is_silent =
                other.is_silent || other.is_partitioned != self.pods[pod].is_partitioned;
            let peer = other.id.clone();
            let start = other.starts;
            let disk = other.process.as_ref().map(|process| process.disk);
            let Some(link) =
                self.pods[pod].process.as_mut().and_then(|process| process.links.get_mut(&to))
            else {
                continue;
            };
            let input = match (link.to_start, disk) {
                (None, Some(disk)) if works => {
                    link.to_start = Some(start);
                    link.worked_at = self.now;
                    NodeInput::PeerConnected { peer, disk }
                }
                (Some(open), Some(_)) if works && open == start => {
                    link.worked_at = self.now;
                    continue;
                }
                (Some(_), _) if !is_silent || self.now.since(link.worked_at) > STREAM_TIMEOUT => {
                    link.to_start = None;
                    NodeInput::PeerLost { peer, refused: !is_silent }
                }
                _ => continue,
            };
            self.input(pod, input)?;
        }
        Ok(())
    }

    /// Moves a pod to the next phase of its shutdown.
    fn shut_down(&mut self, pod: usize) -> Checked {
        let is_ephemeral = self.pods[pod].template.is_ephemeral;
        let Some(process) = &mut self.pods[pod].process else { return Ok(()) };
        let now = self.now;
        let machine = &process.machine;
        match process.phase {
            Phase::Draining { until, timeout } if now >= until => {
                process.phase = Phase::Leaving { timeout };
                self.input(pod, NodeInput::drained())
            }
            Phase::Leaving { timeout } if machine.has_left() || now >= timeout || !is_ephemeral => {
                let earliest = now
                    + self.rng.duration(Duration::ZERO, Duration::from_millis(100))
                        * self.rng.below(2) as u32;
                process.phase =
                    Phase::Stopping { earliest, latest: now + machine.transfer_patience() };
                if now >= timeout {
                    self.note(format!("{} times out", self.pods[pod].id));
                    if !self.is_disturbed {
                        return Err(format!(
                            "{} could not leave although no fault has struck",
                            self.pods[pod].id
                        ));
                    }
                }
                self.input(pod, NodeInput::Stop)
            }
            Phase::Stopping { earliest, latest }
                if now >= latest || (now >= earliest && !machine.is_finishing()) =>
            {
                self.exit(pod, "exits");
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn carry_out(&mut self, pod: usize) -> Checked {
        let mut out = std::mem::take(&mut self.out);
        for effect in out.drain() {
            self.perform(pod, effect)?;
        }
        self.out = out;
        let Some(process) = &mut self.pods[pod].process else { return Ok(()) };
        if process.machine.voter().leader().is_some() {
            process.leaderless_since = None;
        } else {
            process.leaderless_since.get_or_insert(self.now);
        }
        let deadline = process.machine.deadline().map(|at| at.max(self.now));
        if let Some(at) = deadline.filter(|at| process.wake_at.is_none_or(|before| *at < before)) {
            process.wake_at = Some(at);
            self.schedule(at, Event::Wake(pod));
        }
        self.check(pod)?;
        self.shut_down(pod)
    }

    fn perform(&mut self, pod: usize, effect: Effect) -> Checked {
        let soon = self.now + self.latency();
        let from = self.pods[pod].id.clone();
        let address = self.pods[pod].address;
        let start = self.pods[pod].starts;
        let Some(process) = &mut self.pods[pod].process else { return Ok(()) };
        let own = |input| Event::Input(pod, start, Box::new(input));
        match effect {
            Effect::Persist { token, record, .. } => {
                process.unsynced.push((token, record));
                self.schedule(soon, Event::Sync(pod));
            }
            Effect::Send { to, message, .. } => {
                let to = Pod::named(&to);
                let disk = process.disk;
                let Some(link) = process.links.get_mut(&to) else { return Ok(()) };
                link.arrives_at = link.arrives_at.max(soon);
                let at = link.arrives_at;
                if let Some(start) = link.to_start
                    && self.reaches(pod, to)
                    && self.accepts(pod, to)
                {
                    let input = Box::new(NodeInput::Message { from, disk, message });
                    self.schedule(at, Event::Input(to, start, input));
                }
            }
            Effect::Packet { to, over, packet } => {
                let to = Pod::at(to);
                if self.reaches(pod, to) && !self.rng.chance(10_000) {
                    let input = Box::new(NodeInput::Packet { from: address, over, packet });
                    self.schedule(soon, Event::Input(to, self.pods[to].starts, input));
                }
            }
            Effect::Resolve { name } => {
                let addresses = self.running.iter().map(|pod| self.pods[*pod].address).collect();
                self.schedule(soon, own(NodeInput::Resolved { name, addresses }));
            }
            Effect::Encode(image) => self.schedule(
                soon,
                own(NodeInput::Encoded(image.encode().expect("the state is small"))),
            ),
            Effect::Decode(state) => self.schedule(soon, own(NodeInput::Decoded(state.decode()))),
            Effect::Connect { peer, .. } => {
                process.links.entry(Pod::named(&peer)).or_default();
            }
            Effect::Disconnect { peer } => {
                let link = process.links.remove(&Pod::named(&peer));
                if link.is_some_and(|link| link.to_start.is_some()) {
                    self.schedule(self.now, own(NodeInput::PeerLost { peer, refused: false }));
                }
            }
            Effect::Belong { cluster } => process.cluster = cluster,
            Effect::Reply { id, answer } => {
                let before = self.clients.wrote_at;
                self.clients.answered(self.now, id.0, answer)?;
                if !self.is_disturbed {
                    self.longest_pause =
                        self.longest_pause.max(self.clients.wrote_at.since(before));
                }
            }
            Effect::Event(NodeEvent::BecameLeader { term }) => {
                let cluster = process.machine.status().cluster.unwrap_or_default();
                self.note(format!("{from} leads term {term}"));
                if *self.leaders.entry((cluster, term)).or_insert(pod) != pod {
                    return Err(format!("term {term} has two leaders"));
                }
                self.clusters.insert(cluster);
            }
            Effect::Event(_) | Effect::Discard(_) | Effect::Changed(_) => {}
        }
        Ok(())
    }

    /// Checks the invariants after a step of `pod`.
    fn check(&mut self, pod: usize) -> Checked {
        let Some(machine) = self.pods[pod].machine() else { return Ok(()) };
        if self.clusters.len() as u64 > self.clients.clusters {
            return Err("a cluster was created that no operator asked for".to_owned());
        }
        if machine.must_restart() || machine.is_stranded() || machine.failure().is_some() {
            return Err(format!("{} has stopped by itself", self.pods[pod].id));
        }
        let configuration = machine.log().configuration();
        if !machine.replicator().is_leading() || *configuration == self.configuration {
            return Ok(());
        }
        self.configuration = configuration.clone();
        if !self.configuration.removed.is_empty() {
            return Err(format!("{:?} was removed permanently", self.configuration.removed));
        }
        let shown = |(id, member): (_, &quorate_core::Member)| {
            format!("{id}{}", if member.kind.votes() { "*" } else { "" })
        };
        let members: Vec<String> = self.configuration.members.iter().map(shown).collect();
        let is_joint = self.configuration.is_joint();
        self.note(format!(
            "members: {}{}",
            members.join(" "),
            if is_joint { " (joint)" } else { "" }
        ));
        if is_joint && let Some(fault) = self.at_joint.take() {
            self.inject_at_joint(fault)?;
        }
        Ok(())
    }

    /// Injects the fault that was waiting for a joint configuration.
    fn inject_at_joint(&mut self, fault: AtJoint) -> Checked {
        match fault {
            AtJoint::KillSomePod => {
                let pods: Vec<usize> = self.running.iter().copied().collect();
                let victim = pods[self.rng.index(pods.len())];
                self.destroy(victim);
            }
            AtJoint::DeleteSuccessors => {
                let Configuration { members, outgoing, .. } = self.configuration.clone();
                let had_vote = |id| {
                    outgoing.as_ref().and_then(|old| old.get(id)).is_some_and(|it| it.kind.votes())
                };
                for (id, _) in
                    members.iter().filter(|(id, member)| member.kind.votes() && !had_vote(*id))
                {
                    self.delete(Pod::named(id))?;
                }
            }
        }
        Ok(())
    }
}

/// Makes `records` durable, and finishes the journal's background work.
fn write_and_sync(journal: &mut Journal, records: &[(Token, Record)]) -> Result<(), WriteError> {
    for (_, record) in records {
        journal.write(record)?;
    }
    journal.sync()?;
    while journal.has_background_work() {
        journal.do_background_work()?;
    }
    Ok(())
}
