//! [`Collection`]: typed values under a common prefix, stored as JSON.
//!
//! This file has the plain reads and writes. Atomic updates, transactions, watches, local caches and service
//! registration build on them, each in a module of its own.

pub(super) mod events;
mod follower;
pub(crate) mod mirror;
mod non_finite;
pub(crate) mod service_registration;
pub(crate) mod transact;
mod ttl;
pub(crate) mod unknown_fields;
mod update;
pub(crate) mod update_steps;

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_kv::internal::{set_op, swap_op};
use quorate_kv::{ErrorKind, Expected, Reply};
use quorate_lock::Lock;
use serde::Serialize;
use serde::de::DeserializeOwned;

use self::non_finite::has_non_finite_float;
use self::transact::misuse::reject_direct_call;
use super::error::Error;
use super::link::Link;
use super::{State, unexpected};

/// A map from text keys to values of type `T`, in the shared state. It is cheap to clone.
///
/// A value is stored as plain JSON at the prefix followed by its key, so other languages and `quoratectl` can read it.
/// Calls need a tokio runtime, and have the timeout of the handle that created the collection; `list` has it for each
/// page of 1,000 keys. Writes are [retried safely](State::with_retries): `Ok` means that a write took effect exactly
/// once, [`Unknown`](ErrorKind::Unknown) at most once, and any other error not at all.
///
/// JSON reads `Some(())` and `Some(f64::NAN)` back as `None`, and a value nested 128 levels deep can be set but not
/// read.
///
/// To change several keys atomically, use [`State::transact`]. To let keys expire, use [`with_ttl`](Self::with_ttl).
///
/// Reads are cancel safe. If the future of a write is dropped, the write takes effect at most once.
///
/// ```no_run
/// # use quorate_dist_state::running::{Error, Link, State};
/// # async fn run(state: State<impl Link>) -> Result<(), Error> {
/// let stock = state.collection::<u32>("stock/");
/// stock.set("apples", &50).await?;
/// let left = stock.update("apples", |left| *left -= 1).await?;
/// # Ok(())
/// # }
/// ```
pub struct Collection<T, L> {
    state: State<L>,
    prefix: Arc<str>,
    is_strict: bool,
    ttl: Option<Duration>,
    of: PhantomData<fn() -> T>,
}

/// # Typed data
impl<L: Link> State<L> {
    /// The values of type `T` whose keys begin with `prefix`. End the prefix with a separator, as in `product/`, so
    /// that it is not the beginning of another one. The collection inherits the timeout, level and fence of this handle.
    #[must_use]
    pub fn collection<T>(&self, prefix: &str) -> Collection<T, L>
    where
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        Collection {
            state: self.with_retries(),
            prefix: prefix.into(),
            is_strict: false,
            ttl: None,
            of: PhantomData,
        }
    }
}

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static, L: Link> Collection<T, L> {
    /// The same collection, but its writes fail with [`LockLost`](ErrorKind::LockLost) once `lock` is no longer held. It
    /// keeps its other settings, including any earlier fence. `lock` must be a lock of the same shared state.
    ///
    /// To fence a transaction, call `transact` on [`lock.state()`](Lock::state).
    #[must_use]
    pub fn under(&self, lock: &Lock<State<L>>) -> Self {
        Self {
            state: self.state.with_fence_of(&lock.state()),
            prefix: self.prefix.clone(),
            ..*self
        }
    }

    /// The value of `key`. The read is linearizable.
    ///
    /// # Errors
    ///
    /// [`Decode`](ErrorKind::Decode) or [`Unavailable`](ErrorKind::Unavailable).
    pub async fn get(&self, key: &str) -> Result<Option<T>, Error> {
        reject_direct_call()?;
        let key = self.full(key);
        let item = self.state.get(&key).await.map_err(|error| L::read_error(error).at(&key))?;
        item.map(|item| decode(&key, &item.value)).transpose()
    }

    /// All values by their keys, as they were at one moment during the call: see [`State::list`].
    ///
    /// # Errors
    ///
    /// As [`get`](Self::get). One undecodable value fails the call.
    pub async fn list(&self) -> Result<BTreeMap<String, T>, Error> {
        reject_direct_call()?;
        let listing = self.state.list(self.full("")).await.map_err(L::read_error)?;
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
    /// [`Rejected`](ErrorKind::Rejected) if a NaN or infinity would make the value unreadable.
    /// After [`Unknown`](ErrorKind::Unknown), the write may have taken effect, or may still do so.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the write takes effect at most once.
    pub async fn set(&self, key: &str, value: &T) -> Result<(), Error> {
        reject_direct_call()?;
        let (key, value) = self.entry(key, value)?;
        let written = self.state.run(set_op(key.clone(), value, self.ttl)).await;
        written.map(drop).map_err(|error| L::write_error(error).at(&key))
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
            Err(error) => Err(L::write_error(error).at(&key)),
        }
    }

    /// Deletes `key`; returns whether it existed.
    pub async fn delete(&self, key: &str) -> Result<bool, Error> {
        reject_direct_call()?;
        let key = self.full(key);
        self.state.delete(&key).await.map_err(|error| L::write_error(error).at(&key))
    }

    fn full(&self, key: &str) -> Bytes {
        [self.prefix.as_bytes(), key.as_bytes()].concat().into()
    }

    /// The full key and the JSON of `value`. They share one allocation, which offsets part of a session's cost.
    fn entry(&self, key: &str, value: &T) -> Result<(Bytes, Bytes), Error> {
        let length = self.prefix.len() + key.len();
        let mut buffer = Vec::with_capacity(length + USUAL_VALUE_MAX);
        buffer.extend_from_slice(self.prefix.as_bytes());
        buffer.extend_from_slice(key.as_bytes());
        serde_json::to_writer(&mut buffer, value)
            .map_err(|error| Error::new(ErrorKind::Rejected, error).at(&buffer[..length]))?;
        check_floats(&buffer[..length], value, &buffer[length..])?;
        let mut value = Bytes::from(buffer);
        Ok((value.split_to(length), value))
    }

    fn short(&self, key: &[u8]) -> String {
        String::from_utf8_lossy(key.strip_prefix(self.prefix.as_bytes()).unwrap_or(key))
            .into_owned()
    }
}

