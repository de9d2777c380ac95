//! Locks of real processes that are killed.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use quorate_tests::{Client, Cluster, ClusterOptions, PATIENCE, SetOnDrop, wait_until};
use serde_json::{Value, json};

use crate::common::{sigterm, single_node, three_nodes};

/// How many nodes are killed. Set `QUORATE_KILLS` to kill more.
fn kills() -> usize {
    std::env::var("QUORATE_KILLS").ok().and_then(|text| text.parse().ok()).unwrap_or(6)
}

/// An instance of a job that counts while it holds a lock.
struct Job {
    clients: Vec<Client>,
    lock: Option<u64>,
    /// The counts that were confirmed.
    counted: BTreeSet<u64>,
}

impl Job {
    fn call(&self, path: &str, body: &Value) -> Option<(u16, Value)> {
        self.clients.iter().find_map(|client| client.call("POST", path, Some(body)))
    }

    /// Acquires the lock if this instance does not hold it, then counts once.
    fn step(&mut self) {
        let Some(fencing_token) = self.lock else {
            let answer =
                self.call("/v1/locks/job/acquire", &json!({"ttl_ms": 2_000, "timeout_ms": 1_000}));
            self.lock = answer.and_then(|(_, answer)| answer["fencing_token"].as_u64());
            return;
        };
        let read = self.clients.iter().find_map(|client| client.get("count").ok());
        let Some(found) = read else { return };
        let next =
            found.as_ref().map_or(1, |item| item.value.parse::<u64>().expect("it is a number") + 1);
        let mut conditions = vec![json!({"lock": "job", "fencing_token": fencing_token})];
        conditions.push(match found {
            Some(item) => json!({"key": "count", "value": item.value}),
            None => json!({"key": "count", "value": null}),
        });
        let set = |key: String| json!({"set": {"key": key, "value": next.to_string()}});
        let then = [set("count".to_owned()), set(format!("counted/{next}"))];
        match self.call("/v1/txn", &json!({"conditions": conditions, "then": then})) {
            Some((200, answer)) if answer["succeeded"] == true => {
                assert!(self.counted.insert(next), "{next} was counted twice");
            }
            Some((409, answer)) if answer["code"] == "lock_lost" => self.lock = None,
            // The outcome is unknown, or nothing was written: read the count again.
            _ => {}
        }
    }
}

#[test]
fn a_job_counts_under_its_lock_through_kills_of_all_nodes() {
    let (mut cluster, _) = three_nodes(&[]);
    let stop = AtomicBool::new(false);
    let jobs: Vec<Job> = (0..3)
        .map(|first| {
            let node = |n: usize| cluster.client((first + n) % 3).within(Duration::from_secs(2));
            Job { clients: (0..3).map(node).collect(), lock: None, counted: BTreeSet::new() }
        })
        .collect();
    let jobs: Vec<Job> = thread::scope(|scope| {
        let stop_jobs = SetOnDrop(&stop);
        let run = |mut job: Job| {
            while !stop.load(Ordering::Relaxed) {
                job.step();
            }
            job
        };
        let running: Vec<_> = jobs.into_iter().map(|job| scope.spawn(move || run(job))).collect();
        for kill in 0..kills() {
            let leader = cluster.ready();
            let count = || cluster.client(leader).get("count").ok().flatten();
            let before = count().map(|item| item.version);
            wait_until(PATIENCE, || count().filter(|item| Some(item.version) > before))
                .unwrap_or_else(|| {
                    panic!("nothing was counted after {kill} kills\n{}", cluster.logs())
                });
            // By turns the leader and each other node.
            let node = if kill % 2 == 0 { leader } else { (leader + 1 + kill / 2 % 2) % 3 };
            cluster.kill(node);
            cluster.start_node(node).expect("the node restarts");
        }
        drop(stop_jobs);
        running.into_iter().map(|job| job.join().expect("the job did not panic")).collect()
    });
    let leader = cluster.ready();
    let reader = cluster.client(leader);
    let count: u64 = reader
        .get_with_retry("count")
        .expect("there is a count")
        .value
        .parse()
        .expect("it is a number");
    for job in &jobs {
        for counted in &job.counted {
            assert!(*counted <= count, "the count {counted} was lost: it is {count}");
            assert!(reader.get_with_retry(&format!("counted/{counted}")).is_some());
        }
    }
    let confirmed: usize = jobs.iter().map(|job| job.counted.len()).sum();
    let distinct: BTreeSet<&u64> = jobs.iter().flat_map(|job| &job.counted).collect();
    assert_eq!(distinct.len(), confirmed, "two instances counted the same");
}

