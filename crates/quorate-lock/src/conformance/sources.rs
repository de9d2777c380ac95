//! The suites for sources of peers and of masters.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use quorate_core::{
    ClusterId, ClusterRecord, DiskId, MasterNomination, MasterSource, NodeId, PeerSource,
    Unanswered,
};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

/// Checks a [`PeerSource`] at which nodes register, through two independent connections to a registry that is still
/// empty. It leaves the registry used, so give it one of its own. It takes a few seconds.
///
/// # Errors
///
/// The first rule that the source breaks, or a call that failed or took longer than 30 s.
pub async fn check_peer_source(
    one: &impl PeerSource,
    other: &impl PeerSource,
) -> Result<(), String> {
    let sources: [&dyn PeerSource; 2] = [one, other];
    let before = read_record(one).await?;
    let is_claimed = check_creator(sources).await?;
    if before != ClusterRecord::NotKept {
        expect_record(before, ClusterRecord::Vacant)?;
        let expected = if is_claimed { ClusterRecord::Claimed } else { ClusterRecord::Vacant };
        check_cluster_record(sources, expected).await?;
    }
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

/// Returns whether the source has chosen a disk.
async fn check_creator(sources: [&dyn PeerSource; 2]) -> Result<bool, String> {
    let ask = |source: usize, disk| respond("may_create", sources[source].may_create(DiskId(disk)));
    let (a, b, c, d) = tokio::join!(ask(0, 1), ask(1, 2), ask(0, 3), ask(1, 4));
    let first = [a?, b?, c?, d?];
    let chosen = first.iter().filter(|may| **may).count();
    if chosen > 1 {
        return Err("`may_create` is true for several disks that ask at once".to_owned());
    }
    sleep(SILENCE).await;
    // A new disk asks first, because the chosen one could renew a choice that has expired.
    for (disk, expected) in [(5, false)].into_iter().chain((1..).zip(first)) {
        if ask(0, disk).await? != expected || ask(1, disk).await? != expected {
            return Err(format!("`may_create` is no longer {expected} for disk {disk}"));
        }
    }
    Ok(chosen == 1)
}

/// No cluster is recorded yet, and the record is `before`.
async fn check_cluster_record(
    sources: [&dyn PeerSource; 2],
    before: ClusterRecord,
) -> Result<(), String> {
    expect_record(read_record(sources[1]).await?, before)?;
    let clusters = [ClusterId(1), ClusterId(u128::MAX)];
    let record = |source: usize, expected| {
        respond("record_cluster", sources[source].record_cluster(expected, clusters[source]))
    };
    let winner = match tokio::try_join!(record(0, before), record(1, before))? {
        (true, false) => 0,
        (false, true) => 1,
        _ => return Err("of two calls of `record_cluster`, exactly one must succeed".to_owned()),
    };
    let loser = 1 - winner;
    for wrong in
        [ClusterRecord::Vacant, ClusterRecord::Claimed, ClusterRecord::Cluster(ClusterId(2))]
    {
        if record(loser, wrong).await? {
            return Err("`record_cluster` replaces a record that it did not expect".to_owned());
        }
    }
    let recorded = ClusterRecord::Cluster(clusters[winner]);
    expect_record(read_record(sources[loser]).await?, recorded)?;
    for disk in 1..=5 {
        if respond("may_create", sources[loser].may_create(DiskId(disk))).await? {
            return Err("`may_create` is true although a cluster is recorded".to_owned());
        }
    }
    if !record(loser, recorded).await? {
        return Err("`record_cluster` does not replace the cluster that it expects".to_owned());
    }
    expect_record(read_record(sources[winner]).await?, ClusterRecord::Cluster(clusters[loser]))
}

async fn read_record(source: &dyn PeerSource) -> Result<ClusterRecord, String> {
    respond("recorded_cluster", source.recorded_cluster()).await
}

fn expect_record(actual: ClusterRecord, expected: ClusterRecord) -> Result<(), String> {
    if actual == expected {
        return Ok(());
    }
    Err(format!("`recorded_cluster` returns {actual:?} instead of {expected:?}"))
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
/// One run sees only one change. To check that the source keeps following, nominate yet another node and run the suite
/// again on the same source.
///
/// # Errors
///
/// The first rule that the source breaks, or a nomination that took longer than 30 s.
pub async fn check_master_source(
    source: &mut impl MasterSource,
    renominate: impl AsyncFnOnce() -> NodeId,
) -> Result<(), String> {
    let first = despite_cancellation(source, "the current nomination").await?;
    stays_silent(source).await?;
    let expected = wakes_its_caller(source, renominate()).await?;
    let next = despite_cancellation(source, "a new nomination").await?;
    if next.owner != expected || next.epoch <= first.epoch {
        return Err(format!(
            "{next:?} follows {first:?}, instead of {expected} with a higher epoch"
        ));
    }
    stays_silent(source).await?;
    has_no_problem(source).await
}

/// Gets a nomination through calls that are cancelled later and later: before their first poll, at their first wait,
/// at their second wait, and so on. A source that queries a server in each call gets through in the end, whereas one
/// that waits while it holds a nomination loses it.
async fn despite_cancellation(
    source: &mut impl MasterSource,
    what: &str,
) -> Result<MasterNomination, String> {
    drop(source.named());
    let calls = async {
        // The first wait is repeated, because the nomination may take a while to reach the source.
        let mut waits = [1; 20].into_iter().chain(2..=16);
        loop {
            if let Some(nomination) = call(source, waits.next().unwrap_or(u32::MAX)).await {
                return nomination;
            }
            sleep(POLL).await;
        }
    };
    timeout(PATIENCE, calls).await.map_err(|_| {
        format!(
            "{what} never arrives, or is lost if a call is cancelled. A node cancels each call after {CANCELLED_AFTER:?}"
        )
    })
}

/// Makes one call, and drops it once it has had to wait `waits` times, or when a node would.
async fn call(source: &mut impl MasterSource, mut waits: u32) -> Option<MasterNomination> {
    let mut call = source.named();
    let cancelled = poll_fn(|context| {
        waits -= 1;
        match call.as_mut().poll(context) {
            Poll::Ready(nomination) => Poll::Ready(Some(nomination)),
            Poll::Pending if waits == 0 => Poll::Ready(None),
            Poll::Pending => Poll::Pending,
        }
    });
    timeout(CANCELLED_AFTER, cancelled).await.ok().flatten()
}

async fn stays_silent(source: &mut impl MasterSource) -> Result<(), String> {
    match timeout(POLL * 20, source.named()).await {
        Ok(again) => Err(repeated(&again)),
        Err(_) => Ok(()),
    }
}

fn repeated(nomination: &MasterNomination) -> String {
    format!("{nomination:?} is returned although nothing has changed")
}

/// Runs `renominate` while a call waits, and drops the call as soon as it is woken.
async fn wakes_its_caller(
    source: &mut impl MasterSource,
    renominate: impl Future<Output = NodeId>,
) -> Result<NodeId, String> {
    let woken = Arc::new(Woken::default());
    let mut call = source.named();
    if let Poll::Ready(again) =
        call.as_mut().poll(&mut Context::from_waker(&Waker::from(woken.clone())))
    {
        return Err(repeated(&again));
    }
    let renominated = Notify::new();
    let renominate = async {
        let expected = renominate.await;
        renominated.notify_one();
        Ok(expected)
    };
    let too_late = async {
        renominated.notified().await;
        sleep(PATIENCE).await;
    };
    let wait = async {
        // The call may hold a connection that `renominate` needs, so it must not outlive this block.
        let _call = call;
        tokio::select! {
            biased;
            () = woken.0.notified() => Ok(()),
            () = too_late => Err("a new nomination does not wake a waiting call".to_owned()),
        }
    };
    let (expected, ()) = tokio::try_join!(renominate, wait)?;
    Ok(expected)
}

/// A waker that tells whether it was used.
#[derive(Default)]
struct Woken(Notify);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

/// A source may have a passing problem, and may notice its end only during a call.
async fn has_no_problem(source: &mut impl MasterSource) -> Result<(), String> {
    let began = Instant::now();
    while let Some(problem) = source.problem() {
        if began.elapsed() > PATIENCE {
            return Err(format!("a source that works reports a problem: {problem}"));
        }
        if let Some(again) = call(source, u32::MAX).await {
            return Err(repeated(&again));
        }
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

/// How long the chosen disk stays silent. No test can show that a choice lasts forever.
const SILENCE: Duration = Duration::from_secs(3);

/// A node drops a call of [`MasterSource::named`] after this time.
const CANCELLED_AFTER: Duration = Duration::from_millis(500);

const PATIENCE: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(100);
