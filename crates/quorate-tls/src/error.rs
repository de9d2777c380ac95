//! Errors of certificates and handshakes.

use std::io;
use std::path::{Path, PathBuf};

/// Why certificates cannot be used. The text names the file and the fix.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TlsError {
    /// The file cannot be read.
    #[error("cannot read {}: {source}", shown(file))]
    File {
        /// The file.
        file: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The file is not in the format PEM, or contains something else.
    #[error("{} has no {wanted} in PEM format, which begins with `-----BEGIN`", file.display())]
    Content {
        /// The file.
        file: PathBuf,
        /// `certificate` or `private key`.
        wanted: &'static str,
    },
    /// The certificate and its key do not fit together, or the CA did not sign the certificate.
    #[error("{} cannot be used: {why}", file.display())]
    Certificate {
        /// The file of the certificate.
        file: PathBuf,
        /// The reason, and the fix.
        why: String,
    },
    /// The program was built with `--cfg quorate_without_tls`, as the demo is.
    #[error("this program was built without TLS: build it without `--cfg quorate_without_tls`")]
    Absent,
}

/// The name of `file`, unless it is really the content of one, which may be a private key.
fn shown(file: &Path) -> String {
    let name = file.display().to_string();
    if name.contains("-----BEGIN") {
        "a file whose name is PEM text (give the path instead)".to_owned()
    } else {
        name
    }
}

#[cfg(not(quorate_without_tls))]
impl TlsError {
    pub(crate) fn certificate(file: &Path, why: &(impl std::error::Error + 'static)) -> Self {
        let fix = crate::error_hints::fix(why).unwrap_or(
            "It needs the key of the same pair, and between nodes a signature from the configured \
             certificate authority for server and client use",
        );
        Self::Certificate { file: file.to_owned(), why: format!("{why}. {fix}") }
    }
}

/// The reason why TLS ended a connection, as a name for counters:
///
/// - `no_tls`: the other side does not use TLS.
/// - `bad_certificate`: its certificate has expired, or another CA signed it.
/// - `certificate_refused`: the other side refused our certificate.
/// - `bad_tls`: another error of the protocol.
///
/// `None` if the connection ended for another reason.
#[must_use]
#[cfg(not(quorate_without_tls))]
pub fn reason(error: &io::Error) -> Option<&'static str> {
    use rustls::Error;
    Some(match error.get_ref()?.downcast_ref::<Error>()? {
        Error::InvalidMessage(_) => "no_tls",
        Error::InvalidCertificate(_) => "bad_certificate",
        Error::AlertReceived(_) => "certificate_refused",
        _ => "bad_tls",
    })
}

/// Always `None`, because this build has no TLS.
#[must_use]
#[cfg(quorate_without_tls)]
pub const fn reason(_: &io::Error) -> Option<&'static str> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_in_the_place_of_a_path_is_not_shown() {
        let file = "-----BEGIN X-----\nsecret".into();
        let error = TlsError::File { file, source: io::ErrorKind::NotFound.into() };
        assert!(!error.to_string().contains("secret"), "{error}");
    }
}
