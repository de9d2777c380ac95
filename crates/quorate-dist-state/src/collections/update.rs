//! Read-modify-write of one typed value.

use std::convert::Infallible;
use std::task::{Context, Poll};

use bytes::Bytes;
use quorate_kv::ErrorKind;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::Instrument as _;
use tracing::field::Empty;

use super::Collection;
use super::encoding::{decode, encode};
use super::transact::misuse::reject_direct_call;
use super::unknown_fields::{Versions, with_unknown_fields};
use super::update_queue::SWAPS_MAX;
use super::update_steps::{Changed, Update};
use crate::error::Error;
use crate::keys::writes::key_field;

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Collection<T> {
    /// Changes the value of `key` atomically, and returns the new value.
    ///
    /// `change` may run several times, even on a value that is never committed. So it should have no side effects, and
    /// should not panic on an unexpected value; [`try_update`](Self::try_update) lets it refuse instead. `Ok` means that
    /// exactly one of its results was committed, [`Unknown`](ErrorKind::Unknown) at most one, and any other error none.
    ///
    /// Concurrent updates of one key in a process share their round trips, but each gets a revision of its own. An
    /// update that has begun and is no longer polled holds up the others, which then fail as `Contended`. A long outage
    /// can leave all updates that share a commit `Unknown`.
    ///
    /// An update never changes how long a key lives: the collection's [TTL](Self::with_ttl) applies only if the update
    /// creates the key.
    ///
    /// # Fields that `T` doesn't know
    ///
    /// An older program must not erase what a newer one has stored. So a field that `change` leaves alone keeps its stored
    /// text, and unknown fields are kept at the top level, and in each nested struct that stays unchanged in its field or
    /// array. If `change` edits, replaces, moves or copies a nested struct that has one, or deletes that struct while
    /// changing other nested data, the update writes nothing, and its error names the field. To allow such updates, let the
    /// struct carry its unknown fields, or declare a field as removed:
    ///
    /// ```
    /// #[derive(serde::Serialize, serde::Deserialize)]
    /// struct Address {
    ///     street: String,
    ///     #[serde(default, skip_serializing)]
    ///     fax: serde::de::IgnoredAny,
    ///     #[serde(flatten)]
    ///     rest: serde_json::Map<String, serde_json::Value>,
    /// }
    /// ```
    ///
    /// Without `rest`, structs with equal known contents count as the same, an edited copy counts as a new struct, and
    /// one that `skip_serializing_if` begins to omit counts as deleted. Top-level fields, which include those of a flattened
    /// struct, stay even if the update replaces the whole value or changes its enum variant.
    ///
    /// A `rest` map sorts its keys and rounds integers beyond 64 bits, so don't add an ordered map or a `u128` beside
    /// it.
    ///
    /// # Errors
    ///
    /// [`NotFound`](ErrorKind::NotFound), [`Decode`](ErrorKind::Decode), [`Contended`](ErrorKind::Contended) if other
    /// writers kept the key busy until the deadline, [`Rejected`](ErrorKind::Rejected) if stored data that `T` doesn't
    /// know might be lost, and as [`set`](Self::set).
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, at most one result is committed.
    pub async fn update(&self, key: &str, change: impl FnMut(&mut T) + Send) -> Result<T, Error> {
        let Ok(value) = self.modify(key, || None, infallible(change)).await?;
        Ok(value)
    }

    /// As [`update`](Self::update), but starts from `T::default()` if the key does not exist.
    ///
    /// # Errors
    ///
    /// As [`update`](Self::update), except for `NotFound`.
    pub async fn update_or_default(
        &self,
        key: &str,
        change: impl FnMut(&mut T) + Send,
    ) -> Result<T, Error>
    where
        T: Default,
    {
        let Ok(value) = self.modify(key, || Some(T::default()), infallible(change)).await?;
        Ok(value)
    }

    /// As [`update`](Self::update), with the same errors, but `change` may refuse. Then nothing is written, and the
    /// inner result is its error. A refusal is returned only for a value that the key had during the call.
    pub async fn try_update<E>(
        &self,
        key: &str,
        change: impl FnMut(&mut T) -> Result<(), E> + Send,
    ) -> Result<Result<T, E>, Error> {
        self.modify(key, || None, change).await
    }

    async fn modify<E>(
        &self,
        key: &str,
        missing: fn() -> Option<T>,
        mut change: impl FnMut(&mut T) -> Result<(), E> + Send,
    ) -> Result<Result<T, E>, Error> {
        reject_direct_call()?;
        let key = self.full(key);
        let span = tracing::debug_span!(
            "quorate.update",
            key = key_field(&key),
            attempts = Empty,
            outcome = Empty
        );
        let state = self.state.in_scope();
        let update = Update::new(&state, &key, self.ttl, SWAPS_MAX);
        let compute = |stored: Option<&Bytes>, _: &mut Context<'_>| {
            Poll::Ready(Self::changed(&key, stored, missing, &mut change))
        };
        let result = update.run(compute, &span).instrument(span.clone()).await;
        let outcome = match &result {
            Ok(Ok(_)) => "ok",
            Ok(Err(_)) => "refused",
            Err(error) => error.kind().code(),
        };
        span.record("outcome", outcome);
        result.map_err(|error| error.at(&key))
    }

    /// Runs `change` on the `stored` JSON.
    pub(super) fn changed<E>(
        key: &[u8],
        stored: Option<&Bytes>,
        missing: fn() -> Option<T>,
        change: impl FnOnce(&mut T) -> Result<(), E>,
    ) -> Result<Changed<T, E>, Error> {
        let mut value = match stored {
            Some(stored) => decode(key, stored)?,
            None => missing().ok_or(ErrorKind::NotFound)?,
        };
        let before = serde_json::to_string(&value).ok();
        if let Err(refusal) = change(&mut value) {
            return Ok(Err(refusal));
        }
        let new = encode(key, &value)?;
        let versions = || {
            let stored = str::from_utf8(stored?).ok()?;
            Some(Versions { stored, before: before.as_ref()?, after: str::from_utf8(&new).ok()? })
        };
        let Some(versions) = versions() else { return Ok(Ok((value, new))) };
        let merged = with_unknown_fields::<T>(versions)
            .map_err(|undecided| Error::new(ErrorKind::Rejected, undecided))?;
        Ok(Ok((value, merged.map_or(new, Bytes::from))))
    }
}

fn infallible<T>(
    mut change: impl FnMut(&mut T) + Send,
) -> impl FnMut(&mut T) -> Result<(), Infallible> + Send {
    move |value| {
        change(value);
        Ok(())
    }
}
