//! [`Error`]: one error type for all calls and all links.

use std::fmt;
use std::sync::Arc;

use quorate_core::Unanswered;
use quorate_kv::internal::summary_of;
use quorate_kv::{ErrorKind, LockError, NotDone};
use quorate_lock::JobError;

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

    pub(crate) fn at(self, key: &[u8]) -> Self {
        Self { key: Some(String::from_utf8_lossy(key).into()), ..self }
    }
}

/// The same error, about `key`.
#[must_use]
pub fn error_at(error: Error, key: &[u8]) -> Error {
    error.at(key)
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
        Self { kind, summary: summary_of(kind), key: None, source: None }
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
        let kind = error.kind();
        let summary = match kind {
            ErrorKind::Contended => "the lock is busy",
            ErrorKind::Unknown => "the request for the lock was not confirmed",
            _ => summary_of(kind),
        };
        Self { summary, ..Self::new(kind, error) }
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
        if matches!(error, Unanswered::Unknown(_)) {
            // The call need not have been a write.
            Self { summary: "the call was not confirmed", ..Self::new(ErrorKind::Unknown, error) }
        } else {
            Self::new(without_effect(&error), error)
        }
    }
}

/// The kind of an error that is known to have had no effect.
pub(crate) const fn without_effect(error: &Unanswered) -> ErrorKind {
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
    use quorate_kv::{Failure, Rejection, UnknownOutcome};

    #[test]
    fn each_error_has_its_http_status_and_only_an_outage_asks_for_a_retry() {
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
            (NotDone::Failed(Failure::NoLeader).into(), 503),
            (NotDone::Unknown(UnknownOutcome::Deadline).into(), 504),
        ] {
            let response = error.into_response();
            assert_eq!(response.status(), status);
            assert_eq!(response.headers().contains_key("retry-after"), status == 503);
        }
    }
}
