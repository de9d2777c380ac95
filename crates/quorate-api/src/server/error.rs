//! Errors from starting or mounting the API.

use std::io;
use std::net::SocketAddr;

use quorate_tls::TlsError;

/// Why an API did not start. Nothing is left running.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ApiStartError {
    /// The port cannot be bound.
    #[error("cannot bind the API to {address}: {source}; choose another api.port")]
    Bind {
        /// The address.
        address: SocketAddr,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The certificate cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The options are invalid, or the node did not start.
    #[error(transparent)]
    Node(#[from] quorate::errors::StartError),
}

/// No token is configured, so any client that can reach the program's server could change everything.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "without a token, anyone who can reach this server could read and change everything: set api.token, or \
     set api.insecure to accept that in a network that you trust"
)]
pub struct NoToken;
