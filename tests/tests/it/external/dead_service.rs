//! What operators see of a service that has died on every node, in a real Prometheus and a real browser.

use std::fs;
use std::path::Path;

use quorate_tests::{Browser, Client, Cluster, ClusterOptions, Server};
use serde_json::json;

use super::dashboard::chromium;
use crate::deployment::monitoring::RULES;

/// The service works until the file `alive` is removed.
fn serve(alive: &Path) -> Cluster {
    let check =
        format!("web={{ exec = 'test -e {}', critical = true, every = '500ms' }}", alive.display());
    let file = Some("[replication]\nmode = 'multi_master'\n".to_owned());
    let options = ClusterOptions { file, ..ClusterOptions::default() };
    Cluster::start(options.with_flags(&["--enable", "failover", "--check", &check]))
        .expect("it starts")
}

#[test]
fn prometheus_fires_the_shipped_alert() {
    let Some(mut prometheus) = Server::of(Path::new("/usr/bin/prometheus")) else { return };
    let alive = tempfile::NamedTempFile::new().unwrap();
    let cluster = serve(alive.path());
    let targets = [0, 1, 2].map(|node| cluster.api_address(node));
    let config = json!({
        "global": { "scrape_interval": "2s", "evaluation_interval": "1s" },
        "rule_files": ["alerts.yaml"],
        "scrape_configs": [{ "job_name": "quorate", "static_configs": [{ "targets": targets }] }],
    });
    fs::write(prometheus.path("config.yaml"), config.to_string()).unwrap();
    fs::write(prometheus.path("alerts.yaml"), RULES).unwrap();
    prometheus.start(
        "prometheus --config.file=config.yaml --storage.tsdb.path=DIR/data --web.listen-address=127.0.0.1:PORT",
        &[],
    );
    let api = Client::new(&format!("127.0.0.1:{}", prometheus.port));
    cluster.until(|| {
        let (_, good) = api.call("GET", "/api/v1/query?query=quorate_status_level%3D%3D0", None)?;
        (good["data"]["result"].as_array()?.len() == 3).then_some(())
    });

    drop(alive);
    let instances = |state: &str| {
        let (_, response) = api.call("GET", "/api/v1/alerts", None)?;
        let alerts = response["data"]["alerts"].as_array()?.iter();
        Some(
            alerts
                .filter(|it| it["labels"]["alertname"] == "QuorateDown" && it["state"] == state)
                .count(),
        )
    };
    cluster.until(|| (instances("pending")? > 0).then_some(()));
    cluster.until(|| (instances("firing")? == 3).then_some(()));
}

#[test]
fn the_dashboard_shows_the_roles_and_the_failing_check() {
    let Some(program) = chromium() else { return };
    let alive = tempfile::NamedTempFile::new().unwrap();
    let cluster = serve(alive.path());
    cluster.ready();
    let mut browser =
        Browser::open(&program, &format!("http://{}/", cluster.api_address(0))).unwrap();
    for text in ["All is well", "secondary", "Multi-master writes per second"] {
        browser.wait_for(text).unwrap();
    }
    drop(alive);
    for text in ["The service is down", "unready", "failing: web", "the check web is unhealthy"] {
        browser.wait_for(text).unwrap();
    }
}
