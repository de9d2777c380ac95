//! Simulates a tokio service: several processes with their quorate nodes, and the outside world that they talk to, such
//! as a bank or a database.
//!
//! Each process runs the same code as your `main`, in its own runtime. Depending on the seed, processes crash, pause,
//! are partitioned from each other, or wait for slow responses. The simulator checks your conditions after every change
//! to the outside world.
//!
//! # Example
//!
//! This process pays a salary and then records the payment. If it crashes in between, it pays again after the restart:
//!
//! ```
//! use quorate_sim::service::Outside;
//!
//! #[derive(Debug, Default)]
//! struct Bank { payments: u32, recorded: bool }
//!
//! async fn payroll(bank: Outside<Bank>) {
//!     if !bank.call(|bank| bank.recorded).await {
//!         bank.call(|bank| bank.payments += 1).await;
//!         bank.call(|bank| bank.recorded = true).await;
//!     }
//! }
//!
//! let hunt = quorate_sim::service(1, Bank::default, |me| payroll(me.outside()))
//!     .always("one salary a month", |bank| bank.payments <= 1)
//!     .finally("everybody is paid", |bank| bank.payments == 1)
//!     .seeds(0..1_000);
//! let found = hunt.found.expect("some seed crashes the process between the two calls");
//! assert_eq!(found.small.plan.faults.len(), 1);
//! println!("{found}"); // the seed, the fault that matters, and a timeline
//! ```
//!
//! The fix is to make the payment idempotent: in a single call, the bank pays only if it hasn't recorded the payment
//! yet.
//!
//! To give a process a quorate node, call [`Me::node`], and for its own sockets [`Me::listen`] and [`Me::connect`].
//! [`testing.md`](REPOSITORY/blob/HEAD/docs/guides/testing.md) starts with such a service, and lists the faults.
//!
//! # Reproducible runs
//!
//! A run depends only on its seed, as long as your service is deterministic too. The simulator runs each failing seed
//! twice, and reports it if the two runs differ. The usual causes are the iteration order of a `HashMap`, `select!`
//! without `biased`, `std::time` instead of `tokio::time`, and random numbers that aren't seeded from [`Me::seed`].
//! tokio also wakes the receivers of a `watch` channel in a random order. With `RUSTFLAGS="--cfg tokio_unstable"`, the
//! simulator seeds both that and `select!`.
//!
//! Runs are five times as fast with `[profile.dev.package.tokio] opt-level = 2` in your `Cargo.toml`.
//!
//! # Out of scope
//!
//! The simulator doesn't cover TLS, threads (`spawn_blocking`, `tokio::fs`), files, or the protocols of databases.
//! Model those as part of the outside world instead.

mod director;
mod fault_plan;
mod host;
mod hunt;
pub mod internal;
mod me;
mod options;
mod outcome;
mod outside;
mod panics;
mod paused_runtime;
mod process;
mod sockets;
mod starts;
mod subscriber;
mod timeline;
mod wall_clock;
mod watchdog;
mod world;

use std::any::Any;
use std::fmt::{self, Debug};
use std::marker::PhantomData;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_sim_engine::{Hunt, Plan};
pub use quorate_storage::SimDisk;

use director::AsDirector;
use fault_plan::Shape;
pub use me::Me;
use me::Setting;
use options::Options;
pub use outcome::Outcome;
pub use outside::Outside;
use outside::{Calls, Outbox};
pub use sockets::{Listener, Stream};
use world::SETTLING;

/// Sets up the simulation of a service with 1 to 64 `processes`.
///
/// `outside` creates the outside world. `run` takes the place of `main`, and is called each time a process starts.
/// If it returns an error, the process restarts after a second.
///
/// See [the module](mod@crate::service) for an example.
pub fn service<S, F, R>(
    processes: u8,
    outside: impl Fn() -> S + Send + 'static,
    run: F,
) -> Simulation<S>
where
    S: Debug + 'static,
    F: Fn(Me<S>) -> R + Send + 'static,
    R: Future<Output: Outcome> + Send + 'static,
{
    let test = Test {
        shape: Shape { processes, ..Shape::default() },
        director: None,
        outside: Box::new(move || Box::new(outside())),
        service: start(run),
        client: None,
        started: Duration::from_secs(1_767_225_600),
        allows_panics: false,
        allows_idle: false,
        allows_restarts: false,
        after_faults: Vec::new(),
        at_end: Vec::new(),
        always: Vec::new(),
        finally: Vec::new(),
        minimise_runs: 1_000,
        all_return: false,
    };
    Simulation(test, PhantomData)
}

fn start<S: 'static, R>(run: impl Fn(Me<S>) -> R + Send + 'static) -> Start
where
    R: Future<Output: Outcome> + Send + 'static,
{
    Box::new(move |setting| {
        let calls = Arc::new(Calls::new());
        let running = run(Me { setting, calls: Arc::clone(&calls) });
        (Box::pin(async { running.await.failure() }), calls)
    })
}

/// A simulation of a service and the conditions that it must meet; see [`service()`].
#[must_use = "call `seeds` to run the simulation"]
pub struct Simulation<S>(Test, PhantomData<fn(&mut S)>);

