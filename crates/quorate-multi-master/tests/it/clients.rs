//! The answers of one or two masters to their clients.

use bytes::Bytes;
use quorate_core::{choose_mutant, mutant_reached};
use quorate_multi_master::{
    ConsistencyLevel, Input, Key, NAME_BYTES_MAX, Store, VALUE_BYTES_MAX, Value, Write, WriteError,
};

use crate::cluster::{Cluster, Faults};

const EVENTUAL: ConsistencyLevel = ConsistencyLevel::Eventual;

fn set(name: &str, value: &str) -> Write {
    Write::Set { name: name.into(), value: Bytes::copy_from_slice(value.as_bytes()) }
}

fn cluster(nodes: usize) -> Cluster {
    let mut cluster = Cluster::new(1, nodes, Faults::default());
    cluster.flush();
    cluster
}

fn store(cluster: &Cluster, node: usize) -> &Store {
    cluster.nodes[node].machine.as_ref().unwrap().store()
}

/// The answer to a write; `None` if it waits for other masters.
fn write(
    cluster: &mut Cluster,
    node: usize,
    write: Write,
    level: ConsistencyLevel,
) -> Option<Result<(), WriteError>> {
    let id = cluster.write(node, write, level);
    cluster.sync(node, usize::MAX);
    cluster.answers.get(&id).cloned()
}

#[test]
fn registers_counters_and_sets_keep_the_writes_of_both_sides_of_a_cut() {
    let mut cluster = cluster(2);
    cluster.cut(&[0]);
    for node in 0..2 {
        let element = Bytes::from(format!("from {node}"));
        let writes = [
            set(&format!("own {node}"), "x"),
            Write::Add { name: "visits".into(), by: 3 },
            Write::Insert { name: "tags".into(), element: element.clone() },
            Write::Insert { name: "tags".into(), element: Bytes::from_static(b"gone") },
            Write::Remove { name: "tags".into(), element: Bytes::from_static(b"gone") },
        ];
        for it in writes {
            assert_eq!(write(&mut cluster, node, it, EVENTUAL), Some(Ok(())));
        }
        assert_eq!(store(&cluster, node).count("visits"), 3);
    }
    cluster.settle();
    cluster.check();
    for node in 0..2 {
        let store = store(&cluster, node);
        assert_eq!(store.count("visits"), 6);
        assert_eq!(store.elements("tags", None).collect::<Vec<_>>(), ["from 0", "from 1"]);
        assert_eq!(store.elements("tags", Some(b"from 0")).collect::<Vec<_>>(), ["from 1"]);
        assert!(store.contains("tags", b"from 1") && !store.contains("tags", b"gone"));
        assert_eq!(store.register("own 0"), store.register("own 1"));
    }
}

#[test]
fn g5_a_write_replaces_what_its_master_had_seen_whatever_the_clocks_show() {
    let mut cluster = cluster(2);
    cluster.nodes[0].wall_offset *= 2;
    write(&mut cluster, 0, set("k", "an hour ahead"), EVENTUAL);
    cluster.flush();
    write(&mut cluster, 1, set("k", "newer"), EVENTUAL);
    cluster.settle();
    cluster.check();
    assert_eq!(store(&cluster, 0).register("k").unwrap(), "newer");
    assert!(cluster.conflicts.is_empty(), "the second writer had seen the first value");
}

#[test]
fn g5_an_empty_master_writes_after_a_forgotten_deletion() {
    let run = || {
        let mut cluster = cluster(2);
        cluster.nodes[0].wall_offset *= 2;
        write(&mut cluster, 0, Write::Delete { name: "k".into() }, EVENTUAL);
        cluster.settle();
        assert_eq!(store(&cluster, 0).cells().len(), 0, "the deletion was not forgotten");
        cluster.wipe(1);
        cluster.start(1);
        cluster.flush();
        write(&mut cluster, 1, set("k", "new"), EVENTUAL);
    };
    run();
    choose_mutant(Some("merged-forgotten-time-dropped"));
    let is_found = std::panic::catch_unwind(run).is_err();
    choose_mutant(None);
    assert!(is_found, "this test does not find the seeded bug");
}

