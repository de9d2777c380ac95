//! A follower's linearizable read takes one round trip if it and the leader are a quorum, and is never stale.

use quorate_sim::{Direction, Fault, Latency, PartitionShape, Seat, SeatSet};

use super::assert_found;
use crate::support::scene::{at, nanos, node, note, now, play_with, seat};

/// The time of a follower's read in milliseconds, with 100 ms for each round trip.
fn read_time(nodes: u8) -> u64 {
    let latency = Latency::Bimodal { fast: nanos(50), slow: nanos(50), chance: 0 };
    let all = (0..nodes).map(Seat).fold(SeatSet::NONE, SeatSet::with);
    let delay = Fault::Delay { from: all, to: all, latency, lasting: nanos(5_000) };
    let notes = play_with(nodes, (1, 10), &[(4_000, delay)], |me| async move {
        let state = node(&me).await?.state();
        at(6_000).await;
        if me.index() == 1 {
            state.get("k").await?;
            note(&me, "read");
        }
        Ok(())
    });
    notes.time("read") - 6_000
}

#[test]
fn a_read_takes_one_round_trip_among_three_voters_and_two_among_five() {
    assert_eq!([3, 5].map(|nodes| read_time(nodes) / 100), [1, 2]);
}

/// The leader and a follower sleep through a partition, in which the other three acknowledge a write.
#[test]
fn a_deposed_leader_and_one_follower_of_five_serve_no_stale_read() {
    let shape = PartitionShape::Halves { left: SeatSet::NONE.with(Seat(0)).with(Seat(1)) };
    let faults = [
        (
            5_000,
            Fault::Partition { shape, way: Direction::Both, hold: true, lasting: nanos(4_000) },
        ),
        (5_000, Fault::Pause { target: seat(0), lasting: nanos(2_000) }),
        (5_000, Fault::Pause { target: seat(1), lasting: nanos(2_000) }),
    ];
    let notes = play_with(5, (1, 14), &faults, |me| async move {
        let state = node(&me).await?.state();
        if me.index() == 2 {
            state.set("k", "old").await?;
            at(6_500).await;
            state.set("k", "new").await?;
            assert!(now() < 7_000);
        } else if me.index() == 1 {
            at(7_010).await;
            assert_eq!(state.get("k").await?.map(|item| item.value), Some("new".into()));
            note(&me, "read");
        }
        Ok(())
    });
    notes.time("read");
}

#[test]
fn a_sender_that_completes_no_quorum_is_found() {
    assert_found(
        "any-sender-confirms-read",
        a_deposed_leader_and_one_follower_of_five_serve_no_stale_read,
    );
}
