//! Read-modify-write of one key, committed exactly once.

use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootClock, Clock as _, Instant};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::coop::unconstrained;
use tokio::time::timeout;
use tracing::field::Empty;
use tracing::{Instrument as _, Span};

use super::transact::misuse::reject_direct_call;
use super::unknown_fields::{Versions, with_unknown_fields};
use super::{Collection, check_floats, decode};
use crate::deprecated::field_inference::with_inferred_fields;
use crate::protocol::command::Op;
use crate::protocol::failure::Failure;
use crate::protocol::item::Item;
use crate::protocol::limits::VALUE_BYTES_MAX;
use crate::protocol::reply::{Rejection, Reply};
use crate::running::error::{Error, ErrorKind};
use crate::running::link::{Link, WriteFailure as _};
use crate::running::session_pool::Loan;
use crate::running::sessions::retries::has_session_ended;
use crate::running::update_queue::{Input, Outcome, Place, Turn};
use crate::running::writes::key_field;
use crate::running::{State, unexpected};

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static, L: Link> Collection<T, L> {
    /// The same collection, but an update fails rather than guess where a stored field belongs that `T` doesn't know.
    ///
    /// An update keeps such fields at the top level, and in each nested struct that it leaves unchanged in its field or
    /// array. If it changes, replaces, moves or copies a nested struct that has one, or deletes that struct while changing
    /// other nested data, it writes nothing and fails as [`Rejected`](ErrorKind::Rejected), with the path of the field.
    /// To allow such updates, let the struct carry its unknown fields, or declare a field as removed:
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
    #[must_use]
    pub const fn strict(mut self) -> Self {
        self.is_strict = true;
        self
    }

    /// Changes the value of `key` atomically, and returns the new value.
    ///
    /// `change` may run several times, even on a value that is never committed. So it should have no side effects, and
    /// should not panic on an unexpected value; [`try_update`](Self::try_update) lets it refuse instead. `Ok` means that
    /// exactly one of its results was committed, [`Unknown`](ErrorKind::Unknown) at most one, and any other error none.
    ///
    /// Concurrent updates of one key in a process share their round trips, but each gets a revision of its own. An
    /// update that has begun and is no longer polled holds up the others, which then fail as `Contended`.
    ///
    /// Fields of the stored JSON that `T` does not know are kept, so that an older program does not erase those of a newer
    /// one. If `T` has nested structs, make the collection [`strict`](Self::strict). Otherwise an update that changes one
    /// of them guesses where its unknown fields belong, and logs a warning.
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
        let update = Update {
            state: &self.state,
            key: &key,
            ttl: self.ttl,
            place: self.state.pools().updates().join(&key),
            deadline: BootClock.now() + self.state.wait,
        };
        let compute = |stored: Option<&Bytes>| self.changed(&key, stored, missing, &mut change);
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
        &self,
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
        let new = encode_readable(key, &value)?;
        let versions = || {
            let stored = str::from_utf8(stored?).ok()?;
            Some(Versions { stored, before: before.as_ref()?, after: str::from_utf8(&new).ok()? })
        };
        let merged = match versions() {
            Some(versions) => self.merged(key, versions)?,
            None => None,
        };
        Ok(Ok((value, merged.map_or(new, Bytes::from))))
    }

    /// The changed value with the unknown fields of the stored one; `None` if there are none.
    fn merged(&self, key: &[u8], versions: Versions<'_>) -> Result<Option<String>, Error> {
        let undecided = match with_unknown_fields::<T>(versions) {
            Ok(merged) => return Ok(merged),
            Err(undecided) => undecided,
        };
        if self.is_strict {
            return Err(Error::new(ErrorKind::Rejected, undecided));
        }
        if self.state.pools().field_warnings().admit(&self.prefix, BootClock.now()) {
            tracing::warn!(
                key = ?String::from_utf8_lossy(key),
                "an update may lose or misplace a field, which a `strict()` collection would refuse: {undecided}"
            );
        }
        Ok(with_inferred_fields::<T>(versions.stored, versions.before, versions.after))
    }
}

/// A new value with its JSON, or the refusal `E`.
type Changed<T, E> = Result<(T, Bytes), E>;

