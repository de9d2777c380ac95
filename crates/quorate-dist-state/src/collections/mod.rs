//! [`Collection`]: typed values under a common prefix, stored as JSON.
//!
//! This file has the plain reads and writes. Scans, atomic updates, transactions, watches, local caches and service
//! registration build on them, each in a module of its own.

mod ambiguous_nulls;
pub(crate) mod contention;
mod encoding;
pub(crate) mod events;
mod follower;
pub(crate) mod mirror;
pub(crate) mod prefixes;
pub(crate) mod row_changes;
pub(crate) mod scan;
pub(crate) mod service_registration;
pub(crate) mod transact;
mod ttl;
pub(crate) mod unknown_fields;
mod update;
pub(crate) mod update_queue;
pub(crate) mod update_steps;

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use crate::locks::Lock;
use bytes::Bytes;
use quorate_kv::internal::{set_op, swap_op};
use quorate_kv::{ErrorKind, Expected, Listed, Reply};
use serde::Serialize;
use serde::de::DeserializeOwned;

use self::encoding::{append_json, decode, encode};
use self::transact::misuse::reject_direct_call;
use crate::error::{Error, unexpected};
use crate::state::State;

/// A map from text keys to values of type `T`, in the shared state. It is cheap to clone.
///
/// A value is stored as plain JSON at the prefix followed by its key, so other languages and `quoratectl` can read it.
/// Calls need a tokio runtime, and have the timeout of the handle that created the collection; `list`, `clear` and
/// streams have it for each page of 1,000 keys. Writes are [retried safely](State::with_retries): `Ok` means that a write took effect exactly
/// once, [`Unknown`](ErrorKind::Unknown) at most once, and any other error not at all.
///
/// A write is [`Rejected`](ErrorKind::Rejected) if its value could not be read back from JSON, for example because it
/// has a NaN or a `Some(None)`, or is nested 128 levels deep.
///
/// To change several keys atomically, use [`State::transact`]. To let keys expire, use [`with_ttl`](Self::with_ttl).
///
/// Reads are cancel safe. If the future of a write is dropped, the write takes effect at most once.
///
/// ```no_run
/// # use quorate_dist_state::{Error, State};
/// # async fn run(state: State) -> Result<(), Error> {
/// let stock = state.collection::<u32>("stock/");
/// stock.set("apples", &50).await?;
/// let left = stock.update("apples", |left| *left -= 1).await?;
/// # Ok(())
/// # }
/// ```
pub struct Collection<T> {
    state: State,
    prefix: Arc<str>,
    ttl: Option<Duration>,
    of: PhantomData<fn() -> T>,
}

