//! The rules for the levels and the deadlines of writes and reads.

use quorate_core::ConsistencyLevel;
use quorate_kv::{Found, Query, ReadLevel, Revision};

use super::{ROUNDS, ends_by_deadline, expect, ok};
use crate::running::State;
use crate::running::link::Link;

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
    // A link that waits for this revision never gets it.
    let future = Revision(state.seen().0 + u64::from(u32::MAX));
    let read = |state: State<L>| async move { state.get_since(key, future).await };
    ends_by_deadline(state, key, "a read", read).await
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
