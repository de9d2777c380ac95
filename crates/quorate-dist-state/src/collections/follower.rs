//! [`Follower`]: lists a collection and then follows its changes, for watches and mirrors.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_kv::{ErrorKind, KeyChange};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::sleep;

use super::Collection;
use super::encoding::decode;
use crate::error::Error;
use crate::keys::feed::{Feed, FeedItem};
use crate::keys::listing::{ListError, Lister, Pages, Part};
use crate::link::changes::{POLL, RETRY};

/// The values of a collection by their keys, with an error for each one that cannot be decoded.
pub(super) type Values<T> = BTreeMap<String, Result<T, Error>>;

/// A step from one state that the collection has had to a later one.
pub(super) enum Update<T> {
    Listing(Values<T>),
    /// The new value of each key that a transaction has changed; `None` if it was deleted. An empty list only confirms
    /// that the follower is current.
    Changes(Vec<(String, Option<Result<T, Error>>)>),
}

/// Makes a value from a full key and its stored bytes.
type Decoder<T> = fn(&[u8], &[u8]) -> Result<T, Error>;

pub(super) struct Follower<T> {
    collection: Collection<T>,
    decoder: Decoder<T>,
    /// `None` while a listing is due.
    feed: Option<Feed>,
    pages: Pages,
    /// How long to wait before the next listing.
    pause: Duration,
    reads_ahead: bool,
}

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Follower<T> {
    pub(super) fn new(collection: Collection<T>) -> Self {
        Self::with_decoder(collection, decode)
    }

    pub(super) fn with_decoder(collection: Collection<T>, decoder: Decoder<T>) -> Self {
        Self {
            collection,
            decoder,
            feed: None,
            pages: Pages::default(),
            pause: Duration::ZERO,
            reads_ahead: false,
        }
    }

    /// The same follower, for a reader that may be busy. It no longer confirms that it is current.
    pub(super) fn reading_ahead(self) -> Self {
        Self { reads_ahead: true, ..self }
    }

    /// `None` when the node in this process has stopped.
    pub(super) async fn next(&mut self) -> Option<Result<Update<T>, Error>> {
        while let Some(feed) = &mut self.feed {
            match feed.next(None).await? {
                Ok(FeedItem::Transaction(mut changes)) => {
                    // A link that cannot catch up during a listing delivers those changes only now.
                    changes.retain(|change| !self.pages.include(change));
                    let changes = changes.iter().map(|change| self.decode(change));
                    return Some(Ok(Update::Changes(changes.collect())));
                }
                Ok(FeedItem::Reached | FeedItem::Quiet) => {
                    return Some(Ok(Update::Changes(Vec::new())));
                }
                Ok(FeedItem::Gap) => self.feed = None,
                // This link cannot watch, for example on a witness, so poll instead.
                Err(error) if error.kind() == ErrorKind::Rejected => {
                    self.feed = None;
                    self.pause = POLL;
                }
                Err(error) => return Some(Err(error)),
            }
        }
        if !self.pause.is_zero() {
            sleep(self.pause).await;
        }
        if self.collection.state.lifecycle().has_stopped() {
            return None;
        }
        let listed = self.list().await;
        self.pause = match (&listed, &self.feed) {
            (Err(_), _) => RETRY,
            (Ok(_), None) => POLL,
            (Ok(_), Some(_)) => Duration::ZERO,
        };
        Some(listed.map(Update::Listing))
    }

    /// Lists the collection as it was at one revision, and opens the feed there.
    async fn list(&mut self) -> Result<Values<T>, Error> {
        let state = &self.collection.state;
        let prefix = self.collection.full("");
        let (first, revision) = state.page(&prefix, None).await?;
        let changes = state.changes_beyond_drain(prefix.clone(), revision.into());
        let mut lister = Lister::new(state, &prefix, &first, revision, changes);
        let mut values = Values::new();
        let mut next = Some(Part { items: first.items, changes: Vec::new() });
        while let Some(part) = next {
            for (key, item) in &part.items {
                values.insert(self.collection.short(key), (self.decoder)(key, &item.value));
            }
            // Decoding only the last change of each key helps the lister to keep up with a hot one.
            let last: BTreeMap<_, _> = part.changes.iter().map(|it| (&it.key, it)).collect();
            for change in last.into_values() {
                let (key, value) = self.decode(change);
                apply(&mut values, key, value);
            }
            next = lister.next().await.map_err(list_error)?;
        }
        (self.feed, self.pages) = lister.finish();
        if self.reads_ahead {
            self.feed = self.feed.take().map(|feed| feed.reading_ahead(state));
        }
        Ok(values)
    }

    fn decode(&self, change: &KeyChange) -> (String, Option<Result<T, Error>>) {
        let value = change.value.as_ref().map(|value| (self.decoder)(&change.key, value));
        (self.collection.short(&change.key), value)
    }
}

pub(super) fn apply<T>(values: &mut Values<T>, key: String, value: Option<Result<T, Error>>) {
    match value {
        Some(value) => values.insert(key, value),
        None => values.remove(&key),
    };
}

fn list_error(error: ListError) -> Error {
    match error {
        ListError::Read(error) => error,
        ListError::Behind => {
            let why = "the watch has fallen behind the changes while it listed the collection";
            Error::new(ErrorKind::Unavailable, why)
        }
    }
}
