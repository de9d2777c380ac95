//! [`State::transact`]: optimistic transactions over collections.
//!
//! A call runs its closure in *attempts* until one of them commits. All rules that make this safe are in `safety`.
//! The rule for `contention` helps a retry to win, and the call's `footprint` says which turns and claims it needs.

mod attempt;
pub(crate) mod bytes_tx;
mod footprint;
mod interruption;
pub(super) mod misuse;
mod safety;
pub(crate) mod tx;
mod workspace;

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::{join_all, maybe_done};
use quorate_core::{BootClock, Clock as _, Instant};
use quorate_kv::{ErrorKind, Query, ReadLevel};
use tokio::time::timeout;
use tracing::field::Empty;
use tracing::{Instrument as _, Span};

use self::attempt::Attempt;
use self::footprint::Footprint;
use self::interruption::{Interruption, interruptions};
use self::misuse::{inside_closure, reject_nesting};
use self::safety::commit;
use self::tx::Tx;
use self::workspace::{Workspace, revision_of};
use super::contention::claims::{ClaimedKeys, claimed_keys};
use super::contention::deadlines::Deadlines;
use super::contention::{Losses, RightOfWay, SLOW};
use crate::error::Error;
use crate::state::State;

/// # Typed transactions
impl State {
    /// Runs `work` as a strictly serializable transaction over any collections of this state, and returns its result.
    ///
    /// ```no_run
    /// # use quorate_dist_state::{Error, State};
    /// # async fn run(state: State) -> Result<(), Error> {
    /// let accounts = state.collection::<i64>("account/");
    /// state.transact(async |tx| {
    ///     tx.update(&accounts, "a", |cents| *cents -= 100).await?;
    ///     tx.update(&accounts, "b", |cents| *cents += 100).await
    /// }).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The reads of [`Tx`] show the state as it was at one moment, and its writes are committed together when `work`
    /// returns `Ok`. If a key that it has read changes first, `work` is dropped and runs again, so it should have no side
    /// effects. The transaction has the timeout, level and fence of this handle, and the timeout includes `work`. In the
    /// work of a lock, that lock fences it too.
    ///
    /// The closure must borrow its captures immutably, so it can't be `async move`. If nothing else names its error type,
    /// end it with `Ok::<_, Error>(..)`. The call needs a tokio runtime.
    ///
    /// # Errors
    ///
    /// `Ok` means that the writes took effect exactly once, [`Unknown`](ErrorKind::Unknown) at most once, and any other
    /// error not at all. An error of `work` is returned unchanged. The others are:
    ///
    /// - [`Contended`](ErrorKind::Contended), with a [key](Error::key), if other writers kept that busy until the deadline.
    /// - [`Unavailable`](ErrorKind::Unavailable) in an outage, or if `work` is too slow.
    /// - [`LockLost`](ErrorKind::LockLost) if the writes are fenced by a lock that is no longer held.
    /// - [`Rejected`](ErrorKind::Rejected) above 128 reads and writes or 2 MiB, if `work` calls `transact` or a collection
    ///   directly, or if it uses a collection with a backend, a fence or the level `Strong` that this handle lacks.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the writes take effect together and at most once.
    pub async fn transact<T, E, F>(&self, work: impl FnMut(Tx) -> F) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
        E: From<Error>,
    {
        reject_nesting()?;
        let span = tracing::debug_span!("quorate.transact", attempts = Empty, outcome = Empty);
        let state = self.in_scope();
        // Boxed, so that the caller's future stays small.
        let result = Box::pin(Call::new(&state).run(work, &span)).instrument(span.clone()).await;
        let outcome = match &result {
            Ok(Ok(_)) => "ok",
            Ok(Err(_)) => "aborted",
            Err(error) => error.kind().code(),
        };
        span.record("outcome", outcome);
        result?
    }
}

/// What one call of `transact` keeps from attempt to attempt.
struct Call<'a> {
    state: &'a State,
    deadlines: Deadlines,
    footprint: Footprint,
    losses: Losses,
    held: RightOfWay,
}

impl<'a> Call<'a> {
    fn new(state: &'a State) -> Self {
        Self {
            state,
            deadlines: Deadlines::new(state.timeout()),
            footprint: Footprint::default(),
            losses: Losses::default(),
            held: RightOfWay::new(state.pools()),
        }
    }

    /// The inner result is that of `work`.
    async fn run<T, E, F>(
        mut self,
        mut work: impl FnMut(Tx) -> F,
        span: &Span,
    ) -> Result<Result<T, E>, Error>
    where
        F: Future<Output = Result<T, E>>,
    {
        for attempts in 1_u64.. {
            span.record("attempts", attempts);
            match self.attempt(&mut work).await {
                Ok(result) => return Ok(result),
                Err(Interruption::Failed(error)) => return Err(error),
                Err(Interruption::Late) => break,
                Err(Interruption::Conflict) => {}
            }
        }
        Err(self.explain_lateness().await)
    }

