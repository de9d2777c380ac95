//! `quorated --ephemeral`: every process has a new name, a new address and an empty directory.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use quorate_tests::{Client, Daemon, PATIENCE, binary, free_port, wait_until};
use serde_json::json;
use tempfile::TempDir;

/// Starts pods, each with all earlier ones as its seeds.
struct Deployment {
    directory: TempDir,
    seeds: Vec<String>,
    /// How long a pod that stops waits for a replacement.
    leave_timeout: &'static str,
}

struct Pod {
    process: Daemon,
    api: String,
    client: Client,
}

impl Deployment {
    fn new() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        Self { directory, seeds: Vec::new(), leave_timeout: "1m" }
    }

    fn start(&mut self) -> Pod {
        self.start_at(free_port())
    }

    fn start_at(&mut self, port: u16) -> Pod {
        let api = format!("127.0.0.1:{}", free_port());
        let directory = self.directory.path();
        self.seeds.push(format!("127.0.0.1:{port}"));
        let flags = format!(
            "--ephemeral --preset wan --leave-timeout {} --stabilisation 1s --bind 127.0.0.1:{port} \
             --api-bind {api} --seeds {}",
            self.leave_timeout,
            self.seeds.join(",")
        );
        let program = [format!("TMPDIR={}", directory.display()), binary().display().to_string()];
        let arguments: Vec<String> =
            program.into_iter().chain(flags.split(' ').map(str::to_owned)).collect();
        let process = Daemon::start(
            Path::new("env"),
            &arguments,
            &directory.join(format!("{port}.log")),
            None,
        );
        Pod {
            process: process.expect("it starts"),
            client: Client::new(&api).within(PATIENCE),
            api,
        }
    }

    /// Three voters, after `quoratectl init`.
    fn install(&mut self) -> [Pod; 3] {
        let pods = [(); 3].map(|()| self.start());
        pods[0].until_advised("quoratectl init");
        assert!(!pods.iter().any(|pod| pod.client.probe("/readyz")));
        assert_eq!(pods[0].quoratectl(&["init"]).0, Some(0));
        for pod in &pods {
            pod.until("three voters", || pod.client.probe("/readyz") && pod.voters() == 3);
        }
        pods
    }
}

impl Pod {
    fn until(&self, what: &str, condition: impl Fn() -> bool) {
        assert!(
            wait_until(PATIENCE * 2, || condition().then_some(())).is_some(),
            "never: {what}\n{}",
            self.process.log()
        );
    }

    fn quoratectl(&self, arguments: &[&str]) -> (Option<i32>, String) {
        let output = Command::new(binary().with_file_name("quoratectl"))
            .args(["--api", &self.api])
            .args(arguments)
            .output();
        let output = output.expect("quoratectl is built");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        (output.status.code(), text.split_whitespace().collect::<Vec<_>>().join(" "))
    }

    fn advice(&self) -> String {
        self.quoratectl(&["status"]).1
    }

    fn until_advised(&self, text: &str) {
        self.until(text, || {
            self.client
                .call("GET", "/v1/cluster", None)
                .is_some_and(|it| it.0 == 200 && it.1.to_string().contains(text))
        });
    }

    fn voters(&self) -> u64 {
        self.client
            .call("GET", "/v1/cluster", None)
            .and_then(|it| it.1["quorum"]["voters"].as_u64())
            .unwrap_or(0)
    }

    /// Takes a lock, and returns its fencing token.
    fn token(&self, lock: &str) -> u64 {
        let path = format!("/v1/locks/{lock}/acquire");
        let body = json!({ "owner": "test", "ttl_ms": 60_000 });
        let acquire = || {
            self.client
                .call("POST", &path, Some(&body))
                .and_then(|it| it.1["fencing_token"].as_u64())
        };
        wait_until(PATIENCE, acquire).expect("a lock")
    }

    /// Sends SIGTERM, and returns the log once the process has exited.
    fn stop(mut self) -> String {
        self.process.signal("TERM").expect("it runs");
        assert!(
            self.process.wait_exit(PATIENCE).is_some_and(|status| status.success()),
            "{}",
            self.process.log()
        );
        self.process.log()
    }
}

#[test]
fn data_survives_a_rollout_and_tokens_survive_the_loss_of_all_data() {
    let mut deployment = Deployment::new();
    let old = deployment.install();
    old[0].client.put_with_retry("kept", "yes");
    let (code, refusal) = old[1].quoratectl(&["init"]);
    assert!(code == Some(1) && refusal.contains("a cluster already exists"), "{refusal}");
    // These pods will stop without a replacement.
    deployment.leave_timeout = "4s";
    let new = old.map(|old| {
        let new = deployment.start();
        new.until("it is ready", || new.client.probe("/readyz"));
        assert!(old.stop().contains("this node has left the cluster"));
        new
    });
    assert_eq!(new[0].client.get_with_retry("kept").map(|item| item.value).as_deref(), Some("yes"));
    let token = new[0].token("before");

    // The strategy `Recreate`.
    let logs = new.map(Pod::stop);
    assert!(logs[2].contains("the last copy of the data is stopping"), "{logs:?}");
    let [pod, _others @ ..] = deployment.install();
    assert!(pod.client.get_with_retry("kept").is_none() && pod.token("after") > token);
}

