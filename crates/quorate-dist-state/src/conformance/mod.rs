//! The suite that every [`Link`](crate::Link) must pass.

mod levels;
mod locks;
mod model;
mod sessions;
mod ttl;
mod watches;

use std::fmt::Display;
use std::time::Duration;

use bytes::Bytes;
use quorate_kv::{Query, ReadLevel, Revision};
use tokio::time::{Instant, timeout};

use crate::state::State;

/// Checks an implementation of [`Link`](crate::Link) in about twenty seconds, through two independent handles to the same state. It
/// uses keys and locks that begin with `prefix`, which must be unused. It includes
/// [the suite for lock services](quorate_lock::check_lock_service_pair), which runs a real job.
///
/// A link may refuse keys with a TTL.
///
/// The suite injects no faults, so it can't tell what a link does when a response is lost. Test that in the simulator.
///
/// # Errors
///
/// The first rule that the link breaks, or a call that failed or did not return.
pub async fn check_link(one: &State, other: &State, prefix: &str) -> Result<(), String> {
    let name = |name: &str| format!("{prefix}/{name}");
    let suite = async {
        keys(one, other, &name("key")).await?;
        read_revisions(one, other, &name("revision")).await?;
        levels::check(one, other, &name("level")).await?;
        for round in 0..ROUNDS {
            race(one, other, &name(&format!("race {round}"))).await?;
        }
        transactions(one, other, &name("transaction/")).await?;
        ranges(one, other, &name("range/")).await?;
        scans(one, other, &name("scan/")).await?;
        sessions::check(one, other, &name("session")).await?;
        locks::check(one, other, &name("lock/")).await?;
        let watches = watches::changes(one, other, &name("changes/")).await?;
        model::compare([one, other], &name("model/"), watches).await?;
        ttl::check(one, other, &name("ttl/"), watches).await?;
        watches::mirror(one, other, &name("mirror/")).await?;
        counters(one, other, &name("counter/")).await?;
        sessions::abandon_key(one, &name("abandoned")).await
    };
    timeout(PATIENCE, Box::pin(suite)).await.map_err(|_| "a call does not return")??;
    quorate_lock::check_lock_service_pair(one, other, &name("service")).await?;
    sessions::key_expires(other, &name("abandoned")).await
}

fn ok<T>(result: Result<T, impl Display>) -> Result<T, String> {
    result.map_err(|error| format!("a call failed: {error}"))
}

fn expect(is_met: bool, rule: &str) -> Result<(), String> {
    if is_met { Ok(()) } else { Err(rule.to_owned()) }
}

async fn value(state: &State, key: &String) -> Result<Option<Bytes>, String> {
    Ok(ok(state.get(key).await)?.map(|item| item.value))
}

/// Gives `call` a handle with a short timeout, and checks that it returns soon after that. The limit grows with the
/// link's latency, and only one of three calls has to meet it, because the test's machine may stall.
async fn ends_by_deadline<F: Future>(
    state: &State,
    key: &String,
    what: &str,
    call: impl Fn(State) -> F,
) -> Result<(), String> {
    for _ in 0..3 {
        let began = Instant::now();
        ok(state.get(key).await)?;
        let limit = Duration::from_secs(2) + began.elapsed() * 10;
        if timeout(limit, call(state.within(Duration::from_millis(100)))).await.is_ok() {
            return Ok(());
        }
    }
    Err(format!("{what} must end by its deadline"))
}

async fn keys(one: &State, other: &State, key: &String) -> Result<(), String> {
    let mut last = Revision::ZERO;
    let mut created = None;
    let earlier_clone = one.clone();
    let large = vec![b'x'; 100_000];
    for (version, bytes) in (1..).zip([&b"one"[..], b"", b"\0\xff", &large]) {
        let seen_before = one.seen().max(other.seen());
        let written = ok(one.set(key, bytes.to_vec()).await)?;
        let seen_by_writer = one.seen().min(earlier_clone.seen());
        let item = ok(other.get(key).await)?.filter(|item| item.value == bytes);
        let item = item.ok_or("a read must see every write that was acknowledged before it")?;
        expect(item.mod_revision > last, "each write must raise the revision")?;
        last = item.mod_revision;
        expect(written.mod_revision == Some(last), "a write must return its revision")?;
        let is_seen = seen_by_writer >= last && other.seen() >= last;
        expect(is_seen, "a response must have the revision of the state, not an earlier one")?;
        expect(
            seen_before < last,
            "a response must have the revision of the state, not a later one",
        )?;
        let created = *created.get_or_insert(last);
        let is_counted = item.version == version && item.create_revision == created;
        expect(is_counted, "`version` and `create_revision` must count from the key's creation")?;
    }
    let deleted = (ok(one.delete(key).await)?, ok(one.delete(key).await)?);
    expect(deleted == (true, false), "`delete` must report whether the key existed")?;
    expect(value(other, key).await?.is_none(), "a deleted key must be gone")
}

/// A watch that continues from a read would repeat changes if its revision were lower, and skip some if it were higher.
async fn read_revisions(one: &State, other: &State, key: &String) -> Result<(), String> {
    let bytes = Bytes::from(key.clone());
    let get = Query::Get { key: bytes.clone() };
    let range = Query::Range { prefix: bytes, after: None, limit: 1 };
    for query in [get, range, Query::Revision] {
        let before = ok(one.set(key, "before").await)?.mod_revision;
        let (_, revision) = ok(other.read_at(query, ReadLevel::Linearizable).await)?;
        let after = ok(one.set(key, "after").await)?.mod_revision;
        let is_between = (before..after).contains(&Some(revision));
        expect(is_between, "a read must return the revision of the state that it has read")?;
    }
    Ok(())
}

