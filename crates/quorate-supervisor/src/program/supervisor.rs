//! The supervisor process. It starts the program, and exits once that and everything below it have exited.

use std::ffi::OsString;
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant};
use quorate_health::internal::descendants;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpid, kill_process};

use super::guard::Guard;
use super::messages::{Channel, Instruction, ProgramOrder, Report};
use super::simple_command::with_exec;
use super::spec::{ProgramSpec, shell};
use super::stop_command::StopCommand;
use super::stop_sequence::{Step, StopSequence};
use crate::locked_command::{adopt_orphans, pid};
use crate::process_groups::parent;
use crate::reaper::reap_children;
use crate::signals::Signals;

/// Runs this process as a supervisor; `None` if `arguments` aren't those of one.
pub fn supervise_program(arguments: &[OsString]) -> Option<io::Result<()>> {
    let spec = ProgramSpec::received(arguments)?;
    Some(Supervisor::new(spec).and_then(Supervisor::run))
}

struct Supervisor {
    spec: ProgramSpec,
    channel: Channel,
    signals: Signals,
    guard: Guard,
    order: ProgramOrder,
    /// When the role is lost; `None` before the first instruction.
    until: Option<Instant>,
    /// The process of the command, until it exits.
    command: Option<Pid>,
    has_crashed: bool,
    stop_command: StopCommand,
    /// The processes that have had their SIGTERM. A second one could interrupt their cleanup.
    terminated: Vec<Pid>,
    has_terminated_all: bool,
    reported: Vec<Report>,
}

impl Supervisor {
    fn new(spec: ProgramSpec) -> io::Result<Self> {
        let socket = || io::stdin().as_fd().try_clone_to_owned();
        let signals = Signals::new(&[Signal::TERM])?;
        let guard = Guard::start(spec.lease / 6, socket()?)?;
        adopt_orphans()?;
        Ok(Self {
            spec,
            channel: Channel::new(socket()?.into())?,
            signals,
            guard,
            order: ProgramOrder::Run,
            until: None,
            command: None,
            has_crashed: false,
            stop_command: StopCommand::Absent,
            terminated: Vec::new(),
            has_terminated_all: false,
            reported: Vec::new(),
        })
    }

    fn run(mut self) -> io::Result<()> {
        while self.listen() == ProgramOrder::Run && self.until.is_none() {
            pause();
        }
        if self.order == ProgramOrder::Run {
            self.run_command()?;
        }
        self.stop();
        let is_clean = !matches!(self.stop_command, StopCommand::Failed { .. });
        self.report(Report::Ended { is_clean });
        self.guard.dismiss();
        Ok(())
    }

    /// Returns when the program has exited or must stop.
    fn run_command(&mut self) -> io::Result<()> {
        let Some(command) = &self.spec.command else { return Ok(()) };
        let command = self.spawn(shell(&with_exec(command)))?;
        self.command = Some(command);
        while self.listen() == ProgramOrder::Run {
            let mut exit_code = None;
            reap_children(|child, code| {
                if child == command {
                    exit_code = Some(code);
                }
            });
            if let Some(code) = exit_code {
                self.command = None;
                self.has_crashed = true;
                self.order = ProgramOrder::Abort;
                self.report(Report::Exited(code));
                break;
            }
            pause();
        }
        Ok(())
    }

    /// Takes the instructions and signals that have arrived, and returns the most urgent order so far.
    fn listen(&mut self) -> ProgramOrder {
        while let Some(Instruction { order, until_nanos }) = self.channel.receive() {
            self.order = self.order.max(order);
            self.until = Some(Instant::from_nanos(until_nanos));
        }
        if self.channel.is_closed() || self.until.is_some_and(|until| until <= BootClock.now()) {
            self.order = ProgramOrder::Abort;
        }
        // Only a service manager sends SIGTERM, and it sends that to every process of the service.
        if self.signals.arrived().any(|received| received.signal == Signal::TERM) {
            self.order = self.order.max(ProgramOrder::Stop);
            self.terminated = self.processes();
        }
        self.order
    }

    /// Carries out the stop sequence, until no process is left.
    fn stop(&mut self) {
        let ProgramSpec { stop_timeout, lease, .. } = self.spec;
        let mut sequence = StopSequence::new(BootClock.now(), stop_timeout, lease);
        // A stopped process acts on a signal only when it resumes.
        self.signal(self.processes(), Signal::CONT);
        self.start_stop_command();
        loop {
            let has_processes = self.reap();
            let order = self.listen();
            let now = BootClock.now();
            let retries = self.retries_stop_command() && !sequence.has_timed_out(now);
            if !has_processes && !retries {
                return;
            }
            if order == ProgramOrder::Abort {
                sequence.hurry(self.until.map_or(now, |until| until.min(now)));
            }
            match self.stop_command {
                StopCommand::Running(_) if sequence.has_timed_out(now) => {
                    self.report_stop_failure(Report::StopTimedOut);
                    self.signal(self.stop_command.processes(), Signal::KILL);
                }
                StopCommand::Running(_) => {}
                failed if retries && failed.is_retry_due(now) => self.start_stop_command(),
                _ if self.has_crashed => sequence.skip_first_step(now),
                _ => {}
            }
            self.take(sequence.step(now));
            pause();
        }
    }

