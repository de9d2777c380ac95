//! One test for each kind of fault: its effect on simple programs.

use std::collections::BTreeSet;

use quorate_core::Instant;
use quorate_sim_engine::{
    CrashPoint, Direction, DiskLoss, Fault, FaultKind, Latency, PartitionShape, Plan, PlannedFault,
    PlannedOperation, Seat, SeatSet, Sim, Target, TraceKind,
};

use crate::test_worlds::{AskOne, Counters, DATAGRAM, MILLISECOND, Pings, SECOND, ping};

const SOME: Target = Target::Seat(Seat(1));

/// Runs three nodes for two seconds with these faults.
pub(crate) fn plan<O>(faults: impl IntoIterator<Item = (u64, Fault)>) -> Plan<O> {
    Plan {
        seed: 11,
        dice: 0,
        variant: 0,
        rare: false,
        nodes: 3,
        calm_at: 2 * SECOND,
        calm_lasting: SECOND,
        latency: Latency::Exponential { low: MILLISECOND / 10, mean: MILLISECOND },
        disk: Latency::Exponential { low: MILLISECOND / 10, mean: MILLISECOND },
        faults: faults.into_iter().map(|(at, fault)| PlannedFault { at, fault }).collect(),
        operations: Vec::new(),
    }
}

#[test]
fn without_faults_messages_arrive_once_and_in_order() {
    let (report, pings) = ping(&plan([]));
    assert!(report.events > 2_000, "{}", report.events);
    for (target, sender) in [(0, 1), (1, 2), (2, 0)] {
        let of = |(_, to, from, number): &(u64, Seat, Seat, u64)| {
            let ordered = number % 2 == 0 && *number < DATAGRAM;
            (to.0 == target && from.0 == sender && ordered).then_some(*number)
        };
        let numbers: Vec<u64> = pings.heard.iter().filter_map(of).collect();
        assert!(numbers.windows(2).all(|pair| pair[0] + 2 == pair[1]), "{numbers:?}");
        assert!(numbers.len() > 100);
    }
}

#[test]
fn the_calm_phase_fails_once_nothing_has_advanced_for_its_time_limit() {
    for (stalls_at, fails_at) in [(0, 3), (7, 8)] {
        let pings = Pings { stalls_at: Some(stalls_at * SECOND), ..Pings::default() };
        let (report, _) = Sim::new(pings, &plan([])).run();
        assert_eq!(report.violation.unwrap().invariant, "E8");
        assert_eq!(report.nanos.div_ceil(SECOND / 10), fails_at * 10);
    }
}

#[test]
fn a_pause_delays_messages_without_losing_them() {
    let pause = Fault::Pause { target: SOME, lasting: SECOND / 2 };
    let (report, pings) = ping(&plan([(SECOND / 2, pause)]));
    assert_eq!(report.tally.faults.of(FaultKind::Pause), 1);
    let at_target: Vec<_> = pings.heard.iter().filter(|heard| heard.1 == Seat(1)).collect();
    let during = |time: u64| time > SECOND / 2 && time < SECOND;
    assert!(!at_target.iter().any(|heard| during(heard.0)));
    let at_end = at_target.iter().filter(|heard| heard.0 == SECOND).count();
    assert!(at_end > 50, "the backlog is delivered at once: {at_end}");
    let from_0: Vec<u64> =
        at_target.iter().filter(|h| h.2 == Seat(0) && h.3 % 2 == 0).map(|h| h.3).collect();
    assert!(from_0.windows(2).all(|pair| pair[0] + 2 == pair[1]), "{from_0:?}");
}

#[test]
fn a_crash_breaks_the_streams_until_the_restart() {
    let crash = Fault::Crash { target: SOME, disk: DiskLoss::All, down: SECOND / 2 };
    let (report, pings) = ping(&plan([(SECOND / 2, crash)]));
    assert_eq!(pings.crashed, [(SECOND / 2, Seat(1))]);
    assert_eq!(report.tally.faults.of(FaultKind::Restart), 1);
    let during = pings.heard.iter().filter(|heard| heard.0 > SECOND / 2 && heard.0 < SECOND);
    assert!(during.clone().all(|heard| heard.1 != Seat(1)));
    // The other nodes go on, and the crashed node is heard again after its restart.
    assert!(during.filter(|heard| heard.2 == Seat(2)).count() > 10);
    assert!(pings.heard.iter().any(|heard| heard.0 > SECOND && heard.2 == Seat(1)));
}

#[test]
fn a_target_is_resolved_when_the_fault_begins() {
    let faults = [
        (SECOND / 2, Fault::Crash { target: Target::Leader, disk: DiskLoss::Nothing, down: 1 }),
        (SECOND, Fault::Crash { target: Target::Follower, disk: DiskLoss::Nothing, down: 1 }),
    ];
    let (_, pings) = ping(&plan(faults));
    assert_eq!(pings.crashed[0].1, Seat(0), "the first pinger says that it leads");
    assert_ne!(pings.crashed[1].1, Seat(0));
}

