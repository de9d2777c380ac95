//! The rules for the levels and the deadlines of writes and reads.

use std::pin::pin;
use std::time::Duration;

use quorate_core::ConsistencyLevel;
use quorate_kv::{Found, Query, ReadLevel, Revision};
use tokio::time::timeout;

use super::{ROUNDS, ends_by_deadline, expect, ok};
use crate::error::Error;
use crate::state::State;

pub(super) async fn check(one: &State, other: &State, key: &String) -> Result<(), String> {
    deadlines(one, &format!("{key}/deadline")).await?;
    write_levels(one, &format!("{key}/write")).await?;
    // A stale read shows only while a replica lags, and either link may lead to the leader.
    for _ in 0..2 * ROUNDS {
        read_levels(one, other, key).await?;
        read_levels(other, one, key).await?;
    }
    Ok(())
}

async fn deadlines(state: &State, key: &String) -> Result<(), String> {
    let write = |state: State| async move { state.set(key, "").await };
    ends_by_deadline(state, key, "a write", write).await?;
    needs_time(state, "a write", write).await?;
    gives_up_at_once(state, "a write", write).await?;
    let read = |state: State| async move { state.get(key).await };
    needs_time(state, "a read", read).await?;
    // A link that waits for this revision never gets it.
    let future = Revision(state.seen().0 + u64::from(u32::MAX));
    let endless_read = |state: State| async move { state.get_since(key, future).await };
    ends_by_deadline(state, key, "a read", endless_read).await?;
    // If it does wait, it has just shown that it keeps deadlines.
    let wait = Duration::from_millis(200);
    if timeout(wait / 2, endless_read(state.within(wait))).await.is_err() {
        return Ok(());
    }
    gives_up_at_once(state, "a read", read).await
}

/// No store is fast enough for a deadline that has already passed, so this finds a link that ignores `wait` on any store.
async fn needs_time<T, F: Future<Output = Result<T, Error>>>(
    state: &State,
    what: &str,
    call: impl Fn(State) -> F,
) -> Result<(), String> {
    let result = call(state.within(Duration::ZERO)).await;
    expect(
        result.is_err_and(|error| error.unknown_outcome().is_none()),
        &format!(
            "{what} must end by its deadline: if `wait` is zero, fail without sending it, and otherwise wrap it in a timeout"
        ),
    )
}

/// A store that responds promptly hides a missing timeout, so `call` gets almost no time. A link may still succeed
/// before a timer can fire. It lacks a timeout only if it succeeds later than that in every round.
async fn gives_up_at_once<T, F: Future<Output = Result<T, Error>>>(
    state: &State,
    what: &str,
    call: impl Fn(State) -> F,
) -> Result<(), String> {
    for _ in 0..ROUNDS {
        let mut call = pin!(call(state.within(Duration::from_nanos(1))));
        let is_in_time = timeout(Duration::from_millis(1), &mut call).await.is_ok();
        if is_in_time || call.await.is_err() {
            return Ok(());
        }
    }
    Err(format!(
        "{what} must end by its deadline, however near that is: wrap the call in a timeout"
    ))
}

async fn write_levels(state: &State, key: &String) -> Result<(), String> {
    for level in [ConsistencyLevel::Quorum, ConsistencyLevel::Strong] {
        // A link may refuse a level, or miss it while a replica is down.
        if let Ok(written) = state.at_level(level).set(key, "").await {
            let is_reached =
                written.reached == level || written.reached == ConsistencyLevel::Strong;
            expect(is_reached, "a write must reach its level or fail")?;
        }
    }
    Ok(())
}

async fn read_levels(writer: &State, reader: &State, key: &String) -> Result<(), String> {
    let levels: [fn(Revision) -> ReadLevel; 5] = [
        |_| ReadLevel::Linearizable,
        |_| ReadLevel::Lease,
        |_| ReadLevel::Bounded { max_age_ms: 0, max_entries: 0 },
        |seen| ReadLevel::Session { seen },
        |_| ReadLevel::Dirty,
    ];
    for level_after in levels {
        let written = ok(writer.set(key, "").await)?.mod_revision.unwrap_or_default();
        let level = level_after(written);
        // A link may refuse a level.
        if let Ok(found) = reader.read(Query::Get { key: key.clone().into() }, level).await {
            let is_fresh = matches!(found, Found::Item(Some(item)) if item.mod_revision >= written);
            expect(is_fresh, &format!("a read must be as fresh as its level {level:?} asks"))?;
        }
    }
    Ok(())
}
