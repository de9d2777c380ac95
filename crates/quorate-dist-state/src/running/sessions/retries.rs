//! Writes that are retried in a session, so that they take effect at most once.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant, millis, mutant};
use tracing::Span;

use super::pools::{PooledSession, Pools, SESSION_TTL};
use crate::protocol::answer::NotDone;
use crate::protocol::command::{Command, Op, Tag};
use crate::protocol::failure::{Failure, UnknownOutcome};
use crate::protocol::reply::{Rejection, Reply};
use crate::protocol::write_result::Ran;
use crate::running::link::{Link, WriteFailure as _};
use crate::running::{State, unexpected};

impl<L: Link> State<L> {
    /// The same handle, but [`set`](Self::set), [`delete`](Self::delete), [`compare_and_swap`](Self::compare_and_swap)
    /// and transactions are retried after a lost response or a change of leader, until their deadline. Each write
    /// takes effect at most once. Collections always do this.
    ///
    /// A write still ends as unknown if the deadline passes first. Retried writes use at least the level `Quorum`.
    #[must_use]
    pub const fn with_retries(mut self) -> Self {
        self.retries = true;
        self
    }

    /// Borrows a session for this one write.
    pub(in crate::running) async fn write_in_session(
        &self,
        op: Op,
        span: &Span,
    ) -> Result<Ran, L::WriteError> {
        let sent = BootClock.now();
        let pools = self.link.pools();
        let deadline = sent + self.wait;
        let mut session = match pools.and_then(|pools| pools.take_session(sent)) {
            Some(session) => session,
            // Rare, and boxed so that the future of every write stays small.
            None => Box::pin(self.open_session(sent, deadline)).await?,
        };
        session.seq += 1;
        // Acknowledging all earlier numbers also stops an abandoned write that is still on its way.
        let tag = Tag { session: session.id, seq: session.seq, acked: session.seq - 1 };
        let mut borrowed = Borrowed { pools, session };
        let tag = if mutant!("retry-without-session") { None } else { Some(tag) };
        let ran = self.repeat(Command { tag, op }, deadline, span).await;
        match &ran {
            Ok(_) => borrowed.session.renewed = sent,
            Err(error) if has_session_ended::<L>(error) => {
                // Taking the pools also keeps this session from being returned.
                if let Some(pools) = borrowed.pools.take() {
                    pools.forget_sessions();
                }
            }
            Err(_) => {}
        }
        ran
    }

    async fn open_session(
        &self,
        sent: Instant,
        deadline: Instant,
    ) -> Result<PooledSession, L::WriteError> {
        let op = Op::OpenSession { ttl_ms: millis(SESSION_TTL) };
        match self.repeat(Command { tag: None, op }, deadline, &Span::none()).await {
            Ok(Ran { reply: Reply::Session { session, .. }, .. }) => {
                Ok(PooledSession { id: session, seq: 0, renewed: sent })
            }
            Ok(ran) => Err(unexpected(&ran.reply)),
            // The write itself was not sent, and an unused session expires.
            Err(error) if error.unknown_outcome().is_some() => {
                Err(NotDone::Failed(Failure::NoQuorum).into())
            }
            Err(error) => Err(error),
        }
    }

    /// Sends an idempotent command until its outcome is known or the deadline has passed.
    async fn repeat(
        &self,
        command: Command,
        deadline: Instant,
        span: &Span,
    ) -> Result<Ran, L::WriteError> {
        let mut unknown = None;
        let mut pause = PAUSE_MIN;
        let mut attempts = 0_u32;
        loop {
            attempts += 1;
            span.record("attempts", attempts);
            let error =
                match self.write_once(command.clone(), deadline.since(BootClock.now())).await {
                    Ok(ran) => return Ok(ran),
                    Err(error) => error,
                };
            if let Some(outcome) = error.unknown_outcome() {
                unknown = Some(outcome.clone());
            }
            if !is_transient::<L>(&error) || BootClock.now() + pause >= deadline {
                // A failed attempt says nothing about an earlier one.
                return Err(unknown.map_or(error, |outcome| NotDone::Unknown(outcome).into()));
            }
            tracing::debug!(%error, "retrying a write");
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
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

/// Returns the session to the pool, even if the write is cancelled.
struct Borrowed<'a> {
    pools: Option<&'a Pools>,
    session: PooledSession,
}

impl Drop for Borrowed<'_> {
    fn drop(&mut self) {
        if let Some(pools) = self.pools {
            pools.return_session(self.session);
        }
    }
}

const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(200);
