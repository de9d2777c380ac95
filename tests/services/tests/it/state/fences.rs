//! Calls under nested locks, and under a lock that is lost.

use std::time::Duration;

use quorate::ErrorKind;
use quorate_dist_state::State;
use quorate_sim::{Direction, Fault};

use super::over_both_links;
use crate::support::scene::{at, now, partition};
use crate::support::tricky_link::{Trick, Tricky};

const TTL: Duration = Duration::from_secs(3);

async fn write(state: &State) -> Result<(), ErrorKind> {
    state.collection::<u32>("n/").set("a", &1).await.map_err(|error| error.kind())
}

#[test]
fn an_outer_lock_fences_until_its_holder_releases_it() {
    async fn check(state: State) -> anyhow::Result<()> {
        let first = state.lock("a", TTL).await?;
        let second = first.state().lock("b", TTL).await?;
        let third = second.state().lock("c", TTL).await?;
        let fenced = third.state();
        assert_eq!(write(&fenced).await, Ok(()));
        second.release().await?;
        assert_eq!(write(&fenced).await, Ok(()));

        state.release_lock("a", first.token()).await?;
        assert_eq!(write(&fenced).await, Err(ErrorKind::LockLost));
        first.lost().await;
        drop(first);
        assert_eq!(
            write(&fenced).await,
            Err(ErrorKind::LockLost),
            "it was not the holder's to release"
        );
        assert!(fenced.get("n/a").await?.is_some());

        let again = fenced.lock("a", TTL).await?;
        assert_eq!(write(&again.state()).await, Ok(()));
        Ok(())
    }
    over_both_links!(&[], check);
}

#[test]
fn calls_in_an_outage_end_soon_after_their_lock() {
    async fn check(state: State) -> anyhow::Result<()> {
        let outer = state.within(TTL * 1_000).lock("a", TTL).await?;
        let inner = outer.state().lock("b", TTL * 100).await?;
        let numbers = inner.state().collection::<u32>("n/");
        numbers.set("a", &1).await?;
        at(6_100).await;
        let updates =
            futures_util::future::join_all((0..20).map(|_| numbers.update("a", |n| *n += 1)));
        let (set, read, updates) =
            tokio::join!(biased; numbers.set("a", &2), numbers.get("a"), updates);
        assert!(now() < 11_000, "{}", now());
        assert_eq!(set.map_err(|error| error.kind()), Err(ErrorKind::Unknown));
        assert!(read.is_err() && updates.iter().all(Result::is_err));
        Ok(())
    }
    const FAULTS: [(u64, Fault); 2] = [
        (6_000, partition(0, Direction::Both, 25_000)),
        (6_000, partition(1, Direction::Both, 25_000)),
    ];
    over_both_links!(&FAULTS, check);
}

#[test]
fn a_block_fences_the_outer_handle() {
    async fn check(state: State) -> anyhow::Result<()> {
        let block = state.lock("a", TTL).await?.run(async |lock| {
            assert_eq!(write(&state).await, Ok(()));
            state.release_lock("a", lock.token()).await.expect("released");
            assert_eq!(write(&state).await, Err(ErrorKind::LockLost));
            assert_eq!(write(&state.unfenced()).await, Ok(()));
        });
        assert!(block.await.is_some());
        assert_eq!(write(&state).await, Ok(()));
        Ok(())
    }
    over_both_links!(&[], check);
}

/// With other conditions, the store would take the resend for another command with the same number.
#[test]
fn a_resend_keeps_its_conditions_although_an_outer_lock_was_released_meanwhile() {
    async fn check(state: State) -> anyhow::Result<()> {
        let outer = state.lock("a", TTL).await?;
        let inner = outer.state().lock("b", TTL).await?;
        let lossy = inner.state().wrap_link(Tricky::new(&inner.state(), Trick::LoseResponseLate));
        let numbers = lossy.collection::<u32>("n/");
        let add = lossy.transact(async |tx| tx.update_or_default(&numbers, "a", |n| *n += 1).await);
        let release = async {
            while state.get("n/a").await.is_ok_and(|item| item.is_none()) {}
            outer.release().await
        };
        let (added, released) = tokio::join!(biased; add, release);
        released?;
        assert_eq!(added?, 1);
        Ok(())
    }
    over_both_links!(&[], check);
}
