//! The rules for sessions and their keys.

use std::time::Duration;

use bytes::Bytes;
use quorate_kv::Op;
use tokio::time::{sleep, timeout};

use super::{PATIENCE, SOON, expect, ok, value};
use crate::state::State;

pub(super) async fn check(one: &State, other: &State, key: &String) -> Result<(), String> {
    retries(one, other, key).await?;
    session_keys(one, other, &format!("{key}/kept")).await
}

async fn retries(one: &State, other: &State, key: &String) -> Result<(), String> {
    let session = ok(one.session(PATIENCE).await)?;
    let set = || Op::Set { key: key.to_owned().into(), value: "once".into() };
    let seq = session.next_seq();
    let first = ok(session.run(seq, 0, set()).await)?;
    ok(other.set(key, "later").await)?;
    let is_same = ok(session.run(seq, 0, set()).await)? == first;
    let is_once = is_same && value(other, key).await? == Some("later".into());
    expect(is_once, "a retry in a session must get the first response and change nothing")?;
    ok(session.run(session.next_seq(), seq, set()).await)?;
    let is_forgotten = session.run(seq, 0, set()).await.is_err();
    expect(is_forgotten, "a session must forget the numbers that a later write has acknowledged")?;
    ok(session.close().await)?;
    let late = session.run(session.next_seq(), seq, set()).await;
    let is_unknown = late.is_err_and(|error| error.unknown_outcome().is_some());
    expect(is_unknown, "a write in a closed session must end as unknown")
}

async fn session_keys(one: &State, other: &State, key: &String) -> Result<(), String> {
    let session = ok(one.session(PATIENCE).await)?;
    expect(ok(session.keep_alive().await)? == PATIENCE, "a session must get the TTL of its call")?;
    let _entry = ok(session.keep(key, "kept").await)?;
    let while_open = value(other, key).await?;
    ok(session.close().await)?;
    let is_bound = while_open == Some(Bytes::from("kept")) && value(other, key).await?.is_none();
    expect(is_bound, "the key of a session must exist exactly as long as the session")?;
    expect(session.keep_alive().await.is_err(), "a closed session must not be renewed")
}

/// Writes `key` in a short session that nothing renews.
pub(super) async fn abandon_key(state: &State, key: &str) -> Result<(), String> {
    let session = ok(state.session(Duration::from_secs(2)).await)?.id();
    // If this machine stalls, the session may have expired already.
    let _ = state.run(Op::Keep { session, key: key.to_owned().into(), value: Bytes::new() }).await;
    Ok(())
}

pub(super) async fn key_expires(state: &State, key: &String) -> Result<(), String> {
    let expired = async {
        while value(state, key).await?.is_some() {
            sleep(Duration::from_millis(500)).await;
        }
        Ok(())
    };
    timeout(2 * SOON, expired)
        .await
        .map_err(|_| "a session and its keys must expire after its TTL")?
}
