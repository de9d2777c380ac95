//! The errors of client calls, and their meaning for the state of the cluster.

use std::io;

use quorate_core::Unanswered;
use quorate_kv::{Failure, NotDone, UnknownOutcome};
use quorate_wire::ClientRefusal;

/// Why a write did not succeed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WriteError {
    /// The write had no effect and will have none.
    #[error(transparent)]
    Failed(Failure),
    /// The write may have taken effect, or may still do so. With a session, retry it with the same
    /// sequence number.
    #[error(transparent)]
    Unknown(UnknownOutcome),
    /// The write was never sent.
    #[error(transparent)]
    Unreachable(Unreachable),
}

impl WriteError {
    /// Why the outcome of the write is unknown. `None` if the write had no effect and will have
    /// none.
    #[must_use]
    pub const fn unknown_outcome(&self) -> Option<&UnknownOutcome> {
        if let Self::Unknown(unknown_outcome) = self { Some(unknown_outcome) } else { None }
    }
}

impl From<NotDone> for WriteError {
    fn from(error: NotDone) -> Self {
        match error {
            NotDone::Failed(failure) => Self::Failed(failure),
            NotDone::Unknown(outcome) => Self::Unknown(outcome),
        }
    }
}

/// Why a read did not succeed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReadError {
    /// The node refused or could not complete the read.
    #[error(transparent)]
    Failed(Failure),
    /// No node responded before the deadline.
    #[error("no node responded in time")]
    Late,
    /// The read was never sent.
    #[error(transparent)]
    Unreachable(Unreachable),
}

impl From<NotDone> for ReadError {
    fn from(error: NotDone) -> Self {
        match error {
            NotDone::Failed(failure) => Self::Failed(failure),
            NotDone::Unknown(_) => Self::Late,
        }
    }
}

/// No node could be reached in time. The call was not sent.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}; {address}: {why}", self.summary())]
pub struct Unreachable {
    /// The address of the last node that was tried.
    pub address: String,
    /// The error of that node.
    pub why: DialError,
}

impl Unreachable {
    const fn summary(&self) -> &'static str {
        if self.why.is_lasting() {
            "the cluster refuses this client"
        } else {
            "no node can be reached"
        }
    }
}

/// Why the client could not connect to a node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DialError {
    /// The host name cannot be resolved, or the port is missing.
    #[error("unknown host name or missing port: write host:port, as in 10.0.0.1:7946")]
    NoAddress,
    /// The connection failed.
    #[error("{0}")]
    Io(io::ErrorKind),
    /// The node has not responded yet.
    #[error("the node has not responded yet")]
    NoAnswer,
    /// The node refused this client.
    #[error(transparent)]
    Refused(ClientRefusal),
    /// The node uses TLS, and this client does not.
    #[error("the cluster port uses TLS: set the client's `tls_ca` to its CA certificate")]
    NeedsTls,
    /// The certificate of the node or its CA file was refused, or the node has no TLS.
    #[error("the TLS connection failed: {0}")]
    Tls(String),
    /// No quorate node of a compatible version listens at this address.
    #[error(
        "this is not a quorate cluster port, or its version is incompatible: use the port of the node's `bind`, not that of its HTTP API"
    )]
    NoNode,
}

impl DialError {
    /// Whether every retry will fail until a setting is changed.
    pub(crate) const fn is_lasting(&self) -> bool {
        match self {
            Self::Refused(refusal) => refusal.is_lasting(),
            Self::NeedsTls => true,
            Self::NoAddress | Self::Io(_) | Self::NoAnswer | Self::Tls(_) | Self::NoNode => false,
        }
    }
}

impl From<io::Error> for DialError {
    fn from(error: io::Error) -> Self {
        Self::Io(error.kind())
    }
}

impl From<WriteError> for Unanswered {
    fn from(error: WriteError) -> Self {
        match error {
            // Another node can respond.
            WriteError::Failed(Failure::Stopping) => Self::Unknown(error.to_string()),
            WriteError::Failed(failure) => Self::from(&failure),
            WriteError::Unknown(outcome) => Self::Unknown(outcome.to_string()),
            WriteError::Unreachable(error) => unreachable(&error),
        }
    }
}

impl From<ReadError> for Unanswered {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Failed(failure) => WriteError::Failed(failure).into(),
            ReadError::Late => Self::Unknown(error.to_string()),
            ReadError::Unreachable(error) => unreachable(&error),
        }
    }
}

fn unreachable(error: &Unreachable) -> Unanswered {
    let text = error.to_string();
    if error.why.is_lasting() { Unanswered::Refused(text) } else { Unanswered::Unknown(text) }
}
