//! The invariants of the log in random simulated clusters.
//!
//! The cluster asserts all invariants at every event. Each test here runs the faults that challenge
//! its invariant most, and checks that they did.

use std::time::Duration;

use quorate_core::{LogIndex, LogView as _, Rng};
use quorate_replication::Config;
use quorate_testnet::World as _;

use crate::named_master::of_three;
use crate::support::cluster::{Cluster, Marks, run};
use crate::support::faults::Faults;
use crate::support::harness::{Harness, append, appended};

/// Two leaders with the default drift, while chrony corrects their clocks by up to 8.3 %, and any delay
/// of messages. The first leader's lease must end before the second leader commits.
#[test]
fn e2_a_lease_ends_before_a_later_leader_commits() {
    let mut rng = Rng::seeded(2);
    let lease = Duration::from_millis(100);
    let config = Config { lease, drift_millionths: 10_000, ..Config::default() };
    for _ in 0..300 {
        let rates = [0; 2].map(|_| 917_000 + rng.below(166_001));
        let mut old = Harness::elected(config.clone());
        old.receive("b", appended(1, 0, 2, 1));
        let until = old.replicator.lease_until().expect("it is committed");
        let lasts = until.since(old.now());
        let late = rng.below(50_000);
        let mut new = Harness::bootstrapped("b", &["a", "b", "c"], config.clone());
        new.receive("a", append(1, (0, 1), 1, &[1]));
        new.persisted(1, 2);
        new.lead(2, &["c"]);
        new.persisted(2, 3);
        new.receive("c", appended(2, 0, 3, 1));
        let began = new.now();
        while new.replicator.log().commit() < LogIndex(3) {
            new.after(1);
        }
        let waited = new.now().since(began);
        // In real time since the append: the end of the lease, and the commit.
        let lease_ends = lasts.as_micros() * 1_000_000 / u128::from(rates[0]);
        let commits = u128::from(late) + waited.as_micros() * 1_000_000 / u128::from(rates[1]);
        // The clock of the harness moves by whole milliseconds.
        assert!(commits + 1_100 >= lease_ends, "{rates:?}: {commits} {lease_ends}");
    }
}

#[test]
fn all_invariants_hold_in_a_few_runs_of_each_kind() {
    for faults in [
        Faults::long_partitions,
        Faults::frequent_elections,
        Faults::mixed,
        Faults::random,
        of_three,
    ] {
        let marks = run(0..3, faults);
        assert!(marks.leaders > 0 && marks.acked > 0, "{marks:?}");
    }
}

#[test]
#[ignore = "slow"]
fn r1_logs_that_share_an_entry_share_all_before_it() {
    let marks = run(0..40, Faults::long_partitions);
    assert!(marks.truncations > 100 && marks.installs > 20, "{marks:?}");
}

#[test]
#[ignore = "slow"]
fn r2_a_leader_holds_every_committed_entry() {
    let marks = run(100..200, Faults::frequent_elections);
    assert!(marks.leaders > 1_000, "{marks:?}");
}

#[test]
#[ignore = "slow"]
fn r3_no_two_nodes_commit_different_entries_at_one_index() {
    let marks = run(200..260, Faults::mixed);
    assert!(marks.leaders > 300 && marks.truncations > 100, "{marks:?}");
}

#[test]
#[ignore = "slow"]
fn r4_no_acknowledged_write_is_lost() {
    let marks = run(300..360, Faults::random);
    assert!(marks.acked > 10_000 && marks.crashes > 100, "{marks:?}");
}

#[test]
#[ignore = "slow"]
fn r5_the_commit_index_never_falls_and_committed_entries_stay() {
    let marks = run(400..440, |seed| Faults { crash: 200_000, ..Faults::mixed(seed) });
    assert!(marks.crashes > 500 && marks.truncations > 50, "{marks:?}");
}

#[test]
#[ignore = "slow"]
fn r6_each_entry_is_applied_once_and_in_order() {
    let marks = run(500..560, Faults::mixed);
    assert!(marks.installs > 20 && marks.compactions > 1_000, "{marks:?}");
}

/// `check_rolled_back` checks every record of every journal.
#[test]
#[ignore = "slow"]
fn r11_truncated_commands_are_written_as_rolled_back_first() {
    let marks = run(900..940, |seed| Faults { crash: 100_000, ..Faults::long_partitions(seed) });
    assert!(marks.truncations > 50 && marks.installs > 10 && marks.crashes > 100, "{marks:?}");
}

#[test]
#[ignore = "slow"]
fn reads_see_every_write_acknowledged_before_them() {
    let marks = run(600..640, |seed| Faults { partition: 300_000, ..Faults::mixed(seed) });
    assert!(marks.reads > 1_000, "{marks:?}");
}

#[test]
#[ignore = "slow"]
fn equal_seeds_give_equal_runs() {
    assert_eq!(run(700..710, Faults::mixed), run(700..710, Faults::mixed));
}

#[test]
fn a_calm_cluster_needs_few_messages_for_a_write() {
    for seed in 800..805 {
        let mut cluster = Cluster::led_by_n0(seed);
        cluster.marks = Marks::default();
        cluster.run(10_000);
        let Marks { acked, asked, messages, .. } = cluster.marks;
        // At most two appends and two answers per write, and the same again for the commit notice.
        assert!(acked > 100 && messages <= asked * 9, "{:?}", cluster.marks);
    }
}