/// Two masters that have forgotten a deletion. All writes have one rank, because the first came from a fast clock.
fn skewed_with_a_forgotten_deletion() -> Cluster {
    let mut cluster = cluster(2);
    cluster.nodes[0].wall_offset += 30_000_000;
    write(&mut cluster, 0, set("other", "ahead"), EVENTUAL);
    cluster.flush();
    for change in [set("kept", "old"), set("gone", "old"), Write::Delete { name: "gone".into() }] {
        write(&mut cluster, 1, change, EVENTUAL);
    }
    for _ in 0..5 {
        cluster.flush();
        cluster.pass(1_000_000_000);
    }
    cluster.flush();
    assert_eq!(store(&cluster, 1).cells().len(), 2, "the deletion was not forgotten");
    cluster
}

fn assert_next_write_wins(mut cluster: Cluster, name: &str) {
    cluster.start(1);
    cluster.flush();
    write(&mut cluster, 1, set(name, "new"), EVENTUAL);
    cluster.flush();
    // The journal brings the tombstone back.
    cluster.crash(0);
    cluster.settle();
    cluster.check();
    assert_eq!(store(&cluster, 0).register(name).unwrap(), "new");
}

#[test]
fn g5_a_copy_does_not_set_the_clock_back() {
    let mut cluster = skewed_with_a_forgotten_deletion();
    cluster.wipe(1);
    assert_next_write_wins(cluster, "gone");
}

#[test]
fn g5_a_snapshot_does_not_set_the_clock_back() {
    for name in ["kept", "gone"] {
        let mut cluster = skewed_with_a_forgotten_deletion();
        cluster.snapshot(1);
        cluster.crash(1);
        assert_next_write_wins(cluster, name);
    }
}

#[test]
fn g9_a_clock_that_was_wrong_once_does_not_decide_later_cuts() {
    let run = || {
        let mut cluster = cluster(2);
        let right = std::mem::replace(&mut cluster.nodes[0].wall_offset, u64::MAX / 4);
        write(&mut cluster, 0, set("k", "written with a wrong clock"), EVENTUAL);
        cluster.flush();
        cluster.nodes[0].wall_offset = right;
        cluster.cut(&[0]);
        for value in ["first", "second", "third"] {
            write(&mut cluster, 0, set("k", value), EVENTUAL);
            write(&mut cluster, 0, set("other", value), EVENTUAL);
            cluster.pass(1_000_000_000);
        }
        write(&mut cluster, 1, set("k", "last"), EVENTUAL);
        write(&mut cluster, 1, set("other", "last"), EVENTUAL);
        cluster.settle();
        cluster.check();
        assert!(
            store(&cluster, 0).stamp() < 2 * right,
            "the wrong time still counts as the latest"
        );
        ["k", "other"].map(|name| store(&cluster, 0).register(name).unwrap() == "last")
    };
    assert_eq!(run(), [true, true]);
    choose_mutant(Some("merged-wrong-clock-decides"));
    let is_found = std::panic::catch_unwind(run).is_err();
    choose_mutant(None);
    assert!(is_found, "this test does not find the seeded bug");
}

#[test]
fn g7_each_side_of_a_cut_learns_which_value_was_lost() {
    let run = || {
        let mut cluster = cluster(2);
        cluster.cut(&[0]);
        write(&mut cluster, 0, set("k", "first"), EVENTUAL);
        cluster.pass(1_000_000);
        write(&mut cluster, 1, set("k", "second"), EVENTUAL);
        cluster.settle();
        cluster.conflicts
    };
    let conflicts = run();
    assert_eq!(conflicts.len(), 2, "{conflicts:?}");
    for (_, conflict) in conflicts {
        assert_eq!(conflict.key, Key::Register("k".into()));
        assert_eq!(conflict.kept, Value::Bytes("second".into()));
        assert_eq!(conflict.lost, Value::Bytes("first".into()));
    }
    choose_mutant(Some("merged-conflict-not-reported"));
    let silent = run().is_empty();
    let reached = mutant_reached();
    choose_mutant(None);
    assert!(silent && reached > 0, "this test does not find the seeded bug");
}

