//! Reads of keys and prefixes, at each consistency level.

use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use quorate_kv::internal::{ttl_in, ttl_query};
use quorate_kv::{Failure, Found, Item, KeyScan, Page, Query, ReadLevel, Revision, Staleness};
use tracing::Instrument as _;
use tracing::field::Empty;

use super::into_bytes::IntoBytes;
use super::writes::{key_field, record_value};
use crate::error::{Error, without_effect};
use crate::locks::fencing::Fence;
use crate::state::State;

/// # Reading raw keys
///
/// These calls and the following ones work on bytes. Prefer a [`collection`](Self::collection).
impl State {
    /// The item of `key`. Includes every write acknowledged before the call.
    ///
    /// # Errors
    ///
    /// A failed read changes nothing.
    pub async fn get(&self, key: impl IntoBytes + Send) -> Result<Option<Item>, Error> {
        self.item(key.into_bytes(), ReadLevel::Linearizable).await
    }

    async fn item(&self, key: Bytes, level: ReadLevel) -> Result<Option<Item>, Error> {
        match self.read(Query::Get { key }, level).await? {
            Found::Item(item) => Ok(item),
            _ => Err(wrong_answer()),
        }
    }

    /// As [`get`](Self::get), with the revision at which the key was read.
    pub(crate) async fn get_with_revision(
        &self,
        key: Bytes,
    ) -> Result<(Option<Item>, Revision), Error> {
        match self.read_at(Query::Get { key }, ReadLevel::Linearizable).await? {
            (Found::Item(item), revision) => Ok((item, revision)),
            _ => Err(wrong_answer()),
        }
    }

    /// The time until `key` expires; `None` if it has no TTL or doesn't exist. The read is linearizable.
    pub async fn ttl(&self, key: impl IntoBytes + Send) -> Result<Option<Duration>, Error> {
        Ok(self.ttl_with_revision(&key.into_bytes()).await?.map(|(left, _)| left))
    }

    /// As [`ttl`](Self::ttl), with the revision that has last changed the key.
    pub(crate) async fn ttl_with_revision(
        &self,
        key: &[u8],
    ) -> Result<Option<(Duration, Revision)>, Error> {
        match self.read(ttl_query(key), ReadLevel::Linearizable).await? {
            Found::Item(Some(item)) => {
                Ok(Some((ttl_in(&item).ok_or_else(wrong_answer)?, item.mod_revision)))
            }
            Found::Item(None) => Ok(None),
            _ => Err(wrong_answer()),
        }
    }

    /// Up to `limit` keys that start with `prefix` and follow `after`, in order.
    pub async fn range(
        &self,
        prefix: impl IntoBytes + Send,
        after: Option<Bytes>,
        limit: u32,
    ) -> Result<Page, Error> {
        let query = Query::Range { prefix: prefix.into_bytes(), after, limit };
        match self.read(query, ReadLevel::Linearizable).await? {
            Found::Page { items, more } => Ok(Page { items, more }),
            _ => Err(wrong_answer()),
        }
    }

    /// The largest page of a listing, and the revision at which it was read.
    pub(crate) async fn page(
        &self,
        prefix: &Bytes,
        after: Option<Bytes>,
    ) -> Result<(Page, Revision), Error> {
        let query = Query::Range { prefix: prefix.clone(), after, limit: u32::MAX };
        match self.read_at(query, ReadLevel::Linearizable).await? {
            (Found::Page { items, more }, revision) => Ok((Page { items, more }, revision)),
            _ => Err(wrong_answer()),
        }
    }

    /// Sends a raw query at any level. The other reads are built on it, and are easier to use.
    pub async fn read(&self, query: Query, level: ReadLevel) -> Result<Found, Error> {
        self.read_under(self.current_fence(), query, level).await.map(|(found, _)| found)
    }

    /// As [`read`](Self::read), with the revision of the state that was read.
    pub(crate) async fn read_at(
        &self,
        query: Query,
        level: ReadLevel,
    ) -> Result<(Found, Revision), Error> {
        self.read_under(self.current_fence(), query, level).await
    }

