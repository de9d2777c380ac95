//! Nodes, clients and operators that use TLS.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use quorate_tests::{
    Authority, Certificates, Cluster, ClusterOptions, PATIENCE, binary, wait_until,
};

use crate::common::{ctl, ready_cluster, single_node};

const TOKEN: &str = "token-of-the-clients";

/// Writes a configuration file with the certificates of the cluster port.
fn configure(directory: &Path, files: &Certificates) -> Vec<String> {
    let Certificates { ca, cert, key } = files;
    let text = format!(
        "api.insecure = true\n[cluster]\nclient_token = '{TOKEN}'\ntls_ca = '{}'\ntls_cert = '{}'\ntls_key = '{}'\n",
        ca.display(),
        cert.display(),
        key.display()
    );
    let file = directory.join("quorate.toml");
    fs::write(&file, text).expect("the directory is writable");
    vec!["--config".to_owned(), file.display().to_string()]
}

/// Waits until the logs of all `nodes` contain `text` at least `times` times.
fn wait_logged(cluster: &Cluster, nodes: &[usize], text: &str, times: usize) {
    let logged = |node: &usize| cluster.log(*node).matches(text).count() >= times;
    wait_until(PATIENCE, || nodes.iter().all(logged).then_some(()))
        .unwrap_or_else(|| panic!("nobody logs `{text}`\n{}", cluster.logs()));
}

#[test]
fn a_cluster_with_tls_survives_its_leader_and_new_certificates() {
    let directory = tempfile::tempdir().expect("a directory");
    let files = Authority::create().issue(directory.path());
    let flags = configure(directory.path(), &files);
    let options = ClusterOptions { flags, ..ClusterOptions::default() };
    let (mut cluster, leader) = ready_cluster(options);
    cluster.client(leader).put_with_retry("k", "first");

    cluster.kill(leader);
    let other = (leader + 1) % 3;
    cluster.client(other).put_with_retry("k", "second");
    cluster.start_node(leader).expect("the node restarts");
    cluster.ready();

    // An unusable file changes nothing, and another CA replaces all certificates.
    fs::write(&files.cert, "none").expect("the file is writable");
    wait_logged(&cluster, &[0, 1, 2], "cannot use the new certificates", 1);
    cluster.client(other).put_with_retry("k", "third");
    let get = |path: &str| Some(cluster.client(other).call("GET", path, None)?.1);
    let is_reported = |nodes: usize| {
        let steps = get("/v1/cluster")?["summary"]["next"].to_string();
        (steps.matches("`cluster.tls_*`").count() == nodes).then_some(())
    };
    cluster.until(|| is_reported(3));
    assert!(!cluster.until(|| get("/v1/can-stop/n1")?["can_stop"].as_bool()));
    let reasons = || Some(get("/v1/can-stop/n1")?["because"].to_string());
    cluster.until(|| reasons().filter(|reasons| reasons.contains("could not return")));
    Authority::create().issue(directory.path());
    wait_logged(&cluster, &[0, 1, 2], "new certificates are in use", 1);
    cluster.until(|| is_reported(0));
    // Only a connection with the new certificates can be opened from now on.
    cluster.kill(other);
    cluster.start_node(other).expect("the node restarts");
    cluster.ready();
    cluster.client(other).put_with_retry("k", "fourth");

    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async {
        let address = [cluster.cluster_address(other)];
        let client = || quorate_client::Client::builder().cluster_name("test").token(TOKEN);
        let connected = client().tls_ca(&files.ca).connect(address).await.expect("a connection");
        let item = connected.get("k").await.expect("an answer").expect("the key");
        assert_eq!(item.value, "fourth");
        let error = client().connect(address).await.expect_err("it does not use TLS");
        assert!(error.to_string().contains("tls_ca"), "{error}");
    });
}

