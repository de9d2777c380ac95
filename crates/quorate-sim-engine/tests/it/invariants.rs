//! Property tests for the invariants of the engine.

use proptest::prelude::*;
use quorate_sim_engine::{
    Direction, Fault, PartitionShape, Plan, PlannedFault, PlannedOperation, Seat, SeatSet, Sim,
    Target,
};

use crate::test_worlds::{AskOne, Counters, MILLISECOND, SECOND, ping, short};

fn drawn(seed: u64) -> Plan<AskOne> {
    let mut plan = short().plan(seed);
    let ask = |n: u64| {
        let operation = AskOne { seat: Seat((n % u64::from(plan.nodes)) as u8) };
        PlannedOperation { at: n * 100 * MILLISECOND, operation }
    };
    plan.operations = (0..20).map(ask).collect();
    plan
}

#[test]
fn y1_the_hash_of_a_seed_is_the_same_in_every_build_and_process() {
    // Fixed hashes. Update them only for a change that is meant to change runs.
    let hashes: Vec<String> =
        (1..4).map(|seed| format!("{:032x}", ping(&drawn(seed)).0.hash)).collect();
    assert_eq!(
        hashes,
        [
            "b9d4146ef9b872312edde662577a3502",
            "40691249de4c547326bb71297161d688",
            "70e43d06b593981132ce13be09f378f8",
        ]
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn y1_equal_plans_make_equal_runs(seed in 0..u64::MAX / 2) {
        let plan = drawn(seed);
        let first = ping(&plan);
        let second = ping(&plan);
        prop_assert_eq!(&first.0, &second.0);
        prop_assert_eq!(first.1.heard, second.1.heard);
        prop_assert_ne!(first.0.hash, ping(&drawn(seed + 1)).0.hash);
    }

    #[test]
    fn y2_a_plan_read_back_makes_the_same_run(seed in 0..u64::MAX / 2) {
        let plan = drawn(seed);
        let again = Plan::from_toml(&plan.to_toml().unwrap()).unwrap();
        prop_assert_eq!(&plan, &again);
        prop_assert_eq!(ping(&plan).0.hash, ping(&again).0.hash);
    }

    #[test]
    fn y3_synced_writes_survive_every_crash(seed in 0..u64::MAX / 2) {
        let plan: Plan<()> = short().plan(seed);
        let (report, counters) = Sim::new(Counters::default(), &plan).run();
        prop_assert_eq!(report.violation, None);
        prop_assert!(counters.boots >= u64::from(plan.nodes));
    }

    #[test]
    fn y4_nothing_crosses_a_partition(seed in 0..u64::MAX / 2, left in 1..7_u8, way in 0..3_usize) {
        let mut plan = drawn(seed);
        plan.nodes = 3;
        plan.faults.clear();
        let left: SeatSet = (0..3).filter(|n| left >> n & 1 == 1).map(Seat).collect();
        let way = [Direction::Both, Direction::In, Direction::Out][way];
        let at = SECOND / 2;
        let lasting = SECOND;
        let shape = PartitionShape::Halves { left };
        let fault = Fault::Partition { shape, way, hold: false, lasting };
        plan.faults.push(PlannedFault { at, fault });
        let (_, pings) = ping(&plan);
        for (time, to, from, _) in pings.heard {
            let during = time > at && time < at + lasting;
            let enters = left.contains(to) && !left.contains(from);
            let leaves = !left.contains(to) && left.contains(from);
            let crosses = (enters && way != Direction::Out) || (leaves && way != Direction::In);
            prop_assert!(!(during && crosses), "{to} heard {from} at {time}");
        }
    }

    #[test]
    fn y5_clocks_never_go_back_and_wakes_are_never_early(seed in 0..u64::MAX / 2, drift in -50_000..50_000_i32) {
        let mut plan = drawn(seed);
        for n in 0..5 {
            let target = Target::Seat(Seat(n % plan.nodes));
            let at = u64::from(n) * 300 * MILLISECOND;
            plan.faults.push(PlannedFault { at, fault: Fault::Drift { target, millionths: drift } });
            let fault = Fault::Jump { target, by: u64::from(drift.unsigned_abs()) * 1_000 };
            plan.faults.push(PlannedFault { at, fault });
        }
        // The world checks that no wake is early.
        let (report, pings) = ping(&plan);
        prop_assert_eq!(report.violation, None);
        for seat in (0..plan.nodes).map(Seat) {
            let shown: Vec<_> = pings.clocks.iter().filter(|c| c.1 == seat).collect();
            prop_assert!(shown.windows(2).all(|pair| pair[0].2 <= pair[1].2));
        }
    }
}