impl<T, L: Clone> Clone for Collection<T, L> {
    fn clone(&self) -> Self {
        Self { state: self.state.clone(), prefix: self.prefix.clone(), ..*self }
    }
}

impl<T, L> fmt::Debug for Collection<T, L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Collection").field(&self.prefix).finish()
    }
}

/// A larger value grows its buffer.
const USUAL_VALUE_MAX: usize = 512;

fn encode<T: Serialize + DeserializeOwned>(key: &[u8], value: &T) -> Result<Bytes, Error> {
    let json = serde_json::to_vec(value)
        .map_err(|error| Error::new(ErrorKind::Rejected, error).at(key))?;
    check_floats(key, value, &json)?;
    Ok(json.into())
}

/// NaN and infinity become `null`, which only an `Option` reads back. One unreadable value would fail every `list`.
fn check_floats<T: Serialize + DeserializeOwned>(
    key: &[u8],
    value: &T,
    json: &[u8],
) -> Result<(), Error> {
    let has_null = str::from_utf8(json).is_ok_and(|json| json.contains("null"));
    if has_null && has_non_finite_float(value) && serde_json::from_slice::<T>(json).is_err() {
        let why = "the value has a NaN or infinity, so it could not be read back from JSON: use an `Option` for that number";
        return Err(Error::new(ErrorKind::Rejected, why).at(key));
    }
    Ok(())
}

fn decode<T: DeserializeOwned>(key: &[u8], value: &[u8]) -> Result<T, Error> {
    check_is_text(key)?;
    serde_json::from_slice(value)
        .map_err(|error| Error::new(ErrorKind::Decode, without_value(&error)).at(key))
}

/// No call of a collection could reach a key that is not text.
fn check_is_text(key: &[u8]) -> Result<(), Error> {
    str::from_utf8(key).map(drop).map_err(|error| Error::new(ErrorKind::Decode, error).at(key))
}

/// The message of `error` without the stored data that serde quotes, because errors are logged.
fn without_value(error: &serde_json::Error) -> String {
    let message = error.to_string();
    let names_a_field =
        ["missing field", "duplicate field"].iter().any(|it| message.starts_with(it));
    if !error.is_data() || names_a_field {
        return message;
    }
    match message.rsplit_once(", expected ") {
        Some((_, expected)) => format!("expected {expected}"),
        None => format!("invalid data at line {} column {}", error.line(), error.column()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decoding_error_says_what_was_expected_but_not_what_is_stored() {
        let error = decode::<u32>(b"pin/7", br#""secret""#).unwrap_err().to_string();
        assert!(
            error.contains("pin/7") && error.contains("expected u32") && !error.contains("secret"),
            "{error}"
        );
    }
}
