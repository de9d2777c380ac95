//! The rules for certificates in which libpq differs from rustls.
//!
//! It accepts what the PostgreSQL manual creates: X.509 version 1, and a host that is only the common name. It also checks
//! the dates and the role of a trusted certificate.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{
    CertificateDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::{CertificateError, DigitallySignedStruct, Error};
use webpki::RawPublicKeyEntity;
use x509_cert::der::oid::db::rfc4519::COMMON_NAME;
use x509_cert::der::oid::db::rfc5280::ID_CE_NAME_CONSTRAINTS;
use x509_cert::der::{Decode as _, Encode as _};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{BasicConstraints, SubjectAltName};
use x509_cert::{Certificate, Version};

/// A certificate of version 1, which has no extensions.
pub(super) struct Version1(Certificate);

impl Version1 {
    /// `None` for any other certificate.
    pub(super) fn parse(certificate: &CertificateDer<'_>) -> Option<Self> {
        let certificate = Certificate::from_der(certificate).ok()?;
        (certificate.tbs_certificate.version == Version::V1).then_some(Self(certificate))
    }

    /// Checks that one of `issuers` has signed the certificate directly. Longer chains and name constraints are refused,
    /// because their rules are best left to rustls.
    pub(super) fn verify_issuer<'a>(
        &self,
        issuers: impl Iterator<Item = &'a CertificateDer<'a>>,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> Result<(), Error> {
        let mut issuers = issuers.filter_map(|issuer| Certificate::from_der(issuer).ok());
        if issuers.any(|issuer| self.is_signed_by(&issuer, algorithms)) {
            return Ok(());
        }
        Err(Error::General(UNKNOWN_ISSUER.to_owned()))
    }

    fn is_signed_by(&self, issuer: &Certificate, algorithms: &WebPkiSupportedAlgorithms) -> bool {
        let Ok(signed) = self.0.tbs_certificate.to_der() else { return false };
        issuer.tbs_certificate.subject == self.0.tbs_certificate.issuer
            && !has_name_constraints(issuer)
            && has_signed(issuer, &signed, self.0.signature.raw_bytes(), algorithms.all)
    }

    /// Checks that the server has the certificate's key.
    pub(super) fn verify_handshake(
        &self,
        message: &[u8],
        signed: &DigitallySignedStruct,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> Result<HandshakeSignatureValid, Error> {
        let mut schemes = algorithms.mapping.iter();
        let is_valid = schemes.any(|(scheme, candidates)| {
            *scheme == signed.scheme && has_signed(&self.0, message, signed.signature(), candidates)
        });
        if is_valid {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }
}

fn has_signed(
    signer: &Certificate,
    message: &[u8],
    signature: &[u8],
    algorithms: &[&dyn SignatureVerificationAlgorithm],
) -> bool {
    let Ok(key) = signer.tbs_certificate.subject_public_key_info.to_der() else { return false };
    let key = SubjectPublicKeyInfoDer::from(key);
    let Ok(key) = RawPublicKeyEntity::try_from(&key) else { return false };
    algorithms.iter().any(|algorithm| key.verify_signature(*algorithm, message, signature).is_ok())
}

/// A certificate that only rustls can parse is left to it.
pub(super) fn check_dates(certificate: &CertificateDer<'_>, now: UnixTime) -> Result<(), Error> {
    let Ok(certificate) = Certificate::from_der(certificate) else { return Ok(()) };
    let validity = certificate.tbs_certificate.validity;
    if now.as_secs() < validity.not_before.to_unix_duration().as_secs() {
        return Err(CertificateError::NotValidYet.into());
    }
    if now.as_secs() > validity.not_after.to_unix_duration().as_secs() {
        return Err(CertificateError::Expired.into());
    }
    Ok(())
}

/// `false` if the certificate says that it is no CA. Old ones say nothing.
pub(super) fn is_authority(certificate: &CertificateDer<'_>) -> bool {
    let Ok(certificate) = Certificate::from_der(certificate) else { return true };
    let constraints = certificate.tbs_certificate.get::<BasicConstraints>();
    constraints.is_ok_and(|found| found.is_none_or(|(_, constraints)| constraints.ca))
}

/// Whether `host` is the common name of `certificate`, and it has no subject alternative name of that kind. `*.` stands
/// for one label.
pub(super) fn has_common_name(certificate: &CertificateDer<'_>, host: &ServerName<'_>) -> bool {
    let Ok(certificate) = Certificate::from_der(certificate) else { return false };
    let Ok(alternatives) = certificate.tbs_certificate.get::<SubjectAltName>() else {
        return false;
    };
    let is_same_kind = |name: &GeneralName| match host {
        ServerName::IpAddress(_) => matches!(name, GeneralName::IpAddress(_)),
        _ => matches!(name, GeneralName::DnsName(_)),
    };
    if alternatives.is_some_and(|(_, names)| names.0.iter().any(is_same_kind)) {
        return false;
    }
    let mut attributes = certificate.tbs_certificate.subject.0.iter().flat_map(|set| set.0.iter());
    let Some(common_name) = attributes.find(|attribute| attribute.oid == COMMON_NAME) else {
        return false;
    };
    let host = host.to_str();
    match common_name.value.value().strip_prefix(b"*.") {
        Some(domain) => host
            .split_once('.')
            .is_some_and(|(_, rest)| rest.as_bytes().eq_ignore_ascii_case(domain)),
        None => host.as_bytes().eq_ignore_ascii_case(common_name.value.value()),
    }
}

/// Whether `certificate` is that of a CA that may sign only certain names.
pub(super) fn constrains_names(certificate: &CertificateDer<'_>) -> bool {
    Certificate::from_der(certificate)
        .map_or(true, |certificate| has_name_constraints(&certificate))
}

fn has_name_constraints(certificate: &Certificate) -> bool {
    let mut extensions = certificate.tbs_certificate.extensions.iter().flatten();
    extensions.any(|extension| extension.extn_id == ID_CE_NAME_CONSTRAINTS)
}

const UNKNOWN_ISSUER: &str = "invalid peer certificate: it has X.509 version 1, so `sslrootcert` must contain the current CA \
                              that has signed it, even if that is an intermediate one";