/// One node is enough to learn about the certificates of all.
#[test]
fn every_node_tells_which_certificates_expire_soon() {
    let directory = tempfile::tempdir().expect("a directory");
    let authority = Authority::create();
    let hour = Duration::from_secs(3_600);
    let now = std::time::UNIX_EPOCH.elapsed().expect("the clock is right");
    let files = authority.issue_for(directory.path(), now - 60 * hour, now + hour);
    let flags = configure(directory.path(), &files);
    let options = ClusterOptions { flags, ..ClusterOptions::default() };
    let (cluster, _) = ready_cluster(options);
    let says = |told: &str| {
        let (_, info) = cluster.client(0).call("GET", "/v1/cluster", None)?;
        (info["summary"]["next"].to_string().matches(told).count() == 3).then_some(info)
    };
    let info = cluster.until(|| says("expire"));
    assert_eq!(info["summary"]["level"], "warning", "{info}");
    for node in 0..3 {
        assert!(info["summary"]["next"].to_string().contains(cluster.id(node)), "{info}");
    }
    authority.issue(directory.path());
    let is_good = || {
        let (_, info) = cluster.client(0).call("GET", "/v1/cluster", None)?;
        (info["is_healthy"] == true).then_some(())
    };
    wait_until(PATIENCE, is_good).unwrap_or_else(|| panic!("{:?}", says("expire")));
}

#[test]
fn nodes_without_a_valid_certificate_are_refused_and_both_sides_say_why() {
    let directory = tempfile::tempdir().expect("a directory");
    let flags = configure(directory.path(), &Authority::create().issue(directory.path()));
    let options = ClusterOptions { nodes: 2, flags, ..ClusterOptions::default() };
    let (mut cluster, _) = ready_cluster(options);

    let stranger = cluster.add_node().expect("a port");
    let theirs = tempfile::tempdir().expect("a directory");
    let theirs = configure(theirs.path(), &Authority::create().issue(theirs.path()));
    cluster.start_node_with(stranger, &theirs).expect("the node starts");
    wait_logged(&cluster, &[0, 1], "refused the certificate of this node", 1);
    wait_logged(&cluster, &[stranger], "refused the certificate of the other side", 1);
    cluster.kill(stranger);

    let plain = directory.path().join("plain.toml");
    fs::write(&plain, "").expect("the directory is writable");
    let plain = ["--config".to_owned(), plain.display().to_string()];
    cluster.start_node_with(stranger, &plain).expect("the node starts");
    wait_logged(&cluster, &[0, 1], "the other side does not use TLS", 1);
    wait_logged(&cluster, &[stranger], "the other side uses TLS, and this node does not", 1);
    let (_, members) = cluster.client(0).call("GET", "/v1/members", None).expect("an answer");
    assert!(!members.to_string().contains("\"voter\",\"node_id\":\"n3\""), "{members}");
}

#[test]
fn operators_reach_an_api_with_tls() {
    let directory = tempfile::tempdir().expect("a directory");
    let files = Authority::create().issue(directory.path());
    let cert = files.cert.display();
    let key = files.key.display();
    let file = directory.path().join("api.toml");
    fs::write(&file, format!("[api]\ntls_cert = '{cert}'\ntls_key = '{key}'\n")).expect("a file");
    let flags = vec!["--config".to_owned(), file.display().to_string()];
    let options = ClusterOptions { nodes: 1, flags, ..ClusterOptions::default() };
    let cluster = Cluster::start(options).expect("the process starts");
    let ask = |flags: &[&str]| {
        let mut quoratectl = Command::new(binary().with_file_name("quoratectl"));
        quoratectl.args(["members", "--api", cluster.api_address(0)]).args(flags);
        let output = quoratectl.output().expect("quoratectl is built");
        (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let ca = files.ca.display().to_string();
    wait_until(PATIENCE, || ask(&["--ca", &ca]).0.then_some(()))
        .unwrap_or_else(|| panic!("{:?}\n{}", ask(&["--ca", &ca]), cluster.logs()));
    assert!(!ask(&[]).0, "the port answers only to HTTPS");
    // As an editor of Windows saves it. The node accepts such files, too.
    let marked = directory.path().join("marked.pem");
    let text = fs::read_to_string(&files.ca).expect("a file");
    fs::write(&marked, format!("\u{feff}{text}")).expect("a file");
    assert_eq!(ask(&["--ca", &marked.display().to_string()]), (true, String::new()));
    let theirs = tempfile::tempdir().expect("a directory");
    let theirs = Authority::create().issue(theirs.path()).ca.display().to_string();
    let (succeeded, error) = ask(&["--ca", &theirs]);
    assert!(!succeeded && error.contains("certificate"), "{error}");

    // The write wasn't sent to a node whose certificate is refused, so the next one gets it.
    let plain = single_node();
    let both = format!("{},http://{}", cluster.api_address(0), plain.api_address(0));
    let (code, said) = ctl(&["--api", &both, "--ca", &theirs, "kv", "put", "a", "b"]);
    assert_eq!(code, 0, "{said}");
}
