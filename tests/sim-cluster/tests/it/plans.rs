//! Regression tests: small plans in `tests/plans`, each of which once showed a bug.
//!
//! `quorate-tests` checks that all of them pass, so that plain `cargo test` includes that.
//!
//! A plan with the name of a seeded bug was minimised from a failing run by `cargo xtask sim
//! --mutants --minimise --plans tests/sim-cluster/tests/plans`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use quorate_sim_cluster::{KvOperation, MUTANTS, Profile, run_plan, trace_plan};
use quorate_sim_engine::Plan;

/// The plans by file name.
fn plans() -> Vec<(String, Plan<KvOperation>)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/plans");
    let mut files: Vec<PathBuf> = fs::read_dir(folder)
        .expect("the folder is there")
        .map(|entry| entry.expect("an entry").path())
        .filter(|file| file.extension().is_some_and(|extension| extension == "toml"))
        .collect();
    files.sort();
    let read = |file: &PathBuf| {
        let text = fs::read_to_string(file).expect("the file can be read");
        let plan = Plan::from_toml(&text).unwrap_or_else(|error| panic!("{file:?}: {error}"));
        (file.file_stem().unwrap_or_default().to_string_lossy().into_owned(), plan)
    };
    files.iter().map(read).collect()
}

#[test]
fn recording_a_trace_does_not_change_the_run() {
    for (name, plan) in plans().into_iter().take(5) {
        let (traced, trace) = trace_plan(&plan, &Profile::short());
        assert_eq!(traced.hash, run_plan(&plan, &Profile::short()).hash, "{name}");
        assert!(!trace.is_empty() && trace.is_sorted_by_key(|event| event.at));
    }
}

/// The plan may need other random numbers, because changes of the engine change its draws.
#[test]
#[ignore = "slow"]
fn every_seeded_bug_is_found_by_its_plan() {
    const DICE: u64 = 500;
    let plans: BTreeMap<String, Plan<KvOperation>> = plans().into_iter().collect();
    let shows = |name: &str| {
        let Some(plan) = plans.get(name) else { return false };
        quorate_core::choose_mutant(Some(name));
        let mut dice = (0..DICE).map(|dice| if dice == 0 { plan.dice } else { dice });
        let shows = dice.any(|dice| {
            let plan = Plan { dice, ..plan.clone() };
            run_plan(&plan, &Profile::short()).failure.is_some()
        });
        quorate_core::choose_mutant(None);
        shows
    };
    let names = MUTANTS.iter().map(|mutant| mutant.name);
    let hidden: Vec<&str> = names.filter(|name| !shows(name)).collect();
    assert!(
        hidden.is_empty(),
        "find new plans for these with `cargo xtask sim --mutant`: {hidden:?}"
    );
}
