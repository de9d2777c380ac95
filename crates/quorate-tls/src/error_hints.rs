//! Explains how to fix a certificate or key that cannot be used.

use std::error::Error;
use std::io;

use rustls::CertificateError as Refused;
use rustls::OtherError;

use crate::pem::DER;

/// Returns how to fix a TLS error, if `error` is one or was caused by one. Certificates made by following common guides
/// are often rejected for reasons that the error messages don't explain.
#[must_use]
pub fn fix(error: &(dyn Error + 'static)) -> Option<&'static str> {
    let mut next = Some(error);
    while let Some(error) = next {
        if let Some(error) = error.downcast_ref() {
            return of(error);
        }
        // The source of an `io::Error` is that of the error inside, not this error itself.
        let inside = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        next = match inside {
            Some(inside) => Some(inside),
            None => error.source(),
        };
    }
    None
}

fn of(error: &rustls::Error) -> Option<&'static str> {
    match error {
        rustls::Error::InvalidCertificate(why) => of_certificate(why),
        rustls::Error::InconsistentKeys(_) => Some(
            "The private key belongs to another certificate. The file must begin with the certificate of \
             this key; its CA certificates follow",
        ),
        rustls::Error::InvalidMessage(_) => Some("The other side does not speak TLS"),
        _ => None,
    }
}

fn of_certificate(why: &Refused) -> Option<&'static str> {
    Some(match why {
        Refused::Expired | Refused::ExpiredContext { .. } => "Renew the certificate",
        Refused::NotValidYet | Refused::NotValidYetContext { .. } => {
            "Correct the clock of this machine, or wait"
        }
        // A new CA with the name of the old one causes a bad signature.
        Refused::UnknownIssuer | Refused::BadSignature => {
            "Pass the certificate of the CA that signed it, and append any intermediate certificates to \
             the node's certificate"
        }
        Refused::NotValidForName | Refused::NotValidForNameContext { .. } => {
            "Use a host name that the certificate contains, or make one with \
             `subjectAltName=DNS:HOST,IP:ADDRESS`"
        }
        Refused::InvalidPurpose | Refused::InvalidPurposeContext { .. } => {
            "Its extension extendedKeyUsage needs serverAuth, and between nodes also clientAuth"
        }
        Refused::Other(OtherError(why)) => match why.downcast_ref()? {
            webpki::Error::CaUsedAsEndEntity => {
                "This is a CA certificate, which `openssl req -x509` creates by default. Add `-addext \
                 basicConstraints=critical,CA:FALSE`, or have the CA sign another one"
            }
            webpki::Error::UnsupportedCertVersion => {
                "The certificate has version 1, as `openssl x509 -req` makes it without extensions. Add \
                 `-extfile FILE`, where FILE has the line `subjectAltName=DNS:HOST`"
            }
            _ => return None,
        },
        _ => return None,
    })
}

/// Finds the fix for a file without the `wanted` part, which is `certificate` or `private key`, if the reason is
/// known.
pub(crate) fn of_content(bytes: &[u8], wanted: &str) -> Option<&'static str> {
    let has = |wanted: &str| bytes.windows(wanted.len()).any(|part| part == wanted.as_bytes());
    let has_certificate = has("BEGIN CERTIFICATE");
    let has_key = has("PRIVATE KEY-----");
    Some(if bytes.starts_with(&DER) && is_pkcs12(bytes) {
        "it is in PKCS#12 format. Convert it with `openssl pkcs12 -nodes -in FILE -out NEW`, and name the \
         new file for the certificate and for the private key"
    } else if bytes.starts_with(&DER) {
        "it is in DER format. Convert it with `openssl x509 -inform der -in FILE -out NEW`, or a key with \
         `openssl pkey`"
    } else if wanted == "certificate" && has_key && !has_certificate {
        "it has a private key and no certificate: exchange the two files if they are swapped"
    } else if has("ENCRYPTED") {
        "the private key has a password, which cannot be entered at startup. Remove it with `openssl pkey \
         -in FILE -out NEW`"
    } else if wanted == "private key" && has_certificate && !has_key {
        "it has a certificate and no private key: exchange the two files if they are swapped"
    } else {
        return None;
    })
}