/// # Typed data
impl State {
    /// The values of type `T` whose keys begin with `prefix`. End the prefix with a separator, as in `product/`, so
    /// that it is not the beginning of another one. The collection inherits the timeout, level and fence of this handle.
    #[must_use]
    pub fn collection<T>(&self, prefix: &str) -> Collection<T>
    where
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        Collection { state: self.with_retries(), prefix: prefix.into(), ttl: None, of: PhantomData }
    }
}

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Collection<T> {
    /// The same collection, but its writes fail with [`LockLost`](ErrorKind::LockLost) once `lock` is no longer held. It
    /// keeps its other settings, including any earlier fence. `lock` must be a lock of the same shared state.
    ///
    /// The work of a lock, a job or the primary is fenced without this. Use it with a bare guard or in a spawned task, and
    /// [`lock.state()`](Lock::state) for a transaction there.
    #[must_use]
    pub fn under(&self, lock: &Lock) -> Self {
        Self {
            state: self.state.with_fence_of(&lock.state()),
            prefix: self.prefix.clone(),
            ..*self
        }
    }

    /// The same collection, for writes that don't depend on any lock: see [`State::unfenced`].
    #[must_use]
    pub fn unfenced(&self) -> Self {
        Self { state: self.state.unfenced(), prefix: self.prefix.clone(), ..*self }
    }

    /// The value of `key`. The read is linearizable.
    ///
    /// # Errors
    ///
    /// [`Decode`](ErrorKind::Decode) or [`Unavailable`](ErrorKind::Unavailable).
    pub async fn get(&self, key: &str) -> Result<Option<T>, Error> {
        reject_direct_call()?;
        let key = self.full(key);
        let item = self.state.get(key.clone()).await.map_err(|error| error.at(&key))?;
        item.map(|item| decode(&key, &item.value)).transpose()
    }

    /// The value of each of `keys`, in the same order, as they were at one moment during the call. It takes one round trip.
    ///
    /// # Errors
    ///
    /// [`Rejected`](ErrorKind::Rejected) for more than 1,000 keys or 2 MiB, and as [`get`](Self::get). One undecodable value
    /// fails the call.
    pub fn get_many<K: IntoIterator<Item: AsRef<str>>>(
        &self,
        keys: K,
    ) -> impl Future<Output = Result<Vec<Option<T>>, Error>> + Send + use<'_, T, K> {
        let keys = self.all_full(keys);
        async move {
            reject_direct_call()?;
            let found = self.state.get_listed(&keys).await?;
            let value = |listed: Listed| decode(&listed.key, &listed.item.value);
            found.into_iter().map(|found| found.map(value).transpose()).collect()
        }
    }

    /// All values by their keys, as they were at one moment during the call: see [`State::list`]. They are all in memory at
    /// once, so [`scan`](Self::scan) a collection that can grow.
    ///
    /// # Errors
    ///
    /// As [`get`](Self::get). One undecodable value fails the call.
    pub async fn list(&self) -> Result<BTreeMap<String, T>, Error> {
        reject_direct_call()?;
        let listing = self.state.list(self.full("")).await?;
        listing
            .items
            .iter()
            .map(|(key, item)| Ok((self.short(key), decode(key, &item.value)?)))
            .collect()
    }

    /// Sets `key` to `value`. It replaces any old value, even one that cannot be decoded, and any old
    /// [TTL](Self::with_ttl).
    ///
    /// # Errors
    ///
    /// [`Rejected`](ErrorKind::Rejected) if the value could not be read back.
    /// After [`Unknown`](ErrorKind::Unknown), the write may have taken effect, or may still do so.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the write takes effect at most once.
    pub async fn set(&self, key: &str, value: &T) -> Result<(), Error> {
        reject_direct_call()?;
        let (key, value) = self.entry(key, value)?;
        let written = self.state.run(set_op(key.clone(), value, self.ttl)).await;
        written.map(drop).map_err(|error| error.at(&key))
    }

    /// Sets `key` to `value` if it does not exist.
    ///
    /// # Errors
    ///
    /// [`AlreadyExists`](ErrorKind::AlreadyExists), and as [`set`](Self::set).
    pub async fn create(&self, key: &str, value: &T) -> Result<(), Error> {
        reject_direct_call()?;
        let key = self.full(key);
        let op = swap_op(key.clone(), Expected::Absent, encode(&key, value)?, self.ttl);
        match self.state.run(op).await {
            Ok(Reply::Swapped { swapped: true, .. }) => Ok(()),
            Ok(Reply::Swapped { .. }) => Err(Error::from(ErrorKind::AlreadyExists).at(&key)),
            Ok(other) => Err(unexpected(&other)),
            Err(error) => Err(error.at(&key)),
        }
    }

    /// Deletes `key`; returns whether it existed.
    pub async fn delete(&self, key: &str) -> Result<bool, Error> {
        reject_direct_call()?;
        let key = self.full(key);
        self.state.delete(key.clone()).await.map_err(|error| error.at(&key))
    }

    pub(crate) const fn state(&self) -> &State {
        &self.state
    }

    pub(crate) fn prefix(&self) -> &str {
        &self.prefix
    }

    fn full(&self, key: &str) -> Bytes {
        [self.prefix.as_bytes(), key.as_bytes()].concat().into()
    }

    fn all_full(&self, keys: impl IntoIterator<Item: AsRef<str>>) -> Vec<Bytes> {
        keys.into_iter().map(|key| self.full(key.as_ref())).collect()
    }

    /// The full key and the JSON of `value`. They share one allocation, which offsets part of a session's cost.
    fn entry(&self, key: &str, value: &T) -> Result<(Bytes, Bytes), Error> {
        let length = self.prefix.len() + key.len();
        let mut buffer = Vec::with_capacity(length + USUAL_VALUE_MAX);
        buffer.extend_from_slice(self.prefix.as_bytes());
        buffer.extend_from_slice(key.as_bytes());
        append_json(&mut buffer, value).map_err(|error| error.at(&buffer[..length]))?;
        let mut value = Bytes::from(buffer);
        Ok((value.split_to(length), value))
    }

    fn short(&self, key: &[u8]) -> String {
        String::from_utf8_lossy(key.strip_prefix(self.prefix.as_bytes()).unwrap_or(key))
            .into_owned()
    }
}

impl<T> Clone for Collection<T> {
    fn clone(&self) -> Self {
        Self { state: self.state.clone(), prefix: self.prefix.clone(), ..*self }
    }
}

impl<T> fmt::Debug for Collection<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Collection").field(&self.prefix).finish()
    }
}

/// A larger value grows its buffer.
const USUAL_VALUE_MAX: usize = 512;
