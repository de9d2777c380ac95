//! What requests, watches and locks see of a shutdown, over each kind of link.

use std::time::Duration;

use quorate::config::FailoverOptions;
use quorate::errors::Failure;
use quorate::parts::LockService as _;
use quorate::{Config, Error, ErrorKind, Failover, NodeId, State};
use quorate_sim::Latency;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::support::bare_link::Bare;
use crate::support::scene::{
    FOREVER, at, client_of, node, node_with, note, now, play, play_with_latency,
};

const SECOND: Duration = Duration::from_secs(1);
const TTL: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy)]
enum Backend {
    Node,
    /// The shutdown begins with `Node::shutdown` at 5 s, instead of with the runner.
    NodeStoppedElsewhere,
    Client,
    BareLink,
}

const OWN_BACKENDS: [Backend; 3] = [Backend::Node, Backend::NodeStoppedElsewhere, Backend::Client];

/// Runs `service` with a handle over `backend`, and a second one that the shutdown does not affect.
fn check<F>(backend: Backend, service: fn(State, State) -> F)
where
    F: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let notes = play((1, 40), &[], move |me| async move {
        let node = node(&me).await?;
        if me.index() != 1 {
            return Ok(());
        }
        let state = match backend {
            Backend::Node | Backend::NodeStoppedElsewhere => node.state(),
            Backend::Client => quorate::connect(&format!("quorate://{}", me.seeds()[2])).await?,
            Backend::BareLink => State::over(Bare::new(&node.state(), SECOND / 10)),
        };
        if matches!(backend, Backend::NodeStoppedElsewhere) {
            tokio::spawn(async move {
                at(5_000).await;
                node.shutdown().await;
            });
        }
        service(state, client_of(&me, 0).await?.state()).await?;
        note(&me, "done");
        Ok(())
    });
    assert_eq!(notes.all("done").len(), 1, "{backend:?}");
}

/// Takes a lock that `other` releases only after half a second.
async fn take_busy_lock(state: &State, other: &State) -> Result<(), Error> {
    let held = other.lock("cart", TTL).await?;
    let release = async {
        sleep(SECOND / 2).await;
        drop(held);
    };
    let (taken, ()) = tokio::join!(state.lock("cart", TTL), release);
    Ok(taken?.release().await?)
}

#[test]
fn requests_get_their_locks_in_the_grace_period_and_in_the_drain() {
    for backend in OWN_BACKENDS {
        check(backend, |state, other| async move {
            let runner = state.runner().drain_grace(3 * SECOND).server("http", async move |stop| {
                state.stopping().await;
                take_busy_lock(&state, &other).await?;
                stop.await;
                take_busy_lock(&state, &other).await?;
                sleep(15 * SECOND).await;
                take_busy_lock(&state, &other).await
            });
            Ok(runner.run_until(at(5_100)).await?)
        });
    }
}

#[test]
fn without_a_runner_requests_get_their_locks_in_the_grace_period() {
    let notes = play((1, 20), &[], |me| async move {
        let node = node_with(&me, Config::builder().enable_state().drain_grace(2 * SECOND)).await?;
        if me.index() == 1 {
            let other = client_of(&me, 0).await?.state();
            let _server = node.state().lifecycle().delay_stop(10 * SECOND);
            at(5_000).await;
            node.stop();
            take_busy_lock(&node.state(), &other).await?;
            let _held = other.lock("cart", TTL).await?;
            let refused = node.state().within(FOREVER).lock("cart", TTL).await.err();
            assert_eq!(refused.as_ref().and_then(Error::failure), Some(&Failure::Stopping));
            note(&me, "refused");
        }
        Ok(())
    });
    assert_eq!(notes.time("refused") / 1_000, 7);
}

#[test]
fn during_a_shutdown_a_wait_for_a_lock_ends_once_it_has_lasted_ten_seconds() {
    for backend in [Backend::Node, Backend::Client, Backend::BareLink] {
        check(backend, |state, other| async move {
            let _held = other.lock("leader", TTL).await?;
            let standby = async |state: State, from_ms, until_s| {
                at(from_ms).await;
                let refused = state.within(FOREVER).lock("leader", TTL).await.err();
                assert_eq!(refused.as_ref().and_then(Error::failure), Some(&Failure::Stopping));
                assert_eq!(now() / 1_000, until_s);
                anyhow::Ok(())
            };
            let runner = state
                .runner()
                .task("standby", standby(state.clone(), 3_100, 20))
                .task("request", standby(state.clone(), 18_100, 28));
            Ok(runner.run_until(at(20_100)).await?)
        });
    }
}

#[test]
fn a_run_that_waits_on_a_watch_is_interrupted_and_not_finished() {
    for backend in OWN_BACKENDS {
        check(backend, |state, other| async move {
            let job = state.job("collect").every(FOREVER).finish_within(3 * SECOND);
            let job = job.try_run(async |lock| {
                let mut events = lock.state().collection::<u32>("ack/").watch();
                while events.next().await.is_some() {}
                Ok(())
            });
            state.runner().task("job", job).run_until(at(5_100)).await?;
            let job = other.jobs().get("collect").await?;
            assert!(job.last.is_none() && job.run.is_some(), "{job:?}");
            Ok(())
        });
    }
}

#[test]
fn a_loop_that_selects_on_stopping_sees_that_before_the_end_of_its_watch() {
    for backend in OWN_BACKENDS {
        check(backend, |state, _| async move {
            let settings = state.collection::<u32>("setting/");
            let mut events = settings.watch();
            let mut mirror = settings.mirror();
            let runner = state.runner().task("settings", async move {
                events.next().await;
                mirror.changed().await?;
                // The loop is busy when the shutdown begins.
                at(6_000).await;
                tokio::select! {
                    biased;
                    _ = events.next() => anyhow::bail!("the watch has ended"),
                    _ = mirror.changed() => anyhow::bail!("the mirror has ended"),
                    () = state.stopping() => Ok(()),
                }
            });
            Ok(runner.run_until(at(5_100)).await?)
        });
    }
}

