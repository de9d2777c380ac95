//! Nodes under too many connections and large requests, and their reaction to SIGTERM at any
//! moment.

use std::ffi::OsStr;
use std::io::{BufRead as _, BufReader};
use std::net::TcpStream;
use std::os::unix::ffi::OsStrExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use quorate_tests::{
    Cluster, ClusterOptions, Outcome, PATIENCE, RawHttp, binary, skip, wait_until,
};
use serde_json::json;

use crate::common::{exit_of, prepared, ready_cluster, sigterm, single_node, terminate};

fn one_node_with(options: ClusterOptions) -> Cluster {
    ready_cluster(ClusterOptions { nodes: 1, ..options }).0
}

/// A cluster of one node with few file descriptors and small journal segments, and the directory of
/// its configuration.
fn with_small_limits() -> (Cluster, tempfile::TempDir) {
    let directory = tempfile::tempdir().expect("a directory");
    let config = directory.path().join("q.toml");
    std::fs::write(&config, "[storage]\nsegment_bytes = 65536\n").expect("a file");
    let flags = vec!["--config".into(), config.display().to_string()];
    let options = ClusterOptions { limit: Some("-n 128".into()), flags, ..Default::default() };
    (one_node_with(options), directory)
}

/// Idle connections: more than the node has files, and up to 200 if the kernel accepts them.
fn silent(address: &str) -> Vec<TcpStream> {
    let address = address.parse().expect("an address");
    let connect = |timeout| TcpStream::connect_timeout(&address, timeout);
    let mut storm: Vec<TcpStream> =
        (0..=128).map(|_| connect(PATIENCE).expect("the kernel accepts it")).collect();
    storm.extend((storm.len()..200).map_while(|_| connect(Duration::from_secs(1)).ok()));
    storm
}

fn assert_logged(cluster: &Cluster, text: &str) {
    let logged = wait_until(PATIENCE, || cluster.log(0).contains(text).then_some(()));
    assert!(logged.is_some(), "{}", cluster.logs());
}

/// Writes enough data for several new journal segments.
fn change_segments(wire: &mut RawHttp) {
    let body = json!({ "value": "v".repeat(10_000) }).to_string();
    for n in 0..40 {
        let reply = wire.call("PUT", &format!("/v1/kv/{n}"), "", body.as_bytes());
        assert_eq!(reply.expect("an answer").status, 200, "write {n}");
    }
}

#[test]
fn too_many_api_connections_leave_files_for_the_journal() {
    let (mut cluster, _directory) = with_small_limits();
    let storm = silent(cluster.api_address(0));
    let mut wire = RawHttp::connect(cluster.api_address(0)).expect("the node listens");
    change_segments(&mut wire);
    assert!(cluster.daemon(0).expect("the node was started").is_running(), "{}", cluster.logs());
    drop(storm);
    let mut late = RawHttp::connect(cluster.api_address(0)).expect("the node listens");
    assert_eq!(late.call("GET", "/v1/kv/0", "", b"").expect("an answer").status, 200);
}

#[cfg(target_os = "linux")]
#[test]
fn a_node_outlasts_a_shortage_of_file_descriptors() {
    let (cluster, _directory) = with_small_limits();
    let limit_files = |count: u32| {
        let options = [format!("--pid={}", cluster.pids()[0]), format!("--nofile={count}:")];
        Command::new("prlimit").args(options).status().is_ok_and(|status| status.success())
    };
    let mut wire = RawHttp::connect(cluster.api_address(0)).expect("the node listens");
    wire.call("GET", "/livez", "", b"").expect("an answer");
    if !limit_files(3) {
        return skip(
            "the shortage of file descriptors",
            "prlimit, of util-linux, is not installed",
        );
    }
    std::thread::scope(|scope| {
        scope.spawn(|| change_segments(&mut wire));
        assert_logged(&cluster, "wait for a free file descriptor");
        assert!(limit_files(128));
    });
}

