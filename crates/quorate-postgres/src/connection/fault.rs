//! [`Fault`]: why a statement did not succeed, and whether it may have taken effect.

use std::error::Error as _;
use std::io;

use quorate_core::Unanswered;
use quorate_kv::{Failure, NotDone, UnknownOutcome};
use tokio_postgres::Error;
use tokio_postgres::error::{Severity, SqlState};

#[derive(Debug, Clone, thiserror::Error)]
#[error("{text}")]
pub(crate) struct Fault {
    pub(crate) kind: Kind,
    pub(crate) text: String,
    pub(crate) code: Option<SqlState>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// It had no effect, and may work later.
    Unavailable,
    /// It had no effect, and somebody has to fix the cause.
    Refused,
    /// It may have taken effect.
    Unknown,
}

impl Fault {
    pub(crate) fn new(kind: Kind, text: impl Into<String>) -> Self {
        Self { kind, text: text.into(), code: None }
    }

    pub(crate) fn late(kind: Kind) -> Self {
        Self::new(kind, "PostgreSQL did not respond in time")
    }

    /// Adds the fault of an earlier attempt, which may name the cause of this one.
    pub(crate) fn after(mut self, earlier: Option<&Self>) -> Self {
        if let Some(earlier) = earlier.filter(|earlier| !self.text.contains(&earlier.text)) {
            self.text = format!("{}. Before that: {earlier}", self.text);
        }
        self
    }

    /// Whether the statement has waited too long for another transaction.
    pub(crate) fn is_blocked(&self) -> bool {
        self.code == Some(SqlState::LOCK_NOT_AVAILABLE)
    }

    pub(crate) fn row_locked() -> Self {
        let text = format!("PostgreSQL could not lock a row{BLOCKED}");
        Self { kind: Kind::Unavailable, text, code: Some(SqlState::LOCK_NOT_AVAILABLE) }
    }

    pub(super) fn backlog() -> Self {
        let text =
            "PostgreSQL has not responded to the statements that were waiting before this one";
        Self::new(Kind::Unavailable, text)
    }

    pub(crate) fn stopped() -> Self {
        let text = "a task of the connection to PostgreSQL has panicked, or its runtime has shut down: see the log";
        Self::new(Kind::Refused, text)
    }

    /// Why `server` did not accept a connection.
    pub(super) fn of_connecting(server: &str, error: &Error) -> Self {
        let mut fault = Self::of(server, error).without_effect();
        if is_misconfigured(error) {
            fault.kind = Kind::Refused;
        }
        if fault.text.contains("unsupported startup parameter") {
            fault.text.push_str(POOLER_OPTIONS);
        }
        fault
    }

    /// Whether the server, the database or the role has reached its limit of connections.
    pub(super) fn is_crowded(&self) -> bool {
        self.code == Some(SqlState::TOO_MANY_CONNECTIONS)
    }

    /// `server` is empty, or names the server: ` at db:5432`.
    pub(super) fn of(server: &str, error: &Error) -> Self {
        let mut text = match error.as_db_error() {
            Some(error) => format!("PostgreSQL{server}: {error}").replace('\n', ". "),
            None => {
                let cause = error.source().map_or_else(String::new, |cause| format!(": {cause}"));
                format!("PostgreSQL{server}: {error}{cause}")
            }
        };
        let code = error.code().map_or("", SqlState::code);
        if error.code() == Some(&SqlState::LOCK_NOT_AVAILABLE) {
            text.push_str(BLOCKED);
        }
        let is_rolled_back =
            error.as_db_error().and_then(|it| it.parsed_severity()) == Some(Severity::Error);
        let class = code.get(..2).unwrap_or_default();
        // A read-only server, a deadlock, a violated constraint, a full disk or a lock timeout.
        let is_transient =
            ["25", "40", "23"].contains(&class) || ["53100", "55P03"].contains(&code);
        // Our procedures commit by themselves, so a cancellation or a crash may come after the commit. Only errors that
        // are known to come before it prove that nothing was written.
        let kind = match class {
            "42" | "3F" => {
                text.push_str(GRANTS);
                Kind::Refused
            }
            // A wrong password, role or database, data that does not fit, or a refusal by the fence.
            "28" | "3D" | "22" | "54" | "QR" => Kind::Refused,
            _ if is_rolled_back && is_transient => Kind::Unavailable,
            _ => Kind::Unknown,
        };
        Self { kind, text, code: error.code().cloned() }
    }

    /// The fault of a statement that only reads, or that was never sent.
    pub(crate) fn without_effect(self) -> Self {
        if self.kind == Kind::Unknown { Self { kind: Kind::Unavailable, ..self } } else { self }
    }
}

/// Whether the connection is broken, or leads to a former primary.
pub(super) fn ends_connection(error: &Error) -> bool {
    error.as_db_error().is_none_or(|error| {
        error.parsed_severity() != Some(Severity::Error)
            || *error.code() == SqlState::READ_ONLY_SQL_TRANSACTION
    })
}

/// Whether connecting has failed for a reason that has no SQLSTATE of its own, and won't go away by itself.
/// `tokio-postgres` and PgBouncer tell these apart only by their text.
fn is_misconfigured(error: &Error) -> bool {
    if let Some(error) = error.as_db_error() {
        let refusals = ["unsupported startup parameter", "authentication failed", "no such "];
        return refusals.iter().any(|refusal| error.message().contains(refusal));
    }
    // A TLS library reports a bad certificate as invalid data.
    let io_error = error.source().and_then(|cause| cause.downcast_ref::<io::Error>());
    let is_network = io_error.is_some_and(|error| error.kind() != io::ErrorKind::InvalidData);
    let text = error.to_string();
    !is_network && ["TLS", "configuration", "authentication"].iter().any(|word| text.contains(word))
}

impl From<Fault> for Unanswered {
    fn from(Fault { kind, text, .. }: Fault) -> Self {
        if kind == Kind::Refused { Self::Refused(text) } else { Self::Unknown(text) }
    }
}

impl From<Fault> for NotDone {
    fn from(Fault { kind, text, .. }: Fault) -> Self {
        if kind == Kind::Unknown {
            Self::Unknown(UnknownOutcome::Store(text))
        } else {
            Self::Failed(Failure::Store(text))
        }
    }
}

const BLOCKED: &str = ". Another transaction has locked quorate's tables, or a commit is waiting for a synchronous standby";

const POOLER_OPTIONS: &str =
    ". Behind a pooler, replace `options` with `ALTER ROLE .. SET`, for example for `search_path`";

const GRANTS: &str = ". Run `quorate_postgres::SETUP` as the owner of the schema, and grant this role all privileges on the \
                      `quorate_*` tables and on the sequence `quorate_tokens`. If they belong to another service, give this \
                      role a schema of its own instead";
