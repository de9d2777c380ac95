//! Failover over an outside store: mixed stores, fencing of the shared state, and no quorum.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use quorate::internal::{cluster_advice, stop_now};
use quorate::parts::{LockService, MemoryLocks};
use quorate::{Config, ErrorKind, Node};
use quorate_dist_state::internal::with_locks_in;
use quorate_sim::Direction;

use crate::faulty_store::{Call, Fault, FaultyStore};
use crate::support::scene::{Actor, at, crash, note, now, partition, play};

const PRIMARY: &str = "\0quorate/failover-quorate:/primary";

async fn start(me: &Actor, store: Option<impl LockService + 'static>) -> anyhow::Result<Node> {
    let builder = me.builder(Config::builder().enable_failover().build()?);
    Ok(match store {
        Some(store) => builder.failover_over(store).start().await?,
        None => builder.start().await?,
    })
}

#[test]
fn nodes_with_different_stores_never_have_two_primaries_and_name_the_mismatch() {
    let one = MemoryLocks::new();
    let other = MemoryLocks::new();
    for (seed, first, later, cause) in [
        (1, Some(one), Some(other), "its role in another store"),
        (2, None, Some(MemoryLocks::new()), "its role in the cluster itself"),
        (3, Some(MemoryLocks::new()), None, "its role in an outside store"),
    ] {
        let notes = play((seed, 30), &[], move |me| {
            let store = if me.index() == 2 { later.clone() } else { first.clone() };
            async move {
                // The third node joins after the others have formed the cluster.
                let config = Config::builder().enable_failover().min_nodes(2).build()?;
                at(if me.index() == 2 { 8_000 } else { 0 }).await;
                let node = match store {
                    Some(store) => me.builder(config).failover_over(store).start().await?,
                    None => me.builder(config).start().await?,
                };
                let failover = node.failover();
                let primary =
                    tokio::time::timeout(Duration::from_secs(15), failover.primary()).await;
                if primary.is_ok() {
                    note(&me, "primary");
                }
                tokio::spawn(async move { failover.primary().await.map(drop) });
                at(25_000).await;
                let mut is_named = true;
                for step in 0..20 {
                    at(25_000 + 170 * step).await;
                    is_named &= cluster_advice(&node.cluster()).join(" ").contains(cause);
                }
                if is_named {
                    note(&me, "mismatch");
                }
                at(40_000).await;
                Ok(())
            }
        });
        let who = |text| notes.all(text).into_iter().map(|(_, who)| who).collect::<Vec<_>>();
        assert!(matches!(who("primary")[..], [0 | 1]) && who("mismatch") == [2], "{notes:?}");
    }
}

#[test]
fn the_first_read_of_a_new_primary_fences_off_the_old_one() {
    let store = MemoryLocks::new();
    let notes = play((1, 30), &[], move |me| {
        let store = store.clone();
        async move {
            let node = start(&me, Some(store.clone())).await?;
            at([3_000, 6_000, 100_000][me.index()]).await;
            let primary = node.failover().primary().await?;
            let owner = primary.state().collection::<usize>("owner/");
            if me.index() == 0 {
                owner.set("", &0).await?;
                // The lease ends without this node releasing it, as after a pause.
                at(8_000).await;
                node.failover().set_healthy(false).await;
                let unaware = primary.state();
                store.release(PRIMARY, primary.token()).await?;
                at(15_000).await;
                assert_eq!(
                    owner.set("", &7).await.map_err(|it| it.kind()).err(),
                    Some(ErrorKind::LockLost)
                );
                let otherwise =
                    unaware.transaction().expect_absent("owner/").otherwise().set("owner/", "8");
                assert!(otherwise.commit().await.is_err());
                note(&me, "refused");
            } else {
                assert_eq!(owner.get("").await?, Some(0));
                note(&me, "read");
                at(20_000).await;
                assert_eq!(owner.get("").await?, Some(0));
                owner.set("", &1).await?;
                // Other locks of this handle are still those of the cluster.
                let lock = primary.state().lock("other", Duration::from_secs(1)).await?;
                at(23_000).await;
                assert!(
                    lock.state().set("k", "v").await.is_ok()
                        && store.holder("other").await?.is_none()
                );
                note(&me, "written");
            }
            at(40_000).await;
            Ok(())
        }
    });
    assert!(
        notes.time("read") < notes.time("refused") && notes.time("refused") < notes.time("written")
    );
}