#[test]
fn idle_api_connections_make_room_and_busy_ones_stay() {
    let (cluster, _directory) = with_small_limits();
    let connect = || RawHttp::connect(cluster.api_address(0)).expect("the node listens");
    let is_live =
        |wire: &mut RawHttp| wire.call("GET", "/livez", "", b"").map(|it| it.status == 200);
    let mut watch = connect();
    watch.ask("GET", "/v1/watch?prefix=k&after=0", "", b"").expect("sent");
    assert_eq!(watch.receive_head().expect("a response").status, 200);
    let mut upload = connect();
    let body = json!({ "value": "v" }).to_string();
    let head = format!(
        "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\
         Expect: 100-continue\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    upload.send(head.as_bytes()).expect("sent");
    assert_eq!(upload.receive_head().expect("a response").status, 100);

    // The node serves 64 connections.
    let mut idle = Vec::new();
    for _ in 0..100 {
        let mut wire = connect();
        assert!(is_live(&mut wire).expect("a response"));
        idle.push(wire);
    }
    assert!(is_live(&mut idle[0]).is_err(), "the oldest was closed");
    assert!(is_live(&mut idle[99]).expect("the newest is open"));
    upload.send(body.as_bytes()).expect("sent");
    assert_eq!(upload.receive().expect("a response").status, 200);
    while !watch.line().expect("the watch is open").starts_with("data:") {}
    assert_logged(&cluster, "limit of connections");
}

#[test]
fn a_busy_api_connection_makes_room_after_its_response() {
    let (cluster, _directory) = with_small_limits();
    let connect = || RawHttp::connect(cluster.api_address(0)).expect("the node listens");
    let head = b"PUT /v1/kv/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 13\r\n\r\n";
    // The node serves 64 connections, and each of these always has an open request.
    let mut busy: Vec<_> = (0..64).map(|_| connect()).collect();
    for wire in &mut busy {
        wire.send(head).expect("sent");
    }
    let mut probe = connect();
    probe.ask("GET", "/livez", "", b"").expect("sent");
    let last_response = wait_until(PATIENCE, || {
        busy[0].send(&[br#"{"value":"v"}"#, &head[..]].concat()).expect("sent");
        let reply = busy[0].receive().expect("a response");
        (reply.header("connection") == Some("close")).then_some(reply.status)
    });
    assert_eq!(last_response, Some(200));
    assert_eq!(probe.receive().expect("a response").status, 200);
}

#[test]
fn quiet_watches_leave_connections_for_probes_and_writes() {
    let (cluster, _directory) = with_small_limits();
    let connect = || RawHttp::connect(cluster.api_address(0)).expect("the node listens");
    let watch = || {
        let mut wire = connect();
        wire.ask("GET", "/v1/watch?prefix=quiet&after=0", "", b"").expect("sent");
        let status = wire.receive_head().expect("a response").status;
        assert!(matches!(status, 200 | 429), "{status}");
        (status == 200).then_some(wire)
    };
    // The node serves 64 connections.
    let mut watches: Vec<_> = (0..64).filter_map(|_| watch()).collect();
    assert_eq!(watches.len(), 48);
    let call = |method, path, body: &str| {
        connect().call(method, path, "", body.as_bytes()).expect("a response").status
    };
    assert_eq!(call("GET", "/livez", ""), 200);
    assert_eq!(call("POST", "/v1/locks/a/acquire", r#"{"ttl_ms":600000,"timeout_ms":1000}"#), 200);
    assert_eq!(call("POST", "/v1/locks/a/acquire", r#"{"ttl_ms":600000,"timeout_ms":1000}"#), 429);
    watches.pop();
    assert!(wait_until(PATIENCE, watch).is_some(), "a closed watch makes room");
}

#[test]
fn the_health_summary_names_the_limit_of_clients() {
    let (cluster, _directory) = with_small_limits();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let connect = || {
        let builder = quorate_client::Client::builder().cluster_name("test");
        runtime.block_on(builder.connect([cluster.cluster_address(0)]))
    };
    // The node accepts 8.
    let clients: Vec<_> = (0..9).map_while(|_| connect().ok()).collect();
    assert_eq!(clients.len(), 8);
    let mut wire = RawHttp::connect(cluster.api_address(0)).expect("the node listens");
    let reported = wait_until(PATIENCE, || {
        let info = wire.call("GET", "/v1/cluster", "", b"").expect("a response").json();
        info["summary"].to_string().contains("too many are connected").then_some(())
    });
    assert!(reported.is_some(), "{}", cluster.logs());
    assert_logged(&cluster, "too many are connected");
}

#[test]
fn too_many_cluster_connections_leave_files_for_the_journal() {
    let (mut cluster, _directory) = with_small_limits();
    let mut wire = RawHttp::connect(cluster.api_address(0)).expect("the node listens");
    assert_eq!(wire.call("GET", "/livez", "", b"").expect("an answer").status, 200);
    let _storm = silent(cluster.cluster_address(0));
    change_segments(&mut wire);
    assert!(cluster.daemon(0).expect("the node was started").is_running(), "{}", cluster.logs());
}

#[test]
fn a_thousand_connections_are_served_at_once() {
    // 1,024 is the soft limit of most systems. The node raises it.
    let cluster =
        one_node_with(ClusterOptions { limit: Some("-Sn 1024".into()), ..Default::default() });
    let mut wires = Vec::new();
    for n in 0..1_024 {
        match RawHttp::connect(cluster.api_address(0)) {
            Ok(wire) => wires.push(wire),
            Err(error) => {
                drop(wires);
                let why = format!("the test cannot open connection {n}: {error}");
                return skip("a_thousand_connections_are_served_at_once", &why);
            }
        }
    }
    for round in 0..2 {
        for (n, wire) in wires.iter_mut().enumerate() {
            wire.ask("GET", &format!("/v1/kv/{n}"), "", b"").expect("sent");
        }
        for wire in &mut wires {
            let reply = wire.receive().unwrap_or_else(|error| panic!("round {round}: {error}"));
            assert_eq!(reply.status, 404);
        }
    }
}

#[test]
fn unfinished_bodies_cannot_exceed_their_memory_limit() {
    let cluster = one_node_with(ClusterOptions::default().with_flags(&["--max-memory", "64MiB"]));
    let connect = || RawHttp::connect(cluster.api_address(0)).expect("the node listens");
    let mut wire = connect();
    let mut status = |bytes| {
        let body = json!({ "value": "v".repeat(bytes) }).to_string();
        let reply = wire.call("PUT", "/v1/kv/k", "quorate-deadline-ms: 2000\r\n", body.as_bytes());
        reply.expect("an answer").status
    };
    let head =
        format!("PUT /v1/kv/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}\r\n\r\n", 4 << 20);
    let unfinished = [head.as_bytes(), &[b'x'; 10_000]].concat();
    // The node has 4 MiB for request bodies.
    let mut upload = connect();
    upload.send(&unfinished).expect("sent");
    wait_until(PATIENCE, || (status(200_000) == 429).then_some(())).expect("the memory is taken");
    let is_written = |status| (status == 200).then_some(());
    wait_until(PATIENCE, || is_written(status(10_000)))
        .expect("a smaller write has memory of its own");
    drop(upload);
    wait_until(PATIENCE, || is_written(status(200_000))).expect("the memory is free again");
}

#[test]
fn a_signal_during_startup_stops_the_node_cleanly() {
    let mut cluster = prepared(ClusterOptions::of(1));
    for _ in 0..5 {
        let before = cluster.log(0).len();
        cluster.start_node(0).expect("the process starts");
        cluster.until(|| cluster.log(0)[before..].contains("start").then_some(()));
        terminate(&mut cluster, 0);
    }
}

#[test]
fn open_requests_are_answered_before_the_node_stops() {
    let mut cluster = single_node();
    let done = AtomicUsize::new(0);
    let last = std::thread::scope(|scope| {
        let writers: Vec<_> = (0..16)
            .map(|writer| {
                let client = cluster.client(0);
                let done = &done;
                scope.spawn(move || {
                    loop {
                        match client.put(&format!("{writer}"), "v") {
                            Outcome::Ok(_) => done.fetch_add(1, Ordering::Relaxed),
                            other => return other,
                        };
                    }
                })
            })
            .collect();
        let busy = wait_until(PATIENCE, || (done.load(Ordering::Relaxed) > 200).then_some(()));
        sigterm(&mut cluster, 0);
        assert!(busy.is_some(), "{}", cluster.logs());
        writers
            .into_iter()
            .map(|writer| writer.join().expect("the process exits"))
            .collect::<Vec<_>>()
    });
    let status = exit_of(&mut cluster, 0);
    assert_eq!(status.code(), Some(0), "{}", cluster.logs());
    // Connections close only between two requests, so each client ends with a lost connection.
    for outcome in last {
        assert_eq!(outcome.code(), Some("connection_lost"), "{outcome:?}");
    }
}

#[test]
fn environment_variables_that_are_not_utf8_are_ignored() {
    let strange = OsStr::from_bytes(b"\xFF");
    let mut command = Command::new(binary());
    command.env("STRANGE", strange).stdout(Stdio::null()).stderr(Stdio::piped());
    let output = command.spawn().and_then(Child::wait_with_output).expect("the process runs");
    let message = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(64), "nothing is enabled: {message}");
}

#[test]
fn a_node_keeps_running_when_its_log_is_not_read() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(binary());
    command.args(["--node-id", "a", "--enable", "state"]);
    command.args(["--bind", "127.0.0.1:0", "--api-bind", "127.0.0.1:0", "--data-dir"]);
    command.arg(directory.path()).env("QUORATE_LOG", "trace");
    let mut node =
        command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("the process runs");
    let mut log = BufReader::new(node.stderr.take().expect("it is piped")).lines();
    let address = log.find_map(|line| {
        let line = line.expect("it is text");
        if !line.contains("started") {
            return None;
        }
        let (_, api) = line.split_once("api=")?;
        api.split_whitespace().next().map(str::to_owned)
    });
    let mut wire =
        RawHttp::connect(&address.expect("the process starts")).expect("the node listens");
    // Produces far more log output than a pipe can hold.
    for _ in 0..1_000 {
        wire.call("GET", "/livez", "", b"").expect("an answer");
    }
    node.kill().expect("the process still runs");
    node.wait().expect("the process has ended");
}

#[test]
fn a_stopping_node_accepts_connections_until_balancers_have_noticed() {
    // The time is far beyond the deadline of this test, so only the second signal can end it.
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("quorate.toml");
    std::fs::write(&file, "[api]\ndrain_grace = '1h'\n").expect("the directory is writable");
    let flags = vec!["--config".into(), file.display().to_string()];
    let mut cluster = one_node_with(ClusterOptions { flags, ..Default::default() });
    sigterm(&mut cluster, 0);
    // Each client opens a new connection.
    let answer = || cluster.client(0).call("GET", "/readyz", None);
    let draining = wait_until(PATIENCE, || answer().filter(|(status, _)| *status == 503));
    assert!(draining.is_some(), "{:?}\n{}", answer(), cluster.logs());
    assert_eq!(cluster.client(0).put("k", "v").ok(), Some(1), "requests still succeed");
    terminate(&mut cluster, 0);
}

#[test]
fn a_stopping_node_answers_the_first_request_of_a_connection_that_it_has_accepted() {
    let mut cluster = one_node_with(ClusterOptions::default());
    let address = cluster.api_address(0).to_owned();
    let mut wire = RawHttp::connect(&address).expect("the node listens");
    sigterm(&mut cluster, 0);
    assert!(wait_until(PATIENCE, || RawHttp::connect(&address).err()).is_some());
    let reply = wire.call("PUT", "/v1/kv/k", "", br#"{"value":"v"}"#).expect("an answer");
    assert!(reply.problem().is_none(), "{reply:?}");
}

#[test]
fn a_second_signal_ends_the_wait_for_clients() {
    // The drain time is far beyond the deadline of this test, so only the second signal can end it.
    let flags = vec!["--drain-seconds".into(), "600".into()];
    let mut cluster = one_node_with(ClusterOptions { flags, ..Default::default() });
    let mut wire = RawHttp::connect(cluster.api_address(0)).expect("the node listens");
    wire.call("PUT", "/v1/kv/k", "", br#"{"value":"v"}"#).expect("an answer");
    wire.send(b"PUT /v1/kv/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 100\r\n\r\n{")
        .expect("sent");
    // An answer on another connection shows that the server has received the incomplete request.
    let probe = cluster.client(0);
    assert!(probe.probe("/livez"));
    sigterm(&mut cluster, 0);
    cluster.until(|| cluster.log(0).contains("draining").then_some(()));
    let daemon = cluster.daemon(0).expect("the node was started");
    assert!(daemon.is_running(), "the node waits for the incomplete request");
    terminate(&mut cluster, 0);
}
