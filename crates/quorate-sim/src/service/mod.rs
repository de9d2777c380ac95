//! Simulates a service that is written for tokio: several processes with their nodes of quorate, and the
//! outside world, such as a bank or a database.
//!
//! Each process runs the same code that `main` runs, in a runtime of its own. Processes crash, pause, are cut
//! off from one another and wait for slow answers, as a seed decides. Your conditions are checked after every
//! change of the outside world.
//!
//! # Example
//!
//! A process pays a salary and then records the payment. If it crashes in between, it pays again:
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
//! The bank can prevent this: it pays only if it has not recorded the payment, in one call.
//!
//! [`Me::node`] starts the node of a process. `docs/guides/testing.md` begins with such a service.
//!
//! # What is simulated
//!
//! - **Calls of the outside world** take time in both directions: see [`Outside::call`].
//! - **Nodes** run as in your program, with locks, jobs, watches and failover, and so do remote clients
//!   ([`Me::seeds`]). Only the sockets and the disk below them are replaced. The processes of a run are the
//!   first members of one cluster.
//! - **Crashes** end a process at any moment. It starts again with nothing in its memory. If the machine lost
//!   power, its node loses the writes that were not synced. A service that returns an error starts again after
//!   one second, as under a supervisor.
//! - **Pauses** stop a process, but not the time. Clocks run up to 5 % too fast or too slow.
//! - **Cuts** keep nodes from reaching one another. A process that is cut off still reaches the outside world.
//! - **Stops**: a process gets the signal that [`Node::run_until_signal`](quorate::Node::run_until_signal) waits
//!   for, and 200 ms to end.
//! - **At the end** all faults stop in a majority of the processes. The others may stay down. Then the
//!   conditions of [`Simulation::finally`] must become true within 30 s.
//!
//! # Repeatable runs
//!
//! A run depends on its seed only, as long as the service depends on nothing else. Each failing
//! seed runs twice. If the runs differ, the report says so. Usual causes: the order of a `HashMap`,
//! `select!` without `biased`, `std::time` in place of `tokio::time`, and random numbers without
//! [`Me::seed`].
//!
//! Runs are five times as fast with `[profile.dev.package.tokio] opt-level = 2` in your `Cargo.toml`.
//!
//! # Not here
//!
//! Threads (`spawn_blocking`, `tokio::fs`), sockets and files of the service itself, and TLS. The outside world
//! takes their place.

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

/// Prepares the simulation of a service with 1 to 64 `processes`. `outside` creates the outside
/// world. Each process calls `run` when it starts, as `main` does.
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
    };
    Simulation(test, PhantomData)
}

/// A simulation of a service, with its conditions: see [`service()`].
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
}

/// The outside world.
trait Observed: Any + Debug {}
impl<S: Any + Debug> Observed for S {}

/// Starts the service of a process.
type Start = Box<dyn Fn(&Boot) -> (Running, Arc<dyn Outbox>) + Send>;
type Running = Pin<Box<dyn Future<Output = Option<String>> + Send>>;
/// A condition and its text.
type Condition = (String, Box<dyn Fn(&dyn Any) -> bool + Send>);

fn condition<S: 'static>(text: &str, holds: impl Fn(&S) -> bool + Send + 'static) -> Condition {
    (text.to_owned(), Box::new(move |outside| outside.downcast_ref().is_some_and(&holds)))
}

impl<S: Debug + 'static> Simulation<S> {
    /// Adds a condition that must hold after every change of the outside world. Its text appears in
    /// the report.
    pub fn always(mut self, text: &str, holds: impl Fn(&S) -> bool + Send + 'static) -> Self {
        self.0.always.push(condition(text, holds));
        self
    }

    /// Adds a condition that must become true after the last fault.
    pub fn finally(mut self, text: &str, holds: impl Fn(&S) -> bool + Send + 'static) -> Self {
        self.0.finally.push(condition(text, holds));
        self
    }

    /// Limits the runs that are spent on minimising a failure; the default is 1,000. Minimising takes most of the
    /// time, so a test that only expects to find a failure is much faster with 0.
    pub const fn minimise_runs(mut self, runs: u64) -> Self {
        self.0.minimise_runs = runs;
        self
    }

    /// Runs the service once for each seed, until a condition is violated. Then reduces that run
    /// to the faults that matter.
    ///
    /// A service that panics violates the condition `panic`.
    ///
    /// # Panics
    ///
    /// If the simulation has no process or more than 64, or if no thread can be started.
    #[must_use]
    pub fn seeds(self, seeds: Range<u64>) -> Hunt<()> {
        let processes = self.0.processes;
        search::search(self.0, Box::new(seeds), Arc::new(move |seed| plan::plan(seed, processes)))
    }

    /// Runs the service once under the faults of `plan`: those of an earlier failure (`found.small.plan`), or
    /// faults that you have chosen.
    ///
    /// # Panics
    ///
    /// As [`seeds`](Self::seeds), and if the plan is for another number of processes.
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
