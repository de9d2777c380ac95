//! [`EtcdTls`]: TLS with client certificates. Unlike tonic's own, it reads the files again for each connection.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::task::{Context, Poll};

use hyper_util::rt::TokioIo;
use quorate_core::BoxFuture;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::codegen::Service;
use tonic::transport::Uri;

/// The PEM files for [`EtcdLocks::connect_tls`](crate::EtcdLocks::connect_tls). Each new connection reads them again, so
/// you can rotate them while the process runs.
#[derive(Debug, Clone)]
pub struct EtcdTls {
    ca: PathBuf,
    certificate_and_key: Option<(PathBuf, PathBuf)>,
}

impl EtcdTls {
    /// Trusts the certificate authorities in the file `ca`, like `etcdctl --cacert`.
    pub fn new(ca: impl Into<PathBuf>) -> Self {
        Self { ca: ca.into(), certificate_and_key: None }
    }

    /// Presents a client certificate, like `etcdctl --cert --key`. If etcd has authentication enabled, its common name
    /// is the user.
    #[must_use]
    pub fn with_client_certificate(
        mut self,
        certificate: impl Into<PathBuf>,
        key: impl Into<PathBuf>,
    ) -> Self {
        self.certificate_and_key = Some((certificate.into(), key.into()));
        self
    }

    pub(crate) fn load(&self) -> Result<ClientConfig, String> {
        let certificates = |file| quorate_tls::authorities(file).map_err(|error| error.to_string());
        let mut roots = RootCertStore::empty();
        for ca in certificates(&self.ca)? {
            roots.add(ca).map_err(|error| format!("{}: {error}", self.ca.display()))?;
        }
        let builder = ClientConfig::builder_with_provider(quorate_tls::provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_root_certificates(roots);
        let mut config = match &self.certificate_and_key {
            None => builder.with_no_client_auth(),
            Some((certificate, key)) => {
                let key = PrivateKeyDer::from_pem_file(key).map_err(|error| {
                    format!("cannot read a private key from {}: {error}", key.display())
                })?;
                builder.with_client_auth_cert(certificates(certificate)?, key).map_err(|error| {
                    let fix = quorate_tls::fix(&error).unwrap_or("Use another certificate");
                    format!("{}: {error}. {fix}", certificate.display())
                })?
            }
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(config)
    }
}

/// Opens the connections of a tonic channel.
pub(crate) struct Connector(pub(crate) EtcdTls);

impl Service<Uri> for Connector {
    type Response = TokioIo<TlsStream<TcpStream>>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, server: Uri) -> Self::Future {
        let files = self.0.clone();
        Box::pin(async move {
            let config = tokio::task::spawn_blocking(move || files.load()).await?;
            let connector = TlsConnector::from(Arc::new(config.map_err(io::Error::other)?));
            let host = server.host().unwrap_or_default().trim_matches(['[', ']']);
            let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
            let stream = TcpStream::connect((host, server.port_u16().unwrap_or(443))).await?;
            stream.set_nodelay(true)?;
            Ok(TokioIo::new(connector.connect(name, stream).await?))
        })
    }
}
