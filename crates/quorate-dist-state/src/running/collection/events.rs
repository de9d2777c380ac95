//! [`Events`]: the contents of a collection and its changes, as a stream.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, Stream, StreamExt as _};
use quorate_core::mutant;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Collection, decode};
use crate::running::changes::RETRY;
use crate::running::{Changes, Error, Link};
use crate::{KeyChange, Revision, Watched};

/// What has happened in a collection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event<T> {
    /// The whole collection: at the start, and again if the reader was too slow for the single changes.
    Reset(BTreeMap<String, T>),
    /// A key was set.
    Set(String, T),
    /// A key was deleted.
    Delete(String),
}

/// The events of a collection: see [`Collection::watch`].
///
/// A value that cannot be decoded is left out, and yields an error. The stream continues after every error, and ends
/// only when the node in this process has stopped.
#[must_use = "a stream does nothing until it is polled"]
pub struct Events<T>(BoxStream<'static, Result<Event<T>, Error>>);

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static, L: Link> Collection<T, L> {
    /// The contents of the collection, and then each change in order.
    pub fn watch(&self) -> Events<T> {
        let events = stream::unfold(Follower::new(self.clone()), |mut follower| async move {
            let events =
                follower.next().await?.map_or_else(|error| vec![Err(error)], without_bad_values);
            Some((stream::iter(events), follower))
        });
        Events(events.flatten().fuse().boxed())
    }
}

/// The event with the values that could be decoded, and an error for each other one.
fn without_bad_values<T>(event: Event<Result<T, Error>>) -> Vec<Result<Event<T>, Error>> {
    match event {
        Event::Reset(all) => {
            let errors: Vec<_> =
                all.values().filter_map(|value| Some(Err(value.as_ref().err()?.clone()))).collect();
            let values =
                all.into_iter().filter_map(|(key, value)| Some((key, value.ok()?))).collect();
            std::iter::once(Ok(Event::Reset(values))).chain(errors).collect()
        }
        Event::Set(key, value) => vec![value.map(|value| Event::Set(key, value))],
        Event::Delete(key) => vec![Ok(Event::Delete(key))],
    }
}

impl<T> Events<T> {
    /// The next event.
    ///
    /// # Cancel safety
    ///
    /// Safe.
    pub async fn next(&mut self) -> Option<Result<Event<T>, Error>> {
        self.0.next().await
    }
}

impl<T> Stream for Events<T> {
    type Item = Result<Event<T>, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(cx)
    }
}

impl<T> fmt::Debug for Events<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Events").finish_non_exhaustive()
    }
}

/// Lists a collection, and then follows its changes.
pub(super) struct Follower<T, L> {
    collection: Collection<T, L>,
    /// `None` while a listing is due.
    changes: Option<Changes>,
    /// The keys that changed while the listing was read, with the revision that it has of each.
    ahead: BTreeMap<Bytes, Revision>,
    has_failed: bool,
}

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static, L: Link> Follower<T, L> {
    pub(super) const fn new(collection: Collection<T, L>) -> Self {
        Self { collection, changes: None, ahead: BTreeMap::new(), has_failed: false }
    }

    /// `None` when the node in this process has stopped.
    pub(super) async fn next(&mut self) -> Option<Result<Event<Result<T, Error>>, Error>> {
        while let Some(changes) = &mut self.changes {
            match changes.next().await? {
                Ok(Watched::Changed(KeyChange { revision, key, value })) => {
                    if self.ahead.get(&key).is_some_and(|listed| revision <= *listed) {
                        continue;
                    }
                    let short = self.collection.short(&key);
                    return Some(Ok(match value {
                        Some(value) => Event::Set(short, decode(&key, &value)),
                        None => Event::Delete(short),
                    }));
                }
                Ok(Watched::Gap { .. }) if mutant!("mirror-ignores-gap") => {}
                Ok(Watched::Gap { .. }) => self.changes = None,
                Err(error) => return Some(Err(error)),
            }
        }
        if self.has_failed {
            tokio::select! {
                biased;
                () = self.collection.state.link.stopping() => return None,
                () = tokio::time::sleep(RETRY) => {}
            }
        }
        let listed = self.list().await;
        self.has_failed = listed.is_err();
        Some(listed)
    }

    async fn list(&mut self) -> Result<Event<Result<T, Error>>, Error> {
        let (state, prefix) = (&self.collection.state, self.collection.full(""));
        let listing = state.list(&prefix).await.map_err(L::read_error)?;
        self.changes = Some(state.changes(prefix, listing.revision));
        let ahead = listing.items.iter().filter(|(_, item)| item.mod_revision > listing.revision);
        self.ahead = ahead.map(|(key, item)| (key.clone(), item.mod_revision)).collect();
        let values = listing
            .items
            .iter()
            .map(|(key, item)| (self.collection.short(key), decode(key, &item.value)));
        Ok(Event::Reset(values.collect()))
    }
}
