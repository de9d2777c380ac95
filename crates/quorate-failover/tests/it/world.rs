//! Several agents and their programs over a simulated lock service, with clocks of different pace.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_core::{FencingToken, Instant, Machine, Outbox, Rng};
use quorate_failover::{Agent, AgentConfig, FailoverPolicy, FailoverRole, Input, Lock, Output};
use quorate_testnet::{Net, World as _, node_id};

use crate::service::{PRIMARY, Service, ready};

pub(crate) struct World {
    pub(crate) net: Net<Self>,
    pub(crate) service: Service,
    last_call: u64,
    /// The calls that wait for a change after the number `changes`.
    waiting: BTreeMap<u64, Call>,
    changes: u64,
    /// The service answers nothing until then.
    pub(crate) outage_until: Instant,
    /// The calls per million that are lost in an outage. The others wait for its end.
    pub(crate) outage_losses: u32,
    pub(crate) nodes: Vec<Node>,
    pub(crate) policy: FailoverPolicy,
    /// The lost calls and answers per million.
    pub(crate) losses: u32,
    /// How long a program takes to finish its work.
    pub(crate) finishing: Duration,
    /// Each beginning of a primary.
    pub(crate) begins: Vec<(Instant, usize, FencingToken)>,
    /// How often a program was told to stop at once.
    pub(crate) losts: usize,
}

/// The usual latency.
pub(crate) const LATENCY: Duration = Duration::from_millis(3);

pub(crate) struct Node {
    config: AgentConfig,
    life: u64,
    clock: Clock,
    /// The calls without an answer.
    calls: BTreeSet<u64>,
    /// The process is stopped until then, as by SIGSTOP.
    stopped_until: Instant,
    /// Its calls are lost until then.
    pub(crate) cut_until: Instant,
    /// The longest way of a call or an answer.
    pub(crate) latency: Duration,
    app: Option<App>,
}

/// A program that acts as primary.
struct App {
    ticket: FencingToken,
    until: Instant,
    /// The process around it has crashed, and the program goes on beside it.
    is_alone: bool,
}

/// A call on its way to the service, or waiting there.
struct Call {
    node: usize,
    number: u64,
    output: Output,
    since: Instant,
}

/// A clock that advances by this many nanoseconds in a microsecond of true time.
#[derive(Clone, Copy)]
struct Clock(u64);

impl Clock {
    const fn read(self, now: Instant) -> Instant {
        Instant::from_nanos(now.as_nanos() * self.0 / 1_000)
    }

    /// The true time at which this clock shows `local`.
    const fn shows(self, local: Instant) -> Instant {
        Instant::from_nanos(local.as_nanos().saturating_mul(1_000).div_ceil(self.0))
    }
}

/// An agent on its own clock.
pub(crate) struct Process(Agent, Clock);

impl Machine for Process {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Instant, input: Input, out: &mut Outbox<Output>) {
        self.0.handle(self.1.read(now), input, out);
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<Output>) {
        self.0.wake(self.1.read(now), out);
    }

    fn deadline(&self) -> Option<Instant> {
        self.0.deadline().map(|due| self.1.shows(due))
    }
}

impl World {
    pub(crate) fn new(seed: u64, policy: FailoverPolicy, roles: &[FailoverRole]) -> Self {
        let mut rng = Rng::seeded(seed);
        let mut pace = || 920 + rng.below(170);
        let service = Service::new(pace() as f64 / 1_000.0, !policy.auto_failover_enabled);
        let mut nodes = Vec::new();
        for (number, role) in roles.iter().enumerate() {
            let node = node_id(number);
            let life = String::new();
            let policy = policy.clone();
            let config = AgentConfig { node, life, role: *role, priority: 100, policy };
            nodes.push(Node {
                config,
                life: 0,
                clock: Clock(pace()),
                calls: BTreeSet::new(),
                stopped_until: Instant::ZERO,
                cut_until: Instant::ZERO,
                latency: LATENCY,
                app: None,
            });
        }
        let mut world = Self {
            net: Net::new(rng),
            last_call: 0,
            service,
            waiting: BTreeMap::new(),
            changes: 0,
            outage_until: Instant::ZERO,
            outage_losses: 500_000,
            nodes,
            policy,
            losses: 0,
            finishing: Duration::from_millis(200),
            begins: Vec::new(),
            losts: 0,
        };
        for node in 0..roles.len() {
            world.start(node);
            world.run_for(Duration::from_millis(7));
        }
        world
    }

    fn after(&mut self, delay: Duration, action: impl FnOnce(&mut Self) + 'static) {
        self.net.at(self.net.now + delay, action);
    }

