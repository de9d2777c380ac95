//! The steps of the demo.

use std::time::Duration;

use quorate::parts::LockService as _;
use quorate_client::Client;
use quorate_lin::Verdict;
use tokio::time::Instant;

use crate::cluster::{Cluster, until};
use crate::load::Load;
use crate::node::{JOB, LEADER, PRIMARY};
use crate::report::{Report, text};

const CLIENTS: usize = 8;

pub(crate) async fn show(cluster: &mut Cluster, report: &Report, kills: u32) -> Result<(), String> {
    for node in 0..cluster.nodes.len() {
        cluster.start(node)?;
    }
    let reader = until("a cluster", async || client(cluster, 0).await.ok()).await?;
    let reader = reader.within(Duration::from_secs(60));
    cluster.ready(&reader).await?;
    let mut leader = cluster.named(&reader, LEADER, "").await?;
    report.found(&format!("three nodes found each other, and {} leads", cluster.nodes[leader].id));

    // A call with a named owner can be repeated if an election leaves its outcome unknown.
    let owner = reader.owner("demo");
    let acquire = || owner.acquire_lock("demo", Duration::from_secs(600), Duration::ZERO);
    let lock = until("a lock", async || acquire().await.ok()).await?;
    let lock = lock.ok_or("the lock is not free")?;
    let mut clients = Vec::new();
    for number in 0..CLIENTS {
        clients.push(until("a node", async || client(cluster, number).await.ok()).await?);
    }
    let load = Load::start(clients);
    until("500 operations", async || (load.ok() > 500).then_some(())).await?;
    report.found(&format!("{CLIENTS} clients write and read: {} operations", load.ok()));

    for _ in 0..kills {
        let dead = cluster.nodes[leader].id.clone();
        cluster.kill(leader);
        let killed = Instant::now();
        let gap = until("a write", async || load.first_write_after(killed)).await?;
        report.found(&format!("kill -9 {dead}, the leader: next write after {}", text(gap)));
        let next = cluster.named(&reader, LEADER, &dead).await?;
        cluster.start(leader)?;
        cluster.ready(&reader).await?;
        leader = next;
        report.found(&format!("{dead} is back with all data; {} leads", cluster.nodes[leader].id));
    }
    let held = reader.holder("demo").await.map_err(|error| error.to_string())?;
    let is_held = held.is_some_and(|(_, ticket)| ticket == lock);
    report.check(is_held, &format!("a lock is still held after that, with token {}", lock.0));

    for (key, role) in [(JOB, "which runs a job"), (PRIMARY, "the primary")] {
        let old = holder(cluster, &reader, key).await?;
        let id = cluster.nodes[old].id.clone();
        cluster.kill(old);
        let killed = Instant::now();
        let next = cluster.named(&reader, key, &id).await?;
        let next = &cluster.nodes[next].id;
        let gap = text(killed.elapsed());
        report.found(&format!("kill -9 {id}, {role}: {next} takes over after {gap}"));
        cluster.start(old)?;
        cluster.ready(&reader).await?;
    }
    let old = holder(cluster, &reader, PRIMARY).await?;
    let id = cluster.nodes[old].id.clone();
    let asked = Instant::now();
    cluster.stop(old)?;
    let next = cluster.named(&reader, PRIMARY, &id).await?;
    let next = &cluster.nodes[next].id;
    let gap = text(asked.elapsed());
    report.found(&format!("planned stop of {id}, the primary: {next} takes over after {gap}"));
    cluster.start(old)?;
    cluster.ready(&reader).await?;

    let checked = load.finish(&reader).await?;
    let counts = checked.counts;
    report.found(&format!(
        "{} operations succeeded, {} failed without effect.\nThe outcome of {} is unknown: a node died before it responded",
        counts.ok, counts.failed, counts.unknown
    ));
    let there = checked.once - checked.missing;
    let all = checked.once;
    report
        .check(there == all, &format!("{there} of {all} keys that were written once are present"));
    match checked.verdict {
        Verdict::Linearizable(_) => {
            report.found("all clients saw one order of the other operations\n(their history is linearizable)");
        }
        verdict => report.failed(&verdict.to_string()),
    }
    Ok(())
}

/// The node that writes under `key` now. The key may have the name of an earlier one.
async fn holder(cluster: &Cluster, reader: &Client, key: &'static str) -> Result<usize, String> {
    until("a deletion", async || reader.delete(key).await.ok()).await?;
    cluster.named(reader, key, "").await
}

/// A client that prefers the node `first`.
async fn client(cluster: &Cluster, first: usize) -> Result<Client, String> {
    let count = cluster.nodes.len();
    let nodes = cluster.nodes.iter().cycle().skip(first % count).take(count);
    let addresses = nodes.map(|node| node.address.to_string());
    let client = Client::builder().cluster_name("demo").connect(addresses).await;
    Ok(client.map_err(|error| error.to_string())?.within(Duration::from_secs(2)))
}
