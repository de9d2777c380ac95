//! Which connections a client uses and keeps: by their cluster, their certificates and their latency.

#![allow(clippy::unwrap_used, reason = "helpers of tests are tests")]

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use quorate_core::LockService as _;
use quorate_etcd::{EtcdLocks, EtcdTls};
use quorate_lock::repeat;
use quorate_tests::rcgen::{DistinguishedName, DnType};
use quorate_tests::{Authority, PATIENCE, Proxy, Server, etcd, etcd_with_tls, free_port};
use tokio::net::{TcpListener, TcpStream};
use tonic::Status;
use tonic::body::Body;

const TTL: Duration = Duration::from_secs(600);

fn address(server: &Server) -> String {
    format!("127.0.0.1:{}", server.port)
}

fn connect(addresses: &[&String]) -> EtcdLocks {
    EtcdLocks::connect(addresses.iter().map(|address| format!("http://{address}"))).unwrap()
}

async fn acquires(locks: &EtcdLocks, name: &str, owner: &str) -> bool {
    repeat(PATIENCE, || locks.try_lock(name, owner, TTL)).await.unwrap().is_some()
}

#[tokio::test]
async fn an_address_of_another_cluster_never_gives_a_lock_a_second_holder() {
    let (Some(mut ours), Some(foreign)) = (etcd(), etcd()) else { return };
    let foreign = address(&foreign);
    assert!(acquires(&connect(&[&foreign]), "other", "a").await);
    assert!(acquires(&connect(&[&address(&ours)]), "job", "a").await);
    let one = Proxy::start(address(&ours)).await;
    let two = Proxy::start(address(&ours)).await;
    one.traffic().response_delay = Duration::from_millis(300);
    two.traffic().response_delay = Duration::from_millis(300);

    let all = [&foreign, &one.address, &two.address];
    let running = connect(&all);
    assert!(!acquires(&running, "job", "b").await);
    let tie = connect(&all[..2]).try_lock("job", "b", TTL).await.unwrap_err();
    assert!(tie.to_string().contains("more than half"), "{tie}");

    ours.kill();
    for locks in [running, connect(&all)] {
        locks.try_lock("job", "b", TTL).await.unwrap_err();
        locks.holder("job").await.unwrap_err();
    }
}

#[tokio::test]
async fn an_address_that_the_cluster_advertises_counts_while_it_is_down() {
    let Some(mut server) = Server::of("/usr/bin/etcd".as_ref()) else { return };
    let [down, peer] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
    let command = format!(
        "/usr/bin/etcd --data-dir DIR/data --listen-client-urls http://127.0.0.1:PORT --advertise-client-urls http://{down} \
         --listen-peer-urls http://{peer} --initial-advertise-peer-urls http://{peer} --initial-cluster default=http://{peer}"
    );
    server.start(&command, &[]);
    assert!(acquires(&connect(&[&down, &address(&server)]), "job", "a").await);
}

/// Forwards calls to `server`, but refuses to list the members, as etcd 3.5.28 does. Returns its address.
async fn without_member_list(server: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let stream = TokioIo::new(TcpStream::connect(&server).await.unwrap());
            let (etcd, connection) =
                hyper::client::conn::http2::handshake(TokioExecutor::new(), stream).await.unwrap();
            tokio::spawn(connection);
            let forward = service_fn(move |request: hyper::Request<Incoming>| {
                let mut etcd = etcd.clone();
                async move {
                    if request.uri().path().ends_with("/MemberList") {
                        return Ok(Status::permission_denied("permission denied").into_http());
                    }
                    etcd.send_request(request).await.map(|response| response.map(Body::new))
                }
            });
            let serving = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
            tokio::spawn(serving.serve_connection(TokioIo::new(client), forward));
        }
    });
    address
}

#[tokio::test]
async fn most_addresses_decide_even_where_the_members_may_not_be_listed() {
    let (Some(ours), Some(foreign)) = (etcd(), etcd()) else { return };
    assert!(acquires(&connect(&[&address(&foreign)]), "other", "a").await);
    assert!(acquires(&connect(&[&address(&ours)]), "job", "a").await);
    let foreign = without_member_list(address(&foreign)).await;
    let one = without_member_list(address(&ours)).await;
    let two = without_member_list(address(&ours)).await;
    assert!(!acquires(&connect(&[&foreign, &one, &two]), "job", "b").await);
    let tie = connect(&[&foreign, &one]).try_lock("job", "b", TTL).await.unwrap_err();
    assert!(tie.to_string().contains("more than half"), "{tie}");
}

