//! What an API without `api.token` refuses, at a node and at the job server.

use quorate::{Config, ConfigBuilder};
use quorate_api::serve_jobs;
use quorate_lock::MemoryLocks;
use quorate_tests::{Cluster, ClusterOptions, RawHttp, Reply};

use crate::common::{ctl_at, ready_cluster};

const CLIENT_TOKEN: &str = "token-of-the-applications";

fn get(api: &str, target: &str, host: &str, token: &str) -> Reply {
    let mut wire = RawHttp::connect(api).expect("the API listens");
    let head = format!("GET {target} HTTP/1.1\r\nhost: {host}\r\nquorate-token: {token}\r\n\r\n");
    wire.send(head.as_bytes()).expect("sent");
    wire.receive().expect("a response")
}

fn node(flags: &[&str]) -> Cluster {
    ready_cluster(ClusterOptions::of(1).with_flags(flags)).0
}

/// A ready node that has only `cluster.client_token`.
fn node_with_client_token(flags: &[&str]) -> Cluster {
    let variables = vec![("QUORATE__CLUSTER__CLIENT_TOKEN".to_owned(), CLIENT_TOKEN.to_owned())];
    let options = ClusterOptions { variables, ..ClusterOptions::of(1).with_flags(flags) };
    let cluster = Cluster::start(options).expect("the process starts");
    cluster.until(|| cluster.client(0).probe("/readyz").then_some(()));
    cluster
}

#[test]
fn only_probes_answer_to_the_name_of_another_site() {
    let cluster = node(&["--api-advertise", "shop.invalid:80/cluster"]);
    let status = |target, host| get(cluster.api_address(0), target, host, "").status;
    for own in ["127.0.0.1:1", "10.0.0.7", "[::1]:8080", "LocalHost:80", "Shop.invalid:8080"] {
        assert_eq!(status("/v1/kv", own), 200, "{own}");
    }
    for foreign in ["a.invalid:80", "localhost.invalid", "127.0.0.1.invalid", "a.shop.invalid"] {
        for target in ["/", "/v1/kv", "/v1/backup", "/metrics"] {
            assert_eq!(status(target, foreign), 403, "{foreign}{target}");
        }
        for probe in ["/livez", "/readyz", "/leader"] {
            assert_eq!(status(probe, foreign), 200, "{foreign}{probe}");
        }
    }
    assert_eq!(status("http://a.invalid/v1/kv", "localhost"), 403);
    let refusal = get(cluster.api_address(0), "/v1/kv", "a.invalid", "").json();
    assert!(refusal["detail"].to_string().contains("`api.insecure`"), "{refusal}");
}

#[test]
fn a_client_token_alone_closes_the_api() {
    let cluster = node_with_client_token(&[]);
    let api = cluster.api_address(0);
    for (target, token, status) in [
        ("/v1/kv", "", 401),
        ("/v1/backup", "", 401),
        ("/v1/backup", CLIENT_TOKEN, 401),
        ("/v1/kv", CLIENT_TOKEN, 200),
    ] {
        assert_eq!(get(api, target, "localhost", token).status, status, "{target} {token}");
    }
    let (code, said) = ctl_at(api, "members");
    assert!(code == 1 && said.contains("no `api.token`: set that"), "{said}");
}

#[test]
fn api_insecure_serves_everybody() {
    let cluster = node_with_client_token(&["--insecure-api"]);
    assert_eq!(get(cluster.api_address(0), "/v1/kv", "a.invalid", "").status, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_job_server_has_the_same_rules() -> anyhow::Result<()> {
    let status = async |config: ConfigBuilder, host: &str, token: &str| {
        let config = config.api_bind(([127, 0, 0, 1], 0).into()).build()?;
        let server = serve_jobs(MemoryLocks::new(), &config).await?;
        anyhow::Ok(get(&server.address().to_string(), "/v1/jobs", host, token).status)
    };
    let token = "token-of-the-operators";
    assert_eq!(status(Config::builder(), "localhost", "").await?, 200);
    assert_eq!(status(Config::builder(), "a.invalid", "").await?, 403);
    assert_eq!(status(Config::builder().api_token(token), "a.invalid", token).await?, 200);
    assert_eq!(status(Config::builder().client_token(CLIENT_TOKEN), "localhost", "").await?, 401);
    Ok(())
}
