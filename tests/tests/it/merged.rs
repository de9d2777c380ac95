//! Multi-master data of real processes: both sides of a partition take writes, and converge.

use std::thread;
use std::time::Duration;

use quorate_tests::{Client, Cluster, ClusterOptions};
use serde_json::{Value, json};

use crate::common::{exit_of, ready_cluster};

const WRITERS: usize = 8;
const WRITES: usize = 5_000;

fn five_masters() -> Cluster {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("quorate.toml");
    std::fs::write(&file, "[replication]\nmode = 'multi_master'\n").expect("a file");
    let flags = vec!["--config".to_owned(), file.display().to_string()];
    let options = ClusterOptions { nodes: 5, network: Some(7), flags, ..ClusterOptions::default() };
    let cluster = Cluster::start(options).expect("processes start");
    for node in 0..5 {
        let client = cluster.client(node);
        let reaches_all = || {
            let (_, status) = client.call("GET", "/v1/merged", None)?;
            let masters = status["masters"].as_array()?;
            let reached = masters.iter().filter(|master| master["reachable"] == true).count();
            (reached == 4).then_some(())
        };
        cluster.until(reaches_all);
    }
    // The last nodes may join the shared state later than the multi-master data.
    cluster.ready();
    cluster
}

fn add(client: &Client, level: &str) -> Option<(u16, Value)> {
    let body = json!({ "add": 1, "consistency": level });
    client.call("POST", "/v1/merged/counter/visits", Some(&body))
}

fn visits(client: &Client) -> Option<u64> {
    client.call("GET", "/v1/merged/counter/visits", None)?.1["count"].as_u64()
}

