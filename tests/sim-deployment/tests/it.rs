//! Runs some seeds, and shows that the simulation finds each seeded bug.
#![allow(clippy::print_stdout, reason = "a failed test shows what it has found")]

use std::collections::BTreeSet;

use quorate_core::choose_mutant;
use quorate_sim::{Fault, Latency, Plan, PlannedFault, Seat, SeatSet, Target};
use quorate_sim_deployment::{MUTANTS, product, run};

/// `cargo xtask extended` runs the first 50 seeds, which have every step.
#[test]
fn the_product_survives_a_rollout_a_kill_and_a_disaster() {
    for seed in [0, 8, 30] {
        let run = run(seed);
        assert!(run.violation.is_none() && run.calls > 20 && run.pods > 3, "seed {seed}:\n{run}");
    }
}

#[cfg(tokio_unstable)]
#[test]
fn a_failing_plan_replays_identically_from_its_file() {
    choose_mutant(Some("interruption-is-failure"));
    // Any change of quorate changes the runs, so no single seed is sure to meet the bug.
    let plans = (0..30).map(|seed| product::plan(seed, &["jobs"]));
    let failing = plans.filter(|plan| !plan.faults.is_empty()).find_map(|plan| {
        let survey = product::survey(&plan);
        (!survey.violations.is_empty()).then_some((plan, survey))
    });
    let (plan, first) = failing.expect("some seed has faults, and meets the bug");
    let stored = Plan::from_toml(&plan.to_toml().unwrap()).unwrap();
    let mut second = product::trace(&stored);
    second.report.trace.clear();
    assert_eq!(first, second);
}

/// A seeded bug, the invariant that it breaks, a seed that has found it, and the options that it needs.
///
/// Any change of quorate changes the runs, so the search goes on with the seeds that begin with the same step.
const BUGS: &[(&str, u8, u64, &[&str])] = &[
    ("program-outlives-role", 1, 40, &["primary"]),
    ("work-outlives-lock", 1, 73, &[]),
    ("scope-does-not-fence", 1, 34, &["invoices"]),
    ("job-not-recorded", 2, 1, &["jobs"]),
    ("forget-trusts-the-watch", 2, 38, &["tenants"]),
    ("pause-loses-cluster", 2, 6, &[]),
    ("streamed-replay-skips-commands", 2, 27, &["small-snapshots"]),
    ("transaction-reruns-unknown-commit", 2, 152, &["transfers"]),
    ("transaction-skips-read-check", 3, 0, &["transfers"]),
    ("mirror-splits-transaction", 3, 71, &["readers"]),
    ("watch-without-gap", 3, 4, &["readers", "small-buffer"]),
    ("request-undoes-pause", 4, 2, &["jobs", "commands"]),
    ("summary-judges-raft", 5, 25, &["broken-machine"]),
    ("can-stop-judges-raft", 5, 25, &["broken-machine"]),
    ("drain-fails-lock-waits", 6, 0, &["locks"]),
    ("interruption-is-failure", 6, 3, &["jobs"]),
    ("failure-keeps-lock", 7, 41, &["jobs", "broken-machine"]),
    ("received-piece-zeroed", 7, 0, &["small-snapshots"]),
    ("spread-keeps-dead-members", 7, 1, &["spread"]),
    ("spread-never-hands-over", 7, 0, &["spread"]),
    ("downtime-extends-ttl", 8, 31, &["codes"]),
    ("update-restarts-ttl", 8, 1, &["codes"]),
    ("hint-repeats", 9, 27, &["wake-ups"]),
    ("failover-sleeps-on-lost-write", 9, 3, &["wake-ups"]),
];

fn find_the_bugs_of(invariant: u8) {
    let mut missed = Vec::new();
    for (bug, _, first, with) in BUGS.iter().filter(|bug| bug.1 == invariant) {
        choose_mutant(Some(bug));
        let mut seeds = (*first..).step_by(product::step_count()).take(SEEDS_MAX);
        let violation =
            |seed| Some((seed, product::search(&product::plan(seed, with)).run.violation?));
        // A bug may break another invariant first.
        let is_expected = |(_, text): &(u64, String)| text.starts_with(&format!("I{invariant} "));
        let found = seeds.find_map(|seed| {
            violation(seed).inspect(|it| println!("{bug}: {it:?}")).filter(is_expected)
        });
        if found.is_none() {
            missed.push(bug);
        }
    }
    assert!(
        missed.is_empty(),
        "{missed:?} were not found. Find other seeds with `cargo xtask sim --scenario product --mutant NAME --with OPTIONS`"
    );
}

const SEEDS_MAX: usize = 10;

#[test]
#[ignore = "slow"]
fn i1_a_second_writer_is_found() {
    find_the_bugs_of(1);
}

#[test]
#[ignore = "slow"]
fn i2_a_loss_or_a_second_cluster_is_found() {
    find_the_bugs_of(2);
}

const LOSS: &str = "a step within the documented limits loses no data";

/// The plan of the first step of `seed`, with only this fault.
fn plan_with(seed: u64, at: u64, fault: Fault) -> Plan<()> {
    let faults = vec![PlannedFault { at, fault }];
    Plan { faults, calm_at: 40 * SECOND, rare: false, ..product::plan(seed, &[]) }
}

const SECOND: u64 = 1_000_000_000;

/// Pauses each of three pods of the service twice, for longer than an election and a lease take together.
fn plan_with_pauses(seed: u64, is_remote: bool) -> Plan<()> {
    let mut with = vec!["invoices", "outside-role", "fixed"];
    with.extend(is_remote.then_some("client"));
    // The pods of a remote service come after the three nodes.
    let first = if is_remote { 3 } else { 0 };
    let pause = |number: u8| PlannedFault {
        at: (4 + 9 * u64::from(number)) * SECOND,
        fault: Fault::Pause { target: Target::Seat(Seat(first + number % 3)), lasting: 7 * SECOND },
    };
    let faults = (0..6).map(pause).collect();
    Plan { faults, calm_at: 60 * SECOND, rare: false, ..product::plan(seed, &with) }
}

