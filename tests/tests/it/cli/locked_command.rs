//! `quoratectl lock` with real processes, signals and terminals.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use quorate_health::internal::descendants;
use quorate_tests::{Cluster, Daemon, PATIENCE, Witness, binary, skip, wait_until};

use crate::common::{ctl, single_node, three_nodes};

/// A cluster of one node, and the address of its API.
fn one_node() -> (Cluster, String) {
    let cluster = single_node();
    let api = cluster.api_address(0).to_owned();
    (cluster, api)
}

/// The process between `quoratectl lock` and its command.
fn supervisor(locked: &Daemon) -> u32 {
    descendants(locked.pid())[0]
}

/// Sends a signal to all of them at once.
fn send(signal: &str, processes: &[u32]) {
    let ids: Vec<String> = processes.iter().map(u32::to_string).collect();
    kill(signal, &ids);
}

fn kill(signal: &str, ids: &[String]) {
    let mut kill = Command::new("kill");
    let kill = kill.arg(format!("-{signal}")).arg("--").args(ids);
    assert!(kill.status().is_ok_and(|it| it.success()), "{ids:?}");
}

/// Starts `quoratectl` without a terminal, as service managers do, in a process group of its own.
fn start(arguments: &[&str], log: &Path) -> Daemon {
    let program = binary().with_file_name("quoratectl").display().to_string();
    // The tests may run under `nohup`.
    let before = ["env", "--default-signal=HUP", &program];
    let arguments: Vec<String> =
        [&before, arguments].concat().into_iter().map(str::to_owned).collect();
    Daemon::start(Path::new("setsid"), &arguments, log, None).expect("it starts")
}

#[test]
fn a_locked_command_outlives_its_node_and_is_stopped_with_its_lock_held() {
    let (mut cluster, leader) = three_nodes(&[]);
    let asked = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    let directory = tempfile::tempdir().expect("a directory");
    let file = |name: &str| directory.path().join(name).display().to_string();
    // The command ends only after a signal and the file `end`.
    let script = format!(
        "trap 'touch {}' TERM; touch {}; while ! test -e {}; do sleep 0.1; done; exit 7",
        file("told"),
        file("runs"),
        file("end")
    );
    let api = cluster.api_address(asked).to_owned();
    let arguments = ["--api", &api, "lock", "x", "--ttl", "18", "--", "sh", "-c", &script];
    let mut locked = start(&arguments, &directory.path().join("log"));
    let there = |name: &str| wait_until(PATIENCE, || Path::new(&file(name)).exists().then_some(()));
    assert!(there("runs").is_some(), "{}", locked.log());

    cluster.kill(asked);
    let client = cluster.client(other);
    let lock = || client.call_with_retry("GET", "/v1/locks/x", None);
    let is_held = || lock().0 == 200;
    // The first extension may have been under way already. The second one came through another node.
    for _ in 0..2 {
        let mut remaining = u64::MAX;
        cluster.until(|| {
            assert!(locked.is_running(), "{}", locked.log());
            let before = remaining;
            remaining = lock().1["expires_in_ms"].as_u64().expect("the lock is held");
            (remaining > before.saturating_add(1_000)).then_some(())
        });
    }
    assert!(!Path::new(&file("told")).exists() && is_held(), "{}", locked.log());

    locked.signal("TERM").expect("it runs");
    assert!(there("told").is_some(), "{}", locked.log());
    assert!(is_held(), "the command still runs");
    fs::write(file("end"), "").expect("a file");
    let ended = locked.wait_exit(PATIENCE).and_then(|status| status.code());
    assert_eq!(ended, Some(7), "{}", locked.log());
    assert!(!is_held());
}

