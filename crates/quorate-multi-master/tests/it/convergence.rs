//! Runs with random faults: all masters converge and lose nothing.

use std::panic::catch_unwind;

use quorate_core::{Rng, choose_mutant, mutant_reached};
use quorate_testnet::seeds;

use crate::cluster::{Cluster, Faults};

/// Runs two to five masters with faults of `seed`, ends the faults, and checks the masters.
fn run(seed: u64, faults: impl FnOnce(&mut Rng) -> Faults) -> Cluster {
    let mut rng = Rng::stream(seed, "faults");
    let nodes = 2 + rng.index(4);
    let faults = faults(&mut rng);
    let mut cluster = Cluster::new(seed, nodes, faults);
    cluster.run(3_000);
    cluster.settle();
    cluster.check();
    cluster
}

/// Old copies of disks return all the time, while clocks are wrong by hours.
const fn old_copies(rng: &mut Rng) -> Faults {
    let cut = rng.below(20_000) as u32;
    let wipe = rng.below(3_000) as u32;
    let drop = 0;
    Faults { cut, crash: 1_000, wipe, restore: 15_000, drop, damage: 0, clocks: true }
}

#[test]
fn g2_a_master_has_what_it_claims_to_have_although_messages_are_lost() {
    let faults = Faults { cut: 10_000, drop: 20_000, ..Faults::default() };
    for seed in seeds(100) {
        println!("seed {seed}");
        run(seed, |_| faults);
    }
}

#[test]
fn g3_all_masters_are_equal_after_the_last_fault() {
    let mut confirmed = 0;
    let mut conflicts = 0;
    let runs = seeds(300).count();
    for seed in seeds(300) {
        println!("seed {seed}");
        let cluster = run(seed, Faults::mixed);
        confirmed += cluster.confirmed.len();
        conflicts += cluster.conflicts.len();
    }
    println!("{confirmed} confirmed writes, {conflicts} conflicts");
    assert!(
        confirmed * 300 > runs * 20_000 && conflicts * 300 > runs * 1_000,
        "the runs do too little"
    );
}

#[test]
fn g4_a_confirmed_write_survives_crashes_and_lost_disks() {
    let faults = Faults { cut: 5_000, crash: 8_000, wipe: 6_000, ..Faults::default() };
    for seed in seeds(100) {
        println!("seed {seed}");
        run(seed, |_| faults);
    }
}

#[test]
fn g4_a_damaged_journal_loses_no_readable_write() {
    let faults =
        Faults { cut: 10_000, crash: 2_000, drop: 5_000, damage: 4_000, ..Faults::default() };
    for seed in seeds(100) {
        println!("seed {seed}");
        run(seed, |_| faults);
    }
}

/// Until the other clocks catch up with the fast one, writes share a rank and differ only in their stamps.
#[test]
fn g5_later_writes_win_after_a_clock_was_less_than_a_minute_ahead() {
    const SKEW: u64 = 55_000_000;
    let faults = Faults { cut: 2_000, crash: 4_000, wipe: 2_000, ..Faults::default() };
    for seed in seeds(60) {
        println!("seed {seed}");
        let mut cluster = Cluster::new(seed, 2 + seed as usize % 2, faults);
        cluster.flush();
        cluster.nodes[0].wall_offset += SKEW;
        cluster.run(100);
        cluster.nodes[0].wall_offset -= SKEW;
        cluster.run(3_000);
        cluster.settle();
        cluster.check();
    }
}

#[test]
#[ignore = "slow"]
fn g6_a_forgotten_deletion_holds_against_old_copies_of_disks() {
    let mut replaced = 0;
    for seed in 0..300 {
        println!("seed {seed}");
        replaced += run(seed, old_copies).copies_replaced;
    }
    println!("{replaced} old copies replaced");
    assert!(replaced > 20, "only {replaced} masters held an old copy");
}

/// The seeded bugs, by the rule that they break.
const MUTANTS: [&str; 6] = [
    "merged-gap-raises-seen",
    "merged-leftovers-accepted",
    "merged-first-part-is-complete",
    "merged-level-not-awaited",
    "merged-absent-master-ignored",
    "merged-forgotten-number-dropped",
];

#[test]
#[ignore = "slow"]
fn every_seeded_bug_is_found() {
    let mut missed = Vec::new();
    for name in MUTANTS {
        choose_mutant(Some(name));
        let fails = |seed: &u64| {
            let faults = if seed.is_multiple_of(2) { Faults::mixed } else { old_copies };
            catch_unwind(|| run(*seed, faults)).is_err()
        };
        let found = (0..2_000).find(fails);
        println!("{name}: seed {found:?}, reached {} times", mutant_reached());
        if found.is_none() {
            missed.push(name);
        }
    }
    choose_mutant(None);
    assert!(missed.is_empty(), "not found: {missed:?}");
}

#[test]
fn g3_a_key_that_is_written_and_deleted_during_a_long_pull_stays_deleted() {
    use quorate_multi_master::{ConsistencyLevel::Eventual, Write};
    const TICK: u64 = 100_000_000;
    let set = |name: &str| Write::Set { name: name.into(), value: vec![0; 1_000].into() };
    let mut cluster = Cluster::new(1, 3, Faults::default());
    cluster.settle();
    cluster.write(0, set("first"), Eventual);
    cluster.settle();
    cluster.crash(2);
    for n in 0..50 {
        cluster.write(1, set(&format!("missed{n}")), Eventual);
    }
    cluster.flush();
    cluster.start(2);
    for tick in 0..150 {
        if tick == 20 {
            cluster.write(1, set("cart"), Eventual);
        } else if tick == 25 {
            cluster.write(0, Write::Delete { name: "cart".into() }, Eventual);
        }
        cluster.tick(TICK);
    }
    cluster.settle();
    cluster.check();
}
