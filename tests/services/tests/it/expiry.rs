//! How locks and sessions are renewed and expire. In real time, any stall of the machine would change the outcome.

use std::time::Duration;

use quorate::errors::LockError;
use quorate::parts::{Command, Found, Query, ReadLevel};
use quorate::state::{Changes, Op, Watched};
use quorate::{Lock, State};
use quorate_sim::Direction;
use tokio::time::{Instant, sleep, timeout};

use crate::support::scene::{Actor, at, client_of, node, note, partition, play};

const TTL: Duration = Duration::from_secs(6);
const SESSION_TTL: Duration = Duration::from_secs(1);

/// Runs `test` on a follower of a cluster without faults. It must finish within 30 s.
fn check<R>(test: fn(Actor, State) -> R)
where
    R: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let notes = play((1, 30), &[], move |me| async move {
        let state = node(&me).await?.state();
        if me.index() == 1 {
            test(me.clone(), state).await?;
            note(&me, "done");
        }
        Ok(())
    });
    notes.time("done");
}

fn left(lock: &Lock) -> Duration {
    lock.until().duration_since(Instant::now())
}

/// Waits for the next change, which must be the deletion of `key`.
async fn expect_deletion(watch: &mut Changes, key: &str) {
    let next = watch.next().await;
    let is_deleted =
        matches!(&next, Some(Ok(Watched::Changed(it))) if it.key == key && it.value.is_none());
    assert!(is_deleted, "{next:?}");
}

#[test]
fn a_guard_extends_its_lock_before_half_of_its_ttl_has_passed() {
    check(|_, state| async move {
        let lock = state.lock("x", TTL).await?;
        let first = left(&lock);
        for _ in 0..100 {
            sleep(TTL / 50).await;
            assert!(left(&lock) > first - TTL / 2, "{:?}", left(&lock));
        }
        lock.state().set("k", "held").await?;
        Ok(())
    });
}

#[test]
fn a_client_extends_a_lock_that_it_tried_without_waiting() {
    check(|me, _| async move {
        let lock = client_of(&me, 2).await?.within(Duration::ZERO).lock("x", TTL).await?;
        sleep(TTL * 2).await;
        assert!(lock.until() > Instant::now());
        lock.state().set("k", "held").await?;
        Ok(lock.release().await?)
    });
}

/// An operator releases a lock by the ID that `GET /v1/locks` shows.
#[test]
fn a_guard_learns_with_its_next_extension_that_its_lock_was_released() {
    check(|me, state| async move {
        let local = state.lock("local", TTL).await?;
        let remote = client_of(&me, 2).await?.lock("remote", TTL).await?;
        assert!(state.release_lock("local", local.token()).await?);
        assert!(state.release_lock("remote", remote.token()).await?);
        // Without a response to their extensions, the guards would give up only after 0.8 of the TTL.
        timeout(TTL / 2, async { tokio::join!(local.lost(), remote.lost()) }).await?;
        Ok(())
    });
}

/// A program starts again after a crash, and asks for its lock with a longer TTL.
#[test]
fn each_call_of_an_owner_holds_the_lock_for_its_own_ttl() {
    check(|_, state| async move {
        let owner = state.owner("job-7");
        let short = Duration::from_millis(500);
        let id = owner.acquire_lock("x", short, TTL).await?.expect("it is free");
        let lock = owner.lock("x", TTL).await?;
        assert_eq!(lock.token(), id);
        assert_eq!(owner.acquire_lock("x", TTL, TTL).await.unwrap(), Some(id));
        let other = state.within(short * 2).lock("x", TTL).await;
        assert!(
            other
                .as_ref()
                .is_err_and(|error| matches!(error.lock_error(), Some(LockError::Held { .. }))),
            "{other:?}"
        );
        Ok(())
    });
}

/// At first the lock lasts for 10 s, so that its caller can learn of its turn.
#[test]
fn a_lock_soon_has_the_ttl_of_a_caller_that_waited() {
    check(|_, state| async move {
        let first = state.lock("x", TTL).await?;
        let release = async {
            sleep(Duration::from_secs(1)).await;
            first.release().await
        };
        let (next, released) = tokio::join!(state.acquire_lock("x", TTL, TTL), release);
        released?;
        assert!(next?.is_some());
        sleep(Duration::from_millis(500)).await;
        let query = Query::Locks { prefix: "x".into(), after: None };
        let found = state.read(query, ReadLevel::Linearizable).await?;
        let Found::Locks { locks, .. } = found else { panic!("{found:?}") };
        let left = Duration::from_millis(locks[0].expires_in_ms);
        assert!((TTL / 2..=TTL).contains(&left), "{left:?}");
        Ok(())
    });
}

#[test]
fn a_kept_key_outlives_its_ttl_and_ends_with_its_session() {
    check(|_, state| async move {
        let session = state.session(SESSION_TTL).await?;
        let entry = session.keep("service/1", "here").await?;
        let other = session.keep("service/2", "there").await?;
        state.set("service/2", "for ever").await?;
        drop(other);
        let mut watch = state.changes("service/", state.seen());
        // The session is renewed meanwhile, although nothing uses it.
        let changed = timeout(SESSION_TTL * 5, watch.next()).await;
        assert!(changed.is_err(), "{changed:?}");

        session.close().await?;
        expect_deletion(&mut watch, "service/1").await;
        entry.lost().await;
        assert_eq!(state.get("service/2").await?.expect("it stays").value, "for ever");
        Ok(())
    });
}

#[test]
fn a_key_ends_soon_after_nothing_needs_its_session() {
    check(|_, state| async move {
        let session = state.session(SESSION_TTL).await?;
        let entry = session.keep("service/1", "here").await?;
        drop(session);
        let mut watch = state.changes("service/", state.seen());
        let changed = timeout(SESSION_TTL * 5, watch.next()).await;
        assert!(changed.is_err(), "its entry still exists: {changed:?}");
        drop(entry);
        expect_deletion(&mut watch, "service/1").await;
        Ok(())
    });
}

#[test]
fn a_watch_reports_the_key_of_a_session_that_expires() {
    check(|_, state| async move {
        // Unlike `Session::keep`, the plain command starts no renewals.
        let session = state.session(SESSION_TTL).await?;
        let op = Op::Keep { session: session.id(), key: "service/1".into(), value: "here".into() };
        state.write(Command { tag: None, op }).await?;
        let mut watch = state.changes("service/", state.seen());
        expect_deletion(&mut watch, "service/1").await;
        Ok(())
    });
}

#[test]
fn after_a_long_outage_only_the_keys_of_live_holders_remain() {
    let faults = [0, 1].map(|index| (4_000, partition(index, Direction::Both, 46_000)));
    let notes = play((1, 70), &faults, |me| async move {
        let state = node(&me).await?.state();
        let ttl = Duration::from_secs(10);
        let key = |name| format!("{}/{name}", me.index());
        let _local = state.session(ttl).await?.keep(key("local"), "").await?;
        let client = client_of(&me, (me.index() + 1) % 3).await?;
        let _remote = client.session(ttl).await?.keep(key("remote"), "").await?;
        drop(state.session(ttl).await?.keep(key("dead"), "").await?);
        at(60_000).await;
        let left = state.list(key("")).await?.items.into_iter().map(|(key, _)| key);
        assert_eq!(Vec::from_iter(left), [key("local"), key("remote")]);
        note(&me, "done");
        Ok(())
    });
    assert_eq!(notes.all("done").len(), 3);
}
