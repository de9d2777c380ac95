//! Clients of the cluster port with real processes: outcomes under failover.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_client::{Client, Expected, Op, Reply};
use quorate_tests::{Cluster, PATIENCE, SetOnDrop, wait_until};

use crate::common::{exit_of, sigterm, three_nodes};

async fn client(cluster: &Cluster) -> Client {
    client_of(cluster, 0..cluster.len()).await
}

/// A client that knows only `nodes`.
async fn client_of(cluster: &Cluster, nodes: impl IntoIterator<Item = usize>) -> Client {
    let addresses = nodes.into_iter().map(|node| cluster.cluster_address(node));
    Client::builder()
        .cluster_name("test")
        .connect(addresses)
        .await
        .expect("the cluster accepts the client")
}

/// A client that knows `nodes`, and is connected to `wanted`.
async fn client_at(cluster: &Cluster, wanted: usize, nodes: &[usize]) -> Client {
    let connect = async {
        loop {
            let client = client_of(cluster, nodes.iter().copied()).await;
            if client.node().is_some_and(|node| node.as_str() == cluster.id(wanted)) {
                return client;
            }
        }
    };
    tokio::time::timeout(PATIENCE, connect).await.expect("a client chooses the node")
}

/// The outcomes of writes. Each write has its own key.
#[derive(Debug, Default)]
struct Ledger {
    ok: Mutex<BTreeSet<String>>,
    failed: Mutex<BTreeSet<String>>,
    unknown: AtomicUsize,
    next: AtomicUsize,
    stop: AtomicBool,
}

impl Ledger {
    fn key(&self) -> String {
        format!("key-{}", self.next.fetch_add(1, Ordering::Relaxed))
    }

    fn ok(&self) -> usize {
        self.ok.lock().expect("no panic").len()
    }

    fn enter<T>(&self, key: String, outcome: Result<T, quorate::Error>) {
        match outcome {
            Ok(_) => drop(self.ok.lock().expect("no panic").insert(key)),
            Err(error) if error.unknown_outcome().is_some() => {
                self.unknown.fetch_add(1, Ordering::Relaxed);
            }
            Err(_) => drop(self.failed.lock().expect("no panic").insert(key)),
        }
    }

    /// Writes one key after the other.
    async fn set(self: Arc<Self>, client: Client) {
        while !self.stop.load(Ordering::Relaxed) {
            let key = self.key();
            let outcome = client.set(key.clone(), "v").await;
            self.enter(key, outcome);
        }
    }

    /// Creates keys in a session. A command that took effect twice would find its own key the
    /// second time, and report that it did not create it.
    async fn make_once(self: Arc<Self>, client: Client) {
        let session = client.session(Duration::from_secs(600)).await.expect("opened");
        while !self.stop.load(Ordering::Relaxed) {
            let key = self.key();
            let seq = session.next_seq();
            let new = Some("v".into());
            let op =
                Op::CompareAndSwap { key: key.clone().into(), expected: Expected::Absent, new };
            let outcome = session.run(seq, seq - 1, op).await;
            if let Ok(reply) = &outcome {
                let once = matches!(reply, Reply::Swapped { swapped: true, .. });
                assert!(once, "{key} was made twice: {reply:?}");
            }
            self.enter(key, outcome);
        }
    }
}

async fn keys(client: &Client) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    let mut after = None;
    loop {
        let page = client.range("key-", after.clone(), 1_000).await.expect("read");
        after = page.items.last().map(|(key, _)| key.clone());
        let texts = page.items.iter().map(|(key, _)| String::from_utf8_lossy(key).into_owned());
        keys.extend(texts);
        if !page.more {
            return keys;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_write_is_lost_or_misreported_when_the_leader_is_killed() {
    let (mut cluster, leader) = three_nodes(&[]);
    let ledger = Arc::new(Ledger::default());
    let stop = SetOnDrop(&ledger.stop);
    let mut writers = Vec::new();
    for _ in 0..4 {
        let client = client(&cluster).await;
        writers.extend((0..8).map(|_| tokio::spawn(Arc::clone(&ledger).set(client.clone()))));
        writers.push(tokio::spawn(Arc::clone(&ledger).make_once(client)));
    }
    let until = |count| wait_until(PATIENCE, || (ledger.ok() > count).then_some(()));
    until(500).unwrap_or_else(|| panic!("no load\n{}", cluster.logs()));
    cluster.kill(leader);
    let before = ledger.ok();
    until(before + 500).unwrap_or_else(|| panic!("no load after the kill\n{}", cluster.logs()));
    drop(stop);
    for writer in writers {
        writer.await.expect("no panic");
    }
    let there = keys(&client(&cluster).await.within(PATIENCE)).await;
    let ok = ledger.ok.lock().expect("no panic");
    let failed = ledger.failed.lock().expect("no panic");
    let lost: Vec<_> = ok.difference(&there).collect();
    assert!(lost.is_empty(), "acknowledged and lost: {lost:?}");
    let wrong: Vec<_> = failed.intersection(&there).collect();
    assert!(wrong.is_empty(), "reported as failed, but written: {wrong:?}");
}

#[tokio::test]
async fn a_client_leaves_a_leader_that_hangs() {
    let (mut cluster, leader) = three_nodes(&[]);
    let client = client_at(&cluster, leader, &[0, 1, 2]).await;
    client.within(PATIENCE).set("k", "before").await.expect("written");
    cluster.daemon(leader).expect("the process runs").signal("STOP").expect("it is there");
    let patience = tokio::time::timeout(PATIENCE, async {
        // The outcome of the first write is unknown, because it went to the hanging node.
        while client.set("k", "after").await.is_err() {}
        client.within(PATIENCE).get("k").await
    });
    let found = patience.await.unwrap_or_else(|_| panic!("{}", cluster.logs()));
    assert_eq!(found.expect("read").expect("there").value, "after");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_keeps_its_place_in_the_queue_of_a_lock_when_its_node_stops() {
    let (mut cluster, leader) = three_nodes(&[]);
    let status = |path: &str, field: &str| {
        cluster.client(leader).call("GET", path, None).and_then(|(_, body)| body[field].as_u64())
    };
    let until = |path: &str, field: &str, value: u64| {
        let is_met = || (status(path, field) == Some(value)).then_some(());
        wait_until(PATIENCE, is_met).unwrap_or_else(|| panic!("{path}\n{}", cluster.logs()));
    };
    until("/v1/status", "format", 4);
    let stopping = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    let lock = |client: Client| async move { client.within(PATIENCE).lock("l", PATIENCE).await };
    let held = lock(client_of(&cluster, [leader]).await).await.expect("it is free");
    let moving = client_at(&cluster, stopping, &[stopping, other]).await;
    let mut first = tokio::spawn(lock(moving));
    until("/v1/locks/l", "waiters", 1);
    let mut second = tokio::spawn(lock(client_of(&cluster, [other]).await));
    until("/v1/locks/l", "waiters", 2);
    sigterm(&mut cluster, stopping);
    exit_of(&mut cluster, stopping);
    held.release().await.expect("released");
    let next = tokio::select! {
        next = &mut first => next,
        _ = &mut second => panic!("the second client got the lock first\n{}", cluster.logs()),
    };
    next.expect("no panic").expect("its turn came").release().await.expect("released");
    drop(second.await.expect("no panic").expect("its turn came"));
}