#[test]
fn a_locked_command_ends_with_everything_that_it_started() {
    let (mut cluster, api) = one_node();
    // Some programs make a process group or a session of their own.
    let deaf = "trap '' TERM; timeout 1000 sleep 1000 & setsid sleep 1000 & wait";
    let mut killed = Vec::new();
    for (script, event, code) in [
        ("sleep 1000 & setsid sleep 1000 & exit 7", "the end of the command", Some(7)),
        ("timeout 1000 sleep 1000; exit 7", "TERM", Some(128 + 15)),
        ("timeout 1000 sleep 1000; exit 7", "HUP", Some(128 + 15)),
        // A daemon forks twice, and `nohup` ignores the end of its terminal.
        ("(setsid sleep 1000 &); nohup sleep 1000 & exit 0", "the end of the command", Some(0)),
        ("sleep 1000 & kill -STOP $!; exit 7", "the end of the command", Some(7)),
        (deaf, "KILL", None),
        (deaf, "KILL of the supervisor", Some(128 + 9)),
        (deaf, "pkill -9 -f COMMAND", None),
        // So does `timeout -k`.
        (deaf, "KILL of the process group", None),
        (deaf, "STOP of the process group", Some(1)),
        (deaf, "the loss of the lock", Some(1)),
    ] {
        let witness = Witness::new().expect("a pipe");
        let expires = script == deaf;
        let script = format!("exec 3> {}; {script}", witness.path().display());
        // The others must release their lock, or the next one could not start.
        let (name, ttl) = if expires { (event, "10") } else { ("x", "600") };
        let lock = ["--api", &api, "lock", name, "--ttl", ttl];
        let arguments = [&lock[..], &["--", "sh", "-c", &script]].concat();
        let mut locked = start(&arguments, &witness.path().with_file_name("log"));
        assert!(witness.has_started(PATIENCE), "{event}: {}", locked.log());
        match event {
            "TERM" | "HUP" | "KILL" => locked.signal(event).expect("it runs"),
            "KILL of the supervisor" => send("KILL", &[supervisor(&locked)]),
            "KILL of the process group" => kill("KILL", &[format!("-{}", locked.pid())]),
            "STOP of the process group" => kill("STOP", &[format!("-{}", locked.pid())]),
            "pkill -9 -f COMMAND" => {
                let all = [vec![locked.pid()], descendants(locked.pid())].concat();
                let is_matched = |process: &u32| {
                    fs::read_to_string(format!("/proc/{process}/cmdline"))
                        .unwrap_or_default()
                        .contains("exec 3>")
                };
                // The holder comes last, because the others end with it.
                let matched: Vec<u32> = all.into_iter().rev().filter(is_matched).collect();
                // Otherwise the shell could exit with its children, before its own signal arrives.
                send("STOP", &matched);
                send("KILL", &matched);
            }
            "the loss of the lock" => {
                assert_locks_expire(&api, &killed);
                cluster.kill(0);
            }
            _ => {}
        }
        assert!(witness.have_all_ended(PATIENCE), "{event}: {}", locked.log());
        // An error means that it has ended.
        let _ = locked.signal("CONT");
        let status = locked.wait_exit(PATIENCE).expect("it ends");
        assert_eq!(status.code(), code, "{event}: {}", locked.log());
        killed.extend(expires.then_some(name));
    }
}

fn assert_locks_expire(api: &str, names: &[&str]) {
    for name in names {
        let (code, said) = ctl(&["--api", api, "lock", name, "--wait", "60", "--", "true"]);
        assert_eq!(code, 0, "{name}: {said}");
    }
}

