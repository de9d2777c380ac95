//! [`Update`]: runs a change on the bytes of one key until exactly one of its results is committed.
//!
//! An update can wait in five queues, in this order:
//!
//! | queue | who waits | for what | see |
//! |---|---|---|---|
//! | 1. newcomers | a first attempt | the earlier first attempts, so that retries get ahead of all but one | `update_queue` |
//! | 2. rounds | every attempt | its predecessor's new value, or the end of a round that it can't join | `update_queue` |
//! | 3. the key's turn | the attempt that begins a round | the transactions of this process on the key | `contention::turns` |
//! | 4. the claim | the same attempt, if the key is contended | other processes | `contention::claims` |
//! | 5. the session pool | every attempt that writes | a free session | `keys::sessions::pool` |
//!
//! It then waits until its predecessor's swap is sent, and for the response to its own. Each wait ends at a deadline.
//!
//! No two of the queues can be one. The first two give retries their priority, which a single FIFO queue can't. The third is
//! held for a whole round, while the second passes from caller to caller. The last two are shared with other processes and
//! with other keys.

use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use quorate_kv::internal::{VALUE_BYTES_MAX, swap_op};
use quorate_kv::{ErrorKind, Failure, Item, Rejection, Reply};
use tokio::task::coop::unconstrained;
use tokio::time::timeout;
use tracing::Span;

use super::contention::RightOfWay;
use super::contention::claims::claimed_keys;
use super::contention::deadlines::Deadlines;
use super::contention::turns::{self, Access};
use super::update_queue::{Input, Outcome, QueuedUpdate, RoundGuard};
use crate::error::{Error, unexpected};
use crate::keys::sessions::pool::Loan;
use crate::keys::sessions::retries::has_session_ended;
use crate::state::State;

/// As [`try_update`](crate::Collection::try_update), for a change that runs outside of this task. It refuses by returning
/// `None`. `Ok` means that its last result was committed, or that its last refusal was about a committed value.
pub async fn update_bytes<F: Future<Output = Option<Bytes>>>(
    state: State,
    key: Bytes,
    ttl: Option<Duration>,
    mut change: impl FnMut(Option<Bytes>) -> F,
) -> Result<(), Error> {
    let state = state.with_retries().in_scope();
    let update = Update::new(&state, &key, ttl, SHORT_ROUND);
    let mut running = None;
    let compute = |stored: Option<&Bytes>, context: &mut Context<'_>| {
        // A change that hangs must not keep the key's turn.
        let begin =
            || Box::pin(timeout(update.deadlines.until_last_commit(), change(stored.cloned())));
        let changed = ready!(running.get_or_insert_with(begin).as_mut().poll(context));
        running = None;
        Poll::Ready(match changed {
            Ok(Some(new)) => Ok(Ok(((), new))),
            Ok(None) => Ok(Err(())),
            Err(_) => Err(too_late()),
        })
    };
    let result = update.run(compute, &Span::none()).await;
    result.map(drop).map_err(|error| error.at(&key))
}

/// The most swaps in a round of [`update_bytes`]. Each one in flight needs a session, whose opening is a log entry too.
const SHORT_ROUND: usize = 32;

/// A new value with its bytes, or the refusal `E`.
pub(super) type Changed<T, E> = Result<(T, Bytes), E>;

/// The steps of one update, which share its deadline.
pub(super) struct Update<'a> {
    state: &'a State,
    key: &'a Bytes,
    ttl: Option<Duration>,
    queued: QueuedUpdate<'a>,
    /// Lets the process keep its claim between two rounds.
    _needs_key: turns::KeyInterest,
    deadlines: Deadlines,
}

/// One run of the change.
struct Attempt<'a> {
    input: Input,
    /// `None` if the caller has passed its turn on, and has since got an input that is committed.
    turn: Option<RoundGuard<'a>>,
}

impl Attempt<'_> {
    /// Whether a result that writes nothing may be returned.
    const fn is_input_committed(&self) -> bool {
        self.input.was_read() || self.turn.is_none()
    }
}

enum Swap {
    Done,
    /// Nothing was written, because the key has changed.
    Conflict,
    /// Nothing was written, because the request is too large or the state has no room for the value.
    TooLarge(Error),
}

impl<'a> Update<'a> {
    pub(super) fn new(
        state: &'a State,
        key: &'a Bytes,
        ttl: Option<Duration>,
        swaps_max: usize,
    ) -> Self {
        let queued = state.pools().updates().join(key, swaps_max);
        let needs_key = state.pools().turns().join(key);
        Self {
            state,
            key,
            ttl,
            queued,
            _needs_key: needs_key,
            deadlines: Deadlines::new(state.wait),
        }
    }

    /// `compute` is polled with the same value until it is ready. If it returned a future, `E` would have to be `Send`.
    pub(super) async fn run<T, E>(
        &self,
        mut compute: impl FnMut(Option<&Bytes>, &mut Context<'_>) -> Poll<Result<Changed<T, E>, Error>>,
        span: &Span,
    ) -> Result<Result<T, E>, Error> {
        let mut attempt = self.first_attempt().await?;
        let mut attempts = 0;
        loop {
            attempts += 1;
            span.record("attempts", attempts);
            let is_input_committed = attempt.is_input_committed();
            let changed = match poll_fn(|context| compute(attempt.input.value(), context)).await {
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
                    Swap::Conflict => self.next_attempt().await?,
                    Swap::TooLarge(error) if is_input_committed => return Err(error),
                    Swap::TooLarge(_) => self.attempt_outside_of_rounds().await?,
                },
                None => self.await_commit_of_input(attempt).await?,
            };
        }
    }

