//! The invariants, under faults.

use std::ops::Range;
use std::time::Duration;

use quorate_core::{Instant, Rng};
use quorate_failover::{ChangeKind, FailoverPolicy, FailoverRole, Input};
use quorate_testnet::{World as _, catch_violation};

use crate::world::{LATENCY, World};

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// When the faults end, and when the simulation ends.
const FAULTS: Instant = Instant::from_millis(90_000);
const END: Instant = Instant::from_millis(240_000);

/// The role returns home sooner than by default, so that a simulation sees it several times.
fn policy(is_automatic: bool) -> FailoverPolicy {
    FailoverPolicy {
        auto_failover_enabled: is_automatic,
        recovery_wait_time: seconds(8),
        ..FailoverPolicy::default()
    }
}

/// Runs three candidates and a standby through crashes, stops, cuts, outages, slow and lost answers, and
/// orders.
pub(crate) fn run_with_faults(seed: u64) {
    let mut rng = Rng::stream(seed, "faults");
    let is_automatic = !rng.chance(200_000);
    let home = if rng.chance(800_000) { FailoverRole::Primary } else { FailoverRole::Secondary };
    let roles = [home, FailoverRole::Secondary, FailoverRole::Secondary, FailoverRole::Standby];
    let mut world = World::new(seed, policy(is_automatic), &roles);
    if rng.chance(300_000) {
        world.nodes[0].latency = Duration::from_millis(700);
    }
    while world.net.now < FAULTS {
        world.run_for(rng.duration(Duration::from_millis(20), seconds(4)));
        inject(&mut world, &mut rng);
    }
    heal(&mut world);
    world.run_for(END.since(world.net.now));
    check_after_faults(&world);
}

fn inject(world: &mut World, rng: &mut Rng) {
    let node = rng.index(world.nodes.len());
    let time = rng.duration(Duration::ZERO, seconds(5));
    match rng.below(15) {
        0 | 1 => {
            world.crash(node);
            world.start_in(node, time);
        }
        2 | 3 => world.stop(node, time),
        4 | 5 => world.nodes[node].cut_until = world.net.now + time,
        6 => {
            world.outage_until = world.net.now + time / 2;
            world.service.pace = 0.92 + rng.below(170) as f64 / 1_000.0;
        }
        7 => {
            world.nodes[node].latency = Duration::from_millis([3, 30, 300, 2_000][rng.index(4)]);
            world.losses = [0, 0, 50_000, 300_000][rng.index(4)];
        }
        8 => world.input(node, Input::Healthy(false)),
        9 => world.input(node, Input::Healthy(true)),
        10 => world.finishing = [Duration::from_millis(200), seconds(20)][rng.index(2)],
        11 => world.restart_in(node, time),
        12 => {
            let record = &mut world.service.record;
            if record.paused {
                record.resume();
            } else {
                record.pause();
            }
            world.service.version += 1;
            world.service.changes += 1;
        }
        _ => {
            let kinds = [ChangeKind::Switchover, ChangeKind::Failover, ChangeKind::Failback];
            order(world, node, kinds[rng.index(3)]);
        }
    }
}

fn order(world: &mut World, to: usize, kind: ChangeKind) {
    let version = world.service.version;
    world.service.record.order(version, format!("n{to}").try_into().unwrap(), kind, "test");
    world.service.version += 1;
    world.service.changes += 1;
}

fn heal(world: &mut World) {
    world.losses = 0;
    world.outage_until = world.net.now;
    world.finishing = Duration::from_millis(200);
    for node in 0..world.nodes.len() {
        world.nodes[node].cut_until = world.net.now;
        world.nodes[node].latency = LATENCY;
        world.start_in(node, Duration::ZERO);
        world.input(node, Input::Healthy(true));
    }
}

/// P5: some time after the faults a program acts, and the role rests.
fn check_after_faults(world: &World) {
    let record = &world.service.record;
    let is_automatic = !record.paused && !world.service.is_manual;
    // Otherwise the last primary acts again, because all nodes run.
    let is_expected = is_automatic || !record.changes.is_empty();
    assert!(!is_expected || world.acting().is_some(), "P5: no program acts after the faults");
    assert!(record.order.is_none(), "P5: an order never ends");
    let late = world.begins.iter().filter(|(at, ..)| *at > FAULTS + seconds(60)).count();
    assert!(late == 0, "P5: the role moved {late} times long after the faults");
}

/// Leader changes of the lock service, as long as the settings allow, and nothing else.
pub(crate) fn run_with_leader_changes(seed: u64) {
    let mut rng = Rng::stream(seed, "leaders");
    let policy = policy(true);
    let longest = policy.tolerated_silence() * 4 / 5;
    let mut world = World::new(seed, policy, &[FailoverRole::Primary, FailoverRole::Secondary]);
    world.outage_losses = 1_000_000;
    world.run_for(seconds(5));
    while world.net.now < Instant::from_millis(60_000) {
        world.outage_until = world.net.now + rng.duration(longest / 2, longest);
        world.run_for(
            world.outage_until.since(world.net.now) + rng.duration(seconds(1), seconds(2)),
        );
    }
    assert_eq!((world.begins.len(), world.losts), (1, 0), "P6: primaries, and stopped programs");
}

/// The program at the home crashes soon after each start as primary, and returns, for two hours.
pub(crate) fn run_with_broken_home(seed: u64) {
    let policy = FailoverPolicy::default();
    let mut world = World::new(seed, policy, &[FailoverRole::Primary, FailoverRole::Secondary]);
    while world.net.now < Instant::from_millis(7_200_000) {
        world.run_for(seconds(10));
        if world.acting() == Some(0) {
            world.crash(0);
            world.start_in(0, seconds(5));
        }
    }
    // In each hour three automatic moves, and the replacement of the home after the last return.
    let moves = world.begins.len();
    assert!(moves <= 10, "P5: the role moved {moves} times in two hours");
}

/// A program that does not finish its work when another node shall be primary.
pub(crate) fn run_with_stuck_program(seed: u64) {
    let policy = policy(true);
    let mut world = World::new(seed, policy, &[FailoverRole::Primary, FailoverRole::Secondary]);
    world.finishing = seconds(100_000);
    world.run_for(seconds(5));
    order(&mut world, 1, ChangeKind::Switchover);
    world.run_for(seconds(13));
    assert_eq!(world.acting(), Some(1), "P5: the primary");
}

fn check(all: Range<u64>, run: fn(u64)) {
    for seed in quorate_testnet::seeds(all.end - all.start).map(|offset| all.start + offset) {
        assert_eq!(catch_violation(|| run(seed)), Ok(()), "seed {seed}");
    }
}

#[test]
fn p1_no_two_programs_act_under_faults() {
    check(0..80, run_with_faults);
}

#[test]
fn p2_epochs_rise_under_faults() {
    check(80..120, run_with_faults);
}

#[test]
fn p5_a_broken_home_does_not_move_the_role_without_end() {
    check(0..2, run_with_broken_home);
}

#[test]
fn p5_a_program_that_does_not_finish_is_stopped() {
    check(0..2, run_with_stuck_program);
}

#[test]
fn p6_a_leader_change_moves_nothing() {
    check(0..10, run_with_leader_changes);
}
