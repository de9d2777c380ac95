//! Turns and claims: transactions that compete for a key need few attempts, and every process makes progress.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use quorate::{Error, ErrorKind};
use quorate_dist_state::State;
use tokio::time::sleep;

use super::over_both_links;
use crate::support::scene::{Actor, Notes, at, client_of, crash, node, note, now, play};

/// Increments `keys`, and pauses for `delay_ms` before the commit. Returns how often the closure has run.
async fn increment(state: &State, keys: &[&str], delay_ms: u64) -> Result<u32, Error> {
    let numbers = state.collection::<u32>("n/");
    let attempts = AtomicU32::new(0);
    let added = state.transact(async |tx| {
        attempts.fetch_add(1, Relaxed);
        for key in keys {
            tx.update_or_default(&numbers, key, |n| *n += 1).await?;
        }
        sleep(Duration::from_millis(delay_ms)).await;
        Ok(())
    });
    added.await.map(|()| attempts.load(Relaxed))
}

/// Keeps `tasks` busy with one key until `end`, and notes their attempts and commits. No call may fail.
async fn compete(me: &Actor, state: &State, tasks: u32, end: u64) -> anyhow::Result<()> {
    let work = |_| async {
        while now() < end {
            for _ in 0..increment(state, &["hot"], 0).await? {
                note(me, "attempt");
            }
            note(me, "commit");
        }
        anyhow::Ok(())
    };
    try_join_all((0..tasks).map(work)).await.map(drop)
}

fn count_since(notes: &Notes, text: &str, time: u64) -> usize {
    notes.all(text).iter().filter(|(at, _)| *at >= time).count()
}

#[test]
fn followers_get_a_fifth_of_the_commits_each_and_few_attempts_are_wasted() {
    let notes = play((1, 12), &[], |me| async move {
        // The timeout is so long that only the number of conflicts can start the claims.
        let state = node(&me).await?.state().within(Duration::from_secs(600));
        compete(&me, &state, 5, 9_000).await
    });
    let commits = notes.all("commit");
    let shares = [0, 1, 2].map(|process| commits.iter().filter(|it| it.1 == process).count());
    assert!(shares.iter().all(|share| share * 5 >= commits.len()), "{shares:?}");
    let attempts = notes.all("attempt").len() as f64 / commits.len() as f64;
    assert!(attempts <= 2.3, "{attempts}");
    let successive = commits.windows(2).filter(|pair| pair[0].1 == pair[1].1).count();
    assert!(successive * 4 > commits.len(), "tasks don't share their claim: {successive}");
}

/// Its first call has time for only six attempts.
#[test]
fn a_distant_client_commits_beside_a_busy_leader() {
    let notes = play((1, 15), &[], |me| async move {
        let state = node(&me).await?.state();
        if me.index() == 0 {
            compete(&me, &state, 4, 12_000).await?;
        } else if me.index() == 1 {
            let client = client_of(&me, 2).await?;
            increment(&client.within(Duration::from_secs(2)), &["hot"], 250).await?;
            for delay_ms in [40, 40, 200] {
                increment(&client, &["cold", "hot"], delay_ms).await?;
            }
            note(&me, "done");
        }
        Ok(())
    });
    assert!(notes.time("done") < 11_000);
}

#[test]
fn a_process_stops_claiming_once_its_competitors_have_left() {
    let notes = play((1, 10), &[], |me| async move {
        let node = node(&me).await?;
        compete(&me, &node.state(), 1, if me.index() == 1 { 7_000 } else { 4_000 }).await?;
        at(7_200).await;
        assert_eq!(node.stats().locks.held, 0);
        Ok(())
    });
    let commits = count_since(&notes, "commit", 5_000);
    assert!(commits > 20);
    assert_eq!(count_since(&notes, "attempt", 5_000), commits);
}

/// A dead waiter blocks a lock for 10 s, which is longer than the timeout.
#[test]
fn a_process_that_dies_in_the_queue_of_a_claim_fails_no_transaction() {
    for crashed_at in [4_000, 4_030, 4_060] {
        let notes = play((1, 12), &[(crashed_at, crash(2, 100_000))], |me| async move {
            compete(&me, &node(&me).await?.state(), 6, 7_500).await
        });
        assert!(count_since(&notes, "commit", 5_500) > 60, "{crashed_at}");
    }
}

#[test]
fn opposite_orders_of_keys_do_not_deadlock() {
    let notes = play((1, 12), &[], |me| async move {
        let state = &node(&me).await?.state();
        let work = |keys: [&'static str; 2]| async move {
            while now() < 8_000 {
                increment(state, &keys, 0).await?;
            }
            anyhow::Ok(())
        };
        try_join_all([["a", "b"], ["b", "a"], ["b", "c"], ["c", "a"]].map(work)).await?;
        note(&me, "done");
        Ok(())
    });
    assert_eq!(notes.all("done").len(), 3);
}

#[test]
fn an_overloaded_key_keeps_committing_and_gives_every_call_a_definite_outcome() {
    async fn check(state: State) -> anyhow::Result<()> {
        let state = &state.within(Duration::from_secs(1));
        let call = |number: u64| async move {
            sleep(Duration::from_millis(number * 5)).await;
            increment(state, &["hot"], 0).await.map_err(|error| error.kind())
        };
        let results = join_all((0..600).map(call)).await;
        assert!(results.iter().all(|it| matches!(it, Ok(1 | 2) | Err(ErrorKind::Contended))));
        let commits = results.iter().flatten().count();
        assert_eq!(state.collection::<usize>("n/").get("hot").await?, Some(commits));
        // A commit takes about 30 ms, and these calls arrived during the last second.
        assert!(results[400..].iter().flatten().count() > 20);
        assert_eq!(increment(state, &["hot"], 0).await?, 1);
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn calls_in_the_queue_of_a_hot_key_do_not_block_their_other_keys() {
    async fn check(state: State) -> anyhow::Result<()> {
        let crowd = try_join_all((0..40).map(|_| increment(&state, &["hot"], 0)));
        let after = |millis, keys: &'static [&str]| {
            let state = &state;
            async move {
                sleep(Duration::from_millis(millis)).await;
                increment(state, keys, 0).await
            }
        };
        let (_, queued, bystander) =
            tokio::try_join!(crowd, after(100, &["cold", "hot"]), after(300, &["cold"]))?;
        assert_eq!((queued, bystander), (2, 1));
        Ok(())
    }
    over_both_links!(&[], check);
}

/// All first attempts want the same invoice, whose key sorts before that of the counter.
#[test]
fn a_key_that_is_derived_from_a_hot_one_starves_no_call() {
    async fn check(state: State) -> anyhow::Result<()> {
        let numbers = state.collection::<u32>("n/");
        let work = |_| async {
            while now() < 8_000 {
                let attempts = AtomicU32::new(0);
                let billed = state.transact(async |tx| {
                    assert!(attempts.fetch_add(1, Relaxed) < 2);
                    let number = tx.update_or_default(&numbers, "next", |n| *n += 1).await?;
                    tx.create(&numbers, &format!("invoice/{number}"), &number).await
                });
                billed.await?;
            }
            anyhow::Ok(())
        };
        try_join_all((0..32).map(work)).await.map(drop)
    }
    over_both_links!(&[], check);
}
