//! [`Program`]: how `quorated` starts and steers a supervisor.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command};

use quorate_core::Instant;
use rustix::process::{Pid, Signal, kill_process};

use super::messages::{Channel, Instruction, ProgramOrder, Report};
use super::spec::ProgramSpec;
use crate::launcher::own_launcher;

/// A running supervisor. If this is dropped, it stops its program as after the loss of the role.
#[derive(Debug)]
pub struct Program {
    supervisor: Child,
    channel: Channel,
}

impl Program {
    /// Starts a supervisor, which starts the program at the first call of [`tell`](Self::tell). `prepare` sets the
    /// environment.
    pub fn start(spec: &ProgramSpec, prepare: impl FnOnce(&mut Command)) -> io::Result<Self> {
        let launcher = own_launcher();
        let path = launcher
            .first()
            .ok_or_else(|| io::Error::other("the path of this program is unknown"))?;
        let (ours, theirs) = UnixStream::pair()?;
        let mut supervisor = Command::new(path);
        prepare(&mut supervisor);
        spec.pass_to(&mut supervisor);
        // A signal to the group of this process must spare the supervisor.
        supervisor.stdin(OwnedFd::from(theirs)).process_group(0);
        Ok(Self { channel: Channel::new(ours)?, supervisor: supervisor.spawn()? })
    }

    /// Gives an order. At `until` the supervisor stops the program in any case.
    pub fn tell(&mut self, order: ProgramOrder, until: Instant) {
        self.channel.send(&Instruction { order, until_nanos: until.as_nanos() });
        if order > ProgramOrder::Run {
            self.resume_supervisor();
        }
    }

    /// The next report that has arrived.
    pub fn report(&mut self) -> Option<Report> {
        self.channel.receive()
    }

    /// Whether the supervisor and its guard have exited, and all reports were taken.
    pub fn has_ended(&mut self) -> io::Result<bool> {
        Ok(self.channel.is_closed() && self.supervisor.try_wait()?.is_some())
    }

    /// Somebody may have sent it SIGSTOP.
    fn resume_supervisor(&mut self) {
        // Once it has been waited for, another process may have its ID.
        if matches!(self.supervisor.try_wait(), Ok(None)) {
            // An error means that it has just exited.
            let _ = kill_process(Pid::from_child(&self.supervisor), Signal::CONT);
        }
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        self.resume_supervisor();
    }
}
