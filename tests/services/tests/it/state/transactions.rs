//! Typed transactions with lost responses, outages and deadlines.

use std::future::pending;
use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::try_join_all;
use quorate::{Error, ErrorKind};
use quorate_core::ConsistencyLevel;
use quorate_dist_state::State;
use quorate_sim::{Direction, Fault};
use tokio::time::{sleep, timeout};

use super::over_both_links;
use crate::support::scene::{at, crash, node, note, now, partition, play};
use crate::support::tricky_link::{Trick, Tricky};

/// Increments `n/a` with `trick` played on the commit. Returns the result, and how often the closure has run.
async fn increment(state: &State, trick: Trick) -> (Result<u32, ErrorKind>, u32) {
    let state = state.wrap_link(Tricky::new(state, trick));
    let numbers = state.collection::<u32>("n/");
    let attempts = AtomicU32::new(0);
    let added = state.transact(async |tx| {
        attempts.fetch_add(1, Relaxed);
        tx.update_or_default(&numbers, "a", |n| *n += 1).await
    });
    (added.await.map_err(|error| error.kind()), attempts.into_inner())
}

#[test]
fn a_commit_without_a_response_is_resent_and_its_closure_never_runs_again() {
    async fn check(state: State) -> anyhow::Result<()> {
        assert_eq!(increment(&state, Trick::LoseResponse).await, (Ok(1), 1));
        assert_eq!(increment(&state, Trick::LoseResponseAndSet("10")).await, (Ok(2), 1));
        let unknown = Err(ErrorKind::Unknown);
        assert_eq!(increment(&state, Trick::LoseResponseAndExpire).await, (unknown, 1));
        assert_eq!(state.collection::<u32>("n/").get("a").await?, Some(11));
        Ok(())
    }
    over_both_links!(&[], check);
}

/// Reads two absent keys with a write in between, which needs a check. Returns how often the closure has run.
async fn read_with_check(state: State) -> Result<u32, Error> {
    let numbers = state.collection::<u32>("n/");
    let other = state.at_level(ConsistencyLevel::Quorum);
    let attempts = AtomicU32::new(0);
    let read = state.transact(async |tx| {
        attempts.fetch_add(1, Relaxed);
        tx.get(&numbers, "a").await?;
        other.set("unrelated", "1").await.expect("a response");
        tx.get(&numbers, "b").await
    });
    read.await.map(|_| attempts.load(Relaxed))
}

#[test]
fn a_check_with_an_unknown_outcome_restarts_the_attempt() {
    async fn check(state: State) -> anyhow::Result<()> {
        let state = state.wrap_link(Tricky::new(&state, Trick::LoseResponseAndExpire));
        assert_eq!(read_with_check(state).await?, 2);
        Ok(())
    }
    over_both_links!(&[], check);
}

