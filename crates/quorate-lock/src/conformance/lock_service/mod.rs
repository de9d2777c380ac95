//! The suite that every lock service must pass.
//!
//! It must not fail a correct service that is slow, or whose machine stalls. A lower limit on a time therefore counts
//! from before the request, and an upper limit is generous and leaves stalls out.

mod changes;
mod connection;
mod expiry;
mod job;
mod patience;
mod relay;

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_core::{FencingToken, LockService};

use self::connection::{Connection, Pair};

/// The TTL of locks that must not expire during the suite.
const LONG_TTL: Duration = Duration::from_secs(600);

/// How often each race is repeated.
const ROUNDS: usize = 20;

/// The size of the largest value. The record of a job with many steps comes close to it.
const VALUE_BYTES_MAX: usize = 1_000_000;

/// Checks an implementation of [`LockService`] in about ten seconds: first its calls, and then a real
/// [`Job`](crate::Job) through a crash and a pause. It uses names that begin with `prefix`, which must be unused.
///
/// Prefer [`check_lock_service_pair`] if the service is a client of a store: a single connection may run its calls
/// one after the other, which hides races.
///
/// # Errors
///
/// The first rule that `service` breaks, or an unanswered call.
pub async fn check_lock_service(service: &impl LockService, prefix: &str) -> Result<(), String> {
    check_lock_service_pair(service, service, prefix).await
}

/// Like [`check_lock_service`], over two independent connections to the same store. Callers on both race for locks
/// and records, and each connection must see the changes of the other.
///
/// # Errors
///
/// The first rule that the store breaks, or an unanswered call.
pub async fn check_lock_service_pair(
    one: &impl LockService,
    other: &impl LockService,
    prefix: &str,
) -> Result<(), String> {
    let pair = Pair { one: Connection::new(one), other: Connection::new(other) };
    Box::pin(check(pair, prefix)).await
}

async fn check(pair: Pair<'_>, prefix: &str) -> Result<(), String> {
    let name = |name: &str| format!("{prefix}/{name}");
    exclusion(pair, &name("ü \"lock\"")).await?;
    records(pair, &name("record")).await?;
    deletes(pair, &name("deleted record")).await?;
    sizes(pair, &name("size")).await?;
    tokens(pair, &name("token")).await?;
    names(pair, &name("name")).await?;
    for round in 0..ROUNDS {
        // Each name serves two rounds, because a store may treat new and used names differently.
        lock_race(pair, &name(&format!("lock race {}", round / 2))).await?;
        record_race(pair, &name(&format!("record race {}", round / 2))).await?;
    }
    changes::check(pair, &name("changes/")).await?;

    // Both parts mostly wait, so they run together. A broken rule explains more than a failed job, so it goes first.
    let expiry = async { expiry::check(pair, &name("ttl")).await };
    let job = async { Ok(job::check(pair, &name("job")).await) };
    let ((), job_result) = tokio::try_join!(expiry, job)?;
    job_result
}

fn expect(is_met: bool, rule: &str) -> Result<(), String> {
    if is_met { Ok(()) } else { Err(rule.to_owned()) }
}

async fn exclusion(Pair { one, other }: Pair<'_>, name: &str) -> Result<(), String> {
    expect(one.holder(name).await?.is_none(), "a new lock has no holder")?;
    let first = one.acquire(name, LONG_TTL).await?;
    let again = one.try_lock(name, "a", LONG_TTL).await?;
    expect(again == Some(first), "the same owner gets the same ticket")?;
    expect(other.try_lock(name, "b", LONG_TTL).await?.is_none(), "a held lock was given away")?;
    let holder = other.holder(name).await?;
    expect(holder == Some(("a".to_owned(), first)), "`holder` names owner and ticket")?;
    expect(one.extend(name, first).await?, "the holder can extend its lock")?;
    one.release(name, first).await?;
    expect(other.holder(name).await?.is_none(), "a released lock has no holder")?;
    expect(!one.extend(name, first).await?, "a released lock was extended")?;
    let second = other.try_lock(name, "b", LONG_TTL).await?.ok_or("a released lock was refused")?;
    expect(second > first, "tickets rise")?;
    expect(!one.extend(name, first).await?, "an old ticket extended the lock")?;
    one.release(name, first).await?;
    let holder = one.holder(name).await?;
    expect(holder.is_some_and(|(_, ticket)| ticket == second), "an old ticket released the lock")?;
    other.release(name, second).await
}

async fn records(Pair { one, other }: Pair<'_>, key: &str) -> Result<(), String> {
    expect(other.get(key).await?.is_none(), "a new key has no value")?;
    expect(!one.swap(key, 7, b"x").await?, "an absent key has version 0")?;
    expect(other.get(key).await?.is_none(), "a refused change created a key")?;
    one.create(key, b"one").await?;
    expect(!one.swap(key, 0, b"x").await?, "version 0 replaced a key")?;
    let (value, first) = other.get_existing(key).await?;
    expect(value == b"one" && first > 0, "`get` returns value and version")?;
    expect(one.swap(key, first, b"\0\xff").await?, "the right version replaces a value")?;
    expect(!one.swap(key, first, b"x").await?, "an old version replaced a value")?;
    let (value, second) = other.get_existing(key).await?;
    expect(value == b"\0\xff", "a value may have any bytes")?;
    expect(second > first, "versions rise")
}

