//! Writes that are retried in a session, so that they take effect at most once.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_core::internal::Backoff;
use quorate_core::{BootClock, Clock as _, Instant, millis};
use quorate_kv::{
    Command, Failure, NotDone, Op, Rejection, Reply, Tag, UnknownOutcome, WriteResponse,
};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tracing::{Instrument as _, Span};

use super::pool::{Loan, SessionPool, TurnToOpen};
use crate::error::{Error, unexpected, without_effect};
use crate::state::State;

impl State {
    /// Borrows a session for one write, and opens it if necessary.
    pub(crate) async fn borrow_open_session(&self, pool: &Arc<SessionPool>) -> Result<Loan, Error> {
        let now = BootClock.now();
        let loan = self.borrow_session(pool, now).await?;
        if loan.tag().is_none() {
            Box::pin(self.open_session_of(&loan, now + self.wait)).await?;
        }
        Ok(loan)
    }

    /// Without a `loan`, this borrows a session for the one write.
    pub(crate) async fn write_in_session(
        &self,
        loan: Option<Loan>,
        op: Op,
        span: &Span,
    ) -> Result<WriteResponse, Error> {
        let began = BootClock.now();
        let deadline = began + self.wait;
        let pool = match op {
            Op::StateMachine(_) => self.pools().command_sessions(),
            _ => self.pools().key_sessions(),
        };
        let mut loan = match loan {
            Some(loan) => loan,
            None => self.borrow_session(pool, began).await?,
        };
        loop {
            let Some(tag) = loan.tag() else {
                Box::pin(self.open_session_of(&loan, deadline)).await?;
                continue;
            };
            let sent = BootClock.now();
            let response = self.repeat(Some(tag), &op, deadline, span).await;
            match &response {
                Ok(_) => loan.renewed(sent),
                // The write had no effect, so it can begin again in a new session.
                Err(error) if error.failure() == Some(&SESSION_EXPIRED) => {
                    loan.expired(sent, BootClock.now());
                    continue;
                }
                Err(error) if has_session_ended(error) => loan.expired(sent, BootClock.now()),
                Err(_) => {}
            }
            return response;
        }
    }

    async fn borrow_session(&self, pool: &Arc<SessionPool>, now: Instant) -> Result<Loan, NotDone> {
        match pool.try_borrow(now) {
            Some(loan) => Ok(loan),
            // The rare steps are boxed, so that the future of every write stays small.
            None => Box::pin(self.wait_for_session(pool)).await,
        }
    }

    async fn wait_for_session(&self, pool: &Arc<SessionPool>) -> Result<Loan, NotDone> {
        // A write that begins just before its deadline would only end as unknown.
        let patience = self.wait - self.wait / 10;
        tokio::select! {
            biased;
            () = self.sleep(patience) => Err(NotDone::Failed(Failure::Overloaded)),
            loan = pool.borrow() => Ok(loan),
            lost = self.fence_lost() => Err(lost),
        }
    }

    /// Opens the session of `loan`, unless another borrower does.
    async fn open_session_of(&self, loan: &Loan, deadline: Instant) -> Result<(), Error> {
        let turn = tokio::select! {
            biased;
            turn = loan.turn_to_open() => turn,
            overloaded = self.give_up_at(deadline) => return Err(overloaded.into()),
        };
        let Some(turn) = turn else { return Ok(()) };
        // The opening outlasts a caller that is cancelled, or has spent its time in a queue. Otherwise each caller of a
        // long queue would open a session and give up before it learns the ID.
        let opening_deadline = deadline.max(BootClock.now() + self.wait / 10 * 9);
        tokio::select! {
            biased;
            opened = self.open_session_in_task(turn, opening_deadline) => opened,
            // The error of the opening says more, if it comes in time.
            overloaded = self.give_up_at(deadline), if deadline < opening_deadline => Err(overloaded.into()),
        }
    }

    async fn give_up_at(&self, deadline: Instant) -> NotDone {
        self.sleep(deadline.since(BootClock.now())).await;
        NotDone::Failed(Failure::Overloaded)
    }

