//! The primary role follows the critical checks of the service.

use std::future::ready;
use std::time::Duration;

use quorate::config::FailoverRole;
use quorate::errors::FailoverError;
use quorate::health::HealthStatus::{self, Degraded, Healthy, Unhealthy};
use quorate::health::{Check, ComponentType, Finding, Recovery};
use quorate::internal::{StopGuard, stop_guards};
use quorate::status::Problem;
use quorate::{Config, ConfigBuilder, Node, NodeId};
use tokio::time::sleep;

use crate::support::scene::{Actor, Notes, at, node_with, note, now, play};

/// `n0` is the home, and `n2` a standby.
fn config(me: &Actor) -> ConfigBuilder {
    let roles = [FailoverRole::Primary, FailoverRole::Secondary, FailoverRole::Standby];
    Config::builder().enable_failover().failover_role(roles[me.index()])
}

fn check(status: impl Fn() -> HealthStatus + Send + Sync + 'static) -> Check {
    let examine = move || ready(Finding::new(status(), "details"));
    Check::from_fn("web", ComponentType::Service, examine).critical()
}

/// Starts a node whose primary takes 400 ms to finish.
async fn serve(me: &Actor, config: ConfigBuilder, check: Check) -> anyhow::Result<Node> {
    let node = node_with(me, config).await?;
    node.health().add(check);
    // The home gets a head start.
    at(if me.index() == 0 { 0 } else { 5_000 }).await;
    let me = me.clone();
    tokio::spawn(node.failover().try_run(move |lock| {
        note(&me, "begins");
        async move {
            lock.ends().await;
            sleep(Duration::from_millis(400)).await;
            Ok(())
        }
    }));
    Ok(node)
}

fn primaries(notes: &Notes) -> Vec<usize> {
    notes.all("begins").into_iter().map(|(_, node)| node).collect()
}

#[test]
fn a_dead_service_loses_the_role_at_the_failover_interval_and_the_history_says_why() {
    let notes = play((1, 25), &[], |me| async move {
        let is_home = me.index() == 0;
        let check = check(move || if is_home && now() > 10_000 { Unhealthy } else { Healthy });
        let config = config(&me).option("failover.health_check_interval", "1s");
        let node = serve(&me, config, check).await?;
        at(20_000).await;
        let change = node.failover().status().await?.changes.pop().expect("a change");
        note(&me, &change.reason);
        // Two more failures, a lease of 3 s, and the end of the work.
        note(&me, &format!("a gap of {} s", change.without_primary_ms / 1_000));
        Ok(())
    });
    assert_eq!(primaries(&notes), [0, 1], "{notes:?}");
    notes.time("the primary was unhealthy: its check \"web\" failed");
    notes.time("a gap of 5 s");
}

#[test]
fn a_dependency_that_fails_for_all_nodes_moves_nothing() {
    for status in [Degraded, Unhealthy] {
        // In turn, each node notices the failure and its end long before the other one.
        for slow in [0, 1] {
            let notes = play((1, 50), &[], move |me| async move {
                let check =
                    check(move || if (13_500..36_000).contains(&now()) { status } else { Healthy });
                let every = Duration::from_secs(if me.index() == slow { 10 } else { 1 });
                serve(&me, config(&me), check.every(every).unhealthy_after(1)).await.map(drop)
            });
            assert_eq!(primaries(&notes), [0], "{status}, n{slow} is slow: {notes:?}");
        }
    }
}

#[test]
fn a_switchover_checks_its_target_first_and_records_the_gap() {
    let notes = play((1, 40), &[], |me| async move {
        let is_target = me.index() == 1;
        let is_dead = move || is_target && (8_000..10_000).contains(&now());
        let check = check(move || if is_dead() { Unhealthy } else { Healthy });
        let failover = serve(&me, config(&me), check).await?.failover();
        if is_target {
            at(8_100).await;
            let refused = failover.switch_over(NodeId::new("n1").ok()).await;
            note(
                &me,
                &format!("refused: {}", matches!(refused, Err(FailoverError::NotReady { .. }))),
            );
            at(30_000).await;
            let gap = failover.switch_over(None).await?.without_primary_ms;
            note(&me, &format!("has the gap: {}", (380..600).contains(&gap)));
        }
        Ok(())
    });
    assert!(notes.time("refused: true") < 9_000, "{notes:?}");
    assert!(matches!(notes.all("begins")[..], [(_, 0), (30_000.., 1)]), "{notes:?}");
    notes.time("has the gap: true");
}

