//! The supervisor process. It starts the program, and exits once that and everything below it have exited.

use std::ffi::OsString;
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::process::CommandExt as _;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant};
use quorate_health::internal::descendants;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpid, kill_process};

use super::guard::Guard;
use super::messages::{Channel, Instruction, Order, Report};
use super::spec::{ProgramSpec, shell};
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
    order: Order,
    /// When the role is lost; `None` before the first instruction.
    until: Option<Instant>,
    /// The process of the command, until it exits.
    command: Option<Pid>,
    has_crashed: bool,
    stop_command: StopCommand,
    /// The processes that have had their SIGTERM. A second one could interrupt their cleanup.
    terminated: Vec<Pid>,
    reported: Vec<Report>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum StopCommand {
    /// There is none, or it has not begun, or it has failed.
    NoHelp,
    Running {
        process: Pid,
        began: Instant,
    },
    Succeeded,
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
            order: Order::Run,
            until: None,
            command: None,
            has_crashed: false,
            stop_command: StopCommand::NoHelp,
            terminated: Vec::new(),
            reported: Vec::new(),
        })
    }

    fn run(mut self) -> io::Result<()> {
        while self.listen() == Order::Run && self.until.is_none() {
            pause();
        }
        if self.order == Order::Run {
            self.run_command()?;
        }
        self.stop();
        self.report(Report::Ended);
        self.guard.dismiss();
        Ok(())
    }

    /// Returns when the program has exited or must stop.
    fn run_command(&mut self) -> io::Result<()> {
        let Some(command) = &self.spec.command else { return Ok(()) };
        let command = self.spawn(command)?;
        self.command = Some(command);
        while self.listen() == Order::Run {
            let mut exit_code = None;
            reap_children(|child, code| {
                if child == command {
                    exit_code = Some(code);
                }
            });
            if let Some(code) = exit_code {
                self.command = None;
                self.has_crashed = true;
                self.order = Order::Abort;
                self.report(Report::Exited(code));
                break;
            }
            pause();
        }
        Ok(())
    }

    /// Takes the instructions and signals that have arrived, and returns the most urgent order so far.
    fn listen(&mut self) -> Order {
        while let Some(Instruction { order, until_nanos }) = self.channel.receive() {
            self.order = self.order.max(order);
            self.until = Some(Instant::from_nanos(until_nanos));
        }
        if self.channel.is_closed() || self.until.is_some_and(|until| until <= BootClock.now()) {
            self.order = Order::Abort;
        }
        // Only a service manager sends SIGTERM, and it sends that to every process of the service.
        if self.signals.arrived().any(|received| received.signal == Signal::TERM) {
            self.order = self.order.max(Order::Stop);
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
        while self.reap() {
            let order = self.listen();
            let now = BootClock.now();
            if order == Order::Abort {
                sequence.hurry(self.until.map_or(now, |until| until.min(now)));
            }
            if let StopCommand::Running { began, .. } = self.stop_command {
                if now >= sequence.stop_command_deadline(began) {
                    self.report(Report::StopTimedOut);
                    self.signal(self.stop_command_processes(), Signal::KILL);
                }
            } else if self.has_crashed {
                sequence.skip_first_step(now);
            }
            self.take(sequence.step(now));
            pause();
        }
    }

    fn take(&mut self, step: Step) {
        let mut processes = self.processes();
        if processes.is_empty() {
            return;
        }
        match step {
            Step::Ask => {
                let is_asked = match self.stop_command {
                    StopCommand::NoHelp => false,
                    StopCommand::Running { .. } => true,
                    StopCommand::Succeeded => self.command.is_some(),
                };
                // A server stops its own workers, so they get SIGTERM only as orphans.
                processes.retain(|process| !is_asked && parent(*process) == Some(getpid()));
                self.terminate(processes);
            }
            Step::TerminateAll => {
                if !self.has_crashed {
                    self.report(Report::Overdue);
                }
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
        match self.spawn(command) {
            Ok(process) => {
                self.stop_command = StopCommand::Running { process, began: BootClock.now() }
            }
            Err(_) => self.report(Report::StopFailed(CANNOT_RUN)),
        }
    }

    fn spawn(&self, command: &str) -> io::Result<Pid> {
        let child = shell(command).process_group(self.guard.group().as_raw_pid()).spawn()?;
        Ok(Pid::from_child(&child))
    }

    /// Notes the exits of the two commands, and returns whether any process is left.
    fn reap(&mut self) -> bool {
        let mut stop_code = None;
        let has_children = reap_children(|child, code| {
            self.command.take_if(|command| *command == child);
            if matches!(self.stop_command, StopCommand::Running { process, .. } if process == child)
            {
                stop_code = Some(code);
            }
        });
        match stop_code {
            None => {}
            Some(0) => self.stop_command = StopCommand::Succeeded,
            Some(code) => {
                self.stop_command = StopCommand::NoHelp;
                if !self.reported.contains(&Report::StopTimedOut) {
                    self.report(Report::StopFailed(code));
                }
            }
        }
        has_children
    }

    /// The command and everything that it has started. Some systems show only the command.
    fn processes(&self) -> Vec<Pid> {
        let mut all: Vec<Pid> =
            descendants(std::process::id()).into_iter().filter_map(pid).collect();
        all.extend(self.command.filter(|command| !all.contains(command)));
        let of_stop_command = self.stop_command_processes();
        all.retain(|process| !of_stop_command.contains(process));
        all
    }

    fn stop_command_processes(&self) -> Vec<Pid> {
        let StopCommand::Running { process, .. } = self.stop_command else { return Vec::new() };
        let below = descendants(process.as_raw_pid().unsigned_abs());
        below.into_iter().filter_map(pid).chain([process]).collect()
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

#[expect(
    clippy::disallowed_methods,
    reason = "the deadline must be polled, because timers stop while the machine sleeps"
)]
fn pause() {
    std::thread::sleep(Duration::from_millis(10));
}

/// The exit code with which a shell reports that.
const CANNOT_RUN: i32 = 126;
