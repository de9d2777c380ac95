//! [`Events`]: the contents of a collection and its changes, as a stream.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::FutureExt as _;
use futures_util::stream::{self, BoxStream, Stream, StreamExt as _};
use quorate_kv::ErrorKind;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::coop::consume_budget;

use super::Collection;
use super::follower::{Follower, Update};
use crate::error::Error;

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
/// A value that cannot be decoded is left out, and yields an error. So does an outage, within 7 s and then repeatedly.
/// The stream continues after every error, and ends only when a [`Runner`](crate::Runner) drains its tasks or
/// the node in this process has stopped.
#[must_use = "a stream does nothing until it is polled"]
pub struct Events<T>(BoxStream<'static, Result<Event<T>, Error>>);

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Collection<T> {
    /// The contents of the collection, and then each change in order. A witness sees no changes, so there it yields
    /// the contents again every second.
    pub fn watch(&self) -> Events<T> {
        self.events(Follower::new(self.clone()))
    }

    /// As [`watch`](Self::watch), without decoding the values. A key that isn't text yields an error.
    pub(crate) fn watch_keys(&self) -> Events<()> {
        let keys = self.state.collection::<()>(&self.prefix);
        let check = |key: &[u8], _: &[u8]| match str::from_utf8(key) {
            Ok(_) => Ok(()),
            Err(_) => Err(Error::new(ErrorKind::Decode, "the key is not UTF-8").at(key)),
        };
        keys.events(Follower::with_decoder(keys.clone(), check))
    }

    fn events(&self, follower: Follower<T>) -> Events<T> {
        let events = stream::unfold(follower.reading_ahead(), |mut follower| async move {
            let events = match follower.next().await? {
                Ok(update) => events_of(update),
                Err(error) => vec![Err(error)],
            };
            Some((stream::iter(events), follower))
        });
        // A batch of changes is ready at once, so let other tasks run in between.
        let events = events.flatten().then(|event| consume_budget().map(|()| event));
        Events(events.take_until(self.state.shutdown_steps().watches_end()).fuse().boxed())
    }
}

/// The events for the values that could be decoded, and an error for each other one.
fn events_of<T>(update: Update<T>) -> Vec<Result<Event<T>, Error>> {
    match update {
        Update::Listing(all) => {
            let mut values = BTreeMap::new();
            let mut errors = Vec::new();
            for (key, value) in all {
                match value {
                    Ok(value) => {
                        values.insert(key, value);
                    }
                    Err(error) => errors.push(Err(error)),
                }
            }
            std::iter::once(Ok(Event::Reset(values))).chain(errors).collect()
        }
        Update::Changes(changes) => {
            let event = |(key, value)| match value {
                Some(Ok(value)) => Ok(Event::Set(key, value)),
                Some(Err(error)) => Err(error),
                None => Ok(Event::Delete(key)),
            };
            changes.into_iter().map(event).collect()
        }
    }
}

impl<T> Events<T> {
    /// The next event. This is cancel safe.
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
