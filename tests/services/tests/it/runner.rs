//! The order of a shutdown, and the cause that a runner reports.

use std::io;
use std::time::Duration;

use quorate::Config;
use quorate::errors::RunnerError;
use quorate::parts::LockService as _;
use quorate_core::BoxFuture;
use quorate_dist_state::State;
use quorate_dist_state::internal::LifecycleHooks;
use quorate_failover::{Failover, FailoverOptions, FailoverRole};
use tokio::time::{sleep, timeout};

use crate::support::backends::other_process;
use crate::support::scene::{Actor, FOREVER, at, client_of, node, node_with, note, play};

const SECOND: Duration = Duration::from_secs(1);

/// Runs a server, a job, a primary and a registration until the 10th second.
async fn serve(me: &Actor, state: State) -> anyhow::Result<()> {
    // A secondary would wait for a whole lease before its first start.
    let options = FailoverOptions { role: FailoverRole::Primary, ..FailoverOptions::default() };
    let failover = Failover::start(state.clone(), quorate::NodeId::new("only")?, options)?;
    let server = me.clone();
    let job = me.clone();
    let primary = me.clone();
    let writer = state.clone();
    state
        .runner()
        .drain_grace(3 * SECOND)
        .server("server", |stop| async move {
            stop.await;
            note(&server, "no new connections");
            sleep(2 * SECOND).await;
            writer.set("last", "request").await.map(drop)
        })
        .task(
            "job",
            state.job("job").try_run(move |lock| {
                let me = job.clone();
                async move {
                    lock.ends().await;
                    note(&me, "job ends");
                    Ok(())
                }
            }),
        )
        .task(
            "primary",
            failover.try_run(move |lock| {
                let me = primary.clone();
                async move {
                    lock.ends().await;
                    note(&me, "primary ends");
                    Ok(())
                }
            }),
        )
        .task("registration", state.collection("service/").register("a", &1))
        .task("migration", async { io::Result::Ok(()) })
        .run_until(at(10_000))
        .await?;
    note(me, "returned");
    Ok(())
}

#[test]
fn a_shutdown_withdraws_then_waits_then_drains_then_stops_the_node() {
    for is_remote in [false, true] {
        let notes = play((1, 20), &[], move |me| async move {
            let node = node(&me).await?;
            match me.index() {
                1 if is_remote => serve(&me, client_of(&me, 2).await?.state()).await?,
                1 => {
                    let probe = async {
                        at(10_100).await;
                        assert!(node.readiness().is_err());
                    };
                    tokio::join!(serve(&me, node.state()), probe).0?;
                    assert_eq!(
                        timeout(Duration::ZERO, node.stopped()).await?,
                        quorate::errors::StopReason::Asked
                    );
                }
                0 => {
                    at(9_900).await;
                    assert!(node.state().get("service/a").await?.is_some());
                    at(10_200).await;
                    assert!(node.state().get("service/a").await?.is_none());
                    note(&me, "withdrawn");
                }
                _ => {}
            }
            Ok(())
        });
        let seconds = ["withdrawn", "job ends", "primary ends", "no new connections", "returned"]
            .map(|text| notes.time(text) / 1_000);
        assert_eq!(seconds, [10, 10, 10, 13, 15], "{notes:?}");
    }
}

#[test]
fn every_other_end_is_an_error_that_names_its_cause() {
    for (case, cause) in [
        (0, "`task` failed: no database"),
        (1, "`task` panicked"),
        (2, "the server `early` returned before the shutdown"),
        (3, "aborted `task` at the drain timeout"),
    ] {
        let notes = play((1, 40), &[], move |me| async move {
            let node = node(&me).await?;
            let runner = node.state().runner().task("task", async move {
                match case {
                    0 => return Err("no database"),
                    1 => std::panic::resume_unwind(Box::new(())),
                    3 => sleep(FOREVER).await,
                    _ => {}
                }
                Ok(())
            });
            let runner = if case == 2 {
                runner.server("early", |_| async { io::Result::Ok(()) })
            } else {
                runner
            };
            let error = runner.run_until(at(5_000)).await.expect_err("it is no clean shutdown");
            assert!(error.to_string().starts_with(cause), "{error}");
            note(&me, "returned");
            Ok(())
        });
        assert_eq!(notes.time("returned") / 1_000, if case == 3 { 30 } else { 2 }, "{cause}");
    }
}

