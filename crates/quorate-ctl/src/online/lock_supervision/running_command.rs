//! The running command of `quoratectl lock`, as the holder of the lock sees it.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::Child;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use quorate_core::Instant;
use quorate_health::internal::descendants;
use quorate_supervisor::internal::{
    LockDeadline, LockedCommand, adopt_orphans, in_foreground, pid,
};
use rustix::io::retry_on_intr;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, WaitOptions, kill_process, waitid, waitpid,
};

use super::pause;

pub(super) struct RunningCommand {
    /// The process of the [`LockedCommand`].
    supervisor: Child,
    /// The children that this process had before. `exec quoratectl` inherits those of a shell.
    others: Vec<u32>,
    /// Whether the command gets the signals typed in the terminal, as this process does.
    pub(super) gets_keys: bool,
    deadline: LockDeadline,
    /// Gets one message, when the supervisor has exited.
    exited: mpsc::Receiver<()>,
}

impl RunningCommand {
    /// Starts a command that must end before `until`.
    pub(super) fn start(
        launcher: &[OsString],
        command: &[String],
        token: &str,
        until: Instant,
    ) -> io::Result<Self> {
        let others = descendants(std::process::id());
        adopt_orphans()?;
        let (mut deadline, reader) = LockDeadline::new()?;
        deadline.set(until);
        let group = in_foreground();
        let mut supervisor =
            LockedCommand::process(launcher, command, token, group.unwrap_or(0), &reader)?;
        if group != Some(0) {
            // A SIGKILL to the group of this process, as `timeout -k` sends it, must spare the supervisor.
            supervisor.process_group(0);
        }
        let supervisor = supervisor.spawn()?;
        let exited = notice_exit(Pid::from_child(&supervisor));
        Ok(Self { supervisor, others, gets_keys: group.is_some(), deadline, exited })
    }

    /// Waits for `time`, unless the supervisor exits meanwhile.
    pub(super) fn pause(&self, time: Duration) {
        if self.exited.recv_timeout(time) == Err(RecvTimeoutError::Disconnected) {
            pause(time);
        }
    }

    /// The command must end before `until`.
    pub(super) fn extend(&mut self, until: Instant) {
        self.deadline.set(until);
    }

    /// The exit code, as a shell reports it, once the command and everything that it started have exited.
    pub(super) fn code(&mut self) -> io::Result<Option<i32>> {
        let Some(status) = self.supervisor.try_wait()? else { return Ok(None) };
        // Otherwise the supervisor has waited for all processes.
        if let Some(signal) = status.signal() {
            return Ok(self.kill_orphans().then_some(128 + signal));
        }
        Ok(status.code())
    }

    /// Kills the processes that the dead supervisor has left to this process. Returns whether all have exited.
    fn kill_orphans(&self) -> bool {
        let found = descendants(std::process::id());
        let below = self.others.iter().flat_map(|other| descendants(*other));
        let others: Vec<u32> = self.others.iter().copied().chain(below).collect();
        let left: Vec<Pid> =
            found.into_iter().filter(|process| !others.contains(process)).filter_map(pid).collect();
        for process in &left {
            // An error means that the process has just exited.
            let _ = kill_process(*process, Signal::KILL);
            // An error means that it is not a child of this process yet.
            let _ = waitpid(Some(*process), WaitOptions::NOHANG);
        }
        left.is_empty()
    }

    /// Sends a signal to the supervisor. Stopped processes resume.
    pub(super) fn tell(&mut self, signal: Signal) {
        // Only a process that has not been waited for keeps its id.
        if matches!(self.supervisor.try_wait(), Ok(None)) {
            // An error means that the supervisor has just exited.
            let _ = kill_process(Pid::from_child(&self.supervisor), signal);
            let _ = kill_process(Pid::from_child(&self.supervisor), Signal::CONT);
        }
    }
}

/// It leaves the exit code to be collected. Without the thread, the polls still notice the exit.
fn notice_exit(child: Pid) -> mpsc::Receiver<()> {
    let (sender, exited) = mpsc::channel();
    let _ = thread::Builder::new().spawn(move || {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        // An error means that it has been collected already.
        let _ = retry_on_intr(|| waitid(WaitId::Pid(child), options));
        sender.send(())
    });
    exited
}
