//! With a detached snapshot, the log keeps no state: the leader asks for one when a follower needs it, and the follower
//! passes it on in pieces.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::internal::{SnapshotSource, detached_state, is_detached};
use quorate_core::{ClusterTime, LogId, LogIndex, LogView as _, Record, Recovered, Snapshot};
use quorate_replication::internal::{
    awaits_state, limit_catch_up, pass_on_snapshots_above, send_lazily, set_loading, take_pieces,
};
use quorate_replication::{Config, Input, Log, Output, ProposalId, SnapshotHead};

use crate::support::harness::id;
use crate::support::trio::{Trio, members};

const STATE_BYTES: usize = 320_000;

/// A sixteenth of the state has 100 entries of 200 bytes.
const COMMAND_BYTES: usize = 168;

fn detached() -> Bytes {
    detached_state(STATE_BYTES as u64, 4)
}

fn state() -> Bytes {
    (0..STATE_BYTES - 9).map(|at| (at % 251) as u8).chain(Snapshot::FORMAT_4).collect()
}

/// `a` leads, and `c` has lost its disk and is silent.
fn trio() -> Trio {
    let config = Config {
        compact_log_bytes: 2_000,
        keep_log_bytes: 1_000,
        snapshot_chunk_bytes: 1_001,
        snapshot_chunks: 1,
        ..Config::default()
    };
    let last = LogId::new(1, 100);
    let time = ClusterTime(5);
    let snapshot = Some(Snapshot { last, time, configuration: members(), state: detached() });
    let disk = Recovered { snapshot, ..Recovered::default() };
    let mut trio = Trio::new([disk.clone(), disk, Recovered::default()], &config);
    pass_on_snapshots_above(&mut trio.nodes[2].log, 40_000);
    trio.mute = Some(2);
    trio.lead(0, 2);
    trio.tell(0, Input::PeerLost(id("c")));
    trio
}

fn log(trio: &Trio) -> &Log {
    trio.nodes[0].log.log()
}

fn length_of_log(trio: &Trio) -> u64 {
    trio.tip(0).next().0 - log(trio).first_index().0
}

fn connect(trio: &mut Trio) {
    trio.mute = None;
    trio.tell(0, Input::PeerConnected(id("c")));
}

/// Appends an entry in each round trip, and answers as a node with a large state does. Returns how often the leader has
/// needed the real state.
fn keep_writing(trio: &mut Trio, round_trips: usize) -> usize {
    keep_writing_with(trio, round_trips, &detached())
}

/// Like [`keep_writing`], with `estimate` as the state of the snapshots that no follower needs.
fn keep_writing_with(trio: &mut Trio, round_trips: usize, estimate: &Bytes) -> usize {
    let mut images = 0;
    for _ in 0..round_trips {
        let command = vec![0; COMMAND_BYTES].into();
        trio.tell(0, Input::Propose { id: ProposalId(1), command });
        for _ in 0..2 {
            for _ in 0..trio.wire.len() {
                trio.deliver();
            }
        }
        let wanted = trio.nodes[0].reported.drain(..).find_map(|output| match output {
            Output::SnapshotWanted { at } => Some(at),
            _ => None,
        });
        let Some(at) = wanted else { continue };
        if awaits_state(&trio.nodes[0].log) {
            let snapshot = log(trio).snapshot_of(at, state()).unwrap();
            let head = SnapshotHead::of(&snapshot);
            send_lazily(&mut trio.nodes[0].log, &SnapshotSource::from(snapshot), &head);
            images += 1;
        } else {
            trio.tell(0, Input::Snapshotted(log(trio).snapshot_of(at, estimate.clone()).unwrap()));
        }
    }
    images
}

#[test]
fn the_log_keeps_a_sixteenth_of_the_state_and_takes_no_image_for_an_absent_follower() {
    let mut trio = trio();
    assert_eq!(keep_writing(&mut trio, 500), 0);
    assert!((100..=112).contains(&length_of_log(&trio)), "{}", length_of_log(&trio));
    assert_eq!((trio.snapshot_bytes, trio.snapshot_records), (0, 0));
}

