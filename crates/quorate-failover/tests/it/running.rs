//! `Failover` over a lock service in memory, in simulated time.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use quorate_core::{BoxFuture, FencingToken, LockService, NodeId, Unanswered};
use quorate_failover::internal::{Assessment, Fitness, Host, start_on};
use quorate_failover::{
    ChangeKind, Failover, FailoverOptions, FailoverRole, FailoverState, FailoverStatus, MoveError,
};
use quorate_lock::{Lock, MemoryLocks};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::clocks::in_simulated_time;
use crate::faulty_store::{Fault, FaultyStore};

fn id(name: &str) -> NodeId {
    NodeId::new(name).unwrap()
}

pub(crate) fn start<S: LockService + Clone + 'static>(
    locks: &S,
    name: &str,
    role: FailoverRole,
) -> Failover<S> {
    let options = FailoverOptions { role, ..Default::default() };
    Failover::start(locks.clone(), id(name), options).unwrap()
}

/// A node with the fitness that the test sets. `None` stands for a check without a result.
struct TestHost(watch::Receiver<Option<Fitness>>);

impl Host for TestHost {
    fn assess(&self, _: Duration, _: bool) -> Assessment {
        let mut assessment = Assessment::FIT;
        match *self.0.borrow() {
            Some(fitness) => assessment.lower_to(fitness, "the test says so"),
            None => assessment.doubt("its check is new"),
        }
        assessment
    }

    fn recheck(&self) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }

    fn follow(&mut self, _: Option<FencingToken>, _: bool) {}
}

/// Node `a` is the home.
fn start_with(
    locks: &MemoryLocks,
    name: &str,
    fitness: Option<Fitness>,
) -> (Failover<MemoryLocks>, watch::Sender<Option<Fitness>>) {
    let role = if name == "a" { FailoverRole::Primary } else { FailoverRole::Secondary };
    let mut options = FailoverOptions { role, ..Default::default() };
    options.policy.recovery_wait_time = Duration::from_secs(3);
    let (sender, receiver) = watch::channel(fitness);
    (start_on(TestHost(receiver), locks.clone(), id(name), options).unwrap(), sender)
}

/// A program that reports its node each time it begins, and finishes when it should.
fn serve(
    failover: &Failover<MemoryLocks>,
    name: &str,
    begins: &mpsc::Sender<String>,
) -> JoinHandle<()> {
    let failover = failover.clone();
    let name = name.to_owned();
    let begins = begins.clone();
    tokio::spawn(async move {
        let work = |primary: Arc<Lock<MemoryLocks>>| {
            let name = name.clone();
            let begins = begins.clone();
            async move {
                begins.send(name).await.unwrap();
                primary.ends().await;
                Ok(())
            }
        };
        failover.try_run(work).await.unwrap();
    })
}

async fn until<S: LockService + Clone + 'static>(
    failover: &Failover<S>,
    is_met: impl Fn(&FailoverStatus) -> bool,
) -> FailoverStatus {
    let wait = async {
        loop {
            let status = failover.status().await.unwrap();
            if is_met(&status) {
                return status;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(Duration::from_secs(60), wait).await.unwrap()
}

#[test]
fn the_role_moves_by_order_and_when_a_node_stops() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let (begins, mut begun) = mpsc::channel(8);
        let a = start(&locks, "a", FailoverRole::Primary);
        let b = start(&locks, "b", FailoverRole::Secondary);
        let of_a = serve(&a, "a", &begins);
        assert_eq!(begun.recv().await.unwrap(), "a");

        let error = a.switch_over(Some(id("b"))).await.unwrap_err();
        assert!(matches!(error, MoveError::NotReady { .. }), "{error}");
        let of_b = serve(&b, "b", &begins);
        until(&a, |status| status.secondary_nodes == [id("b")]).await;
        let change = a.switch_over(Some(id("b"))).await.unwrap();
        assert_eq!(
            (change.from, change.to, change.kind),
            (Some(id("a")), id("b"), ChangeKind::Switchover)
        );
        assert_eq!(begun.recv().await.unwrap(), "b");
        let status = until(&a, |status| status.primary_node == Some(id("b"))).await;
        assert_eq!((status.state, status.home_node), (FailoverState::Normal, Some(id("b"))));

        until(&a, |status| status.secondary_nodes == [id("a")]).await;
        b.stop().await;
        of_b.await.unwrap();
        assert_eq!(begun.recv().await.unwrap(), "a");
        let status = until(&a, |status| status.primary_node == Some(id("a"))).await;
        assert_eq!(status.state, FailoverState::FailedOver);
        assert!(b.status().await.is_err());
        a.stop().await;
        of_a.await.unwrap();
    });
}

