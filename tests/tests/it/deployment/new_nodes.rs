//! What `quorated` needs beyond loopback before it creates or joins a cluster. Each test has a network of its own.

use std::fs;
use std::path::Path;
use std::process::Command;

use quorate_tests::{Daemon, Namespace, PATIENCE, binary, skip, wait_until};
use tempfile::TempDir;

const HOSTS: &str = "10.0.0.1 one.invalid both.invalid\n10.0.0.2 two.invalid both.invalid\n";

/// A machine with the addresses 10.0.0.1 to 10.0.0.3, and the names in [`HOSTS`].
struct Machine {
    namespace: Namespace,
    directory: TempDir,
}

impl Machine {
    /// Skips the test and returns `None` if the system forbids namespaces.
    fn new() -> Option<Self> {
        let directory = tempfile::tempdir().expect("a directory");
        let hosts = directory.path().join("hosts");
        fs::write(&hosts, HOSTS).expect("a file");
        let script = format!(
            "ip link set lo up
            for n in 1 2 3; do ip address add 10.0.0.$n/32 dev lo; done
            mount --bind {} /etc/hosts",
            hosts.display()
        );
        let namespace = Namespace::new(&script).inspect_err(|error| {
            let why = format!("cannot make a network with `unshare` and `ip`: {error}");
            skip(std::thread::current().name().unwrap_or_default(), &why);
        });
        Some(Self { namespace: namespace.ok()?, directory })
    }

    /// The arguments of `nsenter` that run a program here.
    fn enter(&self, program: &Path, arguments: &str) -> Vec<String> {
        let enter = format!("-t {} -U -m -n --preserve-credentials", self.namespace.pid());
        let words = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        [words(&enter), vec![program.display().to_string()], words(arguments)].concat()
    }

    /// Starts the node `n` on its own directory, with a new log.
    fn start(&self, n: usize, flags: &str) -> Daemon {
        let data = self.directory.path().join(format!("n{n}"));
        let log = data.with_extension("log");
        fs::write(&log, "").expect("a file");
        let flags = format!("--data-dir {} --api-bind 127.0.0.1:808{n} {flags}", data.display());
        Daemon::start(Path::new("nsenter"), &self.enter(&binary(), &flags), &log, None)
            .expect("nsenter runs")
    }

    /// The last line of a node that must refuse its options.
    fn refusal(&self, n: usize, flags: &str) -> String {
        let mut node = self.start(n, flags);
        let code = node.wait_exit(PATIENCE).and_then(|status| status.code());
        assert_eq!(code, Some(64), "{}", node.log());
        node.log().lines().last().unwrap_or_default().to_owned()
    }

    /// Repeats a command of `quoratectl` at the node `n` until its output contains `text`.
    #[track_caller]
    fn wait_for(&self, n: usize, command: &str, text: &str) {
        let ctl = binary().with_file_name("quoratectl");
        let arguments = self.enter(&ctl, &format!("--api 127.0.0.1:808{n} {command}"));
        let mut said = String::new();
        let found = wait_until(PATIENCE, || {
            let output = Command::new("nsenter").args(&arguments).output().expect("nsenter runs");
            let words = String::from_utf8_lossy(&output.stdout);
            said = words.split_whitespace().collect::<Vec<_>>().join(" ");
            said.contains(text).then_some(())
        });
        assert!(found.is_some(), "`{command}` at n{n}: {said}");
    }
}

#[test]
fn a_new_node_starts_once_one_message_has_been_followed() {
    let Some(machine) = Machine::new() else { return };
    let message = machine.refusal(1, "--bind 10.0.0.1");
    let mut flags = "--bind 10.0.0.1".to_owned();
    for (flag, value) in
        [("--insecure-cluster", ""), ("--cluster-name", "shop"), ("--min-nodes", "1")]
    {
        assert!(message.contains(flag), "{message}");
        assert!(machine.refusal(1, &flags).contains(flag), "it is refused until then");
        flags += &format!(" {flag} {value}");
    }
    assert!(!machine.directory.path().join("n1").exists(), "a refusal creates nothing");
    let _node = machine.start(1, &flags);
    machine.wait_for(1, "status", "is the leader");
}

#[test]
fn an_existing_directory_needs_no_name_and_a_new_node_joins_it_as_quorate() {
    let Some(machine) = Machine::new() else { return };
    let on_loopback = machine.start(1, "--enable state");
    machine.wait_for(1, "status", "is the leader");
    drop(on_loopback);
    let _first = machine.start(1, "--bind 10.0.0.1 --insecure-cluster");

    let joining = "--bind 10.0.0.2 --insecure-cluster --seeds 10.0.0.1 --join";
    fs::create_dir_all(machine.directory.path().join("n2/lost+found")).expect("a directory");
    assert!(machine.refusal(2, joining).contains("or to `quorate` if it joins"));
    let _second = machine.start(2, &format!("{joining} --cluster-name quorate"));
    machine.wait_for(2, "probe readyz", "ready");
}

#[test]
fn a_seed_name_with_two_addresses_joins_a_cluster_but_creates_none() {
    let Some(machine) = Machine::new() else { return };
    let start = |n, seeds| {
        let flags = "--cluster-name shop --insecure-cluster --min-nodes 2";
        machine.start(n, &format!("--bind 10.0.0.{n} --seeds {seeds} {flags}"))
    };
    let refusing = [1, 2].map(|n| start(n, "both.invalid"));
    for n in [1, 2] {
        machine.wait_for(n, "status", "the seed both.invalid:7946 has several addresses");
    }
    drop(refusing);

    let _first = [1, 2].map(|n| start(n, "one.invalid,two.invalid"));
    machine.wait_for(1, "status", "is the leader");
    let _third = start(3, "both.invalid");
    machine.wait_for(3, "probe readyz", "ready");
}
