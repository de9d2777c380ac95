//! The suite that every lock service must pass.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_core::{Asked, BootClock, Clock as _, FencingToken, LockService, Unanswered, certain};

use crate::renewal::repeat;

/// The TTL of locks that must not expire during the suite.
const LONG_TTL: Duration = Duration::from_secs(600);

/// The TTL of locks that the suite lets expire. etcd grants no shorter lease.
const SHORT_TTL: Duration = Duration::from_secs(2);

/// How long a caller offers to wait for a change. A correct store wakes it much earlier.
const LONG_WAIT: Duration = Duration::from_secs(60);

/// How long [`patiently`] repeats a call.
const PATIENCE: Duration = Duration::from_secs(30);

/// How often each race is repeated.
const ROUNDS: usize = 20;

/// Checks an implementation of [`LockService`] in about ten seconds. It uses names that begin with
/// `prefix`, which must be unused.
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
    let pair = Pair { one, other };
    let name = |name: &str| format!("{prefix}/{name}");
    exclusion(pair, &name("ü \"lock\"")).await?;
    records(pair, &name("record")).await?;
    tokens(pair, &name("token")).await?;
    names(pair, &name("name")).await?;
    for round in 0..ROUNDS {
        // Each name serves two rounds, because a store may treat new and used names differently.
        lock_race(pair, &name(&format!("lock race {}", round / 2))).await?;
        record_race(pair, &name(&format!("record race {}", round / 2))).await?;
    }
    lifetimes(pair, &name("ttl")).await?;
    changes(pair, &name("changes")).await
}

/// Two connections to one store.
#[derive(Clone, Copy)]
struct Pair<'a> {
    one: &'a dyn LockService,
    other: &'a dyn LockService,
}

impl<'a> Pair<'a> {
    /// Makes four concurrent calls, two on each connection. `call` gets the name of the caller, which is also returned
    /// with each response.
    async fn race<T, F>(
        self,
        call: impl Fn(&'a dyn LockService, &'static str) -> F,
    ) -> Result<[(&'static str, T); 4], String>
    where
        F: Future<Output = Result<T, Unanswered>>,
    {
        let Self { one, other } = self;
        let (w, x, y, z) = tokio::join!(
            call(one, "w"), // The callers alternate between the connections.
            call(other, "x"),
            call(one, "y"),
            call(other, "z"),
        );
        Ok([("w", ok(w)?), ("x", ok(x)?), ("y", ok(y)?), ("z", ok(z)?)])
    }

    /// Lets four owners race for a lock. Returns the token of the winner, if there is one.
    async fn contend(self, name: &'a str) -> Result<Option<FencingToken>, String> {
        let try_lock = |service: &'a dyn LockService, owner| {
            patiently(move || service.try_lock(name, owner, LONG_TTL))
        };
        let answers = self.race(try_lock).await?;
        let mut winners =
            answers.into_iter().filter_map(|(owner, token)| Some((owner.to_owned(), token?)));
        let Some(winner) = winners.next() else { return Ok(None) };
        expect(winners.next().is_none(), "two racing callers got the same lock")?;
        let token = winner.1;
        expect(
            ok(patiently(|| self.other.holder(name)).await)? == Some(winner),
            "the winner of a race is the holder",
        )?;
        Ok(Some(token))
    }
}

/// A response, or the reason why there is none.
fn ok<T>(answer: Result<T, Unanswered>) -> Result<T, String> {
    answer.map_err(|error| error.to_string())
}

/// Repeats an idempotent call while its outcome is unknown. A store may derive its timeouts from the shortest TTL, so
/// while a short lock is held, even a brief stall of the test's machine can leave a call unanswered.
async fn patiently<'a, T>(call: impl Fn() -> Asked<'a, T>) -> Result<T, Unanswered> {
    repeat(PATIENCE, call).await
}

fn expect(is_met: bool, rule: &str) -> Result<(), String> {
    if is_met { Ok(()) } else { Err(rule.to_owned()) }
}

async fn acquire(
    service: &dyn LockService,
    name: &str,
    ttl: Duration,
) -> Result<FencingToken, String> {
    ok(service.try_lock(name, "a", ttl).await)?.ok_or_else(|| "a free lock was refused".to_owned())
}

