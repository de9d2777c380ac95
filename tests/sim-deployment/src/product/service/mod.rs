//! The process in a pod: a node, the service, or both.

mod attempt;
mod check;
mod codes;
mod console;
mod invoices;
mod jobs;
mod node;
mod queued_link;
mod readers;
mod requests;
mod shards;
mod tenants;
mod transfers;
mod wake_ups;

use std::sync::Arc;
use std::time::Duration;

use quorate::config::{FailoverOptions, FailoverRole};
use quorate::errors::RunnerError;
use quorate::status::ClusterId;
use quorate::{BoxError, Failover, Node, NodeId, Runner, State};
use quorate_client::Client;
use quorate_core::{Rng, entropy, since_1970};
use quorate_sim::service::Me;
use tokio::sync::{Notify, mpsc};
use tokio::time::sleep;

use super::Outside;
use super::options::{
    CLIENT, CODES, INVOICES, JOBS, PRIMARY, READERS, REGISTRATION, SPREAD, TENANTS, TRANSFERS,
    WAKE_UPS,
};
use super::world::pods::{Container, Exec, Kind, PodId, Probe, Template};
use super::world::{FIRST_DAY, Invariant, Shared, millis, seconds};
pub(super) use check::has_checks;
pub(super) use console::run_console;
pub(super) use requests::VISITS;

/// Runs the container of the pod that is scheduled on this process's address.
pub(super) async fn run_container(me: Me<Outside>, world: Shared) -> Result<(), BoxError> {
    let Some((process, commands)) = Process::register(&me, &world) else { return Ok(()) };
    let mut running = ContainerGuard { process: process.clone(), has_returned: false };
    let runner = if process.kind == Kind::App {
        let connected = tokio::select! {
            biased;
            () = process.stop_signal(&me) => return Ok(()),
            connected = connect(&me, &world) => connected,
        };
        start_app(&process, connected)?
    } else {
        let node = node::start(&me, &process, commands).await.inspect_err(|error| {
            world.violate(
                Invariant::Rest,
                "a node starts",
                format_args!("{}: {error}", process.name),
            );
        })?;
        if process.kind == Kind::Staging || world.has(CLIENT) {
            node.state().runner()
        } else {
            if has_checks(&world) {
                node.health().add(check::critical_check(process.clone()));
            }
            let cluster = ClusterOf::Node(node.clone());
            let service = Service { process: process.clone(), state: node.state(), cluster };
            service.runner(node.failover(), Some(node))
        }
    };
    let mut stop_began = None;
    let stop = async {
        process.stop_signal(&me).await;
        stop_began = Some(world.now());
    };
    let result = runner.run_until(stop).await;
    running.has_returned = true;
    if let Err(error) = &result {
        process.judge_exit(error, stop_began);
    }
    Ok(result?)
}

fn start_app(process: &Process, (state, cluster): (State, ClusterId)) -> Result<Runner, BoxError> {
    let failover = if process.world.has(PRIMARY) {
        // Without a home, a new group would first wait for a lease.
        let options = FailoverOptions { role: FailoverRole::Primary, ..FailoverOptions::default() };
        Failover::start(state.clone(), process.name.clone(), options)?
    } else {
        Failover::off("the run has no primary")
    };
    let probed = process.clone();
    tokio::spawn(async move {
        loop {
            probed.report(Probe {
                at: probed.world.now(),
                is_ready: true,
                cluster: Some(cluster),
                status: None,
            });
            sleep(millis(50)).await;
        }
    });
    let service = Service { process: process.clone(), state, cluster: ClusterOf::Client(cluster) };
    Ok(service.runner(failover, None))
}

/// Connects to the service's newest cluster, to which a load balancer would lead.
async fn connect(me: &Me<Outside>, world: &Shared) -> (State, ClusterId) {
    loop {
        if let Ok(client) = Client::connect(me.seeds()).await
            && let Some(cluster) =
                client.node().and_then(|node| cluster_of_ready_node(world, &node))
        {
            return (client.state(), cluster);
        }
        sleep(millis(200)).await;
    }
}

fn cluster_of_ready_node(world: &Shared, node: &NodeId) -> Option<ClusterId> {
    let world = world.lock();
    let pod = &world.pods[world.pods.named(node)?];
    let probe = pod.probe(world.conditions.now())?;
    if pod.kind == Kind::Node && probe.is_ready { probe.cluster } else { None }
}

/// One start of a pod's container.
#[derive(Clone)]
struct Process {
    world: Shared,
    pod: PodId,
    name: NodeId,
    kind: Kind,
    template: Template,
    /// The [number](Container::number) of its container.
    number: usize,
    sigterm: Arc<Notify>,
}

impl Process {
    fn register(
        me: &Me<Outside>,
        shared: &Shared,
    ) -> Option<(Self, mpsc::UnboundedReceiver<Exec>)> {
        let mut world = shared.lock();
        let id = world.pods.scheduled_on(me.index())?;
        let number = world.pods.count_start();
        let sigterm = Arc::<Notify>::default();
        let (exec, commands) = mpsc::unbounded_channel();
        let pod = &mut world.pods[id];
        pod.has_crashed = false;
        pod.container = Some(Container {
            number,
            sigterm: Arc::clone(&sigterm),
            exec,
            probe: None,
            verdict: None,
        });
        let process = Self {
            world: shared.clone(),
            pod: id,
            name: pod.name.clone(),
            kind: pod.kind,
            template: pod.template,
            number,
            sigterm,
        };
        Some((process, commands))
    }