#[test]
fn partitioned_clients_get_no_answers() {
    let cut = PartitionShape::Clients { cut: SeatSet::only(Seat(2)) };
    let fault = Fault::Partition { shape: cut, way: Direction::Both, hold: false, lasting: SECOND };
    let mut plan = plan([(SECOND / 2, fault)]);
    let ask = |at, seat| PlannedOperation { at, operation: AskOne { seat: Seat(seat) } };
    plan.operations = vec![ask(MILLISECOND, 2), ask(SECOND, 1), ask(SECOND, 2)];
    let (_, pings) = ping(&plan);
    assert_eq!(pings.answers, [(0, 1), (1, 11)]);
}

#[test]
fn rolling_crashes_reach_every_node_one_after_the_other() {
    let fault = Fault::CrashAll { gap: 100 * MILLISECOND, disk: DiskLoss::Some, down: 50 };
    let (_, pings) = ping(&plan([(SECOND, fault)]));
    let expected = [0, 1, 2].map(|seat| (SECOND + seat * 100 * MILLISECOND, Seat(seat as u8)));
    assert_eq!(pings.crashed, expected);
}

#[test]
fn held_messages_arrive_when_the_partition_ends() {
    let shape = PartitionShape::One { target: SOME };
    let lasting = 400 * MILLISECOND;
    let fault = |hold| Fault::Partition { shape, way: Direction::Both, hold, lasting };
    let late = |hold| {
        let (_, pings) = ping(&plan([(SECOND / 2, fault(hold))]));
        let end = SECOND / 2 + lasting;
        pings.heard.iter().filter(|h| h.1 == Seat(1) && h.0 > end && h.0 < end + 6_000_000).count()
    };
    assert!(late(true) > 40 && late(false) < 20, "{} {}", late(true), late(false));
}

#[test]
fn a_process_can_crash_at_every_stage_of_disk_work() {
    let points = [
        (CrashPoint::Effects { count: 0 }, "crash between effects"),
        (CrashPoint::Write, "crash after a write"),
        (CrashPoint::Sync, "crash after a sync"),
        (CrashPoint::Persisted { effects: 0 }, "crash between effects"),
        (CrashPoint::DiskChanges { count: 0 }, "crash during disk work"),
    ];
    for (point, mark) in points {
        for disk in [DiskLoss::Nothing, DiskLoss::All, DiskLoss::Some, DiskLoss::Torn] {
            let crash = Fault::CrashAtPoint { target: SOME, point, disk, down: 1_000 };
            let plan: Plan<()> = plan((1..20).map(|n| (n * 50 * MILLISECOND, crash.clone())));
            let (report, counters) = Sim::new(Counters::default(), &plan).run();
            assert_eq!(report.violation, None);
            assert_eq!(counters.boots, 3 + 19);
            assert_eq!(report.tally.marks[mark], 19);
        }
    }
}

#[test]
fn a_failed_fsync_stops_the_process() {
    let sync = Fault::SyncFails { target: SOME };
    let (report, counters) = Sim::new(Counters::default(), &plan([(SECOND / 2, sync)])).run();
    assert_eq!((report.violation, counters.boots), (None, 4));
    assert_eq!(report.tally.marks["a process stopped itself"], 1);
}

#[test]
fn a_process_restarts_once_its_full_disk_has_room() {
    let full = Fault::Full { target: SOME, room: 0, lasting: SECOND };
    let crash = Fault::Crash { target: SOME, disk: DiskLoss::Nothing, down: 1 };
    let plan = plan([(10, full), (20, crash)]);
    let (report, counters) = Sim::new(Counters::default(), &plan).run();
    assert_eq!((report.violation, counters.boots), (None, 4));
    assert!(report.tally.faults.of(FaultKind::Restart) > 1, "it was tried in vain before");
}

#[test]
fn clock_drift_and_jumps_change_the_local_time() {
    let faults = [
        (SECOND, Fault::Drift { target: SOME, millionths: 50_000 }),
        (SECOND, Fault::Jump { target: Target::Seat(Seat(2)), by: 7 * SECOND }),
    ];
    let (_, pings) = ping(&plan(faults));
    let shown = |seat, from: u64, to: u64| {
        let of: Vec<_> =
            pings.clocks.iter().filter(|c| c.1 == Seat(seat) && c.0 > from && c.0 < to).collect();
        let first = of[0];
        let last = of[of.len() - 1];
        let passed = last.2.since(first.2).as_nanos() as u64;
        (passed * 1_000_000 / (last.0 - first.0)).abs_diff(1_000_000)
    };
    assert_eq!(shown(0, 0, 2 * SECOND), 0);
    assert!(shown(1, SECOND, 2 * SECOND).abs_diff(50_000) <= 1);
    let at = |time| pings.clocks.iter().rfind(|c| c.1 == Seat(2) && c.0 < time);
    let before = at(SECOND).unwrap();
    let after = at(2 * SECOND).unwrap();
    assert_eq!(after.2.since(before.2).as_nanos() as u64 - (after.0 - before.0), 7 * SECOND);
    assert!(pings.clocks[0].2 > Instant::ZERO);
}