async fn exclusion(Pair { one, other }: Pair<'_>, name: &str) -> Result<(), String> {
    expect(ok(one.holder(name).await)?.is_none(), "a new lock has no holder")?;
    let first = acquire(one, name, LONG_TTL).await?;
    let again = ok(one.try_lock(name, "a", LONG_TTL).await)?;
    expect(again == Some(first), "the same owner gets the same ticket")?;
    expect(ok(other.try_lock(name, "b", LONG_TTL).await)?.is_none(), "a held lock was given away")?;
    let holder = ok(other.holder(name).await)?;
    expect(holder == Some(("a".to_owned(), first)), "`holder` names owner and ticket")?;
    expect(ok(one.extend(name, first).await)?, "the holder can extend its lock")?;
    ok(one.release(name, first).await)?;
    expect(ok(other.holder(name).await)?.is_none(), "a released lock has no holder")?;
    expect(!ok(one.extend(name, first).await)?, "a released lock was extended")?;
    let second =
        ok(other.try_lock(name, "b", LONG_TTL).await)?.ok_or("a released lock was refused")?;
    expect(second > first, "tickets rise")?;
    expect(!ok(one.extend(name, first).await)?, "an old ticket extended the lock")?;
    ok(one.release(name, first).await)?;
    let holder = ok(one.holder(name).await)?;
    expect(holder.is_some_and(|(_, ticket)| ticket == second), "an old ticket released the lock")?;
    ok(other.release(name, second).await)
}

async fn records(Pair { one, other }: Pair<'_>, key: &str) -> Result<(), String> {
    expect(ok(other.get(key).await)?.is_none(), "a new key has no value")?;
    let set = |version, value: &[u8]| one.compare_and_swap(key, version, value.into());
    expect(!ok(set(7, b"x").await)?, "an absent key has version 0")?;
    expect(ok(other.get(key).await)?.is_none(), "a refused change created a key")?;
    expect(ok(set(0, b"one").await)?, "version 0 creates a key")?;
    expect(!ok(set(0, b"x").await)?, "version 0 replaced a key")?;
    let (value, first) = ok(other.get(key).await)?.ok_or("a key was lost")?;
    expect(value == b"one" && first > 0, "`get` returns value and version")?;
    expect(ok(set(first, b"\0\xff").await)?, "the right version replaces a value")?;
    expect(!ok(set(first, b"x").await)?, "an old version replaced a value")?;
    let (value, second) = ok(other.get(key).await)?.ok_or("a key was lost")?;
    expect(value == b"\0\xff", "a value may have any bytes")?;
    expect(second > first, "versions rise")
}

/// Jobs and failover have a NUL in their names. A store must not refuse it, drop it, or end the name at it.
async fn names(Pair { one, other }: Pair<'_>, prefix: &str) -> Result<(), String> {
    let with_nul = |error| format!("a name may contain NUL: {error}");
    let mut held = Vec::new();
    for end in ["", "a", "\0a", "\0b"] {
        let name = format!("{prefix}/lock{end}");
        let key = format!("{prefix}/record{end}");
        let token = acquire(one, &name, LONG_TTL).await.map_err(with_nul)?;
        let is_new = held.iter().all(|(_, earlier)| *earlier != token);
        let is_created = ok(one.compare_and_swap(&key, 0, end.into()).await).map_err(with_nul)?;
        expect(is_new && is_created, "names that differ at or after a NUL are different names")?;
        let value = ok(other.get(&key).await).map_err(with_nul)?;
        expect(
            value.is_some_and(|(value, _)| value == end.as_bytes()),
            "a key with a NUL was lost",
        )?;
        held.push((name, token));
    }
    for (name, token) in held {
        ok(one.release(&name, token).await)?;
    }
    Ok(())
}

/// A fence compares the tokens of different locks, so one sequence must serve all locks and connections.
async fn tokens(pair: Pair<'_>, prefix: &str) -> Result<(), String> {
    let mut last = FencingToken(0);
    for (service, lock) in
        [(pair.one, 1), (pair.one, 1), (pair.other, 2), (pair.one, 3), (pair.other, 1)]
    {
        let name = format!("{prefix}/{lock}");
        let token = acquire(service, &name, LONG_TTL).await?;
        expect(token > last, "tokens rise across all locks")?;
        ok(service.release(&name, token).await)?;
        last = token;
    }
    let answers = pair.race(|service, owner| async move {
        let name = format!("{prefix}/{owner}");
        let token = service.try_lock(&name, owner, LONG_TTL).await?;
        service.release(&name, token.unwrap_or_default()).await?;
        Ok(token)
    });
    let tokens: BTreeSet<_> = answers.await?.into_iter().filter_map(|(_, token)| token).collect();
    expect(tokens.len() == 4, "racing callers get different tokens for different locks")
}

async fn lock_race(pair: Pair<'_>, name: &str) -> Result<(), String> {
    let token = pair.contend(name).await?.ok_or("none of the racing callers got a free lock")?;
    ok(pair.one.release(name, token).await)
}

