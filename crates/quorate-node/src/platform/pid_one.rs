//! `quorated` as PID 1 of a container.
//!
//! PID 1 is the parent of all orphans in the container, such as those that a health check leaves behind. It must reap
//! them, or they fill the process table. The node cannot do that itself, because it might take the exit status of a
//! command that it is waiting for. So PID 1 only reaps, and runs the node as its child.

use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

use quorate_supervisor::internal::Adopted;
use quorate_tokio::StopSignals;
use rustix::process::{Pid, Signal, kill_process};
use tokio::signal::unix::{SignalKind, signal};

use crate::exit::Exit;

/// Runs the node as a child if this process is PID 1. Returns its exit code.
pub(crate) fn run() -> Option<ExitCode> {
    if std::process::id() != 1 {
        return None;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build();
    let code = runtime.and_then(|runtime| runtime.block_on(run_child())).unwrap_or_else(|error| {
        let _ = writeln!(io::stderr(), "quorated cannot start its child: {error}");
        Exit::Internal as i32
    });
    Some(u8::try_from(code).unwrap_or(u8::MAX).into())
}

async fn run_child() -> io::Result<i32> {
    let mut stops = StopSignals::new()?;
    let mut ended = signal(SignalKind::child())?;
    let mut node = Command::new(std::env::current_exe()?);
    // The node gets its own group. Otherwise Ctrl-C would reach it twice, which cuts its shutdown short.
    let node = node.args(std::env::args_os().skip(1)).process_group(0).spawn()?;
    let node = Pid::from_child(&node);
    let mut adopted = Adopted::new(node);
    loop {
        tokio::select! {
            biased;
            _ = ended.recv() => adopted.reap(),
            // An error means that the node has just exited.
            () = stops.next() => drop(kill_process(node, Signal::TERM)),
        }
        // When PID 1 exits, all other processes in the container are killed.
        if let Some(code) = adopted.code {
            return Ok(code);
        }
    }
}
