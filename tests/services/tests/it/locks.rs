//! What `docs/guides/locks.md` promises to holders and waiters, with literal times.

use std::time::Duration;

use quorate::Config;
use quorate::errors::LockError;
use quorate::parts::LockService as _;
use quorate_core::{BootClock, Clock as _};
use quorate_dist_state::State;
use quorate_dist_state::internal::Backend;
use quorate_lock::MemoryLocks;
use quorate_sim::{Direction, Fault};
use tokio::time::{sleep, timeout};

use crate::support::scene::{
    Actor, FOREVER, at, client_of, crash, nanos, node, note, now, partition, play, seat,
};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

/// Holds the lock `x` until the time `until`.
async fn hold(state: State, until: u64) -> anyhow::Result<()> {
    let lock = state.lock("x", HOUR).await?;
    at(until).await;
    Ok(lock.release().await?)
}

/// Asks for the lock `x` at the time `from`, reports `text` when it has it, and releases it.
async fn wait(me: &Actor, state: State, from: u64, text: &str) -> anyhow::Result<()> {
    at(from).await;
    let lock = state.within(FOREVER).lock("x", HOUR).await?;
    note(me, text);
    Ok(lock.release().await?)
}

#[test]
fn two_guards_of_one_owner_are_independent_from_the_first_moment() {
    let notes = play((1, 10), &[], |me| async move {
        let node = me.node(Config::builder().enable_state().build()?).await?;
        if me.index() == 1 {
            let owner = node.state().owner("job-7");
            let (first, second) = tokio::try_join!(owner.lock("x", HOUR), owner.lock("x", HOUR))?;
            first.release().await?;
            assert_eq!(node.state().acquire_lock("x", HOUR, SECOND).await?, None);
            second.state().set("k", "held").await?;
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}

#[test]
fn a_guard_counts_its_time_from_the_request_and_not_from_its_creation() {
    let notes = play((1, 10), &[], |me| async move {
        let locks = MemoryLocks::new();
        let ttl = 9 * SECOND;
        at(1_000).await;
        let since = BootClock.now();
        let ticket = locks.try_lock("x", "a", ttl).await?.expect("it is free");
        at(3_900).await;
        let (lock, keeping) = quorate_lock::hold(locks, ("x".to_owned(), ticket), since, ttl);
        tokio::spawn(keeping);
        let until = || now() + (lock.until() - tokio::time::Instant::now()).as_millis() as u64;
        assert!((8_198..=8_200).contains(&until()), "{}", until());
        // The first extension is due 3 s after the request.
        at(4_100).await;
        assert!((11_198..=11_210).contains(&until()), "{}", until());
        note(&me, "done");
        Ok(())
    });
    notes.time("done");
}

#[test]
fn z2_a_lock_that_is_dropped_while_the_leader_fails_is_free_right_after_the_election() {
    for outage in [vec![0], vec![0, 2]] {
        let faults: Vec<_> =
            outage.iter().map(|node| (5_000, partition(*node, Direction::Both, 20_000))).collect();
        let notes = play((1, 40), &faults, |me| async move {
            let state = node(&me).await?.state();
            if me.index() == 1 {
                let lock = state.lock("x", HOUR).await?;
                at(5_010).await;
                drop(lock);
                wait(&me, state, 5_020, "free").await?;
            }
            Ok(())
        });
        let limit = if outage.len() == 1 { 7_000 } else { 28_000 };
        assert!(notes.time("free") < limit, "{notes:?}");
    }
}

#[test]
fn a_waiter_that_gives_up_leaves_the_queue_at_once_over_both_links() {
    async fn give_up(me: &Actor, state: State, text: &str) -> anyhow::Result<()> {
        let a = state.within(FOREVER).owner("a");
        let b = state.within(SECOND).owner("b");
        let x = a.lock("x", HOUR).await?;
        let y = b.lock("y", HOUR).await?;
        assert!(timeout(SECOND, a.lock("y", HOUR)).await.is_err());
        sleep(SECOND / 10).await;
        // If `a` still waited for `y`, this would be a deadlock.
        let refused = b.lock("x", HOUR).await;
        assert!(
            refused
                .as_ref()
                .is_err_and(|error| matches!(error.lock_error(), Some(LockError::Held { .. }))),
            "{refused:?}"
        );
        tokio::try_join!(x.release(), y.release())?;
        note(me, text);
        Ok(())
    }
    let notes = play((1, 10), &[], |me| async move {
        let state = node(&me).await?.state();
        if me.index() == 1 {
            give_up(&me, state, "local").await?;
            give_up(&me, client_of(&me, 2).await?.state(), "remote").await?;
        }
        Ok(())
    });
    assert!(notes.time("local") < notes.time("remote"));
}

/// When a live waiter gets the lock, if the six before it die at 15 s.
fn next_after_dead_waiters(released_at: u64) -> u64 {
    let notes = play((1, 40), &[(15_000, crash(2, 100_000))], move |me| async move {
        let state = node(&me).await?.state();
        match me.index() {
            0 => hold(state, released_at).await,
            1 => wait(&me, state, 15_500, "live").await,
            _ => {
                at(3_000).await;
                for _ in 0..6 {
                    let state = state.within(FOREVER);
                    tokio::spawn(async move { state.lock("x", SECOND).await });
                }
                Ok(())
            }
        }
    });
    notes.time("live")
}

#[test]
fn many_dead_waiters_block_a_lock_only_once() {
    let acquired_at = next_after_dead_waiters(16_000);
    assert!(acquired_at < 26_600, "{acquired_at}");
}

/// In the worst case, a dead waiter gets its turn just before its place expires.
#[test]
fn dead_waiters_block_a_lock_for_at_most_twenty_seconds() {
    let releases = [20_000, 22_000, 24_000, 26_000];
    let blocked = releases.map(|time| next_after_dead_waiters(time) - 15_000);
    assert!(blocked.iter().all(|millis| *millis <= 20_000), "{blocked:?}");
    assert!(
        blocked.iter().any(|millis| *millis > 15_000),
        "no dead waiter had a late turn: {blocked:?}"
    );
}

/// The client runs in process 2 and waits at node 0.
fn next_after_a_remote_waiter(fault: Fault, released_at: u64) -> u64 {
    let notes = play((1, 40), &[(4_000, fault)], move |me| async move {
        let state = node(&me).await?.state();
        match me.index() {
            0 => hold(state, released_at).await,
            1 => wait(&me, state, 3_500, "next").await,
            _ => wait(&me, client_of(&me, 0).await?.state(), 3_000, "dead").await,
        }
    });
    notes.time("next") - released_at
}

#[test]
fn a_remote_waiter_that_falls_silent_blocks_a_lock_for_ten_seconds_at_most() {
    let silent = || Fault::Pause { target: seat(2), lasting: nanos(100_000) };
    assert!(next_after_a_remote_waiter(silent(), 5_000) < 10_600);
    assert!(next_after_a_remote_waiter(silent(), 14_100) < 100);
}

#[test]
fn a_remote_waiter_that_crashes_leaves_the_queue_after_two_seconds() {
    assert!(next_after_a_remote_waiter(crash(2, 100_000), 6_300) < 100);
}

#[test]
fn waiters_keep_their_order_through_long_waits_and_short_outages() {
    let outage = [0, 2].map(|node| (5_000, partition(node, Direction::Both, 5_000)));
    let lost_connection = [(5_000, Fault::Reset { target: seat(1), half: false })];
    for faults in [&[][..], &outage, &lost_connection, &[(5_000, crash(2, 100_000))]] {
        for seed in 0..3 {
            let notes = play((seed, 50), faults, |me| async move {
                let state = node(&me).await?.state();
                if me.index() == 1 {
                    let client = quorate_client::Client::connect(me.seeds()).await?;
                    tokio::try_join!(
                        hold(state.clone(), 45_000),
                        wait(&me, client.state(), 3_000, "first"),
                        wait(&me, state.clone(), 3_500, "second"),
                        wait(&me, state, 40_000, "third"),
                    )?;
                }
                Ok(())
            });
            let times = ["first", "second", "third"].map(|text| notes.time(text));
            assert!(times.is_sorted() && times[2] < 45_300, "{faults:?}: {notes:?}");
        }
    }
}

#[test]
fn waiters_whose_places_expire_in_a_long_outage_still_get_the_lock() {
    let outage = [0, 2].map(|node| (5_000, partition(node, Direction::Both, 25_000)));
    let notes = play((1, 50), &outage, |me| async move {
        let state = node(&me).await?.state();
        if me.index() == 1 {
            let client = quorate_client::Client::connect(me.seeds()).await?;
            tokio::try_join!(
                hold(state.clone(), 45_000),
                wait(&me, client.state(), 3_000, "remote"),
                wait(&me, state, 3_500, "local"),
            )?;
        }
        Ok(())
    });
    assert!(notes.time("remote").max(notes.time("local")) < 45_300, "{notes:?}");
}

/// The node releases the call of a lost connection two seconds later. By then the client holds the lock.
#[test]
fn a_client_that_reconnects_while_it_waits_keeps_the_lock_that_it_then_gets() {
    let reset = Fault::Reset { target: seat(1), half: false };
    let notes = play((1, 20), &[(4_000, reset)], |me| async move {
        let state = node(&me).await?.state();
        match me.index() {
            0 => hold(state, 5_000).await?,
            1 => {
                at(3_000).await;
                let lock = client_of(&me, 2).await?.lock("x", HOUR).await?;
                at(15_000).await;
                lock.state().set("k", "held").await?;
                note(&me, "held");
            }
            _ => {}
        }
        Ok(())
    });
    notes.time("held");
}

#[test]
fn a_call_ends_a_second_after_its_deadline_even_if_its_turn_cannot_be_claimed() {
    let notes =
        play((1, 30), &[(10_900, partition(1, Direction::Out, 100_000))], |me| async move {
            let state = node(&me).await?.state();
            match me.index() {
                0 => hold(state, 10_950).await?,
                1 => {
                    at(4_000).await;
                    let ended = state.within(8 * SECOND).lock("x", HOUR).await;
                    assert!(
                        ended.as_ref().is_err_and(|error| matches!(
                            error.lock_error(),
                            Some(LockError::Unknown { .. })
                        )),
                        "{ended:?}"
                    );
                    note(&me, "ended");
                }
                _ => {}
            }
            Ok(())
        });
    assert!((12_000..13_200).contains(&notes.time("ended")), "{notes:?}");
}

#[test]
fn a_remote_watch_that_nobody_polled_past_its_deadline_waits_again_for_its_node() {
    let notes = play((1, 80), &[(5_000, crash(0, 57_000))], |me| async move {
        let node = node(&me).await?;
        if me.index() == 1 {
            let client = client_of(&me, 0).await?;
            let mut watch =
                Backend::of(&client).link().changes("k".into(), node.status().revision.into());
            at(8_000).await;
            assert!(timeout(SECOND, watch.next()).await.is_err(), "it is still connecting");
            at(60_000).await;
            node.state().set("k", "v").await?;
            // The stream keeps its pending request, which reports the outage.
            let outage = watch.next().await.transpose().unwrap_err();
            assert_eq!(outage.kind(), quorate::ErrorKind::Unavailable);
            assert!(matches!(watch.next().await, Some(Ok(quorate::state::Watched::Changed(_)))));
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}
