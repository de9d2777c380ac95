//! Lists all keys with a prefix as they were at one revision.
//!
//! The store keeps no old values, so each page is read at a later revision than the one before. A [`Lister`] therefore
//! watches the prefix from its first page on, and brings the keys that it has already read up to date.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::{BootClock, Clock as _};
use quorate_kv::{ErrorKind, Failure, Item, KeyChange, Listing, Page, Revision};

use super::feed::{Feed, FeedItem};
use super::into_bytes::IntoBytes;
use crate::error::Error;
use crate::link::changes::Changes;
use crate::state::State;

/// # Listing raw keys
impl State {
    /// All keys that start with `prefix`, in order, as they were at one moment during the call. To follow them,
    /// [watch](Self::changes) from the revision of the listing.
    ///
    /// The timeout applies to each page of 1,000 keys or 2 MiB. Over a custom link that cannot watch, each page shows a
    /// moment of its own.
    ///
    /// # Errors
    ///
    /// As [`get`](Self::get); [`ListingBehind`](Failure::ListingBehind) if it cannot follow the concurrent changes.
    pub async fn list(&self, prefix: impl IntoBytes + Send) -> Result<Listing, Error> {
        let prefix = prefix.into_bytes();
        let state = self.in_scope();
        let mut retry_until = None;
        loop {
            let (page, revision) = state.page(&prefix, None).await?;
            if !page.more {
                return Ok(Listing { items: page.items, revision });
            }
            match Box::pin(state.list_from(&prefix, page, revision)).await {
                Ok(listing) => return Ok(listing),
                Err(ListError::Read(error)) => return Err(error),
                Err(ListError::Behind) => {}
            }
            let now = BootClock.now();
            if now >= *retry_until.get_or_insert(now + self.wait) {
                return Err(Failure::ListingBehind.into());
            }
        }
    }

    async fn list_from(
        &self,
        prefix: &Bytes,
        first: Page,
        revision: Revision,
    ) -> Result<Listing, ListError> {
        let changes = self.link().changes(prefix.clone(), revision.into());
        let mut lister = Lister::new(self, prefix, &first, revision, changes);
        let mut items = Items { listed: first.items, changed: BTreeMap::new() };
        while let Some(part) = lister.next().await? {
            items.listed.extend(part.items);
            for change in part.changes {
                items.apply(change);
            }
        }
        Ok(Listing { items: items.into_current(), revision: lister.current_at })
    }
}

/// The items of a listing so far. A map of all of them would take longer to build than the pages take to read.
struct Items {
    /// In order, as the pages had them.
    listed: Vec<(Bytes, Item)>,
    /// `None` if the key was deleted.
    changed: BTreeMap<Bytes, Option<Item>>,
}

impl Items {
    /// Changes an item as the store has done.
    fn apply(&mut self, KeyChange { revision, key, value }: KeyChange) {
        let old = self.get(&key);
        let create_revision = old.map_or(revision, |old| old.create_revision);
        let version = old.map_or(1, |old| old.version + 1);
        let new =
            value.map(|value| Item { value, create_revision, mod_revision: revision, version });
        self.changed.insert(key, new);
    }

    fn get(&self, key: &Bytes) -> Option<&Item> {
        if let Some(changed) = self.changed.get(key) {
            return changed.as_ref();
        }
        let place = self.listed.binary_search_by_key(&key, |(key, _)| key).ok()?;
        Some(&self.listed[place].1)
    }

    fn into_current(self) -> Vec<(Bytes, Item)> {
        let Self { mut listed, changed } = self;
        if !changed.is_empty() {
            listed.retain(|(key, _)| !changed.contains_key(key));
            listed.extend(changed.into_iter().filter_map(|(key, item)| Some((key, item?))));
            // This merges the two sorted runs.
            listed.sort_by(|(a, _), (b, _)| a.cmp(b));
        }
        listed
    }
}

/// The rest of a listing after its first page.
pub(crate) struct Lister<'a> {
    state: &'a State,
    prefix: &'a Bytes,
    /// `None` if the link cannot watch.
    feed: Option<Feed>,
    pages: Pages,
    /// The revision of the newest page.
    read_at: Revision,
    /// All changes up to this revision have been returned.
    current_at: Revision,
    step: Step,
}

enum Step {
    PageAfter(Bytes),
    LastChanges,
    Done,
}

impl Step {
    fn after(page: &Page) -> Self {
        match page.items.last() {
            Some((key, _)) if page.more => Self::PageAfter(key.clone()),
            _ => Self::LastChanges,
        }
    }
}

/// Further items, and then the changes to apply to all items so far.
pub(crate) struct Part {
    pub(crate) items: Vec<(Bytes, Item)>,
    pub(crate) changes: Vec<KeyChange>,
}

pub(crate) enum ListError {
    Read(Error),
    /// Changes are missing, so the listing has to start over.
    Behind,
}