#[tokio::test]
async fn the_grant_of_the_guide_works_while_authentication_is_enabled() {
    let Some(_etcdctl) = Server::of(Path::new("/usr/bin/etcdctl")) else { return };
    let authority = Authority::create();
    let Some(server) = etcd_with_tls(&authority) else { return };
    let url = format!("https://{}", address(&server));
    let directory = tempfile::tempdir().unwrap();
    for (name, user) in [("root", Some("root")), ("shop", Some("shop")), ("nameless", None)] {
        let files = authority.issue_with(directory.path(), |certificate| {
            certificate.distinguished_name = DistinguishedName::new();
            certificate.distinguished_name.push(DnType::OrganizationName, "tests");
            if let Some(user) = user {
                certificate.distinguished_name.push(DnType::CommonName, user);
            }
        });
        fs::rename(&files.cert, files.cert.with_file_name(format!("{name}.pem"))).unwrap();
        fs::rename(&files.key, files.key.with_file_name(format!("{name}.key"))).unwrap();
    }
    let run = |script: &str| {
        let mut bash = Command::new("bash");
        bash.args(["-ec", script]).current_dir(&directory);
        let output = bash.env("ETCD_URL", &url).env("ROOT_PASSWORD", "secret").output().unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    let file = |name| directory.path().join(name);
    let tls =
        EtcdTls::new(file("ca.pem")).with_client_certificate(file("shop.pem"), file("shop.key"));
    let locks = EtcdLocks::connect_tls([&url], &tls).unwrap();
    assert!(acquires(&locks, "other", "a").await);
    run(ENABLE_AUTHENTICATION);
    let refused = locks.holder("\0quorate/job").await.unwrap_err();
    assert!(refused.to_string().contains("NUL byte"), "{refused}");

    let guide = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/guides/etcd-and-kubernetes.md");
    let guide = fs::read_to_string(guide).unwrap();
    let script = guide.split("```").find(|block| block.contains("role/grant")).unwrap();
    run(script.strip_prefix("sh").unwrap());
    assert!(acquires(&locks, "\0quorate/job", "a").await);
}

const ENABLE_AUTHENTICATION: &str = r#"
    ctl() { etcdctl --endpoints "$ETCD_URL" --cacert ca.pem --cert root.pem --key root.key --{dial,command}-timeout=60s "$@"; }
    ctl user add "root:$ROOT_PASSWORD"
    ctl user add shop --no-password
    for name in root shop; do ctl role add $name; ctl user grant-role $name $name; done
    ctl auth enable
"#;

#[tokio::test]
async fn both_sides_check_certificates_and_a_rotated_one_is_picked_up() {
    let authority = Authority::create();
    let Some(server) = etcd_with_tls(&authority) else { return };
    let connect =
        |tls: &EtcdTls| EtcdLocks::connect_tls([format!("https://{}", address(&server))], tls);
    let trusting = EtcdTls::new(server.path("ca.pem"));
    let valid = |tls: EtcdTls| {
        tls.with_client_certificate(server.path("node.pem"), server.path("node.key"))
    };
    assert!(acquires(&connect(&valid(trusting.clone())).unwrap(), "job", "a").await);

    let directory = tempfile::tempdir().unwrap();
    let stranger = Authority::create().issue(directory.path());
    let distrusting =
        connect(&valid(EtcdTls::new(&stranger.ca))).unwrap().holder("job").await.unwrap_err();
    assert!(distrusting.to_string().contains("certificate"), "{distrusting}");
    let anonymous = connect(&trusting).unwrap().holder("job").await.unwrap_err().to_string();
    assert!(anonymous.contains(&address(&server)) && !anonymous.contains("hyper::"), "{anonymous}");
    let missing = connect(&EtcdTls::new("missing.pem")).unwrap_err();
    assert!(missing.to_string().contains("missing.pem"), "{missing}");
    EtcdLocks::connect_tls([format!("http://{}", address(&server))], &trusting).unwrap_err();

    let rotating = connect(&trusting.with_client_certificate(stranger.cert, stranger.key)).unwrap();
    rotating.holder("job").await.unwrap_err();
    authority.issue(directory.path());
    assert!(!acquires(&rotating, "job", "b").await);
}

#[tokio::test]
async fn thousands_of_late_responses_do_not_cost_the_connection() {
    let Some(server) = etcd() else { return };
    assert!(acquires(&connect(&[&address(&server)]), "other", "a").await);
    let proxy = Proxy::start(address(&server)).await;
    let locks = connect(&[&proxy.address]);
    let token = repeat(PATIENCE, || locks.try_lock("job", "a", TTL)).await.unwrap().unwrap();
    proxy.traffic().response_delay = Duration::from_millis(1_200);
    for _ in 0..6 {
        let renewals = (0..400).map(|_| locks.extend_within("job", token, PATIENCE));
        assert!(futures_util::future::join_all(renewals).await.iter().all(|it| *it == Ok(true)));
    }
    assert_eq!(proxy.traffic().connections, 1);
}
