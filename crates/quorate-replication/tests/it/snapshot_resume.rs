//! Snapshot transfers that are interrupted and resumed.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{ClusterTime, LogId, Recovered, Snapshot};
use quorate_replication::{Config, Input, Output};

use crate::support::harness::id;
use crate::support::trio::{NAMES, Trio, members};

/// `a` and `b` hold snapshots of the same index with these states; `c` has no log.
fn trio(states: [Bytes; 2], config: &Config) -> Trio {
    let disk = |state| {
        let last = LogId::new(1, 100);
        let time = ClusterTime(5);
        let snapshot = Snapshot { last, time, configuration: members(), state };
        Recovered { snapshot: Some(snapshot), ..Recovered::default() }
    };
    let [a, b] = states.map(disk);
    Trio::new([a, b, Recovered::default()], config)
}

/// Delivers messages until this many snapshot bytes were sent, or until `c` has the snapshot.
fn send(trio: &mut Trio, until: usize) -> Option<Snapshot> {
    while trio.snapshot_bytes < until {
        if !trio.deliver() {
            trio.tick(trio.now + Duration::from_secs(1));
        }
        let installed = trio.nodes[2].reported.iter().find_map(|output| match output {
            Output::Install(snapshot) => Some(snapshot.clone()),
            _ => None,
        });
        if installed.is_some() {
            return installed;
        }
    }
    None
}

/// The connection of `c` breaks and all messages in flight are lost.
fn interrupt(trio: &mut Trio, leader: usize) {
    trio.wire.clear();
    trio.tell(leader, Input::PeerLost(id(NAMES[2])));
    trio.tell(leader, Input::PeerConnected(id(NAMES[2])));
}

#[test]
#[ignore = "slow"]
fn x21_a_gigabyte_survives_five_interruptions_and_a_change_of_leader() {
    const SIZE: usize = 1_000_000_000;
    let state: Vec<u8> =
        (0..SIZE as u64 / 8).flat_map(|word| (word * word).to_le_bytes()).collect();
    let state = Bytes::from(state);
    let mut trio = trio([state.clone(), state.clone()], &Config::default());
    trio.lead(0, 2);
    let mut leader = 0;
    for part in 1..=6 {
        assert!(send(&mut trio, SIZE / 7 * part).is_none());
        if part == 4 {
            leader = 1;
            trio.wire.clear();
            trio.lead(leader, 3);
        } else {
            interrupt(&mut trio, leader);
        }
    }
    let installed = send(&mut trio, 2 * SIZE).unwrap();
    assert!(installed.state == state, "to the last byte");
    let again = trio.snapshot_bytes - SIZE;
    assert!(again <= 5 << 20, "{again} bytes were sent again");
}

#[test]
fn x21_chunks_of_another_snapshot_are_discarded() {
    let config = Config { snapshot_chunk_bytes: 10, snapshot_chunks: 2, ..Config::default() };
    let states = [Bytes::from(vec![1; 400]), Bytes::from(vec![2; 400])];
    let mut trio = trio(states.clone(), &config);
    trio.lead(0, 2);
    assert!(send(&mut trio, 200).is_none());
    trio.wire.clear();
    trio.lead(1, 3);
    assert_eq!(send(&mut trio, 2_000).unwrap().state, states[1]);
    assert!(trio.snapshot_bytes >= 600);
}