#[test]
fn a_read_through_the_outer_handle_fences_off_the_old_primary() {
    let store = MemoryLocks::new();
    let notes = play((1, 30), &[], move |me| {
        let store = store.clone();
        async move {
            let node = start(&me, Some(store.clone())).await?;
            let owner = node.state().collection::<usize>("owner/");
            at([3_000, 6_000, 100_000][me.index()]).await;
            let primary = node.failover().primary().await?;
            if me.index() == 0 {
                let unaware = primary.state().collection::<usize>("owner/");
                unaware.set("", &0).await?;
                at(8_000).await;
                node.failover().set_healthy(false).await;
                store.release(PRIMARY, primary.token()).await?;
                at(15_000).await;
                let late = unaware.set("", &7).await;
                assert_eq!(late.map_err(|it| it.kind()), Err(ErrorKind::LockLost));
                note(&me, "refused");
            } else {
                let work = primary.run(async |_| {
                    assert_eq!(owner.get("").await.ok(), Some(Some(0)));
                    note(&me, "read");
                    at(40_000).await;
                });
                work.await;
            }
            Ok(())
        }
    });
    assert!(notes.time("read") < notes.time("refused"));
}

#[test]
fn a_holder_that_pauses_while_it_fences_never_displaces_a_later_one() {
    use quorate_core::Fenced as _;

    for is_proxy_gone in [false, true] {
        let store = MemoryLocks::new();
        let notes = play((1, 20), &[], move |me| {
            let store = store.clone();
            async move {
                let node = crate::support::scene::node(&me).await?;
                // The first call of `holder` on `n0` returns at 8 s, as if the caller were paused.
                let is_paused = AtomicBool::new(me.index() == 0);
                let slow = Arc::new(FaultyStore::new(store.clone(), move |call| {
                    let is_late = call == Call::Holder && is_paused.swap(false, Relaxed);
                    is_late.then(|| Fault::LateResponse(Duration::from_millis(8_000 - now())))
                }));
                let outside = with_locks_in(
                    node.state().within(Duration::from_secs(9)),
                    slow,
                    "binding".to_owned(),
                );
                at([3_000, 5_000, 100_000][me.index()]).await;
                let owner = me.index().to_string();
                let token = outside
                    .try_lock("role", &owner, Duration::from_secs(1 + 60 * me.index() as u64))
                    .await?;
                let fenced = outside.under_lock("role", token.expect("the lock is free"));
                if fenced.set("key", owner).await.is_ok() {
                    note(&me, "written");
                }
                if me.index() == 1 && is_proxy_gone {
                    let (_, proxy) = node.state().holder("role").await?.expect("it has a proxy");
                    node.state().release_lock("role", proxy).await?;
                } else if me.index() == 1 {
                    at(12_000).await;
                    fenced.set("key", "again").await?;
                }
                Ok(())
            }
        });
        assert!(matches!(notes.all("written")[..], [(_, 1)]), "{notes:?}");
    }
}

#[test]
fn without_a_quorum_the_role_moves_but_the_shared_state_fails() {
    let store = MemoryLocks::new();
    let faults = [(10_000, crash(0, 100_000)), (10_000, partition(2, Direction::Both, 100_000))];
    let notes = play((1, 30), &faults, move |me| {
        let store = store.clone();
        async move {
            let node = start(&me, Some(store)).await?;
            at([3_000, 6_000, 1_000_000][me.index()]).await;
            let primary = node.failover().primary().await?;
            note(&me, "primary");
            if primary.state().get("key").await.is_err() {
                note(&me, "no state");
            }
            primary.ends().await;
            Ok(())
        }
    });
    assert!(matches!(notes.all("primary")[..], [(_, 0), (10_000..13_000, 1)]), "{notes:?}");
    assert!(matches!(notes.all("no state")[..], [(_, 1)]), "{notes:?}");
}