impl<'a> Lister<'a> {
    /// `changes` begins at the `revision` of the `first` page.
    pub(crate) fn new(
        state: &'a State,
        prefix: &'a Bytes,
        first: &Page,
        revision: Revision,
        changes: Changes,
    ) -> Self {
        Self {
            state,
            prefix,
            feed: Some(Feed::new(changes)),
            pages: Pages(vec![(None, revision)]),
            read_at: revision,
            current_at: revision,
            step: Step::after(first),
        }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<Part>, ListError> {
        let mut part = match std::mem::replace(&mut self.step, Step::Done) {
            Step::PageAfter(key) => self.next_page(key).await?,
            Step::LastChanges => Part { items: Vec::new(), changes: self.catch_up().await? },
            Step::Done => return Ok(None),
        };
        let is_in_later_page =
            |key: &Bytes| matches!(&self.step, Step::PageAfter(last) if last < key);
        part.changes.retain(|change| !self.pages.include(change) && !is_in_later_page(&change.key));
        Ok(Some(part))
    }

    /// The feed with the changes after the listing, and the pages that were read.
    pub(crate) fn finish(self) -> (Option<Feed>, Pages) {
        (self.feed, self.pages)
    }

    /// The feed is read along with each page, so that it doesn't fall behind however long the listing takes.
    async fn next_page(&mut self, after: Bytes) -> Result<Part, ListError> {
        let page = self.state.page(self.prefix, Some(after.clone()));
        let (changes, page) = tokio::join!(biased; self.catch_up(), page);
        let (page, revision) = page.map_err(ListError::Read)?;
        self.pages.0.push((Some(after), revision));
        self.read_at = revision;
        self.step = Step::after(&page);
        Ok(Part { items: page.items, changes: changes? })
    }

    /// The changes up to at least the newest page, in whole transactions.
    async fn catch_up(&mut self) -> Result<Vec<KeyChange>, ListError> {
        let state = self.state;
        tokio::select! {
            biased;
            changes = self.read_feed() => changes,
            () = state.sleep(state.wait) => Err(ListError::Behind),
        }
    }

    async fn read_feed(&mut self) -> Result<Vec<KeyChange>, ListError> {
        let mut changes = Vec::new();
        while self.current_at < self.read_at
            && let Some(feed) = &mut self.feed
        {
            match feed.next(Some(self.read_at)).await {
                Some(Ok(FeedItem::Transaction(transaction))) => {
                    self.current_at = transaction[0].revision;
                    changes.extend(transaction);
                }
                Some(Ok(FeedItem::Reached)) => {
                    // A custom source may not be able to catch up, so its position counts.
                    self.current_at = self.current_at.max(feed.revision().min(self.read_at));
                    break;
                }
                Some(Ok(FeedItem::Quiet)) => {}
                Some(Err(error)) if error.kind() == ErrorKind::Rejected => self.feed = None,
                // In an outage, the next page fails with the cause.
                Some(Ok(FeedItem::Gap) | Err(_)) | None => return Err(ListError::Behind),
            }
        }
        Ok(changes)
    }
}

/// For each page of a listing, the key after which it begins and the revision at which it was read.
#[derive(Default)]
pub(crate) struct Pages(Vec<(Option<Bytes>, Revision)>);

impl Pages {
    /// Whether the page of the changed key was read after the change.
    pub(crate) fn include(&self, change: &KeyChange) -> bool {
        let count = self.0.partition_point(|(after, _)| after.as_ref() < Some(&change.key));
        self.0[..count].last().is_some_and(|(_, read_at)| change.revision <= *read_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_replace_add_and_remove_the_listed_items() {
        let item = |created, changed, version| Item {
            value: Bytes::new(),
            create_revision: Revision(created),
            mod_revision: Revision(changed),
            version,
        };
        let listed = ["b", "d", "e", "f"].map(|key| (Bytes::from(key), item(1, 2, 2))).into();
        let mut items = Items { listed, changed: BTreeMap::new() };
        let changes =
            [("d", true), ("d", true), ("c", true), ("e", false), ("f", false), ("f", true)];
        for ((key, is_set), revision) in changes.into_iter().zip(3..9) {
            let value = is_set.then(Bytes::new);
            items.apply(KeyChange { revision: Revision(revision), key: key.into(), value });
        }
        let expected = [
            ("b", item(1, 2, 2)),
            ("c", item(5, 5, 1)),
            ("d", item(1, 4, 4)),
            ("f", item(8, 8, 1)),
        ];
        assert_eq!(items.into_current(), expected.map(|(key, item)| (Bytes::from(key), item)));
    }

    #[test]
    fn a_change_is_skipped_only_if_the_page_of_its_key_was_read_after_it() {
        let pages = Pages(vec![(None, Revision(10)), (Some(Bytes::from("m")), Revision(14))]);
        let is_skipped = |key: &'static str, revision| {
            pages.include(&KeyChange { revision: Revision(revision), key: key.into(), value: None })
        };
        assert!(!is_skipped("a", 11) && !is_skipped("m", 11));
        assert!(is_skipped("n", 11) && is_skipped("z", 14) && !is_skipped("z", 15));
    }
}