#[test]
#[ignore = "slow"]
fn critical_checks_decide_whether_a_node_takes_the_role_or_takes_it_back() {
    in_simulated_time(async {
        const LONG: Duration = Duration::from_secs(100);
        let locks = MemoryLocks::new();
        let (begins, mut begun) = mpsc::channel(8);
        let (a, checks) = start_with(&locks, "a", None);
        let _of_a = serve(&a, "a", &begins);
        assert!(timeout(LONG, begun.recv()).await.is_err());
        checks.send_replace(Some(Fitness::Impaired));
        assert_eq!(begun.recv().await.unwrap(), "a");

        let b = start(&locks, "b", FailoverRole::Secondary);
        let _of_b = serve(&b, "b", &begins);
        // A check that was just added has no result yet.
        checks.send_replace(None);
        assert!(timeout(LONG, begun.recv()).await.is_err());
        checks.send_replace(Some(Fitness::Impaired));
        assert_eq!(begun.recv().await.unwrap(), "b");
        assert!(timeout(LONG, begun.recv()).await.is_err());
        checks.send_replace(Some(Fitness::Fit));
        assert_eq!(timeout(LONG, begun.recv()).await.unwrap().unwrap(), "a");
    });
}

#[test]
fn a_degraded_node_and_one_without_a_quorum_rank_behind_the_others() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let (begins, mut begun) = mpsc::channel(8);
        let (a, of_a) = start_with(&locks, "a", Some(Fitness::Fit));
        let (b, _) = start_with(&locks, "b", Some(Fitness::Partitioned));
        let (c, _) = start_with(&locks, "c", Some(Fitness::Impaired));
        let d = start(&locks, "d", FailoverRole::Secondary);
        let _programs = [(&a, "a"), (&b, "b"), (&c, "c"), (&d, "d")]
            .map(|(failover, name)| serve(failover, name, &begins));
        assert_eq!(begun.recv().await.unwrap(), "a");
        until(&a, |status| status.secondary_nodes == [id("d"), id("c"), id("b")]).await;

        // The nodes of a healed partition find their leader at slightly different times.
        of_a.send_replace(Some(Fitness::Partitioned));
        assert!(timeout(Duration::from_millis(1_400), begun.recv()).await.is_err());
        assert_eq!(timeout(Duration::from_secs(2), begun.recv()).await.unwrap().unwrap(), "d");
    });
}

#[test]
fn a_home_without_a_quorum_gets_no_failback() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let (begins, mut begun) = mpsc::channel(8);
        let (a, of_a) = start_with(&locks, "a", Some(Fitness::Fit));
        let (b, of_b) = start_with(&locks, "b", Some(Fitness::Fit));
        let _programs = [serve(&a, "a", &begins), serve(&b, "b", &begins)];
        let mut next = async || timeout(Duration::from_secs(10), begun.recv()).await.ok().flatten();
        assert_eq!(next().await.as_deref(), Some("a"));

        // A node that has no quorum either is no better.
        of_b.send_replace(Some(Fitness::Partitioned));
        of_a.send_replace(Some(Fitness::Partitioned));
        assert_eq!(next().await, None);
        of_b.send_replace(Some(Fitness::Fit));
        assert_eq!(next().await.as_deref(), Some("b"));

        assert_eq!(next().await, None);
        of_a.send_replace(Some(Fitness::Fit));
        assert_eq!(next().await.as_deref(), Some("a"));
    });
}

#[test]
fn a_repeated_failback_moves_nothing() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let (begins, mut begun) = mpsc::channel(8);
        let a = start(&locks, "a", FailoverRole::Primary);
        let b = start(&locks, "b", FailoverRole::Secondary);
        let programs = [serve(&a, "a", &begins), serve(&b, "b", &begins)];
        assert_eq!(begun.recv().await.unwrap(), "a");
        until(&a, |status| status.secondary_nodes == [id("b")]).await;
        a.fail_over(Some(id("b"))).await.unwrap();
        until(&a, |status| status.secondary_nodes == [id("a")]).await;
        let home = a.attempt_failback().await.unwrap();
        assert_eq!((&home.to, home.kind), (&id("a"), ChangeKind::Failback));
        until(&a, |status| status.secondary_nodes == [id("b")]).await;
        assert_eq!(a.attempt_failback().await.unwrap(), home);
        let status = a.status().await.unwrap();
        assert_eq!((status.primary_node, status.home_node), (Some(id("a")), Some(id("a"))));
        for program in programs {
            program.abort();
        }
    });
}

