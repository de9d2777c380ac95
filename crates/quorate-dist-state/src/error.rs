//! [`Error`]: one error type for all calls and all links.

use std::error::Error as _;
use std::fmt;
use std::sync::Arc;

use quorate_core::Unanswered;
use quorate_kv::internal::summary_of;
use quorate_kv::{ErrorKind, Failure, LockError, NotDone, Rejection, Reply, UnknownOutcome};
use quorate_lock::JobError;

/// Any error, such as that of a task.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Why a call did not succeed. A write may have taken effect only if the kind is [`ErrorKind::Unknown`].
///
/// Most programs need only the [`kind`](Self::kind). [`failure`](Self::failure),
/// [`unknown_outcome`](Self::unknown_outcome) and [`lock_error`](Self::lock_error) have the details. With the feature
/// `axum`, an error is also an HTTP response.
#[derive(Debug, Clone)]
pub struct Error {
    kind: ErrorKind,
    /// What happened. One kind can stand for several things, such as a busy lock and a busy key.
    summary: &'static str,
    key: Option<Arc<str>>,
    cause: Option<Arc<Cause>>,
}

#[derive(Debug)]
enum Cause {
    Failure(Failure),
    Unknown(UnknownOutcome),
    Lock(LockError),
    Unanswered(Unanswered),
    Other(BoxError),
}

impl Error {
    /// An error of this `kind` that `source` has caused.
    pub fn new(kind: ErrorKind, source: impl Into<BoxError>) -> Self {
        Self::caused(kind, Cause::Other(source.into()))
    }

    fn caused(kind: ErrorKind, cause: Cause) -> Self {
        Self { cause: Some(Arc::new(cause)), ..kind.into() }
    }

    /// The kind of the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// The key of a collection, with its prefix.
    #[must_use]
    pub fn key(&self) -> Option<&str> {
        self.key.as_deref()
    }

    /// Why the store did not perform the call, if it said so. The call then had no effect.
    #[must_use]
    pub fn failure(&self) -> Option<&Failure> {
        match self.cause.as_deref()? {
            Cause::Failure(failure) | Cause::Lock(LockError::Failed(failure)) => Some(failure),
            _ => None,
        }
    }

    /// Why the outcome is unknown; `Some` exactly if the kind is [`Unknown`](ErrorKind::Unknown). It has the position
    /// of the write in the log if that is known, and is [`Deadline`](UnknownOutcome::Deadline) if there is no better
    /// reason.
    #[must_use]
    pub fn unknown_outcome(&self) -> Option<&UnknownOutcome> {
        if self.kind != ErrorKind::Unknown {
            return None;
        }
        match self.cause.as_deref() {
            Some(Cause::Unknown(outcome)) => Some(outcome),
            _ => Some(&UnknownOutcome::Deadline),
        }
    }

    /// Why a lock was not acquired, such as the owner that holds it.
    #[must_use]
    pub fn lock_error(&self) -> Option<&LockError> {
        match self.cause.as_deref()? {
            Cause::Lock(error) => Some(error),
            _ => None,
        }
    }

    /// The error for a write that the store has rejected. After some rejections, an earlier attempt may have taken effect.
    pub(crate) fn of_rejection(why: Rejection) -> Self {
        if why.is_unknown() {
            UnknownOutcome::Session(why).into()
        } else {
            Failure::Rejected(why).into()
        }
    }

    /// Whether a link or a wrapper has given its own cause, which [`failure`](Self::failure) can't express.
    pub(crate) fn has_own_cause(&self) -> bool {
        matches!(self.cause.as_deref(), Some(Cause::Other(_)))
    }

    pub(crate) fn at(self, key: &[u8]) -> Self {
        Self { key: Some(String::from_utf8_lossy(key).into()), ..self }
    }
}

/// The same error, about `key`.
#[must_use]
pub fn error_at(error: Error, key: &[u8]) -> Error {
    error.at(key)
}

/// The same error for a call that never has an effect, such as a read, so that its outcome is never unknown.
#[must_use]
pub fn without_effect(error: Error) -> Error {
    match error.kind {
        ErrorKind::Unknown => {
            Error { key: error.key, cause: error.cause, ..ErrorKind::Unavailable.into() }
        }
        _ => error,
    }
}

/// The error for a reply that belongs to another command, which is a bug.
pub fn unexpected(reply: &Reply) -> Error {
    tracing::error!(?reply, "a command was answered with another command's reply: this is a bug");
    UnknownOutcome::ForwardLost.into()
}

/// Includes the cause, because most programs log only this text.
impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(key) = &self.key {
            write!(f, "{key:?}: ")?;
        }
        f.write_str(self.summary)?;
        self.source().map_or(Ok(()), |source| write!(f, ": {source}"))
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(match self.cause.as_deref()? {
            Cause::Failure(failure) => failure,
            Cause::Unknown(outcome) => outcome,
            Cause::Lock(error) => error,
            Cause::Unanswered(error) => error,
            Cause::Other(error) => &**error,
        })
    }
}

impl From<ErrorKind> for Error {
    fn from(kind: ErrorKind) -> Self {
        Self { kind, summary: summary_of(kind), key: None, cause: None }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self::caused(ErrorKind::from(&failure), Cause::Failure(failure))
    }
}

impl From<UnknownOutcome> for Error {
    fn from(outcome: UnknownOutcome) -> Self {
        Self::caused(ErrorKind::Unknown, Cause::Unknown(outcome))
    }
}