    pub(crate) async fn read_under(
        &self,
        fence: Option<Fence>,
        query: Query,
        level: ReadLevel,
    ) -> Result<(Found, Revision), Error> {
        let key = || match &query {
            Query::Get { key }
            | Query::Range { prefix: key, .. }
            | Query::Scan(KeyScan { prefix: key, .. })
            | Query::Count { prefix: key } => Some(key_field(key)),
            _ => None,
        };
        let span = tracing::debug_span!(
            "quorate.read",
            key = key(),
            attempts = 1,
            outcome = Empty,
            revision = Empty,
            value = Empty
        );
        let found = match fence {
            // Boxed, so that the futures of reads without a fence stay small.
            Some(fence) => {
                Box::pin(self.read_fenced(fence, query, level)).instrument(span.clone()).await
            }
            None => self.read_link(query, level, self.wait).instrument(span.clone()).await,
        };
        span.record("outcome", if found.is_ok() { "ok" } else { "failed" });
        span.record("revision", found.as_ref().ok().map(|(_, revision)| revision.0));
        if let Ok((Found::Item(item), _)) = &found {
            record_value(&span, item.as_ref().map(|item| &item.value));
        }
        found
    }

    /// Every read of a caller reaches the link here.
    pub(super) fn read_link(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> impl Future<Output = Result<(Found, Revision), Error>> + Send {
        self.link().read(query, level, wait).map(move |found| {
            let (found, revision) = found.map_err(without_effect)?;
            // A dirty read may see writes that are rolled back.
            if level != ReadLevel::Dirty {
                self.process().note_seen(revision);
            }
            Ok((found, revision))
        })
    }
}

/// # Weaker reads
///
/// These reads give up some of the guarantees of [`get`](Self::get) for a lower latency.
impl State {
    /// Like [`get`](Self::get), but without a round trip to a majority while the leader holds a
    /// lease. Relies on clocks that drift apart by no more than `election.drift`.
    pub async fn get_by_lease(&self, key: impl IntoBytes + Send) -> Result<Option<Item>, Error> {
        self.item(key.into_bytes(), ReadLevel::Lease).await
    }

    /// The item of `key` from the state of the queried node, no older than `staleness` permits: a maximum age, and
    /// optionally a number of newest writes that may be missing. Costs a round trip to the leader if the node does not
    /// know that its state is fresh enough.
    pub async fn get_bounded(
        &self,
        key: impl IntoBytes + Send,
        staleness: impl Into<Staleness> + Send,
    ) -> Result<Option<Item>, Error> {
        self.item(key.into_bytes(), staleness.into().into()).await
    }

    /// The item that `key` will have if all entries of the leader are committed. It may be rolled
    /// back. Use it to see your own writes at [`Eventual`](quorate_core::ConsistencyLevel::Eventual).
    pub async fn get_dirty(&self, key: impl IntoBytes + Send) -> Result<Option<Item>, Error> {
        self.item(key.into_bytes(), ReadLevel::Dirty).await
    }

    /// The item of `key` from the state of the queried node, as soon as that includes the revision `seen`. Pass the
    /// highest [`seen`](Self::seen) of the handles that you used before: you then read your own writes and never an
    /// older state.
    ///
    /// # Errors
    ///
    /// As [`get`](Self::get); [`Behind`](Failure::Behind) if the node does not catch up in time.
    pub async fn get_since(
        &self,
        key: impl IntoBytes + Send,
        seen: Revision,
    ) -> Result<Option<Item>, Error> {
        self.item(key.into_bytes(), ReadLevel::Session { seen }).await
    }
}

/// As [`State::read`], with the revision of the state that was read.
pub fn read_with_revision(
    state: &State,
    query: Query,
    level: ReadLevel,
) -> impl Future<Output = Result<(Found, Revision), Error>> + Send {
    state.read_at(query, level)
}

/// The error for a read that got the response to another request, which is a bug.
pub(crate) fn wrong_answer() -> Error {
    Failure::ForwardLost.into()
}
