//! Reaps a command and the orphans that it leaves behind.

use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, kill_process, wait};

/// A command and its orphans, which become children of this process.
#[derive(Debug)]
pub struct Adopted {
    command: Pid,
    /// The exit code of the command, as a shell reports it.
    pub code: Option<i32>,
    /// Whether any of the command's processes is still running.
    pub is_running: bool,
}

impl Adopted {
    /// `command` is a running child of this process.
    pub const fn new(command: Pid) -> Self {
        Self { command, code: None, is_running: true }
    }

    /// Waits for all children that have exited. This process must have no other children.
    pub fn reap(&mut self) {
        self.is_running = reap_children(|child, code| {
            if child == self.command {
                self.code = Some(code);
            }
        });
    }
}

/// Calls `exited` for each child that has exited, with its exit code as a shell reports it. Returns whether others remain.
pub(crate) fn reap_children(mut exited: impl FnMut(Pid, i32)) -> bool {
    loop {
        match wait(WaitOptions::NOHANG | WaitOptions::UNTRACED) {
            // Ctrl-Z must not stop it: it would later resume without its lock or its lease.
            Ok(Some((stopped, status))) if status.stopped() => {
                if status.stopping_signal() == Some(Signal::TSTP.as_raw()) {
                    // An error means that it has just exited.
                    let _ = kill_process(stopped, Signal::CONT);
                }
            }
            Ok(Some((child, status))) => exited(child, code(status)),
            Ok(None) => return true,
            Err(_) => return false,
        }
    }
}

fn code(status: WaitStatus) -> i32 {
    let signal = status.terminating_signal().unwrap_or(0);
    status.exit_status().unwrap_or(128 + signal)
}
