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
//! To give a process a quorate node, call [`Me::node`]. `docs/guides/testing.md` starts with such a service.
//!
//! # What is simulated
//!
//! - **Calls to the outside world** have latency in both directions; see [`Outside::call`].
//! - **Nodes** run as they do in production, including locks, jobs, watches and failover, and so do remote clients
//!   ([`Me::seeds`]). Only the sockets and the disk underneath are replaced. The processes of a run are the initial
//!   members of one cluster.
//! - **Crashes** kill a process at any moment, and it restarts with empty memory. After a power loss, its node also
//!   loses any unsynced writes. A service that returns an error is restarted after one second, as a supervisor would
//!   do.
//! - **Pauses** suspend a process while time moves on. Clocks run up to 5% fast or slow.
//! - **Network partitions** keep nodes from reaching each other. A partitioned process can still reach the outside
//!   world.
//! - **Graceful shutdowns** send a process the signal that [`Node::run_until_signal`](quorate::Node::run_until_signal)
//!   waits for, and give it 200 ms to exit.
//!
//! At the end of a run, all faults stop on a majority of the processes, while the others may stay down. The conditions
//! of [`Simulation::finally`] must then become true within 30 s.
//!
//! # Reproducible runs
//!
//! A run depends only on its seed, as long as your service is deterministic too. The simulator runs each failing seed
//! twice, and reports it if the two runs differ. The usual causes are the iteration order of a `HashMap`, `select!`
//! without `biased`, `std::time` instead of `tokio::time`, and random numbers that aren't seeded from [`Me::seed`].
//!
//! Runs are five times as fast with `[profile.dev.package.tokio] opt-level = 2` in your `Cargo.toml`.
//!
//! # Out of scope
//!
//! The simulator doesn't cover TLS, threads (`spawn_blocking`, `tokio::fs`), or your service's own sockets and files.
//! Model those as part of the outside world instead.

mod log;
mod machine;
mod outcome;
mod outside;
mod paused_runtime;
mod plan;
mod process;
mod search;
mod watch;
mod world;

use std::any::Any;
use std::fmt::{self, Debug};
use std::marker::PhantomData;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;

use crate::{Boot, Hunt, Plan};
pub use outcome::Outcome;
use outside::{Calls, Outbox};
pub use outside::{Me, Outside};

/// Sets up the simulation of a service with 1 to 64 `processes`.
///
/// `outside` creates the outside world. `run` takes the place of `main`, and is called each time a process starts.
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
    let service = move |boot: &Boot| -> (Running, Arc<dyn Outbox>) {
        let (seat, seed, nodes, disk) = (boot.seat, boot.seed, boot.nodes, boot.disk.clone());
        let calls = Arc::new(Calls::new());
        let running = run(Me { seat, seed, nodes, disk, calls: Arc::clone(&calls) });
        (Box::pin(async { running.await.failure() }), calls)
    };
    let test = Test {
        processes,
        outside: Box::new(move || Box::new(outside())),
        service: Box::new(service),
        always: Vec::new(),
        finally: Vec::new(),
        minimise_runs: 1_000,
        all_return: false,
    };
    Simulation(test, PhantomData)
}

/// A simulation of a service and the conditions that it must meet; see [`service()`].
#[must_use = "call `seeds` to run the simulation"]
pub struct Simulation<S>(Test, PhantomData<fn(&mut S)>);

/// The parts of a simulation. The type of the outside world is erased, so that the engine is compiled once, in this
/// crate, instead of once per type in every test program.
struct Test {
    processes: u8,
    outside: Box<dyn Fn() -> Box<dyn Observed> + Send>,
    service: Start,
    always: Vec<Condition>,
    finally: Vec<Condition>,
    minimise_runs: u64,
    /// Whether every process runs again after the last fault, instead of only a majority.
    all_return: bool,
}

/// The outside world.
trait Observed: Any + Debug {}
impl<S: Any + Debug> Observed for S {}

/// Starts the service of a process.
type Start = Box<dyn Fn(&Boot) -> (Running, Arc<dyn Outbox>) + Send>;
type Running = Pin<Box<dyn Future<Output = Option<String>> + Send>>;
/// A condition and its description.
type Condition = (String, Box<dyn Fn(&dyn Any) -> bool + Send>);

fn condition<S: 'static>(text: &str, holds: impl Fn(&S) -> bool + Send + 'static) -> Condition {
    (text.to_owned(), Box::new(move |outside| outside.downcast_ref().is_some_and(&holds)))
}

impl<S: Debug + 'static> Simulation<S> {
    /// Adds a condition that must hold after every change to the outside world. `text` describes it in the report.
    pub fn always(mut self, text: &str, holds: impl Fn(&S) -> bool + Send + 'static) -> Self {
        self.0.always.push(condition(text, holds));
        self
    }

    /// Adds a condition that must become true after the last fault.
    pub fn finally(mut self, text: &str, holds: impl Fn(&S) -> bool + Send + 'static) -> Self {
        self.0.finally.push(condition(text, holds));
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
    /// faults that matter.
    ///
    /// A service that panics violates the condition `panic`.
    ///
    /// # Panics
    ///
    /// Panics if the simulation has no processes or more than 64, or if a thread can't be spawned.
    #[must_use]
    pub fn seeds(self, seeds: Range<u64>) -> Hunt<()> {
        let processes = self.0.processes;
        search::search(self.0, Box::new(seeds), Arc::new(move |seed| plan::plan(seed, processes)))
    }

    /// Runs the service once under the faults of `plan`. Use it to replay an earlier failure (`found.small.plan`), or
    /// to inject faults of your choice.
    ///
    /// # Panics
    ///
    /// Panics in the same cases as [`seeds`](Self::seeds), and if the plan is for a different number of processes.
    #[must_use]
    pub fn plan(self, plan: Plan<()>) -> Hunt<()> {
        assert_eq!(plan.nodes, self.0.processes, "the plan is for another number of processes");
        search::search(
            self.0,
            Box::new(std::iter::once(plan.seed)),
            Arc::new(move |_| plan.clone()),
        )
    }
}

impl<S> Debug for Simulation<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Simulation").field("processes", &self.0.processes).finish_non_exhaustive()
    }
}
