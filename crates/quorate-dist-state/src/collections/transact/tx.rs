//! [`Tx`]: the typed reads and writes of a transaction.

use std::convert::Infallible;
use std::fmt;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_kv::{ErrorKind, Item};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::attempt::Attempt;
use crate::collections::Collection;
use crate::collections::contention::turns::Access;
use crate::collections::encoding::{decode, encode};
use crate::error::Error;

/// Reads and writes collections inside [`State::transact`](crate::State::transact).
///
/// Each key is read from the store only once. Writes are buffered until the commit, and later reads see them. Calls may
/// run concurrently, as in `try_join!`, and one that fails or is dropped writes nothing.
///
/// The errors of these calls are about values, and the closure may handle them. Conflicts, outages and misuse never
/// reach it: `transact` drops the closure's future, and then retries or fails. A `Tx` that outlives that future fails as
/// [`Rejected`](ErrorKind::Rejected).
///
/// There is no `list`, `scan` or `count`, because the commit couldn't detect a key that was added meanwhile. Keep an index or a count in
/// a key instead.
pub struct Tx {
    attempt: Arc<Attempt>,
}

impl Tx {
    pub(super) const fn new(attempt: Arc<Attempt>) -> Self {
        Self { attempt }
    }

    pub(super) fn into_attempt(self) -> Arc<Attempt> {
        self.attempt
    }

