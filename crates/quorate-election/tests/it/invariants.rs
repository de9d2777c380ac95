//! The invariants of the crate, over simulated clusters with all kinds of faults.

use quorate_core::{Instant, MemberKind, Rng};
use quorate_election::{Config, LeaderHealth, TransferPolicy};
use quorate_testnet::{World as _, catch_violation, seeds};

use crate::cluster::{Cluster, Coverage};
use crate::script::id;

/// Runs a cluster with the faults of `seed`. Returns its coverage, or the first violation.
pub(crate) fn run_with_faults(seed: u64) -> Result<Coverage, String> {
    let run = catch_violation(|| {
        let mut cluster = Cluster::random(seed);
        cluster.run(6_000);
        cluster.heal();
        cluster.run(6_000);
        assert!(cluster.leader().is_some(), "E8: no leader six seconds after the faults ended");
        cluster.coverage
    });
    run.map_err(|what| format!("seed {seed}: {what}"))
}

/// The cluster checks these invariants in every run, and a violation names its own.
#[test]
fn e1_e3_e4_e5_e6_e7_e8_e11_hold_under_random_faults() {
    for seed in seeds(120) {
        run_with_faults(seed).unwrap();
    }
}

#[test]
fn the_runs_cover_elections_crashes_and_commits() {
    let runs: Vec<Coverage> = (0..24).map(|seed| run_with_faults(seed).unwrap()).collect();
    let sum = |count: fn(&Coverage) -> u64| runs.iter().map(count).sum::<u64>();
    assert!(sum(|it| it.elections) > 100 && sum(|it| it.commits) > 500, "{runs:?}");
    assert!(sum(|it| it.crashes_before_durable) > 5 && sum(|it| it.quorum_lost) > 20, "{runs:?}");
}

#[test]
fn e9_leadership_moves_to_the_best_voter_by_one_transfer() {
    let own = LeaderHealth { priority: 100, unfit: false };
    let config = Config::lan();
    let mut rng = Rng::seeded(9);
    for _ in 0..200 {
        let mut preference = TransferPolicy::default();
        preference.begin(Instant::ZERO, &config);
        let mut handed = Vec::new();
        let mut better_since = None;
        for now in (0..60_000).step_by(75).map(Instant::from_millis) {
            let best = rng.chance(990_000).then(|| (id("b"), [50, 100, 200][rng.index(3)]));
            let best = best.map(|(id, _)| (id, if rng.chance(995_000) { 200 } else { 100 }));
            match &best {
                Some((_, priority)) if *priority > own.priority => {
                    better_since.get_or_insert(now);
                }
                _ => better_since = None,
            }
            if preference.choose_target(now, &config, own, best.as_slice()).is_some() {
                let since = better_since.expect("it is better");
                assert!(now >= since + config.stabilisation);
                handed.push(now);
                break;
            }
        }
        assert!(handed.len() <= 1);
    }
}

#[test]
fn e10_a_returning_node_does_not_depose_the_leader() {
    for seed in seeds(60) {
        let mut rng = Rng::stream(seed, "return");
        let count = 3 + 2 * rng.index(2);
        let config = |_| Config { priority: [50, 100, 200][rng.index(3)], ..Config::lan() };
        let members = (0..count).map(config).map(|config| (MemberKind::Voter, config));
        let mut cluster = Cluster::new(seed, members.collect(), 0);
        cluster.run(1_500);
        let before = cluster.leader().expect("a calm cluster has a leader");
        // A follower receives nothing, sends nothing, or both.
        for (receives, sends) in [(false, false), (false, true), (true, false)] {
            cluster.isolate((before.0 + 1 + rng.index(count - 1)) % count, receives, sends);
            cluster.run(2_000);
            assert_eq!(cluster.leader(), Some(before), "seed {seed}, isolated");
            cluster.heal();
            cluster.run(500);
            assert_eq!(cluster.leader(), Some(before), "seed {seed}, back");
        }
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    assert_eq!(run_with_faults(3), run_with_faults(3));
}
