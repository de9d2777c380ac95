//! The rules for keys with a TTL, which a link must either refuse or expire.

use std::time::Duration;

use quorate_kv::Watched;
use tokio::time::{sleep, timeout};

use super::watches::Watches;
use super::{SOON, expect, ok, value};
use crate::state::State;

/// Longer than the suite, however slow the link is.
const LONG: Duration = Duration::from_secs(3_600);
const SHORT: Duration = Duration::from_millis(20);

pub(super) async fn check(
    one: &State,
    other: &State,
    prefix: &str,
    watches: Watches,
) -> Result<(), String> {
    let key = format!("{prefix}key");
    match one.set_with_ttl(&key, "1", LONG).await {
        Err(error) if error.unknown_outcome().is_none() => {
            let is_absent = value(other, &key).await?.is_none();
            return expect(is_absent, "a refused write with a TTL must have no effect");
        }
        written => ok(written)?,
    };
    let has_ttl =
        async || ok(other.ttl(&key).await).map(|left| left.is_some_and(|left| left > LONG / 2));
    expect(has_ttl().await?, "`ttl` must return the time until a key expires")?;
    ok(one.collection::<u32>(prefix).with_ttl(SHORT).update("key", |number| *number += 1).await)?;
    expect(has_ttl().await?, "an update must keep the deadline of a key")?;
    ok(one.set(&key, "3").await)?;
    expect(!has_ttl().await?, "`set` must make a key permanent")?;

    ok(one.set_with_ttl(&key, "4", SHORT).await)?;
    sleep(2 * SHORT).await;
    expect(value(other, &key).await?.is_none(), "no read may see a key after its deadline")?;
    ok(one.set_with_ttl(&key, "5", SHORT).await)?;
    sleep(2 * SHORT).await;
    expect(!ok(other.delete(&key).await)?, "no write may see a key after its deadline")?;
    match watches {
        Watches::Supported => expires_unread(one, other, &key).await,
        Watches::Unsupported => Ok(()),
    }
}

async fn expires_unread(one: &State, other: &State, key: &String) -> Result<(), String> {
    let written = ok(one.set_with_ttl(key, "6", SHORT).await)?;
    let mut changes = other.changes(key, written.mod_revision.unwrap_or_default());
    let next = timeout(SOON, changes.next()).await;
    let is_deleted =
        matches!(next, Ok(Some(Ok(Watched::Changed(change)))) if change.value.is_none());
    expect(is_deleted, "a watch must report the expiry of a key as a delete")
}