/// The content of PKCS#12 begins with the version 3, and that of a certificate or key with something else.
fn is_pkcs12(der: &[u8]) -> bool {
    // Up to 5 bytes before it hold its length.
    der.windows(3).take(6).any(|part| part == [2, 1, 3])
}

/// What to do about a private key that TLS cannot use.
pub(crate) const KEYS: &str = "this kind of private key is not supported. Use ECDSA with P-256 or P-384, Ed25519, or RSA with \
     at least 2048 bits, as from `openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256`";

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;
    use std::time::Duration;

    use quorate_tests::rcgen::{BasicConstraints, ExtendedKeyUsagePurpose, IsCa};
    use quorate_tests::{Authority, Certificates};

    use crate::https::ServerTls;
    use crate::mutual_tls::PeerTls;

    /// By `openssl x509 -req` of release 3.0 without extensions. Its key was deleted.
    const VERSION_1: &str = "-----BEGIN CERTIFICATE-----
MIIBFjCBvgIUYzalLHH8x59P+HSi6tvZ2EBXPH0wCgYIKoZIzj0EAwIwDDEKMAgG
A1UEAwwBYTAgFw0yNjEyMjIxNzUwMjJaGA8yMTI2MTEyODE3NTAyMlowDzENMAsG
A1UEAwwEbm9kZTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABCtmijIRbIcdaMCZ
wKyF51Tfv3auxCvdvskJk4I6bQNDNPnI1g8qtzaSWNVnsz21dFz2yU75+Y4M9Mmt
hk8Q6cQwCgYIKoZIzj0EAwIDRwAwRAIgBsQN2wiZCsoBeWI6vYf6RbbOdeTKiIxT
Mg1+3VmKVX4CIGIedRtsrxutdZszpOfA6pHc+j1Jn8vurimGtI+lPHEV
-----END CERTIFICATE-----
";

    /// A key made by `openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-521`, which protects nothing.
    const P_521: &str = "MIHuAgEAMBAGByqGSM49AgEGBSuBBAAjBIHWMIHTAgEBBEIB35I+I6oSKRcXwWKb
