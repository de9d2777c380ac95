//! One property test for each invariant of the monitor.

use std::collections::BTreeMap;
use std::time::Duration;

use proptest::prelude::*;
use quorate_core::{Instant, Rng, check_contract};
use quorate_health::{
    ComponentHealth, ComponentType, Finding, HealthStatus, Input, Monitor, Overall, Probe, Run,
    Settings,
};

use crate::world::{STATUSES, Step, World, recovering, scripts};

use HealthStatus::{Degraded, Healthy, Unhealthy, Unknown};

/// Components with any status, critical or not, `alive` or not.
fn components() -> impl Strategy<Value = BTreeMap<String, ComponentHealth>> {
    let component =
        (0..4_usize, any::<bool>(), any::<bool>()).prop_map(|(status, critical, alive)| {
            let mut component = ComponentHealth::of_node(STATUSES[status], String::new());
            component.critical = critical;
            component.alive = alive;
            component
        });
    proptest::collection::btree_map("[a-z]", component, 0..5)
}

proptest! {
    #[test]
    fn h1_a_status_needs_enough_equal_results_in_a_row(script in scripts()) {
        let mut world = World::new(recovering());
        let mut results = Vec::new();
        for step in script {
            let before = world.status();
            let counts = !world.checks.is_empty();
            world.apply(step);
            let Step::EndCheck(result) = step else { continue };
            if counts && result != Unknown {
                results.push(result);
            }
            let last = |count, result| {
                results.len() >= count && results.iter().rev().take(count).all(|other| *other == result)
            };
            let status = world.status();
            let has_changed = world.status() != before;
            prop_assert!(!has_changed || status != Unhealthy || last(3, Unhealthy), "{results:?}");
            prop_assert!(!has_changed || status != Healthy || last(2, Healthy), "{results:?}");
        }
    }

    #[test]
    fn h2_a_check_has_one_run_and_only_its_result_counts(script in scripts()) {
        let mut world = World::new(recovering());
        for step in script {
            let before = world.component();
            world.apply(step);
            prop_assert!(world.checks.len() <= 1);
            if let Step::RepeatResult(_) = step {
                prop_assert_eq!(world.component(), before);
            }
        }
    }

    #[test]
    fn h3_a_status_without_a_result_for_three_intervals_is_unknown(script in scripts()) {
        let mut world = World::new(recovering());
        let mut last_result = Instant::ZERO;
        for step in script {
            let before = world.status();
            let counts = !world.checks.is_empty();
            world.apply(step);
            match step {
                Step::EndCheck(result) if counts && result != Unknown => last_result = world.now,
                _ if world.now.since(last_result) >= Duration::from_secs(30) => {
                    prop_assert_eq!(world.status(), Unknown);
                }
                _ => prop_assert_eq!(world.status(), before),
            }
        }
    }

    #[test]
    fn h4_the_worst_critical_component_decides(components in components()) {
        let any = |critical: bool, status| {
            components.values().any(|health| health.critical == critical && health.status == status)
        };
        let expected = if components.is_empty() {
            Unknown
        } else if any(true, Unhealthy) {
            Unhealthy
        } else if any(true, Unknown) {
            Unknown
        } else if components.values().any(|health| health.status != Healthy) {
            Degraded
        } else {
            Healthy
        };
        let overall = Overall::of(&components);
        prop_assert_eq!(overall.status, expected);
        prop_assert_eq!(overall.healthy, expected == Healthy);
        prop_assert_eq!(overall.total_components, components.len());
    }

    #[test]
    fn h5_recoveries_are_limited(script in scripts()) {
        let mut world = World::new(recovering());
        for step in script {
            let before = world.recovered_at.len();
            world.apply(step);
            prop_assert!(world.recoveries.len() <= 1);
            if world.recovered_at.len() > before {
                prop_assert_eq!(world.status(), Unhealthy);
                prop_assert!(matches!(step, Step::EndCheck(Unhealthy)));
            }
        }
        for four in world.recovered_at.windows(4) {
            prop_assert!(four[3].since(four[0]) >= Duration::from_secs(600), "{four:?}");
        }
    }

    #[test]
    fn h6_only_an_alive_component_restarts_the_process(components in components()) {
        let (is_alive, text) = Probe::Alive.answer(&components);
        let fails = components.values().any(|health| health.alive && health.status == Unhealthy);
        prop_assert_eq!(is_alive, !fails, "{}", text);
        let (is_ready, text) = Probe::Ready.answer(&components);
        let fails =
            components.values().any(|health| health.critical && matches!(health.status, Unhealthy | Unknown));
        prop_assert_eq!(is_ready, !fails, "{}", text);
    }

    #[test]
    fn the_monitor_keeps_the_contract_of_a_machine(
        steps in proptest::collection::vec((0..8_000_u64, 0..3_usize, 1..40_u64, 0..4_usize), 1..60)
    ) {
        let names = ["a", "b", "c"];
        let settings = |_| recovering();
        let added = names.map(|name| {
            (Instant::ZERO, Input::Add { component: name.into(), settings: settings(name) })
        });
        let mut now = Instant::ZERO;
        let results = steps.into_iter().map(|(pause, name, number, status)| {
            now += Duration::from_millis(pause);
            let run = Run { component: names[name].into(), number };
            (now, Input::Checked { run, finding: Finding::new(STATUSES[status], "") })
        });
        let script: Vec<_> = added.into_iter().chain(results).collect();
        check_contract(|| Monitor::new(Rng::seeded(7)), script).unwrap();
    }
}

#[test]
fn a_setting_of_zero_neither_spins_nor_panics() {
    let mut settings = Settings::new(ComponentType::Api);
    settings.interval = Duration::ZERO;
    settings.timeout = Duration::ZERO;
    settings.unhealthy_after = 0;
    settings.healthy_after = 0;
    let mut world = World::new(settings);
    for _ in 0..10 {
        world.check(Healthy);
    }
    assert!(world.now >= Instant::from_millis(80), "ten runs within {}", world.now);
}

#[test]
fn the_longest_interval_does_not_overflow() {
    let mut settings = Settings::new(ComponentType::Api);
    settings.interval = Duration::MAX;
    let mut world = World::new(settings);
    for _ in 0..3 {
        world.check(Healthy);
    }
    assert!(world.now >= Instant::ZERO + Duration::from_secs(50 * 365 * 86_400));
}
