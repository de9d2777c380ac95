//! `Registry` and `LockMaster`, and whether their suites find planted defects.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{
    Asked, BoxFuture, DiskId, MasterNomination, MasterSource, NamedMaster, NodeId, PeerSource,
};
use quorate_lock::{LockMaster, MemoryLocks, Registry, check_master_source, check_peer_source};
use tokio::task::yield_now;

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
}

struct BrokenRegistry {
    defect: PeerDefect,
    creator: Mutex<Option<DiskId>>,
    addresses: Mutex<BTreeMap<NodeId, String>>,
}

impl PeerSource for BrokenRegistry {
    fn peers<'a>(&'a self, me: &'a NodeId, address: &'a str) -> Asked<'a, Vec<String>> {
        let mut addresses = self.addresses.lock();
        if self.defect != PeerDefect::KeepsFirstAddress || !addresses.contains_key(me) {
            addresses.insert(me.clone(), address.to_owned());
        }
        Box::pin(std::future::ready(Ok(addresses.values().cloned().collect())))
    }

    fn may_create(&self, disk: DiskId) -> Asked<'_, bool> {
        Box::pin(async move {
            let before = *self.creator.lock();
            match self.defect {
                PeerDefect::ReadsThenWrites => yield_now().await,
                PeerDefect::NeverResponds => std::future::pending().await,
                PeerDefect::AllowsOnlyOnce | PeerDefect::KeepsFirstAddress => {}
            }
            *self.creator.lock() = before.or(Some(disk));
            Ok(before.is_none_or(|it| it == disk && self.defect != PeerDefect::AllowsOnlyOnce))
        })
    }
}

#[tokio::test(start_paused = true)]
async fn the_suite_for_peers_names_each_planted_defect() {
    for (defect, report) in [
        (PeerDefect::ReadsThenWrites, "several disks"),
        (PeerDefect::AllowsOnlyOnce, "no longer true"),
        (PeerDefect::KeepsFirstAddress, "do not find each other"),
        (PeerDefect::NeverResponds, "does not return"),
    ] {
        let source =
            BrokenRegistry { defect, creator: Mutex::default(), addresses: Mutex::default() };
        let error = check_peer_source(&source, &source).await.unwrap_err();
        assert!(error.contains(report), "{defect:?}: {error}");
    }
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
}

struct BrokenMaster(NamedMaster, MasterDefect);

impl MasterSource for BrokenMaster {
    fn named(&mut self) -> BoxFuture<'_, MasterNomination> {
        Box::pin(async {
            match self.1 {
                MasterDefect::Silent => std::future::pending().await,
                MasterDefect::Repeats => MasterNomination::new(1, id("a")),
                MasterDefect::SameEpoch => MasterNomination::new(1, self.0.named().await.owner),
                MasterDefect::LosesWhenCancelled => {
                    let nomination = self.0.named().await;
                    tokio::time::sleep(Duration::from_millis(1)).await;
                    nomination
                }
            }
        })
    }
}

#[tokio::test(start_paused = true)]
async fn the_suite_for_masters_names_each_planted_defect() {
    for (defect, report) in [
        (MasterDefect::Silent, "the first call"),
        (MasterDefect::Repeats, "nothing has changed"),
        (MasterDefect::LosesWhenCancelled, "cancelled"),
        (MasterDefect::SameEpoch, "a higher epoch"),
    ] {
        let master = NamedMaster::new();
        master.name(MasterNomination::new(1, id("a")));
        let mut source = BrokenMaster(master.clone(), defect);
        let renominate = async || {
            master.name(MasterNomination::new(2, id("b")));
            id("b")
        };
        let error = check_master_source(&mut source, renominate).await.unwrap_err();
        assert!(error.contains(report), "{defect:?}: {error}");
    }
}
