//! Setting and deleting keys, and the path that every write takes to the [`Link`](crate::Link).

use std::time::Duration;

use bytes::Bytes;
use futures_util::TryFutureExt as _;
use quorate_core::internal::is_simulated;
use quorate_kv::internal::set_op;
use quorate_kv::{Command, Failure, Op, Rejection, Reply, WriteResponse, Written};
use tracing::field::Empty;
use tracing::{Instrument as _, Span};

use super::into_bytes::IntoBytes;
use super::sessions::pool::Loan;
use crate::error::{Error, unexpected};
use crate::state::State;

/// # Writing raw keys
impl State {
    /// Sets `key` to `value`, and removes any TTL that it had.
    ///
    /// # Errors
    ///
    /// After `Unknown`, the write may have taken effect, or may still do so. After any other error it had no
    /// effect and will have none.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the write may or may not take effect.
    pub async fn set(
        &self,
        key: impl IntoBytes + Send,
        value: impl IntoBytes + Send,
    ) -> Result<Written, Error> {
        let op = Op::Set { key: key.into_bytes(), value: value.into_bytes() };
        let response = self.write(Command { tag: None, op }).await?;
        response.into_written().map_err(|reply| unexpected(&reply))
    }

    /// Sets `key` to `value`, and lets it expire after `ttl`, which must be between 1 ms and ten years. See
    /// [`Collection::with_ttl`](crate::Collection::with_ttl) for the rules of expiry.
    ///
    /// The errors and cancel safety are those of [`set`](Self::set). The write uses at least the level `Quorum`.
    pub async fn set_with_ttl(
        &self,
        key: impl IntoBytes + Send,
        value: impl IntoBytes + Send,
        ttl: Duration,
    ) -> Result<Written, Error> {
        let op = set_op(key.into_bytes(), value.into_bytes(), Some(ttl));
        let response = self.write(Command { tag: None, op }).await?;
        response.into_written().map_err(|reply| unexpected(&reply))
    }

    /// Deletes `key`; returns whether it existed.
    pub async fn delete(&self, key: impl IntoBytes + Send) -> Result<bool, Error> {
        match self.run(Op::Delete { key: key.into_bytes() }).await? {
            Reply::Deleted { deleted, .. } => Ok(deleted),
            other => Err(unexpected(&other)),
        }
    }

    /// Sends a raw command. The other writes are built on it, and are easier to use.
    pub async fn write(&self, command: Command) -> Result<WriteResponse, Error> {
        check_reserved(&command.op)?;
        self.write_any(command).await
    }

    /// Like [`write`](Self::write) with retries, for a caller that has already borrowed an open session. The first poll
    /// hands `op` to the link.
    pub(crate) async fn write_with(&self, loan: Loan, op: Op) -> Result<WriteResponse, Error> {
        check_reserved(&op)?;
        self.submit(Command { tag: None, op }, Some(loan)).await
    }

    pub(crate) async fn run(&self, op: Op) -> Result<Reply, Error> {
        Ok(self.write(Command { tag: None, op }).await?.reply)
    }

    /// Like [`write`](Self::write), but reserved keys are allowed.
    pub(crate) fn write_any(
        &self,
        command: Command,
    ) -> impl Future<Output = Result<WriteResponse, Error>> + Send {
        self.submit(command, None)
    }

    /// Every write begins here, and takes its scope unless it is one of quorate's own.
    async fn submit(&self, command: Command, loan: Option<Loan>) -> Result<WriteResponse, Error> {
        if !self.is_relay {
            self.process().registered_keys().check(&command.op).map_err(rejected)?;
        }
        let span = write_span(&command.op);
        let fence =
            if writes_user_data(&command.op) { self.current_fence() } else { self.own_fence() };
        let response = if fence.is_none() && self.under.is_none() {
            self.send(command, loan, &span).instrument(span.clone()).await
        } else {
            // Boxed, so that the futures of writes without a fence stay small.
            let write = Box::pin(self.write_fenced(fence, command, loan, &span));
            write.instrument(span.clone()).await
        };
        record_outcome(&span, &response);
        response
    }

    /// Sends `command` in a session if it should be retried, and otherwise once.
    pub(crate) async fn send(
        &self,
        command: Command,
        loan: Option<Loan>,
        span: &Span,
    ) -> Result<WriteResponse, Error> {
        // Jobs and failover, which write the reserved keys, resolve unknown outcomes themselves.
        let is_retried = self.retries
            && command.tag.is_none()
            && writes_user_data(&command.op)
            && !matches!(command.op, Op::Keep { .. });
        if is_retried {
            self.write_in_session(loan, command.op, span).await
        } else {
            self.write_once(command, self.wait).await
        }
    }

    pub(crate) async fn write_once(
        &self,
        command: Command,
        wait: Duration,
    ) -> Result<WriteResponse, Error> {
        match &self.under {
            Some(_) => Box::pin(self.write_with_conditions(command, wait)).await,
            None => self.write_link(command, wait).await,
        }
    }

    /// Every write reaches the link here.
    pub(super) fn write_link(
        &self,
        command: Command,
        wait: Duration,
    ) -> impl Future<Output = Result<WriteResponse, Error>> + Send {
        self.link().write(command, self.level, wait).inspect_ok(|response| {
            self.process().note_seen(response.reply.revision().unwrap_or_default());
        })
    }
}

/// Whether `op` changes the keys or the state machine of the program, as opposed to sessions, locks and reserved keys.
pub(crate) fn writes_user_data(op: &Op) -> bool {
    (op.changes_a_key() || matches!(op, Op::StateMachine(_))) && op.check_reserved().is_ok()
}

fn check_reserved(op: &Op) -> Result<(), Error> {
    op.check_reserved().map_err(rejected)
}

fn rejected(why: Rejection) -> Error {
    Failure::Rejected(why).into()
}

/// A key in a span: as text, unless it isn't UTF-8.
pub(crate) fn key_field(key: &Bytes) -> Box<dyn tracing::Value + '_> {
    match str::from_utf8(key) {
        Ok(text) => Box::new(text),
        Err(_) => Box::new(tracing::field::debug(key)),
    }
}

fn write_span(op: &Op) -> Span {
    let key = || match op {
        Op::Lock(op) => op.name().map(key_field),
        op => op.key_write().map(|write| key_field(write.key)),
    };
    let span = tracing::debug_span!(
        "quorate.write",
        op = op.label(),
        key = key(),
        attempts = 1,
        outcome = Empty,
        revision = Empty,
        value = Empty,
        swapped = Empty
    );
    if let Some(write) = op.key_write() {
        record_value(&span, write.value);
    }
    span
}

/// Adds the value to the timeline of a simulation. Real logs never get it, because it may be a secret.
pub(crate) fn record_value(span: &Span, value: Option<&Bytes>) {
    if is_simulated() {
        span.record("value", value.map(|value| &value[..]));
    }
}

fn record_outcome(span: &Span, response: &Result<WriteResponse, Error>) {
    let outcome = match response {
        Ok(_) => "ok",
        Err(error) if error.unknown_outcome().is_some() => "unknown",
        Err(_) => "failed",
    };
    let revision = response.as_ref().ok().and_then(|response| response.reply.revision());
    span.record("outcome", outcome);
    span.record("revision", revision.map(|revision| revision.0));
    if let Ok(WriteResponse { reply: Reply::Swapped { swapped, .. }, .. }) = response {
        span.record("swapped", swapped);
    }
}