    async fn first_attempt(&self) -> Result<Attempt<'_>, Error> {
        let turn = self.wait_for_others(self.queued.first_turn()).await?;
        self.attempt_in(turn).await
    }

    async fn next_attempt(&self) -> Result<Attempt<'_>, Error> {
        if self.deadlines.until_last_commit().is_zero() {
            return Err(ErrorKind::Contended.into());
        }
        let turn = self.wait_for_others(self.queued.next_turn()).await?;
        self.attempt_in(turn).await
    }

    /// Joins the open round, or begins one.
    async fn attempt_in<'t>(&self, mut turn: RoundGuard<'t>) -> Result<Attempt<'t>, Error> {
        let input = match turn.input() {
            Some(input) => input,
            // Hides the type, whose depth counts towards the recursion limit of the caller's crate.
            None => self.begin_round(&mut turn).boxed().await?,
        };
        Ok(Attempt { input, turn: Some(turn) })
    }

    /// Reads the key once this process has the right of way.
    async fn begin_round(&self, turn: &mut RoundGuard<'_>) -> Result<Input, Error> {
        let Self { state, key, .. } = *self;
        let mut held = RightOfWay::new(state.pools());
        self.wait_for_others(held.turns.take(&[(key.clone(), Access::Write)].into())).await?;
        let losses = turn.losses();
        if !losses.call_for_claim(state.wait) && !held.claims.share(state.pools().claims(), key) {
            let (read, claimed) = tokio::join!(biased; turn.read(self.read()), claimed_keys(state));
            let read = read?;
            if !claimed.contains(key) {
                return Ok(turn.begin(read, held));
            }
        }
        let keys = [key.clone()].into();
        let claimed = held.claims.take(state, &keys, losses);
        self.wait_at_most(self.deadlines.until_last_turn(), claimed).await?;
        let read = turn.read(self.read()).await?;
        Ok(turn.begin(read, held))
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
        self.next_attempt().await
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
        let session = session?;
        // The order only saves a retry, so a predecessor that is stuck must not keep this session from other writes.
        let patience = self.deadlines.until_last_commit().min(self.state.wait / 10);
        let _ = timeout(patience, input.sent()).await;
        let swapped = start_holding(unsent, self.swap(session, input, new)).await?;
        if let Some(mut outcome) = outcome {
            *outcome = match swapped {
                Swap::Done => Outcome::Swapped,
                Swap::Conflict => Outcome::Conflict,
                Swap::TooLarge(_) => Outcome::Other,
            };
        }
        Ok(swapped)
    }

    async fn swap(&self, session: Loan, input: &Input, value: Bytes) -> Result<Swap, Error> {
        if self.deadlines.until_end().is_zero() {
            return Err(too_late());
        }
        let op = swap_op(self.key.clone(), input.expected(), value, self.ttl);
        let error = match self.until_deadline().write_with(session, op).await.map(|ran| ran.reply) {
            Ok(Reply::Swapped { swapped: true, .. }) => return Ok(Swap::Done),
            Ok(Reply::Swapped { .. }) => return Ok(Swap::Conflict),
            Ok(other) => return Err(unexpected(&other)),
            Err(error) => error,
        };
        if let Some(Failure::Rejected(Rejection::Full { .. } | Rejection::TooLarge { .. })) =
            error.failure()
        {
            return Ok(Swap::TooLarge(error));
        }
        // Without its session the write can no longer take effect, and an unchanged revision proves that it has not.
        // A missing key proves nothing: it may have been written and deleted.
        if has_session_ended(&error)
            && let Ok(Some(item)) = self.read().await
            && item.mod_revision == input.base()
        {
            return Ok(Swap::Conflict);
        }
        Err(error)
    }

    async fn read(&self) -> Result<Option<Item>, Error> {
        self.until_deadline().get(self.key).await
    }

    /// Waits for something that depends on other writers of the key.
    async fn wait_for_others<T>(&self, wait: impl Future<Output = T>) -> Result<T, Error> {
        self.wait_at_most(self.deadlines.until_last_commit(), wait).await
    }

    async fn wait_at_most<T>(
        &self,
        patience: Duration,
        wait: impl Future<Output = T>,
    ) -> Result<T, Error> {
        let waited = tokio::select! {
            biased;
            waited = timeout(patience, wait) => waited,
            lost = self.state.fence_lost() => return Err(lost.into()),
        };
        if let Ok(result) = waited {
            return Ok(result);
        }
        // The others may be waiting for the cluster rather than for other writers.
        self.read().await?;
        Err(ErrorKind::Contended.into())
    }

    fn until_deadline(&self) -> State {
        self.state.within(self.deadlines.until_end())
    }
}

fn too_late() -> Error {
    let why = "the update's deadline passed before it could write: make its function faster, or raise the timeout (`within` in Rust)";
    Error::new(ErrorKind::Unavailable, why)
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
