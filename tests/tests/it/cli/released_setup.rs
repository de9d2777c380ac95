//! `quoratectl setup` continues with the directory that release `a754b90f` (0.1.3) wrote. `crates/quorate/tests/released`
//! describes how it was made.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rcgen::{KeyPair, PKCS_ECDSA_P384_SHA384};
use tempfile::TempDir;

use super::setup::{append, changed_by, check_refused, config, files, setup_ok};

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
    assert!(config.cluster.join);
    assert_eq!(config.api.token.expect("a token").reveal(), "a".repeat(64));
    assert_eq!(config.api.read_token.expect("a token").reveal(), "b".repeat(64));
    assert_eq!(config.cluster.client_token.expect("a token").reveal(), "c".repeat(64));
}

#[test]
fn the_folders_of_a754b90f_still_configure_their_nodes() {
    let directory = restored();
    for (machine, zone) in [("n1", "eu-1a"), ("n2", "eu-1b"), ("n3", "eu-1c")] {
        check_options(directory.path(), machine, zone, &["10.77.2.1:7946", "10.77.2.2:7946"]);
    }
}

#[test]
fn a_cluster_of_a754b90f_is_renewed_and_grown_with_its_own_secrets() {
    let directory = restored();
    let at = directory.path();
    // A later release may update the scripts and units.
    let identity_changed_by = |arguments| {
        let is_identity =
            |file: &String| [".pem", ".key", "/keys"].iter().any(|it| file.ends_with(it));
        changed_by(at, arguments).into_iter().filter(is_identity).collect::<Vec<_>>()
    };
    assert_eq!(identity_changed_by("shop"), [""; 0]);
    assert_eq!(identity_changed_by("shop --renew"), ["n1/node.pem", "n2/node.pem", "n3/node.pem"]);
    assert_eq!(identity_changed_by("shop n4=10.77.2.4 --zone n4=eu-1d"), [""; 0]);

    let seeds = ["10.77.2.1:7946", "10.77.2.2:7946", "10.77.2.3:7946", "10.77.2.4:7946"];
    check_options(at, "n3", "eu-1c", &seeds);
    check_options(at, "n4", "eu-1d", &seeds);
    let files = files(at);
    assert_eq!(files["n4/keys"].trim(), "d".repeat(64));
    assert!(files["haproxy.cfg"].contains("server n4 10.77.2.4:5000 "));
}

#[test]
fn the_options_in_the_folders_of_a754b90f_move_to_one_file() {
    let directory = restored();
    let at = directory.path();
    for machine in ["n1", "n2"] {
        let file = format!("{machine}/quorate.toml");
        append(
            at,
            &file,
            "command = 'serve'\n[health.checks.web]\nurl = 'tcp://127.0.0.1:5000'\ncritical = true\nprimary_only = true",
        );
    }
    append(at, "n2/quorate.toml", "[Election]\npriority = '200'");
    let moved = files(at)["n1/quorate.toml"].replace("/var/lib/quorate/data", "/srv/data");
    fs::write(at.join("quorate-shop/n1/quorate.toml"), moved).unwrap();
    append(at, "n1/quorated.service", "Nice=-5");
    let options = |machine| {
        let options = config(at, machine).options().collect::<Vec<_>>().into_iter();
        let compared = options.filter(|it| it.name != "cluster.seeds");
        compared.map(|it| (it.name, it.value)).collect::<Vec<_>>()
    };
    let before = ["n1", "n2", "n3"].map(options);
    let old_files = files(at);

    let printed = setup_ok(at, "shop n4=10.77.2.4 --zone n4=eu-1d");
    assert_eq!(["n1", "n2", "n3"].map(options), before);
    let added = config(at, "n4");
    assert_eq!(added.failover.command.expect("it is shared").reveal(), "serve");
    assert_eq!((added.health.checks.len(), added.election.priority), (1, 100));

    assert!(printed.contains("n1/quorated.service was edited"), "{printed}");
    let files = files(at);
    let edited: Vec<_> = files.keys().filter(|file| file.ends_with(".edited")).collect();
    assert_eq!(edited, ["n1/quorated.service.edited"]);
    // `install.sh` replaces a file that equals one of these.
    assert_eq!(files["n2/0.1.3/quorated.service"], old_files["n2/quorated.service"]);
    assert_eq!(files["n1/0.1.3/quorate.toml"], old_files["n1/quorate.toml"]);
    assert!(
        !files.contains_key("n1/0.1.3/quorated.service") && !files.contains_key("n1/seeds.env")
    );
    assert_eq!(changed_by(at, "shop"), [""; 0]);

    // An interrupted command has not deleted this file yet.
    fs::write(at.join("quorate-shop/n2/seeds.env"), &old_files["n2/seeds.env"]).unwrap();
    assert_eq!(changed_by(at, "shop"), ["n2/seeds.env"]);
}

#[test]
fn a_takeover_that_would_lose_an_edit_is_refused() {
    let directory = restored();
    let at = directory.path();
    let path = |file| at.join("quorate-shop").join(file);
    let original = &files(at)["n2/quorate.toml"];
    for (edited, fault) in [
        (original.replace(&"a".repeat(64), &"e".repeat(64)), "api.token follows from cluster.toml"),
        (original.replace("[failover]\nenabled = true", ""), "lacks failover.enabled"),
    ] {
        fs::write(path("n2/quorate.toml"), edited).unwrap();
        check_refused(at, "shop", fault);
    }
    fs::write(path("n2/quorate.toml"), format!("{original}role = 'primary'\n")).unwrap();
    fs::write(path("options.toml"), "").unwrap();
    check_refused(at, "shop", "lacks failover.role from n2/quorate.toml");
}

#[test]
fn machines_of_a754b90f_with_host_names_begin_to_listen_on_ipv6() {
    let directory = restored();
    let at = directory.path();
    for (name, mut text) in files(at) {
        for n in 1..=3 {
            for port in [7946, 8080] {
                let named = format!("address = '0.0.0.0'\nadvertise = 'm{n}.invalid:{port}'");
                if name.ends_with("quorate.toml") {
                    text = text.replacen(&format!("address = \"10.77.2.{n}\""), &named, 1);
                }
            }
            text = text.replace(&format!("10.77.2.{n}"), &format!("m{n}.invalid"));
        }
        fs::write(at.join("quorate-shop").join(name), text).unwrap();
    }
    setup_ok(at, "shop");
    let config = config(at, "n1");
    assert!(config.cluster.address.is_ipv6() && config.api.address.is_ipv6());
    // That release would refuse this option.
    assert_eq!(config.api.metrics_token, None);
}
