//! Certificates for tests.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, KeyUsagePurpose,
};

/// A certificate authority.
#[derive(Debug)]
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

/// The files of a node in PEM format.
#[derive(Debug, Clone)]
pub struct Certificates {
    /// The CA certificate.
    pub ca: PathBuf,
    /// A certificate for `localhost` and `127.0.0.1`.
    pub cert: PathBuf,
    /// Its private key.
    pub key: PathBuf,
}

impl Authority {
    /// A new CA.
    ///
    /// # Panics
    ///
    /// If the system has no randomness.
    #[must_use]
    pub fn create() -> Self {
        let mut parameters = CertificateParams::default();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters.distinguished_name.push(DnType::CommonName, "authority");
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let key = KeyPair::generate().expect("a key");
        Self(CertifiedIssuer::self_signed(parameters, key).expect("a certificate"))
    }

    /// The CA certificate in PEM format.
    #[must_use]
    pub fn pem(&self) -> String {
        self.0.pem()
    }

    /// Writes a new certificate to `directory`, and replaces an earlier one.
    ///
    /// # Panics
    ///
    /// If the files cannot be written.
    pub fn issue(&self, directory: &Path) -> Certificates {
        self.issue_with(directory, |_| {})
    }

    /// As [`issue`](Self::issue), for the time between these two, counted from 1970.
    ///
    /// # Panics
    ///
    /// As [`issue`](Self::issue).
    pub fn issue_for(&self, directory: &Path, from: Duration, until: Duration) -> Certificates {
        self.issue_with(directory, |certificate| {
            certificate.not_before = (UNIX_EPOCH + from).into();
            certificate.not_after = (UNIX_EPOCH + until).into();
        })
    }

    /// As [`issue`](Self::issue), with another content.
    ///
    /// # Panics
    ///
    /// As [`issue`](Self::issue).
    pub fn issue_with(
        &self,
        directory: &Path,
        change: impl FnOnce(&mut CertificateParams),
    ) -> Certificates {
        let names = ["localhost".to_owned(), "127.0.0.1".to_owned()];
        let mut parameters = CertificateParams::new(names).expect("valid names");
        change(&mut parameters);
        let key = KeyPair::generate().expect("a key");
        let certificate = parameters.signed_by(&key, &self.0).expect("a certificate");
        let write = |name: &str, text: String| {
            let file = directory.join(name);
            fs::write(&file, text).expect("the directory is writable");
            file
        };
        Certificates {
            ca: write("ca.pem", self.pem()),
            cert: write("node.pem", certificate.pem()),
            key: write("node.key", key.serialize_pem()),
        }
    }
}
