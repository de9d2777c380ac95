//! `failover.command`: a program that runs only while its node is the primary.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

use quorate_tests::{Cluster, ClusterOptions, RawHttp};
use tempfile::TempDir;

use crate::common::{ctl, terminate};

/// Nodes whose commands hold one file lock, and write their token and their supervisor to a file.
struct Supervised {
    cluster: Cluster,
    directory: TempDir,
}

impl Supervised {
    fn start(options: ClusterOptions, script: &str, checks: &str) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let file = format!(
            "cluster.min_nodes = {}\n[failover]\nenabled = true\ncommand = '''cd {}; exec 9>lock; \
             flock -n 9 || touch overlap; echo $QUORATE_LOCK_TOKEN $PPID >>starts; {script}'''\n{checks}",
            options.nodes,
            directory.path().display()
        );
        let cluster = Cluster::start(ClusterOptions { file: Some(file), ..options });
        Self { cluster: cluster.expect("processes start"), directory }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Waits until one of `nodes` runs the command with the token of `/primary`. Returns it, and the supervisor's ID.
    fn primary(&self, nodes: &[usize]) -> (usize, String) {
        let runs = |node: &usize| {
            let mut http = RawHttp::connect(self.cluster.api_address(*node)).ok()?;
            http.ask("GET", "/primary", "", b"").ok()?;
            let reply = http.receive().ok()?;
            let starts = fs::read_to_string(self.path("starts")).ok()?;
            let (token, supervisor) = starts.lines().last()?.split_once(' ')?;
            (reply.header("quorate-fencing-token")? == token)
                .then(|| (*node, supervisor.to_owned()))
        };
        let found = self.cluster.until(|| nodes.iter().find_map(runs));
        assert!(
            !self.path("overlap").exists(),
            "two commands ran at once\n{}",
            self.cluster.logs()
        );
        found
    }

    fn wait_for_failure(&self, error: &str) {
        self.cluster.until(|| {
            let (_, status) = self.cluster.client(0).call("GET", "/v1/failover", None)?;
            (status["last_failure"]["error"] == error).then_some(())
        });
    }
}

/// Ignores SIGTERM, and has a child.
const STUBBORN: &str = "trap '' TERM; sleep 600 & wait";

fn signal(name: &str, pid: &str) {
    assert!(Command::new("kill").args([name, pid]).status().is_ok_and(|status| status.success()));
}

#[test]
fn the_command_of_a_frozen_or_killed_node_ends_before_the_next_one_starts() {
    for name in ["STOP", "KILL"] {
        let mut nodes =
            Supervised::start(ClusterOptions::default().with_preset("lan"), STUBBORN, "");
        nodes.cluster.ready();
        let (old, _) = nodes.primary(&[0, 1, 2]);
        nodes.cluster.daemon(old).unwrap().signal(name).unwrap();
        nodes.primary(&[(old + 1) % 3, (old + 2) % 3]);
    }
}

#[test]
fn the_command_ends_if_the_node_and_the_supervisor_are_killed_together() {
    let mut nodes = Supervised::start(ClusterOptions::of(1).with_flags(HOME), STUBBORN, "");
    let (_, supervisor) = nodes.primary(&[0]);
    nodes.cluster.daemon(0).unwrap().signal("STOP").unwrap();
    signal("-KILL", &supervisor);
    nodes.cluster.kill(0);
    let lock = File::open(nodes.path("lock")).unwrap();
    nodes.cluster.until(|| lock.try_lock().ok());
}

#[test]
fn an_exit_kills_the_leftovers_and_is_reported() {
    let script = "trap '' TERM; sleep 600 & mkdir once && exit 7; wait";
    let nodes = Supervised::start(ClusterOptions::of(1).with_flags(HOME), script, "");
    nodes.wait_for_failure("failover.command exited with code 7");
    let (_, supervisor) = nodes.primary(&[0]);
    signal("-KILL", &supervisor);
    nodes.wait_for_failure("the supervisor of failover.command was killed");
    nodes.primary(&[0]);
}

#[test]
fn a_stopping_node_lets_the_program_below_the_shell_stop_its_own_worker() {
    // The worker's exit code shows which signal has ended it.
    let script = r#"sh -c 'stop() { sleep 1; kill -9 $!; wait $!; [ $? = 137 ] && touch clean; }
        trap stop TERM; sleep 600 & touch up; wait'; true"#;
    let check = "[health.checks.app]\nexec = 'false'\ncritical = true\nprimary_only = true";
    let mut nodes = Supervised::start(ClusterOptions::of(1).with_flags(HOME), script, check);
    nodes.cluster.until(|| nodes.path("up").exists().then_some(()));
    terminate(&mut nodes.cluster, 0);
    assert!(nodes.path("clean").exists(), "{}", nodes.cluster.logs());
}

#[test]
fn a_program_that_is_stopped_for_maintenance_restarts_at_the_resume() {
    let nodes = Supervised::start(ClusterOptions::of(1).with_flags(HOME), STUBBORN, "");
    let cluster = &nodes.cluster;
    let (_, supervisor) = nodes.primary(&[0]);
    assert_eq!(ctl(&["--api", cluster.api_address(0), "pause", "--recoveries"]).0, 0);
    signal("-USR1", &supervisor);
    cluster.until(|| cluster.log(0).contains("stays stopped").then_some(()));
    assert_eq!(nodes.primary(&[0]).1, supervisor);
    assert_eq!(ctl(&["--api", cluster.api_address(0), "resume"]).0, 0);
    cluster.until(|| (nodes.primary(&[0]).1 != supervisor).then_some(()));
}

/// The home doesn't wait for a lease before it begins.
const HOME: &[&str] = &["--role", "primary"];