/// Each read takes 500 ms. The twins change before the first of them is read, and again before that read is checked.
#[test]
fn a_check_includes_the_read_that_caused_it() {
    async fn check(state: State) -> anyhow::Result<()> {
        let slow = state.wrap_link(Tricky::new(&state, Trick::DelayReadResponses));
        let numbers = slow.collection::<u32>("n/");
        let read = slow.transact(async |tx| {
            tx.get(&numbers, "first").await?;
            Ok::<_, Error>([tx.get(&numbers, "a").await?, tx.get(&numbers, "b").await?])
        });
        let write = async {
            for value in ["1", "2"] {
                sleep(Duration::from_millis(350)).await;
                let twins = state.transaction().set("n/a", value).set("n/b", value);
                assert!(twins.commit().await.expect("a response").succeeded);
            }
        };
        assert_eq!(tokio::join!(read, write).0?, [Some(2); 2]);
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn only_the_commit_of_a_strong_transaction_needs_every_node() {
    async fn check(state: State) -> anyhow::Result<()> {
        at(6_000).await;
        let strong = state.at_level(ConsistencyLevel::Strong);
        assert_eq!(read_with_check(strong.clone()).await?, 1);
        let numbers = strong.collection::<u32>("n/");
        assert!(strong.transact(async |tx| tx.set(&numbers, "a", &1).await).await.is_err());
        Ok(())
    }
    over_both_links!(&[(3_000, crash(0, 100_000))], check);
}

#[test]
fn concurrent_reads_share_a_round_trip_and_write_nothing_to_the_log() {
    let notes = play((1, 10), &[], |me| async move {
        let node = node(&me).await?;
        if me.index() == 1 {
            let state = node.state();
            let numbers = state.collection::<u32>("n/");
            let keys: Vec<_> = (0..100).map(|key| key.to_string()).collect();
            let read = state.transact(async |tx| {
                try_join_all(keys.iter().map(|key| tx.get(&numbers, key))).await
            });
            assert_eq!(read.await?, [None; 100]);
            assert_eq!(node.stats().operations.writes.ok, 0);
            note(&me, "done");
        }
        Ok(())
    });
    // One read takes about 10 ms.
    assert!(notes.time("done") < 2_100, "{notes:?}");
}

#[test]
fn the_closure_has_nine_tenths_of_the_timeout() {
    async fn check(state: State) -> anyhow::Result<()> {
        let numbers = state.collection::<u64>("n/");
        let write_after = async |state: State, millis: u64| {
            let written = state.transact(async |tx| {
                sleep(Duration::from_millis(millis)).await;
                tx.set(&numbers, "a", &millis).await
            });
            written.await
        };
        write_after(state.within(Duration::MAX), 6_000).await?;
        write_after(state.clone(), 4_400).await?;
        // The first one returns at the very moment at which its time is up.
        for millis in [4_500, 100_000] {
            let began = now();
            let error = write_after(state.clone(), millis).await.expect_err("it is too slow");
            assert_eq!(error.kind(), ErrorKind::Unavailable);
            assert!(error.to_string().contains("raise the timeout (`within`"), "{error}");
            assert!(now() - began < 5_000);
        }
        assert_eq!(numbers.get("a").await?, Some(4_400));
        Ok(())
    }
    over_both_links!(&[], check);
}

/// Retries after a conflict, and then keeps the turn of `n/a` for as long as it is polled.
async fn keep_turn(state: State) -> Result<(), Error> {
    let state = state.within(Duration::MAX);
    let numbers = state.collection::<u32>("n/");
    let stuck = state.transact(async |tx| {
        if tx.update_or_default(&numbers, "a", |_| ()).await? > 0 {
            pending::<()>().await;
        }
        state.set("n/a", "1").await.expect("a response");
        Ok(())
    });
    stuck.await
}

async fn write_two_keys(state: &State) -> Result<(), Error> {
    let numbers = state.collection::<u32>("n/");
    let written = state.transact(async |tx| {
        tx.set(&numbers, "0", &2).await?;
        tx.set(&numbers, "a", &2).await
    });
    written.await
}

#[test]
fn a_wait_for_a_turn_ends_with_its_cause() {
    async fn check(state: State) -> anyhow::Result<()> {
        let holder = tokio::spawn(keep_turn(state.clone()));
        at(3_000).await;
        let error = write_two_keys(&state).await.expect_err("the turn is busy");
        assert_eq!((error.kind(), error.key()), (ErrorKind::Contended, Some("n/a")));
        assert!((7_000..7_100).contains(&now()), "{}", now());

        let lock = state.lock("x", Duration::from_secs(1)).await?;
        let fenced = lock.state().within(Duration::MAX);
        at(8_000).await;
        let (plain, fenced) = tokio::join!(write_two_keys(&state), write_two_keys(&fenced));
        assert_eq!(plain.map_err(|error| error.kind()), Err(ErrorKind::Unavailable));
        assert_eq!(fenced.map_err(|error| error.kind()), Err(ErrorKind::LockLost));

        at(20_000).await;
        assert_eq!(state.collection::<u32>("n/").get("0").await?, None);
        holder.abort();
        Ok(write_two_keys(&state).await?)
    }
    const OUTAGE: [(u64, Fault); 2] = [
        (9_000, partition(0, Direction::Both, 8_000)),
        (9_000, partition(1, Direction::Both, 8_000)),
    ];
    over_both_links!(&OUTAGE, check);
}

#[test]
fn a_transaction_that_plain_writes_starve_names_their_key() {
    async fn check(state: State) -> anyhow::Result<()> {
        let numbers = state.collection::<u32>("n/");
        let starved = state.transact(async |tx| {
            for key in ["a", "hot", "z"] {
                tx.update_or_default(&numbers, key, |n| *n += 1).await?;
            }
            state.set("n/hot", "0").await.expect("a response");
            Ok::<_, Error>(())
        });
        let error = starved.await.expect_err("it always conflicts");
        assert_eq!((error.kind(), error.key()), (ErrorKind::Contended, Some("n/hot")));
        assert_eq!(numbers.get("a").await?, None);
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn a_slow_closure_that_has_lost_once_names_the_key_that_changed() {
    async fn check(state: State) -> anyhow::Result<()> {
        let numbers = state.collection::<u32>("n/");
        let slow = state.transact(async |tx| {
            tx.create(&numbers, "receipt", &1).await?;
            tx.get(&numbers, "x").await?;
            state.set("n/x", "0").await.expect("a response");
            sleep(Duration::from_millis(2_400)).await;
            Ok::<_, Error>(())
        });
        assert_eq!(slow.await.expect_err("it is too slow for a retry").key(), Some("n/x"));
        Ok(())
    }
    over_both_links!(&[], check);
}

/// A buffered stream leaves its futures like this while the body of its loop runs.
#[test]
fn a_read_that_is_no_longer_polled_holds_up_no_other() {
    async fn check(state: State) -> anyhow::Result<()> {
        let numbers = state.collection::<u32>("n/");
        for polled_ms in (0..40).step_by(4) {
            let read = state.transact(async |tx| {
                tx.get(&numbers, "a").await?;
                state.set("unrelated", "1").await.expect("a response");
                let mut neglected = pin!(tx.get(&numbers, "b"));
                let _ = timeout(Duration::from_millis(polled_ms), &mut neglected).await;
                tx.get(&numbers, "c").await
            });
            assert_eq!(read.await?, None);
        }
        Ok(())
    }
    over_both_links!(&[], check);
}

/// It compiles only if the future does not keep the closure's error across an await.
#[test]
fn a_transaction_can_be_spawned_even_if_its_error_cannot_be_sent() {
    async fn check(state: State) -> anyhow::Result<()> {
        let aborted = async move {
            let abort = |_| async { Err::<(), Box<dyn std::error::Error>>("sold out".into()) };
            state.transact(abort).await.is_err()
        };
        assert!(tokio::spawn(aborted).await?);
        Ok(())
    }
    over_both_links!(&[], check);
}