    /// Runs for `time`, and checks after every event that at most one program acts.
    pub(crate) fn run_for(&mut self, time: Duration) {
        let end = self.net.now + time;
        while self.run_next(end) {
            let acts = |node: &&Node| node.app.is_some() && node.stopped_until <= self.net.now;
            assert!(self.nodes.iter().filter(acts).count() <= 1, "P1: two nodes are primary");
            self.service.expire_due(self.net.now);
            if self.service.changes != self.changes {
                self.changes = self.service.changes;
                for call in std::mem::take(&mut self.waiting).into_values() {
                    self.after(Duration::ZERO, |world| world.call(call));
                }
            }
        }
        self.net.now = end;
    }

    // Processes.

    pub(crate) fn start_in(&mut self, node: usize, delay: Duration) {
        self.after(delay, move |world| world.start(node));
    }

    /// Tells the process to stop, and starts it again after `delay`.
    pub(crate) fn restart_in(&mut self, node: usize, delay: Duration) {
        self.input(node, Input::Stop);
        self.after(delay, move |world| world.crash(node));
        self.start_in(node, delay);
    }

    fn start(&mut self, node: usize) {
        if self.net.machine(node).is_some() {
            return;
        }
        let it = &mut self.nodes[node];
        it.life += 1;
        it.stopped_until = Instant::ZERO;
        let config = AgentConfig { life: it.life.to_string(), ..it.config.clone() };
        self.net.start(node, Process(Agent::new(config, it.clock.read(self.net.now)), it.clock));
        self.input(node, Input::Wanted(true));
    }

    /// Ends the process. Its program ends with it, or acts on beside it as long as it may.
    pub(crate) fn crash(&mut self, node: usize) {
        self.kill(node);
        let Node { calls, app, clock, .. } = &mut self.nodes[node];
        calls.clear();
        let is_alone = self.net.rng.chance(500_000);
        if !is_alone {
            *app = None;
        }
        if let Some(app) = app.as_mut().filter(|app| !app.is_alone) {
            app.is_alone = true;
            let end = clock.shows(app.until + self.policy.lease() / 3);
            self.finish_in(node, end.since(self.net.now));
        }
    }

    /// Stops the process for `time`. Its timers run first afterwards.
    pub(crate) fn stop(&mut self, node: usize, time: Duration) {
        if self.net.machine(node).is_some() && self.nodes[node].stopped_until <= self.net.now {
            self.nodes[node].stopped_until = self.net.now + time;
            self.net.pause(node, time);
        }
    }

    // Programs.

    fn begin(&mut self, node: usize, ticket: FencingToken, until: Instant) {
        let Node { app, config, .. } = &mut self.nodes[node];
        assert!(app.is_none(), "P1: a second program acts beside n{node}");
        assert!(config.role != FailoverRole::Standby, "P3: the standby n{node} is primary");
        let is_new = self.begins.last().is_none_or(|(_, _, last)| *last < ticket);
        assert!(is_new, "P2: n{node} begins with the old epoch {ticket}");
        let is_recorded = self.service.record.changes.iter().any(|change| change.epoch == ticket);
        assert!(is_recorded, "P4: n{node} acts, and its epoch {ticket} is not in the record");
        self.begins.push((self.net.now, node, ticket));
        *app = Some(App { ticket, until, is_alone: false });
    }

    /// The program has a third of the lease to stop.
    fn lose(&mut self, node: usize) {
        self.losts += 1;
        let Node { app, clock, .. } = &self.nodes[node];
        let now = clock.read(self.net.now);
        // A process that was stopped for longer has ended already as far as P1 counts.
        let is_late = app.as_ref().is_some_and(|app| app.until + Duration::from_millis(1) < now);
        let end = clock.shows(if is_late { now } else { now + self.policy.lease() / 3 });
        self.finish_in(node, end.since(self.net.now));
    }

    pub(crate) fn acting(&self) -> Option<usize> {
        self.nodes.iter().position(|node| node.app.is_some())
    }

    fn finish_in(&mut self, node: usize, delay: Duration) {
        let Some(ticket) = self.nodes[node].app.as_ref().map(|app| app.ticket) else { return };
        if delay.is_zero() {
            self.finish(node, ticket);
        } else {
            self.after(delay, move |world| world.finish(node, ticket));
        }
    }

    fn finish(&mut self, node: usize, ticket: FencingToken) {
        let Some(app) = self.nodes[node].app.take_if(|app| app.ticket == ticket) else { return };
        if !app.is_alone {
            self.input(node, Input::Finished);
            let life = self.nodes[node].life;
            self.after(Duration::from_millis(20), move |world| {
                if world.nodes[node].life == life {
                    world.input(node, Input::Wanted(true));
                }
            });
        }
    }