#[test]
fn a_pause_keeps_the_role_free_until_an_order() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let a = start(&locks, "a", FailoverRole::Primary);
        let b = start(&locks, "b", FailoverRole::Secondary);
        let primary = a.primary().await.unwrap();
        a.pause().await.unwrap();
        primary.release().await.unwrap();
        let waiting = b.clone();
        let waiting = tokio::spawn(async move { waiting.primary().await.unwrap().token() });
        let status =
            until(&b, |status| status.action_required && !status.secondary_nodes.is_empty()).await;
        assert!(status.reason.contains("paused"), "{}", status.reason);
        b.fail_over(None).await.unwrap();
        assert!(waiting.await.unwrap() > FencingToken(0));
    });
}

/// Reports its end.
struct Dropped(mpsc::Sender<()>);

impl Drop for Dropped {
    fn drop(&mut self) {
        self.0.try_send(()).unwrap();
    }
}

#[test]
fn a_node_that_is_cut_off_drops_its_program_and_another_one_begins() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let is_cut = Arc::new(AtomicBool::new(false));
        let seen_by_store = Arc::clone(&is_cut);
        let no_route = || Fault::Fails(Unanswered::Unknown("no route".to_owned()));
        let cut =
            FaultyStore::new(locks.clone(), move |_| seen_by_store.load(SeqCst).then(no_route));
        let a = start(&cut, "a", FailoverRole::Primary);
        let b = start(&locks, "b", FailoverRole::Secondary);
        let (drops, mut dropped) = mpsc::channel(1);
        let (begins, mut begun) = mpsc::channel(1);
        let running = a.clone();
        let running = tokio::spawn(async move {
            running
                .try_run(|_primary| {
                    let alive = Dropped(drops.clone());
                    let begins = begins.clone();
                    async move {
                        begins.send(()).await.unwrap();
                        pending::<()>().await;
                        drop(alive);
                        Ok(())
                    }
                })
                .await
        });
        begun.recv().await.unwrap();
        sleep(5 * SECOND).await;
        assert!(dropped.is_empty(), "the program runs until the partition");
        is_cut.store(true, SeqCst);
        let primary = b.primary().await.unwrap();
        // The program was dropped before the next one began.
        dropped.try_recv().unwrap();
        let status = until(&a, |status| status.reason.contains("may be partitioned")).await;
        assert_eq!((status.state, status.primary_node), (FailoverState::Detecting, None));
        drop(primary);
        a.stop().await;
        running.await.unwrap().unwrap();
    });
}

#[test]
fn the_role_lasts_through_an_election_of_the_lock_service() {
    in_simulated_time(async {
        let election = Duration::from_secs(60);
        let mut locks = FaultyStore::new(MemoryLocks::new(), |_| None);
        locks.election_max = election;
        let primary = start(&locks, "a", FailoverRole::Primary).primary().await.unwrap();
        assert!(primary.until() > Instant::now() + election);
    });
}

#[test]
fn groups_over_one_service_have_a_primary_each() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let mut primaries = Vec::new();
        // The slash must not lead into the names of another group.
        for group in ["", "shop/ready", "shop"] {
            let role = FailoverRole::Primary;
            let options = FailoverOptions { role, group: group.to_owned(), ..Default::default() };
            let failover = Failover::start(locks.clone(), id("primary"), options).unwrap();
            let primary = timeout(Duration::from_secs(60), failover.primary()).await;
            let status = failover.status().await.unwrap();
            assert_eq!(status.changes.len(), 1, "{status:?}");
            primaries.push(primary.unwrap().unwrap());
        }
        // Nodes of released versions use this name.
        let (_, ticket) = locks.holder("\0quorate/failover/primary").await.unwrap().unwrap();
        assert_eq!(ticket, primaries[0].token());
    });
}

#[test]
fn a_program_that_returns_at_once_is_started_less_and_less_often() {
    in_simulated_time(async {
        let a = start(&MemoryLocks::new(), "a", FailoverRole::Primary);
        let (begins, mut begun) = mpsc::channel(8);
        let running = a.clone();
        let running = tokio::spawn(async move {
            let work = |_primary| {
                let begins = begins.clone();
                async move { Ok(begins.send(Instant::now()).await?) }
            };
            running.try_run(work).await
        });
        begun.recv().await.unwrap();
        let second = begun.recv().await.unwrap();
        let third = begun.recv().await.unwrap();
        assert!(third - second > Duration::from_millis(1_500), "{:?}", third - second);
        // The node does not wait for the next start.
        a.stop().await;
        running.await.unwrap().unwrap();
        assert!(third.elapsed() < Duration::from_secs(3));
    });
}

