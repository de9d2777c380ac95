//! [`Feed`]: the changes below a prefix, in whole transactions.

use std::mem;

use quorate_core::mutant;
use quorate_kv::{KeyChange, Revision, Watched};

use crate::error::Error;
use crate::link::changes::{Changes, Progress};
use crate::state::State;

pub(crate) struct Feed {
    changes: Changes,
    /// The changes of a revision that may have more.
    open: Vec<KeyChange>,
}

pub(crate) enum FeedItem {
    /// All changes of one revision. There is at least one.
    Transaction(Vec<KeyChange>),
    /// All transactions up to the revision that the caller asked for have been returned.
    Reached,
    /// Nothing has changed lately, and there is no outage.
    Quiet,
    /// Changes are missing.
    Gap,
}

impl Feed {
    pub(crate) const fn new(changes: Changes) -> Self {
        Self { changes, open: Vec::new() }
    }

    /// The same feed, for a reader that may be busy. It is never [`Quiet`](FeedItem::Quiet).
    pub(crate) fn reading_ahead(self, state: &State) -> Self {
        Self { changes: state.read_ahead(self.changes), ..self }
    }

    /// The revision up to which all changes have been received.
    pub(crate) const fn revision(&self) -> Revision {
        self.changes.seen().revision
    }

    /// The next item, or `None` once the node in this process has stopped. After an error, the feed continues.
    pub(crate) async fn next(
        &mut self,
        until: Option<Revision>,
    ) -> Option<Result<FeedItem, Error>> {
        loop {
            let open = self.open.first().map(|change| change.revision);
            let target = open.or(until);
            if target.is_some_and(|target| self.revision() >= target) {
                return Some(Ok(self.close()));
            }
            let item = match self.changes.progress(target).await? {
                Ok(Progress::Watched(Watched::Changed(change))) => {
                    let is_same =
                        |open| open == change.revision && !mutant!("mirror-splits-transaction");
                    if open.is_none_or(is_same) {
                        self.open.push(change);
                        continue;
                    }
                    FeedItem::Transaction(mem::replace(&mut self.open, vec![change]))
                }
                // Reading everything again is right for a gap, and safe for anything else.
                Ok(Progress::Watched(_)) => FeedItem::Gap,
                Ok(Progress::Reached) => self.close(),
                Ok(Progress::Advanced) => continue,
                Ok(Progress::Quiet) => FeedItem::Quiet,
                Err(error) => return Some(Err(error)),
            };
            return Some(Ok(item));
        }
    }

    /// Returns the open transaction, which is known to be complete, if there is one.
    fn close(&mut self) -> FeedItem {
        if self.open.is_empty() {
            FeedItem::Reached
        } else {
            FeedItem::Transaction(mem::take(&mut self.open))
        }
    }
}