/// A paused leader loses the late write with its term, so the bug shows mostly in a remote service.
#[test]
fn i1_only_its_scope_keeps_paused_work_from_losing_an_update() {
    let mut losers = BTreeSet::new();
    // These seeds begin with the restart of a container, which leaves a majority during most pauses.
    let seeds = (16..).step_by(product::step_count()).take(4 * SEEDS_MAX);
    for (seed, is_remote) in seeds.flat_map(|seed| [(seed, false), (seed, true)]) {
        let plan = plan_with_pauses(seed, is_remote);
        choose_mutant(None);
        let survey = product::survey(&plan);
        assert_eq!(survey.violations, [], "seed {seed}:\n{}", survey.run);

        choose_mutant(Some("scope-does-not-fence"));
        let violation = product::search(&plan).run.violation.unwrap_or_default();
        println!("seed {seed}: {violation}");
        losers.extend(["the job", "the primary"].into_iter().filter(|it| violation.contains(it)));
        if losers.len() == 2 {
            return;
        }
    }
    panic!("the seeded bug is found only for {losers:?}");
}

#[test]
fn i2_a_slow_network_excuses_no_rollout_that_loses_the_cluster() {
    let all = SeatSet::first(product::plan(0, &[]).nodes);
    let latency = Latency::Exponential { low: SECOND / 1_000, mean: SECOND / 200 };
    let rollout =
        plan_with(0, 0, Fault::Delay { from: all, to: all, latency, lasting: 40 * SECOND });
    assert_eq!(product::survey(&rollout).violations, []);
    choose_mutant(Some("ephemeral-node-just-exits"));
    let survey = product::survey(&rollout);
    assert!(survey.violations.iter().any(|it| it.invariant.contains(LOSS)), "{}", survey.run);
}

#[test]
fn i2_a_pause_of_1_ms_excuses_no_loss() {
    let pause = |second| PlannedFault {
        at: second * SECOND,
        fault: Fault::Pause { target: Target::Leader, lasting: SECOND / 1_000 },
    };
    let faults = (1..40).map(pause).collect();
    let rollout = Plan { faults, calm_at: 40 * SECOND, rare: false, ..product::plan(0, &[]) };
    assert_eq!(product::survey(&rollout).violations, []);
    choose_mutant(Some("pause-loses-cluster"));
    let survey = product::survey(&rollout);
    let mut lines = survey.run.timeline.iter().skip_while(|line| !line.contains("advises Recover"));
    assert!(lines.nth(1).is_some_and(|line| line.contains(LOSS)), "{}", survey.run);
}

/// The only two pods with data stop while a round trip takes 500 ms, so that no leader lasts until their stops time out.
#[test]
fn i2_a_network_that_is_too_slow_for_a_leader_cuts_the_members_off() {
    let plan = Plan::from_toml(include_str!("plans/too-slow-for-a-leader.toml")).unwrap();
    let survey = product::survey(&plan);
    assert_eq!(survey.violations, [], "{}", survey.run);
}

#[test]
fn i2_a_fault_after_the_loss_is_no_excuse() {
    let plan = product::plan(0, &[]);
    let pause = |seat| PlannedFault {
        at: 39 * SECOND,
        fault: Fault::Pause { target: Target::Seat(seat), lasting: SECOND / 1_000 },
    };
    let faults = SeatSet::first(plan.nodes).iter().map(pause).collect();
    choose_mutant(Some("ephemeral-node-just-exits"));
    let survey = product::survey(&Plan { faults, calm_at: 40 * SECOND, rare: false, ..plan });
    // The rollout loses the cluster after about 10 s. Later steps lose the next cluster too, which must not count.
    let mut lines = survey.run.timeline.iter().skip_while(|line| !line.contains("advises Recover"));
    assert!(lines.nth(1).is_some_and(|line| line.contains(LOSS)), "{}", survey.run);
}

/// The first change that a restarted pod sees is the last transaction of a crashed client, which took effect 3 s late.
#[test]
fn i3_a_late_transaction_after_a_gap_is_no_missed_change() {
    let plan = Plan::from_toml(include_str!("plans/late-transaction-after-a-gap.toml")).unwrap();
    let survey = product::survey(&plan);
    assert_eq!(survey.violations, [], "{}", survey.run);
}

#[test]
#[ignore = "slow"]
fn i3_a_false_read_is_found() {
    find_the_bugs_of(3);
}

#[test]
#[ignore = "slow"]
fn i4_an_ignored_command_is_found() {
    find_the_bugs_of(4);
}

#[test]
#[ignore = "slow"]
fn i5_a_false_status_is_found() {
    find_the_bugs_of(5);
}

#[test]
#[ignore = "slow"]
fn i6_a_costly_stop_is_found() {
    find_the_bugs_of(6);
}

#[test]
#[ignore = "slow"]
fn i7_a_service_that_never_rests_is_found() {
    find_the_bugs_of(7);
}

#[test]
#[ignore = "slow"]
fn i8_a_moved_deadline_is_found() {
    find_the_bugs_of(8);
}

#[test]
#[ignore = "slow"]
fn i9_a_lost_wake_up_is_found() {
    find_the_bugs_of(9);
}

#[test]
fn each_seeded_bug_has_a_test() {
    let tested: BTreeSet<&str> = BUGS.iter().map(|bug| bug.0).collect();
    assert_eq!(tested, MUTANTS.iter().copied().collect());
}