/// `systemctl stop` sends SIGTERM to each process of a service.
#[test]
fn a_signal_to_all_processes_reaches_a_command_once() {
    let (_cluster, api) = one_node();
    let directory = tempfile::tempdir().expect("a directory");
    // After the file `$0` appears, it runs long enough for a second signal to arrive.
    let script = "trap 'echo told' TERM; echo ready; n=0
        while ! test -e $0; do sleep 0.02 & wait; done
        while test $n -lt 50; do sleep 0.02 & wait; n=$((n+1)); done; exit 7";
    for command in [&["sh", "-c", script][..], &["setsid", "sh", "-c", script]] {
        let sent = directory.path().join(command[0]).with_extension("sent").display().to_string();
        let arguments = [&["--api", &api, "lock", "x", "--"], command, &[&sent]].concat();
        let mut locked = start(&arguments, &directory.path().join(command[0]));
        let is_ready = || locked.log().contains("ready").then_some(());
        assert!(wait_until(PATIENCE, is_ready).is_some(), "{}", locked.log());
        let supervisor = supervisor(&locked);
        send("TERM", &descendants(supervisor)[..1]);
        let is_told = || locked.log().contains("told").then_some(());
        assert!(wait_until(PATIENCE, is_told).is_some(), "{}", locked.log());
        // The holder passes its signal on after 50 ms, and `kill` may stall for longer between two processes.
        send("TERM", &[supervisor, locked.pid()]);
        fs::write(&sent, "").expect("a file");
        let ended = locked.wait_exit(PATIENCE).and_then(|status| status.code());
        assert_eq!((ended, locked.log().matches("told").count()), (Some(7), 1), "{}", locked.log());
    }
}

/// `script` makes a terminal. The terminal sends the signal of a key to all processes of its foreground group.
#[test]
fn a_key_in_the_terminal_reaches_each_process_once() {
    let (_cluster, api) = one_node();
    let cleans = "trap 'sleep 0.3; echo cleaned; exit 5' INT";
    let dumps = "trap 'echo dumped' QUIT";
    let works = "echo ready; while true; do sleep 0.1; done";
    // Each key comes after the line before it.
    for (command, keys, last, code) in [
        (format!("sh -c \"{cleans}; {works}\""), &[("ready", "\u{3}")][..], "cleaned", 5),
        (
            format!("sh -c \"{dumps}; {cleans}; {works}\""),
            &[("ready", "\u{1c}"), ("dumped", "\u{3}")],
            "cleaned",
            5,
        ),
        // Ctrl-Z must not stop a command, which would lose its lock.
        (
            format!("sh -c \"{cleans}; echo ready; sleep 0.3; echo awake; {works}\""),
            &[("ready", "\u{1a}"), ("awake", "\u{3}")],
            "cleaned",
            5,
        ),
        // `timeout` leaves the foreground group.
        (format!("timeout 1000 sh -c \"{works}\""), &[("ready", "\u{3}")], "", 128 + 2),
    ] {
        let quoratectl = binary().with_file_name("quoratectl");
        // `set -m` makes a process group for each command, as in a shell that people type in.
        let line =
            format!("set -m; {} --api {api} lock x -- {command}; exit $?", quoratectl.display());
        // A script ignores these keys in its background.
        let mut script = Command::new("env");
        script.args(["--default-signal=INT,QUIT", "script", "-qec", &line, "/dev/null"]);
        script.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut terminal = script.spawn().expect("the package bsdutils has it");
        let mut keyboard = terminal.stdin.take().expect("a pipe");
        let mut screen = BufReader::new(terminal.stdout.take().expect("a pipe")).lines();
        let mut shows = |text: &str| screen.any(|line| line.is_ok_and(|line| line.contains(text)));
        for (seen, key) in keys {
            assert!(shows(seen), "{command}: no {seen}");
            keyboard.write_all(key.as_bytes()).expect("the terminal is open");
        }
        assert!(shows(last), "{command}: no {last}");
        let status = terminal.wait().expect("it ends");
        assert_eq!(status.code(), Some(code), "{command}");
    }
}

#[test]
fn a_command_that_lost_its_lock_after_the_last_extension_has_failed() {
    let (cluster, api) = one_node();
    let directory = tempfile::tempdir().expect("a directory");
    let end = directory.path().join("end");
    let script = format!("while ! test -e {}; do sleep 0.1; done", end.display());
    let arguments = ["--api", &api, "lock", "x", "--ttl", "3600", "--", "sh", "-c", &script];
    let mut locked = start(&arguments, &directory.path().join("log"));
    cluster.until(|| descendants(locked.pid()).first().copied());

    let client = cluster.client(0);
    let (_, lock) = client.call_with_retry("GET", "/v1/locks/x", None);
    let body = serde_json::json!({"fencing_token": lock["fencing_token"]});
    assert_eq!(client.call_with_retry("POST", "/v1/locks/x/release", Some(&body)).0, 200);
    fs::write(end, "").expect("a file");

    let ended = locked.wait_exit(PATIENCE).and_then(|status| status.code());
    assert_eq!(ended, Some(1), "{}", locked.log());
    assert!(locked.log().contains("the lock was lost"), "{}", locked.log());
}