#[test]
fn a_backup_is_restored_into_running_pods() {
    let mut deployment = Deployment::new();
    let backup = deployment.directory.path().join("backup").display().to_string();
    let old = deployment.install();
    // The backup is larger than any other request may be.
    let value = "v".repeat(900_000);
    for key in 0..6 {
        old[0].client.put_with_retry(&key.to_string(), &value);
    }
    assert_eq!(old[0].quoratectl(&["backup", &backup]).0, Some(0));
    let token = old[0].token("after-the-backup");
    let (code, refusal) = old[1].quoratectl(&["init", "--from", &backup]);
    assert!(code == Some(1) && refusal.contains("a cluster already exists"), "{refusal}");
    drop(old);

    let new = [deployment.start(), deployment.start()];
    new[0].until_advised("init --from");
    let (code, refusal) = new[0].quoratectl(&["init", "--from", "-"]);
    assert!(code == Some(3) && refusal.contains("kubectl exec -i"), "{refusal}");
    let (code, text) = new[0].quoratectl(&["init", "--from", &backup]);
    assert_eq!(code, Some(0), "{text}");
    new[1].until("it joins", || new[1].client.probe("/readyz"));
    assert!(new[1].client.get_with_retry("5").is_some_and(|item| item.value == value));
    assert!(new[1].token("restored") > token);
}

#[test]
fn the_status_leads_through_a_live_recovery() {
    let mut deployment = Deployment::new();
    let [survivor, killed @ ..] = deployment.install();
    survivor.client.put_with_retry("kept", "yes");
    assert!(survivor.client.get_with_retry("kept").is_some());
    let token = survivor.token("before");
    survivor.until("it has the write", || {
        survivor
            .client
            .call("GET", "/v1/kv/kept?consistency=local", None)
            .is_some_and(|it| it.0 == 200)
    });
    drop(killed);
    let new = deployment.start();
    let (code, refusal) = survivor.quoratectl(&["recover", "--live"]);
    assert!(code == Some(1) && refusal.contains("in the last 30 s"), "{refusal}");

    new.until_advised("recover --live");
    assert!(survivor.advice().contains("These voters are missing"), "{}", survivor.advice());
    for (command, refusal) in [
        (&["init"][..], "a cluster already exists"),
        (&["recover", "--live"], "has the newest data"),
    ] {
        let (code, text) = new.quoratectl(command);
        assert!(code == Some(1) && text.contains(refusal), "{text}");
    }
    assert_eq!(survivor.quoratectl(&["recover", "--live"]).0, Some(0));
    new.until("it joins", || new.client.probe("/readyz"));
    assert_eq!(new.client.get_with_retry("kept").map(|item| item.value).as_deref(), Some("yes"));
    assert!(new.token("after") > token);
}

#[test]
fn the_default_directory_is_private_and_a_prepared_one_is_refused() {
    let mut deployment = Deployment::new();
    let ports = [free_port(), free_port()];
    let [own, planted] =
        ports.map(|port| deployment.directory.path().join(format!("quorate-quorate-{port}")));
    let pod = deployment.start_at(ports[0]);
    pod.until_advised("quoratectl");
    assert_eq!(own.metadata().unwrap().permissions().mode() & 0o777, 0o700);
    std::os::unix::fs::symlink(deployment.directory.path(), planted).unwrap();
    let mut refused = deployment.start_at(ports[1]).process;
    assert!(refused.wait_exit(PATIENCE).is_some_and(|status| !status.success()));
    assert!(refused.log().contains("not a private directory of this user"), "{}", refused.log());
}

#[test]
fn a_pod_hands_over_after_a_second_signal_and_gives_up_at_a_third() {
    let signal_twice = |pod: &Pod| {
        pod.process.signal("TERM").expect("it runs");
        pod.until("it drains", || pod.process.log().contains("draining"));
        pod.process.signal("TERM").expect("it runs");
        pod.until("it hurries", || pod.process.log().contains("second signal"));
    };
    let mut deployment = Deployment::new();
    deployment.leave_timeout = "10m";
    let mut old = deployment.start();
    old.until_advised("quoratectl init");
    assert_eq!(old.quoratectl(&["init"]).0, Some(0));
    old.client.put_with_retry("kept", "yes");
    signal_twice(&old);

    let new = deployment.start();
    assert!(old.process.wait_exit(PATIENCE * 2).is_some_and(|status| status.success()));
    assert!(old.process.log().contains("this node has left the cluster"), "{}", old.process.log());
    assert_eq!(new.client.get_with_retry("kept").map(|item| item.value).as_deref(), Some("yes"));

    signal_twice(&new);
    assert!(new.stop().contains("without handing over its vote"));
}
