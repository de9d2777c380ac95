//! TLS for the cluster port: mutual TLS between nodes, and server authentication for clients.

use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::pki_types::ServerName;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::error::TlsError;
use crate::pem::Pem;
use crate::provider;
use crate::reload::FromFiles;
use crate::stream::Stream;
use crate::validity::Validity;
use crate::verifier::SignedBy;

/// The certificate of a node, for connections in both directions.
#[derive(Debug, Clone)]
pub struct PeerTls(Arc<FromFiles<Configs>>);

/// The settings for accepted and for dialled connections.
#[derive(Clone)]
struct Configs {
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

impl PeerTls {
    /// Reads the CA certificates of the cluster, and the certificate and the private key of this node.
    /// The CAs must accept the certificate.
    pub fn load(
        authorities: impl AsRef<Path>,
        certificate: impl AsRef<Path>,
        key: impl AsRef<Path>,
    ) -> Result<Self, TlsError> {
        let files = [authorities.as_ref(), certificate.as_ref(), key.as_ref()];
        Ok(Self(Arc::new(FromFiles::load(&files, build)?)))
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
        self.0.validity_of(1)
    }

    /// Performs the handshake of an accepted connection. The other side may be a client without a
    /// certificate: see [`Stream::is_peer`].
    ///
    /// # Errors
    ///
    /// The connection failed; [`reason`](crate::reason) tells whether TLS is the cause.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future closes the connection.
    pub async fn accept(&self, connection: TcpStream) -> io::Result<Stream> {
        let accepted = TlsAcceptor::from(self.0.get().server).accept(connection).await?;
        Ok(Stream::Tls(Box::new(accepted.into())))
    }

    /// Performs the handshake of a dialled connection.
    ///
    /// # Errors
    ///
    /// Fails like [`accept`](Self::accept). If the other side refuses our certificate, the first read fails.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future closes the connection.
    pub async fn connect(&self, connection: TcpStream) -> io::Result<Stream> {
        dial(self.0.get().client, connection).await
    }
}

/// Performs the handshake of a client, which knows the CAs of the cluster and has no
/// certificate. Reads the file each time.
///
/// # Errors
///
/// The file cannot be used, or the connection failed.
///
/// # Cancel safety
///
/// Dropping the future closes the connection.
pub async fn connect(authorities: &Path, connection: TcpStream) -> io::Result<Stream> {
    let file = authorities.to_owned();
    let build = move || client(Pem::read(&file)?.authorities()?, None);
    let config = tokio::task::spawn_blocking(build).await.map_err(io::Error::other)?;
    dial(config.map_err(io::Error::other)?, connection).await
}

async fn dial(config: Arc<ClientConfig>, connection: TcpStream) -> io::Result<Stream> {
    let connected = TlsConnector::from(config).connect(no_name(), connection).await?;
    Ok(Stream::Tls(Box::new(connected.into())))
}

/// rustls requires a server name, which [`SignedBy`] ignores. An IP address is not sent to the other side.
fn no_name() -> ServerName<'static> {
    Ipv4Addr::UNSPECIFIED.into()
}

fn build(files: &[Pem]) -> Result<Configs, TlsError> {
    let [authorities, certificate, key] = files else { unreachable!("`load` passes three files") };
    let authorities = authorities.authorities()?;
    let server = server(Arc::clone(&authorities), certificate, key)?;
    let client = client(authorities, Some((certificate, key)))?;
    // Each node has the same settings, so a certificate that fails here fails everywhere.
    check(&server, &client).map_err(|why| TlsError::certificate(certificate.file(), &why))?;
    Ok(Configs { server, client })
}

fn server(
    authorities: Arc<RootCertStore>,
    certificate: &Pem,
    key: &Pem,
) -> Result<Arc<ServerConfig>, TlsError> {
    let unusable = |why| TlsError::certificate(certificate.file(), &why);
    let provider = provider();
    let verifier = WebPkiClientVerifier::builder_with_provider(authorities, Arc::clone(&provider))
        .allow_unauthenticated()
        .build()
        .map_err(|why| TlsError::certificate(certificate.file(), &why))?;
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])
        .map_err(unusable)?
        .with_client_cert_verifier(verifier)
        .with_single_cert(certificate.chain()?, key.key()?)
        .map_err(unusable)?;
    // A resumed session would be accepted even after its certificate has expired.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

