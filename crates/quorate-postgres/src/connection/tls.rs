//! TLS with the checks that libpq makes for each `sslmode`.
//!
//! Unlike libpq, this refuses P-521 keys, missing files, and a server certificate that is marked as a CA but isn't in
//! `sslrootcert`.

use std::path::Path;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::sslmode::{SslMode, TlsOptions};
use super::x509::{Version1, check_dates, constrains_names, has_common_name, is_authority};

pub(super) fn connector(options: &TlsOptions) -> Result<MakeRustlsConnect, String> {
    let provider = quorate_tls::provider();
    let verifier = Verifier::new(options, provider.signature_verification_algorithms)?;
    let identity = identity(options, &provider)?;
    let mut versions = Vec::new();
    for (minor, version) in [(3, &TLS13), (2, &TLS12)] {
        if options.minor_versions.contains(&minor) {
            versions.push(version);
        }
    }
    let builder = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&versions)
        .map_err(|_| "`ssl_min_protocol_version` and `ssl_max_protocol_version` must allow TLSv1.2 or TLSv1.3")?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match identity {
        Some(key) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))),
        None => builder.with_no_client_auth(),
    };
    // Servers demand it with `sslnegotiation=direct`.
    config.alpn_protocols = vec![b"postgresql".to_vec()];
    Ok(MakeRustlsConnect::new(config))
}

/// The client certificate with its key.
fn identity(
    options: &TlsOptions,
    provider: &CryptoProvider,
) -> Result<Option<CertifiedKey>, String> {
    let Some(cert) = &options.cert else { return Ok(None) };
    let file = options.key.as_ref().ok_or("`sslcert` needs `sslkey=FILE`")?;
    let key = PrivateKeyDer::from_pem_file(file)
        .map_err(|error| format!("`sslkey`: {}: {error}", file.display()))?;
    let chain = certificates("sslcert", cert)?;
    let identity = if chain.first().and_then(Version1::parse).is_some() {
        // rustls cannot compare such a certificate with its key, but the server will.
        provider.key_provider.load_private_key(key).map(|key| CertifiedKey::new(chain, key))
    } else {
        CertifiedKey::from_der(chain, key, provider)
    };
    identity.map(Some).map_err(|error| format!("`sslkey`: {error}"))
}

fn certificates(option: &str, file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    quorate_tls::authorities(file).map_err(|error| format!("`{option}`: {error}"))
}

#[derive(Debug)]
struct Verifier {
    /// `None` accepts any certificate, which only protects against eavesdropping.
    trusted: Option<Vec<CertificateDer<'static>>>,
    /// Whether those come from `sslrootcert`. Public CAs don't vouch for a common name.
    is_private: bool,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    fn new(options: &TlsOptions, algorithms: WebPkiSupportedAlgorithms) -> Result<Self, String> {
        let file = options.root.as_deref().filter(|root| *root != Path::new("system"));
        let trusted = match (file, options.mode) {
            (Some(file), _) => Some(certificates("sslrootcert", file)?),
            (None, SslMode::VerifyFull) => Some(rustls_native_certs::load_native_certs().certs),
            (None, SslMode::VerifyCa) => {
                return Err("`sslmode=verify-ca` needs `sslrootcert=FILE`".to_owned());
            }
            (None, _) => None,
        };
        let checks_name = options.mode == SslMode::VerifyFull;
        Ok(Self { trusted, is_private: file.is_some(), checks_name, algorithms })
    }

    fn verify_chain(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        trusted: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        // A self-signed server certificate may be its own `sslrootcert`.
        if trusted.iter().any(|root| **root == **certificate) {
            return check_dates(certificate, now);
        }
        // rustls would trust them all.
        let issuers = trusted.iter().filter(|it| is_authority(it) && check_dates(it, now).is_ok());
        if let Some(old) = Version1::parse(certificate) {
            check_dates(certificate, now)?;
            return old.verify_issuer(issuers, &self.algorithms);
        }
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(issuers.cloned());
        let parsed = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&parsed, &roots, intermediates, now, algorithms)
    }

    fn verify_name(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
    ) -> Result<(), Error> {
        // Name constraints are checked only against subject alternative names.
        let mut issuers = self.trusted.iter().flatten().chain(intermediates);
        let trusts_common_name = self.is_private && !issuers.any(constrains_names);
        if trusts_common_name && has_common_name(certificate, name) {
            return Ok(());
        }
        if Version1::parse(certificate).is_some() {
            return Err(CertificateError::NotValidForName.into());
        }
        verify_server_name(&ParsedCertificate::try_from(certificate)?, name)
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(trusted) = &self.trusted else { return Ok(ServerCertVerified::assertion()) };
        self.verify_chain(certificate, intermediates, trusted, now)?;
        if self.checks_name {
            self.verify_name(certificate, intermediates, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match Version1::parse(certificate) {
            Some(old) => old.verify_handshake(message, signed, &self.algorithms),
            None => verify_tls12_signature(message, certificate, signed, &self.algorithms),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match Version1::parse(certificate) {
            Some(old) => old.verify_handshake(message, signed, &self.algorithms),
            None => verify_tls13_signature(message, certificate, signed, &self.algorithms),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