/// The parts of a simulation. The type of the outside world is erased, so that the engine is compiled once, in this
/// crate, instead of once per type in every test program.
struct Test {
    shape: Shape,
    outside: Box<dyn Fn() -> Box<dyn Observed> + Send>,
    director: Option<AsDirector>,
    service: Start,
    client: Option<Start>,
    /// The wall-clock time at the start of a run, since the Unix epoch.
    started: Duration,
    allows_panics: bool,
    allows_idle: bool,
    allows_restarts: bool,
    after_faults: Vec<Act>,
    at_end: Vec<(String, Check)>,
    always: Vec<(String, Check)>,
    finally: Vec<Condition>,
    minimise_runs: u64,
    /// Whether every process runs again after the last fault, instead of only a majority.
    all_return: bool,
}

/// The outside world.
trait Observed: Any + Debug {}
impl<S: Any + Debug> Observed for S {}

/// Starts the service of a process.
type Start = Box<dyn Fn(Setting) -> Started + Send>;
type Started = (Running, Arc<dyn Outbox>);
type Act = Box<dyn Fn(&mut dyn Any) + Send>;
type Check = Box<dyn Fn(&dyn Any) -> Result<(), String> + Send>;
type Running = Pin<Box<dyn Future<Output = Option<String>> + Send>>;
/// A condition and its description.
type Condition = (String, Box<dyn Fn(&dyn Any) -> bool + Send>);

fn condition<S: 'static>(text: &str, holds: impl Fn(&S) -> bool + Send + 'static) -> Condition {
    (text.to_owned(), Box::new(move |outside| outside.downcast_ref().is_some_and(&holds)))
}

fn erase<S: 'static>(
    text: &str,
    check: impl Fn(&S) -> Result<(), String> + Send + 'static,
) -> (String, Check) {
    (text.to_owned(), Box::new(move |outside| outside.downcast_ref().map_or(Ok(()), &check)))
}

/// Leaves room to add several durations.
fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX).clamp(1, u64::MAX / 4)
}