    /// Both the caller and a task of the link poll the opening, because either of their runtimes may be idle.
    async fn open_session_in_task(&self, turn: TurnToOpen, deadline: Instant) -> Result<(), Error> {
        let state = self.clone();
        let (caller, opened) = oneshot::channel();
        let opening = async move {
            // An error means that the caller has given up.
            let _ = caller.send(state.open_session(turn, deadline).await);
        };
        let opening = opening.in_current_span().boxed().shared();
        self.spawn(opening.clone());
        opening.await;
        opened.await.expect("the opening has sent its result")
    }

    async fn open_session(&self, turn: TurnToOpen, deadline: Instant) -> Result<(), Error> {
        let op = Op::OpenSession { ttl_ms: millis(turn.ttl()) };
        match self.repeat(None, &op, deadline, &Span::none()).await {
            Ok(WriteResponse { reply: Reply::Session { session, .. }, .. }) => {
                turn.opened(session);
                Ok(())
            }
            Ok(response) => Err(unexpected(&response.reply)),
            // The write itself was not sent, and an unused session expires.
            Err(error) => Err(match error.unknown_outcome() {
                Some(UnknownOutcome::Store(why)) => Failure::Store(why.clone()).into(),
                Some(_) if error.has_own_cause() => without_effect(error),
                Some(_) => Failure::NoQuorum.into(),
                None => error,
            }),
        }
    }

    /// Sends an idempotent command until its outcome is known or the deadline has passed.
    async fn repeat(
        &self,
        tag: Option<Tag>,
        op: &Op,
        deadline: Instant,
        span: &Span,
    ) -> Result<WriteResponse, Error> {
        let mut unknown = None;
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        let mut attempts = 0_u32;
        let began = BootClock.now();
        let mut now = began;
        loop {
            attempts += 1;
            span.record("attempts", attempts);
            let command = Command { tag, op: op.clone() };
            let error = match self.write_once(command, deadline.since(now)).await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            // If the write was sent only once, a missing session proves that it had no effect.
            let was_sent_once = unknown.is_none() && !self.backend.resends_writes();
            if was_sent_once && has_session_ended(&error) {
                return Err(SESSION_EXPIRED.into());
            }
            if error.unknown_outcome().is_some() {
                unknown = Some(error.clone());
            }
            let pause = backoff.pause();
            let is_late = BootClock.now() + pause >= deadline || self.has_outlasted_fence(began);
            if !is_transient(&error) || is_late {
                // A failed attempt says nothing about an earlier one.
                return Err(unknown.unwrap_or(error));
            }
            tracing::debug!(%error, "retrying a write");
            self.sleep(pause).await;
            now = BootClock.now();
        }
    }

    /// Sleeps for a caller that may be outside of any tokio runtime, as those of an embedded node can be.
    pub(crate) async fn sleep(&self, duration: Duration) {
        if Handle::try_current().is_ok() {
            return tokio::time::sleep(duration).await;
        }
        let (mut sleeping, woken) = oneshot::channel::<()>();
        self.spawn(async move {
            let _ = tokio::time::timeout(duration, sleeping.closed()).await;
        });
        // The channel closes when the task ends.
        let _ = woken.await;
    }
}

/// Returns when a session for the commands of a state machine is open.
pub async fn open_command_session(state: &State) -> Result<(), Error> {
    state.borrow_open_session(state.pools().command_sessions()).await.map(drop)
}

/// Whether another attempt may succeed after `error`.
fn is_transient(error: &Error) -> bool {
    match error.unknown_outcome() {
        Some(UnknownOutcome::Session(_) | UnknownOutcome::Indeterminate { .. }) => false,
        Some(_) => true,
        None => matches!(
            error.failure(),
            Some(
                Failure::NoLeader | Failure::NoQuorum | Failure::NotLeading | Failure::ForwardLost
            )
        ),
    }
}

/// Whether the session of a write no longer exists, so that the write can no longer take effect.
pub(crate) fn has_session_ended(error: &Error) -> bool {
    error.unknown_outcome() == Some(&UnknownOutcome::Session(Rejection::SessionExpired))
}

const SESSION_EXPIRED: Failure = Failure::Rejected(Rejection::SessionExpired);

const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(200);