    // Calls.

    /// Runs `action` after a one-way trip between `node` and the service.
    fn travel(&mut self, node: usize, action: impl FnOnce(&mut Self) + 'static) {
        self.net.after(Duration::from_micros(50)..=self.nodes[node].latency, action);
    }

    /// As [`travel`](Self::travel), unless the message is lost.
    fn transmit(&mut self, node: usize, action: impl FnOnce(&mut Self) + 'static) {
        if self.nodes[node].cut_until <= self.net.now && !self.net.rng.chance(self.losses) {
            self.travel(node, action);
        }
    }

    fn send(&mut self, node: usize, output: Output) {
        self.last_call += 1;
        let number = self.last_call;
        let mut timeout = self.policy.lease() / 2;
        let unanswered = match output {
            Output::Look { wait, .. } => {
                timeout += wait;
                Some(Input::Seen(None))
            }
            Output::TryLock { lock, sent, .. } => Some(Input::Locked { lock, sent, reply: None }),
            Output::Extend { lock, ticket, sent } => {
                Some(Input::Extended { lock, ticket, sent, reply: None })
            }
            Output::Write { ref record, .. } => {
                Some(Input::Written { epoch: record.epoch(), reply: None })
            }
            _ => None,
        };
        if let Some(input) = unanswered {
            self.nodes[node].calls.insert(number);
            self.after(timeout, move |world| world.complete(node, number, input));
        }
        let call = Call { node, number, output, since: self.net.now };
        self.transmit(node, |world| world.call(call));
    }

    /// The answer or the timeout ends a call, whichever comes first.
    fn complete(&mut self, node: usize, number: u64, input: Input) {
        if self.nodes[node].calls.remove(&number) {
            self.input(node, input);
        }
    }

    /// Executes a call that has reached the service.
    fn call(&mut self, call: Call) {
        let Call { node, number, since, .. } = call;
        let now = self.net.now;
        if self.outage_until > now {
            if !self.net.rng.chance(self.outage_losses) {
                self.net.at(self.outage_until, |world| world.call(call));
            }
            return;
        }
        self.service.expire_due(now);
        let name = |lock| match lock {
            Lock::Primary => PRIMARY.to_owned(),
            Lock::Ready => ready(&self.nodes[node].config.node),
        };
        let ttl = self.policy.lease();
        let input = match call.output {
            Output::Look { seen, wait } if seen == self.service.changes && now < since + wait => {
                self.waiting.insert(number, call);
                return self.net.at(since + wait, move |world| {
                    if let Some(call) = world.waiting.remove(&number) {
                        world.call(call);
                    }
                });
            }
            // The record and the locks are read at different times.
            Output::Look { .. } => {
                let mut view = Box::new(self.service.records());
                return self.travel(node, move |world| {
                    world.service.expire_due(world.net.now);
                    world.service.add_locks(&mut view, world.net.now);
                    world.transmit(node, move |it| {
                        it.complete(node, number, Input::Seen(Some(view)));
                    });
                });
            }
            Output::TryLock { lock, owner, sent } => {
                let reply = Some(self.service.try_lock(&name(lock), &owner, ttl));
                Input::Locked { lock, sent, reply }
            }
            Output::Extend { lock, ticket, sent } => {
                let reply = Some(self.service.extend(&name(lock), ticket));
                Input::Extended { lock, ticket, sent, reply }
            }
            Output::Release { lock, ticket } => {
                return self.service.release(&name(lock), ticket);
            }
            Output::Write { version, record } => {
                let epoch = record.epoch();
                Input::Written { epoch, reply: Some(self.service.write(version, *record).unwrap()) }
            }
            Output::Begin { .. } | Output::Extended { .. } | Output::End | Output::Lost => return,
        };
        self.transmit(node, move |world| world.complete(node, number, input));
    }
}

impl quorate_testnet::World for World {
    type Machine = Process;
    type Record = ();

    fn net(&mut self) -> &mut Net<Self> {
        &mut self.net
    }

    fn carry_out(&mut self, node: usize, output: Output) {
        match output {
            Output::Begin { ticket, until } => self.begin(node, ticket, until),
            Output::Extended { until } => {
                if let Some(app) = &mut self.nodes[node].app {
                    app.until = until;
                }
            }
            Output::End => {
                let delay = self.net.rng.duration(Duration::ZERO, self.finishing);
                self.finish_in(node, delay);
            }
            Output::Lost => self.lose(node),
            call => self.send(node, call),
        }
    }
}
