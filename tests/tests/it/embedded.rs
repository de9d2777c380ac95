//! Nodes in the process of the test, with the API of the crate `quorate-api` on a port of its own and inside of a web
//! server.

use std::net::SocketAddr;
use std::process::{Command, Output};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::time::Duration;

use quorate::errors::StopReason;
use quorate::health::Probe;
use quorate::{Config, ConfigBuilder, Node};
use quorate_tests::{Client, PATIENCE, binary, free_port, wait_until};

pub(crate) fn address() -> SocketAddr {
    ([127, 0, 0, 1], free_port()).into()
}

pub(crate) fn config(directory: &tempfile::TempDir) -> ConfigBuilder {
    Config::builder().node_id("n1").data_dir(directory.path()).bind(address()).enable_state()
}

pub(crate) fn quoratectl(api: &str, arguments: &[&str]) -> Output {
    let mut command = Command::new(binary().with_file_name("quoratectl"));
    command.args(["--api", api]).args(arguments).output().expect("quoratectl is built")
}

/// Waits until the node at `api` is ready, and checks its status, a metric and a backup.
fn check_operation(api: &str) {
    let client = Client::new(api);
    let is_ready = wait_until(PATIENCE, || client.probe("/readyz").then_some(()));
    assert!(is_ready.is_some(), "the node does not become ready");
    client.put_with_retry("color", "blue");
    let status = quoratectl(api, &["status"]);
    let text = String::from_utf8_lossy(&status.stdout);
    assert!(status.status.success() && text.contains("n1 is the leader"), "{text}");
    let writes = client.metric("quorate_state_operations_total", r#"kind="write",outcome="ok""#);
    assert!(writes >= Some(1.0), "{writes:?}");
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("backup");
    let backup = quoratectl(api, &["backup", &file.display().to_string()]);
    assert!(backup.status.success(), "{}", String::from_utf8_lossy(&backup.stderr));
    assert!(file.metadata().is_ok_and(|file| file.len() > 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_started_node_has_status_metrics_and_backup() {
    let directory = tempfile::tempdir().expect("a directory");
    let api = address();
    let config = config(&directory).api_bind(api).build().expect("valid");
    let node = quorate_api::start(Node::builder(config)).await.expect("it starts");
    check_operation(&api.to_string());
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_metrics_are_available_as_text_with_and_without_a_server() {
    let directory = tempfile::tempdir().expect("a directory");
    let config = config(&directory).flag("api.insecure", "true").build().expect("valid");
    let node = Node::builder(config).start().await.expect("it starts");
    let metrics = quorate_api::metrics(&node);
    node.state().within(PATIENCE).set("color", "blue").await.expect("written");
    let text = metrics.text().await;
    let writes = r#"quorate_state_operations_total{kind="write",outcome="ok"} 1"#;
    assert!(text.lines().any(|line| line == writes) && !text.contains("# EOF"), "{text}");

    // A server counts in the same metrics.
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let client = Client::new(&listener.local_addr().expect("it is bound").to_string());
    tokio::spawn(
        axum::serve(listener, quorate_api::router(&node).expect("insecure")).into_future(),
    );
    assert!(wait_until(PATIENCE, || client.probe("/livez").then_some(())).is_some());
    let text = metrics.text().await;
    assert!(text.contains(r#"quorate_http_answers_total{status="200"}"#), "{text}");
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_web_server_has_the_same_below_a_path() {
    let directory = tempfile::tempdir().expect("a directory");
    let plain = config(&directory).build().expect("valid");
    let node = Node::builder(plain).start().await.expect("it starts");
    let error = quorate_api::router(&node).expect_err("customers may reach this server");
    assert!(error.to_string().contains("api.token"), "{error}");
    node.shutdown().await;

    // A child that another test is forking may still hold the lock of the first directory.
    let directory = tempfile::tempdir().expect("a directory");
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let path = format!("{}/shop/cluster", listener.local_addr().expect("it is bound"));
    let config = config(&directory).flag("api.insecure", "true").flag("api.advertise", &path);
    let node = Node::builder(config.build().expect("valid")).start().await.expect("it starts");
    let api = quorate_api::router(&node).expect("it is allowed");
    let app = axum::Router::new().nest_service("/shop/cluster", api);
    let delay = node.state().lifecycle().delay_stop(PATIENCE);
    let serving = axum::serve(listener, app).with_graceful_shutdown(node.stopping());
    let serving = tokio::spawn(serving.into_future());
    check_operation(&path);

    node.stop();
    serving.await.expect("it does not panic").expect("it ends");
    let state = node.state();
    state.set("late", "written").await.expect("the node serves as long as the server needs it");
    drop(delay);
    assert_eq!(node.stopped().await, StopReason::Asked);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_three_nodes_is_not_ready_in_any_answer() {
    let directory = tempfile::tempdir().expect("a directory");
    let seeds = [address(), address(), address()].map(|seed| seed.to_string());
    let own = seeds[0].parse().expect("an address");
    let config = config(&directory).bind(own).seeds(seeds).build().expect("valid");
    let node = Node::builder(config).start().await.expect("it starts");
    let state = node.state().within(Duration::from_millis(10));
    state.set("color", "blue").await.expect_err("there is no cluster yet");
    let (is_ready, text) = node.health().answer(Probe::Ready);
    assert!(!is_ready && text.contains("no leader"), "{text}");
    assert!(node.readiness().is_err());
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_sees_why_a_job_fails_and_when_it_runs_next() {
    let directory = tempfile::tempdir().expect("a directory");
    let api = address();
    let config = config(&directory).api_bind(api).build().expect("valid");
    let node = quorate_api::start(Node::builder(config)).await.expect("it starts");
    static IS_OPEN: AtomicBool = AtomicBool::new(false);
    static FAILURES: AtomicU32 = AtomicU32::new(0);
    // With a field for seconds: each second.
    let job =
        node.state().job("payroll").cron("* * * * * *", "Europe/Berlin").try_run(async |_| {
            if IS_OPEN.load(SeqCst) {
                return Ok(());
            }
            FAILURES.fetch_add(1, SeqCst);
            Err("the bank is closed".into())
        });
    let job = tokio::spawn(job);
    let api = api.to_string();
    let shows = |is_wanted: fn(&str) -> bool, succeeds: bool| {
        let api = api.clone();
        let seen = move || {
            let jobs = quoratectl(&api, &["jobs"]);
            let text = String::from_utf8_lossy(&jobs.stdout).into_owned();
            (text.lines().any(is_wanted) && jobs.status.success() == succeeds).then_some(text)
        };
        tokio::task::spawn_blocking(move || wait_until(PATIENCE, seen))
    };
    // After each failure, the job has no node for a second.
    let failing =
        shows(|line| line.starts_with("payroll  n1") && line.ends_with("retrying"), false).await;
    let text = failing.expect("no panic").unwrap_or_else(|| {
        panic!("{:?}, is it over: {}", quoratectl(&api, &["jobs"]), job.is_finished())
    });
    let error = |attempt| format!("payroll: attempt {attempt} failed: the bank is closed");
    assert!((1..=FAILURES.load(SeqCst)).any(|attempt| text.contains(&error(attempt))), "{text}");
    IS_OPEN.store(true, SeqCst);
    let ended = shows(|line| line.starts_with("payroll  n1    20"), true).await;
    assert!(ended.expect("no panic").is_some(), "{:?}", quoratectl(&api, &["jobs"]));
    FAILURES.store(0, SeqCst);
    IS_OPEN.store(false, SeqCst);
    let metrics = Client::new(&api);
    let measured = move || {
        let metric = |name| metrics.metric(name, r#"job="payroll""#);
        let next = metric("quorate_job_next_run_timestamp_seconds")?;
        let last = metric("quorate_job_last_success_timestamp_seconds")?;
        let failures = f64::from(FAILURES.load(SeqCst));
        (metric("quorate_job_failed_attempts")? == failures && failures >= 2.0)
            .then_some(next - last)
    };
    let measured = tokio::task::spawn_blocking(move || wait_until(PATIENCE, measured));
    let between = measured.await.expect("no panic").expect("each failure is counted");
    assert!(between.abs() < 60.0, "{between}");
    job.abort();
    node.shutdown().await;
}
