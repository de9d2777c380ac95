//! Transactions beside other writers. A raw write inside the closure stands for one at the worst moment.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use quorate::{Error, ErrorKind, State};
use tokio::task::JoinSet;

use super::kind;

pub(super) async fn check(state: &State, other: &State) -> anyhow::Result<()> {
    a_token_that_moves_is_seen_exactly_once(state, other).await?;
    any_changed_read_fails_the_commit(state, other).await?;
    a_change_before_its_read_costs_no_retry(state, other).await?;
    a_lost_lock_is_final(state).await?;
    the_tasks_of_a_process_need_at_most_two_attempts(state).await
}

/// The token moves between the two reads, so the second finds either a newer item or none.
async fn a_token_that_moves_is_seen_exactly_once(
    state: &State,
    other: &State,
) -> anyhow::Result<()> {
    let places = state.collection::<u32>("place/");
    places.set("a", &1).await?;
    for (from, to) in [("place/a", "place/b"), ("place/b", "place/a")] {
        let attempts = AtomicU32::new(0);
        let looked = state.transact(async |tx| {
            let first = tx.get(&places, "a").await?;
            if attempts.fetch_add(1, Relaxed) == 0 {
                let _ = other.transaction().delete(from).set(to, "1").commit().await?;
            }
            assert_eq!(tx.get(&places, "a").await?, first, "a read is repeatable");
            let second = tx.get(&places, "b").await.expect("a conflict bypasses the closure");
            assert_eq!(first.xor(second), Some(1), "the closure sees a torn state");
            Ok::<_, Error>(())
        });
        looked.await?;
        assert_eq!(attempts.into_inner(), 2);
    }
    Ok(())
}

/// The source is only read, so this is also write skew. It is absent the first time.
async fn any_changed_read_fails_the_commit(state: &State, other: &State) -> anyhow::Result<()> {
    let numbers = state.collection::<u32>("skew/");
    for value in [1, 2] {
        let attempts = AtomicU32::new(0);
        let copied = state.transact(async |tx| {
            let source = tx.get(&numbers, "source").await?;
            if attempts.fetch_add(1, Relaxed) == 0 {
                other.set("skew/source", value.to_string()).await?;
            }
            tx.set(&numbers, "copy", &source.unwrap_or(0)).await
        });
        copied.await?;
        assert_eq!(numbers.get("copy").await?, Some(value));
    }
    Ok(())
}

async fn a_change_before_its_read_costs_no_retry(
    state: &State,
    other: &State,
) -> anyhow::Result<()> {
    let numbers = state.collection::<u32>("advance/");
    let attempts = AtomicU32::new(0);
    let looked = state.transact(async |tx| {
        assert_eq!(attempts.fetch_add(1, Relaxed), 0);
        tx.get(&numbers, "a").await?;
        other.set("advance/b", "1").await?;
        other.set("advance/c", "2").await?;
        tx.get(&numbers, "b").await?;
        // The snapshot now includes `c`. Another check would fail because of this write.
        other.set("advance/a", "3").await?;
        tx.get(&numbers, "c").await
    });
    assert_eq!(looked.await?, Some(2));
    Ok(())
}

async fn a_lost_lock_is_final(state: &State) -> anyhow::Result<()> {
    let lock = state.lock("ledger", Duration::from_secs(600)).await?;
    let fenced = lock.state();
    let under_lock = lock.state().collection::<u32>("fenced/");
    fenced.transact(async |tx| tx.set(&under_lock, "a", &1).await).await?;

    let numbers = state.collection::<u32>("fenced/");
    let late = fenced.transact(async |tx| {
        tx.update(&numbers, "a", |n| *n += 1).await?;
        assert!(state.release_lock("ledger", lock.token()).await?, "the closure runs only once");
        Ok(())
    });
    assert_eq!(kind(late.await), Some(ErrorKind::LockLost));
    assert_eq!(numbers.get("a").await?, Some(1));
    Ok(())
}

async fn the_tasks_of_a_process_need_at_most_two_attempts(state: &State) -> anyhow::Result<()> {
    let pay = |payer: u32| {
        let state = state.clone();
        async move {
            let accounts = state.collection::<i64>("hot/");
            let mut names = [payer.to_string(), "till".to_owned()];
            for _ in 0..4 {
                names.reverse();
                let attempts = AtomicU32::new(0);
                let paid = state.transact(async |tx| {
                    assert!(attempts.fetch_add(1, Relaxed) < 2);
                    tx.update_or_default(&accounts, &names[0], |cents| *cents += 1).await?;
                    tx.update_or_default(&accounts, &names[1], |cents| *cents += 1).await
                });
                paid.await.expect("it commits");
            }
        }
    };
    (0..16).map(pay).collect::<JoinSet<_>>().join_all().await;
    assert_eq!(state.collection::<i64>("hot/").get("till").await?, Some(64));
    Ok(())
}
