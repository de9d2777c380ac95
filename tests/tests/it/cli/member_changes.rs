//! The commands that change members and the leader.

use quorate_tests::ClusterOptions;
use serde_json::Value;

use crate::common::{ctl_at, member, ready_cluster};

#[test]
fn an_operator_changes_the_members_and_the_leader() {
    let (mut cluster, leader) =
        ready_cluster(ClusterOptions::default().with_flags(&["--autopilot", "false"]));
    let new = cluster.add_node().unwrap();
    cluster.start_node(new).unwrap();
    let api = cluster.api_address(leader);
    let client = cluster.client(leader);
    // A change is refused until the new node has caught up, and an election can hide its outcome.
    let change = |line: &str, kind: &str| {
        cluster.until(|| {
            ctl_at(api, line);
            member(&client, "n4").filter(|member| member["kind"] == kind)
        });
    };
    change("add n4", "learner");
    change("promote n4", "voter");
    change("set-kind n4 learner", "learner");
    let old = cluster.id((leader + 1) % 3);
    change(&format!("replace {old} --with n4"), "voter");

    let done = |line: &str| cluster.until(|| Some(ctl_at(api, line)).filter(|it| it.0 == 0)).1;
    assert_eq!(done("transfer-leadership n4"), "n4 is the leader\n");
    let moved: Value = serde_json::from_str(&done("transfer-leadership -o json")).unwrap();
    assert!(moved["leader"].is_string(), "{moved}");
    let table = done("set-priority n4 7");
    assert!(table.contains("n4    voter  7\n") && !table.contains(old), "{table}");
    assert!(done("set-priority n4 8 -o json").contains(r#""priority": 8"#));
    let (code, said) = ctl_at(api, "promote nobody");
    assert!(code == 1 && said.contains("nobody"), "{said}");
}
