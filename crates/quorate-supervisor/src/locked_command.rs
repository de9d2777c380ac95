//! The supervisor process of `quoratectl lock`, which runs the command and signals everything that it starts.

use std::ffi::OsString;
use std::io::{self, ErrorKind, PipeReader, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::Once;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant};
use quorate_health::internal::descendants;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpid, getppid, kill_process};

use crate::lock_deadline::at_deadline;
use crate::process_groups::outside;
use crate::reaper::Adopted;
use crate::signals::Signals;

/// Runs a command, and exits when the command and everything that it started have exited.
///
/// This is a separate process in its own group, so that it can stop the command after a SIGKILL or a SIGSTOP
/// to the holder of the lock.
#[derive(Debug)]
pub struct LockedCommand {
    /// The process that holds the lock.
    holder: Pid,
    /// The process group of the command; 0 for that of this process.
    group: i32,
    /// The file descriptor of the pipe that carries the lock's deadline.
    deadline: i32,
    parts: Vec<OsString>,
}

impl LockedCommand {
    /// The first argument of a `LockedCommand`. The three numbers follow.
    const NAME: &str = "locked-command";

    /// `None` if this process wasn't started as a supervisor. `arguments` are those after the launcher.
    pub fn from_arguments(arguments: &[OsString]) -> Option<Self> {
        let mut arguments = arguments.iter();
        if arguments.next()? != Self::NAME {
            return None;
        }
        let mut number = || arguments.next()?.to_str()?.parse().ok();
        let holder = Pid::from_raw(number()?)?;
        let group = number()?;
        let deadline = number()?;
        let parts = (0..).map_while(|index| std::env::var_os(variable(index))).collect();
        Some(Self { holder, group, deadline, parts })
    }

    /// Runs this program again with the command line `launcher`, as a `LockedCommand` of this process. SIGTERM asks its
    /// processes to stop, and [`KILL`] kills them.
    ///
    /// Its arguments do not contain the command. Otherwise `pkill -9 -f COMMAND` would end it, too, and leave
    /// the processes that the command has started.
    pub fn process(
        launcher: &[OsString],
        command: &[String],
        token: &str,
        group: i32,
        deadline: &PipeReader,
    ) -> io::Result<Command> {
        let [program, arguments @ ..] = launcher else {
            return Err(io::Error::new(ErrorKind::NotFound, "the path of this program is unknown"));
        };
        let mut process = Command::new(program);
        process.args(arguments);
        let holder = std::process::id().to_string();
        process.args([Self::NAME, &holder, &group.to_string(), &deadline.as_raw_fd().to_string()]);
        process.env("QUORATE_LOCK_TOKEN", token);
        process.envs(command.iter().enumerate().map(|(index, part)| (variable(index), part)));
        Ok(process)
    }

    /// A command that can't start is an [`ErrorKind::InvalidInput`].
    pub fn run(&self) -> io::Result<()> {
        // SIGTERM comes from the holder, even if its parent ignores it.
        let others = [KILL, Signal::CHILD, Signal::TERM, Signal::CONT];
        let mut signals = Signals::new(&others)?;
        adopt_orphans()?;
        end_with_parent()?;
        let own = getpid();
        let kill = move || kill_process(own, KILL).unwrap_or_default();
        at_deadline(self.deadline, kill)?;
        if getppid() != Some(self.holder) {
            return Err(io::Error::other("the process that holds the lock has exited"));
        }
        let command = self.start()?;
        self.supervise(command, &mut signals);
        Ok(())
    }

