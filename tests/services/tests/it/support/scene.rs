//! Runs processes, usually three, through a fixed list of faults, and collects what they report.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::{Config, ConfigBuilder, Node, NodeId};
use quorate_client::Client;
use quorate_core::{BootClock, Clock as _, Instant};
use quorate_sim::service::Me;
use quorate_sim::{
    Direction, DiskLoss, Fault, Latency, PartitionShape, Plan, PlannedFault, Seat, Target, service,
};
use tokio::time::sleep;

pub(crate) const FOREVER: Duration = Duration::from_secs(10_000);

/// What the clock of a simulated machine shows when a run begins.
const BOOTED_MS: u64 = 1_000;

/// The date at which a run begins, in milliseconds since 1970.
const STARTED_MS: u64 = 1_767_225_600_000;

/// What the processes reported: the time in milliseconds, the process, and a text.
#[derive(Debug, Clone, Default)]
pub(crate) struct Notes(Arc<Mutex<Vec<(u64, usize, String)>>>);

impl Notes {
    /// When `text` was reported, and by which process.
    pub(crate) fn all(&self, text: &str) -> Vec<(u64, usize)> {
        let notes = self.0.lock().expect("no panic");
        notes.iter().filter(|note| note.2 == text).map(|note| (note.0, note.1)).collect()
    }

    /// When `text` was first reported.
    #[track_caller]
    pub(crate) fn time(&self, text: &str) -> u64 {
        self.all(text).first().unwrap_or_else(|| panic!("no `{text}` in {self:?}")).0
    }
}

pub(crate) type Actor = Me<Notes>;

pub(crate) fn note(me: &Actor, text: &str) {
    let note = (now(), me.index(), text.to_owned());
    me.outside().tell(|notes| notes.0.lock().expect("no panic").push(note));
}

/// The milliseconds since the run began.
pub(crate) fn now() -> u64 {
    BootClock.now().as_nanos() / 1_000_000 - BOOTED_MS
}

/// What this machine's wall clock shows, in milliseconds since 1970.
pub(crate) fn wall_clock() -> u64 {
    quorate_core::millis(quorate_core::since_1970())
}

/// What this machine's wall clock would show if nobody had set it wrong. It still drifts.
pub(crate) fn correct_wall_clock() -> u64 {
    STARTED_MS + now()
}

/// The most by which two clocks can have drifted apart so far, in milliseconds. The simulator makes
/// each clock up to 5 % fast or slow, even after the faults have ended.
pub(crate) fn drift_max() -> u64 {
    now() / 10
}

pub(crate) async fn at(millis: u64) {
    sleep(Instant::from_millis(BOOTED_MS + millis).since(BootClock.now())).await;
}

/// Starts a node with the shared state. `n0` leads from 2 s on.
pub(crate) async fn node(me: &Actor) -> anyhow::Result<Node> {
    node_with(me, Config::builder().enable_state()).await
}

pub(crate) async fn node_with(me: &Actor, config: ConfigBuilder) -> anyhow::Result<Node> {
    let node = me.node(config.build()?).await?;
    if now() < 1_000 {
        at(1_000).await;
        if me.index() == 0 {
            node.cluster().transfer_leadership(NodeId::new("n0").ok(), FOREVER).await?;
        }
        at(2_000).await;
    }
    Ok(node)
}

/// A client that knows only the node of process `index`.
pub(crate) async fn client_of(me: &Actor, index: usize) -> anyhow::Result<Client> {
    Ok(Client::connect([me.seeds().swap_remove(index)]).await?)
}

pub(crate) const fn seat(index: u8) -> Target {
    Target::Seat(Seat(index))
}

pub(crate) const fn nanos(millis: u64) -> u64 {
    millis * 1_000_000
}

pub(crate) const fn crash(index: u8, down_ms: u64) -> Fault {
    Fault::Crash { target: seat(index), disk: DiskLoss::Nothing, down: nanos(down_ms) }
}

