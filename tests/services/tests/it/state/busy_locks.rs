//! A named owner that waits for a lock and gets only a token, as an HTTP client does.

use std::sync::Arc;
use std::time::Duration;

use quorate::FencingToken;
use quorate::errors::LockError;
use quorate::parts::Command;
use quorate::state::Op;
use quorate_dist_state::{Error, Link, LinkWrapper, State, TakeLock, TakenLock};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::sleep;

use super::over_both_links;
use crate::support::scene::{at, client_of, crash, node, note, now, play};
use crate::support::tricky_link::{Trick, tricky};

const SECOND: Duration = Duration::from_secs(1);
const TTL: Duration = Duration::from_secs(30);

async fn next_index(state: &State) -> anyhow::Result<u64> {
    let op = Op::Set { key: "mark".into(), value: "".into() };
    Ok(state.write(Command { tag: None, op }).await?.log_id.index.0)
}

#[derive(Debug)]
struct CostOf80Turns {
    log_entries: u64,
    /// How many writes, one after the other, take as long.
    serial_writes: u64,
}

async fn pass_a_lock_around(state: State) -> anyhow::Result<CostOf80Turns> {
    let began = now();
    for _ in 0..80 {
        next_index(&state).await?;
    }
    let time_of_80_writes = now() - began;

    let take_turns = |owner: usize| {
        let state = state.owner(format!("owner-{owner}"));
        async move {
            for _ in 0..10 {
                let token = state.acquire_lock("x", TTL, TTL).await?.expect("its turn comes");
                state.release_lock("x", token).await?;
            }
            anyhow::Ok(())
        }
    };
    let first_index = next_index(&state).await?;
    let began = now();
    let owners: JoinSet<_> = (0..8).map(take_turns).collect();
    owners.join_all().await.into_iter().collect::<anyhow::Result<()>>()?;
    let serial_writes = (now() - began) * 80 / time_of_80_writes;
    let log_entries = next_index(&state).await? - first_index;
    Ok(CostOf80Turns { log_entries, serial_writes })
}

