//! Nodes with slow disks, and pauses of their processes.

mod elections;

use quorate_core::MemberKind::{Voter, Witness};
use quorate_election::Role;
use quorate_testnet::World as _;

use crate::test_node::set;
use crate::three_nodes::{Cluster, FOREVER, MILLISECOND, Seen};

fn three_voters() -> Cluster {
    Cluster::of([Voter; 3], [100; 3], [100; 3])
}

/// The data nodes `a` and `b`, and the witness `c`.
fn with_witness() -> Cluster {
    Cluster::of([Voter, Voter, Witness], [100; 3], [100; 3])
}

impl Cluster {
    /// Runs for `millis`. Every `each` milliseconds a client of each node writes.
    fn load(&mut self, millis: u64, each: u64) {
        for millisecond in 0..millis {
            self.run(1);
            if millisecond % each == 0 {
                for place in self.nodes_up() {
                    self.ask(place, set("k", "v"));
                }
            }
        }
    }
}

#[test]
fn a_write_that_waited_for_a_paused_leader_succeeds_whether_or_not_that_was_replaced() {
    for (pause, new_leaders) in [(180, 0), (1_000, 1)] {
        let mut cluster = three_voters();
        cluster.load(2_000, 50);
        cluster.seen = Seen::default();
        let leader = cluster.leader();
        if new_leaders == 0 {
            cluster.pause(pause);
        } else {
            cluster.set_down(leader, true);
            cluster.load(pause, 500);
            cluster.set_down(leader, false);
        }
        cluster.ask(leader, set("k", "v"));
        if new_leaders == 0 {
            cluster.run(pause);
        }
        cluster.load(500, 500);
        assert!(cluster.has_answered_all());
        assert_eq!((cluster.seen.elections, cluster.seen.unwritten), (new_leaders, 0));
    }
}

#[test]
fn a_pause_of_all_nodes_is_blamed_on_neither_peers_nor_disks() {
    let mut cluster = three_voters();
    cluster.load(2_000, 50);
    cluster.seen = Seen::default();
    let leader = cluster.leader();
    // The followers have a write, and the leader's own sync ends only after the pause.
    cluster.sync[leader] = MILLISECOND * 2_602;
    cluster.load(1, 50);
    cluster.run(0);
    cluster.sync[leader] = MILLISECOND * 2;
    cluster.load(30, 50);
    cluster.pause(2_500);
    cluster.run(2_500);
    cluster.load(1_000, 50);
    let Seen { elections, transfers, unwritten, .. } = cluster.seen;
    assert_eq!((elections, transfers, unwritten), (0, 0, 0));
}

#[test]
#[ignore = "slow"]
fn slow_disks_cause_neither_elections_nor_transfers() {
    let plain = three_voters();
    for mut cluster in [plain, with_witness()] {
        cluster.load(2_000, 50);
        cluster.seen = Seen::default();
        // Longer than an election timeout, but equal on all disks, so none counts as hanging.
        cluster.sync = [MILLISECOND * 500; 3];
        cluster.load(60_000, 50);
        let Seen { elections, transfers, written, unwritten } = cluster.seen;
        assert_eq!((elections, transfers, unwritten), (0, 0, 0), "{written} were written");
        assert!(written > 3_000, "{written}");
    }
}

#[test]
fn e11_a_leader_whose_disk_hangs_loses_its_leadership() {
    let mut cluster = three_voters();
    cluster.load(2_000, 50);
    cluster.seen = Seen::default();
    let leader = cluster.leader();
    cluster.sync[leader] = FOREVER;
    // Two election timeouts.
    cluster.load(600, 50);
    assert_eq!((cluster.seen.transfers, cluster.seen.elections), (1, 1), "{:?}", cluster.seen);
    assert_ne!(cluster.node(leader).voter().role(), Role::Leader);
}

/// The leader does not send a witness entries that its own disk lacks. The witness's silence about
/// them must not count as a slow disk, however long it lasts.
#[test]
fn e11_with_a_witness_a_hung_leader_transfers_once_the_other_data_voter_caught_up() {
    let mut cluster = with_witness();
    cluster.load(2_000, 50);
    let leader = cluster.leader();
    assert!(leader < 2, "a witness does not");
    cluster.set_down(1 - leader, true);
    cluster.load(2_000, 50);
    cluster.sync[leader] = FOREVER;
    cluster.load(30_000, 50);
    assert_eq!(cluster.leader(), leader, "no other node has all confirmed writes");
    cluster.set_down(1 - leader, false);
    cluster.load(3_000, 50);
    assert_eq!(cluster.leader(), 1 - leader, "{:?}", cluster.seen);
}

#[test]
#[ignore = "slow"]
fn e9_the_priority_in_the_configuration_overrides_the_nodes_own_setting() {
    let mut cluster = Cluster::of([Voter; 3], [50, 100, 100], [200, 100, 100]);
    cluster.load(600_000, 1_000);
    assert!(cluster.seen.transfers <= 1, "{:?}", cluster.seen);
}

#[test]
fn e7_two_voters_set_to_priority_0_still_elect_a_leader() {
    let mut cluster = Cluster::of([Voter; 3], [0, 0, 100], [100; 3]);
    cluster.load(10_000, 100);
    cluster.set_down(2, true);
    cluster.load(10_000, 100);
    assert!(cluster.leader() < 2, "{:?}", cluster.seen);
}