    /// The value of `key`.
    ///
    /// # Errors
    ///
    /// [`Decode`](ErrorKind::Decode).
    pub async fn get<T>(&self, collection: &Collection<T>, key: &str) -> Result<Option<T>, Error>
    where
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        let key = collection.full(key);
        self.load(collection, &key, Access::Read).await?;
        self.attempt.workspace()?.value(&key).map(|json| decode(&key, json)).transpose()
    }

    /// The value of each of `keys`, in the same order. They are read concurrently, and each counts towards the
    /// transaction's limit of 128 reads and writes.
    ///
    /// # Errors
    ///
    /// [`Decode`](ErrorKind::Decode).
    pub fn get_many<'a, T, K>(
        &'a self,
        collection: &'a Collection<T>,
        keys: K,
    ) -> impl Future<Output = Result<Vec<Option<T>>, Error>> + Send + use<'a, T, K>
    where
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
        K: IntoIterator<Item: AsRef<str>>,
    {
        let keys = collection.all_full(keys);
        async move {
            for key in &keys {
                self.attempt.admit(&collection.state, key, Access::Read).await?;
            }
            self.attempt.load(&keys).await?;
            let workspace = self.attempt.workspace()?;
            let value = |key| workspace.value(key).map(|json| decode(key, json)).transpose();
            keys.iter().map(value).collect()
        }
    }

    /// The time until `key` expires, after the writes so far; `None` if it has no TTL or doesn't exist. Like
    /// [`get`](Self::get), this makes the transaction depend on the key.
    ///
    /// Give the result to [`with_ttl`](Collection::with_ttl) for a key that should last as long, such as an index entry.
    /// That key then expires a moment later, because its TTL starts with the commit.
    pub async fn ttl<T>(
        &self,
        collection: &Collection<T>,
        key: &str,
    ) -> Result<Option<Duration>, Error>
    where
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        let key = collection.full(key);
        self.load(collection, &key, Access::Read).await?;
        self.attempt.ttl(&key).await
    }

    /// Sets `key` to `value`. It replaces any old value without reading it.
    ///
    /// # Errors
    ///
    /// [`Rejected`](ErrorKind::Rejected) if the value could not be read back.
    pub async fn set<T>(
        &self,
        collection: &Collection<T>,
        key: &str,
        value: &T,
    ) -> Result<(), Error>
    where
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        let (key, json) = collection.entry(key, value)?;
        self.attempt.admit(&collection.state, &key, Access::Write).await?;
        self.attempt.workspace()?.set(&key, json, collection.ttl);
        Ok(())
    }

    /// Sets `key` to `value` if it does not exist.
    ///
    /// # Errors
    ///
    /// [`AlreadyExists`](ErrorKind::AlreadyExists), and as [`set`](Self::set).
    pub async fn create<T>(
        &self,
        collection: &Collection<T>,
        key: &str,
        value: &T,
    ) -> Result<(), Error>
    where
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        let key = collection.full(key);
        let json = encode(&key, value)?;
        self.load(collection, &key, Access::Write).await?;
        let mut workspace = self.attempt.workspace()?;
        if workspace.value(&key).is_some() {
            return Err(Error::from(ErrorKind::AlreadyExists).at(&key));
        }
        workspace.set(&key, json, collection.ttl);
        Ok(())
    }

    /// Deletes `key`; returns whether it existed.
    pub async fn delete<T>(&self, collection: &Collection<T>, key: &str) -> Result<bool, Error>
    where
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        let key = collection.full(key);
        self.load(collection, &key, Access::Write).await?;
        let mut workspace = self.attempt.workspace()?;
        let existed = workspace.value(&key).is_some();
        workspace.delete(&key);
        Ok(existed)
    }

    /// Changes the value of `key`, and returns the new value. It keeps the key's deadline and the stored fields that
    /// `T` doesn't know, as [`Collection::update`] does.
    ///
    /// # Errors
    ///
    /// [`NotFound`](ErrorKind::NotFound), [`Decode`](ErrorKind::Decode), or [`Rejected`](ErrorKind::Rejected) if the new
    /// value would be unreadable or might lose such a field.
    pub async fn update<T>(
        &self,
        collection: &Collection<T>,
        key: &str,
        change: impl FnOnce(&mut T),
    ) -> Result<T, Error>
    where
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        self.modify(collection, key, || None, change).await
    }

    /// As [`update`](Self::update), but starts from `T::default()` if the key does not exist.
    ///
    /// # Errors
    ///
    /// As [`update`](Self::update), except for `NotFound`.
    pub async fn update_or_default<T>(
        &self,
        collection: &Collection<T>,
        key: &str,
        change: impl FnOnce(&mut T),
    ) -> Result<T, Error>
    where
        T: Default + Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        self.modify(collection, key, || Some(T::default()), change).await
    }

    async fn modify<T>(
        &self,
        collection: &Collection<T>,
        key: &str,
        missing: fn() -> Option<T>,
        change: impl FnOnce(&mut T),
    ) -> Result<T, Error>
    where
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        let key = collection.full(key);
        self.load(collection, &key, Access::Write).await?;
        let change = |value: &mut T| {
            change(value);
            Ok::<_, Infallible>(())
        };
        let mut workspace = self.attempt.workspace()?;
        let changed = Collection::<T>::changed(&key, workspace.value(&key), missing, change);
        let Ok((value, json)) = changed.map_err(|error| error.at(&key))?;
        workspace.update(&key, json, collection.ttl);
        Ok(value)
    }

    /// Removes the deadline of `key`, if it has one, and keeps its value.
    ///
    /// # Errors
    ///
    /// [`NotFound`](ErrorKind::NotFound) if the key has expired or never existed.
    pub async fn persist<T>(&self, collection: &Collection<T>, key: &str) -> Result<(), Error>
    where
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        let key = collection.full(key);
        self.load(collection, &key, Access::Write).await?;
        self.set_ttl(&key, None)
    }

    /// Reads `key`, which must exist.
    pub(in crate::collections) async fn item<T>(
        &self,
        collection: &Collection<T>,
        key: &Bytes,
    ) -> Result<Item, Error> {
        self.load(collection, key, Access::Read).await?;
        let item = self.attempt.workspace()?.read_item(key).cloned();
        item.ok_or_else(|| Error::from(ErrorKind::NotFound).at(key))
    }

    /// Sets a loaded key to the bytes that it has, with a new `ttl`.
    pub(in crate::collections) fn set_ttl(
        &self,
        key: &Bytes,
        ttl: Option<Duration>,
    ) -> Result<(), Error> {
        let mut workspace = self.attempt.workspace()?;
        let Some(json) = workspace.value(key).cloned() else {
            return Err(Error::from(ErrorKind::NotFound).at(key));
        };
        workspace.set(key, json, ttl);
        Ok(())
    }

    async fn load<T>(
        &self,
        collection: &Collection<T>,
        key: &Bytes,
        access: Access,
    ) -> Result<(), Error> {
        self.attempt.admit(&collection.state, key, access).await?;
        self.attempt.load(slice::from_ref(key)).await
    }
}

impl fmt::Debug for Tx {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tx").finish_non_exhaustive()
    }
}
