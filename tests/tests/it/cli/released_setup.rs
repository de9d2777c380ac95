//! `quoratectl setup` continues with the directory that release `a754b90f` (0.1.3) wrote. `crates/quorate/tests/released`
//! describes how it was made.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rcgen::{KeyPair, PKCS_ECDSA_P384_SHA384};
use tempfile::TempDir;

use super::setup::{changed_by, config, files};

const STORED: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../crates/quorate/tests/released/a754b90f-setup");

/// Each placeholder is replaced with 64 times this digit.
const SECRETS: [(&str, &str); 4] = [
    ("{{api_token}}", "a"),
    ("{{read_token}}", "b"),
    ("{{client_token}}", "c"),
    ("{{gossip_key}}", "d"),
];

/// A directory with a copy of `quorate-shop`, in which new secrets fill the placeholders.
fn restored() -> TempDir {
    let directory = tempfile::tempdir().expect("a directory");
    let shop = directory.path().join("quorate-shop");
    let ca_key = new_key();
    for folder in ["", "n1", "n2", "n3"] {
        fs::create_dir_all(shop.join(folder)).expect("it is writable");
        let entries = Path::new(STORED).join(folder).read_dir().expect("it is there");
        for entry in entries.map(|entry| entry.expect("it is readable")) {
            if entry.path().is_dir() {
                continue;
            }
            let stored = fs::read_to_string(entry.path()).expect("it is text");
            let text = match entry.file_name().to_str() {
                Some("ca.key") => ca_key.serialize_pem(),
                Some("ca.pem") => with_public_key(&stored, &ca_key),
                Some("node.key") => new_key().serialize_pem(),
                _ => with_secrets(&stored).replace("{{directory}}", &shop.to_string_lossy()),
            };
            fs::write(shop.join(folder).join(entry.file_name()), text).expect("it is writable");
        }
    }
    directory
}

fn with_secrets(stored: &str) -> String {
    let mut text = stored.to_owned();
    for (placeholder, digit) in SECRETS {
        text = text.replace(placeholder, &digit.repeat(64));
    }
    text
}

/// A key of the kind that the release made.
fn new_key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384).expect("a key")
}

/// Replaces only the public key in a PEM `certificate`. It remains a valid CA, because nobody checks a CA's own signature.
fn with_public_key(certificate: &str, key: &KeyPair) -> String {
    /// In DER, a bit string that holds the 97 bytes of a P-384 key begins like this.
    const BEFORE_KEY: [u8; 3] = [0x03, 0x62, 0x00];

    let encoded: String = certificate.lines().filter(|line| !line.starts_with('-')).collect();
    let mut der = BASE64_STANDARD.decode(encoded).expect("it is PEM");
    let found = der.windows(BEFORE_KEY.len()).position(|bytes| bytes == BEFORE_KEY);
    let start = found.expect("it has a key") + BEFORE_KEY.len();
    der[start..start + 97].copy_from_slice(key.public_key_raw());
    let encoded = BASE64_STANDARD.encode(der);
    format!("-----BEGIN CERTIFICATE-----\n{encoded}\n-----END CERTIFICATE-----\n")
}

/// Checks the options that a node gets from the folder of `machine`.
fn check_options(at: &Path, machine: &str, zone: &str, seeds: &[&str]) {
    let config = config(at, machine);
    let value = |name| config.options().find(|it| it.name == name).expect("an option").value;
    assert_eq!(value("node.id"), format!("{machine:?}"));
    assert_eq!(value("cluster.name"), r#""shop""#);
    assert_eq!(value("cluster.zone"), format!("{zone:?}"));
    assert_eq!(value("cluster.witness"), (machine == "n3").to_string());
    assert_eq!(value("failover.enabled"), "true");
    assert_eq!(config.cluster.seeds, seeds);
    assert_eq!(config.api.token.expect("a token").reveal(), "a".repeat(64));
    assert_eq!(config.api.read_token.expect("a token").reveal(), "b".repeat(64));
    assert_eq!(config.cluster.client_token.expect("a token").reveal(), "c".repeat(64));
}

#[test]
fn the_folders_of_a754b90f_still_configure_their_nodes() {
    let directory = restored();
    for (machine, zone) in [("n1", "eu-1a"), ("n2", "eu-1b"), ("n3", "eu-1c")] {
        check_options(directory.path(), machine, zone, &["10.77.2.1:7946", "10.77.2.2:7946"]);
        assert_eq!(config(directory.path(), machine).min_nodes(), 2);
    }
}

#[test]
fn a_cluster_of_a754b90f_is_renewed_and_grown_with_its_own_secrets() {
    let directory = restored();
    let at = directory.path();
    // A later release may update the scripts and units.
    let identity_changed_by = |arguments| {
        let is_identity =
            |file: &String| [".pem", ".key", "/keys", ".toml"].iter().any(|it| file.ends_with(it));
        changed_by(at, arguments).into_iter().filter(is_identity).collect::<Vec<_>>()
    };
    assert_eq!(identity_changed_by("shop"), [""; 0]);
    assert_eq!(identity_changed_by("shop --renew"), ["n1/node.pem", "n2/node.pem", "n3/node.pem"]);
    assert_eq!(identity_changed_by("shop n4=10.77.2.4 --zone n4=eu-1d"), ["cluster.toml"]);

    let seeds = ["10.77.2.1:7946", "10.77.2.2:7946", "10.77.2.4:7946"];
    check_options(at, "n3", "eu-1c", &seeds);
    check_options(at, "n4", "eu-1d", &seeds);
    let files = files(at);
    assert_eq!(files["n4/keys"].trim(), "d".repeat(64));
    assert!(files["haproxy.cfg"].contains("server n4 10.77.2.4:5000 "));
}