#[test]
fn a_turn_takes_four_log_entries_and_the_time_of_two_writes() {
    let notes = play((1, 20), &[], |me| async move {
        let node = node(&me).await?;
        if me.index() == 0 {
            let cost = pass_a_lock_around(node.state()).await?;
            // At first all owners find the lock free, and try it.
            assert!(cost.log_entries <= 80 * 4 + 8, "{cost:?}");
            assert!(cost.serial_writes < 80 * 2 + 40, "{cost:?}");
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}

#[test]
fn a_turn_of_a_client_takes_the_time_of_three_writes() {
    let notes = play((2, 20), &[], |me| async move {
        let _node = node(&me).await?;
        if me.index() == 1 {
            let cost = pass_a_lock_around(client_of(&me, 0).await?.state()).await?;
            assert!(cost.serial_writes < 80 * 3 + 40, "{cost:?}");
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}

/// Sends the link's result, which says more than that of `acquire_lock`.
struct Reporting(mpsc::Sender<Result<TakenLock, Error>>);

impl LinkWrapper for Reporting {
    async fn take_lock(&self, link: &Arc<dyn Link>, call: TakeLock) -> Result<TakenLock, Error> {
        let taken = link.take_lock(call).await;
        self.0.send(taken.clone()).await.expect("the test waits for it");
        taken
    }
}

/// The owner waits second in the queue, from 3 s on for `wait`. Its turn comes at 4 s, and its link plays `trick`.
async fn wait_behind_another(
    state: &State,
    trick: Trick,
    wait: Duration,
) -> anyhow::Result<JoinHandle<Result<TakenLock, Error>>> {
    let first = state.lock("x", TTL).await?;
    tokio::spawn(async move {
        at(4_000).await;
        first.release().await
    });
    at(3_000).await;
    let (sender, mut result) = mpsc::channel(1);
    let state = tricky(state, trick).wrap_link(Reporting(sender)).owner("me");
    let owner = tokio::spawn(async move {
        let _ = state.acquire_lock("x", TTL, wait).await;
        result.recv().await.expect("the call has reached the link")
    });
    at(3_500).await;
    Ok(owner)
}

/// Checks that `token` holds the lock, and that its release frees it.
async fn assert_holds(state: &State, token: FencingToken) -> anyhow::Result<()> {
    assert_eq!(state.acquire_lock("x", TTL, Duration::ZERO).await?, None);
    state.release_lock("x", token).await?;
    assert!(state.acquire_lock("x", TTL, SECOND).await?.is_some(), "a stand-in remains");
    Ok(())
}

/// A third waiter gets the lock instead of the owner, and holds it for a second.
async fn lose_the_turn(state: State, trick: Trick) -> anyhow::Result<()> {
    let owner = wait_behind_another(&state, trick, TTL).await?;
    let third = state.lock("x", TTL).await?;
    sleep(SECOND).await;
    assert!(!owner.is_finished(), "the lock is held twice");
    third.release().await?;
    assert_holds(&state, owner.await??.ticket).await
}

/// Runs `check` on a follower's node. Only a node sends the join and the release together.
fn on_a_node<F>(check: fn(State) -> F)
where
    F: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let notes = play((1, 40), &[], move |me| async move {
        let node = node(&me).await?;
        if me.index() == 1 {
            check(node.state()).await?;
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}

#[test]
fn an_owner_queues_again_if_the_release_of_its_stand_in_overtakes_its_join() {
    on_a_node(|state| lose_the_turn(state, Trick::DelayJoin));
}

#[test]
fn an_owner_queues_again_if_its_join_is_lost() {
    on_a_node(|state| lose_the_turn(state, Trick::LoseJoin));
}

fn keep_the_turn_of_a_client(trick: Trick) {
    let notes = play((1, 40), &[], move |me| async move {
        let _node = node(&me).await?;
        if me.index() == 1 {
            let state = client_of(&me, 2).await?;
            let owner = wait_behind_another(&state, trick, TTL).await?;
            let third = state.acquire_lock("x", TTL, 3 * SECOND).await?;
            assert_eq!(third, None, "the owner has lost its turn");
            assert_holds(&state, owner.await??.ticket).await?;
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}

/// In an election, a client resends each command after a random pause.
#[test]
fn a_client_keeps_its_turn_if_its_join_is_late_or_lost() {
    keep_the_turn_of_a_client(Trick::DelayJoin);
    keep_the_turn_of_a_client(Trick::LoseJoin);
}

#[test]
fn an_owner_whose_joins_are_all_lost_ends_as_unknown_and_blocks_nobody() {
    async fn check(state: State) -> anyhow::Result<()> {
        let owner = wait_behind_another(&state, Trick::LoseEveryJoin, 3 * SECOND).await?;
        assert!(matches!(owner.await?.unwrap_err().lock_error(), Some(LockError::Unknown { .. })));
        assert!(state.acquire_lock("x", TTL, SECOND).await?.is_some(), "a stand-in remains");
        Ok(())
    }
    over_both_links!(&[], check);
}

/// The leader crashes at various moments of the first hand-over.
#[test]
fn owners_keep_their_order_through_an_election() {
    async fn queue_up(state: State) -> anyhow::Result<()> {
        let first = state.lock("x", TTL).await?;
        let take_turn = |number: u64| {
            let state = state.owner(format!("owner-{number}"));
            async move {
                at(3_000 + number * 100).await;
                let token = state.acquire_lock("x", TTL, TTL).await?.expect("its turn comes");
                let acquired_at = now();
                // The crash may swallow a release.
                while !matches!(state.extend_lock("x", token).await, Ok(false)) {
                    let _ = state.release_lock("x", token).await;
                }
                anyhow::Ok(acquired_at)
            }
        };
        let owners = [0, 1, 2].map(|number| tokio::spawn(take_turn(number)));
        at(4_000).await;
        drop(first);
        let mut times = Vec::new();
        for owner in owners {
            times.push(owner.await??);
        }
        assert!(times.is_sorted(), "{times:?}");
        Ok(())
    }
    for millis in (4_004..4_040).step_by(4) {
        over_both_links!(&[(millis, crash(0, 100_000))], queue_up);
    }
}

#[test]
fn an_owner_gets_its_token_if_a_response_or_the_release_is_lost_as_its_wait_ends() {
    async fn check(state: State, trick: Trick) -> anyhow::Result<()> {
        let owner = wait_behind_another(&state, trick, Duration::from_millis(1_300)).await?;
        assert_holds(&state, owner.await??.ticket).await
    }
    async fn lose_response(state: State) -> anyhow::Result<()> {
        check(state, Trick::LoseResponseToJoin).await
    }
    async fn lose_release(state: State) -> anyhow::Result<()> {
        check(state, Trick::LoseRelease).await
    }
    over_both_links!(&[], lose_response);
    over_both_links!(&[], lose_release);
}

/// A lost join may still arrive, and take the lock.
#[test]
fn a_wait_that_ends_after_a_lost_turn_is_unknown_only_if_the_join_was_lost() {
    async fn error_after(state: State, trick: Trick) -> anyhow::Result<LockError> {
        let owner = wait_behind_another(&state, trick, 3 * SECOND).await?;
        let _third = state.lock("x", TTL).await?;
        let error = owner.await?.expect_err("the third waiter keeps the lock");
        Ok(error.lock_error().expect("it is about the lock").clone())
    }
    async fn lost(state: State) -> anyhow::Result<()> {
        assert!(matches!(error_after(state, Trick::LoseJoin).await?, LockError::Unknown { .. }));
        Ok(())
    }
    async fn refused(state: State) -> anyhow::Result<()> {
        assert!(matches!(error_after(state, Trick::DelayJoin).await?, LockError::Held { .. }));
        Ok(())
    }
    on_a_node(lost);
    on_a_node(refused);
}

/// Their renewals come at once, and are more than the 1,024 requests that a client may have open.
#[test]
fn a_client_keeps_thousands_of_locks() {
    let notes = play((1, 30), &[], |me| async move {
        node(&me).await?;
        if me.index() == 1 {
            let client = client_of(&me, 2).await?;
            let mut locks = Vec::new();
            for batch in 0..25 {
                let lock =
                    |number| client.lock(format!("{batch}/{number}"), Duration::from_secs(10));
                locks.extend(futures_util::future::try_join_all((0..100).map(lock)).await?);
            }
            at(25_000).await;
            let soon = tokio::time::Instant::now() + Duration::from_secs(5);
            assert!(locks.iter().all(|lock| lock.until() > soon));
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}