async fn deletes(Pair { one, other }: Pair<'_>, key: &str) -> Result<(), String> {
    expect(!one.delete(key, 0).await?, "an absent key cannot be deleted")?;
    let mut versions = BTreeSet::new();
    for _ in 0..2 {
        one.create(key, b"one").await?;
        let (_, first) = other.get_existing(key).await?;
        expect(one.swap(key, first, b"two").await?, "the right version replaces a value")?;
        let (_, second) = other.get_existing(key).await?;
        let are_new = versions.insert(first) && versions.insert(second);
        expect(are_new, "a key that is created again repeated a version")?;
        for wrong in [0, first] {
            expect(!one.delete(key, wrong).await?, "a wrong version deleted a key")?;
        }
        expect(one.delete(key, second).await?, "the right version deletes a key")?;
        expect(other.get(key).await?.is_none(), "a deleted key has no value")?;
        expect(!other.swap(key, second, b"x").await?, "an old version restored a deleted key")?;
    }
    Ok(())
}

/// The empty value comes last, so that the large one doesn't stay in the store.
async fn sizes(Pair { one, other }: Pair<'_>, key: &str) -> Result<(), String> {
    let rule = "a value may have 1,000,000 bytes";
    let large: Vec<u8> = (0..=250).cycle().take(VALUE_BYTES_MAX).collect();
    one.create(key, &large).await.map_err(|error| format!("{rule}: {error}"))?;
    let (value, version) = other.get_existing(key).await?;
    expect(value == large, rule)?;
    expect(one.swap(key, version, b"").await?, "the right version replaces a value")?;
    let emptied = other.get(key).await?;
    expect(emptied.is_some_and(|(value, _)| value.is_empty()), "a value may be empty")
}

/// Jobs and failover have a NUL in their names. A store must not refuse it, drop it, or end the name at it. The other
/// names are equal under the default collation of some databases.
async fn names(Pair { one, other }: Pair<'_>, prefix: &str) -> Result<(), String> {
    let with_rule = |error| format!("a name may contain NUL and any other character: {error}");
    let mut held = Vec::new();
    for end in ["", "a", "A", "a ", "\0a", "\0b"] {
        let name = format!("{prefix}/lock{end}");
        let key = format!("{prefix}/record{end}");
        let token = one.acquire(&name, LONG_TTL).await.map_err(with_rule)?;
        let is_new = held.iter().all(|(_, earlier)| *earlier != token);
        let is_created = one.swap(&key, 0, end.as_bytes()).await.map_err(with_rule)?;
        expect(
            is_new && is_created,
            "names that differ in case, in a trailing space, or at or after a NUL are different names",
        )?;
        let (value, _) = other.get_existing(&key).await.map_err(with_rule)?;
        expect(value == end.as_bytes(), "`get` returned the value of a similar key")?;
        held.push((name, token));
    }
    for (name, token) in held {
        one.release(&name, token).await?;
    }
    Ok(())
}

/// A fence compares the tokens of different locks, so one sequence must serve all locks and connections.
async fn tokens(pair: Pair<'_>, prefix: &str) -> Result<(), String> {
    let Pair { one, other } = pair;
    let mut last = FencingToken(0);
    for (connection, lock) in [(one, 1), (one, 1), (other, 2), (one, 3), (other, 1)] {
        let name = format!("{prefix}/{lock}");
        let token = connection.acquire(&name, LONG_TTL).await?;
        expect(token > last, "tokens rise across all locks")?;
        connection.release(&name, token).await?;
        last = token;
    }
    let responses = pair.race(|connection, owner| async move {
        let name = format!("{prefix}/{owner}");
        let token = connection.acquire(&name, LONG_TTL).await?;
        connection.release(&name, token).await?;
        Ok(token)
    });
    let tokens: BTreeSet<_> = responses.await?.into_iter().map(|(_, token)| token).collect();
    expect(tokens.len() == 4, "racing callers get different tokens for different locks")
}

async fn lock_race(pair: Pair<'_>, name: &str) -> Result<(), String> {
    let token = pair.contend(name).await?.ok_or("none of the racing callers got a free lock")?;
    pair.one.release(name, token).await
}

/// Lets four callers create `key`, or replace its value if it exists.
async fn record_race(pair: Pair<'_>, key: &str) -> Result<(), String> {
    let version = pair.one.get(key).await?.map_or(0, |(_, version)| version);
    let responses =
        pair.race(|connection, caller| connection.swap(key, version, caller.as_bytes())).await?;
    let mut winners = responses.into_iter().filter(|(_, has_won)| *has_won);
    let (winner, _) = winners.next().ok_or("none of the racing callers replaced a version")?;
    expect(winners.next().is_none(), "two racing callers replaced the same version")?;
    let (value, _) = pair.other.get_existing(key).await?;
    expect(value == winner.as_bytes(), "the winner of a race wrote the value")
}