/// Lets four callers create `key`, or replace its value if it exists.
async fn record_race(pair: Pair<'_>, key: &str) -> Result<(), String> {
    let version = ok(pair.one.get(key).await)?.map_or(0, |(_, version)| version);
    let answers =
        pair.race(|service, caller| service.compare_and_swap(key, version, caller.into())).await?;
    let mut winners = answers.into_iter().filter(|(_, has_won)| *has_won);
    let (winner, _) = winners.next().ok_or("none of the racing callers replaced a version")?;
    expect(winners.next().is_none(), "two racing callers replaced the same version")?;
    let value = ok(pair.other.get(key).await)?;
    expect(
        value.is_some_and(|(value, _)| value == winner.as_bytes()),
        "the winner of a race wrote the value",
    )
}

/// Each lock has its own TTL, and records have none.
async fn lifetimes(pair: Pair<'_>, prefix: &str) -> Result<(), String> {
    let [long, key, left, extended] =
        ["long", "record", "left", "extended"].map(|name| format!("{prefix}/{name}"));
    let token = acquire(pair.one, &long, LONG_TTL).await?;
    expect(ok(pair.one.compare_and_swap(&key, 0, b"1".into()).await)?, "version 0 creates a key")?;
    tokio::try_join!(
        expiry(pair, &left, Duration::ZERO),
        expiry(pair, &extended, SHORT_TTL * 3 / 2)
    )?;
    let holder = ok(pair.other.holder(&long).await)?;
    expect(
        holder.is_some_and(|(_, held)| held == token),
        "a lock with a long ttl expired with the short ones",
    )?;
    expect(ok(pair.other.get(&key).await)?.is_some(), "a record expired")?;
    ok(pair.one.release(&long, token).await)
}

/// Extends a lock for `extended_for`, and then lets it expire, while rivals keep racing for it. All limits count from
/// the last successful call, so a stall of the test's machine does not fail a correct store.
async fn expiry(pair: Pair<'_>, name: &str, extended_for: Duration) -> Result<(), String> {
    let began = BootClock.now();
    let first = acquire(pair.one, name, SHORT_TTL).await?;
    let extend = || patiently(|| pair.one.extend(name, first));
    let mut renewed = began;
    let has_lapsed = |renewed| BootClock.now().since(renewed) >= certain(SHORT_TTL);
    let early = "a lock expired before 0.8 of its ttl had passed since it was acquired or extended";
    let second = loop {
        let now = BootClock.now();
        if now.since(began) < extended_for {
            match ok(extend().await)? {
                true => renewed = now,
                false => expect(has_lapsed(renewed), early)?,
            }
        }
        if let Some(second) = pair.contend(name).await? {
            break second;
        }
        expect(now.since(renewed) < SHORT_TTL * 10, "a lock expires soon after its ttl")?;
        tokio::time::sleep(SHORT_TTL / 10).await;
    };
    expect(has_lapsed(renewed), early)?;
    expect(second > first, "tickets rise after an expiry")?;
    expect(!ok(extend().await)?, "an expired ticket extended the lock")?;
    ok(patiently(|| pair.other.release(name, second)).await)
}

/// One connection waits for the changes of the other.
async fn changes(Pair { one, other }: Pair<'_>, name: &str) -> Result<(), String> {
    let wait = |seen| one.changed(name, seen, LONG_WAIT);
    let seen = promptly(wait(0), "0 returns at once").await?;
    let ticket = acquire(other, name, LONG_TTL).await?;
    let seen = promptly(wait(seen), "a new holder is a change").await?;
    // A change of other names may wake this call early, so the suite only checks that it returns.
    let seen = ok(one.changed(name, seen, Duration::from_millis(200)).await)?;
    let release = async {
        tokio::task::yield_now().await;
        ok(other.release(name, ticket).await)
    };
    let woken = promptly(wait(seen), "a release wakes a waiting caller");
    let (woken, released) = tokio::join!(woken, release);
    released?;
    let seen = woken?;
    expect(ok(other.compare_and_swap(name, 0, b"1".to_vec()).await)?, "version 0 creates a key")?;
    promptly(wait(seen), "a new value is a change").await.map(drop)
}

/// Returns the response to `call`, or `rule` as the error if there is none within 4 s. The time is counted in short
/// sleeps, so a stall of the test's machine uses up only one of them, however long it lasts.
async fn promptly<T>(call: Asked<'_, T>, rule: &str) -> Result<T, String> {
    let limit = async {
        for _ in 0..40 {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        biased;
        response = call => ok(response),
        () = limit => Err(rule.to_owned()),
    }
}
