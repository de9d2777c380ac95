//! TLS with the checks that libpq makes for each `sslmode`.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::connection::sslmode::{SslMode, TlsOptions};

pub(super) fn connector(options: &TlsOptions) -> Result<MakeRustlsConnect, String> {
    let mode = options.mode;
    // Without TLS, the files need not exist.
    let used = |file: &Option<PathBuf>| if mode == SslMode::Disable { None } else { file.clone() };
    let certificates = |option: &str, file: &Path| {
        quorate_tls::authorities(file).map_err(|error| format!("`{option}`: {error}"))
    };
    let root_file = used(&options.root).filter(|root| root != Path::new("system"));
    let trusted = match (root_file, mode) {
        (Some(file), _) => Some(certificates("sslrootcert", &file)?),
        (None, SslMode::VerifyFull) => Some(rustls_native_certs::load_native_certs().certs),
        (None, SslMode::VerifyCa) => {
            return Err("`sslmode=verify-ca` needs `sslrootcert=FILE`".to_owned());
        }
        (None, _) => None,
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted.iter().flatten().cloned());
    let provider = quorate_tls::provider();
    let algorithms = provider.signature_verification_algorithms;
    let verifier =
        Verifier { trusted, roots, checks_name: mode == SslMode::VerifyFull, algorithms };
    let builder =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match (used(&options.cert), used(&options.key)) {
        (None, _) => builder.with_no_client_auth(),
        (Some(_), None) => return Err("`sslcert` needs `sslkey=FILE`".to_owned()),
        (Some(cert), Some(file)) => {
            let key = PrivateKeyDer::from_pem_file(&file)
                .map_err(|error| format!("`sslkey`: {}: {error}", file.display()))?;
            builder
                .with_client_auth_cert(certificates("sslcert", &cert)?, key)
                .map_err(|error| format!("`sslkey`: {error}"))?
        }
    };
    // Servers demand it with `sslnegotiation=direct`.
    config.alpn_protocols = vec![b"postgresql".to_vec()];
    Ok(MakeRustlsConnect::new(config))
}

#[derive(Debug)]
struct Verifier {
    /// `None` accepts any certificate, which only protects against eavesdropping.
    trusted: Option<Vec<CertificateDer<'static>>>,
    roots: RootCertStore,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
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
        let parsed = ParsedCertificate::try_from(certificate)?;
        // A self-signed server certificate may be its own `sslrootcert`.
        if !trusted.iter().any(|root| **root == **certificate) {
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &self.roots,
                intermediates,
                now,
                self.algorithms.all,
            )?;
        }
        if self.checks_name {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
