//! [`Processes`]: a running `failover.command`, and the two processes that end it if `quorated` can't.

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{ExitCode, ExitStatus, Stdio};

use quorate_core::Instant;
use quorate_supervisor::internal::{KILL, Kind, LockDeadline, LockedCommand, own_launcher, pid};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::process::{Child, Command};

/// Runs this process as the supervisor, if it was started as one.
pub(crate) fn run_supervisor() -> Option<ExitCode> {
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    // It exits with the code of the command, so it returns only after an error.
    if let Err(error) = LockedCommand::from_arguments(&arguments)?.run(Kind::Server) {
        let _ = writeln!(io::stderr(), "cannot run failover.command: {error}");
    }
    Some(ExitCode::FAILURE)
}

/// The command and everything that it starts. They are killed on drop.
pub(super) struct Processes {
    /// Kills them at the deadline, even if `quorated` is frozen.
    supervisor: Child,
    status: Option<ExitStatus>,
    deadline: LockDeadline,
    /// Leads their process group, and kills it when `quorated` dies. The supervisor has the same executable as
    /// `quorated`, so one `kill` may hit both.
    guard: Child,
}

impl Processes {
    /// Starts a shell command that must end before `until`. The calling thread must outlive it.
    pub(super) fn start(command: &str, token: &str, until: Instant) -> io::Result<Self> {
        let mut guard = Command::new("/bin/sh");
        guard.args(["-c", "trap '' HUP INT TERM; read -r _; kill -KILL 0"]);
        let guard = guard.stdin(Stdio::piped()).process_group(0).spawn()?;
        let group = Pid::as_raw(id_of(&guard));

        let (mut deadline, reader) = LockDeadline::new()?;
        deadline.set(until);
        let shell = ["/bin/sh", "-c", command].map(str::to_owned);
        let mut supervisor =
            LockedCommand::process(&own_launcher(), &shell, token, group, &reader)?;
        // Only `quorated` reports to systemd.
        supervisor.env_remove("NOTIFY_SOCKET").stdin(Stdio::null()).process_group(0);
        let supervisor = Command::from(supervisor).spawn()?;
        Ok(Self { supervisor, status: None, deadline, guard })
    }

    pub(super) fn extend(&mut self, until: Instant) {
        self.deadline.set(until);
    }

    pub(super) fn have_exited(&mut self) -> io::Result<bool> {
        self.status = self.supervisor.try_wait()?;
        Ok(self.status.is_some())
    }

    /// The exit code of the command, as a shell reports it.
    pub(super) fn exit_code(&self) -> Option<i32> {
        self.status?.code()
    }

    pub(super) fn terminate(&self) {
        self.tell_supervisor(Signal::TERM);
    }

    pub(super) fn kill(&self) {
        self.tell_supervisor(KILL);
        if let Some(group) = id_of(&self.guard) {
            // An error means that the processes have exited.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }

    /// Stopped processes resume, so that they act on the signal.
    fn tell_supervisor(&self, signal: Signal) {
        if let Some(supervisor) = id_of(&self.supervisor) {
            // An error means that it has just exited.
            let _ = kill_process(supervisor, signal);
            let _ = kill_process(supervisor, Signal::CONT);
        }
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        self.kill();
    }
}

/// `None` once the child has been waited for, because another process may get its ID.
fn id_of(child: &Child) -> Option<Pid> {
    pid(child.id()?)
}
