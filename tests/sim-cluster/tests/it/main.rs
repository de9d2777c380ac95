//! Runs complete quorate nodes in the simulator.

mod damage;
mod plans;
mod rollback_check;
mod scenarios;
mod stalls;
mod witness;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_sim_cluster::{
    KvOperation, MUTANTS, Outcome, Profile, Summary, run_parallel, run_plan, run_seed, run_seeds,
};
use quorate_sim_engine::{FaultKind, Plan};

fn tell(outcome: &Outcome) -> bool {
    if let Some(failure) = &outcome.failure {
        let tail = failure.tail.join("\n");
        panic!("seed {}: {}: {}\n{tail}", failure.seed, failure.invariant, failure.message);
    }
    true
}

fn seeds(profile: &Profile, range: std::ops::Range<u64>) -> Summary {
    let mut range = range;
    run_seeds(profile, || range.next(), tell)
}

/// In this run, a slow cluster often changes its leader, so the writes that clients submit again are rolled back again.
#[test]
fn resubmitted_writes_do_not_multiply() {
    let profile = Profile { events_max: 600_000, ..Profile::long() };
    assert!(tell(&run_seed(1_799_150_085_664_277, &profile)));
}

/// In this run, the leader's only follower lacks 2,600 entries when the faults end, and copies 90 of them per second.
#[test]
fn a_follower_with_tiny_batches_has_time_to_catch_up() {
    assert!(tell(&run_seed(1_799_157_536_219_087, &Profile::long())));
}

#[test]
fn invariants_hold_without_faults() {
    let summary = seeds(&Profile::fair(), 0..20);
    assert_eq!((summary.seeds, summary.undecided), (20, 0));
}

#[test]
#[ignore = "slow"]
fn invariants_hold_under_every_kind_of_fault() {
    let summary = seeds(&Profile::mixed(), 0..192);
    for kind in FaultKind::supported() {
        assert!(summary.tally.faults.of(kind) > 0, "{} never struck", kind.id());
    }
    for invariant in Summary::invariants() {
        assert!(summary.checked[invariant] > 0, "{invariant} was never checked");
    }
    let (met, all) = summary.pairs();
    assert!(met * 100 >= all * 95, "{met} of {all} pairs of a fault and an operation met");
    for mark in Summary::marks() {
        assert!(summary.tally.marks.contains_key(mark), "never reached: {mark}");
    }
}

#[test]
#[ignore = "slow"]
fn invariants_hold_with_one_and_two_nodes() {
    let mut profile = Profile::short();
    profile.swarm.nodes = (1, 2);
    assert_eq!(seeds(&profile, 0..60).seeds, 60);
}

#[test]
#[ignore = "slow"]
fn bootstrap_creates_one_cluster_under_faults() {
    let summary = seeds(&Profile::bootstrap(), 0..150);
    assert!(summary.checked["E12"] > 150, "births must happen: {:?}", summary.checked);
}

#[test]
fn equal_seeds_and_saved_plans_repeat_the_run() {
    let profile = Profile::short();
    for seed in [3, 1_000_003] {
        let first = run_seed(seed, &profile);
        assert_eq!(first, run_seed(seed, &profile));
        let text = profile.plan(seed).to_toml().unwrap();
        let plan: Plan<KvOperation> = Plan::from_toml(&text).unwrap();
        assert_eq!(plan, profile.plan(seed));
        assert_eq!(first.hash, run_plan(&plan, &profile).hash);
    }
}

#[test]
fn parallel_runs_equal_sequential_runs() {
    let profile = Profile::short();
    let next = AtomicU64::new(40);
    let sum = AtomicU64::new(0);
    let hash = |outcome: &Outcome| outcome.hash as u64;
    let parallel = run_parallel(
        &profile,
        3,
        || {},
        || Some(next.fetch_add(1, Ordering::Relaxed)).filter(|seed| *seed < 50),
        |outcome| {
            sum.fetch_add(hash(outcome), Ordering::Relaxed);
            true
        },
    );
    let alone: u64 =
        (40..50).fold(0, |sum, seed| sum.wrapping_add(hash(&run_seed(seed, &profile))));
    assert_eq!((parallel.seeds, sum.into_inner()), (10, alone));
}

#[test]
fn the_list_of_seeded_bugs_matches_the_code() {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut found = BTreeSet::new();
    for member in fs::read_dir(tests.join("../crates")).unwrap() {
        let member = member.unwrap().path();
        let mut bugs = seeded_bugs(&member.join("src"));
        // Seeded bugs that a crate's own tests must find are listed in those tests. `MUTANTS` lists
        // the bugs that need the whole node. Services under faults, or the model checker, find the others.
        let hunted = hunted_by_its_own_tests(&member)
            + &hunted_by_its_own_tests(&tests.join("services"))
            + &hunted_by_its_own_tests(&tests.join("sim-models"))
            + &fs::read_to_string(tests.join("sim-deployment/tests/it.rs")).unwrap();
        bugs.retain(|name| !hunted.contains(&format!("\"{name}\"")) || is_listed(name));
        found.append(&mut bugs);
    }
    let listed: BTreeSet<String> = MUTANTS.iter().map(|mutant| mutant.name.to_owned()).collect();
    assert_eq!(listed.len(), MUTANTS.len(), "a name is listed twice");
    assert_eq!(found, listed);
}

fn is_listed(name: &str) -> bool {
    MUTANTS.iter().any(|mutant| mutant.name == name)
}

/// The text of those tests of a crate that activate seeded bugs.
fn hunted_by_its_own_tests(member: &Path) -> String {
    let texts = sources(&member.join("tests/it")).into_iter();
    texts.filter(|text| text.contains("choose_mutant") || text.contains("assert_found(")).collect()
}

/// The names of all seeded bugs below `folder`.
fn seeded_bugs(folder: &Path) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for text in sources(folder) {
        let calls = text.split("mutant!(\"").skip(1);
        names.extend(calls.filter_map(|rest| rest.split('"').next()).map(str::to_owned));
    }
    names
}

/// The text of each Rust file below `folder`.
fn sources(folder: &Path) -> Vec<String> {
    let mut texts = Vec::new();
    let Ok(entries) = fs::read_dir(folder) else { return texts };
    for entry in entries {
        let path = entry.expect("the folder can be read").path();
        if path.is_dir() {
            texts.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            texts.push(fs::read_to_string(&path).expect("the file can be read"));
        }
    }
    texts
}
