//! The errors of client calls, and their meaning for the state of the cluster.

use std::io;

use quorate_dist_state::{Error, ErrorKind};
use quorate_kv::{Failure, UnknownOutcome};
use quorate_wire::ClientRefusal;

/// Why a call to the nodes did not succeed.
#[derive(Debug)]
pub(crate) enum CallError {
    /// The call had no effect and will have none.
    Failed(Failure),
    /// The call may have taken effect, or may still do so.
    Unknown(UnknownOutcome),
    /// The call was never sent.
    Unreachable(Unreachable),
}

impl CallError {
    /// The response does not match the call.
    pub(crate) const UNEXPECTED: Self = Self::Unknown(UnknownOutcome::ForwardLost);

    /// The error of a call that has no effect.
    pub(crate) fn of_read(self) -> Error {
        match self {
            Self::Unknown(_) => Error::new(ErrorKind::Unavailable, "no node responded in time"),
            error => error.into(),
        }
    }
}

impl From<CallError> for Error {
    fn from(error: CallError) -> Self {
        match error {
            // As a failure, this would mean that this process stops, which ends its jobs. But another node can respond.
            CallError::Failed(Failure::Stopping) => {
                Self::new(ErrorKind::Unavailable, Failure::Stopping)
            }
            CallError::Failed(failure) => failure.into(),
            CallError::Unknown(outcome) => outcome.into(),
            CallError::Unreachable(error) => error.into(),
        }
    }
}

impl From<Unreachable> for Error {
    fn from(error: Unreachable) -> Self {
        let kind =
            if error.why.is_lasting() { ErrorKind::Rejected } else { ErrorKind::Unavailable };
        Self::new(kind, error)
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

#[cfg(test)]
mod tests {
    use quorate_core::Unanswered;

    use super::*;

    #[test]
    fn a_remote_node_that_stops_is_an_outage_and_not_the_end_of_this_process() {
        let stopping = || CallError::Failed(Failure::Stopping);
        for error in [stopping().into(), stopping().of_read()] {
            assert_eq!(error.kind(), ErrorKind::Unavailable);
            assert!(matches!(error.into(), Unanswered::Unknown(_)));
        }
    }
}
