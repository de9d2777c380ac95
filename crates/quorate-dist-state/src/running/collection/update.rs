//! Read-modify-write of one key, committed exactly once.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootClock, Clock as _, Instant, entropy, mutant};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};
use tracing::Instrument as _;
use tracing::field::Empty;

use super::unknown_fields::{Versions, with_unknown_fields};
use super::{Collection, decode, encode};
use crate::protocol::command::{Expected, Op};
use crate::protocol::item::{Item, Revision};
use crate::protocol::reply::Reply;
use crate::running::error::{Error, ErrorKind};
use crate::running::link::Link;
use crate::running::pools::Place;
use crate::running::sessions::retries::has_session_ended;
use crate::running::{State, unexpected};

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static, L: Link> Collection<T, L> {
    /// Changes the value of `key` atomically, and returns the new value.
    ///
    /// `change` runs again if another writer was faster, so it should have no side effects. `Ok` means that exactly
    /// one of its results was committed, [`Unknown`](ErrorKind::Unknown) at most one, and any other error none.
    ///
    /// Fields of the stored JSON that `T` does not know are kept, at any depth, so that an older program does not erase
    /// those of a newer one. An element of an array keeps them as long as its first field, such as an ID, stays the same.
    /// Use [`set`](Self::set) to remove them.
    ///
    /// # Errors
    ///
    /// [`NotFound`](ErrorKind::NotFound), [`Decode`](ErrorKind::Decode), [`Contended`](ErrorKind::Contended) if other
    /// writers were faster until the deadline, and as [`set`](Self::set).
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
    /// inner result is its error.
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
        let key = self.full(key);
        let span =
            tracing::debug_span!("quorate.update", key = ?key, attempts = Empty, outcome = Empty);
        let update =
            Update { state: &self.state, key: &key, deadline: BootClock.now() + self.state.wait };
        let run = async {
            let place = update.queue().await?;
            let mut current = update.read().await?;
            let mut attempts = 0;
            loop {
                attempts += 1;
                span.record("attempts", attempts);
                let mut value = match &current {
                    Some(item) => decode(&key, &item.value)?,
                    None => missing().ok_or(ErrorKind::NotFound)?,
                };
                let before = serde_json::to_string(&value).ok();
                if let Err(refusal) = change(&mut value) {
                    return Ok(Err(refusal));
                }
                let new = encode_changed(&key, current.as_ref(), before, &value)?;
                current = match update.swap(revision(current.as_ref()), new).await? {
                    Swap::Done => return Ok(Ok(value)),
                    Swap::Conflict(newer) => update.after_conflict(newer, attempts, &place).await?,
                };
            }
        };
        let result: Result<_, Error> = run.instrument(span.clone()).await;
        let outcome = match &result {
            Ok(Ok(_)) => "ok",
            Ok(Err(_)) => "refused",
            Err(error) => error.kind().code(),
        };
        span.record("outcome", outcome);
        result.map_err(|error| error.at(&key))
    }
}

/// Encodes the changed `value`, with the unknown fields of `stored`. `before` is its JSON before the change.
fn encode_changed<T: Serialize + DeserializeOwned>(
    key: &[u8],
    stored: Option<&Item>,
    before: Option<String>,
    value: &T,
) -> Result<Bytes, Error> {
    let new = encode(key, value)?;
    // A value that cannot be read back, such as NaN, would fail all later calls.
    decode::<T>(key, &new).map_err(|_| {
        Error::new(ErrorKind::Rejected, "the new value could not be read back from JSON")
    })?;
    let merged = || {
        let stored = str::from_utf8(&stored?.value).ok()?;
        let after = str::from_utf8(&new).ok()?;
        with_unknown_fields::<T>(Versions { stored, before: &before?, after })
    };
    if mutant!("update-drops-unknown-fields") {
        return Ok(new);
    }
    Ok(merged().map_or(new, Bytes::from))
}

fn infallible<T>(
    mut change: impl FnMut(&mut T) + Send,
) -> impl FnMut(&mut T) -> Result<(), Infallible> + Send {
    move |value| {
        change(value);
        Ok(())
    }
}

/// The steps of one update, which share its deadline.
struct Update<'a, L> {
    state: &'a State<L>,
    key: &'a Bytes,
    deadline: Instant,
}

enum Swap {
    Done,
    /// Nothing was written. The key has this item.
    Conflict(Option<Item>),
}

impl<'a, L: Link> Update<'a, L> {
    fn until_deadline(&self) -> State<L> {
        self.state.clone().within(self.deadline.since(BootClock.now()))
    }

    /// How long the update may still wait for others. A write just before the deadline would only end as unknown.
    fn patience(&self) -> Duration {
        self.deadline.since(BootClock.now()).saturating_sub(self.state.wait / 10)
    }

    /// Callers in one process take turns, because all but one of them would lose the race anyway.
    async fn queue(&self) -> Result<Place<'a>, Error> {
        match timeout(self.patience(), self.state.pools().queue(self.key)).await {
            Ok(place) => Ok(place),
            // The callers ahead may be waiting for the cluster rather than for other writers.
            Err(_) => {
                self.read().await?;
                Err(ErrorKind::Contended.into())
            }
        }
    }

    async fn read(&self) -> Result<Option<Item>, Error> {
        self.until_deadline().get(self.key).await.map_err(L::read_error)
    }

    /// Compares revisions and never values, because the key may have changed and changed back.
    async fn swap(&self, read: Revision, value: Bytes) -> Result<Swap, Error> {
        let op = Op::CompareAndSwap {
            key: self.key.clone(),
            expected: Expected::Revision(read),
            new: Some(value),
        };
        let error = match self.until_deadline().run(op).await {
            Ok(Reply::Swapped { swapped: true, .. }) => return Ok(Swap::Done),
            Ok(Reply::Swapped { current, .. }) => return Ok(Swap::Conflict(current)),
            Ok(other) => return Err(unexpected(&other)),
            Err(error) => error,
        };
        // Without its session the write can no longer take effect, and an unchanged revision proves that it has not.
        // A missing key proves nothing: it may have been written and deleted.
        if has_session_ended::<L>(&error)
            && let Ok(Some(item)) = self.read().await
            && item.mod_revision == read
        {
            return Ok(Swap::Conflict(Some(item)));
        }
        Err(L::write_error(error))
    }

    /// The item for the next attempt.
    async fn after_conflict(
        &self,
        newer: Option<Item>,
        conflicts: u32,
        place: &Place<'_>,
    ) -> Result<Option<Item>, Error> {
        // A pause would also delay the callers in the queue.
        let backs_off = conflicts >= 3 && !place.has_followers();
        let pause = if backs_off { backoff(conflicts) } else { Duration::ZERO };
        if self.patience() <= pause {
            return Err(ErrorKind::Contended.into());
        }
        if !backs_off {
            return Ok(newer);
        }
        sleep(pause).await;
        self.read().await
    }
}

fn revision(item: Option<&Item>) -> Revision {
    item.map_or(Revision::ZERO, |item| item.mod_revision)
}

/// A random pause whose upper bound doubles from 32 ms to 250 ms.
fn backoff(conflicts: u32) -> Duration {
    let longest_us = (4_000_u64 << conflicts.min(6)).min(250_000);
    Duration::from_micros(entropy() % longest_us)
}
