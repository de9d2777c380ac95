//! The manual's `openssl` commands make certificates that work with the Kubernetes manifest.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use quorate_tests::{Cluster, ClusterOptions, PATIENCE, binary, skip, wait_until};

use crate::deployment::containers::pods;

/// Certificates by the commands of the documentation, mounted as Kubernetes mounts a secret, and the variables of
/// the manifest: the nodes form a cluster, and its probes and `quoratectl` reach them.
#[test]
fn the_manifest_with_tls_works_with_the_certificates_of_the_documentation() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/operations/containers.md");
    let page = fs::read_to_string(page).expect("the page");
    let (_, section) = page.split_once("### With TLS").expect("the section");
    let (_, commands) = section.split_once("```sh\n").expect("commands");
    let (commands, _) = commands.split_once("```").expect("their end");
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path();
    let made = Command::new("sh").args(["-euc", commands]).current_dir(at).output();
    let made = made.expect("sh runs");
    if made.status.code() == Some(127) {
        return skip("the_manifest_with_tls_works", "openssl is not installed");
    }
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    // Python verifies strictly from 3.13 on.
    let strictly = ["verify", "-x509_strict", "-CAfile", "ca.pem", "node.pem"];
    let verified = Command::new("openssl").args(strictly).current_dir(at).output();
    let verified = verified.expect("openssl runs");
    assert!(verified.status.success(), "{verified:?}");
    for (file, mounted) in [("ca.pem", "ca.crt"), ("node.pem", "tls.crt"), ("node.key", "tls.key")]
    {
        fs::rename(at.join(file), at.join(mounted)).expect("the commands made it");
        let mode = fs::Permissions::from_mode(0o440);
        fs::set_permissions(at.join(mounted), mode).expect("it is our file");
    }
    let (_, variables) = pods("kubernetes-tls.yaml");
    let mounted = |value: String| value.replace("/tls/", &format!("{}/", at.display()));
    let mut variables: BTreeMap<String, String> =
        variables.into_iter().map(|(name, value)| (name, mounted(value))).collect();
    let options = ClusterOptions {
        variables: variables.clone().into_iter().collect(),
        ..ClusterOptions::default()
    };
    let cluster = Cluster::start(options).expect("processes start");
    let mut quoratectl = |node: usize, arguments: &[&str]| {
        let api = cluster.api_address(node).replace("127.0.0.1", "localhost");
        variables.insert("QUORATE_API".to_owned(), api);
        let mut command = Command::new(binary().with_file_name("quoratectl"));
        let output =
            command.args(arguments).envs(&variables).output().expect("quoratectl is built");
        (output.status.success(), format!("{output:?}"))
    };
    for node in 0..3 {
        cluster.until(|| quoratectl(node, &["probe", "readyz"]).0.then_some(()));
    }
    assert!(quoratectl(0, &["kv", "put", "greeting", "hello"]).0);
    wait_until(PATIENCE, || quoratectl(2, &["status"]).0.then_some(()))
        .unwrap_or_else(|| panic!("{}", quoratectl(2, &["status"]).1));
    let (_, read) = quoratectl(1, &["kv", "get", "greeting"]);
    assert!(read.contains("hello"), "{read}");
}
