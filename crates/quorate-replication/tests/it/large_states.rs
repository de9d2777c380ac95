//! The limits of the log grow with the state, so that snapshots stay rare and transfers end under sustained writes.

use std::time::Duration;

use quorate_core::{ClusterTime, Entry, LogId, LogIndex, Payload, Recovered, Snapshot};
use quorate_replication::{Config, Input, Log, Output, ProposalId};

use crate::support::harness::id;
use crate::support::trio::{Trio, members};

const STATE_BYTES: usize = 80_000;
const HEADER_BYTES: usize = 32;
const ENTRY_BYTES: usize = 200;

/// A round trip carries 800 bytes, a third more than [`keep_writing`] appends meanwhile.
fn slow_link() -> Config {
    Config {
        compact_log_bytes: 2_000,
        keep_log_bytes: 1_000,
        snapshot_chunk_bytes: 800,
        snapshot_chunks: 1,
        batch_bytes: 800,
        inflight_messages: 1,
        ..Config::default()
    }
}

fn disk() -> Recovered {
    let last = LogId::new(1, 100);
    let state = vec![7; STATE_BYTES].into();
    let snapshot = Snapshot { last, time: ClusterTime(5), configuration: members(), state };
    Recovered { snapshot: Some(snapshot), ..Recovered::default() }
}

/// `a` leads, and `c` has lost its disk and is silent.
fn trio(config: &Config) -> Trio {
    let mut trio = Trio::new([disk(), disk(), Recovered::default()], config);
    trio.mute = Some(2);
    trio.lead(0, 2);
    trio
}

/// `c` has received a fifth of a snapshot, and the leader has since taken the next one.
fn trio_in_a_transfer() -> Trio {
    let mut trio = trio(&slow_link());
    keep_writing(&mut trio, 125, ENTRY_BYTES);
    reconnect(&mut trio);
    keep_writing(&mut trio, 20, ENTRY_BYTES);
    assert!(trio.snapshot_bytes > 0 && log_of_leader(&trio).snapshot_index() > LogIndex(100));
    trio
}

fn disconnect_for(trio: &mut Trio, seconds: u64) {
    trio.mute = Some(2);
    trio.tell(0, Input::PeerLost(id("c")));
    trio.now += Duration::from_secs(seconds);
}

fn reconnect(trio: &mut Trio) {
    trio.mute = None;
    trio.tell(0, Input::PeerConnected(id("c")));
}

fn log_of_leader(trio: &Trio) -> &Log {
    trio.nodes[0].log.log()
}

/// Appends three entries in each round trip, and takes the snapshots that the leader wants. Returns the greatest
/// number of entries that its log has had.
fn keep_writing(trio: &mut Trio, round_trips: usize, entry_bytes: usize) -> u64 {
    let mut longest = 0;
    for _ in 0..round_trips {
        for _ in 0..3 {
            let command = vec![0; entry_bytes - HEADER_BYTES].into();
            trio.tell(0, Input::Propose { id: ProposalId(1), command });
        }
        for _ in 0..2 {
            for _ in 0..trio.wire.len() {
                trio.deliver();
            }
        }
        if let Some(at) = take_wanted_snapshot(trio) {
            take_snapshot(trio, at);
        }
        longest = longest.max(length_of_log(trio));
    }
    longest
}

fn take_wanted_snapshot(trio: &mut Trio) -> Option<LogIndex> {
    trio.nodes[0].reported.drain(..).find_map(|output| match output {
        Output::SnapshotWanted { at } => Some(at),
        _ => None,
    })
}

fn take_snapshot(trio: &mut Trio, at: LogIndex) {
    let snapshot = log_of_leader(trio).snapshot_of(at, vec![7; STATE_BYTES].into());
    trio.tell(0, Input::Snapshotted(snapshot.unwrap()));
}

fn length_of_log(trio: &Trio) -> u64 {
    trio.tip(0).next().0 - log_of_leader(trio).first_index().0
}

fn has_caught_up(trio: &Trio) -> bool {
    trio.tip(2).0 + 10 >= trio.tip(0).0
}

#[test]
fn a_follower_catches_up_with_one_snapshot_while_writes_go_on() {
    let mut trio = trio_in_a_transfer();
    keep_writing(&mut trio, 1_000, ENTRY_BYTES);
    assert!(has_caught_up(&trio));
    assert_eq!(trio.snapshot_bytes, STATE_BYTES);
}

#[test]
fn a_transfer_survives_a_short_loss_of_the_connection() {
    let mut trio = trio_in_a_transfer();
    disconnect_for(&mut trio, 9);
    keep_writing(&mut trio, 10, ENTRY_BYTES);
    reconnect(&mut trio);
    keep_writing(&mut trio, 1_000, ENTRY_BYTES);
    assert!(has_caught_up(&trio));
    assert!(trio.snapshot_bytes <= STATE_BYTES + 1_600, "{}", trio.snapshot_bytes);
}

#[test]
fn the_next_write_frees_what_was_kept_for_a_follower_that_stays_away() {
    let mut trio = trio_in_a_transfer();
    assert!(length_of_log(&trio) > 400);
    disconnect_for(&mut trio, 11);
    keep_writing(&mut trio, 1, ENTRY_BYTES);
    assert!(length_of_log(&trio) < 50);

    trio.snapshot_bytes = 0;
    reconnect(&mut trio);
    keep_writing(&mut trio, 1_000, ENTRY_BYTES);
    assert!(has_caught_up(&trio));
    assert_eq!(trio.snapshot_bytes, STATE_BYTES, "only the newer snapshot is sent");
}

#[test]
fn the_log_for_a_follower_that_hangs_takes_about_twice_the_memory_of_the_state() {
    for (entry_bytes, memory_of_entry) in [(ENTRY_BYTES, 200), (33, 128)] {
        let mut trio = trio(&Config { compact_log_entries: 10, ..slow_link() });
        reconnect(&mut trio);
        keep_writing(&mut trio, 20, entry_bytes);
        trio.mute = Some(2);
        let memory = keep_writing(&mut trio, 2_000, entry_bytes) * memory_of_entry;
        assert!((160_000..165_000).contains(&memory), "{memory}");
    }
}

#[test]
fn small_entries_do_not_rewrite_a_large_state_at_the_entry_limit() {
    let mut trio = trio(&Config { compact_log_entries: 5, ..slow_link() });
    keep_writing(&mut trio, 200, 33);
    assert_eq!(log_of_leader(&trio).snapshot_index(), LogIndex(100));
    // By now the entries take as much memory as the state.
    keep_writing(&mut trio, 10, 33);
    assert!(log_of_leader(&trio).snapshot_index() > LogIndex(700));
}

#[test]
fn a_long_log_is_freed_over_several_commits() {
    let last = LogIndex(150_000);
    let time = ClusterTime(5);
    let entry = |index| Entry { id: LogId::new(1, index), time, payload: Payload::Noop };
    let disk = Recovered { entries: (101..=last.0).map(entry).collect(), commit: last, ..disk() };
    let mut trio = Trio::new([disk.clone(), disk.clone(), disk], &slow_link());
    trio.lead(0, 2);
    trio.after(1);
    assert!(take_wanted_snapshot(&mut trio).is_some());
    take_snapshot(&mut trio, last);
    assert!(length_of_log(&trio) > 75_000);
    keep_writing(&mut trio, 3, ENTRY_BYTES);
    assert!(length_of_log(&trio) < 50);
}
