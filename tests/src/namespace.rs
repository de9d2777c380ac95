//! Private mounts and networks, which end with the test.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::process::{Child, ChildStdout, Command, Stdio};

/// A shell as root of its own user, mount and network namespaces. It ends when its standard input closes, so even
/// a killed test leaves no mount and no network.
#[derive(Debug)]
pub struct Namespace {
    shell: Child,
    stdout: BufReader<ChildStdout>,
}

impl Namespace {
    /// Starts the shell, and runs `script` in it.
    ///
    /// # Errors
    ///
    /// If the system does not permit namespaces, or as [`run`](Self::run).
    pub fn new(script: &str) -> io::Result<Self> {
        let mut shell = Command::new("unshare")
            .args(["--mount", "--net", "--map-root-user", "sh", "-e"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let stdout = BufReader::new(shell.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?);
        let mut namespace = Self { shell, stdout };
        namespace.run(script)?;
        Ok(namespace)
    }

    /// Runs commands that print nothing, and waits for their end.
    ///
    /// # Errors
    ///
    /// With the message of the first command that fails. The shell has ended then.
    pub fn run(&mut self, script: &str) -> io::Result<()> {
        let input = self.shell.stdin.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        let sent = writeln!(input, "{script}\necho");
        if sent.is_ok() && self.stdout.read_line(&mut String::new())? > 0 {
            return Ok(());
        }
        let mut why = String::new();
        if let Some(mut text) = self.shell.stderr.take() {
            text.read_to_string(&mut why)?;
        }
        Err(io::Error::other(why.trim()))
    }

    /// The process of the shell, for `nsenter` and paths in `/proc`.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.shell.id()
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        drop(self.shell.stdin.take());
        let _ = self.shell.wait();
    }
}
