//! Watches: every change of a key, once and in order, or an explicit gap.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_dist_state::internal::{Reading, change_size};
use quorate_dist_state::{ChangeSource, Error};
use quorate_kv::{Answer, Found, Query, ReadLevel, Revision, Seen, Watched};

use super::embedded::Embedded;
use crate::runtime::inner::Inner;

/// The changes of all keys with one prefix, from the node in this process.
#[derive(Debug)]
pub(crate) struct NodeWatch {
    inner: Arc<Inner>,
    reading: Reading,
    seen: Seen,
    /// Whether the cluster has reached `seen`. It has not if it was created anew since.
    is_reached: bool,
}

impl ChangeSource for NodeWatch {
    async fn next_change(&mut self) -> Option<Result<Watched, Error>> {
        loop {
            if let Some(change) = self.next().await? {
                return Some(Ok(change));
            }
        }
    }

    async fn next_change_or_position(&mut self) -> Option<Result<Option<Watched>, Error>> {
        self.next().await.map(Ok)
    }

    async fn next_change_until(
        &mut self,
        revision: Revision,
    ) -> Option<Result<Option<Watched>, Error>> {
        loop {
            let found = self.reading.after(&mut self.seen);
            if found.is_some() || self.seen.revision >= revision {
                return Some(Ok(found));
            }
            if self.inner.stop.ended().is_set() {
                return None;
            }
            // This node is behind, and the changes of other keys don't wake the reader.
            self.inner.calls.sleep(CATCH_UP_POLL).await;
        }
    }

    fn position(&self) -> Seen {
        self.seen()
    }
}

impl NodeWatch {
    pub(crate) fn new(inner: Arc<Inner>, prefix: Bytes, seen: Seen) -> Self {
        let reading = inner.waits.keys().read(prefix);
        Self { inner, reading, seen, is_reached: false }
    }

    /// Returns the position of the reader, to continue the watch later.
    fn seen(&self) -> Seen {
        self.reading.seen(self.seen)
    }

    /// The next change, or `Some(None)` if the changes of other keys have moved the position on; `None` once the node has
    /// stopped. A reader that falls out of the node's buffer gets a [`Watched::Gap`].
    ///
    /// # Cancel safety
    ///
    /// Safe: no change is lost.
    async fn next(&mut self) -> Option<Option<Watched>> {
        let mut stopped = self.inner.stop.ended().subscribe();
        loop {
            if let Some(gap) = self.check_position().await {
                return Some(Some(gap));
            }
            if let Some(found) = self.reading.after(&mut self.seen) {
                return Some(Some(found));
            }
            if stopped.borrow_and_update().is_some() {
                return None;
            }
            tokio::select! {
                biased;
                () = self.reading.changed() => {}
                () = self.reading.advanced() => return Some(None),
                // An outage has kept the position from being checked.
                () = self.check_again(), if !self.is_reached => {}
                changed = stopped.changed() => changed.ok()?,
            }
        }
    }

    async fn check_again(&self) {
        self.inner.calls.sleep(Duration::from_secs(1)).await;
    }

    /// Returns a gap if the position is above the newest revision of the cluster. The watch would be silent
    /// until that is reached.
    async fn check_position(&mut self) -> Option<Watched> {
        let from = self.seen.revision;
        if self.is_reached || from <= self.inner.published.status().revision {
            self.is_reached = true;
            return None;
        }
        // This node may only be behind.
        let state = Embedded::state(&self.inner);
        let (_, to) = quorate_dist_state::internal::read_with_revision(
            &state,
            Query::Revision,
            ReadLevel::Linearizable,
        )
        .await
        .ok()?;
        self.is_reached = true;
        if to >= from {
            return None;
        }
        self.seen = to.into();
        Some(Watched::Gap { from, to })
    }

    /// The next changes that are known already, or the next one within `wait`. It returns early if the client should learn
    /// a newer position. `None` once the node has stopped.
    pub(crate) async fn next_some(&mut self, wait: Duration) -> Option<Vec<Watched>> {
        let mut changes = match tokio::time::timeout(wait, self.next()).await {
            Ok(first) => Vec::from_iter(first?),
            // A change may have arrived just now. The client continues after it, so it must be returned.
            Err(_) => Vec::new(),
        };
        let known = if wait.is_zero() {
            self.catch_up()
        } else {
            self.known(BATCH_MAX - changes.len(), BATCH_BYTES_MAX)
        };
        changes.extend(known);
        Some(changes)
    }

    /// The changes that are known already. A reader that is catching up needs all those of a round trip at once.
    pub(super) fn catch_up(&mut self) -> Vec<Watched> {
        self.known(usize::MAX, CATCH_UP_BYTES_MAX)
    }

    fn known(&mut self, count_max: usize, bytes_max: usize) -> Vec<Watched> {
        let mut changes = Vec::new();
        let mut bytes = 0;
        while changes.len() < count_max && bytes < bytes_max {
            let Some(next) = self.reading.after(&mut self.seen) else { break };
            if let Watched::Changed(change) = &next {
                bytes += change_size(change);
            }
            changes.push(next);
        }
        changes
    }

    /// The response to a poll that has found `changes`.
    pub(crate) fn response(&self, changes: Vec<Watched>) -> Answer {
        // The status may be older than the changes.
        let revision = self.inner.published.status().revision.max(newest(&changes));
        Answer::Found { found: Found::Watched { changes, seen: self.seen() }, revision }
    }
}

/// The revision of the last of `changes`.
const fn newest(changes: &[Watched]) -> Revision {
    match changes.last() {
        Some(Watched::Changed(change)) => change.revision,
        Some(Watched::Gap { to, .. }) => *to,
        _ => Revision::ZERO,
    }
}

pub(super) const CATCH_UP_POLL: Duration = Duration::from_millis(5);

/// The most changes in the response to a long poll.
const BATCH_MAX: usize = 256;

/// A batch ends with the change that exceeds this size, in bytes.
const BATCH_BYTES_MAX: usize = 256 << 10;

/// The size of a page of keys.
const CATCH_UP_BYTES_MAX: usize = 2 << 20;
