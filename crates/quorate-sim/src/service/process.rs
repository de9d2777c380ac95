//! [`Process`]: runs a service in its own runtime, as a [`Program`] of the engine.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::Instant;
use quorate_core::internal::panic_message;
use quorate_sim_engine::internal::shorten;
use quorate_sim_engine::{Boot, Effects, Halt, Input, Program, Seat};
use quorate_tokio::SimulatedHost;
use tokio::task::JoinHandle;

use super::host::Machine;
use super::outside::{Answer, Call, Outbox};
use super::paused_runtime::PausedRuntime;
use super::watchdog::Watch;
use super::{Started, panics};

/// A process from its start to its crash.
#[derive(Debug)]
pub(super) struct Process {
    seat: Seat,
    /// The number of this process on its seat.
    life: u32,
    pub(super) machine: Machine,
    /// The time of its last step.
    pub(super) now: Instant,
    /// The service and its runtime; `None` once it has ended.
    service: Option<(PausedRuntime, JoinHandle<Option<String>>)>,
    pub(super) calls: Arc<dyn Outbox>,
    deadline: Instant,
    end: Option<End>,
    watch: Arc<Watch>,
    /// The first panic in any task.
    pub(super) panic: Option<String>,
}

/// How a service ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum End {
    /// It returned. The process does nothing more.
    Done,
    /// It returned this error. The process restarts.
    Failed(String),
    /// It panicked with this message.
    Panicked(String),
}

/// How often a process checks its timers while a response or a message may arrive. Timers then fire up to 5 ms late,
/// as on a busy machine.
const TICK: Duration = Duration::from_millis(5);

impl Process {
    pub(super) fn start(
        boot: &Boot,
        start: impl FnOnce(&SimulatedHost) -> Started,
        mut machine: Machine,
        watch: Arc<Watch>,
        out: &mut Effects<Call>,
    ) -> std::io::Result<Self> {
        let threads = Arc::clone(&watch);
        let runtime = PausedRuntime::new(boot.now, move || threads.thread_started())?;
        let (service, calls) = {
            let _context = runtime.runtime.enter();
            let host = machine.host.clone();
            let (running, calls) = machine.run(boot.now, || start(&host));
            (tokio::spawn(running), calls)
        };
        let mut process = Self {
            seat: boot.seat,
            life: boot.life,
            machine,
            now: boot.now,
            service: Some((runtime, service)),
            calls,
            deadline: boot.now,
            end: None,
            watch,
            panic: None,
        };
        process.run(boot.now, || {}, out);
        Ok(process)
    }

    /// How the service ended, if it did.
    pub(super) const fn end(&self) -> Option<&End> {
        self.end.as_ref()
    }

    /// Runs the service until all its tasks wait.
    fn run(&mut self, now: Instant, first: impl FnOnce(), out: &mut Effects<Call>) {
        let Some((runtime, service)) = &mut self.service else { return };
        self.watch.step(self.seat);
        self.now = now;
        // Discard any earlier panic, which came from somewhere else.
        panics::take();
        self.machine.run(now, || runtime.run(now, first));
        let panic = panics::take();
        if self.panic.is_none() {
            self.panic.clone_from(&panic);
        }
        if service.is_finished() {
            self.end = Some(match runtime.runtime.block_on(service) {
                Ok(None) => End::Done,
                Ok(Some(why)) => End::Failed(why),
                Err(error) => End::Panicked(
                    panic.unwrap_or_else(|| panic_message(&*error.into_panic()).to_owned()),
                ),
            });
            self.machine.host.end_process();
            let service = self.service.take();
            self.machine.run(now, || drop(service));
            // The destructors of the remaining tasks can panic, too.
            if self.panic.is_none() {
                self.panic = panics::take();
            }
            self.deadline = Instant::FAR;
        } else if self.calls.is_waiting() || self.machine.host.has_sockets() {
            self.deadline = now + TICK;
        } else {
            self.deadline = runtime.next_timer();
        }
        self.machine.pass_on(out);
        for call in self.calls.take() {
            out.reply(u64::from(self.life) << 8 | u64::from(self.seat.0), call);
        }
        if let Some(End::Failed(_)) = self.end {
            // Leads to `write`, which stops the process.
            out.persist();
        }
    }
}

impl Program for Process {
    type Request = Answer;
    type Answer = Call;

    fn input(&mut self, now: Instant, input: Input<'_, Answer>, out: &mut Effects<Call>) {
        match input {
            // Without a waiting task, the answer is for a former process or a dropped future.
            Input::Request { request, .. } if self.calls.is_waiting() => {
                self.run(now, request, out);
            }
            Input::Request { .. } => {}
            input => {
                self.machine.hear(now, input);
                if self.machine.host.has_sockets() {
                    self.run(now, || {}, out);
                }
            }
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Effects<Call>) {
        self.run(now, || {}, out);
    }

    fn deadline(&self) -> Option<Instant> {
        self.service.is_some().then_some(self.deadline)
    }

    fn write(&mut self) -> Result<(), Halt> {
        if let Some(End::Failed(why)) = &self.end {
            return Err(Halt(shorten(why.clone())));
        }
        self.machine.write();
        Ok(())
    }

    fn sync(&mut self) -> Result<(), Halt> {
        self.machine.sync();
        Ok(())
    }

    fn leads(&self) -> bool {
        self.machine.surroundings.active.get() == Some(self.seat)
    }
}
