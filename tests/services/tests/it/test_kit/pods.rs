//! What a service needs to test its rollouts and drains: options, pods, time to stop, and time to settle.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use quorate::Config;
use quorate_core::buggify;
use quorate_sim::service::{Me, SimDisk, Simulation};
use quorate_sim::{DiskLoss, Fault, Plan, PlannedFault, Swarm, service};
use tokio::time::{Instant, sleep};

use crate::support::scene::{nanos, now, seat};

const SECOND: Duration = Duration::from_secs(1);

/// One process, and one fault after a second.
fn plan_with(fault: Fault) -> Plan<()> {
    let faults = vec![PlannedFault { at: nanos(1_000), fault }];
    Plan { nodes: 1, rare: false, calm_at: nanos(20_000), faults, ..Swarm::default().plan(1) }
}

/// Notes when it starts, and takes 3 s to drain.
fn draining() -> Simulation<Vec<(&'static str, u64)>> {
    service(1, Vec::new, |me: Me<Vec<(&'static str, u64)>>| async move {
        let note = |text| {
            let second = now() / 1_000;
            me.outside().tell(move |notes| notes.push((text, second)));
        };
        note("starts");
        me.terminated().await;
        sleep(3 * SECOND).await;
        note("has drained");
    })
}

#[test]
fn a_drain_completes_only_with_enough_time_and_the_restart_does_not_wait_for_the_rest() {
    let check = |simulation: Simulation<_>, expected: &'static [(&str, u64)]| {
        let plan = plan_with(Fault::Restart { target: seat(0), down: nanos(1_100) });
        let hunt = simulation
            .finally("it happens as expected", move |notes: &Vec<_>| notes == expected)
            .plan(plan);
        assert!(hunt.found.is_none(), "{hunt}");
    };
    check(draining(), &[("starts", 0), ("starts", 2)]);
    check(draining().stop_within(2 * SECOND), &[("starts", 0), ("starts", 4)]);
    check(draining().stop_within(15 * SECOND), &[("starts", 0), ("has drained", 4), ("starts", 5)]);
}

#[test]
fn a_process_that_exits_after_the_faults_have_ended_restarts_at_once() {
    for (stop_within, restart_second) in [(2 * SECOND, 3), (15 * SECOND, 4)] {
        let restart = Fault::Restart { target: seat(0), down: nanos(600_000) };
        let plan = Plan { calm_at: nanos(1_500), ..plan_with(restart) };
        let has_restarted = move |notes: &Vec<_>| notes.contains(&("starts", restart_second));
        let hunt = draining().stop_within(stop_within).finally("it restarts", has_restarted);
        let hunt = hunt.plan(plan);
        assert!(hunt.found.is_none(), "{hunt}");
    }
}

#[test]
fn slow_progress_needs_time_to_settle() {
    let slow = || {
        let process = |me: Me<bool>| async move {
            sleep(100 * SECOND).await;
            me.outside().tell(|is_done| *is_done = true);
        };
        service(1, bool::default, process)
            .finally("it is done", |is_done| *is_done)
            .minimise_runs(0)
    };
    assert!(slow().seeds(0..3).found.is_some());
    let patient = slow().settle_within(200 * SECOND).seeds(0..3);
    assert!(patient.found.is_none(), "{patient}");
}

#[test]
fn a_report_names_only_the_options_that_matter_and_shows_the_error_of_a_check() {
    const OPTIONS: &[&str] = &["cache", "batches", "retries", "tracing"];
    let process = |me: Me<u32>| async move {
        let payments = if me.option("cache") && me.option("retries") { 2 } else { 1 };
        me.outside().call(move |most| *most = payments).await;
    };
    let simulation = || {
        let once = |most: &u32| if *most > 1 { Err(format!("paid {most} times")) } else { Ok(()) };
        service(1, u32::default, process).options(OPTIONS).check("one payment", once)
    };
    let found = simulation().seeds(0..100).found.expect("some seed turns both options on");
    let report = found.to_string();
    let lines: Vec<&str> = report.lines().take(3).collect();
    let verdict =
        format!("seed {} violated an invariant: one payment: paid 2 times", found.whole.seed);
    assert_eq!(lines, [&verdict, "It happens without any fault.", "Options: cache, retries."]);

    let stored = Plan::from_toml(&found.small.plan.to_toml().unwrap()).unwrap();
    assert!(simulation().plan(stored).found.is_some(), "the plan has lost its options");
}

