//! The rules for [`Link::take_lock`](crate::Link::take_lock).

use std::time::Duration;

use quorate_core::{BootClock, Clock as _, LockService as _, certain};
use quorate_kv::{Found, Query, ReadLevel, TicketState};
use tokio::time::timeout;

use super::{PATIENCE, SOON, ends_by_deadline, expect, ok, value};
use crate::locks::call_number::new_call;
use crate::state::State;

/// The TTL of the lock that the suite lets expire.
const SHORT_TTL: Duration = Duration::from_secs(2);

/// How long a caller waits for a lock before it is dropped.
const DROPPED_AFTER: Duration = Duration::from_millis(300);

pub(super) async fn check(one: &State, other: &State, prefix: &str) -> Result<(), String> {
    handover(one, other, &format!("{prefix}handover")).await?;
    scope(one, other, &format!("{prefix}scope")).await?;
    abandoned_waits(one, other, &format!("{prefix}abandoned")).await?;
    expiry(one, other, prefix).await?;
    owners(one, other, &format!("{prefix}owned")).await?;
    calls_of_one_owner(one, other, &format!("{prefix}shared")).await
}

async fn handover(one: &State, other: &State, name: &String) -> Result<(), String> {
    let first = ok(one.lock(name, PATIENCE).await)?;
    let token = first.token();
    let fenced = first.state();
    ok(fenced.set(name, "first").await)?;
    let impatient = other.within(Duration::from_millis(100));
    expect(impatient.lock(name, PATIENCE).await.is_err(), "a held lock must not be given away")?;
    let (second, released) = tokio::join!(other.lock(name, PATIENCE), first.release());
    ok(released)?;
    let second = second.map_err(|error| format!("a caller must wait for a release: {error}"))?;
    expect(second.token() > token, "a later holder must get a higher token")?;
    let is_refused = fenced.set(name, "late").await.is_err();
    let is_fenced = is_refused && value(other, name).await? == Some("first".into());
    expect(is_fenced, "a write under a lost lock must fail")?;
    ok(second.release().await)
}

/// The lock ends without its holder noticing, as in a pause.
async fn scope(one: &State, other: &State, name: &String) -> Result<(), String> {
    let lock = ok(one.lock(name, PATIENCE).await)?;
    let token = lock.token();
    let work = lock.run(|_| async {
        ok(one.set(name, "held").await)?;
        ok(other.release(name, token).await)?;
        Ok::<_, String>(one.set(name, "late").await.is_err())
    });
    let is_refused = work.await.transpose()?.unwrap_or(true);
    let is_fenced = is_refused && value(other, name).await? == Some("held".into());
    expect(is_fenced, "a write in the scope of a lost lock must fail")
}

/// Callers that time out or are dropped must not get the lock later.
async fn abandoned_waits(one: &State, other: &State, name: &String) -> Result<(), String> {
    let held = ok(one.lock(name, PATIENCE).await)?;
    let lock = |state: State| async move { state.lock(name, PATIENCE).await };
    ends_by_deadline(other, name, "a wait for a lock", lock).await?;
    let dropped = timeout(DROPPED_AFTER, lock(other.within(PATIENCE))).await;
    expect(dropped.is_err(), "a caller must wait for a held lock until its deadline")?;
    ok(held.release().await)?;
    let rule = |error| format!("a dropped or timed-out wait must give its place back: {error}");
    ok(lock(one.within(SOON)).await.map_err(rule)?.release().await)
}

async fn owners(one: &State, other: &State, name: &String) -> Result<(), String> {
    let rule = "a lock must belong to the owner of its call";
    let owner = one.owner("the suite");
    let ticket = ok(owner.acquire_lock(name, PATIENCE, SOON).await)?.ok_or(rule)?;
    expect(ok(owner.acquire_lock(name, PATIENCE, SOON).await)? == Some(ticket), rule)?;

    let query = Query::Ticket { name: name.clone().into(), ticket };
    let while_held = ok(other.read(query.clone(), ReadLevel::Linearizable).await)?;
    ok(owner.release(name, ticket).await)?;
    let afterwards = ok(other.read(query, ReadLevel::Linearizable).await)?;
    let is_reported = while_held == Found::Ticket(TicketState::Holds)
        && afterwards == Found::Ticket(TicketState::Gone);
    expect(is_reported, "a query for a ticket must say whether it holds its lock")
}

async fn calls_of_one_owner(one: &State, other: &State, name: &String) -> Result<(), String> {
    let owner = one.owner("the suite");
    let first = ok(owner.lock(name, PATIENCE).await)?;
    let second = owner.lock(name, PATIENCE).await;
    ok(first.release().await)?;
    // A link may refuse a second guard.
    let Ok(second) = second else { return Ok(()) };
    let is_held = ok(other.holder(name).await)?.is_some();
    expect(is_held, "two calls of one owner must hold a lock independently")?;
    ok(second.release().await)
}

/// Nothing renews these locks. The long one is taken first, so a link with one TTL for all locks loses it first.
async fn expiry(one: &State, other: &State, prefix: &str) -> Result<(), String> {
    let rule = "a lock must last for the TTL of its call";
    let long = format!("{prefix}long");
    let short = format!("{prefix}short");
    let token = ok(one.acquire_lock(&long, PATIENCE, SOON).await)?.ok_or(rule)?;
    let holder = ok(other.holder(&long).await)?;

    let taken = ok(one.take_lock(short.clone(), SHORT_TTL, SOON, new_call()).await)?;
    let next = other.within(SOON).lock(&short, PATIENCE).await;
    let next = next.map_err(|error| format!("a lock must expire after its TTL: {error}"))?;
    let has_lasted = BootClock.now() >= taken.since + certain(taken.ttl.max(SHORT_TTL));
    expect(has_lasted, "a lock must last for its TTL from `TakenLock::since`")?;
    ok(next.release().await)?;

    expect(holder.is_some() && ok(other.holder(&long).await)? == holder, rule)?;
    ok(one.release(&long, token).await)
}
