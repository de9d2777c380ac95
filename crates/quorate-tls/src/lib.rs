//! TLS for the ports of a quorate node, with certificates that are reloaded when their files change.
//!
//! [`PeerTls`] provides mutual TLS between nodes: both sides present a certificate from the same certificate authority
//! (CA). [`ServerTls`] protects the HTTP API, and [`connect`] is for clients, which only know the CA. [`Stream`] is a
//! connection with or without TLS, so the code above it is the same in both cases.
//!
//! A service enables TLS in its `quorate` configuration, and doesn't need this crate. Depend on it directly only if you
//! build your own transport or tools.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-tls = { git = "REPOSITORY" }
//! tokio = { version = "1", features = ["macros", "net", "rt-multi-thread"] }
//! ```
//!
//! ```no_run
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let tls = quorate_tls::PeerTls::load("ca.pem", "node.pem", "node.key")?;
//!     tokio::spawn(tls.clone().follow_files());
//!     let listener = tokio::net::TcpListener::bind("127.0.0.1:7946").await?;
//!     let (connection, _) = listener.accept().await?;
//!     let stream = tls.accept(connection).await?;
//!     assert!(stream.is_peer(), "a client has no certificate");
//!     Ok(())
//! }
//! ```
//!
//! # Invariants
//!
//! - **C1** A connection counts as a peer connection only if both sides have presented a valid certificate from the CA.
//! - **C2** Changed files apply to the next connection. Files that cannot be used change nothing.
//!
//! # Out of scope
//!
//! Certificates don't contain node IDs, and their host names aren't verified between nodes, so anyone who holds a
//! certificate from the CA is trusted as a node. TLS doesn't cover UDP datagrams; the keyring in `quorate-tokio`
//! encrypts those.
//!
//! # Sources
//!
//! RFC 8446 (TLS 1.3). The cryptography comes from `rustls` and `ring`.

#[cfg(not(quorate_without_tls))]
mod certificate_dates;
mod error;
#[cfg(not(quorate_without_tls))]
mod error_hints;
#[cfg(not(quorate_without_tls))]
mod https;
#[cfg(not(quorate_without_tls))]
mod mutual_tls;
#[cfg(not(quorate_without_tls))]
mod pem;
#[cfg(not(quorate_without_tls))]
mod reload;
mod stream;
mod validity;
#[cfg(not(quorate_without_tls))]
mod verifier;
#[cfg(quorate_without_tls)]
mod without_tls;

pub use error::{TlsError, reason};
#[cfg(not(quorate_without_tls))]
pub use error_hints::fix;
#[cfg(not(quorate_without_tls))]
pub use https::ServerTls;
#[cfg(not(quorate_without_tls))]
pub use mutual_tls::{PeerTls, connect};
#[cfg(feature = "simulated")]
pub use stream::SimulatedStream;
pub use stream::Stream;
pub use validity::Validity;
#[cfg(quorate_without_tls)]
pub use without_tls::{PeerTls, ServerTls, connect};

/// Reads the CA certificates in a PEM file and returns them in DER format, for use with `rustls`.
///
/// # Errors
///
/// Returns [`TlsError`] if the file can't be read or holds no valid certificates.
#[cfg(not(quorate_without_tls))]
pub fn authorities(
    file: impl AsRef<std::path::Path>,
) -> Result<Vec<rustls::pki_types::CertificateDer<'static>>, TlsError> {
    pem::Pem::read(file.as_ref())?.chain()
}

/// Returns the crypto provider that all of quorate's connections use, for use with `rustls`.
#[cfg(not(quorate_without_tls))]
#[must_use]
#[expect(
    deprecated,
    reason = "ring has no key exchange against quantum computers, but needs only a C compiler"
)]
pub fn provider() -> std::sync::Arc<rustls::crypto::CryptoProvider> {
    std::sync::Arc::new(rustls::crypto::ring::default_provider())
}