#[test]
fn a_runner_waits_for_a_job_that_was_spawned_outside_of_it() {
    for backend in [Backend::Node, Backend::Client, Backend::BareLink] {
        check(backend, |state, other| async move {
            tokio::spawn(state.job("export").every(FOREVER).try_run(async |lock| {
                lock.ends().await;
                sleep(3 * SECOND).await;
                Ok(())
            }));
            state.runner().run_until(at(5_100)).await?;
            assert!(other.jobs().get("export").await?.last.is_some());
            Ok(())
        });
    }
}

#[test]
fn a_runner_waits_for_the_release_of_the_primary_role() {
    for backend in [Backend::Node, Backend::Client, Backend::BareLink] {
        check(backend, |state, other| async move {
            let failover =
                Failover::start(state.clone(), NodeId::new("a")?, FailoverOptions::default())?;
            let primary = failover.primary().await?;
            let name = primary.name().to_owned();
            tokio::spawn(async move {
                primary.ends().await;
                sleep(3 * SECOND).await;
            });
            state.runner().run_until(sleep(SECOND)).await?;
            assert_eq!(other.holder(&name).await?, None);
            Ok(())
        });
    }
}

#[test]
fn watch_loops_end_with_the_drain_and_mirrors_stay_current() {
    for backend in OWN_BACKENDS {
        check(backend, |state, other| async move {
            let settings = state.collection::<u32>("setting/");
            let mut events = settings.watch();
            let mut changes = state.changes("setting/", state.seen());
            let mirror = settings.mirror();
            let mut watched_mirror = mirror.clone();
            let ends_with_the_drain = || {
                anyhow::ensure!(now() / 1_000 == 8, "it ended at {} ms", now());
                Ok(())
            };
            let runner = state
                .runner()
                .drain_grace(3 * SECOND)
                .task("events", async move {
                    while events.next().await.is_some() {}
                    ends_with_the_drain()
                })
                .task("changes", async move {
                    while changes.next().await.is_some() {}
                    ends_with_the_drain()
                })
                .task("mirror", async move {
                    while watched_mirror.changed().await.is_ok() {}
                    ends_with_the_drain()
                })
                .server("http", async move |stop| {
                    stop.await;
                    other.set("setting/limit", "7").await?;
                    sleep(SECOND).await;
                    assert_eq!(mirror.get("limit").await?, Some(7));
                    anyhow::Ok(())
                });
            Ok(runner.run_until(at(5_100)).await?)
        });
    }
}

#[test]
fn a_link_with_only_the_required_methods_stops_its_job_and_its_registration() {
    check(Backend::BareLink, |state, other| async move {
        let job = state.job("job").try_run(async |lock| {
            lock.ends().await;
            Ok(())
        });
        let registration = state.collection("service/").register("a", &1);
        let runner = state.runner().task("job", job).task("registration", registration);
        runner.run_until(at(5_100)).await?;
        assert_eq!(other.holder("\0quorate/job/job").await?, None);
        assert_eq!(other.get("service/a").await?, None);
        Ok(())
    });
}

#[test]
fn a_runner_waits_for_the_release_of_a_lock_but_only_for_a_second() {
    for backend in [Backend::Node, Backend::Client, Backend::BareLink] {
        check(backend, |state, other| async move {
            let lock = state.lock("late", TTL).await?;
            // A fenced handle that outlives its lock must not delay the stop.
            let _fenced = lock.state();
            tokio::spawn(async move {
                at(5_400).await;
                drop(lock);
            });
            state.runner().run_until(at(5_000)).await?;
            assert!((5_400..5_900).contains(&now()), "{}", now());
            assert_eq!(other.holder("late").await?, None);
            Ok(())
        });
        check(backend, |state, _| async move {
            let _never_released = state.lock("stuck", TTL).await?;
            state.runner().run_until(at(5_000)).await?;
            assert!((6_000..6_500).contains(&now()), "{}", now());
            Ok(())
        });
    }
}

#[test]
fn an_adopted_handle_keeps_its_timeout_and_its_fence() {
    check(Backend::Client, |state, _| async move {
        let lock = state.lock("report", TTL).await?;
        let fenced = lock.state().within(7 * SECOND);
        assert_eq!(fenced.timeout(), 7 * SECOND);
        let reports = fenced.collection::<u32>("report/");
        reports.set("may", &1).await?;
        lock.release().await?;
        assert_eq!(
            reports.set("may", &2).await.map_err(|error| error.kind()),
            Err(ErrorKind::LockLost)
        );
        Ok(())
    });
}

#[test]
fn a_follower_that_hears_late_of_the_next_leader_learns_the_outcome_of_its_writes() {
    for seed in 0..20 {
        let latency = Latency::Exponential { low: 1_000_000, mean: 15_000_000 };
        let notes = play_with_latency(latency, (seed, 8), |me| async move {
            let node = node(&me).await?;
            if me.index() == 0 {
                at(5_000).await;
                node.shutdown().await;
                return Ok(());
            }
            at(4_900).await;
            let mut writes = JoinSet::new();
            while now() < 5_500 {
                let state = node.state().within(FOREVER);
                writes.spawn(async move { state.set("key", "value").await });
                sleep(Duration::from_millis(2)).await;
            }
            for write in writes.join_all().await {
                write?;
            }
            note(&me, "all written");
            Ok(())
        });
        assert_eq!(notes.all("all written").len(), 2, "{seed}: {notes:?}");
    }
}
