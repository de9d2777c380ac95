//! The rules for [`Link::changes`](crate::Link::changes), and a real mirror on top of it.

use bytes::Bytes;
use quorate_kv::{ErrorKind, Revision, Watched};
use tokio::time::timeout;

use super::{SOON, expect, ok};
use crate::state::State;

/// Whether a link provides [`Link::changes`](crate::Link::changes), which is optional.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Watches {
    Supported,
    Unsupported,
}

pub(super) async fn changes(
    one: &State,
    other: &State,
    prefix: &String,
) -> Result<Watches, String> {
    let key = format!("{prefix}key");
    let since = ok(other.list(prefix).await)?.revision;
    ok(one.set(&key, "1").await)?;
    let mut changes = other.changes(prefix, since);
    ok(one.set(prefix.trim_end_matches('/').to_owned(), "outside the prefix").await)?;
    ok(one.set(&key, "2").await)?;
    ok(one.delete(&key).await)?;
    for (index, expected) in [Some("1"), Some("2"), None].into_iter().enumerate() {
        let next = match changes.next().await.ok_or("a watch must not end")? {
            // Collections take this error as the signal to poll.
            Err(error) if index == 0 && error.kind() == ErrorKind::Rejected => {
                return Ok(Watches::Unsupported);
            }
            next => ok(next)?,
        };
        let value = expected.map(Bytes::from);
        let is_next =
            matches!(next, Watched::Changed(change) if change.key == key && change.value == value);
        expect(is_next, "a watch must report each change under its prefix once, in order")?;
    }
    reports_gap(other, prefix).await?;
    Ok(Watches::Supported)
}

/// A position beyond the newest revision is from before a restore. That is the one gap which the suite can cause
/// without making other readers of the state fall behind.
async fn reports_gap(state: &State, prefix: &String) -> Result<(), String> {
    let future = Revision(state.seen().0 + u64::from(u32::MAX));
    let next = timeout(SOON, state.changes(prefix, future).next()).await;
    let is_reported = matches!(next, Ok(Some(Ok(Watched::Gap { .. }))));
    expect(is_reported, "a watch must report a gap if it begins beyond the newest revision")
}

/// A mirror follows the writes of another link, with or without a watch.
pub(super) async fn mirror(one: &State, other: &State, prefix: &str) -> Result<(), String> {
    let numbers = one.collection::<u32>(prefix);
    let mut mirror = other.within(SOON).collection::<u32>(prefix).mirror();
    for number in [Some(1), Some(2), None] {
        match number {
            Some(number) => ok(numbers.set("key", &number).await)?,
            None => ok(numbers.delete("key").await.map(drop))?,
        }
        let followed = async {
            while ok(mirror.get("key").await)? != number {
                ok(mirror.changed().await)?;
            }
            Ok::<_, String>(())
        };
        timeout(SOON, followed).await.map_err(|_| "a mirror must follow each write")??;
    }
    Ok(())
}
