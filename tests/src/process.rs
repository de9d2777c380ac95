//! A `quorated` process.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::time::Duration;

use crate::clock::wait_until;
use crate::programs::binary;

/// A running `quorated`, killed when dropped. Its log goes to a file.
#[derive(Debug)]
pub struct Daemon {
    child: Child,
    log: PathBuf,
}

impl Daemon {
    /// Starts `program`, a `quorated`, with `arguments`, and appends its output to the file `log`.
    /// `limit` holds arguments of `ulimit`: `-n 128` limits the open files, `-Sn 128` only the soft
    /// limit.
    pub fn start(
        program: &Path,
        arguments: &[String],
        log: &Path,
        limit: Option<&str>,
    ) -> io::Result<Self> {
        let file = File::options().create(true).append(true).open(log)?;
        let mut command = Command::new(limit.map_or(program, |_| Path::new("sh")));
        if let Some(limit) = limit {
            command.args(["-c", "ulimit $0 && exec \"$@\"", limit]).arg(program);
        }
        command
            .args(arguments)
            .env("QUORATE_LOG", std::env::var("QUORATE_LOG").unwrap_or_else(|_| "info".into()))
            .stdin(Stdio::null())
            .stdout(file.try_clone()?)
            .stderr(file);
        Ok(Self { child: command.spawn()?, log: log.to_owned() })
    }

    /// The process id.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Kills the process with SIGKILL, and waits for its end.
    pub fn kill(&mut self) {
        // An error means that the process has ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Sends a signal by its name for `kill`, such as `TERM`.
    pub fn signal(&self, name: &str) -> io::Result<()> {
        let mut kill = Command::new("kill");
        let status = kill.arg(format!("-{name}")).arg(self.pid().to_string()).status()?;
        if status.success() { Ok(()) } else { Err(io::Error::other("no such process")) }
    }

    /// Waits up to `deadline` for the end of the process, and returns its exit status.
    pub fn wait_exit(&mut self, deadline: Duration) -> Option<ExitStatus> {
        wait_until(deadline, || self.child.try_wait().ok().flatten())
    }

    /// Whether the process is running.
    pub fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// The log so far.
    #[must_use]
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Runs `quorated` with `arguments` until it exits, and returns its output.
///
/// # Errors
///
/// Those of the operating system; `TimedOut` if `quorated` does not exit within 60 s.
pub fn run_to_end(arguments: &[&str], environment: &[(&str, &str)]) -> io::Result<Output> {
    let mut child = Command::new(binary())
        .args(arguments)
        .envs(environment.iter().copied())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let ended = wait_until(Duration::from_secs(60), || child.try_wait().ok().flatten()).is_some();
    if !ended {
        let _ = child.kill();
        let _ = child.wait();
        return Err(io::Error::new(io::ErrorKind::TimedOut, "quorated did not exit"));
    }
    child.wait_with_output()
}
