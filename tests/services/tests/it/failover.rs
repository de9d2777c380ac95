//! When the role of the primary moves, when it stays, and how a program learns that its node has failed.

use std::sync::Arc;
use std::time::Duration;

use quorate::Config;
use quorate::config::FailoverRole;
use quorate::errors::Unanswered;
use quorate::health::{Check, ComponentType};
use quorate_sim::{Direction, Fault};
use tokio::time::sleep;

use crate::support::scene::{at, node_with, note, partition, play, seat};

#[test]
fn a_leader_that_stops_receiving_does_not_cost_another_node_its_role() {
    for seed in quorate_testnet::seeds(30) {
        let deaf = (5_000 + seed * 17, partition(0, Direction::In, 60_000));
        let notes = play((seed, 8), &[deaf], |me| async move {
            let node = node_with(&me, Config::builder().enable_failover()).await?;
            if me.index() == 1 {
                let primary = node.failover().primary().await?;
                note(&me, "begins");
                primary.lost().await;
                note(&me, "lost");
            }
            Ok(())
        });
        assert!(notes.time("begins") < 5_000 && notes.all("lost").is_empty(), "{seed}: {notes:?}");
    }
}

#[test]
fn a_node_that_has_caught_up_does_not_overrule_a_program_that_is_warming_up() {
    let notes = play((1, 15), &[], |me| async move {
        let node = me.node(Config::builder().enable_failover().build()?).await?;
        let failover = node.failover();
        failover.set_healthy(false).await;
        let warm_up = async {
            sleep(Duration::from_secs(10)).await;
            failover.set_healthy(true).await;
        };
        let program = failover.try_run(|primary| {
            note(&me, "begins");
            async move {
                primary.ends().await;
                Ok(())
            }
        });
        Ok(tokio::join!(warm_up, program).1?)
    });
    assert!(notes.time("begins") >= 10_000, "{notes:?}");
}

#[test]
fn another_node_takes_over_from_a_program_that_returns_after_a_while() {
    let notes = play((1, 20), &[], |me| async move {
        let role = if me.index() == 0 { FailoverRole::Primary } else { FailoverRole::Secondary };
        let mut config = Config::builder().enable_failover().build()?;
        config.failover.role = role;
        let node = me.node(config).await?;
        let me = &me;
        let program = |primary: Arc<quorate::Lock>| async move {
            note(me, "begins");
            if me.index() == 0 {
                sleep(Duration::from_secs(3)).await;
            } else {
                primary.ends().await;
            }
            Ok(())
        };
        Ok(node.failover().try_run(program).await?)
    });
    let begins = notes.all("begins");
    let [(first, 0), (second, 1 | 2)] = begins[..] else { panic!("{notes:?}") };
    assert!(second < first + 3_300, "{notes:?}");
}

#[test]
fn jobs_and_failover_end_with_the_cause_if_the_disk_fails_and_with_ok_after_a_stop() {
    let faults = [(5_000, Fault::SyncFails { target: seat(1) })];
    let notes = play((1, 15), &faults, |me| async move {
        let node = node_with(&me, Config::builder().enable_failover()).await?;
        let report = |what: &str, ended: Result<(), Unanswered>| match ended {
            Err(error) if error.to_string().contains("the journal failed") => {
                note(&me, &format!("{what} failed"));
            }
            ended => note(&me, &format!("{what} {ended:?}")),
        };
        let job = node.state().job("j");
        let failover = node.failover();
        tokio::join!(
            async {
                report(
                    "job",
                    job.try_run(|lock| async move {
                        lock.ends().await;
                        Ok(())
                    })
                    .await,
                );
            },
            async {
                report(
                    "primary",
                    failover
                        .try_run(|lock| async move {
                            lock.ends().await;
                            Ok(())
                        })
                        .await,
                );
            },
            async {
                at(10_000).await;
                if me.index() == 2 {
                    node.stop();
                }
            }
        );
        Ok(())
    });
    for (text, process) in
        [("job failed", 1), ("primary failed", 1), ("job Ok(())", 2), ("primary Ok(())", 2)]
    {
        assert!(matches!(notes.all(text)[..], [(_, by)] if by == process), "{text}: {notes:?}");
    }
}

#[test]
fn a_node_takes_the_role_only_once_its_critical_checks_pass_and_keeps_it_when_one_is_added() {
    let notes = play((1, 40), &[], |me| async move {
        let role = if me.index() == 0 { FailoverRole::Primary } else { FailoverRole::Secondary };
        let node = node_with(&me, Config::builder().enable_failover().failover_role(role)).await?;
        let check = |name, result: Result<(), &'static str>| {
            Check::from_fn(name, ComponentType::Service, move || std::future::ready(result))
                .critical()
        };
        node.health().add(check("app", if me.index() == 0 { Err("it is down") } else { Ok(()) }));
        let primary = node.failover().primary().await?;
        note(&me, "begins");
        // This one has no status for a minute.
        node.health().add(check("new", Err("it is starting")).every(Duration::from_secs(30)));
        primary.ends().await;
        note(&me, "ends");
        Ok(())
    });
    assert!(matches!(notes.all("begins")[..], [(_, 1 | 2)]), "{notes:?}");
    assert!(notes.all("ends").is_empty(), "{notes:?}");
}