q+wJ5JEXza6Q8mfmXQ3AecxGfDKxygXeULoYG/vZjfKH2o1+Zk4IwkU5Cn+afZt6
lIV27A6hgYkDgYYABAC4i0KIx19iL70Ou/RoDfQkG/BqvEMKVQkz1QzQRPUSEw2G
EnfnFrFv45E8OYuxQrp0mOaCOEXNmwutyKQoZ+nXcwB8K49mM5qz3PmmsMO/dpxx
gmqZiX29iuiApPFzGeGWGp9ZTbyeYBvAogbSAWbZwG6nhjsJ9tmqPsIWnvCjrrI2
TA==";

    fn replace(file: &Path, change: impl FnOnce(String) -> String) {
        let text = fs::read_to_string(file).unwrap();
        fs::write(file, change(text)).unwrap();
    }

    type Make = fn(&Authority, &Path) -> Certificates;
    const HOUR: Duration = Duration::from_secs(3_600);

    /// Each row has a name, a function that creates the files of a node, and a part of the expected error. An empty
    /// string means that the files work.
    const CASES: [(&str, Make, &str); 17] = [
        ("as it should be", |ca, at| ca.issue(at), ""),
        ("expired", |ca, at| ca.issue_for(at, HOUR, HOUR * 2), "Renew"),
        ("later", |ca, at| ca.issue_for(at, HOUR * 2_000_000, HOUR * 2_100_000), "clock"),
        (
            "another authority",
            |_, at| {
                let theirs = Authority::create().issue(at);
                fs::write(&theirs.ca, Authority::create().pem()).unwrap();
                theirs
            },
            "the CA that signed it",
        ),
        (
            "another key",
            |ca, at| {
                let old = fs::read(ca.issue(at).key).unwrap();
                let new = ca.issue(at);
                fs::write(&new.key, old).unwrap();
                new
            },
            "belongs to another certificate",
        ),
        (
            "the chain in reverse",
            |ca, at| {
                let files = ca.issue(at);
                replace(&files.cert, |own| ca.pem() + &own);
                files
            },
            "must begin with the certificate of this key",
        ),
        (
            "the chain in order",
            |ca, at| {
                let files = ca.issue(at);
                replace(&files.cert, |own| own + &ca.pem());
                files
            },
            "",
        ),
        (
            "version 1",
            |ca, at| {
                let files = ca.issue(at);
                replace(&files.cert, |_| VERSION_1.to_owned());
                files
            },
            "-extfile",
        ),
        (
            "an authority itself",
            |ca, at| {
                ca.issue_with(at, |new| {
                    new.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
                })
            },
            "openssl req -x509",
        ),
        (
            "for servers only",
            |ca, at| {
                ca.issue_with(at, |new| {
                    new.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
                })
            },
            "clientAuth",
        ),
        (
            "a password",
            |ca, at| {
                let files = ca.issue(at);
                replace(&files.key, |key| key.replace("PRIVATE", "ENCRYPTED PRIVATE"));
                files
            },
            "openssl pkey",
        ),
        (
            "the binary format",
            |ca, at| {
                let files = ca.issue(at);
                replace(&files.cert, |_| "0\u{1}\u{2}".to_owned());
                files
            },
            "-inform der",
        ),
        (
            "PKCS#12",
            |ca, at| {
                let files = ca.issue(at);
                fs::write(&files.cert, b"0\x82\x09\xd7\x02\x01\x03\x30").unwrap();
                files
            },
            "openssl pkcs12",
        ),
        (
            "a key of P-521",
            |ca, at| {
                let files = ca.issue(at);
                replace(&files.key, |key| {
                    let lines: Vec<&str> = key.trim().lines().collect();
                    [lines[0], P_521, lines[lines.len() - 1]].join("\n")
                });
                files
            },
            "P-256",
        ),
        (
            "swapped",
            |ca, at| {
                let files = ca.issue(at);
                let cert = files.key.clone();
                let key = files.cert.clone();
                Certificates { cert, key, ..files }
            },
            "exchange",
        ),
        (
            "copied from a YAML file, by an editor of Windows",
            |ca, at| {
                let files = ca.issue(at);
                for file in [&files.ca, &files.cert, &files.key] {
                    replace(file, |text| format!("\u{feff}  {}", text.replace('\n', "\r\n  ")));
                }
                files
            },
            "",
        ),
        (
            "empty",
            |ca, at| {
                let files = ca.issue(at);
                replace(&files.cert, |_| String::new());
                files
            },
            "no certificate in PEM format",
        ),
    ];

    #[test]
    fn each_mistake_with_certificates_has_a_fix_of_its_own() {
        for (name, make, expected) in CASES {
            let directory = tempfile::tempdir().unwrap();
            let files = make(&Authority::create(), directory.path());
            let loaded = PeerTls::load(&files.ca, &files.cert, &files.key);
            let error = loaded.err().map_or_else(String::new, |error| error.to_string());
            assert_eq!(error.is_empty(), expected.is_empty(), "{name}: {error}");
            assert!(error.contains(expected), "{name}: {error}");
            assert!(error.is_empty() || error.contains("node."), "{name}: {error}");
        }
        let directory = tempfile::tempdir().unwrap();
        let files = Authority::create().issue(directory.path());
        let error = ServerTls::load(&files.key, &files.cert).unwrap_err().to_string();
        assert!(error.contains("exchange"), "swapped: {error}");
    }
}
