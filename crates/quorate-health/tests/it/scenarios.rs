//! The typical life of a component, step by step.

use std::time::Duration;

use quorate_core::Instant;
use quorate_health::{ComponentType, HealthStatus, Settings};

use crate::world::{NAME, Step, World, recovering};

use HealthStatus::{Degraded, Healthy, Unhealthy, Unknown};

#[test]
fn a_new_component_is_healthy_after_a_second() {
    let mut world = World::new(Settings::new(ComponentType::Cache));
    world.check(Healthy);
    assert_eq!(world.status(), Unknown);
    world.check(Healthy);
    assert_eq!((world.status(), world.now), (Healthy, Instant::from_millis(1_000)));
    world.check(Healthy);
    let interval = world.now.since(Instant::from_millis(1_000));
    assert!((8..=11).contains(&interval.as_secs()), "{interval:?}");
}

#[test]
fn failures_count_at_the_pace_of_the_interval() {
    for (every, start) in [(1, 5), (10, 30), (60, 30)] {
        let mut settings = recovering();
        settings.interval = Duration::from_secs(every);
        let mut world = World::new(settings);
        while world.status() != Unhealthy {
            world.check(Unhealthy);
        }
        let after = world.now.since(Instant::ZERO).as_millis();
        let pace = u128::from(every) * 1_000;
        assert!((pace * 18 / 10..=pace * 22 / 10).contains(&after), "{after} ms, each {every} s");
        world.fail_until_recovery();
        let after = world.now.since(Instant::ZERO).as_secs();
        assert!(after >= start, "it had only {after} s for its first start");
        assert!(after <= start.max(every * 3) + every * 2, "no recovery for {after} s");
    }
}

#[test]
fn a_component_that_would_restart_the_process_has_time_to_start() {
    let mut settings = Settings::new(ComponentType::Service);
    settings.alive = true;
    settings.interval = Duration::from_secs(1);
    let mut world = World::new(settings);
    let fail = |world: &mut World| {
        let began = world.now;
        while world.status() != Unhealthy {
            world.check(Unhealthy);
        }
        world.now.since(began).as_secs()
    };
    let first = fail(&mut world);
    assert!((30..=32).contains(&first), "unhealthy after {first} s");
    world.check(Healthy);
    world.check(Healthy);
    let next = fail(&mut world);
    assert!(next <= 4, "unhealthy after {next} s");
}

#[test]
fn a_server_that_starts_with_the_node_is_healthy_soon() {
    let mut settings = recovering();
    settings.interval = Duration::from_secs(3_600);
    let mut world = World::new(settings);
    let mut runs = 0;
    let opens_at = Instant::from_millis(300_000);
    while world.status() != Healthy {
        world.await_check();
        world.end_check(if world.now < opens_at { Unhealthy } else { Healthy });
        runs += 1;
    }
    let after = world.now.since(opens_at).as_secs();
    assert!(after <= 300 && runs <= 12, "after {after} s and {runs} runs");
}

#[test]
fn a_check_that_finds_nothing_out_keeps_its_interval() {
    let mut world = World::new(recovering());
    for run in 0..10 {
        world.check(Unknown);
        assert!(world.now >= Instant::from_millis(9_000 * run), "run {run} at {}", world.now);
    }
    assert_eq!((world.status(), world.recovered_at.len()), (Unknown, 0));
    // The reason stays visible when an old status ends.
    world.check(Healthy);
    world.check(Healthy);
    world.await_check();
    while world.status() == Healthy {
        world.end_check(Unknown);
        world.await_check();
    }
    assert_eq!(world.component().detail, "no result for 30s: tested");
}

#[test]
fn components_with_the_same_command_share_their_recovery() {
    let mut settings = recovering();
    settings.recovery = Some("restart app".into());
    let mut world = World::new(settings.clone());
    world.add("second", settings);
    for _ in 0..100 {
        world.fail_until_recovery();
        assert_eq!(world.recoveries.len(), 1);
        for _ in 0..10 {
            world.check(Unhealthy);
        }
        assert_eq!(world.recoveries.len(), 1, "one at a time");
        world.apply(Step::EndRecovery);
    }
    for four in world.recovered_at.windows(4) {
        assert!(four[3].since(four[0]) >= Duration::from_secs(600), "{four:?}");
    }
}

