//! The rules for TTLs: each lock has its own, and records have none.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant, certain};
use tokio::time::sleep;

use super::connection::Pair;
use super::patience::{POLL, eventually};
use super::{LONG_TTL, expect};

/// The TTL of locks that the suite lets expire. A store that rounds it down to whole seconds loses almost half of it.
const SHORT_TTL: Duration = Duration::from_millis(1_900);

/// How long one of those locks is extended before it expires.
const EXTENDED_FOR: Duration = Duration::from_secs(3);

pub(super) async fn check(pair: Pair<'_>, prefix: &str) -> Result<(), String> {
    let Pair { one, other } = pair;
    let [long, key, left, extended, watched] =
        ["long", "record", "left", "extended", "watched"].map(|name| format!("{prefix}/{name}"));
    one.create(&key, b"1").await?;

    // This lock is extended before the short ones. If a store uses one TTL for all locks or all extensions, it is gone
    // by the time they have expired, whatever that TTL is.
    let token = one.acquire(&long, LONG_TTL).await?;
    // A repeated call must not shorten it.
    expect(one.acquire(&long, SHORT_TTL).await? == token, "the same owner gets the same ticket")?;
    expect(one.extend(&long, token).await?, "the holder can extend its lock")?;
    // A store may count the TTL from when a connection first sees the lock.
    let holder = other.holder(&long).await?;

    tokio::try_join!(
        expires_among_rivals(pair, &left, Duration::ZERO),
        expires_among_rivals(pair, &extended, EXTENDED_FOR),
        expires_without_rivals(pair, &watched),
    )?;
    let is_held = holder.is_some() && other.holder(&long).await? == holder;
    expect(is_held, "a lock with a long ttl expired with the short ones")?;
    expect(other.get(&key).await?.is_some(), "a record expired")?;
    one.release(&long, token).await
}

/// Extends a lock for `extended_for`, and then lets it expire, while rivals keep racing for it.
async fn expires_among_rivals(
    pair: Pair<'_>,
    name: &str,
    extended_for: Duration,
) -> Result<(), String> {
    let began = BootClock.now();
    let first = pair.one.acquire(name, SHORT_TTL).await?;
    let mut renewed = began;
    let second = loop {
        let now = BootClock.now();
        if now.since(began) >= extended_for {
            break eventually("a lock expires soon after its ttl", || pair.contend(name)).await?;
        }
        match pair.one.extend(name, first).await? {
            true => renewed = now,
            false => may_have_expired(renewed)?,
        }
        if let Some(second) = pair.contend(name).await? {
            break second;
        }
        sleep(POLL).await;
    };
    may_have_expired(renewed)?;
    expect(second > first, "tickets rise after an expiry")?;
    expect(!pair.one.extend(name, first).await?, "an expired ticket extended the lock")?;
    pair.other.release(name, second).await
}

/// A standby only reads the holder, so the lock must expire without a call of `try_lock`.
async fn expires_without_rivals(pair: Pair<'_>, name: &str) -> Result<(), String> {
    let began = BootClock.now();
    let token = pair.one.acquire(name, SHORT_TTL).await?;
    let is_free = || async { Ok(pair.other.holder(name).await?.is_none().then_some(())) };
    eventually("an expired lock has no holder", is_free).await?;
    may_have_expired(began)?;
    pair.one.release(name, token).await
}

/// `renewed` is a moment before the last request that acquired or extended the lock.
fn may_have_expired(renewed: Instant) -> Result<(), String> {
    expect(
        BootClock.now().since(renewed) >= certain(SHORT_TTL),
        "a lock expired before 0.8 of its ttl had passed since it was acquired or extended",
    )
}
