//! `quoratectl kv watch`, while nodes fail.

use std::process::Child;

use quorate_tests::{PATIENCE, wait_until};
use serde_json::json;
use tempfile::NamedTempFile;

use super::foreign_responses::server;
use crate::common::{ctl_at, ctl_command, ctl_ok, single_node, three_nodes};

/// A running watch, killed when dropped.
struct Watch {
    process: Child,
    output: NamedTempFile,
}

impl Watch {
    fn start(api: &str, arguments: &str) -> Self {
        let output = NamedTempFile::new().expect("a file");
        let file = || output.as_file().try_clone().expect("a descriptor");
        let mut command = ctl_command(api, &format!("kv watch {arguments}"), b"");
        let process = command.stdout(file()).stderr(file()).spawn().expect("it starts");
        Self { process, output }
    }

    fn text(&self) -> String {
        std::fs::read_to_string(&self.output).expect("text")
    }

    #[track_caller]
    fn wait_for(&self, wanted: &str) {
        let found = wait_until(PATIENCE, || self.text().contains(wanted).then_some(()));
        assert!(found.is_some(), "no {wanted:?} in {:?}", self.text());
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn check_resumes_after(signal: &str) {
    let (mut cluster, leader) = three_nodes(&[]);
    let follower = (leader + 1) % 3;
    let api = cluster.api_address(leader).to_owned();
    let before = cluster.client(leader).put_with_retry("other", "0");
    ctl_ok(&api, "kv put a&b/\n \u{1b}");
    let both = format!("{},{api}", cluster.api_address(follower));
    let watch = Watch::start(&both, &format!("a&b/ --after {before}"));
    watch.wait_for("set");
    cluster.daemon(follower).expect("it runs").signal(signal).expect("it runs");
    for line in ["kv put a&b/k 2", "kv put another 3", "kv delete a&b/k"] {
        ctl_ok(&api, line);
    }
    watch.wait_for("deleted\ta&b/k\n");
    let text = watch.text();
    let changes: Vec<&str> =
        text.lines().filter_map(|line| Some(line.split_once('\t')?.1)).collect();
    assert_eq!(changes, ["set\ta&b/\\n\t\\u{1b}", "set\ta&b/k\t2", "deleted\ta&b/k"]);
}

#[test]
fn a_watch_prints_each_change_once_although_its_node_dies() {
    check_resumes_after("KILL");
}

#[test]
#[ignore = "slow"]
fn a_watch_leaves_a_node_that_hangs() {
    check_resumes_after("STOP");
}

#[test]
fn a_watch_leaves_a_node_that_keeps_ending_it() {
    let cluster = single_node();
    let before = cluster.client(0).put_with_retry("k", "old");
    cluster.client(0).put_with_retry("k", "new");
    let (_, info) = cluster.client(0).call_with_retry("GET", "/v1/cluster", None);
    let first_event = format!("id: {before}\ndata: {}\n\n", json!({"type": "watching"}));
    let partitioned = server(move |request| {
        let body =
            if request.contains("/v1/watch") { first_event.clone() } else { info.to_string() };
        ("200 OK".to_owned(), body)
    });
    let watch = Watch::start(&format!("{partitioned},{}", cluster.api_address(0)), "-o json");
    watch.wait_for(r#""value": "new""#);
}

#[test]
fn a_watch_reports_a_gap_an_outage_and_another_cluster() {
    let mut cluster = single_node();
    let mut watch = Watch::start(cluster.api_address(0), "--after 1000000");
    watch.wait_for("\tgap\tchanges after revision 1000000");
    cluster.kill(0);
    watch.wait_for("waiting for a node");
    assert_eq!(ctl_at(cluster.api_address(0), "kv watch").0, 1);
    std::fs::remove_dir_all(cluster.data_dir(0)).unwrap();
    cluster.start_node(0).unwrap();
    watch.wait_for("cannot continue");
    assert_eq!(watch.process.wait().unwrap().code(), Some(1));
}
