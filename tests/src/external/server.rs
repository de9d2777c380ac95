//! A server of another project, on a free port of 127.0.0.1 and with a temporary directory.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use crate::clock::{PATIENCE, wait_until};
use crate::ports::free_port;
use crate::skip;

/// An unprivileged account of every Linux system, for servers that refuse to run as root.
const NOBODY: u32 = 65_534;

/// A server of another project. Dropping it kills all of its processes.
#[derive(Debug)]
pub struct Server {
    directory: TempDir,
    /// This test runs as root.
    is_root: bool,
    /// Its port on 127.0.0.1.
    pub port: u16,
    processes: Vec<Child>,
    /// For each process, a shell that kills its group if this test program dies.
    guards: Vec<Child>,
}

impl Server {
    /// A directory and a port for `program`. Skips the test and returns `None` if the program is
    /// not installed.
    ///
    /// # Panics
    ///
    /// If the system does not permit it.
    pub fn of(program: &Path) -> Option<Self> {
        if !program.is_file() {
            let why = format!("{} is not installed", program.display());
            skip(std::thread::current().name().unwrap_or_default(), &why);
            return None;
        }
        let directory = tempfile::tempdir().expect("a temporary directory");
        // The owner of a new directory is the user of this process.
        // The root of a user namespace has no other user to become.
        let is_root = directory.path().metadata().is_ok_and(|it| it.uid() == 0)
            && chown(directory.path(), Some(NOBODY), Some(NOBODY)).is_ok();
        let port = free_port();
        Some(Self { directory, is_root, port, processes: Vec::new(), guards: Vec::new() })
    }

    /// A file in the directory of the server.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// A command in the directory of the server. It runs as `nobody` if this test runs as root.
    fn command(&self, line: &str) -> Command {
        let line = line.replace("PORT", &self.port.to_string());
        let line = line.replace("DIR", &self.directory.path().display().to_string());
        let mut words = line.split(' ');
        let mut command = if self.is_root {
            let mut command = Command::new("setpriv");
            let user = NOBODY.to_string();
            command.args(["--reuid", &user, "--regid", &user, "--clear-groups", "--"]);
            command
        } else {
            Command::new(words.next().unwrap_or_default())
        };
        let log = File::options().create(true).append(true).open(self.path("log"));
        let log = log.expect("the directory takes a log");
        command.args(words).current_dir(self.directory.path()).env("HOME", self.directory.path());
        command.stdin(Stdio::null()).stderr(log.try_clone().expect("a second handle")).stdout(log);
        command
    }

    /// Runs a command to its end. `PORT` and `DIR` stand for those of the server.
    ///
    /// # Panics
    ///
    /// If the system does not permit it.
    pub fn prepare(&self, line: &str) {
        let status = self.command(line).status();
        assert!(status.is_ok_and(|status| status.success()), "{line}:\n{}", self.log());
    }

    /// Starts a command that runs until [`kill`](Self::kill).
    ///
    /// # Panics
    ///
    /// If the system does not permit it.
    pub fn start(&mut self, line: &str, environment: &[(&str, String)]) {
        let mut command = self.command(line);
        // A group of its own, so that signals reach all processes of the server.
        command.envs(environment.iter().map(|(name, value)| (name, value))).process_group(0);
        let process = command.spawn().expect("the server starts");
        self.guards.push(guard(process.id()).expect("sh runs"));
        self.processes.push(process);
    }

    /// Sends a signal by its name for `kill` to all processes of the server.
    ///
    /// # Panics
    ///
    /// If the system does not permit it.
    pub fn signal(&self, name: &str) {
        for process in &self.processes {
            let group = format!("-{}", process.id());
            let mut kill = Command::new("kill");
            let sent = kill.args([&format!("-{name}"), "--", &group]).status();
            assert!(sent.is_ok(), "kill runs");
        }
    }

    /// Kills all processes of the server with SIGKILL, and waits for their end.
    ///
    /// # Panics
    ///
    /// If the system does not permit it.
    pub fn kill(&mut self) {
        self.signal("KILL");
        for mut process in self.guards.drain(..).chain(self.processes.drain(..)) {
            // An error means that the process has exited already.
            let _ = process.kill();
            let _ = process.wait();
        }
        // Some servers have children in other groups, which end when they notice the loss.
        let directory = self.directory.path();
        let all_ended = wait_until(PATIENCE, || (processes_in(directory) == 0).then_some(()));
        assert!(all_ended.is_some(), "processes of the server run on");
    }

    /// The output so far.
    #[must_use]
    pub fn log(&self) -> String {
        fs::read_to_string(self.path("log")).unwrap_or_default()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Starts a shell that kills the process group `group` when its standard input closes.
///
/// Ctrl-C does not reach a server, which has a group of its own, and a killed test runs no destructor.
/// But the system closes the pipe in both cases.
fn guard(group: u32) -> io::Result<Child> {
    let mut shell = Command::new("sh");
    shell.args(["-c", "read _; kill -s KILL -- -$0", &group.to_string()]).process_group(0);
    shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()
}

/// Counts the processes that run in `directory`.
fn processes_in(directory: &Path) -> usize {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let directories =
        processes.filter_map(|process| fs::read_link(process.path().join("cwd")).ok());
    directories.filter(|current| current.starts_with(directory)).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_dies_with_its_children_when_the_test_program_does() {
        let mut server = Server::of(Path::new("/bin/sh")).unwrap();
        fs::write(server.path("serve"), "sleep 1000 & sleep 1000 & wait").unwrap();
        server.start("/bin/sh DIR/serve", &[]);
        let directory = server.directory.path();
        let runs =
            |count| wait_until(PATIENCE, || (processes_in(directory) == count).then_some(()));
        assert!(runs(3).is_some(), "{}", server.log());

        // The system does this when the program dies.
        drop(server.guards[0].stdin.take());
        assert!(runs(0).is_some());
    }
}
