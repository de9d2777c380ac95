//! One test per invariant of the crate, over simulated clusters with all kinds of faults.

use std::sync::LazyLock;

use quorate_core::{Instant, MemberKind, Rng};
use quorate_election::{Config, LeaderHealth, TransferPolicy};
use quorate_testnet::{World as _, catch_violation};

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

/// All tests share the same runs.
static RUNS: LazyLock<Vec<Result<Coverage, String>>> =
    LazyLock::new(|| (0..120).map(run_with_faults).collect());

fn assert_never_broken(invariant: &str) {
    let mut violations = RUNS.iter().filter_map(|run| run.as_ref().err());
    assert_eq!(violations.find(|what| what.contains(&format!(" {invariant}: "))), None);
}

#[test]
fn e1_one_leader_per_term() {
    assert_never_broken("E1");
}

#[test]
fn e3_one_vote_per_term_also_across_crashes() {
    assert_never_broken("E3");
}

#[test]
fn e4_the_leader_has_every_committed_entry() {
    assert_never_broken("E4");
    assert_never_broken("R2");
}

#[test]
fn e5_terms_never_decrease_across_restarts() {
    assert_never_broken("E5");
}

#[test]
fn e6_a_leader_has_the_votes_of_a_quorum() {
    assert_never_broken("E6");
}

#[test]
fn e7_only_voters_lead() {
    assert_never_broken("E7");
}

#[test]
fn e8_a_leader_is_elected_soon_after_the_network_heals() {
    assert_never_broken("E8");
}

#[test]
fn e11_a_leader_that_hears_no_quorum_steps_down_within_an_election_timeout() {
    assert_never_broken("E11");
}

#[test]
fn the_runs_cover_elections_crashes_and_commits() {
    let runs: Vec<Coverage> = RUNS.iter().map(|run| run.clone().unwrap()).collect();
    let sum = |count: fn(&Coverage) -> u64| runs[..24].iter().map(count).sum::<u64>();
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
    for seed in 0..60 {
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