#[test]
fn g8_a_write_without_enough_masters_is_refused_and_changes_nothing() {
    let mut cluster = cluster(3);
    cluster.cut(&[0]);
    for (level, needed) in [(ConsistencyLevel::Quorum, 2), (ConsistencyLevel::Strong, 3)] {
        let refused = WriteError::Unavailable { level, needed, reachable: 1 };
        assert_eq!(write(&mut cluster, 0, set("k", "v"), level), Some(Err(refused)));
    }
    let name = "n".repeat(NAME_BYTES_MAX + 1);
    let refused = WriteError::Name { bytes: name.len(), max: NAME_BYTES_MAX };
    assert_eq!(write(&mut cluster, 0, set(&name, "v"), EVENTUAL), Some(Err(refused)));
    let value = "v".repeat(VALUE_BYTES_MAX + 1);
    let refused = WriteError::TooLarge { bytes: value.len(), max: VALUE_BYTES_MAX };
    assert_eq!(write(&mut cluster, 0, set("k", &value), EVENTUAL), Some(Err(refused)));
    let add = |by| Write::Add { name: "c".into(), by };
    assert_eq!(write(&mut cluster, 0, add(i64::MAX), EVENTUAL), Some(Ok(())));
    assert_eq!(write(&mut cluster, 0, add(1), EVENTUAL), Some(Err(WriteError::Overflow)));
    assert_eq!(store(&cluster, 0).cells().len(), 1);
    // The other side has a majority.
    assert_eq!(write(&mut cluster, 1, set("k", "v"), ConsistencyLevel::Quorum), None);
    cluster.flush();
    assert!(cluster.answers.values().any(Result::is_ok));
}

#[test]
fn g8_a_removed_master_refuses_writes_until_it_is_added_again() {
    let mut cluster = cluster(2);
    let is_ready = |cluster: &Cluster| cluster.nodes[0].machine.as_ref().unwrap().is_ready();
    cluster.input(0, Input::Removed);
    assert!(!is_ready(&cluster), "probes send its clients elsewhere");
    assert_eq!(write(&mut cluster, 0, set("k", "v"), EVENTUAL), Some(Err(WriteError::Removed)));
    let both = cluster.nodes.iter().map(|node| node.id.clone()).collect();
    cluster.input(0, Input::Masters(both));
    assert!(is_ready(&cluster));
    assert_eq!(write(&mut cluster, 0, set("k", "v"), EVENTUAL), Some(Ok(())));
}

#[test]
fn g8_a_silent_master_counts_as_unreachable() {
    let mut cluster = cluster(2);
    let reachable =
        |cluster: &Cluster| cluster.nodes[0].machine.as_ref().unwrap().status()[0].reachable;
    cluster.pass(20_000_000_000);
    assert!(reachable(&cluster));
    // The connection stays, but no message arrives.
    cluster.pass(6_000_000_000);
    assert!(!reachable(&cluster));
    cluster.flush();
    assert!(reachable(&cluster));
}

#[test]
fn g8_a_late_write_stands_and_its_outcome_is_unknown() {
    let mut cluster = cluster(3);
    let id = cluster.write(0, set("k", "v"), ConsistencyLevel::Strong);
    cluster.sync(0, usize::MAX);
    cluster.cut(&[0]);
    cluster.pass(2_000_000_000);
    cluster.sync(0, usize::MAX);
    let late = WriteError::Indeterminate { disks: 1, needed: 3 };
    assert_eq!(cluster.answers.get(&id), Some(&Err(late)));
    cluster.settle();
    assert_eq!(store(&cluster, 2).register("k").unwrap(), "v");
}