    /// After a failed stop command, a container may still be serving, so the next primary should wait. If no program was
    /// running, the command has more likely found nothing to stop.
    const fn retries_stop_command(&self) -> bool {
        let was_running = self.spec.command.is_some() && !self.has_crashed;
        was_running && matches!(self.stop_command, StopCommand::Failed { .. })
    }

    fn take(&mut self, step: Step) {
        let mut processes = self.processes();
        if processes.is_empty() {
            return;
        }
        match step {
            Step::Ask => {
                let is_asked = match self.stop_command {
                    StopCommand::Absent | StopCommand::Failed { .. } => false,
                    StopCommand::Running(_) => true,
                    StopCommand::Succeeded => self.command.is_some(),
                };
                // A server stops its own workers, so they get SIGTERM only as orphans.
                processes.retain(|process| !is_asked && is_child(*process));
                self.terminate(processes);
            }
            Step::TerminateAll => {
                if !self.has_crashed {
                    self.report(Report::Overdue);
                }
                // A process that starts later may be the cleanup that this SIGTERM asks for.
                if self.has_terminated_all {
                    processes.retain(|process| is_child(*process));
                }
                self.has_terminated_all = true;
                self.terminate(processes);
            }
            Step::Kill => {
                self.report(Report::Killed);
                self.signal(processes, Signal::KILL);
            }
        }
    }

    fn start_stop_command(&mut self) {
        let Some(command) = &self.spec.stop_command else { return };
        let mut command = shell(command);
        command.envs(self.command.map(|process| ("QUORATE_COMMAND_PID", process.to_string())));
        match self.spawn(command) {
            Ok(process) => self.stop_command = StopCommand::Running(process),
            Err(_) => self.stop_command_exited(CANNOT_RUN),
        }
    }

    fn spawn(&self, mut command: Command) -> io::Result<Pid> {
        let child = command.process_group(self.guard.group().as_raw_pid()).spawn()?;
        Ok(Pid::from_child(&child))
    }

    /// Notes the exits of the two commands, and returns whether any process is left.
    fn reap(&mut self) -> bool {
        reap_children(|child, code| {
            self.command.take_if(|command| *command == child);
            if self.stop_command == StopCommand::Running(child) {
                self.stop_command_exited(code);
            }
        })
    }

    fn stop_command_exited(&mut self, code: i32) {
        if code == 0 {
            self.stop_command = StopCommand::Succeeded;
            return;
        }
        self.stop_command = StopCommand::Failed { at: BootClock.now() };
        self.report_stop_failure(Report::StopFailed(code));
    }

    /// Only the first failure tells the cause: a killed command exits with an error, and the deadline can cut a retry short.
    fn report_stop_failure(&mut self, failure: Report) {
        let is_failure =
            |report: &Report| matches!(report, Report::StopFailed(_) | Report::StopTimedOut);
        if !self.reported.iter().any(is_failure) {
            self.report(failure);
        }
    }

    /// The command and everything that it has started. Some systems show only the command.
    fn processes(&self) -> Vec<Pid> {
        let mut all: Vec<Pid> =
            descendants(std::process::id()).into_iter().filter_map(pid).collect();
        all.extend(self.command.filter(|command| !all.contains(command)));
        let of_stop_command = self.stop_command.processes();
        all.retain(|process| !of_stop_command.contains(process));
        all
    }

    fn terminate(&mut self, mut processes: Vec<Pid>) {
        processes.retain(|process| !self.terminated.contains(process));
        self.terminated.extend(&processes);
        self.signal(processes, Signal::TERM);
    }

    fn signal(&mut self, processes: Vec<Pid>, signal: Signal) {
        for process in processes {
            // Any other error means that the process has just exited.
            if kill_process(process, signal) == Err(Errno::PERM) {
                self.report(Report::Denied);
            }
        }
    }

    /// Sends each report once.
    fn report(&mut self, report: Report) {
        if !self.reported.contains(&report) {
            self.reported.push(report);
            self.channel.send(&report);
        }
    }
}

/// Whether `process` is the command or an orphan, which the supervisor adopts.
fn is_child(process: Pid) -> bool {
    parent(process) == Some(getpid())
}

#[expect(
    clippy::disallowed_methods,
    reason = "the deadline must be polled, because timers stop while the machine sleeps"
)]
fn pause() {
    std::thread::sleep(Duration::from_millis(10));
}

/// The exit code with which a shell reports that.
const CANNOT_RUN: i32 = 126;
