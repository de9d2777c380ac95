//! Drives real nodes through every operation, with a client that checks each response against the document.

use std::os::unix::fs::OpenOptionsExt as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io::Write as _, thread};

use quorate_tests::{Cluster, ClusterOptions, PATIENCE, with_stable_leader};
use serde_json::Value;

use super::document::{Checked, Coverage, Operation};
use crate::common::{prepared, ready_cluster};

#[test]
fn responses_match_their_schemas() {
    let coverage = Coverage::default();
    thread::scope(|scope| {
        for scenario in [one_node, before_a_cluster, failover, member_changes, rolled_back_writes] {
            let coverage = &coverage;
            scope.spawn(move || scenario(coverage));
        }
    });
    // A recovery needs 30 s without a leader, and a restore a binary body. Only their refusals are checked here.
    let unchecked = ["POST /v1/recover", "POST /v1/restore"];
    assert_eq!(coverage.missing(), unchecked, "call each new operation in this file");
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

fn one_node(coverage: &Coverage) {
    let directory = tempfile::tempdir().expect("a directory");
    let keyring = directory.path().join("keyring");
    let file = fs::File::options().write(true).create_new(true).mode(0o600).open(&keyring);
    writeln!(file.expect("a file"), "{}", "0123".repeat(16)).expect("it is written");
    let file = "[replication]\nmode = 'multi_master'\n";
    let options = ClusterOptions { file: Some(file.into()), ..ClusterOptions::of(1) };
    let check = format!("data={{ disk = '{}', free = '1KiB' }}", directory.path().display());
    let flags = ["--keyring-file", &keyring.display().to_string(), "--check", &check];
    let (cluster, _) = ready_cluster(options.with_flags(&flags));
    let api = coverage.client(&cluster, 0);
    keys(&api);
    locks_and_sessions(&api);
    multi_master(&api);
    gossip_keys(&api);
    jobs(&api, &cluster);
    errors(&api);
    api.ok("GET /v1/health/data");
    api.ok(r#"POST /v1/backup/failed {"lacks_room":true}"#);
    api.ok("POST /v1/backup/completed");
    api.with("accept: application/openmetrics-text\r\n").ok("GET /metrics");
    api.until_set("GET /v1/history", "/samples/0");
    read_everything(&api);
}

/// Sends every `GET` without a path parameter once, except for the streams.
fn read_everything(api: &Checked<'_>) {
    for operation in Operation::all().filter(|it| it.method == "GET" && !it.path.contains('{')) {
        if operation.spec["responses"]["200"]["content"].get("text/event-stream").is_none() {
            api.call(&operation.name()).expect("a response");
        }
    }
}

fn keys(api: &Checked<'_>) {
    let written = api.ok(r#"PUT /v1/kv/a {"value":"1","consistency":"strong"}"#);
    api.ok(&format!("GET /v1/writes/{}-{}", written["log_id"]["term"], written["log_id"]["index"]));
    api.ok(r#"PUT /v1/kv/_w?key_encoding=base64url {"value":"/w==","encoding":"base64"}"#);
    api.ok(r#"PUT /v1/kv/b?consistency=eventual {"value":"1"}"#);
    api.with("content-type: application/octet-stream\r\n").ok("PUT /v1/kv/c plain");
    api.with("accept: application/octet-stream\r\n").ok("GET /v1/kv/c");
    api.ok("GET /v1/kv/a");
    api.ok("GET /v1/ttl/a");
    api.ok(r#"PUT /v1/kv/t {"value":"1","ttl_ms":3600000}"#);
    api.ok("GET /v1/ttl/t");
    api.ok(r#"POST /v1/kv/a/cas {"expected":null,"value":"2"}"#);
    api.ok(r#"POST /v1/kv/a/cas {"expected":"1","value":null}"#);
    let conditions = r#"[{"key":"a","value":null},{"key":"b","revision":1}]"#;
    let changes =
        r#""then":[{"delete":{"key":"b"}}],"otherwise":[{"set":{"key":"b","value":"2"}}]"#;
    api.ok(&format!(r#"POST /v1/txn {{"conditions":{conditions},{changes}}}"#));
    api.ok("GET /v1/kv?reverse=true");
    api.ok(r#"POST /v1/get-many {"keys":["t","absent"]}"#);
    api.ok("DELETE /v1/kv?prefix=t");
    api.ok("DELETE /v1/kv/c");
    api.stream("/v1/watch?after=0", "deleted");
    api.stream("/v1/events?after=0", "became_leader");
}

fn locks_and_sessions(api: &Checked<'_>) {
    let acquire = r#"POST /v1/locks/l/acquire {"ttl_ms":600000,"owner":"me"}"#;
    let token = &api.ok(acquire)["fencing_token"];
    api.expect(409, r#"POST /v1/locks/l/acquire {"ttl_ms":600000}"#);
    api.ok("GET /v1/locks");
    api.ok("GET /v1/locks/l");
    api.ok(&format!(
        r#"POST /v1/txn {{"conditions":[{{"lock":"l","fencing_token":{token}}}],"then":[]}}"#
    ));
    api.ok(&format!(r#"POST /v1/locks/l/extend {{"fencing_token":{token}}}"#));
    api.ok(&format!(r#"POST /v1/locks/l/release {{"fencing_token":{token}}}"#));
    api.expect(409, &format!(r#"POST /v1/locks/l/break {{"fencing_token":{token}}}"#));
    let token = &api.ok(acquire)["fencing_token"];
    api.ok(&format!(r#"POST /v1/locks/-/break?name=l {{"fencing_token":{token}}}"#));
    let session = &api.ok(r#"POST /v1/sessions {"ttl_ms":600000}"#)["session"];
    api.ok(&format!(r#"PUT /v1/kv/d {{"value":"1","session":{session}}}"#));
    api.ok(&format!("POST /v1/sessions/{session}/keepalive"));
    api.ok(&format!("DELETE /v1/sessions/{session}"));
    api.expect(410, &format!("POST /v1/sessions/{session}/keepalive"));
}

fn multi_master(api: &Checked<'_>) {
    api.ok(r#"POST /v1/merged/register/r {"value":"1","consistency":"quorum"}"#);
    api.ok(r#"POST /v1/merged/counter/c {"add":-1}"#);
    api.ok(r#"POST /v1/merged/set/s {"insert":"red"}"#);
    for name in ["register/r", "counter/c", "set/s"] {
        api.ok(&format!("GET /v1/merged/{name}"));
    }
}

fn gossip_keys(api: &Checked<'_>) {
    let ring = api.ok(&format!(r#"POST /v1/keyring/install {{"key":"{}"}}"#, "4567".repeat(16)));
    let old = &ring["keys"][0]["id"];
    let new = &ring["keys"][1]["id"];
    api.expect(412, &format!(r#"POST /v1/keyring/remove {{"id":{old}}}"#));
    api.ok(&format!(r#"POST /v1/keyring/use {{"id":{new}}}"#));
    api.ok(&format!(r#"POST /v1/keyring/remove {{"id":{old}}}"#));
    api.ok(r#"POST /v1/keyring/plain {"plain":"accepted"}"#);
}

/// A job succeeds once and then fails, so that its status has all optional parts.
fn jobs(api: &Checked<'_>, cluster: &Cluster) {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let client = quorate_client::Client::builder().cluster_name("test");
    let client = runtime.block_on(client.connect([cluster.cluster_address(0)])).expect("a client");
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let fails = Arc::new(AtomicBool::new(false));
    let failing = Arc::clone(&fails);
    let job = client.job("j").cron("0 0 0 1 1 * 2999", "UTC").until(stopped).try_run(move |_| {
        let fails = failing.load(Ordering::SeqCst);
        async move { if fails { Err("the bank is closed".into()) } else { Ok(()) } }
    });
    let job = runtime.spawn(job);
    api.until_set("GET /v1/jobs/j", "/next_ms");
    api.expect(202, "POST /v1/jobs/j/run");
    api.until_set("GET /v1/jobs/j", "/history/0");
    fails.store(true, Ordering::SeqCst);
    api.expect(202, "POST /v1/jobs/j/run");
    api.until_set("GET /v1/jobs", "/jobs/0/run/error");
    api.expect(409, "DELETE /v1/jobs/j");
    drop(stop);
    runtime.block_on(job).expect("no panic").expect("the job ends");
    api.ok("DELETE /v1/jobs/j");
}

fn errors(api: &Checked<'_>) {
    api.expect(400, r#"PUT /v1/kv/a {"valeu":"1"}"#);
    api.expect(400, "GET /read-only?max_lag=much");
    api.with("origin: null\r\n").expect(403, "DELETE /v1/kv/a");
    api.expect(404, "GET /v1/kv/absent");
    api.expect(409, "POST /v1/recover");
    api.expect(412, "DELETE /v1/members/n1");
    api.expect(413, &format!("GET /v1/kv/{}", "k".repeat(10_000)));
    api.expect(501, "GET /v1/kv/a?revision=1");
    api.expect(503, "POST /v1/failover/pause");
}

/// Without a cluster, many fields are null and most routes fail.
fn before_a_cluster(coverage: &Coverage) {
    let mut cluster =
        prepared(ClusterOptions { file: Some(String::new()), ..ClusterOptions::of(2) });
    cluster.start_node_with(0, &["--ephemeral".to_owned()]).expect("it starts");
    let api = coverage.client(&cluster, 0);
    api.ok("GET /v1/status");
    read_everything(&api.with("quorate-deadline-ms: 10\r\n"));
    api.expect(400, "POST /v1/restore");
    api.ok("POST /v1/init");
    api.expect(409, "POST /v1/restore");
    api.expect(409, "POST /v1/init");
}

fn failover(coverage: &Coverage) {
    let file = "[failover]\nenabled = true\n[replication]\nmode = 'multi_master'\n";
    let (mut cluster, _) =
        ready_cluster(ClusterOptions { file: Some(file.into()), ..ClusterOptions::default() });
    let api = coverage.client(&cluster, 0);
    api.ok(r#"POST /v1/failover/switchover {"reason":"a test"}"#);
    api.ok("POST /v1/failover/failover");
    api.ok("POST /v1/failover/failback");
    api.ok("POST /v1/failover/pause");
    api.ok("POST /v1/failover/resume");
    for probe in ["GET /primary", "GET /secondary"] {
        let ask = |node| coverage.client(&cluster, node).call(probe);
        cluster.until(|| (0..3).filter_map(ask).find(|reply| reply.status == 200));
    }
    api.ok("GET /v1/can-stop/n2");
    api.ok("GET /v1/failover");
    api.ok("GET /v1/replication");
    api.until_set("GET /v1/merged", "/masters/0");
    api.ok("POST /v1/leader/transfer");
    let ask = |node| {
        coverage.client(&cluster, node).with("quorate-forward: never\r\n").call("GET /v1/kv")
    };
    cluster.until(|| (0..3).filter_map(ask).find(|reply| reply.status == 421));
    // This error names the nodes that lack the write.
    cluster.kill(2);
    let strong = r#"PUT /v1/kv/a?consistency=strong {"value":"1"}"#;
    api.with("quorate-deadline-ms: 500\r\n").until_set(strong, "/missing");
    read_everything(&api);
}

fn member_changes(coverage: &Coverage) {
    let options = ClusterOptions::default().with_flags(&["--autopilot", "false"]);
    // Most changes cannot be repeated after an unknown outcome.
    with_stable_leader(&options, |cluster, leader| {
        let new = cluster.add_node().expect("free ports");
        cluster.start_node(new).expect("it starts");
        let api = coverage.client(cluster, leader);
        let old = cluster.id((leader + 1) % 3);
        api.change(r#"POST /v1/members {"node_id":"n4"}"#)?;
        api.change(r#"POST /v1/members/n4/priority {"priority":50}"#)?;
        api.change("POST /v1/members/n4/promote")?;
        api.change(r#"POST /v1/members/n4/kind {"kind":"learner"}"#)?;
        api.change(&format!(r#"POST /v1/members/{old}/replace {{"with":"n4"}}"#))?;
        api.change("DELETE /v1/members/n4")?;
        Ok(())
    });
}

fn rolled_back_writes(coverage: &Coverage) {
    let (mut cluster, _) =
        ready_cluster(ClusterOptions { network: Some(1), ..ClusterOptions::default() });
    for command in ["resubmit", "discard"] {
        let leader = write_on_a_partitioned_leader(coverage, &cluster);
        cluster.kill(leader);
        coverage.client(&cluster, (leader + 1) % 3).ok(r#"PUT /v1/kv/b {"value":"1"}"#);
        cluster.network().heal();
        cluster.start_node(leader).expect("the node restarts");
        let api = coverage.client(&cluster, leader);
        let list = api.until_set("GET /v1/replication/rejected", "/rejected_tails/0");
        let batch = format!("/v1/replication/rejected/{}", text(&list["rejected_tails"][0]["id"]));
        api.ok(&format!("GET {batch}"));
        api.ok(&format!("POST {batch}/{command}"));
    }
}

/// Returns the leader, which stays partitioned. If it steps down before the write, the step is repeated.
fn write_on_a_partitioned_leader(coverage: &Coverage, cluster: &Cluster) -> usize {
    cluster.until(|| {
        cluster.network().heal();
        let leader = cluster.wait_ready(PATIENCE)?;
        let others: Vec<_> = (0..3).filter(|n| *n != leader).map(|n| cluster.id(n)).collect();
        cluster.network().split(&[&[cluster.id(leader)], &others]);
        let api = coverage.client(cluster, leader).with("quorate-deadline-ms: 100\r\n");
        let reply = api.call(r#"PUT /v1/kv/a?consistency=eventual {"value":"1"}"#)?;
        (reply.status == 200).then_some(leader)
    })
}