#[test]
fn a_caller_that_gives_up_does_not_become_primary() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let b = start(&locks, "b", FailoverRole::Secondary);
        let waiting = timeout(Duration::from_millis(100), b.primary());
        assert!(waiting.await.is_err());
        let status = until(&b, |status| status.state == FailoverState::Failed).await;
        assert!(status.changes.is_empty() && status.action_required, "{status:?}");
    });
}

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn the_pauses_after_failures_double_until_the_work_has_run_for_a_minute() {
    in_simulated_time(async {
        let a = start(&MemoryLocks::new(), "a", FailoverRole::Primary);
        let (begins, mut begun) = mpsc::channel(1);
        tokio::spawn(async move {
            let offer = a.try_run(async |_| {
                let (fail, failed) = tokio::sync::oneshot::channel::<()>();
                begins.send(fail).await?;
                Ok(failed.await?)
            });
            offer.await
        });
        let mut attempt = begun.recv().await.unwrap();
        for (lasting, pause) in [(5, 1), (5, 2), (5, 4), (61, 1), (5, 2)] {
            sleep(lasting * SECOND).await;
            drop(attempt);
            let failed = Instant::now();
            attempt = begun.recv().await.unwrap();
            assert_eq!(failed.elapsed().as_secs(), pause);
        }
    });
}

#[test]
fn a_task_that_outlives_failed_work_gets_a_third_of_the_lease_to_stop() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let a = start(&locks, "a", FailoverRole::Primary);
        let (begins, mut begun) = mpsc::channel(8);
        tokio::spawn(a.try_run(move |primary| {
            begins.try_send(primary).unwrap();
            async {
                sleep(5 * SECOND).await;
                Err("disk full".into())
            }
        }));
        let straggler = begun.recv().await.unwrap();
        let b = start(&locks, "b", FailoverRole::Secondary);
        let lost = async {
            straggler.lost().await;
            Instant::now()
        };
        let takeover = timeout(10 * SECOND, async { tokio::join!(lost, b.primary()) });
        let (lost_at, _primary) = takeover.await.unwrap();
        assert!(lost_at.elapsed() >= Duration::from_millis(500));
        assert!(straggler.until() <= Instant::now(), "a late renewal has revived the guard");
        let failure = b.status().await.unwrap().last_failure.unwrap();
        assert_eq!((failure.node, failure.error.as_str()), (id("a"), "disk full"));
    });
}

#[test]
fn a_stop_returns_although_the_program_keeps_its_guard() {
    in_simulated_time(async {
        let a = start(&MemoryLocks::new(), "a", FailoverRole::Primary);
        let guard = a.primary().await.unwrap();
        timeout(Duration::from_secs(15), a.stop())
            .await
            .expect("the role is taken away after 10 s");
        timeout(Duration::ZERO, guard.lost()).await.expect("the program was told");
    });
}

#[test]
fn a_switchover_to_a_primary_that_is_handing_over_is_no_success() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let (begins, _begun) = mpsc::channel(8);
        let a = start(&locks, "a", FailoverRole::Primary);
        let guard = a.primary().await.unwrap();
        let b = start(&locks, "b", FailoverRole::Secondary);
        serve(&b, "b", &begins);
        until(&a, |status| status.secondary_nodes == [id("b")]).await;
        tokio::spawn(async move { b.switch_over(Some(id("b"))).await });
        guard.ends().await;
        let undone = a.switch_over(Some(id("a"))).await;
        assert!(matches!(undone, Err(MoveError::NotReady { .. })), "{undone:?}");
    });
}

#[test]
fn an_unhealthy_primary_is_replaced_among_more_candidates_than_the_record_holds() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let (begins, mut begun) = mpsc::channel(8);
        let primary = start(&locks, "a", FailoverRole::Primary);
        serve(&primary, "a", &begins);
        assert_eq!(begun.recv().await.unwrap(), "a");
        for name in (0..33).map(|number| format!("b{number}")) {
            serve(&start(&locks, &name, FailoverRole::Secondary), &name, &begins);
        }
        sleep(Duration::from_secs(2)).await;
        primary.set_healthy(false).await;
        let next = timeout(Duration::from_secs(10), begun.recv()).await.unwrap();
        assert!(next.unwrap().starts_with('b'));
    });
}
