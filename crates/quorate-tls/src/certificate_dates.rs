//! Reads the validity period of a certificate.

use std::time::Duration;

use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error, RootCertStore};

use crate::provider;
use crate::validity::Validity;

/// The period in which all certificates of a chain are valid. `None` if one of them cannot be read.
pub(crate) fn of_chain(chain: &[CertificateDer<'_>]) -> Option<Validity> {
    let each = chain.iter().map(of).collect::<Option<Vec<_>>>()?;
    let from = each.iter().map(|validity| validity.from).max()?;
    let until = each.iter().map(|validity| validity.until).min()?;
    Some(Validity { from, until })
}

/// Verifies the certificate at times outside its validity period, because the errors then contain its dates.
/// Verification checks the time first, so no CA is needed.
fn of(certificate: &CertificateDer<'_>) -> Option<Validity> {
    let certificate = ParsedCertificate::try_from(certificate).ok()?;
    let algorithms = provider().signature_verification_algorithms.all;
    let limit_at = |seconds| {
        let roots = RootCertStore::empty();
        let time = Duration::from_secs(seconds);
        let time = UnixTime::since_unix_epoch(time);
        match verify_server_cert_signed_by_trust_anchor(&certificate, &roots, &[], time, algorithms)
        {
            Err(Error::InvalidCertificate(
                CertificateError::ExpiredContext { not_after: limit, .. }
                | CertificateError::NotValidYetContext { not_before: limit, .. },
            )) => Some(Duration::from_secs(limit.as_secs())),
            _ => None,
        }
    };
    Some(Validity { from: limit_at(0)?, until: limit_at(u64::MAX)? })
}

#[cfg(test)]
mod tests {
    use quorate_tests::Authority;

    use crate::https::ServerTls;
    use crate::mutual_tls::PeerTls;

    use super::*;

    #[test]
    fn the_limits_of_a_certificate_are_those_that_its_authority_wrote() {
        let directory = tempfile::tempdir().unwrap();
        let at = Duration::from_secs;
        let from = at(1_700_000_000);
        let until = at(4_000_000_000);
        let files = Authority::create().issue_for(directory.path(), from, until);
        let expected = Some(Validity { from, until });
        assert_eq!(ServerTls::load(&files.cert, &files.key).unwrap().validity(), expected);
        let peer = PeerTls::load(&files.ca, &files.cert, &files.key).unwrap();
        assert_eq!(peer.validity(), expected);
    }
}
