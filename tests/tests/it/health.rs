//! The health of a node with `--check`: its probes, its metric, and its leadership.

use std::fs;

use quorate_tests::{Cluster, ClusterOptions, PATIENCE, Witness, wait_until};

use crate::common::{ctl, prepared};

#[test]
fn a_leader_without_its_database_transfers_its_leadership() {
    let mut cluster = prepared(ClusterOptions::default());
    // Each node has a database of its own, which is only a file here.
    let directory = tempfile::tempdir().expect("a temporary directory");
    let database = |node: usize| directory.path().join(node.to_string());
    for node in 0..3 {
        fs::write(database(node), "").expect("it is written");
        let command = format!("test -e {} || exit 2", database(node).display());
        let check = format!(
            "db={{ exec = '{command}', critical = true, every = '100ms', timeout = '60s' }}"
        );
        cluster.start_node_with(node, &["--check".to_owned(), check]).expect("it starts");
    }
    let leader = cluster.ready();
    let client = cluster.client(leader);
    let status = |path: &str, field: &str| Some(client.call("GET", path, None)?.1[field].clone());
    let until = |what: &str, condition: &dyn Fn() -> bool| {
        let reached = wait_until(PATIENCE, || condition().then_some(()));
        assert!(reached.is_some(), "never: {what}\n{}", cluster.logs());
    };
    until("all are healthy", &|| status("/v1/health", "healthy") == Some(true.into()));
    assert_eq!(status("/v1/health", "total_components"), Some(3.into()), "db and two nodes");
    until("it is ready", &|| client.probe("/readyz"));

    fs::remove_file(database(leader)).expect("it is there");
    until("another node leads", &|| {
        client.leader().is_some_and(|id| id != cluster.id(leader)) && !client.probe("/leader")
    });
    until("it is not ready", &|| !client.probe("/readyz"));
    assert!(client.probe("/livez") && client.probe("/healthz"), "a restart would not help");
    assert_eq!(status("/v1/health", "status"), Some("unhealthy".into()));
    let detail = status("/v1/health/db", "detail").expect("an answer");
    assert!(detail.as_str().is_some_and(|it| it.contains("exit status: 2")), "{detail}");
    assert_eq!(client.call("GET", "/v1/health/cache", None).map(|(code, _)| code), Some(404));
    let failures = client.metric("quorate_health_check_failures_total", "db");
    assert!(failures.is_some_and(|failures| failures >= 3.0), "{failures:?}");
    // The other nodes see the problem, and are not affected by it.
    let other = cluster.client((leader + 1) % 3);
    let path = format!("/v1/health/{}", cluster.id(leader));
    until("the others see it", &|| {
        other.call("GET", &path, None).is_some_and(|(_, body)| body["detail"] == "DEGRADED")
    });
    assert!(other.probe("/readyz"));

    fs::write(database(leader), "").expect("it is written");
    until("it is ready again", &|| client.probe("/readyz"));
}

#[test]
fn a_node_that_is_killed_leaves_no_command_behind() {
    let witness = Witness::new().expect("a pipe");
    let command = format!("exec 3> {}; sleep 1000 & sleep 1000", witness.path().display());
    let flags =
        vec!["--check".to_owned(), format!("app={{ exec = '{command}', timeout = '1000s' }}")];
    let options = ClusterOptions { nodes: 1, flags, ..ClusterOptions::default() };
    let mut cluster = Cluster::start(options).expect("it starts");
    assert!(witness.has_started(PATIENCE), "{}", cluster.logs());
    cluster.kill(0);
    assert!(witness.have_all_ended(PATIENCE));
}

#[test]
fn a_critical_check_that_cannot_run_fails_the_status_commands() {
    let flags =
        ["--check", "app={ exec = 'exit 3', nagios = true, critical = true, timeout = '60s' }"];
    let cluster = Cluster::start(ClusterOptions::of(1).with_flags(&flags)).expect("it starts");
    let run = |command| ctl(&["--api", cluster.api_address(0), command]);
    cluster.until(|| run("status").1.contains("so the service is down").then_some(()));
    let (code, said) = run("health");
    assert!(code == 1 && said.contains("the node is unknown"), "{code}: {said}");
}