#[test]
fn a_report_names_wrong_clocks_if_a_failure_needs_them() {
    let process = |me: Me<u64>| async move {
        for _ in 0..30 {
            sleep(SECOND).await;
            let second = quorate_core::since_1970().as_secs();
            me.outside().call(move |seen| *seen = second).await;
        }
    };
    // The times at which the clocks step depend on the length of a run, which the minimiser changes.
    for first in [0, 20, 40, 60, 80] {
        let simulation = service(1, u64::default, process)
            .starting_at(UNIX_EPOCH + 1_000 * SECOND)
            .always("no clock is behind", |seen| !(1..999).contains(seen));
        let report = simulation.seeds(first..200).to_string();
        let conditions = report.lines().nth(1);
        assert_eq!(conditions, Some("It needs no fault except wrong clocks."), "{report}");
    }
}

#[test]
fn rare_branches_end_with_the_faults() {
    /// The seconds in which a rare branch was taken.
    type Taken = Vec<u64>;
    let process = |me: Me<Taken>| async move {
        for _ in 0..1_100 {
            sleep(SECOND / 100).await;
            if (0..20).any(|_| buggify("tested")) {
                let second = now() / 1_000;
                me.outside().tell(move |taken| taken.push(second));
            }
        }
    };
    let hunt = service(1, Taken::new, process)
        .always("they end", |taken| taken.last() < Some(&7))
        .lasting(6 * SECOND)
        .allow_idle()
        .seeds(0..40);
    assert!(hunt.found.is_none() && hunt.tally.rare.contains_key("tested"), "{hunt}");
}

#[test]
fn an_option_that_was_not_declared_is_reported() {
    let hunt = service(1, u32::default, |me| async move { _ = me.option("cache") }).seeds(0..1);
    assert!(
        hunt.to_string().contains("no option `cache`: list it in `Simulation::options`"),
        "{hunt}"
    );
}

#[test]
fn tell_has_the_time_of_the_outside_world() {
    let process = |me: Me<Vec<Instant>>| async move {
        me.outside().tell(|times| times.push(Instant::now()));
        sleep(SECOND / 2).await;
        me.outside().tell(|times| times.push(Instant::now()));
    };
    let hunt = service(1, Vec::new, process)
        .finally(
            "half a second passes",
            |times| matches!(times[..], [first, second] if (second - first).as_millis() / 10 == 50),
        )
        .plan(plan_with(Fault::Reset { target: seat(0), half: false }));
    assert!(hunt.found.is_none(), "{hunt}");
}

/// The first pod starts again on its disk after a crash. The next one has a new name and an empty disk.
#[test]
fn a_pod_has_the_name_and_the_disk_that_it_is_given() {
    #[derive(Debug, Default)]
    struct Cloud {
        starts: usize,
        disks: [SimDisk; 2],
        seen: BTreeSet<(String, bool)>,
    }
    let process = |me: Me<Cloud>| async move {
        let schedule = |cloud: &mut Cloud| {
            cloud.starts += 1;
            (cloud.starts, cloud.disks[cloud.starts / 3].clone())
        };
        let (start, disk) = me.outside().call(schedule).await;
        let name = if start < 3 { "old" } else { "new" };
        let config = Config::builder().enable_state().min_nodes(1).build()?;
        let node = me.pod(config, name, &disk).start().await?;
        let seen = (node.id().to_string(), node.state().get("key").await?.is_some());
        node.state().set("key", "value").await?;
        me.outside().tell(|cloud| _ = cloud.seen.insert(seen));
        anyhow::ensure!(start != 2, "the pod is deleted");
        node.stopped().await;
        Ok(())
    };
    let expected = [("old", false), ("old", true), ("new", false)];
    let expected = BTreeSet::from(expected.map(|(name, has_key)| (name.to_owned(), has_key)));
    let hunt = service(1, Cloud::default, process)
        .finally("only the old pod has the data", move |cloud| cloud.seen == expected)
        .plan(plan_with(Fault::Crash { target: seat(0), disk: DiskLoss::All, down: 0 }));
    assert!(hunt.found.is_none(), "{hunt}");
}

#[test]
#[ignore = "slow"]
fn some_seeds_lose_all_datagrams() {
    let process = |me: Me<bool>| async move {
        let node = me.node(Config::builder().enable_state().build()?).await?;
        while !node.stats().lacks_datagrams {
            sleep(SECOND).await;
        }
        me.outside().tell(|has_noticed| *has_noticed = true);
        anyhow::Ok(())
    };
    let hunt = service(3, bool::default, process)
        .always("datagrams arrive", |has_noticed| !has_noticed)
        .minimise_runs(0)
        .seeds(0..200);
    let found = hunt.found.expect("some node misses its datagrams");
    assert!(
        found.trace.iter().any(|event| event.to_string().contains("all datagrams are lost")),
        "{found}"
    );
}
