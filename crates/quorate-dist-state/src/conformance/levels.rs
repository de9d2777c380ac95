//! The rules for the levels and the deadlines of writes and reads.

use std::pin::pin;
use std::time::Duration;

use quorate_core::ConsistencyLevel;
use quorate_kv::{Found, Query, ReadLevel, Revision};
use tokio::time::timeout;

use super::{ROUNDS, ends_by_deadline, expect, ok};
use crate::link::Link;
use crate::state::State;

pub(super) async fn check<L: Link>(
    one: &State<L>,
    other: &State<L>,
    key: &String,
) -> Result<(), String> {
    deadlines(one, &format!("{key}/deadline")).await?;
    write_levels(one, &format!("{key}/write")).await?;
    // A stale read shows only while a replica lags, and either link may lead to the leader.
    for _ in 0..ROUNDS / 2 {
        read_levels(one, other, key).await?;
        read_levels(other, one, key).await?;
    }
    Ok(())
}

async fn deadlines<L: Link>(state: &State<L>, key: &String) -> Result<(), String> {
    let write = |state: State<L>| async move { state.set(key, "").await };
    ends_by_deadline(state, key, "a write", write).await?;
    gives_up_at_once(state, "a write", write).await?;
    // A link that waits for this revision never gets it.
    let future = Revision(state.seen().0 + u64::from(u32::MAX));
    let read = |state: State<L>| async move { state.get_since(key, future).await };
    ends_by_deadline(state, key, "a read", read).await?;
    // If it does wait, it has just shown that it keeps deadlines.
    let wait = Duration::from_millis(200);
    if timeout(wait / 2, read(state.within(wait))).await.is_err() {
        return Ok(());
    }
    gives_up_at_once(state, "a read", |state| async move { state.get(key).await }).await
}

/// A store that responds promptly hides a missing timeout, so `call` gets no time at all. A link may still succeed
/// before a timer can fire. It ignores its deadline only if it succeeds later than that in every round.
async fn gives_up_at_once<L: Link, T, E, F: Future<Output = Result<T, E>>>(
    state: &State<L>,
    what: &str,
    call: impl Fn(State<L>) -> F,
) -> Result<(), String> {
    for _ in 0..ROUNDS {
        let mut call = pin!(call(state.within(Duration::ZERO)));
        let is_in_time = timeout(Duration::from_millis(1), &mut call).await.is_ok();
        if is_in_time || call.await.is_err() {
            return Ok(());
        }
    }
    Err(format!(
        "{what} must end by its deadline, even if `wait` is zero: wrap the call in a timeout"
    ))
}

async fn write_levels<L: Link>(state: &State<L>, key: &String) -> Result<(), String> {
    for level in [ConsistencyLevel::Quorum, ConsistencyLevel::Strong] {
        // A link may refuse a level, or miss it while a replica is down.
        if let Ok(written) = state.clone().at_level(level).set(key, "").await {
            let is_reached =
                written.reached == level || written.reached == ConsistencyLevel::Strong;
            expect(is_reached, "a write must reach its level or fail")?;
        }
    }
    Ok(())
}

async fn read_levels<L: Link>(
    writer: &State<L>,
    reader: &State<L>,
    key: &String,
) -> Result<(), String> {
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
