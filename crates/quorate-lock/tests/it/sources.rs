//! `Registry` and `LockMaster`, and whether their suites find planted defects.

use std::collections::BTreeMap;
use std::future::{pending, poll_fn, ready};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{
    BoxFuture, ClusterId, ClusterRecord, DiskId, MasterNomination, MasterSource, NamedMaster,
    NodeId, PeerSource, StoreFuture,
};
use quorate_lock::{LockMaster, MemoryLocks, Registry, check_master_source, check_peer_source};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

fn id(name: &str) -> NodeId {
    NodeId::new(name).expect("a name")
}

#[tokio::test(start_paused = true)]
async fn a_registry_is_a_peer_source_with_a_bounded_record() {
    let registry = Registry::new(MemoryLocks::new(), "shop");
    assert_eq!(check_peer_source(&registry, &registry).await, Ok(()));
    for number in 0..200 {
        registry.peers(&id(&format!("n{number}")), &format!("127.0.0.1:{number}")).await.unwrap();
    }
    let peers = registry.peers(&id("n199"), "127.0.0.1:199").await.unwrap();
    assert_eq!((peers.len(), peers[0].as_str()), (128, "127.0.0.1:198"));
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum PeerDefect {
    ReadsThenWrites,
    AllowsOnlyOnce,
    KeepsFirstAddress,
    NeverResponds,
    CreatesAfterTheRecord,
    NeverReportsAClaim,
    RecordsWhateverItExpects,
    NeverReplacesACluster,
    RetainsTheOthers,
    ClaimExpires,
    IgnoresTheExpectedId,
}

struct BrokenRegistry {
    defect: PeerDefect,
    /// The chosen disk, and when it was chosen.
    creator: Mutex<Option<(DiskId, Instant)>>,
    cluster: Mutex<Option<ClusterId>>,
    addresses: Mutex<BTreeMap<NodeId, String>>,
}

impl BrokenRegistry {
    fn new(defect: PeerDefect) -> Self {
        Self {
            defect,
            creator: Mutex::default(),
            cluster: Mutex::default(),
            addresses: Mutex::default(),
        }
    }

    fn creator(&self) -> Option<DiskId> {
        let (disk, since) = (*self.creator.lock())?;
        let has_expired = self.defect == PeerDefect::ClaimExpires && since.elapsed().as_secs() >= 2;
        (!has_expired).then_some(disk)
    }

    fn record(&self) -> ClusterRecord {
        let is_claimed = self.creator().is_some() && self.defect != PeerDefect::NeverReportsAClaim;
        match *self.cluster.lock() {
            Some(cluster) => ClusterRecord::Cluster(cluster),
            None if is_claimed => ClusterRecord::Claimed,
            None => ClusterRecord::Vacant,
        }
    }
}

impl PeerSource for BrokenRegistry {
    fn peers<'a>(&'a self, me: &'a NodeId, address: &'a str) -> StoreFuture<'a, Vec<String>> {
        let mut addresses = self.addresses.lock();
        if self.defect != PeerDefect::KeepsFirstAddress || !addresses.contains_key(me) {
            addresses.insert(me.clone(), address.to_owned());
        }
        Box::pin(ready(Ok(addresses.values().cloned().collect())))
    }

    fn may_create(&self, disk: DiskId) -> StoreFuture<'_, bool> {
        Box::pin(async move {
            if self.cluster.lock().is_some() && self.defect != PeerDefect::CreatesAfterTheRecord {
                return Ok(false);
            }
            if let Some(creator) = self.creator() {
                return Ok(creator == disk && self.defect != PeerDefect::AllowsOnlyOnce);
            }
            match self.defect {
                PeerDefect::ReadsThenWrites => yield_now().await,
                PeerDefect::NeverResponds => pending().await,
                _ => {}
            }
            *self.creator.lock() = Some((disk, Instant::now()));
            Ok(true)
        })
    }

    fn recorded_cluster(&self) -> StoreFuture<'_, ClusterRecord> {
        Box::pin(ready(Ok(self.record())))
    }

    fn record_cluster(&self, expected: ClusterRecord, cluster: ClusterId) -> StoreFuture<'_, bool> {
        let is_expected = match (self.defect, expected) {
            (PeerDefect::RecordsWhateverItExpects, _) => true,
            (PeerDefect::NeverReplacesACluster, ClusterRecord::Cluster(_)) => false,
            (PeerDefect::IgnoresTheExpectedId, ClusterRecord::Cluster(_)) => {
                self.cluster.lock().is_some()
            }
            _ => self.record() == expected,
        };
        if is_expected {
            *self.cluster.lock() = Some(cluster);
        }
        Box::pin(ready(Ok(is_expected)))
    }

    fn retain<'a>(&'a self, nodes: &'a [NodeId]) -> StoreFuture<'a, ()> {
        let is_inverted = self.defect == PeerDefect::RetainsTheOthers;
        self.addresses.lock().retain(|node, _| nodes.contains(node) != is_inverted);
        Box::pin(ready(Ok(())))
    }
}