#[test]
fn a_follower_gets_one_fresh_state_in_pieces_and_catches_up_under_writes() {
    let mut trio = trio();
    keep_writing(&mut trio, 200);
    connect(&mut trio);
    assert_eq!(keep_writing(&mut trio, 600), 1);
    assert!(trio.tip(2).0 + 2 >= trio.tip(0).0);
    assert!(length_of_log(&trio) <= 112, "{}", length_of_log(&trio));
    assert!(is_detached(log(&trio).snapshot().unwrap()));

    let pieces = take_pieces(&mut trio.nodes[2].log);
    let received: Vec<u8> = pieces.iter().flat_map(|piece| piece.data.clone()).collect();
    assert!(received == state());
    let installed = trio.nodes[2].reported.iter().find_map(|output| match output {
        Output::Install(snapshot) => Some(snapshot),
        _ => None,
    });
    let installed = installed.unwrap();
    assert_eq!((&installed.state, installed.last.index > LogIndex(300)), (&detached(), true));
}

#[test]
fn a_follower_catches_up_under_writes_if_the_state_is_far_larger_than_its_estimate() {
    let estimate = detached_state(STATE_BYTES as u64 / 20, 4);
    let mut trio = trio();
    connect(&mut trio);
    assert_eq!(keep_writing_with(&mut trio, 600, &estimate), 1);
    assert!(trio.tip(2).0 + 2 >= trio.tip(0).0);

    // Once it has caught up, the log keeps no more for it than for any other follower.
    trio.mute = Some(2);
    keep_writing_with(&mut trio, 200, &estimate);
    assert!(length_of_log(&trio) <= 100, "{}", length_of_log(&trio));
}

#[test]
fn a_follower_that_outgrows_the_limit_of_the_log_starts_again_and_catches_up_once_writes_end() {
    let mut trio = trio();
    limit_catch_up(&mut trio.nodes[0].log, 60_000);
    connect(&mut trio);
    let mut images = 0;
    for _ in 0..600 {
        images += keep_writing(&mut trio, 1);
        // An entry of 200 bytes takes 328, and the log may be two intervals of 2,000 bytes above the limit.
        assert!(length_of_log(&trio) <= 64_000 / 328, "{}", length_of_log(&trio));
    }
    assert!(images > 1);
    while !trio.wire.is_empty() {
        trio.deliver();
    }
    assert_eq!(trio.tip(2), trio.tip(0));
}

#[test]
fn a_record_follows_the_pieces_now_and_then_so_that_replies_wait_for_the_disk() {
    let mut trio = trio();
    connect(&mut trio);
    keep_writing(&mut trio, 100);
    let is_record = |output: &&Output| matches!(output, Output::Persist(Record::Commit(_)));
    let records = trio.nodes[2].reported.iter().filter(is_record).count();
    // One for each quarter of the size from which on snapshots are passed on.
    assert_eq!(records, trio.snapshot_bytes / 10_000);
    assert!(records > 5);
}

#[test]
fn a_transfer_survives_a_short_loss_of_the_connection() {
    let mut trio = trio();
    connect(&mut trio);
    keep_writing(&mut trio, 200);
    trio.mute = Some(2);
    trio.tell(0, Input::PeerLost(id("c")));
    keep_writing(&mut trio, 20);
    connect(&mut trio);
    assert_eq!(keep_writing(&mut trio, 600), 0);
    assert!(trio.tip(2).0 + 2 >= trio.tip(0).0);
}

#[test]
fn the_log_stops_growing_for_a_connected_follower_that_is_stuck() {
    for (seconds, is_kept) in [(29, true), (31, false)] {
        let mut trio = trio();
        connect(&mut trio);
        keep_writing(&mut trio, 200);
        trio.mute = Some(2);
        keep_writing(&mut trio, 2);
        trio.now += Duration::from_secs(seconds);
        keep_writing(&mut trio, 20);
        assert_eq!(length_of_log(&trio) > 200, is_kept, "{}", length_of_log(&trio));
    }
}

#[test]
fn a_state_that_has_become_small_is_sent_as_a_whole() {
    let mut trio = trio();
    connect(&mut trio);
    trio.after(10);
    let at = log(&trio).commit();
    assert!(trio.nodes[0].reported.contains(&Output::SnapshotWanted { at }));
    trio.tell(0, Input::Snapshotted(log(&trio).snapshot_of(at, detached()).unwrap()));
    trio.tell(0, Input::Snapshotted(log(&trio).snapshot_of(at, "small".into()).unwrap()));
    trio.after(10);
    assert_eq!(trio.nodes[2].log.log().snapshot().unwrap().state, "small");
}

#[test]
fn a_node_does_not_campaign_while_it_loads() {
    let mut trio = trio();
    for is_loading in [true, false] {
        set_loading(&mut trio.nodes[1].log, is_loading);
        assert_eq!(trio.nodes[1].log.log().may_lead(&id("b")), !is_loading);
    }
}
