//! The suite that every [`Link`] must pass.

mod model;

use std::fmt::Display;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;

use super::State;
use super::link::{Link, WriteFailure as _};
use crate::protocol::command::Op;
use crate::protocol::item::Revision;
use crate::protocol::key_change::Watched;

/// Checks an implementation of [`Link`] in about ten seconds, through two independent handles to the same state. It
/// uses keys and locks that begin with `prefix`, which must be unused.
///
/// # Errors
///
/// The first rule that the link breaks, or a call that failed or did not return.
pub async fn check_link<L: Link>(
    one: &State<L>,
    other: &State<L>,
    prefix: &str,
) -> Result<(), String> {
    let name = |name: &str| format!("{prefix}/{name}");
    let suite = async {
        keys(one, other, &name("key")).await?;
        for round in 0..ROUNDS {
            race(one, other, &name(&format!("race {round}"))).await?;
        }
        transactions(one, other, &name("transaction/")).await?;
        ranges(one, other, &name("range/")).await?;
        sessions(one, other, &name("session")).await?;
        locks(one, other, &name("lock")).await?;
        changes(one, other, &name("changes/")).await?;
        model::compare([one, other], &name("model/")).await?;
        counters(one, other, &name("counter/")).await?;
        quorate_lock::check_lock_service_pair(one, other, &name("service")).await
    };
    timeout(PATIENCE, Box::pin(suite)).await.map_err(|_| "a call does not return")?
}

fn ok<T>(result: Result<T, impl Display>) -> Result<T, String> {
    result.map_err(|error| format!("a call failed: {error}"))
}

fn expect(is_met: bool, rule: &str) -> Result<(), String> {
    if is_met { Ok(()) } else { Err(rule.to_owned()) }
}

async fn value<L: Link>(state: &State<L>, key: &String) -> Result<Option<Bytes>, String> {
    Ok(ok(state.get(key).await)?.map(|item| item.value))
}

async fn keys<L: Link>(one: &State<L>, other: &State<L>, key: &String) -> Result<(), String> {
    let mut last = Revision::ZERO;
    let mut created = None;
    for (version, bytes) in (1..).zip([&b"one"[..], b"", b"\0\xff"]) {
        let written = ok(one.set(key, bytes).await)?;
        let item = ok(other.get(key).await)?.filter(|item| item.value == bytes);
        let item = item.ok_or("a read must see every write that was acknowledged before it")?;
        expect(item.mod_revision > last, "each write must raise the revision")?;
        last = item.mod_revision;
        expect(written.mod_revision == Some(last), "a write must return its revision")?;
        expect(other.seen() >= last, "`seen` must include the revision of each response")?;
        let created = *created.get_or_insert(last);
        let is_counted = item.version == version && item.create_revision == created;
        expect(is_counted, "`version` and `create_revision` must count from the key's creation")?;
    }
    let deleted = (ok(one.delete(key).await)?, ok(one.delete(key).await)?);
    expect(deleted == (true, false), "`delete` must report whether the key existed")?;
    expect(value(other, key).await?.is_none(), "a deleted key must be gone")
}

async fn race<L: Link>(one: &State<L>, other: &State<L>, key: &String) -> Result<(), String> {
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

async fn transactions<L: Link>(
    one: &State<L>,
    other: &State<L>,
    prefix: &String,
) -> Result<(), String> {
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

async fn ranges<L: Link>(one: &State<L>, other: &State<L>, prefix: &String) -> Result<(), String> {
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

async fn sessions<L: Link>(one: &State<L>, other: &State<L>, key: &String) -> Result<(), String> {
    let session = ok(one.session(PATIENCE).await)?;
    let set = || Op::Set { key: key.to_owned().into(), value: "once".into() };
    let seq = session.next_seq();
    let first = ok(session.run(seq, 0, set()).await)?;
    ok(other.set(key, "later").await)?;
    let is_same = ok(session.run(seq, 0, set()).await)? == first;
    let is_once = is_same && value(other, key).await? == Some("later".into());
    expect(is_once, "a retry in a session must get the first response and change nothing")?;
    ok(session.close().await)?;
    let late = session.run(session.next_seq(), seq, set()).await;
    let is_unknown = late.is_err_and(|error| error.unknown_outcome().is_some());
    expect(is_unknown, "a write in a closed session must end as unknown")
}

async fn locks<L: Link>(one: &State<L>, other: &State<L>, name: &String) -> Result<(), String> {
    let first = ok(one.lock(name, PATIENCE).await)?;
    let token = first.token();
    let fenced = first.state();
    ok(fenced.set(name, "first").await)?;
    let impatient = other.clone().within(Duration::from_millis(100));
    expect(impatient.lock(name, PATIENCE).await.is_err(), "a held lock must not be given away")?;
    let (second, released) = tokio::join!(other.lock(name, PATIENCE), first.release());
    ok(released)?;
    let second = ok(second)?;
    expect(second.token() > token, "a later holder must get a higher token")?;
    let is_refused = fenced.set(name, "late").await.is_err();
    let is_fenced = is_refused && value(other, name).await? == Some("first".into());
    expect(is_fenced, "a write under a lost lock must fail")?;
    ok(second.release().await)
}

async fn changes<L: Link>(one: &State<L>, other: &State<L>, prefix: &String) -> Result<(), String> {
    let key = format!("{prefix}key");
    let since = ok(other.list(prefix).await)?.revision;
    ok(one.set(&key, "1").await)?;
    let mut changes = other.changes(prefix, since);
    ok(one.set(prefix.trim_end_matches('/').to_owned(), "outside the prefix").await)?;
    ok(one.set(&key, "2").await)?;
    ok(one.delete(&key).await)?;
    for expected in [Some("1"), Some("2"), None] {
        let next = ok(changes.next().await.ok_or("a watch must not end")?)?;
        let value = expected.map(Bytes::from);
        let is_next =
            matches!(next, Watched::Changed(change) if change.key == key && change.value == value);
        expect(is_next, "a watch must report each change under its prefix once, in order")?;
    }
    Ok(())
}

/// Both links increment one counter with `update`, and another one with plain writes under a lock.
async fn counters<L: Link>(
    one: &State<L>,
    other: &State<L>,
    prefix: &String,
) -> Result<(), String> {
    let increment = async |state: &State<L>| {
        let counters = state.clone().within(PATIENCE).collection::<usize>(prefix);
        for _ in 0..ROUNDS {
            ok(counters.update_or_default("updated", |count| *count += 1).await)?;
        }
        for _ in 0..LOCKED_ROUNDS {
            let lock = ok(state.clone().within(PATIENCE).lock(prefix, PATIENCE).await)?;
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

/// The time for the whole suite.
const PATIENCE: Duration = Duration::from_secs(180);
