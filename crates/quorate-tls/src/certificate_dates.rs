//! Reads the validity period of a certificate.

use rustls::pki_types::CertificateDer;
use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::Decode as _;

use crate::validity::Validity;

/// The period in which all certificates of a chain are valid. `None` if one of them cannot be read.
pub(crate) fn of_chain(chain: &[CertificateDer<'_>]) -> Option<Validity> {
    let each = chain.iter().map(of).collect::<Option<Vec<_>>>()?;
    let from = each.iter().map(|validity| validity.from).max()?;
    let until = each.iter().map(|validity| validity.until).min()?;
    Some(Validity { from, until })
}

fn of(certificate: &CertificateDer<'_>) -> Option<Validity> {
    // rustls also serves certificates that the default profile refuses, such as those with a long serial number.
    let dates = CertificateInner::<Raw>::from_der(certificate).ok()?.tbs_certificate.validity;
    Some(Validity {
        from: dates.not_before.to_unix_duration(),
        until: dates.not_after.to_unix_duration(),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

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

    #[test]
    fn a_certificate_with_a_long_serial_number_has_dates() {
        let directory = tempfile::tempdir().unwrap();
        let files = Authority::create()
            .issue_with(directory.path(), |it| it.serial_number = Some(vec![1; 32].into()));
        assert!(ServerTls::load(&files.cert, &files.key).unwrap().validity().is_some());
    }
}