/// Sends half of the writes to `client`, in parallel.
fn write_all(client: &Client) {
    thread::scope(|scope| {
        for _ in 0..WRITERS {
            scope.spawn(|| {
                for _ in 0..WRITES / WRITERS {
                    let answer = add(client, "eventual");
                    assert!(matches!(answer, Some((200, _))), "{answer:?}");
                }
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn five_masters_are_equal_soon_after_a_partition() {
    let cluster = five_masters();
    cluster.network().split(&[&["n1", "n2", "n3"], &["n4", "n5"]]);
    let east = cluster.client(0);
    let west = cluster.client(4);
    // The smaller side notices that it has no majority.
    cluster.until(|| {
        let (status, answer) = add(&west.clone().within(Duration::from_millis(200)), "quorum")?;
        (status == 503 && answer["code"] == "no_quorum").then_some(())
    });
    // Without a leader, the node still serves multi-master data, so load balancers send clients there.
    let has_no_leader = || west.leader().is_none().then_some(());
    cluster.until(has_no_leader);
    for probe in ["/readyz", "/merged"] {
        assert_eq!(west.call("GET", probe, None).map(|(status, _)| status), Some(200), "{probe}");
    }
    let before = visits(&west).expect("an answer");
    thread::scope(|scope| {
        scope.spawn(|| write_all(&east));
        scope.spawn(|| write_all(&west));
    });
    assert_eq!(visits(&east), Some(WRITES as u64));
    cluster.network().heal();
    let all = before + 2 * WRITES as u64;
    for node in 0..5 {
        let client = cluster.client(node);
        let is_equal = || (visits(&client)? == all).then_some(());
        cluster.until(is_equal);
    }
}

#[test]
fn registers_and_sets_are_written_and_read_by_http() {
    let cluster = five_masters();
    let first = cluster.client(0);
    let last = cluster.client(4);
    let post = |path: &str, body: Value| {
        first.call_with_retry("POST", &format!("/v1/merged/{path}"), Some(&body))
    };
    for (path, body) in [
        ("register/cart", json!({ "value": "2 apples", "consistency": "strong" })),
        ("set/tags", json!({ "insert": "red", "consistency": "strong" })),
        ("set/tags", json!({ "insert": "blue", "consistency": "strong" })),
        ("set/tags", json!({ "remove": "red", "consistency": "strong" })),
    ] {
        assert_eq!(post(path, body).0, 200, "{path}");
    }
    let read = |path: &str| last.call("GET", &format!("/v1/merged/{path}"), None).expect("answer");
    assert_eq!(read("register/cart").1["value"], "2 apples");
    let elements = &read("set/tags").1["elements"];
    assert_eq!(elements, &json!([{ "value": "blue", "encoding": "utf8" }]));
    assert_eq!(post("set/tags", json!({})).0, 400);
    assert_eq!(post("register/cart", json!({ "value": null, "consistency": "strong" })).0, 200);
    assert_eq!(read("register/cart").0, 404);
}

#[test]
fn a_removed_node_refuses_writes_and_says_why() {
    let cluster = five_masters();
    let member = cluster.client(0);
    let removed = cluster.client(4);
    member.retry_until_done("DELETE", "/v1/members/n5");
    cluster.until(|| {
        let (status, answer) = add(&removed, "eventual")?;
        (status == 503 && answer["detail"].as_str()?.contains("removed")).then_some(())
    });
}

#[test]
fn a_node_stops_when_its_multi_master_journal_fails() {
    let file = "[replication]\nmode = 'multi_master'\n";
    let (mut cluster, _) =
        ready_cluster(ClusterOptions { file: Some(file.into()), ..ClusterOptions::of(1) });
    // The journal fails as soon as it needs a new file.
    let journal = cluster.data_dir(0).join("merged");
    std::fs::rename(&journal, journal.with_extension("gone")).expect("the directory exists");
    let client = cluster.client(0);
    let body = json!({ "value": "x".repeat(500_000) });
    let write = || client.call("POST", "/v1/merged/register/r", Some(&body));
    // Once the node has stopped, there is no response.
    cluster.until(|| write().is_none().then_some(()));
    assert_eq!(exit_of(&mut cluster, 0).code(), Some(70), "{}", cluster.logs());
    assert!(cluster.log(0).contains("the journal failed: multi-master data"), "{}", cluster.logs());
}

#[test]
fn only_an_explicit_null_deletes_a_register() {
    let file = Some("[replication]\nmode = 'multi_master'\n".to_owned());
    let (cluster, _) = ready_cluster(ClusterOptions { file, ..ClusterOptions::of(1) });
    let client = cluster.client(0);
    let path = "/v1/merged/register/cart";
    for (body, status, value) in [
        (Some(json!({ "value": "tea" })), 200, json!("tea")),
        (Some(json!({})), 400, json!("tea")),
        (None, 400, json!("tea")),
        (Some(json!({ "value": null })), 200, json!(null)),
    ] {
        assert_eq!(client.call_with_retry("POST", path, body.as_ref()).0, status, "{body:?}");
        assert_eq!(client.call_with_retry("GET", path, None).1["value"], value, "{body:?}");
    }
}

#[test]
fn a_set_is_continued_after_a_binary_element() {
    let file = Some("[replication]\nmode = 'multi_master'\n".to_owned());
    let (cluster, leader) = ready_cluster(ClusterOptions { file, ..ClusterOptions::of(3) });
    let client = cluster.client(leader);
    for element in ["/zE=", "/zI="] {
        let body = json!({"insert": element, "encoding": "base64"});
        assert_eq!(client.call_with_retry("POST", "/v1/merged/set/s", Some(&body)).0, 200);
    }
    let rest = "/v1/merged/set/s?after=_zE&key_encoding=base64url";
    let (_, page) = client.call_with_retry("GET", rest, None);
    assert_eq!(page["elements"], json!([{"value": "/zI=", "encoding": "base64"}]), "{page}");
}

#[test]
fn a_page_of_large_elements_ends_at_two_mebibytes() {
    let file = Some("[replication]\nmode = 'multi_master'\n".to_owned());
    let (cluster, _) = ready_cluster(ClusterOptions { file, ..ClusterOptions::of(1) });
    let client = cluster.client(0);
    for letter in ["a", "b", "c"] {
        let body = json!({ "insert": letter.repeat(800_000) });
        assert_eq!(client.call_with_retry("POST", "/v1/merged/set/s", Some(&body)).0, 200);
    }
    for (offset, letters, more) in [(0, "ab", true), (2, "c", false), (9, "", false)] {
        let path = format!("/v1/merged/set/s?offset={offset}");
        let (_, page) = client.call_with_retry("GET", &path, None);
        let elements = page["elements"].as_array().unwrap().iter();
        let found: String = elements.map(|it| &it["value"].as_str().unwrap()[..1]).collect();
        assert_eq!((&*found, page["more"] == true), (letters, more));
    }
}

#[test]
fn writes_use_only_a_level_that_was_configured_and_the_lag_shows_the_others() {
    for (option, status, lag) in [("", 200, 2.0), ("consistency = 'quorum'", 503, 1.0)] {
        let file =
            Some(format!("cluster.min_nodes = 2\n[replication]\nmode = 'multi_master'\n{option}"));
        let (mut cluster, _) = ready_cluster(ClusterOptions { file, ..ClusterOptions::of(2) });
        let client = cluster.client(0);
        cluster.until(|| (add(&client, "strong")?.0 == 200).then_some(()));
        cluster.kill(1);
        let is_alone = || client.metric("quorate_merged_unreachable_masters", "") == Some(1.0);
        cluster.until(|| is_alone().then_some(()));
        let plain = client.call("POST", "/v1/merged/counter/visits", Some(&json!({ "add": 1 })));
        assert_eq!(plain.unwrap().0, status);
        assert_eq!(add(&client, "eventual").unwrap().0, 200);
        assert_eq!(client.metric("quorate_merged_lag_writes", ""), Some(lag));
    }
}