#[test]
fn an_owner_that_asks_again_gets_its_lock_for_the_time_that_it_asks_for() {
    let (cluster, _) = three_nodes(&[]);
    let hour = 60 * 60 * 1_000;
    let acquire = |node: usize, hours: u64| {
        let body = json!({"owner": "job-7", "ttl_ms": hours * hour});
        let client = cluster.client(node % 3);
        let (_, answer) = client.call_with_retry("POST", "/v1/locks/again/acquire", Some(&body));
        Some((answer["fencing_token"].as_u64()?, answer["expires_in_ms"].as_u64()?))
    };
    let has_format_4 = || {
        let (_, status) = cluster.client(0).call("GET", "/v1/status", None)?;
        (status["format"] == 4).then_some(())
    };
    cluster.until(has_format_4);
    let (first, _) = cluster.until(|| acquire(0, 1));
    for call in 0..30 {
        let again = acquire(call, 2);
        assert!(
            again.is_some_and(|(id, lasts)| id == first && lasts > hour),
            "call {call}: {again:?}"
        );
    }
}

#[test]
fn a_stopping_node_tells_the_callers_that_wait_for_a_lock() {
    let (mut cluster, _) = three_nodes(&[]);
    let acquire = |client: &Client, owner: &str| {
        let body = json!({"owner": owner, "ttl_ms": 60 * 60 * 1_000, "timeout_ms": 60_000});
        client.call("POST", "/v1/locks/l/acquire", Some(&body))
    };
    let other = cluster.client(0);
    cluster.until(|| acquire(&other, "holder").filter(|(status, _)| *status == 200));
    let waiting = cluster.client(1).within(PATIENCE * 2);
    let waiter = thread::spawn(move || acquire(&waiting, "waiter"));
    let until_waiting = |count: u64| {
        let waiters = || other.call("GET", "/v1/locks/l", None)?.1["waiters"].as_u64();
        wait_until(PATIENCE, || waiters().filter(|waiters| *waiters == count)).is_some()
    };
    assert!(until_waiting(1), "{}", cluster.logs());
    sigterm(&mut cluster, 1);
    let answer = waiter.join().expect("no panic");
    let answer = answer.map(|(status, body)| (status, body["code"].clone()));
    assert_eq!(answer, Some((503, json!("stopping"))), "{}", cluster.logs());
    assert!(until_waiting(0), "{}", cluster.logs());
}

