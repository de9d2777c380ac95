//! [`Position`]: a place in the changes of one store, and the watch that resumes there.
//!
//! Every store counts its revisions from zero, so a [`Seen`] alone could be mistaken for one of another store. A position
//! also names the store, by the random ID that fencing uses too, and its [history](crate::Link::history).

use std::fmt;
use std::str::FromStr;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use quorate_kv::internal::Digest;
use quorate_kv::{ErrorKind, Query, ReadLevel, Revision, Seen, Watched};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::error::{Error, without_effect};
use crate::link::changes::{ChangeSource as _, Changes, POLL, RETRY};
use crate::state::State;

/// A place in the changes of a cluster or database: see [`Collection::changes`](crate::Collection::changes).
///
/// Its text form, which serde uses too, needs no escaping in a URL or as the ID of a server-sent event. It is valid at
/// every node, and for every collection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Position {
    store: u64,
    seen: Seen,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}", self.store, self.seen)
    }
}

impl FromStr for Position {
    type Err = ParseTokenError;

    fn from_str(text: &str) -> Result<Self, ParseTokenError> {
        let parse = |(store, seen): (&str, &str)| {
            Some(Self { store: u64::from_str_radix(store, 16).ok()?, seen: seen.parse().ok()? })
        };
        text.split_once('-').and_then(parse).ok_or(ParseTokenError::Position)
    }
}

impl From<Position> for String {
    fn from(position: Position) -> Self {
        position.to_string()
    }
}

impl TryFrom<String> for Position {
    type Error = ParseTokenError;

    fn try_from(text: String) -> Result<Self, ParseTokenError> {
        text.parse()
    }
}

/// Why a text that a client has sent back could not be parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ParseTokenError {
    /// It is no [`Cursor`](crate::Cursor).
    #[error("this is not a cursor: pass the `next` of a page unchanged")]
    Cursor,
    /// It is no [`Position`].
    #[error("this is not a position: pass the position of a change unchanged")]
    Position,
}

/// A change, a gap or nothing, with the position after it.
pub type Positioned = (Position, Option<Watched>);

/// [`Collection::changes`](crate::Collection::changes) for whole keys and raw values.
pub fn positioned_changes(
    state: State,
    prefix: Bytes,
    since: Option<Position>,
) -> BoxStream<'static, Result<Positioned, Error>> {
    let end = state.shutdown_steps().watches_end();
    let reader = Reader { state, prefix, since, watch: None, has_failed_to_open: false };
    let items = stream::unfold(reader, |mut reader| async { Some((reader.next().await?, reader)) });
    items.take_until(end).fuse().boxed()
}

struct Reader {
    state: State,
    prefix: Bytes,
    since: Option<Position>,
    watch: Option<Watch>,
    has_failed_to_open: bool,
}

impl Reader {
    async fn next(&mut self) -> Option<Result<Positioned, Error>> {
        if let Some(watch) = &mut self.watch {
            let watched = watch.next(&self.state).await?;
            return Some(watched.map(|watched| (watch.position(), watched)));
        }
        if self.has_failed_to_open {
            sleep(RETRY).await;
        }
        if self.state.lifecycle().has_stopped() {
            return None;
        }
        let first = self.open().await;
        self.has_failed_to_open = first.is_err();
        Some(first)
    }

    /// Opens the watch, and returns its first item.
    async fn open(&mut self) -> Result<Positioned, Error> {
        let id = quorate_lock::store_id(&self.state.unfenced()).await;
        let id = id.map_err(|error| without_effect(error.into()))?;
        let history = self.state.link().history(self.state.wait).await?;
        let store = Digest::new("store ID").bytes(&id).bytes(&history.to_be_bytes()).finish();
        let (seen, gap) = match self.since {
            Some(since) if since.store == store => (since.seen, None),
            foreign => {
                let now = newest_revision(&self.state).await?;
                (now.into(), foreign.map(|_| Watched::Gap { from: Revision::ZERO, to: now }))
            }
        };
        let changes = self.state.changes_beyond_drain(self.prefix.clone(), seen);
        let changes = self.state.read_ahead(changes);
        let watch = self.watch.insert(Watch { store, changes, polled_until: None });
        Ok((watch.position(), gap))
    }
}

struct Watch {
    store: u64,
    changes: Changes,
    /// Set if the link can catch up with a revision but not wait for a change, as on a witness.
    polled_until: Option<Revision>,
}

impl Watch {
    const fn position(&self) -> Position {
        Position { store: self.store, seen: self.changes.seen() }
    }

    async fn next(&mut self, state: &State) -> Option<Result<Option<Watched>, Error>> {
        loop {
            if let Some(until) = self.polled_until {
                let before = self.changes.seen();
                let next = self.changes.next_change_until(until).await?;
                if !matches!(next, Ok(None)) || self.changes.seen() != before {
                    return Some(next);
                }
                sleep(POLL).await;
                if state.lifecycle().has_stopped() {
                    return None;
                }
            } else {
                let next = self.changes.next_change_or_position().await?;
                if !next.as_ref().is_err_and(|error| error.kind() == ErrorKind::Rejected) {
                    return Some(next);
                }
            }
            match newest_revision(state).await {
                Ok(newest) => self.polled_until = Some(newest),
                Err(error) => return Some(Err(error)),
            }
        }
    }
}

async fn newest_revision(state: &State) -> Result<Revision, Error> {
    let (_, revision) = state.read_under(None, Query::Revision, ReadLevel::Linearizable).await?;
    Ok(revision)
}
