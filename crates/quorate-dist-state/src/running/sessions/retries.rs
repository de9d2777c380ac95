//! Writes that are retried in a session, so that they take effect at most once.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant, millis, mutant};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tracing::{Instrument as _, Span};

use crate::protocol::answer::NotDone;
use crate::protocol::command::{Command, Op, Tag};
use crate::protocol::failure::{Failure, UnknownOutcome};
use crate::protocol::reply::{Rejection, Reply};
use crate::protocol::write_result::Ran;
use crate::running::link::{Link, WriteFailure as _};
use crate::running::session_pool::{Loan, SESSION_TTL, SessionPool};
use crate::running::writes::{record_outcome, write_span};
use crate::running::{State, unexpected};

impl<L: Link> State<L> {
    /// The same handle, but [`set`](Self::set), [`delete`](Self::delete), [`compare_and_swap`](Self::compare_and_swap)
    /// and transactions are retried after a lost response or a change of leader, until their deadline. Each write
    /// takes effect at most once. Collections always do this.
    ///
    /// A write still ends as unknown if the deadline passes first. Retried writes use at least the level `Quorum`.
    ///
    /// Up to 1,024 such writes of a node or client are in flight at once. Further ones wait, and fail as
    /// [`Overloaded`](Failure::Overloaded), without effect, if their turn does not come in time.
    #[must_use]
    pub const fn with_retries(mut self) -> Self {
        self.retries = true;
        self
    }

    /// For a node's state machine, which has sessions of its own: retries `command` as [`with_retries`](Self::with_retries)
    /// does. It must never have been sent before, and take effect only once however often it is sent.
    pub async fn write_idempotent(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<Ran, L::WriteError> {
        let span = write_span(&command.op);
        let ran =
            self.repeat(command.tag, &command.op, deadline, &span).instrument(span.clone()).await;
        record_outcome(&span, &ran);
        ran
    }

    /// Borrows a session for one write, and opens it if necessary.
    pub(in crate::running) async fn borrow_open_session(&self) -> Result<Loan, L::WriteError> {
        let now = BootClock.now();
        let loan = self.borrow_session(now).await?;
        if loan.is_open() {
            return Ok(loan);
        }
        Box::pin(self.open_session_in_task(loan, now + self.wait)).await
    }

    /// Without a `loan`, this borrows a session for the one write.
    pub(in crate::running) async fn write_in_session(
        &self,
        loan: Option<Loan>,
        op: Op,
        span: &Span,
    ) -> Result<Ran, L::WriteError> {
        let began = BootClock.now();
        let deadline = began + self.wait;
        let mut loan = match loan {
            Some(loan) => loan,
            None => self.borrow_session(began).await?,
        };
        let mut now = BootClock.now();
        loop {
            let Some(tag) = loan.next_tag() else {
                loan = Box::pin(self.open_session_in_task(loan, deadline)).await?;
                now = BootClock.now();
                continue;
            };
            let tag = if mutant!("retry-without-session") { None } else { Some(tag) };
            let ran = self.repeat(tag, &op, deadline, span).await;
            match &ran {
                Ok(_) => loan.renewed(now),
                // The write had no effect, so it can begin again in a new session.
                Err(error) if error.failure() == Some(&SESSION_EXPIRED) => {
                    loan.expired(now);
                    continue;
                }
                Err(error) if has_session_ended::<L>(error) => loan.expired(now),
                Err(_) => {}
            }
            return ran;
        }
    }

    async fn borrow_session(&self, now: Instant) -> Result<Loan, NotDone> {
        let pool = self.pools().sessions();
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

    /// The task puts the session into the pool even if the write is cancelled. Otherwise each cancelled write could
    /// leave another session behind.
    async fn open_session_in_task(
        &self,
        loan: Loan,
        deadline: Instant,
    ) -> Result<Loan, L::WriteError> {
        let opening = self.clone().open_session(loan, deadline);
        let Ok(runtime) = Handle::try_current() else { return opening.await };
        match runtime.spawn(opening.in_current_span()).await {
            Ok(opened) => opened,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Err(_) => Err(NotDone::Failed(Failure::Stopping).into()),
        }
    }

    async fn open_session(self, mut loan: Loan, deadline: Instant) -> Result<Loan, L::WriteError> {
        let sent = BootClock.now();
        let op = Op::OpenSession { ttl_ms: millis(SESSION_TTL) };
        match self.repeat(None, &op, deadline, &Span::none()).await {
            Ok(Ran { reply: Reply::Session { session, .. }, .. }) => {
                loan.opened(session, sent);
                Ok(loan)
            }
            Ok(ran) => Err(unexpected(&ran.reply)),
            // The write itself was not sent, and an unused session expires.
            Err(error) => Err(match error.unknown_outcome() {
                Some(UnknownOutcome::Store(why)) => {
                    NotDone::Failed(Failure::Store(why.clone())).into()
                }
                Some(_) => NotDone::Failed(Failure::NoQuorum).into(),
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
    ) -> Result<Ran, L::WriteError> {
        let mut unknown = None;
        let mut pause = PAUSE_MIN;
        let mut attempts = 0_u32;
        let began = BootClock.now();
        let mut now = began;
        loop {
            attempts += 1;
            span.record("attempts", attempts);
            let command = Command { tag, op: op.clone() };
            let error = match self.write_once(command, deadline.since(now)).await {
                Ok(ran) => return Ok(ran),
                Err(error) => error,
            };
            // If the write was sent only once, a missing session proves that it had no effect.
            let was_sent_once = unknown.is_none() && !self.link.resends_writes();
            if was_sent_once && has_session_ended::<L>(&error) {
                return Err(NotDone::Failed(SESSION_EXPIRED).into());
            }
            if let Some(outcome) = error.unknown_outcome() {
                unknown = Some(outcome.clone());
            }
            let is_late = BootClock.now() + pause >= deadline || self.has_outlasted_fence(began);
            if !is_transient::<L>(&error) || is_late {
                // A failed attempt says nothing about an earlier one.
                return Err(unknown.map_or(error, |outcome| NotDone::Unknown(outcome).into()));
            }
            tracing::debug!(%error, "retrying a write");
            self.sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
            now = BootClock.now();
        }
    }

    /// Sleeps for a caller that may be outside of any tokio runtime, as those of an embedded node can be.
    pub(in crate::running) async fn sleep(&self, duration: Duration) {
        if Handle::try_current().is_ok() {
            return tokio::time::sleep(duration).await;
        }
        let (mut sleeping, woken) = oneshot::channel::<()>();
        self.link.spawn(async move {
            let _ = tokio::time::timeout(duration, sleeping.closed()).await;
        });
        // The channel closes when the task ends.
        let _ = woken.await;
    }
}

/// Whether another attempt may succeed after `error`.
fn is_transient<L: Link>(error: &L::WriteError) -> bool {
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
pub(in crate::running) fn has_session_ended<L: Link>(error: &L::WriteError) -> bool {
    error.unknown_outcome() == Some(&UnknownOutcome::Session(Rejection::SessionExpired))
}

const SESSION_EXPIRED: Failure = Failure::Rejected(Rejection::SessionExpired);

const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(200);
