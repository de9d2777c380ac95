//! [`Site`]: three machines with `quorated`, of which the first two can run a program.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use quorate_tests::{Daemon, PATIENCE, binary, skip, wait_until};
use tempfile::TempDir;

use crate::external::machines::Machines;

pub(super) const SUBNET: &str = "10.77.0";

/// Every command runs in the site's directory, with the number of its machine in `N`.
pub(super) struct Site {
    nodes: [Option<Daemon>; 3],
    pub(super) machines: Machines,
    directory: TempDir,
}

impl Site {
    /// Skips the test and returns `None` if one of the `programs` isn't installed.
    pub(super) fn new(programs: &[&str]) -> Option<Self> {
        let machines = Machines::new(SUBNET)?;
        let directory = tempfile::tempdir().expect("a directory");
        let site = Self { nodes: Default::default(), machines, directory };
        for program in programs.iter().chain(&["curl"]) {
            if site.run(3, &format!("command -v {program}")).is_none() {
                skip(
                    std::thread::current().name().unwrap_or_default(),
                    &format!("{program} is not installed"),
                );
                return None;
            }
        }
        Some(site)
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(super) fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).expect("the directory is writable");
    }

    /// Adds a shell script that comes first in `PATH`.
    pub(super) fn install(&self, name: &str, script: &str) {
        self.write(name, &format!("#!/bin/sh\n{script}\n"));
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(0o755))
            .expect("the file exists");
    }

    /// Starts the nodes with this configuration, and waits until `n1` serves and `n2` is ready.
    pub(super) fn start_nodes(&mut self, config: &str) {
        self.write("quorate.toml", config);
        for n in 1..=3 {
            self.start_node(n);
        }
        self.wait_for_primary(1);
    }

    pub(super) fn start_node(&mut self, n: usize) {
        let role = ["primary", "secondary", "standby"][n - 1];
        let line = format!(
            "exec {} --config quorate.toml --node-id n{n} --data-dir n{n} --role {role} --bind {SUBNET}.{n}:7946 \
             --seeds {SUBNET}.1,{SUBNET}.2,{SUBNET}.3 --insecure-cluster --api-bind 0.0.0.0:8080 --insecure-api \
             --api-advertise {SUBNET}.{n}:8080 --cluster-name shop",
            binary().display()
        );
        self.nodes[n - 1] = Some(self.spawn(n, &format!("n{n}.log"), &line));
    }

    pub(super) fn signal_node(&self, n: usize, signal: &str) {
        self.nodes[n - 1].as_ref().expect("it was started").signal(signal).expect("it runs");
    }

    /// Waits until the program on machine `n` has passed its check, and the other one is ready to take over.
    pub(super) fn wait_for_primary(&self, n: usize) {
        self.until(|| {
            let is_ready = self.passes(n, "primary") && self.passes(n, "readyz");
            (is_ready && self.passes(3 - n, "secondary")).then_some(())
        });
    }

    fn passes(&self, n: usize, probe: &str) -> bool {
        let curl = |scheme| format!("curl -fsk -m 5 {scheme}://127.0.0.1:8080/{probe}");
        self.run(n, &format!("{} || {}", curl("http"), curl("https"))).is_some()
    }

    /// Runs `quoratectl` on the third machine, and checks that it succeeds.
    #[track_caller]
    pub(super) fn ctl(&self, arguments: &str) {
        let line = format!(
            "{} {arguments} >ctl.log 2>&1",
            binary().with_file_name("quoratectl").display()
        );
        assert!(self.run(3, &line).is_some(), "{}", self.logs());
    }

    /// The output of a shell command on machine `n`; `None` if it fails.
    pub(super) fn run(&self, n: usize, line: &str) -> Option<String> {
        let output =
            Command::new("nsenter").args(self.shell(n, line)).output().expect("nsenter runs");
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }

    pub(super) fn spawn(&self, n: usize, log: &str, line: &str) -> Daemon {
        Daemon::start(Path::new("nsenter"), &self.shell(n, line), &self.path(log), None)
            .expect("nsenter runs")
    }

    fn shell(&self, n: usize, line: &str) -> Vec<String> {
        let mut arguments = self.machines.on(n, Path::new("sh"), "-c");
        let directory = self.directory.path().display();
        arguments.push(format!(
            "cd {directory}; export N={n} PATH={directory}:$PATH:/usr/sbin no_proxy='*'; {line}"
        ));
        arguments
    }

    #[track_caller]
    pub(super) fn until<T>(&self, condition: impl FnMut() -> Option<T>) -> T {
        match wait_until(PATIENCE, condition) {
            Some(found) => found,
            None => panic!("{}", self.logs()),
        }
    }

    pub(super) fn logs(&self) -> String {
        self.run(3, "tail -n 25 *.log").unwrap_or_default()
    }
}

impl Drop for Site {
    /// Supervisors and programs outlive their nodes, so this kills every process on the first two machines.
    fn drop(&mut self) {
        let kill = "kill -KILL $(ip netns pids n1) $(ip netns pids n2)";
        wait_until(PATIENCE, || self.run(3, kill).is_none().then_some(()));
    }
}