/// Messages are held back, so that connections stay open.
pub(crate) const fn partition(index: u8, way: Direction, millis: u64) -> Fault {
    let shape = PartitionShape::One { target: seat(index) };
    Fault::Partition { shape, way, hold: true, lasting: nanos(millis) }
}

/// Runs `process` for `seconds`. Each fault begins at its time in milliseconds. A process that returns `Ok` keeps
/// its node running; one that fails is reported.
pub(crate) fn play<R>(
    seed_and_seconds: (u64, u64),
    faults: &[(u64, Fault)],
    process: impl Fn(Actor) -> R + Send + 'static,
) -> Notes
where
    R: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    play_variant(0, seed_and_seconds, faults, process)
}

/// As [`play`], with so many `processes`.
pub(crate) fn play_with<R>(
    processes: u8,
    seed_and_seconds: (u64, u64),
    faults: &[(u64, Fault)],
    process: impl Fn(Actor) -> R + Send + 'static,
) -> Notes
where
    R: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    play_plan(Plan { nodes: processes, ..plan(seed_and_seconds, faults) }, process)
}

/// As [`play`], with disks that take `millis` for each operation.
pub(crate) fn play_on_slow_disks<R>(
    millis: u64,
    seed_and_seconds: (u64, u64),
    process: impl Fn(Actor) -> R + Send + 'static,
) -> Notes
where
    R: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let disk = Latency::Bimodal { fast: nanos(millis), slow: nanos(millis), chance: 0 };
    play_plan(Plan { disk, ..plan(seed_and_seconds, &[]) }, process)
}

/// As [`play`], on a network with this `latency`.
pub(crate) fn play_with_latency<R>(
    latency: Latency,
    seed_and_seconds: (u64, u64),
    process: impl Fn(Actor) -> R + Send + 'static,
) -> Notes
where
    R: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    play_plan(Plan { latency, ..plan(seed_and_seconds, &[]) }, process)
}

/// The variant of a plan in which wall clocks are up to ten minutes off, and jump.
pub(crate) const WRONG_CLOCKS: u64 = 4;

/// As [`play`], with this [`Plan::variant`].
pub(crate) fn play_variant<R>(
    variant: u64,
    seed_and_seconds: (u64, u64),
    faults: &[(u64, Fault)],
    process: impl Fn(Actor) -> R + Send + 'static,
) -> Notes
where
    R: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    play_plan(Plan { variant, ..plan(seed_and_seconds, faults) }, process)
}

fn plan((seed, seconds): (u64, u64), faults: &[(u64, Fault)]) -> Plan<()> {
    let planned =
        |(at, fault): &(u64, Fault)| PlannedFault { at: nanos(*at), fault: fault.clone() };
    let latency = Latency::Exponential { low: 500_000, mean: 2_000_000 };
    Plan {
        seed,
        dice: 0,
        variant: 0,
        rare: false,
        nodes: 3,
        calm_at: nanos(seconds * 1_000),
        calm_lasting: nanos(30_000),
        latency,
        disk: latency,
        faults: faults.iter().map(planned).collect(),
        operations: Vec::new(),
    }
}

fn play_plan<R>(plan: Plan<()>, process: impl Fn(Actor) -> R + Send + 'static) -> Notes
where
    R: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let calm_at = plan.calm_at;
    let notes = Notes::default();
    let shared = notes.clone();
    let run = move |me| {
        let running = process(me);
        async {
            running.await.expect("the process has failed");
            std::future::pending::<()>().await;
        }
    };
    let hunt = service(plan.nodes, move || shared.clone(), run).allow_panics().plan(plan);
    assert!(hunt.found.is_none(), "{hunt}");
    // The simulator ends each run with faults of its own choice.
    notes.0.lock().expect("no panic").retain(|note| nanos(note.0) < calm_at);
    notes
}
