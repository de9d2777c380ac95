//! Zones with real processes: where the voters are, and where an operator sees that.

use quorate_tests::{Cluster, ClusterOptions};

use crate::common::{ctl_at, ctl_ok, member, prepared};

pub(crate) fn start_in_zone(cluster: &mut Cluster, node: usize, zone: &str) {
    cluster.start_node_with(node, &["--zone".into(), zone.into()]).expect("the process starts");
}

/// Waits until the voters are in `zones`, in alphabetical order, as `node` sees it.
pub(crate) fn wait_for_voters_in(cluster: &Cluster, node: usize, zones: &[&str]) {
    cluster.until(|| {
        let (_, body) = cluster.client(node).call("GET", "/v1/members", None)?;
        let voters = body["members"].as_array()?.iter().filter(|member| member["kind"] == "voter");
        let mut actual: Vec<_> = voters.map(|it| it["zone"].as_str().unwrap_or("none")).collect();
        actual.sort_unstable();
        (actual == zones).then_some(())
    });
}

#[test]
fn a_node_in_a_third_zone_gets_a_vote_and_the_members_and_metrics_show_it() {
    let mut cluster = prepared(ClusterOptions::default());
    for (node, zone) in ["eu", "eu", "us"].into_iter().enumerate() {
        start_in_zone(&mut cluster, node, zone);
    }
    cluster.ready();
    let new = cluster.add_node().unwrap();
    start_in_zone(&mut cluster, new, "ap");
    wait_for_voters_in(&cluster, new, &["ap", "eu", "us"]);

    let client = cluster.client(new);
    assert_eq!(member(&client, "n3").unwrap()["zone"], "us");
    let table = ctl_ok(cluster.api_address(new), "members");
    let last_column = table.lines().filter_map(|line| line.split_whitespace().last());
    assert!(last_column.eq(["ZONE", "eu", "eu", "us", "ap"]), "{table}");
    let in_eu = |name| client.metric(name, r#"zone="eu""#);
    assert_eq!(in_eu("quorate_zone_members"), Some(2.0));
    assert_eq!(in_eu("quorate_zone_voters"), Some(1.0));

    cluster.kill(0);
    cluster.kill(1);
    client.put_with_retry("written", "without eu");
}

#[test]
fn a_witness_in_a_third_zone_gets_the_vote_of_a_data_node() {
    let mut cluster = prepared(ClusterOptions::default());
    for (node, zone) in ["eu", "eu", "us"].into_iter().enumerate() {
        start_in_zone(&mut cluster, node, zone);
    }
    cluster.ready();
    let witness = cluster.add_node().unwrap();
    cluster.start_node_with(witness, &["--zone".into(), "ap".into(), "--witness".into()]).unwrap();
    cluster.until(|| member(&cluster.client(2), "n4").filter(|it| it["kind"] == "witness"));
    wait_for_voters_in(&cluster, 2, &["eu", "us"]);
}

#[test]
fn without_an_autopilot_the_advice_moves_a_vote_and_keeps_all_members() {
    let mut cluster = prepared(ClusterOptions::default().with_flags(&["--autopilot", "false"]));
    for (node, zone) in ["eu", "eu", "us"].into_iter().enumerate() {
        start_in_zone(&mut cluster, node, zone);
    }
    cluster.ready();
    let new = cluster.add_node().unwrap();
    start_in_zone(&mut cluster, new, "ap");
    let api = cluster.api_address(2);
    let run = |line: &str| cluster.until(|| (ctl_at(api, line).0 == 0).then_some(()));
    run("add n4");
    cluster.until(|| ctl_at(api, "status").1.contains("set-kind").then_some(()));
    for line in ["promote n4", "set-kind n2 learner", "status"] {
        run(line);
    }
    wait_for_voters_in(&cluster, 2, &["ap", "eu", "us"]);
}