async fn race(one: &State, other: &State, key: &String) -> Result<(), String> {
    let (a, b) = tokio::join!(
        one.compare_and_swap(key, None, Some("a".into())),
        other.compare_and_swap(key, None, Some("b".into()))
    );
    let a = ok(a)?.swapped;
    let b = ok(b)?.swapped;
    expect(a != b, "exactly one of two racing compare-and-swaps must succeed")?;
    let winner = if a { "a" } else { "b" };
    expect(value(one, key).await? == Some(winner.into()), "the winner of a race must set the value")
}

async fn transactions(one: &State, other: &State, prefix: &String) -> Result<(), String> {
    let [a, b, c] = ["a", "b", "c"].map(|name| format!("{prefix}{name}"));
    for (value, is_first) in [("first", true), ("second", false)] {
        let both = one.transaction().expect_absent(&a).set(&a, value).set(&b, value);
        let committed = ok(both.otherwise().set(&c, value).commit().await)?;
        expect(committed.succeeded == is_first, "a transaction must check its conditions")?;
    }
    let items = ok(other.list(prefix).await)?.items;
    let values: Vec<_> = items.iter().map(|(_, item)| item.value.clone()).collect();
    expect(values == ["first", "first", "second"], "a transaction must run exactly one branch")?;
    expect(
        items[0].1.mod_revision == items[1].1.mod_revision,
        "a transaction must have one revision",
    )
}

async fn ranges(one: &State, other: &State, prefix: &String) -> Result<(), String> {
    // Bytewise order differs from that of most collations, and `%` and `_` are wildcards in SQL.
    let keys = ["%", "B", "_", "a", "ü"].map(|name| Bytes::from(format!("{prefix}{name}")));
    for key in keys.iter().rev() {
        ok(one.set(key.clone(), "").await)?;
    }
    let page = async |prefix: Bytes, after: Option<&Bytes>, limit| {
        let page = ok(other.range(prefix, after.cloned(), limit).await)?;
        Ok::<_, String>((page.items.into_iter().map(|(key, _)| key).collect::<Vec<_>>(), page.more))
    };
    let all = Bytes::from(prefix.to_owned());
    let first = page(all.clone(), None, 2).await?;
    let rest = page(all, Some(&keys[1]), 3).await?;
    let is_paged = first == (keys[..2].to_vec(), true) && rest == (keys[2..].to_vec(), false);
    expect(is_paged, "a range must return pages of keys in bytewise order")?;
    expect(page(keys[0].clone(), None, 9).await?.0 == keys[..1], "a prefix must be taken literally")
}

async fn scans(one: &State, other: &State, prefix: &str) -> Result<(), String> {
    for (key, value) in [("a", 1), ("b", 2), ("c", 3)] {
        ok(one.collection::<u32>(prefix).set(key, &value).await)?;
    }
    let rows = other.collection::<u32>(prefix);
    let last = ok(rows.scan().reverse().page(2).await)?;
    let rest = ok(rows.scan().reverse().after(last.next).page(2).await)?;
    let values = last.rows.iter().chain(&rest.rows).map(|row| row.value);
    expect(
        values.eq([3, 2, 1]) && rest.next.is_none(),
        "a reverse scan must begin with the highest key",
    )?;
    let found = ok(rows.get_many(["c", "x", "a"]).await)?;
    expect(
        found == [Some(3), None, Some(1)],
        "`GetMany` must return the keys in the order of the query",
    )?;
    expect(ok(rows.count().await)? == 3, "a count must cover exactly the keys of its prefix")
}

/// Both links increment one counter with `update`, and another one with plain writes under a lock.
async fn counters(one: &State, other: &State, prefix: &String) -> Result<(), String> {
    let increment = async |state: &State| {
        let counters = state.within(PATIENCE).collection::<usize>(prefix);
        for _ in 0..ROUNDS {
            ok(counters.update_or_default("updated", |count| *count += 1).await)?;
        }
        for _ in 0..LOCKED_ROUNDS {
            let lock = ok(state.within(PATIENCE).lock(prefix, PATIENCE).await)?;
            let count = ok(counters.get("locked").await)?.unwrap_or_default();
            ok(counters.set("locked", &(count + 1)).await)?;
            ok(lock.release().await)?;
        }
        Ok::<_, String>(())
    };
    tokio::try_join!(increment(one), increment(other), increment(one), increment(other))?;
    let counters = other.collection::<usize>(prefix);
    expect(
        ok(counters.get("updated").await)? == Some(4 * ROUNDS),
        "racing updates must each count once",
    )?;
    expect(
        ok(counters.get("locked").await)? == Some(4 * LOCKED_ROUNDS),
        "racing callers must hold a lock in turns",
    )
}

const LOCKED_ROUNDS: usize = 3;

/// How often the race is repeated.
const ROUNDS: usize = 20;

/// How long the suite waits for something that a correct link does within a few seconds.
const SOON: Duration = Duration::from_secs(30);

/// The time for the whole suite, apart from that for lock services.
const PATIENCE: Duration = Duration::from_secs(180);
