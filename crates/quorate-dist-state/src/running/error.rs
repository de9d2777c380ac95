//! [`Error`]: one error type for all calls and all links.

use std::fmt;
use std::sync::Arc;

use quorate_core::Unanswered;

use crate::protocol::answer::NotDone;
use crate::protocol::failure::Failure;
use crate::protocol::lock_error::LockError;
use crate::protocol::reply::Rejection;

/// Why a call did not succeed. A write may have taken effect only if the kind is [`ErrorKind::Unknown`].
///
/// The errors of the raw calls convert into it, so `?` works on all of them. With the feature `axum` it is an HTTP
/// response.
#[derive(Debug, Clone)]
pub struct Error {
    kind: ErrorKind,
    /// What happened. One kind can stand for several things, such as a busy lock and a busy key.
    summary: &'static str,
    key: Option<Arc<str>>,
    source: Option<Arc<dyn std::error::Error + Send + Sync>>,
}

/// What a caller can do about an [`Error`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The key does not exist. HTTP 404.
    NotFound,
    /// The key exists already. HTTP 409.
    AlreadyExists,
    /// Other callers kept changing the key, or held the lock, until the deadline. HTTP 409.
    Contended,
    /// The write was fenced by a lock that is no longer held. HTTP 409.
    LockLost,
    /// The stored value is not valid JSON for the type. HTTP 500.
    Decode,
    /// The request is invalid or too large, so repeating it does not help. HTTP 500.
    Rejected,
    /// The cluster or database is down, overloaded or full; try again later. HTTP 503.
    Unavailable,
    /// The write may have taken effect, or may still do so. HTTP 504.
    Unknown,
}

impl Error {
    /// An error of this `kind` that `source` has caused.
    pub fn new(
        kind: ErrorKind,
        source: impl Into<Box<dyn std::error::Error + Send + Sync>>,
    ) -> Self {
        Self { source: Some(source.into().into()), ..kind.into() }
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

    pub(super) fn at(self, key: &[u8]) -> Self {
        Self { key: Some(String::from_utf8_lossy(key).into()), ..self }
    }
}

impl ErrorKind {
    /// A stable name, such as `not_found`.
    #[must_use]
    pub const fn code(self) -> &'static str {
        self.describe().code
    }

    /// The HTTP status with which a service reports it.
    #[must_use]
    pub const fn http_status(self) -> u16 {
        self.describe().http_status
    }

    const fn describe(self) -> Description {
        let (code, http_status, text) = match self {
            Self::NotFound => ("not_found", 404, "the key does not exist"),
            Self::AlreadyExists => ("already_exists", 409, "the key already exists"),
            Self::Contended => {
                ("contended", 409, "concurrent updates kept conflicting until the deadline")
            }
            Self::LockLost => ("lock_lost", 409, "the lock is no longer held"),
            Self::Decode => ("decode", 500, "the stored value cannot be decoded"),
            Self::Rejected => ("rejected", 500, "the request was rejected"),
            Self::Unavailable => ("unavailable", 503, "the shared state is unavailable"),
            Self::Unknown => ("unknown", 504, "the outcome of the write is unknown"),
        };
        Description { code, http_status, text }
    }
}

/// How an [`ErrorKind`] is shown to programs, over HTTP, and to people.
struct Description {
    code: &'static str,
    http_status: u16,
    text: &'static str,
}

/// Includes the cause, because most programs log only this text.
impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(key) = &self.key {
            write!(f, "{key:?}: ")?;
        }
        f.write_str(self.summary)?;
        self.source.as_ref().map_or(Ok(()), |source| write!(f, ": {source}"))
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.source.as_deref().map(|source| source as _)
    }
}

impl From<ErrorKind> for Error {
    fn from(kind: ErrorKind) -> Self {
        Self { kind, summary: kind.describe().text, key: None, source: None }
    }
}

impl From<&Failure> for ErrorKind {
    fn from(failure: &Failure) -> Self {
        match failure {
            Failure::Rejected(Rejection::LockLost) => Self::LockLost,
            // There may be room later.
            Failure::Rejected(
                Rejection::Full { .. }
                | Rejection::TooManySessions { .. }
                | Rejection::TooManyLocks { .. },
            ) => Self::Unavailable,
            Failure::Rejected(_)
            | Failure::LevelNotOffered { .. }
            | Failure::Unsupported(_)
            | Failure::OtherStateMachine(_) => Self::Rejected,
            _ => Self::Unavailable,
        }
    }
}

impl From<NotDone> for Error {
    fn from(error: NotDone) -> Self {
        match error {
            NotDone::Failed(failure) => Self::new(ErrorKind::from(&failure), failure),
            NotDone::Unknown(outcome) => Self::new(ErrorKind::Unknown, outcome),
        }
    }
}

impl From<LockError> for Error {
    fn from(error: LockError) -> Self {
        let kind = match &error {
            LockError::Held { .. } | LockError::TimedOut | LockError::Deadlock { .. } => {
                ErrorKind::Contended
            }
            LockError::Reserved | LockError::Disabled => ErrorKind::Rejected,
            LockError::Failed(failure) => failure.into(),
            LockError::Unknown { .. } => ErrorKind::Unknown,
            LockError::Lost => ErrorKind::LockLost,
        };
        let summary = match kind {
            ErrorKind::Contended => "the lock is busy",
            ErrorKind::Unknown => "the request for the lock was not confirmed",
            _ => kind.describe().text,
        };
        Self { summary, ..Self::new(kind, error) }
    }
}

impl From<Unanswered> for Error {
    fn from(error: Unanswered) -> Self {
        if matches!(error, Unanswered::Unknown(_)) {
            // The call need not have been a write.
            Self { summary: "the call was not confirmed", ..Self::new(ErrorKind::Unknown, error) }
        } else {
            Self::new(without_effect(&error), error)
        }
    }
}

/// The kind of an error that is known to have had no effect.
pub(super) const fn without_effect(error: &Unanswered) -> ErrorKind {
    match error {
        Unanswered::Refused(_) => ErrorKind::Rejected,
        _ => ErrorKind::Unavailable,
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

#[cfg(all(test, feature = "axum"))]
mod tests {
    use axum_core::response::IntoResponse as _;

    use super::*;
    use crate::protocol::failure::UnknownOutcome;

    #[test]
    fn each_error_has_its_http_status_and_only_an_outage_asks_for_a_retry() {
        let rejected = |why| Error::from(NotDone::Failed(Failure::Rejected(why)));
        for (error, status) in [
            (Error::from(ErrorKind::NotFound), 404),
            (ErrorKind::AlreadyExists.into(), 409),
            (LockError::TimedOut.into(), 409),
            (rejected(Rejection::LockLost), 409),
            (ErrorKind::Decode.into(), 500),
            (rejected(Rejection::NoKey), 500),
            (rejected(Rejection::Full { limit: 1 }), 503),
            (NotDone::Failed(Failure::NoLeader).into(), 503),
            (NotDone::Unknown(UnknownOutcome::Deadline).into(), 504),
        ] {
            let response = error.into_response();
            assert_eq!(response.status(), status);
            assert_eq!(response.headers().contains_key("retry-after"), status == 503);
        }
    }
}
