//! Checks of this machine: commands and disks.

use std::time::Duration;

use quorate_health::{Check, Health, HealthStatus, Recovery};

use crate::clocks::without_stalls;
use crate::running::until;
use HealthStatus::{Degraded, Healthy, Unhealthy, Unknown};

const fn often(check: Check) -> Check {
    check.every(Duration::from_millis(20)).timeout(Duration::from_secs(60))
}

#[tokio::test]
async fn only_nagios_plugins_have_other_exit_codes_than_success_and_failure() {
    let health = Health::start();
    for (command, plain, nagios) in [
        ("true", Healthy, Healthy),
        ("exit 1", Unhealthy, Degraded),
        ("exit 3", Unhealthy, Unknown),
        ("/none/check.sh", Unhealthy, Unhealthy),
        // As `pgrep -f` would, this looks for its own pattern in the arguments of the shell.
        ("ps -o args= -p $$ | grep -q absent.jar", Unhealthy, Degraded),
    ] {
        health.add(often(Check::command("plain", command)).critical());
        health.add(often(Check::nagios("nagios", command)).critical());
        health.recheck().await;
        let found = ["plain", "nagios"].map(|name| health.component(name).unwrap().latest);
        assert_eq!(found, [plain, nagios], "{command}");
    }
}

#[tokio::test]
async fn the_exit_code_of_a_plugin_is_its_status() {
    let health = Health::start();
    let degraded = "code 1 (exit code 1 means degraded)";
    for (code, status, detail) in [
        (0, Healthy, "code 0"),
        (1, Degraded, degraded),
        (2, Unhealthy, "code 2"),
        (128, Unhealthy, "code 128"),
    ] {
        let command = format!("echo code {code}; echo more; exit {code}");
        health.add(often(Check::nagios("command", command)));
        until(&health, "command", status).await;
        assert_eq!(health.component("command").unwrap().detail, detail);
    }
}

#[test]
fn a_failed_command_gives_its_reason() {
    without_stalls(async {
        let health = Health::start();
        for (command, status, reason) in [
            ("echo no file >&2; exit 2", Unhealthy, "no file"),
            ("echo no file >&2; exit 1", Degraded, "no file (exit code 1 means degraded)"),
            ("echo out; echo no file >&2; exit 2", Unhealthy, "out"),
            ("echo no file >&2; echo out; exit 2", Unhealthy, "out"),
            ("echo; echo no file >&2; exit 2", Unhealthy, "no file"),
            ("(echo; echo progress; echo no file) >&2; exit 2", Unhealthy, "no file"),
            // As `curl` and `systemctl` print them.
            ("printf '%%\\r 0 0\\r 0 0\\rno file\\n' >&2; exit 2", Unhealthy, "no file"),
            ("(echo no file; echo See systemctl status) >&2; exit 2", Unhealthy, "no file"),
            ("exit 2", Unhealthy, "exit status: 2"),
            // The shell would quote these commands.
            (
                "/none/hunter2",
                Unhealthy,
                "a program of the command was not found: check its name and PATH",
            ),
            (
                "/etc/passwd",
                Unhealthy,
                "a program of the command is not executable: check its permissions",
            ),
            (
                "cat </none/hunter2 || exit 9",
                Unhealthy,
                "the shell reported an error (exit status: 9): run the command manually to see it",
            ),
            ("yes | head -c 1000000 >&2; exit 2", Unhealthy, "y"),
            ("echo a warning >&2", Healthy, ""),
            // The child that stays keeps both pipes open.
            ("sleep 3 & echo no file >&2; exit 2", Unhealthy, "no file"),
            ("sleep 3 & echo fine", Healthy, "fine"),
        ] {
            // One run fails at once, so that no second child is left.
            let check = Check::nagios("command", command).timeout(Duration::from_secs(60));
            health.add(check.unhealthy_after(1).healthy_after(1));
            until(&health, "command", status).await;
            assert_eq!(health.component("command").unwrap().detail, reason, "{command}");
        }
    });
}

#[tokio::test]
async fn a_command_with_a_long_output_ends() {
    let health = Health::start();
    health.add(often(Check::command("loud", "yes | head -c 1000000")));
    until(&health, "loud", Healthy).await;
}

