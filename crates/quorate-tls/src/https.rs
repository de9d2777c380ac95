//! TLS for the HTTP API. The server presents a certificate, and its clients don't.

use std::io;
use std::path::Path;
use std::sync::Arc;

use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use crate::error::TlsError;
use crate::pem::Pem;
use crate::provider;
use crate::reload::FromFiles;
use crate::validity::Validity;

/// The certificate of an HTTPS server.
#[derive(Debug, Clone)]
pub struct ServerTls(Arc<FromFiles<Arc<ServerConfig>>>);

impl ServerTls {
    /// Reads a certificate, with the intermediate ones up to its CA, and its private key.
    pub fn load(certificate: impl AsRef<Path>, key: impl AsRef<Path>) -> Result<Self, TlsError> {
        let files = [certificate.as_ref(), key.as_ref()];
        Ok(Self(Arc::new(FromFiles::load(&files, build)?)))
    }

    /// Reloads the files within seconds of a change, until the future is dropped.
    pub async fn follow_files(self) {
        self.0.follow().await;
    }

    /// The validity period of the certificate in use.
    #[must_use]
    pub fn validity(&self) -> Option<Validity> {
        self.0.validity_of(0)
    }

    /// Performs the handshake with a client.
    ///
    /// # Errors
    ///
    /// The connection failed, or the client does not use TLS.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future closes the connection.
    pub async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        connection: S,
    ) -> io::Result<TlsStream<S>> {
        TlsAcceptor::from(self.0.get()).accept(connection).await
    }
}

fn build(files: &[Pem]) -> Result<Arc<ServerConfig>, TlsError> {
    let [certificate, key] = files else { unreachable!("`load` passes two files") };
    let unusable = |why| TlsError::certificate(certificate.file(), &why);
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(unusable)?
        .with_no_client_auth()
        .with_single_cert(certificate.chain()?, key.key()?)
        .map_err(unusable)?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}
