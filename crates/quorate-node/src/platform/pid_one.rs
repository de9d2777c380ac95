//! `quorated` as process 1 of a container.
//!
//! Process 1 is the parent of all orphans in the container, such as those that a health check leaves behind. It must
//! wait for their end. Otherwise they fill the process table. The node cannot do that itself: it might take the
//! exit status of a command that it waits for. So process 1 only reaps, and the node is its child.

use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

use quorate_tokio::StopSignals;
use rustix::process::{Pid, Signal, kill_process};
use tokio::signal::unix::{SignalKind, signal};

use super::reaper::Adopted;
use crate::exit::Exit;

/// Runs the node as a child if this is process 1. Returns its exit code.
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
    // A group of its own: Ctrl-C in a terminal would reach the node twice, which hurries its stop.
    let node = node.args(std::env::args_os().skip(1)).process_group(0).spawn()?;
    let node = Pid::from_child(&node);
    let mut adopted = Adopted::new(node);
    loop {
        tokio::select! {
            biased;
            _ = ended.recv() => adopted.reap(),
            // An error means that the node has just ended.
            () = stops.next() => drop(kill_process(node, Signal::TERM)),
        }
        // The end of process 1 ends all other processes of the container.
        if let Some(code) = adopted.code {
            return Ok(code);
        }
    }
}
