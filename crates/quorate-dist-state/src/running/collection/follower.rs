//! [`Follower`]: lists a collection and then follows its changes, for watches and mirrors.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::mutant;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};

use super::feed::{Feed, FeedItem};
use super::{Collection, decode};
use crate::protocol::item::Revision;
use crate::protocol::key_change::KeyChange;
use crate::running::error::{Error, ErrorKind};
use crate::running::link::Link;
use crate::running::watch::{POLL, RETRY};

/// The values of a collection by their keys, with an error for each one that cannot be decoded.
pub(super) type Values<T> = BTreeMap<String, Result<T, Error>>;

/// A step from one state that the collection has had to a later one.
pub(super) enum Update<T> {
    Listing(Values<T>),
    /// The new value of each key that a transaction has changed; `None` if it was deleted. An empty list only confirms
    /// that the follower is current.
    Changes(Vec<(String, Option<Result<T, Error>>)>),
}

pub(super) struct Follower<T, L> {
    collection: Collection<T, L>,
    /// `None` while a listing is due.
    feed: Option<Feed>,
    /// For each page of the listing, the key after which it begins and the revision at which it was read.
    pages: Vec<(Option<Bytes>, Revision)>,
    /// How long to wait before the next listing.
    pause: Duration,
}

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static, L: Link> Follower<T, L> {
    pub(super) const fn new(collection: Collection<T, L>) -> Self {
        Self { collection, feed: None, pages: Vec::new(), pause: Duration::ZERO }
    }

    /// `None` when the node in this process has stopped.
    pub(super) async fn next(&mut self) -> Option<Result<Update<T>, Error>> {
        while let Some(feed) = &mut self.feed {
            match feed.next(None).await? {
                Ok(FeedItem::Transaction(mut changes)) => {
                    // A link that cannot catch up during a listing delivers those changes only now.
                    changes.retain(|change| !is_listed(&self.pages, change));
                    let changes = changes.iter().map(|change| self.decode(change));
                    return Some(Ok(Update::Changes(changes.collect())));
                }
                Ok(FeedItem::Reached | FeedItem::Quiet) => {
                    return Some(Ok(Update::Changes(Vec::new())));
                }
                Ok(FeedItem::Gap) if mutant!("mirror-ignores-gap") => {}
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
        if self.collection.state.link.has_stopped() {
            return None;
        }
        let listed = self.list().await;
        self.pause = if listed.is_err() { RETRY } else { Duration::ZERO };
        Some(listed.map(Update::Listing))
    }

    /// Lists the collection as it was at one revision, and opens the feed there.
    ///
    /// Each page is read at a later revision than the one before. The feed therefore begins at the first page, and its
    /// changes up to the last one replace what was listed. It is read along with the pages, so that it doesn't fall behind.
    async fn list(&mut self) -> Result<Values<T>, Error> {
        let state = &self.collection.state;
        let prefix = self.collection.full("");
        let (mut page, mut revision) = state.page(&prefix, None).await.map_err(L::read_error)?;
        let mut feed = Feed::new(state.changes_beyond_drain(prefix.clone(), revision.into()));
        let mut pages = vec![(None, revision)];
        let mut values = Values::new();
        let mut changed = BTreeMap::new();
        loop {
            for (key, item) in &page.items {
                values.insert(self.collection.short(key), decode(key, &item.value));
            }
            let catching_up = catch_up(&mut feed, revision, state.wait, &mut changed);
            if !page.more {
                if !mutant!("listing-does-not-catch-up") {
                    catching_up.await?;
                }
                break;
            }
            let after = page.items.last().map(|(key, _)| key.clone());
            let (caught_up, next) =
                tokio::join!(biased; catching_up, state.page(&prefix, after.clone()));
            (page, revision) = next.map_err(L::read_error)?;
            caught_up?;
            pages.push((after, revision));
        }
        for change in changed.values() {
            let (key, value) = self.decode(change);
            apply(&mut values, key, value);
        }
        self.feed = Some(feed);
        self.pages = pages;
        Ok(values)
    }

    fn decode(&self, change: &KeyChange) -> (String, Option<Result<T, Error>>) {
        let value = change.value.as_ref().map(|value| decode(&change.key, value));
        (self.collection.short(&change.key), value)
    }
}

pub(super) fn apply<T>(values: &mut Values<T>, key: String, value: Option<Result<T, Error>>) {
    match value {
        Some(value) => values.insert(key, value),
        None => values.remove(&key),
    };
}

/// Reads `feed` up to at least `revision`, and keeps the last change of each key in `changed`.
async fn catch_up(
    feed: &mut Feed,
    revision: Revision,
    wait: Duration,
    changed: &mut BTreeMap<Bytes, KeyChange>,
) -> Result<(), Error> {
    let behind = || {
        let why = "the watch has fallen behind the changes while it listed the collection";
        Error::new(ErrorKind::Unavailable, why)
    };
    let read = async {
        loop {
            match feed.next(Some(revision)).await {
                Some(Ok(FeedItem::Transaction(changes))) => {
                    let is_last = changes.iter().any(|change| change.revision >= revision);
                    changed.extend(changes.into_iter().map(|change| (change.key.clone(), change)));
                    if is_last {
                        return Ok(());
                    }
                }
                Some(Ok(FeedItem::Quiet)) => {}
                Some(Ok(FeedItem::Reached)) => return Ok(()),
                Some(Ok(FeedItem::Gap)) | None => return Err(behind()),
                // A link that cannot watch has nothing better than the pages.
                Some(Err(error)) if error.kind() == ErrorKind::Rejected => return Ok(()),
                Some(Err(error)) => return Err(error),
            }
        }
    };
    timeout(wait, read).await.unwrap_or_else(|_| Err(behind()))
}

/// Whether the page of the changed key was read after the change.
fn is_listed(pages: &[(Option<Bytes>, Revision)], change: &KeyChange) -> bool {
    let begins_before = |after: &Option<Bytes>| after.as_ref().is_none_or(|it| *it < change.key);
    let page = pages.iter().rfind(|(after, _)| begins_before(after));
    page.is_some_and(|(_, read_at)| change.revision <= *read_at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_skipped_only_if_the_page_of_its_key_was_read_after_it() {
        let pages = [(None, Revision(10)), (Some(Bytes::from("m")), Revision(14))];
        let is_skipped = |key: &'static str, revision| {
            let change = KeyChange { revision: Revision(revision), key: key.into(), value: None };
            is_listed(&pages, &change)
        };
        assert!(!is_skipped("a", 11) && !is_skipped("m", 11));
        assert!(is_skipped("n", 11) && is_skipped("z", 14) && !is_skipped("z", 15));
    }
}