    /// Passes signals on to the command, and exits with its code once all of its processes have exited.
    fn supervise(&self, command: Pid, signals: &mut Signals) {
        let mut adopted = Adopted::new(command);
        let mut is_killed = false;
        let mut has_stopped_background = false;
        // When a process other than the holder first sent SIGTERM.
        let mut other_term_at = None::<Instant>;
        for received in signals.each() {
            let is_from_holder = received.sender == Some(self.holder);
            match received.signal {
                KILL => {
                    is_killed = true;
                    signal_all(command, Signal::KILL);
                }
                // A service manager sends SIGTERM to every process of a service. The command has received it too, and
                // a second one could interrupt its cleanup.
                Signal::TERM if !is_from_holder => {
                    other_term_at.get_or_insert_with(|| BootClock.now());
                }
                Signal::TERM
                    if other_term_at
                        .is_some_and(|at| BootClock.now().since(at) < SAME_SIGNAL_WITHIN) => {}
                Signal::TERM => signal_all(command, Signal::TERM),
                // A stopped process acts on a signal only when it resumes.
                Signal::CONT => signal_all(command, Signal::CONT),
                Signal::CHILD => {
                    adopted.reap();
                    match adopted.code {
                        Some(code) if !adopted.is_running => std::process::exit(code),
                        // Their orphans have become children of this process.
                        _ if is_killed => signal_all(command, Signal::KILL),
                        // The command has left the others in the background.
                        Some(_) if !has_stopped_background => {
                            has_stopped_background = true;
                            signal_all(command, Signal::TERM);
                            signal_all(command, Signal::CONT);
                        }
                        _ => {}
                    }
                }
                typed if is_from_holder => self.pass_on(command, typed),
                // The holder of the lock gets it, too.
                _ => {}
            }
        }
    }

    fn start(&self) -> io::Result<Pid> {
        let [program, arguments @ ..] = &self.parts[..] else {
            return Err(io::Error::new(ErrorKind::InvalidInput, "no command"));
        };
        let mut command = Command::new(program);
        command.args(arguments);
        if self.group > 0 {
            command.process_group(self.group);
        }
        for index in 0..self.parts.len() {
            command.env_remove(variable(index));
        }
        let started = command.spawn().map_err(|error| {
            io::Error::new(
                ErrorKind::InvalidInput,
                format!("cannot start {}: {error}", program.display()),
            )
        })?;
        Ok(Pid::from_child(&started))
    }

    /// Sends a signal that was typed in the terminal to the processes that the terminal does not reach, because they
    /// have their own group, as under `timeout`.
    fn pass_on(&self, command: Pid, signal: Signal) {
        for process in outside(processes(command), self.holder) {
            // An error means that the process has just exited, or belongs to `sudo`, which passes signals on.
            let _ = kill_process(process, signal);
        }
    }
}

/// The variable with one part of the command.
fn variable(index: usize) -> String {
    format!("QUORATE_LOCKED_COMMAND_{index}")
}

/// Sends `signal` to everything that the command has started.
fn signal_all(command: Pid, signal: Signal) {
    let mut first_denied = None;
    for process in processes(command) {
        // Any other error means that the process has just exited.
        if kill_process(process, signal) == Err(Errno::PERM) {
            first_denied.get_or_insert(process);
        }
    }
    if let Some(process) = first_denied {
        static WARNED: Once = Once::new();
        let text = format!(
            "quoratectl: cannot stop process {}, which runs as another user: use `sudo quoratectl lock ..` in place \
             of `quoratectl lock .. sudo ..`",
            process.as_raw_pid()
        );
        // In a thread of its own, because standard error may be a pipe that nobody reads.
        WARNED.call_once(|| drop(std::thread::spawn(move || writeln!(io::stderr(), "{text}"))));
    }
}

/// The command and everything that it has started. Some systems show only the command.
fn processes(command: Pid) -> Vec<Pid> {
    let ids = descendants(std::process::id()).into_iter().filter_map(pid);
    let found: Vec<Pid> = ids.collect();
    if found.is_empty() { vec![command] } else { found }
}

/// `None` if no process can have this ID.
pub fn pid(id: u32) -> Option<Pid> {
    Pid::from_raw(id.try_into().ok()?)
}

/// Within this time a signal to both processes of `quoratectl lock` is the same one. The holder may wait for
/// a response before it passes its signal on.
const SAME_SIGNAL_WITHIN: Duration = Duration::from_secs(6);

/// Tells a [`LockedCommand`] to kill its processes. The system sends it, too, when the holder of the lock dies.
pub const KILL: Signal = Signal::USR1;

/// Makes this process the parent of all orphans below it.
pub fn adopt_orphans() -> io::Result<()> {
    Ok(rustix::process::set_child_subreaper(Some(getpid()))?)
}

fn end_with_parent() -> io::Result<()> {
    Ok(rustix::process::set_parent_process_death_signal(Some(KILL))?)
}
