//! TLS for the HTTP API. The server presents a certificate, and its clients don't.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use rustls::pki_types::UnixTime;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use crate::certificate_dates;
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
        Ok(Self(Arc::new(FromFiles::load(&files, build)?.reloading_with(build_if_valid))))
    }

    /// Reloads the files within seconds of a change, until the future is dropped.
    pub async fn follow_files(self) {
        self.0.follow().await;
    }

    /// Whether the latest reload has failed, so that older files are still in use.
    #[must_use]
    pub fn has_unusable_files(&self) -> bool {
        self.0.has_unusable_files()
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

/// A certificate that clients would refuse must not replace the one in use.
fn build_if_valid(files: &[Pem]) -> Result<Arc<ServerConfig>, TlsError> {
    let certificate = &files[0];
    let now = Duration::from_secs(UnixTime::now().as_secs());
    let why = match certificate_dates::of_chain(&certificate.chain()?) {
        Some(validity) if now < validity.from => "it is not valid yet",
        Some(validity) if now > validity.until => "it has expired",
        _ => return build(files),
    };
    Err(TlsError::Certificate { file: certificate.file().to_owned(), why: why.to_owned() })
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

#[cfg(test)]
mod tests {
    use quorate_tests::Authority;

    use super::*;

    #[test]
    fn only_a_certificate_that_is_valid_now_replaces_the_old_one() {
        let directory = tempfile::tempdir().unwrap();
        let authority = Authority::create();
        let files = authority.issue(directory.path());
        let tls = ServerTls::load(&files.cert, &files.key).unwrap();
        let at = Duration::from_secs;
        for (from, until, error) in [
            (1_000_000_000, 1_100_000_000, Some("it has expired")),
            (4_000_000_000, 4_100_000_000, Some("it is not valid yet")),
            (1_000_000_000, 4_100_000_000, None),
        ] {
            authority.issue_for(directory.path(), at(from), at(until));
            match (tls.0.reload(), error) {
                (Err(error), Some(why)) => assert!(error.to_string().contains(why), "{error}"),
                (Ok(true), None) => {}
                other => panic!("{other:?}"),
            }
        }
    }
}
