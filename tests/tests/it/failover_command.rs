//! `failover.command`: a program that runs only while its node is the primary.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

use quorate_tests::{Cluster, ClusterOptions, RawHttp, binary};
use tempfile::TempDir;

use crate::common::{ctl, ctl_at, ctl_ok, terminate};

/// Nodes whose commands hold one file lock, and write their token and their supervisor to a file.
struct Supervised {
    cluster: Cluster,
    directory: TempDir,
}

impl Supervised {
    /// `more` continues the section `[failover]`, and `DIR` in it stands for the directory.
    fn start(options: ClusterOptions, script: &str, more: &str) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let more = more.replace("DIR", &directory.path().display().to_string());
        let file = format!(
            "cluster.min_nodes = {}\n[failover]\nenabled = true\ncommand = '''cd {}; exec 9>lock; \
             flock -n 9 || touch overlap; echo $QUORATE_LOCK_TOKEN $PPID >>starts; {script}'''\n{more}",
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

    /// One node, which is the home.
    fn single(script: &str, more: &str) -> Self {
        Self::start(ClusterOptions::of(1).with_flags(HOME), script, more)
    }

    fn lines(&self, name: &str) -> Vec<String> {
        let text = fs::read_to_string(self.path(name)).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    fn wait_for_file(&self, name: &str) {
        self.cluster.until(|| self.path(name).exists().then_some(()));
    }

    fn wait_for_status(&self, node: usize, text: &str) {
        let api = self.cluster.api_address(node);
        self.cluster.until(|| ctl_at(api, "status").1.contains(text).then_some(()));
    }

    /// Waits until the last process of the command has exited.
    fn wait_for_exit(&self) {
        let lock = File::open(self.path("lock")).expect("the command has started");
        self.cluster.until(|| lock.try_lock().ok());
    }

    #[track_caller]
    fn fail_to_switch_over(&self, node: usize, error: &str) {
        let (code, said) = ctl_at(self.cluster.api_address(node), "switchover");
        assert!(code == 1 && said.contains(error), "{code}: {said}\n{}", self.cluster.logs());
    }

    fn wait_for_failure(&self, error: &str) {
        self.cluster.until(|| {
            let (_, status) = self.cluster.client(0).call("GET", "/v1/failover", None)?;
            (status["last_failure"]["error"] == error).then_some(())
        });
    }
}

const CHECK: &str = "[health.checks.app]\nexec = 'test -e DIR/works'\ncritical = true\nprimary_only = true\nevery = '200ms'";

const MOVED: &str = "is primary now, but";

/// Ignores SIGTERM, and has a child.
const STUBBORN: &str = "trap '' TERM; sleep 600 & wait";

fn signal(name: &str, pid: &str) {
    assert!(Command::new("kill").args([name, pid]).status().is_ok_and(|status| status.success()));
}

#[test]
fn the_status_warns_of_a_candidate_without_the_command() {
    let options = ClusterOptions::default().with_flags(&["--enable", "failover"]);
    let mut cluster = Cluster::prepare(options).expect("a directory");
    let file = cluster.data_dir(0).with_extension("toml");
    let start = |cluster: &mut Cluster, node, options: &str| {
        let file = file.with_file_name(format!("options-{node}.toml"));
        fs::write(&file, format!("[failover]\n{options}")).expect("it is writable");
        let flags = ["--config".to_owned(), file.display().to_string()];
        cluster.start_node_with(node, &flags).expect("the process starts");
    };
    start(&mut cluster, 0, "command = 'exec sleep 600'");
    start(&mut cluster, 1, "command = 'exec sleep 600'");
    start(&mut cluster, 2, "");
    let warning = format!("{} would not run the program", cluster.id(2));
    let warns =
        |cluster: &Cluster, node| ctl_at(cluster.api_address(node), "status").1.contains(&warning);
    cluster.until(|| (0..3).all(|node| warns(&cluster, node)).then_some(()));

    cluster.kill(2);
    start(&mut cluster, 2, "role = 'standby'");
    cluster.until(|| (ctl_at(cluster.api_address(2), "status").0 == 0).then_some(()));
}

#[test]
fn the_command_of_a_frozen_or_killed_node_ends_before_the_next_one_starts() {
    for name in ["STOP", "KILL"] {
        // The stop command hangs, which must not delay SIGKILL.
        let more = "failure_threshold = 3\nhealth_check_interval = '1s'\n\
                    stop = '[ -z \"$QUORATE_LOCK_TOKEN\" ] || { touch DIR/asked; exec sleep 600; }'";
        let mut nodes =
            Supervised::start(ClusterOptions::default().with_preset("lan"), STUBBORN, more);
        nodes.cluster.ready();
        let (old, _) = nodes.primary(&[0, 1, 2]);
        nodes.cluster.daemon(old).unwrap().signal(name).unwrap();
        let (new, _) = nodes.primary(&[(old + 1) % 3, (old + 2) % 3]);
        assert!(nodes.path("asked").exists());
        let failovers = || nodes.cluster.client(new).metric("quorate_failover_automatic_total", "");
        nodes.cluster.until(|| (failovers()? >= 1.0).then_some(()));
    }
}

#[test]
fn the_command_ends_if_the_node_and_the_supervisor_are_killed_together() {
    let stop = "stop = 'env >DIR/env; echo stop >>DIR/stops # hunter2'";
    let mut nodes = Supervised::single(STUBBORN, stop);
    let (_, supervisor) = nodes.primary(&[0]);
    nodes.cluster.daemon(0).unwrap().signal("STOP").unwrap();
    signal("-KILL", &supervisor);
    nodes.cluster.kill(0);
    nodes.wait_for_exit();
    assert_eq!(nodes.lines("stops").len(), 2, "at the start, and at the end");
    assert!(!nodes.lines("env").concat().contains("hunter2"), "no command is passed on");
}

/// The `sleep` in the trap stands for a cleanup command, which must not get SIGTERM itself.
#[test]
fn a_server_below_a_script_that_ignores_sigterm_gets_it_before_sigkill() {
    let script =
        r#"trap : TERM; sh -c 'trap "sleep 0.05 && : >asked; exit" TERM; sleep 600 & : >up; wait'"#;
    let mut nodes = Supervised::single(script, "stop_timeout = '1s'");
    nodes.wait_for_file("up");
    terminate(&mut nodes.cluster, 0);
    let log = nodes.cluster.log(0);
    assert!(nodes.path("asked").exists() && log.contains("with `exec`"), "{log}");
    assert!(!log.contains("is killed") && !log.contains("lost the primary role"), "{log}");
}

#[test]
fn a_stop_command_replaces_sigterm_and_also_runs_at_the_start_and_after_a_crash() {
    let script = "trap 'touch terminated' TERM; mkdir once && exit 3; touch up; \
                  while [ -e up ]; do sleep 0.1; done; sleep 1";
    let stop = "stop = 'echo $(cat DIR/starts | wc -l) >>DIR/stops; rm -f DIR/up'";
    let mut nodes = Supervised::single(script, stop);
    nodes.wait_for_file("up");
    terminate(&mut nodes.cluster, 0);
    assert_eq!(nodes.lines("stops"), ["0", "1", "2"]);
    assert!(!nodes.path("terminated").exists());
}

#[test]
fn a_stop_command_that_fails_or_hangs_shows_in_the_status_of_every_node() {
    // The deadline ends its retry, which must not hide the exit code.
    let fails = "{ [ -e DIR/tried ] && sleep 600; touch DIR/tried; exit 4; }";
    for (stop, text) in [(fails, "exited with code 4"), ("sleep 600", "did not finish in time")] {
        let more =
            format!("stop = '[ -z \"$QUORATE_LOCK_TOKEN\" ] || {stop}'\nstop_timeout = '1s'");
        let nodes =
            Supervised::start(ClusterOptions::of(2).with_flags(HOME), "exec sleep 600", &more);
        let (old, _) = nodes.primary(&[0, 1]);
        nodes.cluster.until(|| nodes.cluster.client(1 - old).probe("/secondary").then_some(()));
        nodes.fail_to_switch_over(old, MOVED);
        nodes.primary(&[1 - old]);
        nodes.wait_for_status(old, text);
        nodes.wait_for_status(
            1 - old,
            &format!("failover.stop has failed on {}", nodes.cluster.id(old)),
        );
    }
}

/// The file `container` stands for a program that only the stop command can end.
#[test]
fn the_next_primary_waits_for_a_stop_command_that_fails_at_first_or_is_slow() {
    let script = "[ -e container ] && touch overlap; echo $$ >container; exec sleep 600";
    // It fails twice, and then takes longer than a quarter of the lease.
    let stop = "stop = 'cd DIR && [ $QUORATE_LOCK_TOKEN ] || exit 0; echo >>stops; [ $(wc -l <stops) -gt 2 ] && sleep 3 && rm container'";
    let nodes = Supervised::start(ClusterOptions::of(2).with_flags(HOME), script, stop);
    let (old, _) = nodes.primary(&[0, 1]);
    nodes.cluster.until(|| nodes.cluster.client(1 - old).probe("/secondary").then_some(()));
    ctl_ok(nodes.cluster.api_address(old), "switchover");
    let next = nodes
        .cluster
        .until(|| (nodes.lines("starts").len() == 2).then(|| nodes.lines("container").pop())?);
    signal("-KILL", &next);
    nodes.cluster.until(|| {
        (nodes.lines("starts").len() == 3 && nodes.path("container").exists()).then_some(())
    });
    assert!(!nodes.path("overlap").exists(), "{}", nodes.cluster.logs());
}

#[test]
fn a_stop_command_that_has_failed_is_repeated_after_the_role_has_moved() {
    let stop = "stop = 'cd DIR; [ ! -e fails ] && rm -f container'\nstop_timeout = '1s'";
    let nodes = Supervised::start(ClusterOptions::of(2).with_flags(HOME), "exec sleep 600", stop);
    let (old, _) = nodes.primary(&[0, 1]);
    nodes.cluster.until(|| nodes.cluster.client(1 - old).probe("/secondary").then_some(()));
    for file in ["fails", "container"] {
        fs::write(nodes.path(file), "").unwrap();
    }
    nodes.fail_to_switch_over(old, MOVED);
    fs::remove_file(nodes.path("fails")).unwrap();
    nodes.cluster.until(|| (!nodes.path("container").exists()).then_some(()));
}

/// Three nodes whose program is the file `works`, and their primary, which has kept the role in a switchover because its stop
/// command fails while the file `fails` exists.
fn kept_after_a_failed_stop() -> (Supervised, usize) {
    let script = "[ -e works ] && touch twice; touch works; exec sleep 600";
    let more =
        format!("stop = 'cd DIR; [ ! -e fails ] && rm -f works'\nstop_timeout = '1s'\n{CHECK}");
    let nodes = Supervised::start(ClusterOptions::default().with_flags(HOME), script, &more);
    let (old, _) = nodes.primary(&[0, 1, 2]);
    for other in [(old + 1) % 3, (old + 2) % 3] {
        nodes.cluster.until(|| nodes.cluster.client(other).probe("/secondary").then_some(()));
    }
    nodes.wait_for_file("works");
    fs::write(nodes.path("fails"), "").expect("the directory exists");
    // The second one finds the role kept already.
    for node in [(old + 1) % 3, old] {
        nodes.fail_to_switch_over(node, "keeps the role");
    }
    nodes.primary(&[old]);
    assert_eq!(nodes.lines("starts").len(), 1);
    (nodes, old)
}

#[test]
fn a_primary_that_cannot_stop_its_program_keeps_the_role_until_the_program_is_gone() {
    // The operator repairs the stop command, or ends the program.
    for file in ["fails", "works"] {
        let (nodes, _) = kept_after_a_failed_stop();
        fs::remove_file(nodes.path(file)).unwrap();
        nodes.cluster.until(|| (nodes.lines("starts").len() == 2).then_some(()));
        nodes.wait_for_file("works");
        assert!(!nodes.path("twice").exists(), "{}", nodes.cluster.logs());
    }
}

#[test]
fn stopping_the_node_forces_the_move_of_a_program_that_cannot_be_stopped() {
    let (mut nodes, old) = kept_after_a_failed_stop();
    terminate(&mut nodes.cluster, old);
    nodes.primary(&[(old + 1) % 3, (old + 2) % 3]);
    assert!(!nodes.cluster.log(old).contains("lost the primary role"), "{}", nodes.cluster.logs());
}

#[test]
fn a_failed_stop_of_a_program_that_is_gone_moves_the_role_without_reporting_success() {
    let script = "trap 'rm works; exit' TERM; touch works; sleep 600 & wait";
    let more = format!("stop = 'false'\nstop_timeout = '1s'\n{CHECK}");
    let nodes = Supervised::start(ClusterOptions::of(2).with_flags(HOME), script, &more);
    let (old, _) = nodes.primary(&[0, 1]);
    nodes.cluster.until(|| nodes.cluster.client(1 - old).probe("/secondary").then_some(()));
    nodes.fail_to_switch_over(old, MOVED);
    nodes.primary(&[1 - old]);
}

#[test]
fn a_second_quorated_in_the_same_directory_runs_no_stop_command() {
    let nodes = Supervised::single("exec sleep 600", "stop = 'echo stop >>DIR/stops'");
    nodes.primary(&[0]);
    let mut flags = nodes.cluster.flags(0);
    let api = flags.iter().position(|flag| flag == "--api-bind").unwrap();
    flags[api + 1] = "127.0.0.1:0".to_owned();
    // Its output ends only when any stop command has exited too.
    let second = Command::new(binary()).args(flags).output().unwrap();
    assert_eq!(second.status.code(), Some(66), "{second:?}");
    assert_eq!(nodes.lines("stops").len(), 1, "{second:?}");
}

#[test]
fn the_stop_command_gets_the_process_id_of_the_program_and_not_of_a_shell() {
    let directory = tempfile::tempdir().unwrap();
    let file = "[failover]\nenabled = true\n\
                command = '''OWN=DIR/own sh -c 'echo $$ >$OWN; exec sleep 600' 2>&1'''\n\
                stop = '[ -z \"$QUORATE_COMMAND_PID\" ] || { echo $QUORATE_COMMAND_PID >DIR/given; kill $(cat DIR/own); }'";
    let file = Some(file.replace("DIR", &directory.path().display().to_string()));
    let options = ClusterOptions { file, ..ClusterOptions::of(1).with_flags(HOME) };
    let mut cluster = Cluster::start(options).unwrap();
    let read = |name| fs::read_to_string(directory.path().join(name)).ok();
    let own = cluster.until(|| read("own").filter(|id| id.ends_with('\n')));
    terminate(&mut cluster, 0);
    assert_eq!(read("given"), Some(own));
}

#[test]
fn a_program_whose_check_fails_is_restarted_without_a_successor_unless_recoveries_are_paused() {
    let nodes = Supervised::single("touch works; exec sleep 600", CHECK);
    let api = nodes.cluster.api_address(0);
    let (_, supervisor) = nodes.primary(&[0]);
    nodes.wait_for_status(0, "All is well");
    ctl_ok(api, "pause --recoveries");
    fs::remove_file(nodes.path("works")).unwrap();
    nodes.wait_for_status(0, "The service is down");
    // Several checks, each of which could have stopped it.
    let failures =
        || nodes.cluster.client(0).call("GET", "/v1/health/app", None)?.1["failures"].as_u64();
    nodes.cluster.until(|| (failures()? >= 8).then_some(()));
    assert!(!nodes.cluster.log(0).contains("stopping failover.command"));
    assert_eq!(nodes.primary(&[0]).1, supervisor);

    ctl_ok(api, "resume");
    nodes.wait_for_failure("the check of failover.command failed");
    nodes.wait_for_status(0, "All is well");
    assert_eq!(nodes.lines("starts").len(), 2);
}

#[test]
fn a_release_that_crashes_is_no_successor_until_a_fixed_one_is_deployed() {
    // The check asks for the program's file lock, because the next primary could pass on a file that this one has left.
    let script = "rm broken && exit 9; exec 8>works; flock 8; exec sleep 600";
    let check = CHECK.replace("test -e DIR/works", "flock -nsE 0 DIR/works false");
    let mut nodes = Supervised::start(ClusterOptions::of(2).with_flags(HOME), script, &check);
    let (old, _) = nodes.primary(&[0, 1]);
    let new = 1 - old;
    let api = nodes.cluster.api_address(old).to_owned();
    let [old_id, new_id] = [old, new].map(|node| nodes.cluster.id(node).to_owned());
    nodes.cluster.until(|| nodes.cluster.client(new).probe("/secondary").then_some(()));
    ctl_ok(&api, &format!("switchover {old_id}"));

    fs::write(nodes.path("broken"), "").unwrap();
    let (code, said) = ctl_at(&api, "switchover");
    assert!(code == 1 && said.contains("exited with code 9"), "{said}");
    nodes.primary(&[old]);
    nodes.wait_for_status(old, &format!("The program of {new_id} failed"));
    assert!(ctl_ok(&api, "failover").contains(&format!("last resort: {new_id}")));
    assert!(!nodes.cluster.client(new).probe("/secondary"));

    terminate(&mut nodes.cluster, new);
    nodes.cluster.start_node(new).unwrap();
    nodes.cluster.until(|| nodes.cluster.client(new).probe("/secondary").then_some(()));
    assert!(ctl_ok(&api, "switchover").starts_with(&format!("NORMAL: {new_id} is primary")));
}

#[test]
fn an_exit_kills_the_leftovers_and_is_reported() {
    let script = "trap '' TERM; sleep 600 & mkdir once && exit 7; wait";
    let nodes = Supervised::single(script, "");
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
    let mut nodes = Supervised::single(script, check);
    nodes.cluster.until(|| nodes.path("up").exists().then_some(()));
    terminate(&mut nodes.cluster, 0);
    assert!(nodes.path("clean").exists(), "{}", nodes.cluster.logs());
}

#[test]
fn a_program_that_is_stopped_for_maintenance_restarts_at_the_resume() {
    let nodes = Supervised::single("echo $$ >pid; exec sleep 600", "");
    let cluster = &nodes.cluster;
    let (_, supervisor) = nodes.primary(&[0]);
    assert_eq!(ctl(&["--api", cluster.api_address(0), "pause", "--recoveries"]).0, 0);
    signal("-TERM", &cluster.until(|| nodes.lines("pid").pop()));
    cluster.until(|| cluster.log(0).contains("stays stopped").then_some(()));
    assert_eq!(nodes.primary(&[0]).1, supervisor);
    assert_eq!(ctl(&["--api", cluster.api_address(0), "resume"]).0, 0);
    cluster.until(|| (nodes.primary(&[0]).1 != supervisor).then_some(()));
}

/// The home doesn't wait for a lease before it begins.
const HOME: &[&str] = &["--role", "primary"];