impl<S: Debug + 'static> Simulation<S> {
    /// Adds a condition that must hold after every change to the outside world. `text` describes it in the report.
    pub fn always(self, text: &str, holds: impl Fn(&S) -> bool + Send + 'static) -> Self {
        self.check(
            text,
            move |outside| if holds(outside) { Ok(()) } else { Err(format!("{outside:?}")) },
        )
    }

    /// Like [`always`](Self::always), but the report shows the error of `check` instead of the whole outside world.
    pub fn check(
        mut self,
        text: &str,
        check: impl Fn(&S) -> Result<(), String> + Send + 'static,
    ) -> Self {
        self.0.always.push(erase(text, check));
        self
    }

    /// Adds a condition that must come true, together with all others of its kind, from 5 s after the last fault on. To demand new progress, reset what it
    /// looks at in [`after_faults`](Self::after_faults).
    pub fn finally(mut self, text: &str, holds: impl Fn(&S) -> bool + Send + 'static) -> Self {
        self.0.finally.push(condition(text, holds));
        self
    }

    /// Changes the outside world at the moment when the faults end.
    pub fn after_faults(mut self, act: impl Fn(&mut S) + Send + 'static) -> Self {
        let act = move |outside: &mut dyn Any| {
            if let Some(outside) = outside.downcast_mut() {
                act(outside);
            }
        };
        self.0.after_faults.push(Box::new(act));
        self
    }

    /// Adds a check that runs once, at the end of each run. Use it for expensive ones, such as the linearizability of a
    /// history. Its error appears in the report. The service is still running then, so requests may be in flight.
    pub fn at_end(
        mut self,
        text: &str,
        check: impl Fn(&S) -> Result<(), String> + Send + 'static,
    ) -> Self {
        self.0.at_end.push(erase(text, check));
        self
    }

    /// Adds `count` processes outside the cluster, which call the service through [`Me::connect`]. Their indexes follow
    /// those of the service. They suffer faults, too, but all of them run after the last one.
    ///
    /// # Panics
    ///
    /// If it is called twice. For several kinds of clients, branch on the index.
    pub fn clients<R>(mut self, count: u8, run: impl Fn(Me<S>) -> R + Send + 'static) -> Self
    where
        R: Future<Output: Outcome> + Send + 'static,
    {
        assert!(
            self.0.client.is_none(),
            "call `clients` once, and branch on the index of each client"
        );
        self.0.shape.clients = count;
        self.0.client = Some(start(run));
        self
    }

    /// Sets the date at which each run begins, for example just before a nightly job. The default is 2026-01-01, 00:00 UTC.
    pub fn starting_at(mut self, time: impl Into<SystemTime>) -> Self {
        self.0.started = time.into().duration_since(UNIX_EPOCH).unwrap_or_default();
        self
    }

    /// Sets how long the faults of each run last, instead of 5 to 30 s. Their number stays about the same.
    pub fn lasting(mut self, duration: Duration) -> Self {
        self.0.shape.lasting = Some(nanos(duration));
        self
    }

    /// Sets how long the [`finally`](Self::finally) conditions may take after the last fault, instead of 30 s. A run
    /// ends as soon as they hold, but lasts at least 5 s longer than its faults.
    pub fn settle_within(mut self, duration: Duration) -> Self {
        self.0.shape.settling = Some(nanos(duration).max(SETTLING + 1));
        self
    }

    /// Gives a process this long between SIGTERM and SIGKILL, instead of 200 ms, so that it can drain. A process that
    /// exits sooner is restarted sooner. A rolling deployment allows each process this time. The faults go on until
    /// it ends, unless you set how long they [last](Self::lasting).
    pub fn stop_within(mut self, duration: Duration) -> Self {
        self.0.shape.stop_within = Some(nanos(duration));
        self
    }

    /// Declares switches for your service, which it reads with [`Me::option`]. Each seed turns on about half of them.
    /// The minimiser turns off those that a failure doesn't need, and the report names the rest.
    ///
    /// Four names also shrink limits inside quorate, so that a run reaches them: `small-buffer` (a node's recent changes),
    /// `small-sessions`, `small-snapshots` (the size from which on a state is streamed) and `small-waits` (a client's waits).
    ///
    /// A plan stores the options by their position, so add new ones at the end.
    ///
    /// # Panics
    ///
    /// Panics if there are more than 48.
    pub fn options(mut self, names: &'static [&'static str]) -> Self {
        self.0.shape.options = Options::new(names);
        self
    }

    /// Keeps the wall clocks correct, instead of setting some of them wrong. Clocks still drift.
    ///
    /// Use this to test that a cron job runs again, because a fast clock can pause it for longer than
    /// [`finally`](Self::finally) waits.
    pub const fn with_correct_clocks(mut self) -> Self {
        self.0.shape.has_correct_clocks = true;
        self
    }

    /// Tolerates panics that the service survives, such as those of spawned tasks.
    pub const fn allow_panics(mut self) -> Self {
        self.0.allows_panics = true;
        self
    }

    /// Tolerates a service that keeps returning errors even without faults, because it wants to be restarted.
    pub const fn allow_restarts(mut self) -> Self {
        self.0.allows_restarts = true;
        self
    }

    /// Lets a hunt pass in which the service never calls the outside world or quorate.
    pub const fn allow_idle(mut self) -> Self {
        self.0.allows_idle = true;
        self
    }

    /// Brings every process back after the last fault. By default a minority may stay down.
    pub const fn all_processes_return(mut self) -> Self {
        self.0.all_return = true;
        self
    }

    /// Limits the number of runs spent on minimising a failure. The default is 1,000. Minimising takes most of the
    /// time, so a test that only expects to find a failure is much faster with 0.
    pub const fn minimise_runs(mut self, runs: u64) -> Self {
        self.0.minimise_runs = runs;
        self
    }

    /// Runs the service once for each seed, until a condition is violated, and then minimises the failing run to the
    /// faults that matter. Its timeline and its plan are written to `target/sim`.
    ///
    /// The hunt also fails if any task panics, if a process fails at every start even without faults, or if the service
    /// never calls the outside world or quorate. The start is checked only with the options of the first seed, so
    /// add a [`finally`](Self::finally) condition that needs a working service.
    ///
    /// # Panics
    ///
    /// Panics if `seeds` is empty, if the simulation has no processes or more than 64, or if a thread can't be spawned.
    #[must_use]
    pub fn seeds(self, seeds: Range<u64>) -> Hunt<()> {
        assert!(!seeds.is_empty(), "the range of seeds is empty, so nothing would be tested");
        let shape = self.0.shape;
        hunt::search(self.0, Box::new(seeds), Arc::new(move |seed| shape.plan(seed)), true)
    }

    /// Runs the service once under the faults of `plan`. Use it to replay an earlier failure (`found.small.plan`), or
    /// to inject faults of your choice. A single plan doesn't check that the service starts and makes calls, so add a
    /// [`finally`](Self::finally) condition.
    ///
    /// # Panics
    ///
    /// Panics in the same cases as [`seeds`](Self::seeds), and if the plan is for a different number of processes.
    #[must_use]
    pub fn plan(self, plan: Plan<()>) -> Hunt<()> {
        assert_eq!(plan.nodes, self.0.shape.seats(), "the plan is for another number of processes");
        hunt::search(
            self.0,
            Box::new(std::iter::once(plan.seed)),
            Arc::new(move |_| plan.clone()),
            false,
        )
    }

    /// Runs the service once, as [`plan`](Self::plan) does, and returns the run as a page for the browser, whether or not
    /// it violates a condition.
    ///
    /// # Panics
    ///
    /// As [`plan`](Self::plan).
    #[must_use]
    pub fn timeline(self, plan: &Plan<()>) -> String {
        assert_eq!(plan.nodes, self.0.shape.seats(), "the plan is for another number of processes");
        let report = hunt::run_once(self.0, plan.clone(), true);
        quorate_sim_engine::Timeline::new(plan, &report.trace).to_html()
    }
}

impl<S> Debug for Simulation<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Simulation")
            .field("processes", &self.0.shape.processes)
            .finish_non_exhaustive()
    }
}