/// A write under a lock that another leader rolled back stays listed, and is never written without its lock.
#[test]
fn a_rolled_back_write_under_a_lost_lock_stays_listed() {
    let options = ClusterOptions { network: Some(2), ..ClusterOptions::default() };
    let mut cluster = Cluster::start(options).expect("processes start");
    let request = json!({"owner": "writer", "ttl_ms": 60 * 60 * 1_000});
    let lock = cluster.until(|| {
        let client = cluster.client(cluster.wait_ready(PATIENCE)?);
        client.call("POST", "/v1/locks/l/acquire", Some(&request))?.1["fencing_token"].as_u64()
    });
    let write = json!({
        "conditions": [{"lock": "l", "fencing_token": lock}],
        "then": [{"set": {"key": "under", "value": "v"}}],
    });
    // An isolated leader takes the write until it steps down.
    let leader = cluster.until(|| {
        let leader = cluster.wait_ready(PATIENCE)?;
        let others: Vec<&str> = (0..3).filter(|n| *n != leader).map(|n| cluster.id(n)).collect();
        cluster.network().split(&[&[cluster.id(leader)], &others]);
        let client = cluster.client(leader).within(Duration::from_millis(100));
        match client.call("POST", "/v1/txn", Some(&write)) {
            Some((504, answer)) if answer["outcome"] == "unknown" => Some(leader),
            _ => {
                cluster.network().heal();
                None
            }
        }
    });
    cluster.kill(leader);
    let other = cluster.client((leader + 1) % 3);
    cluster.until(|| {
        let (_, answer) =
            other.call("POST", "/v1/locks/l/release", Some(&json!({"fencing_token": lock})))?;
        answer["released"].as_bool()
    });
    cluster.network().heal();
    cluster.start_node(leader).expect("the node restarts");
    let back = cluster.client(leader);
    let batch = cluster.until(|| {
        let (_, body) = back.call("GET", "/v1/replication", None)?;
        let id = body["rejected_tails"].as_array()?.last()?["id"].as_str()?.to_owned();
        Some(format!("/v1/replication/rejected/{id}"))
    });
    let listed = |key: &str| {
        let (_, found) = back.call("GET", &batch, None).expect("an answer");
        found["writes"].as_array().is_some_and(|writes| writes.iter().any(|it| it["key"] == key))
    };
    assert!(listed("under"));
    let done = wait_until(PATIENCE, || {
        let answer = back.call("POST", &format!("{batch}/resubmit"), Some(&json!({})));
        answer.filter(|(status, _)| *status == 200).map(|(_, done)| done)
    });
    assert_eq!(done.expect("an answer")["in_doubt"], 1);
    assert!(listed("under"));
    assert_eq!(other.get_with_retry("under"), None);
}

#[test]
fn a_misspelt_transaction_changes_nothing_and_names_the_fields() {
    let cluster = Cluster::start(ClusterOptions::of(1)).expect("it starts");
    let client = cluster.client(0);
    client.put_with_retry("k", "v");
    let set = json!([{"set": {"key": "k", "value": "new"}}]);
    for body in [
        json!({"then": [{"set": {"key": "k", "value": "AAEC", "encodng": "base64"}}]}),
        json!({"conditions": [{"key": "k"}], "then": set}),
        json!({"conditions": [{"key": "k", "valu": "v"}], "then": set}),
    ] {
        let (status, answer) = client.call("POST", "/v1/txn", Some(&body)).expect("it answers");
        let detail = answer["detail"].as_str().unwrap_or_default();
        assert!(status == 400 && (detail.contains("`value`")), "{answer}");
    }
    assert_eq!(client.get_with_retry("k").map(|item| item.value).as_deref(), Some("v"));

    for name in ["a1", "b1", "b2"] {
        let path = format!("/v1/locks/{name}/acquire");
        let acquired = client.call("POST", &path, Some(&json!({"ttl_ms": 600_000})));
        assert_eq!(acquired.map(|(status, _)| status), Some(200));
    }
    let (_, page) = client.call("GET", "/v1/locks?prefix=b&after=a", None).expect("it answers");
    assert_eq!(page["locks"].as_array().map(Vec::len), Some(2), "{page}");
}

#[test]
fn an_extension_that_is_retried_in_a_session_reports_a_lost_lock() {
    let cluster = single_node();
    let post = |client: &Client, path, body| client.call_with_retry("POST", path, Some(body)).1;
    let client = cluster.client(0);
    let ttl = json!({"ttl_ms": 600_000});
    let session = &post(&client, "/v1/sessions", &ttl)["session"];
    let numbered = |seq: u64| {
        cluster.client(0).with_header("quorate-session", session).with_header("quorate-seq", seq)
    };
    let request = json!({"ttl_ms": 600_000, "owner": "a"});
    let acquired = post(&client, "/v1/locks/l/acquire", &request);
    let token = json!({"fencing_token": acquired["fencing_token"]});
    for _ in 0..2 {
        assert_eq!(post(&numbered(1), "/v1/locks/l/extend", &token)["extended"], true);
    }
    for _ in 0..2 {
        assert_eq!(post(&numbered(2), "/v1/locks/l/release", &token)["released"], true);
    }
    assert_eq!(post(&numbered(1), "/v1/locks/l/extend", &token)["extended"], false);
}
