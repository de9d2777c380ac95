//! The suites for sources of peers and of masters.

use std::time::Duration;

use quorate_core::{
    ClusterId, ClusterRecord, DiskId, MasterSource, NodeId, PeerSource, Unanswered,
};
use tokio::time::{sleep, timeout};

/// Checks a [`PeerSource`] at which nodes register, through two independent connections to a registry that is still
/// empty. It leaves the registry used, so give it one of its own.
///
/// # Errors
///
/// The first rule that the source breaks, or a call that failed or took longer than 30 s.
pub async fn check_peer_source(
    one: &impl PeerSource,
    other: &impl PeerSource,
) -> Result<(), String> {
    let sources: [&dyn PeerSource; 2] = [one, other];
    let ask =
        |disk: u64| respond("may_create", sources[disk as usize % 2].may_create(DiskId(disk)));
    let (a, b, c, d) = tokio::join!(ask(1), ask(2), ask(3), ask(4));
    let first = [a?, b?, c?, d?];
    if first.iter().filter(|may| **may).count() > 1 {
        return Err("`may_create` is true for several disks that ask at once".to_owned());
    }
    for (disk, expected) in (1..).zip(first).chain([(5, false)]) {
        if ask(disk).await? != expected {
            return Err(format!("`may_create` is no longer {expected} for disk {disk}"));
        }
    }
    check_cluster_record(sources).await?;
    // The second round moves both nodes.
    for addresses in [["127.0.0.1:1", "127.0.0.1:2"], ["127.0.0.1:3", "127.0.0.1:4"]] {
        let found = timeout(PATIENCE, find_each_other(sources, addresses)).await;
        found.map_err(|_| format!("the nodes at {addresses:?} do not find each other"))??;
    }
    check_retain(sources, ["127.0.0.1:3", "127.0.0.1:4"]).await
}

/// The nodes `a` and `b` are registered at `addresses`.
async fn check_retain(sources: [&dyn PeerSource; 2], addresses: [&str; 2]) -> Result<(), String> {
    let [a, b] = node_ids();
    respond("retain", sources[0].retain(&[a])).await?;
    let peers = respond("peers", sources[1].peers(&b, addresses[1])).await?;
    if !peers.iter().any(|peer| peer == addresses[0]) {
        return Err("`retain` forgets a node that it must keep".to_owned());
    }
    let found = timeout(PATIENCE, find_each_other(sources, addresses)).await;
    found.map_err(|_| "a node that `retain` has forgotten cannot register again")?
}

async fn check_cluster_record(sources: [&dyn PeerSource; 2]) -> Result<(), String> {
    let read = |source: usize| respond("recorded_cluster", sources[source].recorded_cluster());
    let before = read(0).await?;
    if before == ClusterRecord::NotKept {
        return Ok(());
    }
    let clusters = [ClusterId(1), ClusterId(u128::MAX)];
    let record = |source: usize| {
        respond("record_cluster", sources[source].record_cluster(before, clusters[source]))
    };
    let winner = match tokio::try_join!(record(0), record(1))? {
        (true, false) => 0,
        (false, true) => 1,
        _ => return Err("of two calls of `record_cluster`, exactly one must succeed".to_owned()),
    };
    let loser = 1 - winner;
    if record(loser).await? {
        return Err("`record_cluster` replaces a record that it did not expect".to_owned());
    }
    if read(loser).await? != ClusterRecord::Cluster(clusters[winner]) {
        return Err("`recorded_cluster` does not return the recorded cluster".to_owned());
    }
    Ok(())
}

async fn find_each_other(
    sources: [&dyn PeerSource; 2],
    addresses: [&str; 2],
) -> Result<(), String> {
    let ids = node_ids();
    let finds = async |me: usize| {
        let peers = sources[me].peers(&ids[me], addresses[me]).await;
        let peers = peers.map_err(|error| format!("`peers` failed: {error}"))?;
        Ok::<_, String>(peers.iter().any(|peer| peer == addresses[1 - me]))
    };
    while tokio::try_join!(finds(0), finds(1))? != (true, true) {
        sleep(POLL).await;
    }
    Ok(())
}

fn node_ids() -> [NodeId; 2] {
    ["a", "b"].map(|name| NodeId::new(name).expect("a valid name"))
}

/// Checks a [`MasterSource`]. `renominate` must make the source nominate a different node, and return that node. It is
/// called once, after the first nomination has been read.
///
/// # Errors
///
/// The first rule that the source breaks, or a nomination that took longer than 30 s.
pub async fn check_master_source(
    source: &mut impl MasterSource,
    renominate: impl AsyncFnOnce() -> NodeId,
) -> Result<(), String> {
    let first = timeout(PATIENCE, source.named()).await;
    let first = first.map_err(|_| "the first call does not return the current nomination")?;
    if let Ok(again) = timeout(POLL * 20, source.named()).await {
        return Err(format!("{again:?} is returned although nothing has changed"));
    }
    let expected = renominate().await;
    // Each call is cancelled at its first wait.
    let cancelled = async {
        loop {
            tokio::select! {
                biased;
                nomination = source.named() => return nomination,
                () = std::future::ready(()) => {}
            }
            sleep(POLL).await;
        }
    };
    let next = timeout(PATIENCE, cancelled).await;
    let next =
        next.map_err(|_| "a new nomination is lost if a call is cancelled, or never arrives")?;
    if next.owner != expected || next.epoch <= first.epoch {
        return Err(format!(
            "{next:?} follows {first:?}, instead of {expected} with a higher epoch"
        ));
    }
    Ok(())
}

async fn respond<T>(
    call: &str,
    response: impl Future<Output = Result<T, Unanswered>>,
) -> Result<T, String> {
    let response =
        timeout(PATIENCE, response).await.map_err(|_| format!("`{call}` does not return"))?;
    response.map_err(|error| format!("`{call}` failed: {error}"))
}

const PATIENCE: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(100);