    async fn attempt<T, E, F>(
        &mut self,
        work: impl FnOnce(Tx) -> F,
    ) -> Result<Result<T, E>, Interruption>
    where
        F: Future<Output = Result<T, E>>,
    {
        let state = self.state;
        tokio::select! {
            biased;
            waited = self.wait_for_others() => waited?,
            lost = state.fence_lost() => return Err(Interruption::Failed(lost.into())),
        }
        let began = BootClock.now();
        let mut listing = pin!(maybe_done(claimed_keys(state)));
        // An `E` must not live across an await, because it need not be `Send`.
        let (ended, workspace) = match alongside(self.run_closure(work), listing.as_mut()).await {
            (Ok(Ok(value)), workspace) => (Ok(value), workspace),
            (Ok(Err(aborted)), _) => return Ok(Err(aborted)),
            (Err(why), workspace) => (Err(why), workspace),
        };
        let ended = match ended {
            Ok(value) if workspace.has_writes() => {
                workspace.check_size()?;
                if BootClock.now().since(began) > SLOW {
                    // Another process may have claimed a key meanwhile.
                    listing.set(maybe_done(claimed_keys(state)));
                }
                listing.as_mut().await;
                let claimed = listing.take_output().unwrap_or_default();
                self.try_commit(&workspace, &claimed).await.map(|()| value)
            }
            ended => ended,
        };
        if ended.is_err() {
            self.footprint.add(&workspace);
        }
        if matches!(ended, Err(Interruption::Conflict)) {
            self.note_loss(&workspace, began).await;
        }
        ended.map(Ok)
    }

    /// A slow attempt that can't finish in time would only hold up the queue, and make its successors late too. Without room
    /// for an attempt like its last one, the call therefore holds nothing, and may still be lucky.
    async fn wait_for_others(&mut self) -> Result<(), Interruption> {
        let room = self.deadlines.until_last_commit().saturating_sub(self.losses.last());
        let patience = self.deadlines.until_last_turn().min(room);
        if !room.is_zero() && timeout(patience, self.take_right_of_way()).await.is_ok() {
            return Ok(());
        }
        self.held = RightOfWay::new(self.state.pools());
        if patience < room { Err(Interruption::Late) } else { Ok(()) }
    }

    /// Takes the turns and claims that the earlier attempts have called for.
    async fn take_right_of_way(&mut self) {
        let RightOfWay { claims, turns } = &mut self.held;
        if let Err(busy) = turns.try_take(self.footprint.turns()) {
            self.footprint.blame(busy);
            // A task that has one of those turns may be waiting for a process that waits for these claims.
            claims.release();
            turns.take(self.footprint.turns()).await;
        }
        claims.take(self.state, self.footprint.contested(), self.losses).await;
    }

    /// Runs the closure until it returns or is interrupted.
    async fn run_closure<F: Future>(
        &self,
        work: impl FnOnce(Tx) -> F,
    ) -> (Result<F::Output, Interruption>, Workspace) {
        let (interrupter, interruptions) = interruptions();
        let (attempt, requests) = Attempt::new(self.state, interrupter.clone());
        let attempt = Arc::new(attempt);
        let reads = attempt.serve_reads(requests, self.deadlines);
        let tx = Tx::new(Arc::clone(&attempt));
        let closure = inside_closure(interrupter, async { work(tx).await });
        let ended = interruptions.run(closure, reads, self.deadlines.until_last_commit()).await;
        (ended, attempt.take_workspace())
    }

    /// Commits, unless another task or process should write one of the keys first.
    async fn try_commit(
        &mut self,
        workspace: &Workspace,
        claimed: &ClaimedKeys,
    ) -> Result<(), Interruption> {
        let RightOfWay { claims, turns } = &mut self.held;
        let is_foreign = |key: &&Bytes| claimed.contains(key) && !claims.contains(key);
        let foreign: Vec<_> = workspace.written_keys().filter(is_foreign).collect();
        if !foreign.is_empty() || turns.try_take(&workspace.turns_for_commit()).is_err() {
            self.footprint.contest(foreign.into_iter());
            return Err(Interruption::Conflict);
        }
        commit(self.state, workspace, &self.deadlines).await
    }

    /// The store doesn't say which read was out of date, so a call that needs claims reads its keys again.
    async fn note_loss(&mut self, attempt: &Workspace, began: Instant) {
        self.losses.add(BootClock.now().since(began));
        if !self.losses.call_for_claim(self.state.timeout()) {
            return;
        }
        let state = &self.state.within(self.deadlines.until_last_commit());
        let changed = attempt.uses().iter().map(|(key, used)| async move {
            let before = used.revision?;
            (revision_of(state.get(key).await.ok()?.as_ref()) != before).then_some(key)
        });
        self.footprint.contest(join_all(changed).await.into_iter().flatten());
    }

    /// The error of a call that has no time left for a commit.
    async fn explain_lateness(self) -> Error {
        let Self { state, deadlines, footprint, held, .. } = self;
        drop(held);
        // This call, or those ahead of it, may have been waiting for the store rather than for other writers.
        let state = state.within(deadlines.until_end());
        if !state.timeout().is_zero()
            && let Err(outage) = state.read(Query::Revision, ReadLevel::Linearizable).await
        {
            return outage;
        }
        match footprint.blamed() {
            Some(key) => Error::from(ErrorKind::Contended).at(key),
            None => Error::new(
                ErrorKind::Unavailable,
                "the transaction's deadline passed before it could commit, because its function or the store was too slow: try again, or raise the timeout (`within` in Rust)",
            ),
        }
    }
}

/// Runs `main` to its end, and lets `background` make progress meanwhile.
async fn alongside<T>(main: impl Future<Output = T>, background: impl Future<Output = ()>) -> T {
    let endless = async {
        background.await;
        pending().await
    };
    tokio::select! {
        biased;
        output = main => output,
        output = endless => output,
    }
}

/// Whether such a future is `Send` depends on the compiler's inference, so every supported version has to prove it.
#[expect(dead_code, reason = "it only has to compile")]
fn a_closure_that_borrows_can_be_spawned(state: State, key: String) {
    tokio::spawn(async move {
        let numbers = state.collection::<u32>("");
        state.transact(async |tx| tx.update(&numbers, &key, |n| *n += 1).await).await
    });
}