#[test]
fn a_command_that_lost_its_lock_has_failed_even_if_nobody_reads_messages() {
    let (mut cluster, api) = one_node();
    let directory = tempfile::tempdir().expect("a directory");
    let file = |name: &str| directory.path().join(name);
    let told = file("told");
    let runs = file("runs");
    let script = format!(
        "exec 2>/dev/null; trap 'touch {}; exit 0' TERM; touch {}; while true; do sleep 0.1; done",
        told.display(),
        runs.display()
    );
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let mut quoratectl = Command::new(binary().with_file_name("quoratectl"));
    quoratectl.args(["--api", &api, "lock", "x", "--ttl", "30", "--", "sh", "-c", &script]);
    let mut locked = quoratectl.stderr(writer).spawn().expect("it starts");
    assert!(wait_until(PATIENCE, || runs.exists().then_some(())).is_some());
    cluster.kill(0);
    assert_eq!(locked.wait().expect("it ends").code(), Some(1));
    assert!(told.exists(), "the command had no time to stop");
}

/// `sudo` runs its command as another user. Here a copy of `setpriv` with the set-user-ID bit does.
#[test]
fn a_command_of_another_user_is_named_if_it_cannot_be_stopped() {
    let (_cluster, api) = one_node();
    let directory = tempfile::tempdir().expect("a directory");
    let open = |path: &Path, mode| fs::set_permissions(path, fs::Permissions::from_mode(mode));
    let sudo = directory.path().join("sudo");
    // In a process of its own: a file that this one has open for writing cannot be run.
    let copied = Command::new("cp").arg("/usr/bin/setpriv").arg(&sudo).status();
    let copied = copied.and_then(|_| open(&sudo, 0o4755));
    open(directory.path(), 0o755).expect("it is ours");
    let sudo = sudo.display().to_string();
    let as_nobody = |arguments: &[&str]| {
        let mut command = Command::new("setpriv");
        command.args(["--reuid", "65534", "--clear-groups"]).args(arguments);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    };
    // The build directory may be closed to other users.
    let quoratectl = directory.path().join("quoratectl").display().to_string();
    let built = binary().with_file_name("quoratectl");
    assert!(Command::new("cp").arg(built).arg(&quoratectl).status().is_ok_and(|it| it.success()));
    let works = |arguments: &[&str]| {
        let ended = as_nobody(arguments).spawn().and_then(|it| it.wait_with_output());
        ended.is_ok_and(|it| it.status.success())
    };
    if copied.is_err()
        || !works(&[&sudo, "--reuid", "0", "true"])
        || !works(&[&quoratectl, "--version"])
    {
        return skip("locked_command", "only root can make a program that changes its user");
    }
    let script = "echo runs; read line";
    let lock =
        [&quoratectl, "--api", &api, "lock", "x", "--", &sudo, "--reuid", "0", "sh", "-c", script];
    let log = directory.path().join("log");
    let output = fs::File::create(&log).expect("a file");
    let mut locked = as_nobody(&lock);
    let mut locked = locked
        .stderr(output.try_clone().expect("a file"))
        .stdout(output)
        .spawn()
        .expect("it starts");
    let says = |text: &str| {
        let log = || fs::read_to_string(&log).unwrap_or_default();
        assert!(wait_until(PATIENCE, || log().contains(text).then_some(())).is_some(), "{}", log());
    };
    says("runs");
    let status = Command::new("kill").arg(locked.id().to_string()).status();
    assert!(status.is_ok_and(|it| it.success()));
    says("sudo quoratectl lock");
    // The command ends by itself.
    drop(locked.stdin.take());
    assert!(locked.wait().is_ok());
}
