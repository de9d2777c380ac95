//! [`MemoryWatch`]: the changes of the keys in a [`MemoryStore`].

use std::time::Duration;

use bytes::Bytes;
use quorate_kv::{Revision, Seen, Watched};

use super::MemoryStore;
use crate::error::Error;
use crate::link::changes::ChangeSource;
use crate::link::watch_buffer::Reading;

#[derive(Debug)]
pub(super) struct MemoryWatch {
    store: MemoryStore,
    reading: Reading,
    seen: Seen,
}

impl MemoryWatch {
    pub(super) fn new(store: MemoryStore, prefix: Bytes, seen: Seen) -> Self {
        Self { reading: store.0.changes.read(prefix), store, seen }
    }

    /// The next change that has already happened. A position beyond the newest revision is from another store.
    fn next_known(&mut self) -> Option<Watched> {
        let from = self.seen.revision;
        let to = self.store.log().store.revision();
        if from > to {
            self.seen = to.into();
            return Some(Watched::Gap { from, to });
        }
        self.reading.after(&mut self.seen)
    }
}

impl ChangeSource for MemoryWatch {
    async fn next_change(&mut self) -> Option<Result<Watched, Error>> {
        loop {
            if let Some(change) = self.next_change_or_position().await?.transpose() {
                return Some(change);
            }
        }
    }

    async fn next_change_or_position(&mut self) -> Option<Result<Option<Watched>, Error>> {
        loop {
            if let Some(change) = self.next_known() {
                return Some(Ok(Some(change)));
            }
            tokio::select! {
                biased;
                () = self.store.wait_for(&self.reading, Duration::MAX) => {}
                () = self.reading.advanced() => return Some(Ok(None)),
            }
        }
    }

    async fn next_change_until(&mut self, _: Revision) -> Option<Result<Option<Watched>, Error>> {
        Some(Ok(self.next_known()))
    }

    fn position(&self) -> Seen {
        self.reading.seen(self.seen)
    }
}