impl From<NotDone> for Error {
    fn from(error: NotDone) -> Self {
        match error {
            NotDone::Failed(failure) => failure.into(),
            NotDone::Unknown(outcome) => outcome.into(),
        }
    }
}

impl From<LockError> for Error {
    fn from(error: LockError) -> Self {
        let kind = error.kind();
        let summary = match kind {
            ErrorKind::Contended => "the lock is busy",
            ErrorKind::Unknown => "the request for the lock was not confirmed",
            _ => summary_of(kind),
        };
        Self { summary, ..Self::caused(kind, Cause::Lock(error)) }
    }
}

impl From<JobError> for Error {
    fn from(error: JobError) -> Self {
        let kind = match error {
            JobError::Unanswered(unanswered) => return unanswered.into(),
            JobError::NotFound(_) => ErrorKind::NotFound,
            // The job's state forbids the command, which the HTTP API reports as a conflict too.
            _ => ErrorKind::Contended,
        };
        Self { summary: "the call for a job failed", ..Self::new(kind, error) }
    }
}

impl From<Unanswered> for Error {
    fn from(error: Unanswered) -> Self {
        let (kind, summary) = match error {
            // The call need not have been a write.
            Unanswered::Unknown(_) => (ErrorKind::Unknown, "the call was not confirmed"),
            Unanswered::Refused(_) => (ErrorKind::Rejected, summary_of(ErrorKind::Rejected)),
            _ => (ErrorKind::Unavailable, summary_of(ErrorKind::Unavailable)),
        };
        Self { summary, ..Self::caused(kind, Cause::Unanswered(error)) }
    }
}

impl From<Error> for Unanswered {
    fn from(error: Error) -> Self {
        if let Some(failure) = error.failure() {
            return failure.into();
        }
        let text = error.source().unwrap_or(&error).to_string();
        match (error.cause.as_deref(), error.kind) {
            (Some(Cause::Unanswered(unanswered)), _) => unanswered.clone(),
            (_, ErrorKind::Rejected | ErrorKind::LockLost) => Self::Refused(text),
            _ => Self::Unknown(text),
        }
    }
}

/// The body names neither keys nor addresses; they go to the log.
#[cfg(feature = "axum")]
impl axum_core::response::IntoResponse for Error {
    fn into_response(self) -> axum_core::response::Response {
        use http::header::{CONTENT_TYPE, RETRY_AFTER};

        let status = http::StatusCode::from_u16(self.kind.http_status())
            .unwrap_or(http::StatusCode::INTERNAL_SERVER_ERROR);
        if status.is_server_error() {
            tracing::warn!(error = %self, "a request failed");
        } else {
            tracing::debug!(error = %self, "a request failed");
        }
        let outcome = if self.kind == ErrorKind::Unknown { "unknown" } else { "failed" };
        let body = serde_json::json!({ "code": self.kind.code(), "outcome": outcome }).to_string();
        let retry = (self.kind == ErrorKind::Unavailable).then_some([(RETRY_AFTER, "1")]);
        (status, [(CONTENT_TYPE, "application/json")], retry, body).into_response()
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::LogId;

    use super::*;

    #[test]
    fn an_outcome_is_unknown_exactly_if_the_kind_says_so() {
        let deposed = UnknownOutcome::Deposed { at: Some(LogId::new(3, 7)) };
        assert_eq!(Error::from(deposed.clone()).unknown_outcome(), Some(&deposed));
        for error in [deposed.into(), Error::new(ErrorKind::Unknown, "the error of a custom link")]
        {
            assert!(error.unknown_outcome().is_some() && error.failure().is_none());
            assert!(matches!(error.clone().into(), Unanswered::Unknown(_)));
            assert_eq!(without_effect(error).unknown_outcome(), None);
        }
    }

    #[test]
    fn a_lock_service_gets_its_own_error_back() {
        for error in
            [Unanswered::Stopped, Unanswered::Refused("a".into()), Unanswered::Unknown("b".into())]
        {
            assert_eq!(Unanswered::from(Error::from(error.clone())), error);
        }
        let refused = Error::new(ErrorKind::Rejected, "wrong token");
        assert_eq!(Unanswered::from(refused), Unanswered::Refused("wrong token".into()));
    }

    #[cfg(feature = "axum")]
    #[test]
    fn each_error_has_its_http_status_and_only_an_outage_asks_for_a_retry() {
        use axum_core::response::IntoResponse as _;

        let rejected = |why| Error::from(NotDone::Failed(Failure::Rejected(why)));
        for (error, status) in [
            (Error::from(ErrorKind::NotFound), 404),
            (ErrorKind::AlreadyExists.into(), 409),
            (LockError::TimedOut.into(), 409),
            (rejected(Rejection::LockLost), 409),
            (JobError::NotFound("a".to_owned()).into(), 404),
            (JobError::NoRun("a".to_owned()).into(), 409),
            (JobError::Unanswered(Unanswered::Unknown(String::new())).into(), 504),
            (ErrorKind::Decode.into(), 500),
            (rejected(Rejection::NoKey), 500),
            (rejected(Rejection::Full { limit: 1 }), 503),
            (Failure::NoLeader.into(), 503),
            (UnknownOutcome::Deadline.into(), 504),
        ] {
            let response = error.into_response();
            assert_eq!(response.status(), status);
            assert_eq!(response.headers().contains_key("retry-after"), status == 503);
        }
    }
}
