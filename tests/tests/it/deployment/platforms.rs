//! The inputs of `quorated` on common platforms: variables, mounted secrets, directories of root
//! and probes.

use std::fs::{self, Permissions};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::process::{Command, Stdio};

use quorate_tests::{
    Cluster, ClusterOptions, PATIENCE, SmallDisk, binary, free_port, run_to_end, skip,
};

use crate::common::ready_cluster;

/// Compose hands on an unset variable as an empty one.
#[test]
fn the_reason_of_an_exit_is_printed_with_each_log_level() {
    for level in ["", "info ", "WARNING", "verbose", "off", "quorate_wire=debug"] {
        let flags = ["--node-id", "t", "--bind", "127.0.0.1:99999"];
        let output = run_to_end(&flags, &[("QUORATE_LOG", level)]).expect("it exits");
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(64), "{level:?}: {said}");
        assert!(said.contains("99999"), "{level:?}: {said}");
        assert_eq!(said.contains("`verbose`"), level == "verbose", "{said}");
    }
}

#[test]
fn an_ignored_variable_is_a_warning_with_the_right_name() {
    let variables = [("CLUSTER_JOIN", "true"), ("CLUSTER_DNS_IP", "10.0.0.10")];
    let output =
        run_to_end(&["--check-config", "--data-dir", "data", "--seeds", "127.0.0.1:1"], &variables)
            .expect("it exits");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}");
    let warning = said.lines().find(|line| line.contains("WARN")).expect("a warning");
    assert!(
        warning.contains("CLUSTER_JOIN") && warning.contains("QUORATE__CLUSTER__JOIN"),
        "{said}"
    );
}

/// Kubernetes with `fsGroup` mounts secrets like this.
#[test]
fn a_read_only_keyring_may_be_readable_by_its_group() {
    let name = "a_read_only_keyring_may_be_readable_by_its_group";
    let mut disk = match SmallDisk::mount(1_000) {
        Ok(disk) => disk,
        Err(error) => return skip(name, &format!("cannot mount a file system: {error}")),
    };
    let keys = disk.path().join("keys");
    fs::write(&keys, "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f")
        .expect("a file");
    fs::set_permissions(&keys, Permissions::from_mode(0o440)).expect("it is ours");
    disk.remount("ro").expect("it works");
    let flags = ["--keyring-file".to_owned(), keys.display().to_string()].to_vec();
    let (_cluster, _) =
        ready_cluster(ClusterOptions { nodes: 1, flags, ..ClusterOptions::default() });
}

/// The message names the directory that must change, and its command helps.
#[test]
fn a_node_names_the_parent_that_it_may_not_enter() {
    const NOBODY: u32 = 65_534;
    let directory = tempfile::tempdir().expect("a directory");
    let parent = directory.path().join("quorate");
    let data = parent.join("data");
    fs::create_dir_all(&data).expect("a directory");
    fs::set_permissions(&parent, Permissions::from_mode(0o700)).expect("it is ours");
    if chown(&parent, Some(NOBODY), None).is_err() {
        return skip("a_node_names_the_parent_that_it_may_not_enter", "needs root");
    }
    let bind = format!("127.0.0.1:{}", free_port());
    let api = format!("127.0.0.1:{}", free_port());
    // Without the right of root to use the files of others.
    let mut node = Command::new("setpriv");
    node.args(["--bounding-set=-all", "--inh-caps=-all"]).arg(binary()).arg("--data-dir").arg(data);
    node.args(["--enable", "state", "--bind", &bind, "--api-bind", &api]).stderr(Stdio::piped());
    let ended = node.spawn().and_then(|node| node.wait_with_output()).expect("it ends");
    let said = String::from_utf8_lossy(&ended.stderr);
    assert!(said.contains(&format!("`chmod a+x {}`", parent.display())), "{said}");
}

/// No probe has the token. The node that is left of two runs well, and is not ready.
#[test]
fn each_form_of_a_probe_gets_the_state_of_the_node() {
    let variables = vec![("QUORATE__API__TOKEN".to_owned(), "0123456789abcdef".to_owned())];
    let mut cluster =
        Cluster::start(ClusterOptions { nodes: 2, variables, ..ClusterOptions::default() })
            .expect("processes start");
    let api = cluster.api_address(0).to_owned();
    let status = |request: &str| {
        let mut stream = TcpStream::connect(&api).ok()?;
        stream.set_read_timeout(Some(PATIENCE)).ok()?;
        stream.write_all(format!("{request}\r\n\r\n").as_bytes()).ok()?;
        let mut head = [0; "HTTP/1.1 200".len()];
        stream.read_exact(&mut head).ok()?;
        String::from_utf8_lossy(&head).rsplit(' ').next()?.parse::<u16>().ok()
    };
    let quoratectl = |question: &str| {
        let mut command = Command::new(binary().with_file_name("quoratectl"));
        command
            .args(["--api", &api, "probe", question])
            .output()
            .expect("it is built")
            .status
            .code()
    };
    for (ready, code) in [(200, 0), (503, 1)] {
        let is_reached = || (status("GET /readyz HTTP/1.0") == Some(ready)).then_some(());
        cluster.until(is_reached);
        for (sender, request) in [
            ("HAProxy", "OPTIONS PATH HTTP/1.0"),
            ("HAProxy with a host", "OPTIONS PATH HTTP/1.1\r\nhost: shop\r\ncontent-length: 0"),
            ("keepalived", "GET PATH HTTP/1.0\r\nUser-Agent: KeepAliveClient"),
            ("curl -I", "HEAD PATH HTTP/1.1\r\nHost: localhost:8080\r\nAccept: */*"),
            ("kubelet", "GET PATH HTTP/1.1\r\nHost: 10.1.0.7:8080\r\nConnection: close"),
            ("kubelet with IPv6", "GET PATH HTTP/1.1\r\nHost: [fd00::7]:8080"),
            ("a cloud balancer", "GET PATH HTTP/1.1\r\nHost: 10.1.0.7\r\nAccept-Encoding: gzip"),
            ("Envoy", "GET PATH HTTP/1.1\r\nhost: outbound_8080\r\nx-forwarded-proto: http"),
            ("a monitor that avoids caches", "GET PATH?_=1700000000 HTTP/1.1\r\nHost: a"),
            ("a habit from Kubernetes", "GET PATH?verbose HTTP/1.1\r\nHost: a"),
            ("a forward proxy", "GET http://10.1.0.7:8080PATH HTTP/1.1\r\nHost: 10.1.0.7:8080"),
            ("a gateway", "GET PATH HTTP/1.1\r\nHost: a\r\nAuthorization: Basic YTpi"),
            ("a status page", "GET PATH HTTP/1.1\r\nHost: a\r\nOrigin: http://b"),
        ] {
            let answers = ["/livez", "/readyz"].map(|path| status(&request.replace("PATH", path)));
            assert_eq!(answers, [Some(200), Some(ready)], "{sender}");
        }
        assert_eq!(["livez", "readyz"].map(quoratectl), [Some(0), Some(code)]);
        cluster.kill(1);
    }
}