#[tokio::test(start_paused = true)]
async fn the_suite_for_peers_names_each_planted_defect() {
    let mut wrong = Vec::new();
    for (defect, report) in [
        (PeerDefect::ReadsThenWrites, "several disks"),
        (PeerDefect::AllowsOnlyOnce, "no longer true"),
        (PeerDefect::KeepsFirstAddress, "do not find each other"),
        (PeerDefect::NeverResponds, "does not return"),
        (PeerDefect::CreatesAfterTheRecord, "although a cluster is recorded"),
        (PeerDefect::NeverReportsAClaim, "instead of Claimed"),
        (PeerDefect::RecordsWhateverItExpects, "exactly one must succeed"),
        (PeerDefect::NeverReplacesACluster, "does not replace"),
        (PeerDefect::RetainsTheOthers, "a node that it must keep"),
        (PeerDefect::ClaimExpires, "no longer false"),
        (PeerDefect::IgnoresTheExpectedId, "did not expect"),
    ] {
        let source = BrokenRegistry::new(defect);
        let found = check_peer_source(&source, &source).await.err();
        if !found.as_ref().is_some_and(|found| found.contains(report)) {
            wrong.push((defect, found));
        }
    }
    assert_eq!(wrong, []);
}

#[tokio::test(start_paused = true)]
async fn a_lock_master_is_a_master_source_and_hands_over_when_it_is_dropped() {
    let store = MemoryLocks::new();
    let [mut a, mut b] = ["a", "b"].map(|name| LockMaster::new(store.clone(), "shop", id(name)));
    assert_eq!(a.named().await.owner, id("a"));
    let renominate = async || {
        drop(a);
        id("b")
    };
    assert_eq!(check_master_source(&mut b, renominate).await, Ok(()));
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum MasterDefect {
    Silent,
    Repeats,
    LosesWhenCancelled,
    SameEpoch,
    ReportsOnlyChanges,
    RepeatsAChange,
    TakesBeforeItIsPolled,
    NeverWakes,
    KeepsItsProblem,
    LosesWhenCancelledLate,
    PausesInEachCall,
    StopsAfterOneChange,
    /// The trait allows this.
    QueriesAServer,
}

struct BrokenMaster {
    source: NamedMaster,
    defect: MasterDefect,
    last: Option<MasterNomination>,
}

impl BrokenMaster {
    /// Takes a new nomination if there is one, and arranges no wake-up otherwise.
    fn take(&mut self) -> Poll<MasterNomination> {
        self.source.named().as_mut().poll(&mut Context::from_waker(Waker::noop()))
    }

    async fn next(&mut self) -> MasterNomination {
        let epoch = self.last.as_ref().map_or(0, |last| last.epoch.0);
        match self.defect {
            MasterDefect::Silent => return pending().await,
            MasterDefect::StopsAfterOneChange if epoch > 1 => return pending().await,
            MasterDefect::Repeats => return MasterNomination::new(1, id("a")),
            MasterDefect::RepeatsAChange if epoch > 1 => {
                return self.last.clone().expect("it has an epoch");
            }
            MasterDefect::NeverWakes => return poll_fn(|_| self.take()).await,
            MasterDefect::ReportsOnlyChanges if epoch == 0 => {
                self.last = Some(self.source.named().await);
            }
            MasterDefect::PausesInEachCall => sleep(Duration::from_secs(1)).await,
            MasterDefect::QueriesAServer | MasterDefect::LosesWhenCancelledLate => {
                for _ in 0..3 {
                    sleep(Duration::from_millis(100)).await;
                }
            }
            _ => {}
        }
        let mut nomination = self.source.named().await;
        match self.defect {
            MasterDefect::SameEpoch => nomination.epoch.0 = 1,
            MasterDefect::LosesWhenCancelled | MasterDefect::LosesWhenCancelledLate => {
                sleep(Duration::from_millis(1)).await;
            }
            _ => {}
        }
        self.last.insert(nomination).clone()
    }
}

impl MasterSource for BrokenMaster {
    fn named(&mut self) -> BoxFuture<'_, MasterNomination> {
        if self.defect == MasterDefect::TakesBeforeItIsPolled
            && let Poll::Ready(nomination) = self.take()
        {
            return Box::pin(ready(nomination));
        }
        Box::pin(self.next())
    }

    fn problem(&self) -> Option<String> {
        (self.defect == MasterDefect::KeepsItsProblem).then(|| "not connected yet".to_owned())
    }
}

/// Runs the suite twice, as its documentation suggests.
async fn check_master(defect: MasterDefect) -> Result<(), String> {
    let master = NamedMaster::new();
    let mut source = BrokenMaster { source: master.clone(), defect, last: None };
    for epoch in [1, 3] {
        master.name(MasterNomination::new(epoch, id("a")));
        let renominate = async || {
            master.name(MasterNomination::new(epoch + 1, id("b")));
            id("b")
        };
        check_master_source(&mut source, renominate).await?;
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_master_source_may_query_a_server_in_each_call() {
    assert_eq!(check_master(MasterDefect::QueriesAServer).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn the_suite_for_masters_names_each_planted_defect() {
    let mut wrong = Vec::new();
    for (defect, report) in [
        (MasterDefect::Silent, "the current nomination"),
        (MasterDefect::Repeats, "nothing has changed"),
        (MasterDefect::LosesWhenCancelled, "cancelled"),
        (MasterDefect::SameEpoch, "a higher epoch"),
        (MasterDefect::ReportsOnlyChanges, "the current nomination"),
        (MasterDefect::RepeatsAChange, "nothing has changed"),
        (MasterDefect::TakesBeforeItIsPolled, "cancelled"),
        (MasterDefect::NeverWakes, "does not wake"),
        (MasterDefect::KeepsItsProblem, "not connected yet"),
        (MasterDefect::LosesWhenCancelledLate, "cancelled"),
        (MasterDefect::PausesInEachCall, "500ms"),
        (MasterDefect::StopsAfterOneChange, "the current nomination"),
    ] {
        let found = check_master(defect).await.err();
        if !found.as_ref().is_some_and(|found| found.contains(report)) {
            wrong.push((defect, found));
        }
    }
    assert_eq!(wrong, []);
}