/// Creates a named pipe. Reading it ends when all processes that have opened it for writing have ended.
fn pipe(directory: &tempfile::TempDir, name: &str) -> String {
    let path = directory.path().join(name);
    let made = std::process::Command::new("mkfifo").arg(&path).status().unwrap();
    assert!(made.success());
    path.display().to_string()
}

/// Runs a call that may block for ever.
async fn in_time<T: Send + 'static>(call: impl FnOnce() -> T + Send + 'static) -> T {
    let (sender, result) = tokio::sync::oneshot::channel();
    // A task that blocks would delay the end of a failed test.
    std::thread::spawn(move || sender.send(call()));
    tokio::time::timeout(Duration::from_secs(60), result).await.expect("it is in time").unwrap()
}

#[test]
fn h8_a_check_ends_with_everything_that_it_started() {
    without_stalls(async {
        for (command, timeout) in [
            ("sleep 1000 > PIPE & sleep 1000 > PIPE", 1),
            ("timeout 1000 sleep 1000 > PIPE", 1),
            // The command ends, and leaves a child in the background.
            ("exec 3> PIPE; sleep 1000 &", 60),
            ("exec 3> PIPE; nohup sleep 1000 >&3 2>&1 & exit 2", 60),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let health = Health::start();
            let pipe = pipe(&directory, "pipe");
            let check = Check::command("check", command.replace("PIPE", &pipe));
            health.add(check.timeout(Duration::from_secs(timeout)).every(Duration::from_secs(600)));
            in_time(|| std::fs::read(pipe)).await.unwrap();
        }
    });
}

/// Adds a component that exists as a file, and removes the file once the component is healthy.
async fn lose(health: &Health, file: &std::path::Path, recovery: String) {
    std::fs::write(file, "").unwrap();
    let check = format!("test -e {} || exit 2", file.display());
    health.add(often(Check::command("service", check)).recover(Recovery::exec(recovery)));
    until(health, "service", Healthy).await;
    std::fs::remove_file(file).unwrap();
    until(health, "service", Unhealthy).await;
}

#[tokio::test]
async fn h8_a_successful_recovery_leaves_its_service_running() {
    let directory = tempfile::tempdir().unwrap();
    let health = Health::start();
    let requests = pipe(&directory, "requests");
    let answers = pipe(&directory, "answers");
    let started = directory.path().join("started");
    // The service prints more than the buffer of a pipe.
    let service = format!("yes | head -c 1000000; cat < {requests} > {answers}");
    lose(&health, &started, format!("{{ {service}; }} & touch {}", started.display())).await;
    until(&health, "service", Healthy).await;
    drop(health);
    let ask = move || std::fs::write(requests, "ping").and_then(|()| std::fs::read(answers));
    assert_eq!(in_time(ask).await.unwrap(), b"ping");
}

#[tokio::test]
async fn h8_a_failed_recovery_ends_with_everything_that_it_started() {
    let directory = tempfile::tempdir().unwrap();
    let health = Health::start();
    let pipe = pipe(&directory, "pipe");
    let start = format!("exec 3> {pipe}; sleep 1000 & echo no right >&2; exit 1");
    lose(&health, &directory.path().join("service"), start).await;
    in_time(|| std::fs::read(pipe)).await.unwrap();
    let reason = "exit status: 2; its recovery failed: no right";
    let mut polls = tokio::time::interval(Duration::from_millis(5));
    while health.component("service").unwrap().detail != reason {
        polls.tick().await;
    }
}

#[tokio::test]
async fn a_command_repairs_a_component() {
    let directory = tempfile::tempdir().unwrap();
    let health = Health::start();
    let file = directory.path().join("running");
    lose(&health, &file, format!("touch {}", file.display())).await;
    until(&health, "service", Healthy).await;
}

#[tokio::test]
async fn a_disk_needs_enough_free_space() {
    let directory = tempfile::tempdir().unwrap();
    let health = Health::start();
    let check = |bytes| often(Check::disk("data", directory.path()).free_at_least(bytes));
    health.add(check(1));
    until(&health, "data", Healthy).await;
    health.add(check(u64::MAX));
    until(&health, "data", Unhealthy).await;
    assert!(health.component("data").unwrap().detail.contains("bytes are free"));
    health.add(often(Check::disk("data", directory.path().join("none")).free_at_least(1)));
    until(&health, "data", Unhealthy).await;
    assert!(health.component("data").unwrap().detail.contains("/none: No such file"));
}
