//! [`ErrorKind`]: the classes into which all failures fall.

use super::failure::Failure;
use super::reply::Rejection;

/// What a caller can do about an error.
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

/// What an error of this `kind` says, unless it knows more.
#[must_use]
pub const fn summary_of(kind: ErrorKind) -> &'static str {
    kind.describe().text
}

/// How an [`ErrorKind`] is shown to programs, over HTTP, and to people.
struct Description {
    code: &'static str,
    http_status: u16,
    text: &'static str,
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
            | Failure::Disabled
            | Failure::NeedsUpgrade { .. }
            | Failure::OtherStateMachine(_) => Self::Rejected,
            _ => Self::Unavailable,
        }
    }
}