/// A value that cannot be read back would fail all later updates.
fn encode_readable<T: Serialize + DeserializeOwned>(key: &[u8], value: &T) -> Result<Bytes, Error> {
    let json = serde_json::to_vec(value).map_err(|error| Error::new(ErrorKind::Rejected, error))?;
    if decode::<T>(key, &json).is_err() {
        check_floats(key, value, &json)?;
        return Err(Error::new(
            ErrorKind::Rejected,
            "the new value could not be read back from JSON",
        ));
    }
    Ok(json.into())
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
    ttl: Option<Duration>,
    place: Place<'a>,
    deadline: Instant,
}

/// One run of the change.
struct Attempt<'a> {
    input: Input,
    /// `None` if the caller has passed its turn on, and has since got an input that is committed.
    turn: Option<Turn<'a>>,
}

impl Attempt<'_> {
    /// Whether a result that writes nothing may be returned.
    const fn is_input_committed(&self) -> bool {
        self.input.was_read() || self.turn.is_none()
    }
}

enum Swap {
    Done,
    /// Nothing was written. The key has this item.
    Conflict(Option<Item>),
    /// Nothing was written, because the request is too large or the state has no room for the value.
    TooLarge(Error),
}

impl<L: Link> Update<'_, L> {
    async fn run<T, E>(
        &self,
        mut compute: impl FnMut(Option<&Bytes>) -> Result<Changed<T, E>, Error>,
        span: &Span,
    ) -> Result<Result<T, E>, Error> {
        let mut attempt = self.first_attempt().await?;
        let mut attempts = 0;
        loop {
            attempts += 1;
            span.record("attempts", attempts);
            let is_input_committed = attempt.is_input_committed();
            let changed = match compute(attempt.input.value()) {
                Ok(Ok(changed)) if is_input_committed => Some(changed),
                Ok(Err(refusal)) if is_input_committed => return Ok(Err(refusal)),
                Err(error) if is_input_committed => return Err(error),
                Ok(Ok((value, new))) if new.len() <= VALUE_BYTES_MAX => Some((value, new)),
                // A refusal, an error or a value that is too large may only be due to the input. The change runs again
                // once that is committed, because keeping a refusal would require `E: Send`.
                _ => None,
            };
            attempt = match changed {
                Some((value, new)) => match self.write(&mut attempt, new).await? {
                    Swap::Done => return Ok(Ok(value)),
                    Swap::Conflict(newer) => self.retry_after_conflict(newer).await?,
                    Swap::TooLarge(error) if is_input_committed => return Err(error),
                    Swap::TooLarge(_) => self.attempt_outside_of_rounds().await?,
                },
                None => self.await_commit_of_input(attempt).await?,
            };
        }
    }

    async fn first_attempt(&self) -> Result<Attempt<'_>, Error> {
        let turn = self.wait_for_others(self.place.first_turn()).await?;
        self.attempt_in(turn).await
    }

    /// The `newer` item that the conflict has returned saves a lone caller a read.
    async fn retry_after_conflict(&self, newer: Option<Item>) -> Result<Attempt<'_>, Error> {
        let mut turn = self.next_turn().await?;
        if turn.input().is_none() && !turn.has_paused() && self.place.is_alone() {
            return Ok(Attempt { input: turn.begin_alone(newer), turn: Some(turn) });
        }
        self.attempt_in(turn).await
    }

    async fn next_turn(&self) -> Result<Turn<'_>, Error> {
        if self.patience().is_zero() {
            return Err(ErrorKind::Contended.into());
        }
        self.wait_for_others(self.place.next_turn()).await
    }

    /// Joins the open round, or begins one.
    async fn attempt_in<'t>(&self, mut turn: Turn<'t>) -> Result<Attempt<'t>, Error> {
        let input = match turn.input() {
            Some(input) => input,
            None => turn.begin(self.read()).await?,
        };
        Ok(Attempt { input, turn: Some(turn) })
    }

    /// In a full state, each round would give only its first caller a definite result.
    async fn attempt_outside_of_rounds(&self) -> Result<Attempt<'_>, Error> {
        Ok(Attempt { input: Input::from_read(self.read().await?), turn: None })
    }

    /// Returns an attempt with the same input once that is committed, and a new one if it never will be.
    async fn await_commit_of_input(&self, attempt: Attempt<'_>) -> Result<Attempt<'_>, Error> {
        let Attempt { input, turn } = attempt;
        drop(turn);
        if self.wait_for_others(input.is_committed()).await? {
            return Ok(Attempt { input, turn: None });
        }
        let turn = self.next_turn().await?;
        self.attempt_in(turn).await
    }

    /// Passes the turn on, sends the swap behind that of the predecessor, and waits for the result.
    async fn write(&self, attempt: &mut Attempt<'_>, new: Bytes) -> Result<Swap, Error> {
        let input = &attempt.input;
        let mut turn = attempt.turn.take();
        let pending = turn.as_mut().map(|turn| turn.add_swap(&new));
        let (unsent, outcome) = pending.map(|swap| (swap.unsent, swap.outcome)).unzip();
        let state = self.until_deadline();
        // Callers get their sessions in order too. Otherwise all might be lent to successors that wait for this one.
        let session =
            start_holding(turn, state.borrow_open_session(state.pools().key_sessions())).await;
        let session = session.map_err(L::write_error)?;
        // The order only saves a retry, so a predecessor that is stuck must not keep this session from other writes.
        let _ = timeout(self.patience().min(self.state.wait / 10), input.sent()).await;
        let swapped = start_holding(unsent, self.swap(session, input, new)).await?;
        if let Some(mut outcome) = outcome {
            *outcome = match swapped {
                Swap::Done => Outcome::Swapped,
                Swap::Conflict(_) => Outcome::Conflict,
                Swap::TooLarge(_) => Outcome::Other,
            };
        }
        Ok(swapped)
    }

    async fn swap(&self, session: Loan, input: &Input, value: Bytes) -> Result<Swap, Error> {
        if BootClock.now() >= self.deadline {
            let why = "the update's deadline passed before it could write: make the closure faster, or raise the timeout with `within`";
            return Err(Error::new(ErrorKind::Unavailable, why));
        }
        let op = Op::swap(self.key.clone(), input.expected(), value, self.ttl);
        let error = match self.until_deadline().write_with(session, op).await.map(|ran| ran.reply) {
            Ok(Reply::Swapped { swapped: true, .. }) => return Ok(Swap::Done),
            Ok(Reply::Swapped { current, .. }) => return Ok(Swap::Conflict(current)),
            Ok(other) => return Err(unexpected(&other)),
            Err(error) => error,
        };
        if let Some(Failure::Rejected(Rejection::Full { .. } | Rejection::TooLarge { .. })) =
            error.failure()
        {
            return Ok(Swap::TooLarge(L::write_error(error)));
        }
        // Without its session the write can no longer take effect, and an unchanged revision proves that it has not.
        // A missing key proves nothing: it may have been written and deleted.
        if has_session_ended::<L>(&error)
            && let Ok(Some(item)) = self.read().await
            && item.mod_revision == input.base()
        {
            return Ok(Swap::Conflict(Some(item)));
        }
        Err(L::write_error(error))
    }

    async fn read(&self) -> Result<Option<Item>, Error> {
        self.until_deadline().get(self.key).await.map_err(L::read_error)
    }

    /// Waits for something that depends on other updates of the key.
    async fn wait_for_others<T>(&self, wait: impl Future<Output = T>) -> Result<T, Error> {
        let waited = tokio::select! {
            biased;
            waited = timeout(self.patience(), wait) => waited,
            lost = self.state.fence_lost() => return Err(lost.into()),
        };
        if let Ok(result) = waited {
            return Ok(result);
        }
        // The others may be waiting for the cluster rather than for other writers.
        self.read().await?;
        Err(ErrorKind::Contended.into())
    }

    /// How long the update may still wait for others. A write just before the deadline would only end as unknown.
    fn patience(&self) -> Duration {
        self.deadline.since(BootClock.now()).saturating_sub(self.state.wait / 10)
    }

    fn until_deadline(&self) -> State<L> {
        self.state.clone().within(self.deadline.since(BootClock.now()))
    }
}

/// Runs `future`, and holds `guard` only during its first poll, in which it takes its place in a queue.
async fn start_holding<G, T>(mut guard: Option<G>, future: impl Future<Output = T>) -> T {
    // Otherwise tokio could make it yield just before that, once its task has done much work.
    let mut future = pin!(unconstrained(future));
    poll_fn(|context| {
        let poll = future.as_mut().poll(context);
        guard = None;
        poll
    })
    .await
}