#[test]
fn the_agent_stops_with_its_node_and_hands_the_role_over() {
    for is_graceful in [true, false] {
        let store = MemoryLocks::new();
        let notes = play((1, 20), &[], move |me| {
            let store = store.clone();
            async move {
                let node = start(&me, Some(store)).await?;
                at([3_000, 6_000, 1_000_000][me.index()]).await;
                let primary = node.failover().primary().await?;
                note(&me, "primary");
                if me.index() == 0 {
                    at(10_000).await;
                    if is_graceful { node.stop() } else { stop_now(&node) }
                }
                primary.ends().await;
                Ok(())
            }
        });
        assert!(matches!(notes.all("primary")[..], [(_, 0), (10_000..10_500, 1)]), "{notes:?}");
    }
}

#[test]
fn a_configured_part_that_the_program_does_not_plug_in_fails_the_start() {
    let notes = play((1, 1), &[], |me| async move {
        let config = Config::builder().enable_failover().flag("store.uses", "failover").build()?;
        let error = me.builder(config).start().await.expect_err("the part is missing");
        assert!(error.to_string().contains("NodeBuilder::failover_over"), "{error}");
        note(&me, "refused");
        Ok(())
    });
    assert_eq!(notes.all("refused").len(), 3);
}

#[test]
fn a_primary_that_is_partitioned_from_the_quorum_hands_the_role_over() {
    let store = MemoryLocks::new();
    let notes = play((1, 100), &[(10_000, partition(0, Direction::Both, 200_000))], move |me| {
        let store = store.clone();
        async move {
            let node = start(&me, Some(store)).await?;
            at(3_000 + 3_000 * me.index() as u64).await;
            let work = async |primary: Arc<quorate::Lock>| {
                note(&me, "primary");
                primary.ends().await;
                Ok(())
            };
            Ok(node.failover().try_run(work).await?)
        }
    });
    assert!(matches!(notes.all("primary")[..], [(_, 0), (10_000..20_000, 1 | 2)]), "{notes:?}");
}

#[test]
fn without_any_quorum_the_role_stays_until_the_primary_is_unhealthy() {
    let store = MemoryLocks::new();
    let faults = [0, 1].map(|seat| (10_000, partition(seat, Direction::Both, 200_000)));
    let notes = play((1, 120), &faults, move |me| {
        let store = store.clone();
        async move {
            let node = start(&me, Some(store)).await?;
            at(3_000 + 3_000 * me.index() as u64).await;
            let failover = node.failover();
            if me.index() == 0 {
                tokio::spawn(async move {
                    at(30_000).await;
                    failover.set_healthy(false).await;
                    // The home gets no failback without a quorum.
                    at(40_000).await;
                    failover.set_healthy(true).await;
                });
            }
            let work = async |primary: Arc<quorate::Lock>| {
                note(&me, "primary");
                primary.ends().await;
                Ok(())
            };
            Ok(node.failover().try_run(work).await?)
        }
    });
    assert!(matches!(notes.all("primary")[..], [(_, 0), (30_000..35_000, 1 | 2)]), "{notes:?}");
}

#[test]
fn a_store_that_is_replaced_under_running_nodes_ends_the_role() {
    let store = MemoryLocks::new();
    let notes = play((1, 20), &[], move |me| {
        let store = store.clone();
        async move {
            let node = start(&me, Some(store.clone())).await?;
            let primary = node.failover().primary().await?;
            note(&me, "primary");
            at(10_000).await;
            store.compare_and_swap("\0quorate/store", 1, b"store other".to_vec()).await?;
            primary.lost().await;
            note(&me, "lost");
            Ok(())
        }
    });
    assert!(notes.all("primary").len() == 1 && notes.time("lost") < 12_000, "{notes:?}");
}