#[test]
fn a_load_that_impairs_each_primary_moves_the_role_three_times() {
    let notes = play((1, 40), &[], |me| async move {
        let node = serve(&me, config(&me), check(|| Healthy)).await?;
        let failover = node.failover();
        let load = move || {
            let failover = failover.clone();
            async move {
                let is_loaded = failover.last_status().await.is_ok_and(|it| it.is_primary);
                if is_loaded { Finding::degraded("busy") } else { Finding::healthy() }
            }
        };
        let check = Check::from_fn("load", ComponentType::Service, load).critical();
        node.health().add(check.every(Duration::from_secs(1)));
        Ok(())
    });
    assert_eq!(primaries(&notes), [0, 1, 0, 1], "{notes:?}");
}

#[test]
fn repairs_wait_for_a_starting_service_and_for_the_end_of_maintenance() {
    for (pauses_recoveries, expected) in [(false, 32_000..36_000), (true, 40_000..52_000)] {
        let notes = play((1, 55), &[], move |me| async move {
            let repairer = me.clone();
            let repair = Recovery::call(move || {
                note(&repairer, "repairs");
                ready(())
            });
            let config = config(&me).option("failover.health_check_interval", "1s");
            let failover =
                serve(&me, config, check(|| Unhealthy).recover(repair)).await?.failover();
            if me.index() == 2 {
                failover.pause().await?;
                if pauses_recoveries {
                    failover.pause_with_recoveries().await?;
                }
                at(45_000).await;
                failover.resume().await?;
            }
            Ok(())
        });
        assert!(expected.contains(&notes.time("repairs")), "{notes:?}");
    }
}

#[test]
fn a_program_that_never_served_within_its_start_period_gets_no_failback() {
    let notes = play((1, 30), &[], |me| async move {
        let status = if me.index() == 0 { Unhealthy } else { Healthy };
        let check = check(move || status).primary_only().every(Duration::from_secs(1));
        let config = config(&me).option("failover.recovery_wait_time", "2s");
        serve(&me, config, check.start_period(Duration::from_secs(10))).await.map(drop)
    });
    assert!(matches!(notes.all("begins")[..], [(_, 0), (12_000..17_000, 1)]), "{notes:?}");
}

/// The program of `n1` works from 60 s on.
#[test]
fn a_switchover_counts_only_once_the_program_serves_and_else_the_role_returns() {
    for is_paused in [false, true] {
        let notes = play((1, 90), &[], move |me| async move {
            let works_from = if me.index() == 1 { 60_000 } else { 0 };
            let check = check(move || if now() < works_from { Unhealthy } else { Healthy });
            let check = check.primary_only().every(Duration::from_secs(1));
            let config = config(&me).option("failover.recovery_wait_time", "2s");
            let node = serve(&me, config, check.start_period(Duration::from_secs(10))).await?;
            if me.index() != 2 {
                return Ok(());
            }
            let [n0, n1] = [NodeId::new("n0")?, NodeId::new("n1")?];
            let failover = node.failover();
            at(10_000).await;
            if is_paused {
                failover.pause().await?;
            }
            let moved = failover.switch_over(None).await;
            assert!(matches!(moved, Err(FailoverError::NotServed { .. })), "{moved:?}");
            note(&me, "refused");

            at(50_000).await;
            let status = failover.status().await?;
            assert_eq!(
                [status.primary_node, status.home_node],
                [Some(n0.clone()), Some(n0.clone())]
            );
            assert_eq!(
                (status.secondary_nodes, status.failed_nodes),
                (Vec::new(), vec![n1.clone()])
            );
            let problems = node.cluster().verdict().await.problems;
            assert!(problems.iter().any(|it| it.code == Problem::ProgramFailed), "{problems:?}");
            let guards = stop_guards(&node.cluster(), &n0, Duration::from_secs(1)).await?;
            assert_eq!(guards, [StopGuard::Primary]);
            assert_eq!(failover.switch_over(None).await, Err(FailoverError::NoCandidate));

            at(60_000).await;
            assert!(!failover.switch_over(Some(n1.clone())).await?.has_not_served);
            assert_eq!(failover.status().await?.home_node, Some(n1.clone()));
            failover.switch_over(Some(n0)).await?;
            at(80_000).await;
            assert_eq!(failover.status().await?.secondary_nodes, [n1]);
            note(&me, "done");
            Ok(())
        });
        let primaries: Vec<_> = notes.all("begins").into_iter().map(|(_, node)| node).collect();
        assert_eq!(primaries, [0, 1, 0, 1, 0], "{notes:?}");
        assert!((20_000..26_000).contains(&notes.time("refused")), "{notes:?}");
        notes.time("done");
    }
}

