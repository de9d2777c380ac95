//! [`Events`]: the contents of a collection and its changes, as a stream.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, Stream, StreamExt as _};
use quorate_core::mutant;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Collection, decode};
use crate::protocol::item::Revision;
use crate::protocol::key_change::{KeyChange, Watched};
use crate::running::error::{Error, ErrorKind};
use crate::running::link::Link;
use crate::running::watch::{Changes, POLL, RETRY};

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
/// only when a [`Runner`](crate::running::Runner) drains its tasks or the node in this process has stopped.
#[must_use = "a stream does nothing until it is polled"]
pub struct Events<T>(BoxStream<'static, Result<Event<T>, Error>>);

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static, L: Link> Collection<T, L> {
    /// The contents of the collection, and then each change in order. A witness sees no changes, so there it yields
    /// the contents again every second.
    pub fn watch(&self) -> Events<T> {
        let events = stream::unfold(Follower::new(self.clone()), |mut follower| async move {
            let events = match follower.next().await? {
                Ok(event) => without_bad_values(event),
                Err(error) => vec![Err(error)],
            };
            Some((stream::iter(events), follower))
        });
        Events(events.flatten().take_until(self.state.lifecycle().watches_end()).fuse().boxed())
    }
}

/// The event with the values that could be decoded, and an error for each other one.
fn without_bad_values<T>(event: Event<Result<T, Error>>) -> Vec<Result<Event<T>, Error>> {
    match event {
        Event::Reset(all) => {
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
        Event::Set(key, value) => vec![value.map(|value| Event::Set(key, value))],
        Event::Delete(key) => vec![Ok(Event::Delete(key))],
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

/// Lists a collection, and then follows its changes.
pub(super) struct Follower<T, L> {
    collection: Collection<T, L>,
    /// `None` while a listing is due.
    changes: Option<Changes>,
    /// The pages of the listing, which were read at different revisions.
    pages: Vec<(Option<Bytes>, Revision)>,
    /// How long to wait before the next listing.
    pause: Duration,
}

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static, L: Link> Follower<T, L> {
    pub(super) const fn new(collection: Collection<T, L>) -> Self {
        Self { collection, changes: None, pages: Vec::new(), pause: Duration::ZERO }
    }

    /// `None` when the node in this process has stopped.
    pub(super) async fn next(&mut self) -> Option<Result<Event<Result<T, Error>>, Error>> {
        while let Some(changes) = &mut self.changes {
            match changes.next().await? {
                Ok(Watched::Changed(KeyChange { revision, key, value })) => {
                    if is_listed(&self.pages, &key, revision) {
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
                // This link cannot watch, for example on a witness, so poll instead.
                Err(error) if error.kind() == ErrorKind::Rejected => {
                    self.changes = None;
                    self.pause = POLL;
                }
                Err(error) => return Some(Err(error)),
            }
        }
        if !self.pause.is_zero() {
            tokio::time::sleep(self.pause).await;
        }
        if self.collection.state.link.has_stopped() {
            return None;
        }
        let listed = self.list().await;
        self.pause = if listed.is_err() { RETRY } else { Duration::ZERO };
        Some(listed)
    }

    async fn list(&mut self) -> Result<Event<Result<T, Error>>, Error> {
        let state = &self.collection.state;
        let prefix = self.collection.full("");
        let (listing, pages) = state.list_pages(prefix.clone()).await.map_err(L::read_error)?;
        // The link's own stream outlasts the drain, in which requests still read their mirrors.
        self.changes = Some(state.link.changes(prefix, listing.revision.into()));
        self.pages = pages;
        let values = listing
            .items
            .iter()
            .map(|(key, item)| (self.collection.short(key), decode(key, &item.value)));
        Ok(Event::Reset(values.collect()))
    }
}

/// Whether the page of `key` was read after the change at `revision`.
fn is_listed(pages: &[(Option<Bytes>, Revision)], key: &Bytes, revision: Revision) -> bool {
    let page = pages.iter().rfind(|(after, _)| after.as_ref().is_none_or(|after| after < key));
    page.is_some_and(|(_, read_at)| revision <= *read_at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_skipped_only_if_the_page_of_its_key_was_read_after_it() {
        let pages = [(None, Revision(10)), (Some(Bytes::from("m")), Revision(14))];
        let is_skipped =
            |key: &'static str, revision| is_listed(&pages, &key.into(), Revision(revision));
        assert!(!is_skipped("a", 11) && !is_skipped("m", 11));
        assert!(is_skipped("n", 11) && is_skipped("z", 14) && !is_skipped("z", 15));
    }
}
