//! `quoratectl jobs` and the metrics against a service without a node.

use std::time::Duration;

use quorate::{Config, ConfigBuilder, Node};
use quorate_api::serve_jobs;
use quorate_lock::{Job, MemoryLocks};
use quorate_tests::{Client, PATIENCE, wait_until};

use crate::common::ctl;

const TOKEN: &str = "a-token-for-operators";
const READ_TOKEN: &str = "a-token-for-prometheus";

fn on_any_port() -> ConfigBuilder {
    Config::builder().api_bind(([127, 0, 0, 1], 0).into())
}

#[track_caller]
fn wait_for_metric(client: &Client, name: &str, label: &str, value: f64) {
    let found = wait_until(PATIENCE, || client.metric(name, label).filter(|it| *it == value));
    assert!(found.is_some(), "{name} is {:?}", client.metric(name, label));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_sees_retries_and_pauses_a_job_that_has_given_up() -> anyhow::Result<()> {
    let store = MemoryLocks::new();
    let job = Job::new(store.clone(), "shop/report").every(Duration::from_secs(3_600)).attempts(1);
    tokio::spawn(job.takeover(PATIENCE).try_run(async |_| Err("out of paper".into())));
    let server = serve_jobs(store, &on_any_port().build()?).await?;
    let address = server.address().to_string();
    let client = Client::new(&address);
    wait_for_metric(&client, "quorate_job_problem", "gave_up", 1.0);

    let (code, said) = ctl(&["--api", &address, "jobs", "show", "shop/report"]);
    let host = std::env::var("HOSTNAME")
        .or_else(|_| std::fs::read_to_string("/proc/sys/kernel/hostname"))?;
    assert!(code == 1 && said.contains("out of paper") && said.contains(host.trim()), "{said}");
    assert!(said.contains("`quoratectl jobs retry`"), "{said}");
    assert_eq!(ctl(&["--api", &address, "jobs", "retry", "shop/report"]).0, 0);
    let is_retried = || ctl(&["--api", &address, "jobs"]).1.contains("gave up after 2 attempts");
    assert!(wait_until(PATIENCE, || is_retried().then_some(())).is_some());
    assert_eq!(ctl(&["--api", &address, "jobs", "pause", "shop/report"]).0, 0);
    assert_eq!(ctl(&["--api", &address, "jobs", "--timeout", "60"]).0, 0);
    wait_for_metric(&client, "quorate_job_problem", "gave_up", 0.0);
    assert!(ctl(&["--api", &address, "status"]).1.contains("this service has no node"));

    let from_page = Client::new(&address).with_header("Origin", "null");
    assert_eq!(from_page.call("POST", "/v1/jobs/shop%2Freport/run", None).unwrap().0, 403);
    server.shutdown().await;
    assert_eq!(client.call("GET", "/v1/jobs", None), None);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_tokens_apply_as_on_a_node() -> anyhow::Result<()> {
    let mut config = on_any_port().api_token(TOKEN).api_read_token(READ_TOKEN).build()?;
    let address = serve_jobs(MemoryLocks::new(), &config).await?.address().to_string();
    for (token, method, path, status) in [
        ("wrong", "GET", "/metrics", 401),
        ("wrong", "GET", "/v1/jobs", 401),
        (READ_TOKEN, "GET", "/v1/jobs", 200),
        (READ_TOKEN, "POST", "/v1/jobs/x/pause", 401),
        (TOKEN, "POST", "/v1/jobs/x/pause", 404),
    ] {
        let client = Client::new(&address).within(PATIENCE).with_header("Quorate-Token", token);
        assert_eq!(client.call(method, path, None).unwrap().0, status, "{token} {path}");
    }
    config.api.token = None;
    let refused = serve_jobs(MemoryLocks::new(), &config).await.unwrap_err();
    assert!(refused.to_string().contains("api.token"), "{refused}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failing_store_shows_in_the_metrics_and_resolves_no_alert() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let node = Node::builder(crate::embedded::config(&directory).build()?).start().await?;
    tokio::spawn(node.state().job("report").attempts(1).try_run(async |_| Err("no".into())));
    let server = serve_jobs(node.state(), &on_any_port().build()?).await?;
    let client = Client::new(&server.address().to_string());
    wait_for_metric(&client, "quorate_job_problem", "gave_up", 1.0);
    wait_for_metric(&client, "quorate_job_store_failing", "", 0.0);
    node.shutdown().await;
    wait_for_metric(&client, "quorate_job_store_failing", "", 1.0);
    wait_for_metric(&client, "quorate_job_problem", "gave_up", 1.0);
    Ok(())
}