/// `n2` has no failover, so it depends on gossip.
#[test]
fn every_node_protects_the_last_working_service_and_reports_its_death() {
    let notes = play((1, 60), &[], |me| async move {
        let dies_at = [30_000, 15_000, 0][me.index()];
        let check =
            check(move || if (dies_at..45_000).contains(&now()) { Unhealthy } else { Healthy });
        let node = match me.index() {
            2 => node_with(&me, Config::builder().enable_state()).await?,
            _ => serve(&me, config(&me), check.every(Duration::from_secs(1))).await?,
        };
        let mut events = node.events();
        let sick = [Problem::ChecksFailing, Problem::ServiceUnready, Problem::NoSecondary];
        for (time, problems, guards) in [
            (12_000, Vec::new(), &[][..]),
            (28_000, sick.to_vec(), &[StopGuard::Primary]),
            (42_000, [&[Problem::ServiceDown], &sick[..]].concat(), &[]),
            (56_000, Vec::new(), &[]),
        ] {
            at(time).await;
            let mut codes: Vec<_> =
                node.cluster().verdict().await.problems.iter().map(|it| it.code).collect();
            codes.dedup();
            assert_eq!(codes, problems, "at {time}");
            let found =
                stop_guards(&node.cluster(), &NodeId::new("n0")?, Duration::from_secs(1)).await?;
            assert_eq!(found, guards, "at {time}");
        }
        while let Ok(event) = events.try_recv() {
            note(&me, &event.describe().text);
        }
        note(&me, "done");
        Ok(())
    });
    assert_eq!(notes.all("done").len(), 3);
    assert_eq!(notes.all("the check web is unhealthy: details").len(), 2);
}

#[test]
fn a_primary_whose_program_has_never_served_is_down() {
    let notes = play((1, 20), &[], |me| async move {
        let check = check(|| Unhealthy).primary_only().start_period(Duration::from_secs(60));
        let node = serve(&me, config(&me), check).await?;
        at(12_000).await;
        note(&me, &node.cluster().verdict().await.title);
        Ok(())
    });
    assert_eq!(notes.all("The service is down on its primary, n0").len(), 3, "{notes:?}");
}

/// The service works on `n0` until 20 s. It never works on `n1`, and `n2` doesn't run it.
#[test]
fn without_failover_only_a_node_whose_checks_have_passed_counts() {
    let notes = play((1, 40), &[], |me| async move {
        let node = node_with(&me, Config::builder().enable_state()).await?;
        let dies_at = [Some(20_000), Some(0), None][me.index()];
        if let Some(dies_at) = dies_at {
            let check = check(move || if now() < dies_at { Healthy } else { Unhealthy });
            node.health().add(check.every(Duration::from_secs(1)));
        }
        at(15_000).await;
        let guards =
            stop_guards(&node.cluster(), &NodeId::new("n0")?, Duration::from_secs(1)).await?;
        assert_eq!(guards, [StopGuard::Service]);
        at(35_000).await;
        assert_eq!(node.cluster().verdict().await.problems[0].code, Problem::ServiceDown);
        note(&me, "done");
        Ok(())
    });
    assert_eq!(notes.all("done").len(), 3);
}
