//! The rules for sessions and their keys.

use bytes::Bytes;

use super::{PATIENCE, expect, ok, value};
use crate::protocol::command::Op;
use crate::running::State;
use crate::running::link::{Link, WriteFailure as _};

pub(super) async fn check<L: Link>(
    one: &State<L>,
    other: &State<L>,
    key: &String,
) -> Result<(), String> {
    retries(one, other, key).await?;
    session_keys(one, other, &format!("{key}/kept")).await
}

async fn retries<L: Link>(one: &State<L>, other: &State<L>, key: &String) -> Result<(), String> {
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

async fn session_keys<L: Link>(
    one: &State<L>,
    other: &State<L>,
    key: &String,
) -> Result<(), String> {
    let session = ok(one.session(PATIENCE).await)?;
    expect(ok(session.keep_alive().await)? == PATIENCE, "a session must get the TTL of its call")?;
    let _entry = ok(session.keep(key, "kept").await)?;
    let while_open = value(other, key).await?;
    ok(session.close().await)?;
    let is_bound = while_open == Some(Bytes::from("kept")) && value(other, key).await?.is_none();
    expect(is_bound, "the key of a session must exist exactly as long as the session")?;
    expect(session.keep_alive().await.is_err(), "a closed session must not be renewed")
}
