//! The types of this crate in a build without TLS. Loading certificates is an error, so no value exists.

use std::convert::Infallible;
use std::io;
use std::path::Path;

use tokio::net::TcpStream;

use crate::error::TlsError;
use crate::stream::Stream;
use crate::validity::Validity;

/// The certificate of a node.
#[derive(Debug, Clone)]
pub struct PeerTls(Infallible);

impl PeerTls {
    /// Always fails with [`TlsError::Absent`].
    pub fn load(
        _authorities: impl AsRef<Path>,
        _certificate: impl AsRef<Path>,
        _key: impl AsRef<Path>,
    ) -> Result<Self, TlsError> {
        Err(TlsError::Absent)
    }

    /// Never called.
    pub async fn follow_files(self) {
        match self.0 {}
    }

    /// Never called.
    #[must_use]
    pub const fn has_unusable_files(&self) -> bool {
        match self.0 {}
    }

    /// Never called.
    #[must_use]
    pub const fn validity(&self) -> Option<Validity> {
        match self.0 {}
    }

    /// Never called.
    pub async fn accept(&self, _connection: TcpStream) -> io::Result<Stream> {
        match self.0 {}
    }

    /// Never called.
    pub async fn connect(&self, _connection: TcpStream) -> io::Result<Stream> {
        match self.0 {}
    }
}

/// The certificate of an HTTPS server.
#[derive(Debug, Clone)]
pub struct ServerTls(Infallible);

impl ServerTls {
    /// Always fails with [`TlsError::Absent`].
    pub fn load(_certificate: impl AsRef<Path>, _key: impl AsRef<Path>) -> Result<Self, TlsError> {
        Err(TlsError::Absent)
    }

    /// Never called.
    pub async fn follow_files(self) {
        match self.0 {}
    }

    /// Never called.
    #[must_use]
    pub const fn has_unusable_files(&self) -> bool {
        match self.0 {}
    }

    /// Never called.
    #[must_use]
    pub const fn validity(&self) -> Option<Validity> {
        match self.0 {}
    }

    /// Never called.
    pub async fn accept<S>(&self, _connection: S) -> io::Result<S> {
        match self.0 {}
    }
}

/// Always fails with [`TlsError::Absent`].
pub async fn connect(_authorities: &Path, _connection: TcpStream) -> io::Result<Stream> {
    Err(io::Error::other(TlsError::Absent))
}
