//! [`Authority`]: the cluster's certificate authority (CA).

use std::fmt::Display;
use std::time::{Duration, UNIX_EPOCH};

use quorate_core::since_1970;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
};
use rustls::RootCertStore;
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;

use super::names::{Host, Name};
use super::record::Machine;
use super::tokens::random;
use crate::exit::CommandError;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Apple's systems refuse a server's certificate that lasts for more than 825 days, even from a private CA.
const NODE_DAYS: u32 = 2 * 366;

const CA_DAYS: u32 = 20 * 366;

pub(super) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    certificate: String,
}

impl Authority {
    pub(super) fn create(cluster: &Name) -> Result<Self, CommandError> {
        let key = generate_key()?;
        let parameters = ca_parameters(cluster)?;
        let certificate = parameters.self_signed(&key).map_err(failed)?.pem();
        Ok(Self { issuer: Issuer::new(parameters, key), certificate })
    }

    /// From the PEM files of [`create`](Self::create).
    pub(super) fn load(cluster: &Name, certificate: &str, key: &str) -> Result<Self, CommandError> {
        let issuer = Issuer::new(ca_parameters(cluster)?, parse_key("ca.key", key)?);
        Ok(Self { issuer, certificate: certificate.to_owned() })
    }

    pub(super) fn key_pem(&self) -> String {
        self.issuer.key().serialize_pem()
    }

    pub(super) fn certificate_pem(&self) -> &str {
        &self.certificate
    }

    /// A certificate for both ports of a machine, with its private `key`.
    pub(super) fn issue(&self, machine: &Machine, key: &str) -> Result<String, CommandError> {
        let key = parse_key(&format!("{}/node.key", machine.name), key)?;
        let mut parameters = parameters(&[machine.address.to_string()], NODE_DAYS)?;
        parameters.distinguished_name.push(DnType::CommonName, machine.name.to_string());
        parameters.is_ca = IsCa::ExplicitNoCa;
        parameters.use_authority_key_identifier_extension = true;
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let certificate = parameters.signed_by(&key, &self.issuer).map_err(failed)?;
        if !self.verifies(certificate.der()) {
            let text = "ca.key and ca.pem are not the pair that this cluster was set up with: put that back";
            return Err(CommandError::Refused(text.to_owned()));
        }
        Ok(certificate.pem())
    }

    fn verifies(&self, certificate: &CertificateDer<'_>) -> bool {
        let mut roots = RootCertStore::empty();
        let trusted = CertificateDer::pem_slice_iter(self.certificate.as_bytes());
        roots.add_parsable_certificates(trusted.map_while(Result::ok));
        let algorithms = quorate_tls::provider().signature_verification_algorithms.all;
        let verified = ParsedCertificate::try_from(certificate).and_then(|it| {
            verify_server_cert_signed_by_trust_anchor(&it, &roots, &[], UnixTime::now(), algorithms)
        });
        verified.is_ok()
    }
}

/// Whether the PEM `certificate` is one for `host`.
pub(super) fn is_for(certificate: &str, host: &Host) -> bool {
    let Ok(der) = CertificateDer::from_pem_slice(certificate.as_bytes()) else { return false };
    let Ok(name) = ServerName::try_from(host.to_string()) else { return false };
    ParsedCertificate::try_from(&der).and_then(|it| verify_server_name(&it, &name)).is_ok()
}

/// A private key in PEM format.
pub(super) fn new_key() -> Result<String, CommandError> {
    Ok(generate_key()?.serialize_pem())
}

/// A TLS 1.2 client must support the curve of the server's key, and some have no other than this one.
fn generate_key() -> Result<KeyPair, CommandError> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(failed)
}

/// The parser's error is left out, because it may quote the key.
fn parse_key(file: &str, text: &str) -> Result<KeyPair, CommandError> {
    KeyPair::from_pem(text)
        .map_err(|_| CommandError::Refused(format!("{file} is damaged: put the original back")))
}

fn ca_parameters(cluster: &Name) -> Result<CertificateParams, CommandError> {
    let mut parameters = parameters(&[], CA_DAYS)?;
    parameters.distinguished_name.push(DnType::OrganizationName, "quorate CA");
    parameters.distinguished_name.push(DnType::CommonName, cluster.to_string());
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(parameters)
}

fn parameters(hosts: &[String], days: u32) -> Result<CertificateParams, CommandError> {
    let mut parameters = CertificateParams::new(hosts).map_err(failed)?;
    parameters.distinguished_name = DistinguishedName::new();
    // The default follows from the key, which a renewal keeps, and browsers refuse a reused serial number.
    parameters.serial_number = Some(random::<16>()?.to_vec().into());
    let now = UNIX_EPOCH + since_1970();
    // The machine's clock may be behind.
    parameters.not_before = (now - DAY).into();
    parameters.not_after = (now + days * DAY).into();
    Ok(parameters)
}

fn failed(error: impl Display) -> CommandError {
    CommandError::Failed(format!("cannot make a certificate: {error}"))
}