fn client(
    authorities: Arc<RootCertStore>,
    identity: Option<(&Pem, &Pem)>,
) -> Result<Arc<ClientConfig>, TlsError> {
    let provider = provider();
    let verifier = SignedBy::new(authorities, &provider);
    let file = identity.map_or_else(|| Path::new(""), |(certificate, _)| certificate.file());
    let unusable = |why| TlsError::certificate(file, &why);
    let config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])
        .map_err(unusable)?
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    let mut config = match identity {
        Some((certificate, key)) => {
            config.with_client_auth_cert(certificate.chain()?, key.key()?).map_err(unusable)?
        }
        None => config.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}

/// Performs a handshake of the node with itself, in memory.
fn check(server: &Arc<ServerConfig>, client: &Arc<ClientConfig>) -> io::Result<()> {
    let mut server = ServerConnection::new(Arc::clone(server)).map_err(io::Error::other)?;
    let mut client =
        ClientConnection::new(Arc::clone(client), no_name()).map_err(io::Error::other)?;
    while server.is_handshaking() || client.is_handshaking() {
        let mut sent = Vec::new();
        client.write_tls(&mut sent)?;
        let mut sent = &sent[..];
        while !sent.is_empty() {
            server.read_tls(&mut sent)?;
            server.process_new_packets().map_err(io::Error::other)?;
        }
        let mut answer = Vec::new();
        server.write_tls(&mut answer)?;
        let mut answer = &answer[..];
        while !answer.is_empty() {
            client.read_tls(&mut answer)?;
            client.process_new_packets().map_err(io::Error::other)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_tests::Authority;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;
    use crate::error::reason;

    fn node(authority: &Authority, directory: &Path) -> PeerTls {
        let files = authority.issue(directory);
        PeerTls::load(files.ca, files.cert, files.key).unwrap()
    }

    /// Both ends of a new connection.
    async fn pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let dialled = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (listener.accept().await.unwrap().0, dialled)
    }

    #[tokio::test]
    async fn c1_only_a_certificate_of_the_authority_makes_a_peer() {
        let ours = tempfile::tempdir().unwrap();
        let theirs = tempfile::tempdir().unwrap();
        let authority = Authority::create();
        let a = node(&authority, ours.path());
        let b = node(&authority, ours.path());
        let stranger = node(&Authority::create(), theirs.path());

        let (accepted, dialled) = pair().await;
        let (accepted, dialled) = tokio::join!(a.accept(accepted), b.connect(dialled));
        let mut accepted = accepted.unwrap();
        let mut dialled = dialled.unwrap();
        assert!(accepted.is_peer() && dialled.is_peer());
        dialled.write_all(b"hello").await.unwrap();
        dialled.flush().await.unwrap();
        let mut read = [0; 5];
        accepted.read_exact(&mut read).await.unwrap();
        assert_eq!(&read, b"hello");

        let (accepted, dialled) = pair().await;
        let ca = ours.path().join("ca.pem");
        let (accepted, client) = tokio::join!(a.accept(accepted), connect(&ca, dialled));
        assert!(!accepted.unwrap().is_peer(), "it has no certificate");
        assert!(client.is_ok());

        let (accepted, dialled) = pair().await;
        let (accepted, dialled) = tokio::join!(a.accept(accepted), stranger.connect(dialled));
        assert_eq!(reason(&dialled.unwrap_err()), Some("bad_certificate"));
        assert_eq!(reason(&accepted.unwrap_err()), Some("certificate_refused"));

        let (accepted, mut dialled) = pair().await;
        dialled.write_all(b"plain text, longer than the header of a record").await.unwrap();
        assert_eq!(reason(&a.accept(accepted).await.unwrap_err()), Some("no_tls"));
    }

    #[test]
    fn a_certificate_that_other_nodes_would_refuse_is_an_error_at_the_start() {
        let ours = tempfile::tempdir().unwrap();
        let theirs = tempfile::tempdir().unwrap();
        let own = Authority::create();
        let other = Authority::create();
        let own = own.issue(ours.path());
        let other = other.issue(theirs.path());
        let refused = |ca, cert, key| PeerTls::load(ca, cert, key).unwrap_err().to_string();
        let error = refused(&other.ca, &own.cert, &own.key);
        assert!(error.contains("node.pem") && error.contains("the CA that signed it"), "{error}");
        assert!(refused(&own.ca, &own.cert, &other.key).contains("node.pem"));
        assert!(refused(&own.ca, &own.key, &own.key).contains("no certificate"));
    }
}