#[test]
fn a_starting_server_is_degraded_at_once_and_not_recovered() {
    let mut world = World::new(recovering());
    world.fail_until_recovery();
    assert_eq!((world.status(), world.recoveries.len()), (Unhealthy, 1));
    let restart = world.recoveries.remove(0);
    assert_eq!(&*restart.component, "db");
    world.check(Degraded);
    assert_eq!(world.status(), Degraded);
    for _ in 0..20 {
        world.check(Degraded);
    }
    assert_eq!((world.status(), world.recovered_at.len()), (Degraded, 1));
}

#[test]
fn a_recovery_that_does_not_help_is_repeated_after_a_pause() {
    let mut world = World::new(recovering());
    world.fail_until_recovery();
    for pause in [30, 60] {
        world.apply(Step::EndRecovery);
        let ended = world.now;
        world.check(Unhealthy);
        assert_eq!(world.now, ended + Duration::from_secs(1), "the first look is soon");
        world.fail_until_recovery();
        let after = world.now.since(ended).as_secs();
        assert!((pause..=pause + 11).contains(&after), "{after} s in place of {pause} s");
    }
    world.apply(Step::EndRecovery);
    world.fail_until_recovery();
    let pause = world.now.since(world.recovered_at[0]).as_secs();
    assert!((600..=611).contains(&pause), "the fourth recovery began after {pause} s");
}

#[test]
fn a_check_that_began_before_the_end_of_a_recovery_does_not_judge_it() {
    let mut world = World::new(recovering());
    world.fail_until_recovery();
    while world.checks.is_empty() {
        world.pass(Duration::from_secs(1));
    }
    world.apply(Step::EndRecovery);
    world.end_check(Unhealthy);
    assert_eq!(world.recovered_at.len(), 1);
}

/// A server is restarted once, and opens its port after `starts_in` seconds.
#[test]
fn a_server_gets_time_to_start_after_its_recovery() {
    for every in [1, 2, 5, 10, 20] {
        for starts_in in [0, 1, 5, 15, 29] {
            let mut settings = recovering();
            settings.interval = Duration::from_secs(every);
            let mut world = World::new(settings);
            world.fail_until_recovery();
            world.apply(Step::EndRecovery);
            let opens_at = world.now + Duration::from_secs(starts_in);
            while world.status() != Healthy {
                // A check asks at the moment at which it begins and ends here.
                world.await_check();
                world.end_check(if world.now < opens_at { Unhealthy } else { Healthy });
            }
            assert_eq!(
                world.recovered_at.len(),
                1,
                "checked each {every} s, starts in {starts_in} s"
            );
            // It has started, so a crash is repaired at once.
            let crashed = world.now;
            world.fail_until_recovery();
            let after = world.now.since(crashed);
            assert!(after <= Duration::from_secs(4 * every), "repaired after {after:?}");
        }
    }
}

#[test]
fn a_run_that_never_ends_restarts_the_process_only_if_the_component_is_alive() {
    for (alive, expected) in [(true, Unhealthy), (false, Unknown)] {
        let mut settings = Settings::new(ComponentType::Service);
        settings.alive = alive;
        let mut world = World::new(settings);
        world.check(Healthy);
        world.check(Healthy);
        world.await_check();
        world.pass(Duration::from_secs(29));
        assert_ne!(world.status(), Unhealthy);
        world.pass(Duration::from_secs(600));
        assert_eq!(world.status(), expected);
        world.check(Healthy);
        world.check(Healthy);
        assert_eq!(world.status(), Healthy);
    }
}

#[test]
fn replacing_a_check_does_not_start_a_second_recovery() {
    let mut world = World::new(recovering());
    world.fail_until_recovery();
    world.add(NAME, recovering());
    for _ in 0..10 {
        world.check(Unhealthy);
    }
    assert_eq!(world.recoveries.len(), 1);
}