    /// Returns at SIGTERM, whether it comes from the operator or is a fault of the plan.
    async fn stop_signal(&self, me: &Me<Outside>) {
        tokio::select! {
            biased;
            () = self.sigterm.notified() => {}
            () = me.terminated() => {
                // Such a stop may coincide with any other, for as long as it lasts.
                let world = self.world.clone();
                tokio::spawn(async move {
                    loop {
                        world.lock().conditions.fault();
                        sleep(millis(100)).await;
                    }
                });
            }
        }
    }

    /// Changes what the world knows about this container, unless it has been killed.
    fn update(&self, change: impl FnOnce(&mut Container)) {
        let container = &mut self.world.lock().pods[self.pod].container;
        if let Some(container) = container.as_mut().filter(|it| it.number == self.number) {
            change(container);
        }
    }

    fn report(&self, probe: Probe) {
        self.update(|container| container.probe = Some(probe));
        self.world.lock().conditions.saw_clock(since_1970().saturating_sub(FIRST_DAY));
    }

    fn is_ready(&self) -> bool {
        let world = self.world.lock();
        world.pods[self.pod].is_ready(world.conditions.now())
    }

    /// A runner may fail only after a recovery, for a client whose cluster is gone, or in a disturbed shutdown.
    fn judge_exit(&self, error: &RunnerError, stop_began: Option<Duration>) {
        let mut world = self.world.lock();
        let detail = format!("{}: {error}", self.name);
        let cluster =
            world.pods[self.pod].container.as_ref().and_then(|it| it.probe.as_ref()?.cluster);
        let is_replaced = self.kind == Kind::App && cluster != world.clusters.current();
        let is_recovered = world.conditions.is_disaster() && detail.contains("recover");
        if is_replaced || is_recovered {
            world.conditions.disturb();
            return;
        }
        match stop_began {
            None => world.findings.violate(Invariant::Rest, "no process stops by itself", detail),
            Some(began) if world.conditions.is_quiet_since(began) => {
                world.findings.violate(Invariant::FreeStops, "a shutdown succeeds", detail);
            }
            Some(_) => {}
        }
    }
}

/// Tells the world when the container has ended, even by a crash.
struct ContainerGuard {
    process: Process,
    has_returned: bool,
}

impl Drop for ContainerGuard {
    fn drop(&mut self) {
        let Process { world, pod, number, .. } = &self.process;
        let mut world = world.lock();
        if world.pods[*pod].container.take_if(|it| it.number == *number).is_none() {
            return;
        }
        let is_unwanted = world.pods[*pod].is_running();
        if is_unwanted {
            world.conditions.disturb();
        }
        world.pods[*pod].has_crashed = is_unwanted || !self.has_returned;
    }
}

/// What the tasks of the service share.
#[derive(Clone)]
struct Service {
    process: Process,
    state: State,
    cluster: ClusterOf,
}

#[derive(Clone)]
enum ClusterOf {
    Node(Node),
    Client(ClusterId),
}

impl Service {
    /// The whole service, as the manual teaches it.
    fn runner(self, failover: Failover, node: Option<Node>) -> Runner {
        let world = self.world().clone();
        let runner = if world.has(TENANTS) { tenants::runner(&self) } else { self.state.runner() };
        let mut runner = runner.drain_grace(seconds(1));
        runner = requests::add_server(runner, &self, node.and_then(|node| node.merged()));
        if world.has(TRANSFERS) {
            runner = transfers::add_teller(runner, &self);
        }
        if world.has(CODES) {
            runner = codes::add_login(runner, &self);
        }
        if world.has(JOBS) {
            runner = jobs::add_jobs(runner, &self);
        }
        if world.has(SPREAD) {
            runner = shards::add_shards(runner, &self);
        }
        if world.has(PRIMARY) {
            runner = jobs::add_primary(runner, &self, failover);
        }
        if world.has(INVOICES) {
            runner = invoices::add_billing(runner, &self);
        }
        if world.has(READERS) {
            runner = readers::add_readers(runner, &self);
        }
        if world.has(WAKE_UPS) {
            runner = runner.task("wake-ups", wake_ups::join_rounds(self.clone()));
        }
        if world.has(REGISTRATION) {
            let instances = self.state.collection::<usize>(INSTANCES);
            let registration = instances.register(self.process.name.as_str(), &self.process.number);
            runner = runner.task("registration", registration);
        }
        runner
    }

    const fn world(&self) -> &Shared {
        &self.process.world
    }

    /// The cluster behind `state`. A new node may forward calls a moment before it learns the ID.
    fn cluster(&self) -> ClusterId {
        let known = match &self.cluster {
            ClusterOf::Node(node) => node.status().cluster,
            ClusterOf::Client(cluster) => Some(*cluster),
        };
        known.or_else(|| self.world().lock().clusters.current()).unwrap_or(ClusterId::NONE)
    }
}

/// Random numbers from the simulated machine.
fn rng() -> Rng {
    Rng::seeded(entropy())
}

/// The prefixes of the service's keys.
const ACCOUNTS: &str = "account/";
const INSTANCES: &str = "instance/";
