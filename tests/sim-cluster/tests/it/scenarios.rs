//! Runs each named scenario with several seeds.

use quorate_sim_cluster::{KvOperation, Outcome, Profile, Scenario, scenarios};
use quorate_sim_engine::{FaultKind, Plan};
use quorate_testnet::seeds;

fn shows_what_it_must(name: &str) {
    let scenario = Scenario::named(name).expect("it is listed");
    // One run of these takes seconds; `cargo xtask release-check` gives them 20 seeds, too.
    let count = if ["leader-crash", "geo"].contains(&name) { 4 } else { 20 };
    for seed in seeds(count) {
        if let Err(error) = scenario.try_out(seed, scenario.nodes) {
            panic!("{name}, seed {seed}: {error}");
        }
    }
}

macro_rules! each {
    ($($test:ident $name:literal,)*) => {
        $(#[test] fn $test() { shows_what_it_must($name); })*

        #[test]
        fn every_scenario_has_a_test() {
            let names: Vec<&str> = scenarios().iter().map(|scenario| scenario.name).collect();
            assert_eq!(names, [$($name),*]);
        }
    };
}

each! {
    nodes_starting_at_random_times_form_one_cluster "formation",
    repeated_leader_crashes_cause_timely_failovers "leader-crash",
    invariants_hold_under_every_shape_of_partition "partition",
    clients_make_progress_over_a_flapping_link "flapping",
    a_rolling_upgrade_fails_no_request "rolling-upgrade",
    a_deployment_causes_no_long_wait "zero-downtime-deploy",
    either_of_two_nodes_can_restart "two-nodes",
    the_cluster_survives_the_loss_of_a_zone "geo",
    confirmed_writes_survive_a_total_power_failure "disaster-recovery",
    the_cluster_survives_disk_faults "disk",
    the_cluster_survives_clock_faults "clock",
    the_cluster_survives_random_faults "swarm",
}

#[test]
#[ignore = "slow"]
fn scenarios_run_with_other_numbers_of_nodes() {
    for scenario in scenarios() {
        for nodes in [1, 2, 3, 7] {
            let plan = scenario.plan(5, nodes).unwrap();
            assert_eq!((plan.nodes, scenario.plan(5, nodes).as_ref()), (nodes, Some(&plan)));
            let text = plan.to_toml().unwrap();
            assert_eq!(Plan::<KvOperation>::from_toml(&text).unwrap(), plan);
            let profile = scenario.profile(nodes).unwrap();
            let failure = quorate_sim_cluster::run_plan(&plan, &profile).failure;
            assert_eq!(failure.map(|failure| failure.message), None, "{} {nodes}", scenario.name);
        }
    }
}

#[test]
#[ignore = "slow"]
fn random_scenarios_inject_all_faults_of_their_kind() {
    for (name, letter) in [("disk", "D"), ("clock", "C")] {
        let scenario = Scenario::named(name).unwrap();
        let profile = scenario.profile(scenario.nodes).unwrap();
        let mut seeds = 0..60;
        let check = |outcome: &Outcome| {
            let failure = outcome.failure.as_ref().map(|failure| &failure.message);
            assert_eq!(failure, None, "{name}, seed {}", outcome.seed);
            true
        };
        let summary = quorate_sim_cluster::run_seeds(&profile, || seeds.next(), check);
        for kind in FaultKind::supported().filter(|kind| kind.id().starts_with(letter)) {
            assert!(summary.tally.faults.of(kind) > 0, "{name}: {} never struck", kind.id());
        }
    }
}

#[test]
fn the_documentation_lists_every_scenario_and_its_plan_passes() {
    const PAGE: &str = include_str!("../../README.md");
    const PAGE_WITH_PLAN: &str = include_str!("../../../../docs/guides/simulations.md");
    for scenario in scenarios() {
        assert!(PAGE.contains(&format!("`{}`", scenario.name)), "{}", scenario.name);
    }
    let (_, rest) = PAGE_WITH_PLAN.split_once("```toml\n").unwrap();
    let plan: Plan<KvOperation> = Plan::from_toml(rest.split_once("```").unwrap().0).unwrap();
    let outcome = quorate_sim_cluster::run_plan(&plan, &Profile::short());
    assert_eq!(outcome.failure.map(|failure| failure.message), None);
    assert_eq!(outcome.tally.faults.of(FaultKind::Partition), 1);
}