#[test]
fn a_clock_jump_triggers_due_wakes_earlier() {
    let leap = |by| Fault::Jump { target: SOME, by };
    // Wakes are 5 to 15 ms apart, so each jump of 2 ms lies between two wakes.
    let at = |n: u64| SECOND + n * 3 * MILLISECOND;
    let (_, pings) = ping(&plan((0..100).map(|n| (at(n), leap(2 * MILLISECOND)))));
    assert!(!pings.late.is_empty(), "some leaps pass the moment itself");
    let leaps: BTreeSet<u64> = (0..100).map(at).collect();
    assert!(pings.late.iter().all(|late| leaps.contains(late)), "{:?}", pings.late);
}

#[test]
fn lost_and_duplicated_messages_are_counted() {
    let all = SeatSet::first(3);
    let loss = Fault::Loss { from: all, to: all, chance: 1_000_000, lasting: SECOND / 2 };
    let copies = Fault::Copies { chance: 500_000, by: SECOND / 2, lasting: SECOND / 2 };
    let (report, pings) = ping(&plan([(SECOND / 2, loss), (SECOND + SECOND / 4, copies)]));
    let quiet = SECOND / 2 + 20 * MILLISECOND..SECOND;
    assert!(!pings.heard.iter().any(|heard| quiet.contains(&heard.0)));
    let lost = report.tally.faults.of(FaultKind::Loss);
    let doubled = report.tally.faults.of(FaultKind::Copies);
    assert!(lost > 100 && doubled > 100, "{lost} {doubled}");
    let mut seen: Vec<_> = pings.heard.iter().map(|heard| (heard.1, heard.2, heard.3)).collect();
    let all = seen.len();
    seen.sort_unstable();
    seen.dedup();
    assert!(all - seen.len() > 100);
}

#[test]
fn y6_a_trace_tells_what_happened_and_changes_nothing() {
    let crash = Fault::Crash { target: SOME, disk: DiskLoss::All, down: SECOND / 2 };
    let plan = plan([(SECOND / 2, crash)]);
    let (plain, _) = Sim::new(Pings::default(), &plan).run();
    let (traced, _) = Sim::new(Pings::default(), &plan).with_trace().run();
    assert_eq!((plain.hash, plain.trace.len()), (traced.hash, 0));
    let has = |wanted: &TraceKind| traced.trace.iter().any(|event| event.what == *wanted);
    let seat = Seat(1);
    let life = 1;
    let disk = DiskLoss::All;
    assert!(has(&TraceKind::Crashed { seat, life, disk, down: Some(SECOND / 2) }));
    assert!(has(&TraceKind::Started { seat, life: 2 }));
    // Every message that arrives was sent before.
    let mut sent = BTreeSet::new();
    for event in &traced.trace {
        match &event.what {
            TraceKind::Sent { number, .. } => assert!(sent.insert(*number)),
            TraceKind::Arrived { number, sent: left, .. } => {
                assert!(sent.contains(number) && *left < event.at);
            }
            _ => {}
        }
    }
    let (tail, _) = Sim::new(Pings::default(), &plan).with_tail(7).run();
    assert_eq!(tail.trace, traced.trace[traced.trace.len() - 7..]);
}

#[test]
fn the_core_of_the_calm_phase_is_a_majority() {
    let shape = PartitionShape::Ring;
    let faults = [(
        SECOND,
        Fault::Partition { shape, way: Direction::Both, hold: false, lasting: 60 * SECOND },
    )];
    let (_, pings) = ping(&plan(faults));
    let core = pings.core.unwrap();
    assert_eq!(core.len(), 2);
}

#[test]
fn unreadable_plans_are_rejected_with_a_clear_message() {
    let check = |text: &str, expected: &str| {
        let error = Plan::<AskOne>::from_toml(text).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    };
    let text = plan::<AskOne>([]).to_toml().unwrap();
    check(&text.replace("nodes = 3", "nodes = 65"), "`nodes` is 65; choose 1 to 64");
    check(&text.replace("seed = 11", "sead = 11"), "unknown field `sead`");
    check(
        &format!("{text}\n[[faults]]\nat = 1\nfault = \"P3\"\ntarget = \"n77\"\nlasting = 1\n"),
        "`n77` is not a node",
    );
    let mut large = plan::<AskOne>([]);
    large.seed = u64::MAX;
    assert_eq!(Plan::<AskOne>::from_toml(&large.to_toml().unwrap()).unwrap().seed, u64::MAX);
}
