//! Many concurrent updates of one key: they share round trips, stay exact, and let other processes in.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use quorate::{ErrorKind, Event};
use quorate_dist_state::{Collection, State};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::over_both_links;
use crate::support::scene::{at, client_of, crash, node, note, now, play};
use crate::support::tricky_link::{Trick, tricky};

async fn increment(counters: Collection<u32>) -> Result<u32, quorate::Error> {
    counters.update_or_default("a", |n| *n += 1).await
}

async fn attempts_to_increment(counters: &Collection<u32>) -> u32 {
    let mut attempts = 0;
    let add = |n: &mut u32| {
        attempts += 1;
        *n += 1;
    };
    counters.update_or_default("a", add).await.expect("an update");
    attempts
}

/// Takes one item from the stock, and returns whether there was one.
async fn buy(stock: &Collection<u32>) -> bool {
    let take = |left: &mut u32| left.checked_sub(1).map(|less| *left = less).ok_or(());
    stock.try_update("tea", take).await.expect("a response").is_ok()
}

#[test]
fn a_burst_of_5_000_succeeds_with_the_default_timeout_and_a_watch_sees_every_value() {
    async fn check(state: State) -> anyhow::Result<()> {
        let counters = state.collection::<u32>("n/");
        let mut events = counters.watch();
        events.next().await.transpose()?;
        let burst: JoinSet<_> = (0..5_000).map(|_| increment(counters.clone())).collect();
        for n in 1..=5_000 {
            assert_eq!(events.next().await.transpose()?, Some(Event::Set("a".to_owned(), n)));
        }
        let results: Result<BTreeSet<u32>, _> = burst.join_all().await.into_iter().collect();
        assert!(results?.into_iter().eq(1..=5_000));
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn callers_in_one_process_need_one_attempt_each_and_share_their_commits() {
    async fn check(state: State) -> anyhow::Result<()> {
        let counters = state.collection::<u32>("n/");
        let burst = || join_all((0..64).map(|_| attempts_to_increment(&counters)));
        // The first burst opens the sessions.
        assert_eq!(burst().await, [1; 64]);
        let began = now();
        assert_eq!(burst().await, [1; 64]);
        // One update takes about 20 ms.
        assert!(now() - began < 200, "{} ms", now() - began);
        Ok(())
    }
    over_both_links!(&[], check);
}

/// Returns the attempts of three callers in one round. The session of the first opens late.
async fn attempts_behind_a_slow_session(state: State, delay_ms: u64) -> Vec<u32> {
    let trick = Trick::DelaySession(Duration::from_millis(delay_ms));
    let counters = tricky(&state, trick).collection::<u32>("n/");
    // The others arrive during the read of this caller, so they share the next round.
    let look = counters.try_update("a", |_| Err(()));
    let burst = join_all((0..3).map(|_| attempts_to_increment(&counters)));
    tokio::join!(look, burst).1
}

#[test]
fn swaps_leave_in_order_even_if_their_sessions_open_out_of_order() {
    async fn check(state: State) -> anyhow::Result<()> {
        assert_eq!(attempts_behind_a_slow_session(state, 200).await, [1, 1, 1]);
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn swaps_do_not_keep_their_sessions_for_long_behind_one_that_is_stuck() {
    async fn check(state: State) -> anyhow::Result<()> {
        assert_eq!(attempts_behind_a_slow_session(state, 2_000).await, [1, 2, 2]);
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn hot_keys_that_need_more_sessions_than_there_are_still_need_one_attempt_each() {
    async fn check(state: State) -> anyhow::Result<()> {
        let keys: Vec<_> = (0..5).map(|key| state.collection::<u32>(&format!("{key}/"))).collect();
        let bursts = keys.iter().map(|key| join_all((0..256).map(|_| attempts_to_increment(key))));
        assert_eq!(join_all(bursts).await, [[1; 256]; 5]);
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn a_burst_leaves_most_sessions_to_other_writes() {
    let notes = play((1, 20), &[], |me| async move {
        let node = node(&me).await?;
        if me.index() == 1 {
            let counters = node.state().collection::<u32>("n/");
            let writes = node.stats().operations.writes.ok;
            join_all((0..2_000).map(|_| attempts_to_increment(&counters))).await;
            let opened_sessions = node.stats().operations.writes.ok - writes - 2_000;
            assert!(opened_sessions <= 256, "{opened_sessions}");
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}

/// Another writer empties the page just before the first of two swaps.
#[test]
fn an_update_is_not_too_large_because_of_a_value_that_was_never_committed() {
    async fn check(state: State) -> anyhow::Result<()> {
        state.collection("p/").set("a", &"x".repeat(600_000)).await?;
        let pages = tricky(&state, Trick::SetFirst("\"\"")).collection::<String>("p/");
        let append = |bytes| pages.update("a", move |page| page.push_str(&"x".repeat(bytes)));
        let look = pages.try_update("a", |_| Err(()));
        let (_, first, second) = tokio::join!(look, append(300_000), append(200_000));
        assert_eq!(first?.len().max(second?.len()), 500_000);

        let look = pages.try_update("a", |_| Err(()));
        let (_, first, second) = tokio::join!(look, append(400_000), append(200_000));
        assert_eq!(first?.len(), 900_000);
        assert_eq!(second.err().map(|error| error.kind()), Some(ErrorKind::Rejected));
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn a_full_state_lets_a_value_shrink_behind_an_update_that_would_grow_it() {
    async fn check(state: State) -> anyhow::Result<()> {
        state.collection("p/").set("a", &"x".repeat(90)).await?;
        let pages = tricky(&state, Trick::RoomFor(100)).collection::<String>("p/");
        let grow = || pages.update("a", |page| page.push_str(&"x".repeat(50)));
        let shrink = || pages.update("a", |page| page.truncate(page.len() - 10));
        let look = || pages.try_update("a", |_| Err(()));
        let (_, grown, shrunk) = tokio::join!(biased; look(), grow(), shrink());
        assert_eq!(grown.map_err(|error| error.kind()), Err(ErrorKind::Unavailable));
        assert_eq!(shrunk?.len(), 80);

        let (_, shrunk, grown) = tokio::join!(biased; look(), shrink(), grow());
        assert_eq!(shrunk?.len(), 70);
        assert_eq!(grown.map_err(|error| error.kind()), Err(ErrorKind::Unavailable));
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn a_full_state_rejects_a_burst_after_at_most_two_attempts_each() {
    async fn check(state: State) -> anyhow::Result<()> {
        let counters = &tricky(&state, Trick::RoomFor(0)).collection::<u32>("n/");
        let try_to_add = |_| async move {
            let mut attempts = 0;
            let result = counters.update_or_default("a", |_| attempts += 1).await;
            assert_eq!(result.map_err(|error| error.kind()), Err(ErrorKind::Unavailable));
            attempts
        };
        assert_eq!(join_all((0..100).map(try_to_add)).await.into_iter().max(), Some(2));
        Ok(())
    }
    over_both_links!(&[], check);
}

/// The leader's process and a follower's keep the key busy, while a client of the third node updates it now and then.
#[test]
fn no_process_starves_another() {
    let notes = play((3, 10), &[], |me| async move {
        let counters = node(&me).await?.state().collection::<u32>("n/");
        let keep_updating = |counters: Collection<u32>| async move {
            let mut slowest = 0;
            while now() < 6_000 {
                let began = now();
                increment(counters.clone()).await.expect("an update");
                slowest = slowest.max(now() - began);
            }
            slowest
        };
        let slowest = if me.index() < 2 {
            let callers: JoinSet<_> = (0..8).map(|_| keep_updating(counters.clone())).collect();
            callers.join_all().await.into_iter().max()
        } else {
            let remote = client_of(&me, 1).await?.collection::<u32>("n/");
            let mut times = Vec::new();
            while now() < 6_000 {
                sleep(Duration::from_millis(100)).await;
                let began = now();
                increment(remote.clone()).await?;
                times.push(now() - began);
            }
            times.into_iter().max()
        };
        assert!(slowest < Some(2_500), "process {} waited {slowest:?} ms", me.index());
        note(&me, "done");
        Ok(())
    });
    assert_eq!(notes.all("done").len(), 3);
}

/// Two processes increment a counter, and every fifth caller gives up. The leader crashes meanwhile.
#[test]
fn each_result_is_committed_once_under_cancellation_competition_and_a_crash() {
    let notes = play((1, 12), &[(2_300, crash(0, 100_000))], |me| async move {
        let counters = node(&me).await?.state().collection::<u32>("n/");
        if me.index() == 0 || now() > 3_000 {
            return Ok(());
        }
        let call = |number: u64| {
            let counters = counters.clone();
            async move {
                sleep(Duration::from_millis(number * 5)).await;
                let patience = if number.is_multiple_of(5) { number } else { 10_000 };
                timeout(Duration::from_millis(patience), increment(counters)).await.ok()
            }
        };
        let callers: JoinSet<_> = (0..100).map(call).collect();
        for result in callers.join_all().await {
            match result {
                Some(count) => note(&me, &count?.to_string()),
                None => note(&me, "cancelled"),
            }
        }
        at(10_000).await;
        for _ in 0..counters.get("a").await?.expect("it exists") {
            note(&me, &format!("counted by {}", me.index()));
        }
        Ok(())
    });
    let total = notes.all("counted by 1").len();
    let cancelled = notes.all("cancelled").len();
    let returned: Vec<usize> =
        (1..=total).map(|count| notes.all(&count.to_string()).len()).collect();
    assert!(returned.iter().all(|times| *times <= 1), "an update is lost: {returned:?}");
    assert_eq!(returned.iter().sum::<usize>() + cancelled, 200);
    assert!(cancelled > 0 && total <= 200, "{cancelled}, {total}");
}

/// Another writer gets in just before the first of two swaps.
#[test]
fn no_swap_of_a_round_overwrites_another_writer() {
    async fn check(state: State) -> anyhow::Result<()> {
        state.set("n/a", "10").await?;
        let counters = tricky(&state, Trick::SetFirst("20")).collection::<u32>("n/");
        // The others arrive during the read of this caller, so they share the next round.
        let look = counters.try_update("a", |_| Err(()));
        let (_, first, second) =
            tokio::join!(look, increment(counters.clone()), increment(counters.clone()));
        assert_eq!(BTreeSet::from([first?, second?]), [21, 22].into());
        Ok(())
    }
    over_both_links!(&[], check);
}

/// Another writer restocks just before the first buyer's swap, so the stock is never zero.
#[test]
fn a_refusal_of_a_value_that_was_never_committed_does_not_count() {
    async fn check(state: State) -> anyhow::Result<()> {
        state.set("n/tea", "1").await?;
        let stock = tricky(&state, Trick::SetFirst("5")).collection::<u32>("n/");
        // The buyers arrive during the read of this caller, so they share the next round.
        let look = stock.try_update("tea", |_| Err(()));
        let (_, first, second) = tokio::join!(look, buy(&stock), buy(&stock));
        assert_eq!((first, second, stock.get("tea").await?), (true, true, Some(3)));
        Ok(())
    }
    over_both_links!(&[], check);
}

/// The second buyer comes after the restocking, but before the response to the first buyer's read.
#[test]
fn a_refusal_never_rests_on_a_read_from_before_the_call() {
    async fn check(state: State) -> anyhow::Result<()> {
        state.set("n/tea", "0").await?;
        let stock = tricky(&state, Trick::DelayReadResponses).collection::<u32>("n/");
        let restock_and_buy = async {
            sleep(Duration::from_millis(100)).await;
            state.set("n/tea", "1").await.expect("a response");
            buy(&stock).await
        };
        assert_eq!(tokio::join!(buy(&stock), restock_and_buy), (false, true));
        Ok(())
    }
    over_both_links!(&[], check);
}

/// Their swaps are refused, and spoil all later ones of the same round.
#[test]
fn a_stream_of_updates_under_a_lost_lock_starves_no_other_caller() {
    async fn check(state: State) -> anyhow::Result<()> {
        let lock = state.lock("x", Duration::from_secs(30)).await?;
        let deposed = lock.state().collection::<u32>("n/");
        // The guard does not learn of this release, so its writes are still sent.
        state.release_lock("x", lock.token()).await?;
        let mut requests = JoinSet::new();
        requests.spawn(async move {
            loop {
                tokio::spawn(increment(deposed.clone()));
                sleep(Duration::from_millis(2)).await;
            }
        });
        sleep(Duration::from_millis(100)).await;
        for count in 1..=5 {
            assert_eq!(
                increment(state.within(Duration::from_secs(1)).collection("n/")).await?,
                count
            );
        }
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn a_burst_on_a_sold_out_or_missing_key_writes_nothing() {
    let notes = play((1, 10), &[], |me| async move {
        let node = node(&me).await?;
        if me.index() == 1 {
            let stock = node.state().collection::<u32>("n/");
            stock.set("tea", &0).await?;
            let writes = node.stats().operations.writes.ok;
            at(3_000).await;
            assert_eq!(join_all((0..500).map(|_| buy(&stock))).await, [false; 500]);
            for missing in join_all((0..500).map(|_| stock.update("milk", |_| ()))).await {
                assert_eq!(missing.map_err(|error| error.kind()), Err(ErrorKind::NotFound));
            }
            assert_eq!(node.stats().operations.writes.ok, writes);
            note(&me, "done");
        }
        Ok(())
    });
    assert!(notes.time("done") < 3_200, "{notes:?}");
}

#[test]
fn large_values_do_not_fill_the_queues_of_the_node() {
    let notes = play((1, 20), &[], |me| async move {
        let node = node(&me).await?;
        if me.index() == 1 {
            let state = node.state().within(Duration::from_secs(15));
            let pages = state.collection::<(u32, String)>("p/");
            pages.set("a", &(0, "x".repeat(600_000))).await?;
            let writes = node.stats().operations.writes.ok;
            for updated in join_all((0..8).map(|_| pages.update("a", |page| page.0 += 1))).await {
                updated?;
            }
            // Two swaps fill a round, so one more session is enough.
            assert!(node.stats().operations.writes.ok - writes <= 8 + 2);
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}

/// It compiles only if the future does not keep a refusal across an await.
#[test]
fn an_update_can_be_spawned_even_if_its_refusal_cannot_be_sent() {
    async fn check(state: State) -> anyhow::Result<()> {
        let numbers = state.collection::<u32>("n/");
        numbers.set("a", &1).await?;
        let refuse = |_: &mut u32| Err(std::rc::Rc::new(()));
        let refused = async move { matches!(numbers.try_update("a", refuse).await, Ok(Err(_))) };
        assert!(tokio::spawn(refused).await?);
        Ok(())
    }
    over_both_links!(&[], check);
}