#[test]
fn an_empty_master_takes_writes_only_after_its_first_exchange() {
    let mut cluster = Cluster::new(1, 2, Faults::default());
    cluster.cut(&[0]);
    assert_eq!(write(&mut cluster, 0, set("k", "v"), EVENTUAL), Some(Err(WriteError::Empty)));
    cluster.heal();
    cluster.flush();
    assert_eq!(write(&mut cluster, 0, set("k", "v"), EVENTUAL), Some(Ok(())));
    choose_mutant(Some("merged-empty-master-writes"));
    let mut cluster = Cluster::new(1, 2, Faults::default());
    cluster.cut(&[0]);
    let taken = write(&mut cluster, 0, set("k", "v"), EVENTUAL);
    choose_mutant(None);
    assert_eq!(taken, Some(Ok(())), "this test does not find the seeded bug");
    // A single master has no peer to ask.
    let mut alone = Cluster::new(1, 1, Faults::default());
    assert_eq!(write(&mut alone, 0, set("k", "v"), EVENTUAL), Some(Ok(())));
}

fn is_ready(cluster: &Cluster, node: usize) -> bool {
    cluster.nodes[node].machine.as_ref().unwrap().is_ready()
}

/// Only master 0 has the data, which takes many parts. The two empty ones have just met each other, but not master 0.
fn two_empty_masters() -> Cluster {
    let mut cluster = cluster(3);
    cluster.wipe(1);
    cluster.wipe(2);
    for n in 0..20 {
        write(&mut cluster, 0, set(&format!("k{n}"), &"v".repeat(900)), EVENTUAL);
    }
    cluster.start(1);
    cluster.start(2);
    cluster.cut(&[0]);
    cluster.flush();
    cluster
}

fn begin_copying(cluster: &mut Cluster) {
    cluster.heal();
    while (1..3).any(|node| store(cluster, node).cells().len() == 0) {
        cluster.tick(100_000_000);
    }
}

#[test]
fn empty_masters_do_not_make_each_other_ready_while_another_has_data() {
    let mut cluster = two_empty_masters();
    assert!(!is_ready(&cluster, 1));
    begin_copying(&mut cluster);
    cluster.cut(&[0]);
    for _ in 0..60 {
        cluster.tick(1_000_000_000);
        assert!(!is_ready(&cluster, 1));
    }
    let rest = cluster.nodes[1..].iter().map(|node| node.id.clone()).collect();
    cluster.input(1, Input::Masters(rest));
    assert!(is_ready(&cluster, 1), "a removed master is not awaited");
}

#[test]
fn empty_masters_begin_without_a_silent_one_until_it_turns_out_to_have_data() {
    let mut cluster = two_empty_masters();
    cluster.tick(3_000_000_000);
    assert!(is_ready(&cluster, 1));
    begin_copying(&mut cluster);
    assert!(!is_ready(&cluster, 1));
    cluster.settle();
    assert!(is_ready(&cluster, 1));
}

#[test]
fn a_master_knows_how_much_it_has_left_to_copy() {
    let left = |cluster: &Cluster| cluster.nodes[1].machine.as_ref().unwrap().left_to_copy();
    let mut cluster = two_empty_masters();
    assert_eq!(left(&cluster), Some(0));
    begin_copying(&mut cluster);
    assert_eq!(left(&cluster), Some(20));
    cluster.settle();
    assert_eq!(left(&cluster), None);
}

#[test]
fn the_lag_of_an_unreachable_master_grows_with_each_write() {
    let mut cluster = cluster(2);
    write(&mut cluster, 0, set("before", "v"), EVENTUAL);
    cluster.settle();
    cluster.crash(1);
    for name in ["a", "b", "c"] {
        write(&mut cluster, 0, set(name, "v"), EVENTUAL);
    }
    cluster.tick(30_000_000_000);
    let status = cluster.nodes[0].machine.as_ref().unwrap().status();
    assert_eq!((status[0].reachable, status[0].lag), (false, Some(3)));
}
