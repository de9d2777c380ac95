//! Steps that many tests share. They panic where the harness returns an error.

use std::io::{Seek as _, Write as _};
use std::path::Path;
use std::process::{Command, ExitStatus, Output, Stdio};
use std::{fs, io};

use quorate_tests::{Client, Cluster, ClusterOptions, Load, PATIENCE, binary};
use serde_json::{Value, json};

/// Starts a cluster and waits until it is ready. Returns it and its leader.
#[track_caller]
pub(crate) fn ready_cluster(options: ClusterOptions) -> (Cluster, usize) {
    let cluster = Cluster::start(options).expect("the processes start");
    let leader = cluster.ready();
    (cluster, leader)
}

/// A ready cluster of three nodes with these flags, and its leader.
#[track_caller]
pub(crate) fn three_nodes(flags: &[&str]) -> (Cluster, usize) {
    ready_cluster(ClusterOptions::default().with_flags(flags))
}

/// A ready cluster of one node.
#[track_caller]
pub(crate) fn single_node() -> Cluster {
    ready_cluster(ClusterOptions::of(1)).0
}

/// A cluster whose nodes are not started yet.
pub(crate) fn prepared(options: ClusterOptions) -> Cluster {
    Cluster::prepare(options).expect("free ports and directories")
}

/// Waits until the process of a node exits.
#[track_caller]
pub(crate) fn exit_of(cluster: &mut Cluster, node: usize) -> ExitStatus {
    let daemon = cluster.daemon(node).expect("the node was started");
    let status = daemon.wait_exit(PATIENCE);
    status.unwrap_or_else(|| panic!("the process has not exited:\n{}", cluster.logs()))
}

/// Sends SIGTERM to a node.
#[track_caller]
pub(crate) fn sigterm(cluster: &mut Cluster, node: usize) {
    cluster.daemon(node).expect("the node was started").signal("TERM").expect("it runs");
}

/// Stops a node with SIGTERM, and checks that it exits with code 0.
#[track_caller]
pub(crate) fn terminate(cluster: &mut Cluster, node: usize) {
    sigterm(cluster, node);
    assert_eq!(exit_of(cluster, node).code(), Some(0), "{}", cluster.logs());
}

/// Asks the node of `client` to transfer leadership to the node `to`, until that succeeds.
#[track_caller]
pub(crate) fn transfer(cluster: &Cluster, client: &Client, to: usize) {
    let body = json!({ "to": cluster.id(to) });
    let call = || client.call("POST", "/v1/leader/transfer", Some(&body));
    cluster.until(|| call().filter(|(status, _)| *status == 200));
}

/// Runs `quoratectl`, and returns its exit code and all its output.
pub(crate) fn ctl(arguments: &[&str]) -> (i32, String) {
    let mut command = Command::new(binary().with_file_name("quoratectl"));
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.spawn().expect("run `cargo build --bin quoratectl` first");
    let Output { status, stdout, stderr } = child.wait_with_output().expect("the process exits");
    let message = [stdout, stderr].concat();
    (status.code().expect("it was not killed"), String::from_utf8_lossy(&message).into_owned())
}

/// Runs `quoratectl` with the words of `line` at the node `api`, checks that it succeeds, and returns its output.
#[track_caller]
pub(crate) fn ctl_ok(api: &str, line: &str) -> String {
    let (code, said) = ctl_at(api, line);
    assert_eq!(code, 0, "{line}: {said}");
    said
}

/// Like [`ctl`], with the words of `line` at the node `api`.
pub(crate) fn ctl_at(api: &str, line: &str) -> (i32, String) {
    ctl(&["--api", api].into_iter().chain(line.split(' ')).collect::<Vec<_>>())
}

/// Like [`ctl_ok`], and parses the output of `-o json`.
#[track_caller]
pub(crate) fn ctl_json(api: &str, line: &str) -> Value {
    serde_json::from_str(&ctl_ok(api, &format!("-o json {line}"))).expect("one JSON document")
}

/// The command that [`ctl_at`] would run, with `input` as its standard input.
pub(crate) fn ctl_command(api: &str, line: &str, input: &[u8]) -> Command {
    let mut file = tempfile::tempfile().expect("a file");
    file.write_all(input).and_then(|()| file.rewind()).expect("room for the input");
    let mut command = Command::new(binary().with_file_name("quoratectl"));
    command.args(["--api", api]).args(line.split(' ')).stdin(file);
    command
}

/// Copies a directory. Fails if the node renames a file during the copy, as it does for a new
/// segment.
pub(crate) fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if to.is_dir() {
        fs::remove_dir_all(to)?;
    }
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let path = entry?.path();
        let target = to.join(path.file_name().expect("a file has a name"));
        if path.is_dir() {
            copy(&path, &target)?;
        } else {
            fs::copy(&path, target)?;
        }
    }
    Ok(())
}

/// The member `id` in the list of a node.
pub(crate) fn member(client: &Client, id: &str) -> Option<Value> {
    let (_, body) = client.call("GET", "/v1/members", None)?;
    body["members"].as_array()?.iter().find(|member| member["node_id"] == id).cloned()
}

/// Ends `load`, and checks that its history is linearizable and that no acknowledged write is lost.
#[track_caller]
pub(crate) fn finish(load: Load, client: &Client) {
    let report = load.finish(client);
    assert!(report.verdict.is_linearizable(), "{}", report.verdict);
    assert!(report.entered > 0 && report.missing.is_empty(), "lost: {:?}", report.missing);
}