#[test]
fn a_second_signal_ends_the_shutdown_and_hides_no_earlier_error() {
    for (result, cause) in [(Ok(()), "a second signal"), (Err("no database"), "`task` failed")] {
        let notes = play((1, 10), &[], move |me| async move {
            let runner = other_process(&node(&me).await?.state(), SignalEveryTwoSeconds)
                .runner()
                .task("task", async move { result });
            let runner = runner.task("stuck", std::future::pending::<io::Result<()>>());
            let error = runner.run_until_signal().await.expect_err("it is no clean shutdown");
            assert!(error.to_string().starts_with(cause), "{error}");
            note(&me, "returned");
            Ok(())
        });
        assert_eq!(notes.time("returned") / 1_000, 6, "{cause}");
    }
}

#[test]
fn a_node_that_is_stopped_from_elsewhere_waits_for_the_runner() {
    let notes = play((1, 20), &[], |me| async move {
        let node = node_with(&me, Config::builder().enable_state().drain_grace(2 * SECOND)).await?;
        if me.index() == 1 {
            let state = node.state();
            let runner = node.state().runner().server("server", |stop| async move {
                stop.await;
                state.set("last", "request").await.map(drop)
            });
            let stop = async {
                at(5_000).await;
                node.stop();
            };
            tokio::join!(runner.run_until(sleep(FOREVER)), stop).0?;
            note(&me, "returned");
        }
        Ok(())
    });
    assert_eq!(notes.time("returned") / 1_000, 7);
}

#[test]
fn dropping_a_runner_aborts_its_tasks_and_leaves_the_node_running() {
    let notes = play((1, 10), &[], |me| async move {
        let node = node(&me).await?;
        let (alive, aborted) = tokio::sync::oneshot::channel::<()>();
        let state = node.state();
        let runner = node.state().runner().task("task", async move {
            let _alive = alive;
            state.stopping().await;
            Ok::<_, RunnerError>(())
        });
        assert!(timeout(SECOND, runner.run_until(sleep(FOREVER))).await.is_err());
        assert!(timeout(SECOND, aborted).await?.is_err() && node.readiness().is_ok());
        note(&me, "done");
        Ok(())
    });
    assert_eq!(notes.all("done").len(), 3);
}

#[test]
fn leadership_follows_a_transfer_and_ends_with_the_node() {
    let notes = play((1, 10), &[], |me| async move {
        let node = node(&me).await?;
        let mut leadership = node.leadership();
        assert_eq!(leadership.borrow().is_leader, me.index() == 0);
        if me.index() == 1 {
            let term = leadership.borrow().term;
            let cluster = node.cluster();
            let transfer = cluster.transfer_leadership(Some(node.id().clone()), SECOND);
            let leading =
                async { leadership.wait_for(|it| it.is_leader).await.map(|it| it.clone()) };
            let (transferred, now) = tokio::join!(transfer, leading);
            assert!(now?.term == transferred?.term && term < leadership.borrow().term);
            node.shutdown().await;
            assert!(leadership.wait_for(|it| it.is_leader).await.is_err());
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}

#[test]
fn the_runner_of_a_client_returns_only_after_its_job_has_released_its_lock() {
    let notes = play((1, 10), &[], |me| async move {
        let node = node(&me).await?;
        if me.index() == 1 {
            let client = client_of(&me, 0).await?;
            let job = client.job("job").try_run(|lock| async move {
                lock.ends().await;
                Ok(())
            });
            client.runner().task("job", job).run_until(at(5_000)).await?;
            // The release takes a round trip to the leader, and one from there to a follower.
            assert!((5_003..5_100).contains(&crate::support::scene::now()));
            assert_eq!(node.state().holder("\0quorate/job/job").await?, None);
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}

#[test]
fn a_runner_reports_the_failure_of_its_node() {
    let faults =
        [(5_000, quorate_sim::Fault::SyncFails { target: crate::support::scene::seat(1) })];
    let notes = play((1, 20), &faults, |me| async move {
        let node = node(&me).await?;
        let job = node.state().job("job").try_run(|lock| async move {
            lock.ends().await;
            Ok(())
        });
        let runner = node.state().runner().task("job", job).server("server", |stop| async {
            stop.await;
            io::Result::Ok(())
        });
        let error = runner.run_until(sleep(FOREVER)).await.expect_err("nobody asked for a stop");
        if matches!(&error, RunnerError::Node(why) if why.to_string().contains("the journal failed"))
        {
            note(&me, "failed");
        }
        Ok(())
    });
    assert!(matches!(notes.all("failed")[..], [(5_000..10_000, 1)]), "{notes:?}");
}

struct SignalEveryTwoSeconds;

impl LifecycleHooks for SignalEveryTwoSeconds {
    fn stop_signal(&self) -> io::Result<BoxFuture<'static, ()>> {
        Ok(Box::pin(sleep(Duration::from_secs(2))))
    }
}
