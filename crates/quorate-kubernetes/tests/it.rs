//! `KubernetesLocks` over a real API server, and over a mock for the responses that are hard to provoke.

#![allow(clippy::unwrap_used, reason = "helpers of tests are tests")]

#[path = "../../quorate-core/tests/support/clocks.rs"]
mod clocks;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kube::config::{KubeConfigOptions, Kubeconfig};
use parking_lot::Mutex;
use quorate_core::{FencingToken, LockService as _, Unanswered};
use quorate_kubernetes::{KubernetesLocks, RBAC};
use quorate_lock::{check_lock_service_pair, repeat};
use quorate_tests::{PATIENCE, Proxy, Server, apply_rbac, kubernetes, kubernetes_call};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::Barrier;
use tokio::time::{Instant, sleep, timeout};

use crate::clocks::without_stalls;

async fn connect(server: &Server, user: &str, namespace: &str) -> KubernetesLocks {
    let file = Kubeconfig::read_from(server.path(user)).unwrap();
    let mut config =
        kube::Config::from_custom_kubeconfig(file, &KubeConfigOptions::default()).await.unwrap();
    namespace.clone_into(&mut config.default_namespace);
    KubernetesLocks::with_config(config).unwrap()
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: &Result<T, Unanswered>, text: &str) {
    assert!(matches!(result, Err(Unanswered::Refused(why)) if why.contains(text)), "{result:?}");
}

/// One test, because the server takes seconds to start.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_suite_passes_with_the_shipped_permissions_and_errors_name_their_cause() {
    let Some(mut server) = kubernetes() else { return };
    apply_rbac(&server, RBAC);
    let one = connect(&server, "quorate", "default").await;
    let other = connect(&server, "quorate", "default").await;
    let allowed = async {
        while one.holder("x").await.is_err() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, allowed).await.expect("the role takes effect");
    assert_eq!(check_lock_service_pair(&one, &other, "Shop").await, Ok(()));

    let stranger = connect(&server, "stranger", "default").await;
    assert_refused(&stranger.try_lock("x", "a", PATIENCE).await, "cannot get resource \"leases\"");
    let seen = stranger.changed("x", 0, PATIENCE).await.unwrap();
    assert_refused(&stranger.changed("x", seen, PATIENCE).await, "cannot list resource");
    let nowhere = connect(&server, "admin", "missing").await;
    assert_refused(&nowhere.try_lock("x", "a", PATIENCE).await, "namespaces \"missing\" not found");
    let large = repeat(PATIENCE, || one.compare_and_swap("large", 0, vec![0; 2 << 20])).await;
    assert_refused(&large, "Too long");
    assert!(one.try_lock(&"a".repeat(245), "a\0", PATIENCE).await.unwrap().is_some());

    // A waiter learns of an expiry, although the server reports none.
    let ttl = Duration::from_secs(2);
    let first = one.try_lock("left", "a", ttl).await.unwrap().unwrap();
    let mut seen = 0;
    let taken = async {
        loop {
            seen = other.changed("left", seen, PATIENCE * 2).await.unwrap();
            if let Some(token) = other.try_lock("left", "b", PATIENCE).await.unwrap() {
                return token;
            }
        }
    };
    let second = timeout(PATIENCE, taken).await.expect("the waiter is woken");
    assert!(second > first);
    assert_eq!(repeat(PATIENCE, || one.extend("left", first)).await, Ok(false));

    let lease = "/apis/coordination.k8s.io/v1/namespaces/default/leases/quorate-left";
    assert_eq!(kubernetes_call(&server, "DELETE", lease, ""), Some(200));
    assert_eq!(repeat(PATIENCE, || other.extend("left", second)).await, Ok(false));

    // As in a new namespace.
    let counter = "/apis/coordination.k8s.io/v1/namespaces/default/leases/quorate.tokens";
    assert_eq!(kubernetes_call(&server, "DELETE", counter, ""), Some(200));
    assert!(
        repeat(PATIENCE, || other.try_lock("left", "b", PATIENCE)).await.unwrap() > Some(second)
    );

    server.kill();
    assert!(matches!(one.extend("left", first).await, Err(Unanswered::Unknown(_))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_calls_get_distinct_tokens_and_renew_together() {
    let Some(server) = kubernetes() else { return };
    apply_rbac(&server, RBAC);
    let admin = connect(&server, "admin", "default").await;
    let acquire = async |number: u32| {
        let name = number.to_string();
        repeat(PATIENCE, || admin.try_lock(&name, "a", PATIENCE)).await.unwrap().unwrap()
    };
    let tokens = join_all((0..40).map(acquire)).await;
    assert_eq!(std::collections::BTreeSet::from_iter(&tokens).len(), 40);

    let locks = connect(&server, "quorate", "default").await;
    let renewals = join_all((0..8).map(|_| locks.extend_within("0", tokens[0], PATIENCE))).await;
    assert_eq!(renewals, vec![Ok(true); 8]);
    assert_eq!(locks.extend_within("0", tokens[1], PATIENCE).await, Ok(false));
}

#[test]
fn requests_are_bounded_and_a_renewal_waits_behind_none_of_them() {
    without_stalls(async {
        let (locks, requests) = mock(|line, _| match line.starts_with("PATCH") {
            true => ("200 OK", "{}"),
            false => ("429 Too Many Requests\r\nRetry-After: 60", ""),
        })
        .await;
        let renewal = async {
            while requests.lock().len() < 16 {
                sleep(Duration::from_millis(5)).await;
            }
            locks.extend("lock", FencingToken(7)).await
        };
        tokio::select! {
            biased;
            _ = join_all((0..100).map(|_| locks.get("key"))) => panic!("the renewal has waited"),
            renewed = renewal => assert_eq!(renewed, Ok(true)),
        }
        assert_eq!(requests.lock().len(), 17);
    });
}

#[test]
fn a_slow_server_keeps_its_connections() {
    without_stalls(async {
        let proxy = Proxy::start(server_with_keep_alive().await).await;
        proxy.traffic().response_delay = Duration::from_millis(800);
        let config = kube::Config::new(format!("http://{}", proxy.address).parse().unwrap());
        let locks = KubernetesLocks::with_config(config).unwrap();
        join_all((0..8).map(|_| locks.get("key"))).await;
        for _ in 0..3 {
            assert!(timeout(Duration::from_millis(400), locks.get("key")).await.is_err());
            assert_eq!(locks.get("key").await, Ok(None));
        }
        assert_eq!(proxy.traffic().connections, 8);
    });
}

async fn server_with_keep_alive() -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            tokio::spawn(async move {
                let (head, body) = NOT_FOUND;
                let response =
                    format!("HTTP/1.1 {head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
                while let Ok(1..) = socket.read(&mut [0; 4096]).await {
                    let _ = socket.write_all(response.as_bytes()).await;
                }
            });
        }
    });
    address
}

#[tokio::test]
async fn requests_go_through_the_configured_proxy() {
    let proxy = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut config =
        kube::Config::new(format!("http://{}", server_with_keep_alive().await).parse().unwrap());
    config.proxy_url = Some(format!("http://{}", proxy.local_addr().unwrap()).parse().unwrap());
    let locks = KubernetesLocks::with_config(config).unwrap();
    tokio::spawn(async move { locks.get("key").await });
    let mut method = [0; 7];
    timeout(PATIENCE, proxy.accept())
        .await
        .unwrap()
        .unwrap()
        .0
        .read_exact(&mut method)
        .await
        .unwrap();
    assert_eq!(&method, b"CONNECT");
}

type Requests = Arc<Mutex<Vec<(Instant, String)>>>;

/// A server that answers each request as `respond` says: with a status line and headers, and a body.
async fn mock(
    respond: fn(&str, usize) -> (&'static str, &'static str),
) -> (KubernetesLocks, Requests) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config =
        kube::Config::new(format!("http://{}", listener.local_addr().unwrap()).parse().unwrap());
    let requests = Requests::default();
    let log = requests.clone();
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            let mut bytes = [0; 4096];
            let length = socket.read(&mut bytes).await.unwrap();
            let line = String::from_utf8_lossy(&bytes[..length])
                .lines()
                .next()
                .unwrap_or_default()
                .to_owned();
            let (head, body) = respond(&line, log.lock().len());
            log.lock().push((Instant::now(), line));
            let response = format!(
                "HTTP/1.1 {head}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            );
            socket.write_all(response.as_bytes()).await.unwrap();
            let _ = socket.read_to_end(&mut Vec::new()).await;
        }
    });
    (KubernetesLocks::with_config(config).unwrap(), requests)
}

const NOT_FOUND: (&str, &str) = ("404 Not Found", r#"{"kind":"Status","reason":"NotFound"}"#);

#[test]
fn a_throttled_request_is_repeated_after_the_time_that_the_server_names() {
    without_stalls(async {
        let (locks, requests) = mock(|_, number| match number {
            0 => ("429 Too Many Requests\r\nRetry-After: 2", "try again later"),
            2 => ("429 Too Many Requests\r\nRetry-After: 60", ""),
            _ => NOT_FOUND,
        })
        .await;
        assert_eq!(locks.get("key").await, Ok(None));
        assert!(locks.get("key").await.unwrap_err().to_string().contains("throttling"));
        assert_eq!(locks.get("other").await, Ok(None), "a 429 delays only its own request");
        let requests = requests.lock();
        assert_eq!(requests.len(), 4);
        assert!(requests[1].0 - requests[0].0 >= Duration::from_secs(2));
    });
}

#[test]
fn a_server_that_is_shutting_down_does_not_hold_up_the_next_connection() {
    without_stalls(async {
        let (locks, _) = mock(|_, number| match number {
            0 => ("429 Too Many Requests\r\nRetry-After: 60", "apiserver is shutting down"),
            _ => NOT_FOUND,
        })
        .await;
        assert_eq!(locks.get("key").await, Ok(None));
    });
}

/// A server that has just started throttles lists until it has filled its cache.
#[tokio::test]
async fn a_throttled_list_does_not_hold_up_other_requests() {
    let (locks, _) = mock(|line, _| {
        let is_list = line.contains("labelSelector");
        if is_list { ("429 Too Many Requests\r\nRetry-After: 60", "") } else { NOT_FOUND }
    })
    .await;
    let mut seen = 0;
    let throttled = async {
        loop {
            match locks.changed("key", seen, Duration::from_millis(100)).await {
                Ok(state) => seen = state,
                Err(error) => return error.to_string(),
            }
        }
    };
    let error = timeout(Duration::from_secs(60), throttled).await.unwrap();
    assert!(error.contains("throttling"), "{error}");
    assert_eq!(locks.get("key").await, Ok(None));
}

#[tokio::test]
async fn a_write_that_times_out_is_unknown_and_not_repeated() {
    let (locks, requests) =
        mock(|line, _| if line.starts_with("GET") { NOT_FOUND } else { ("504 Timeout", "") }).await;
    assert!(matches!(
        locks.compare_and_swap("key", 0, Vec::new()).await,
        Err(Unanswered::Unknown(_))
    ));
    assert_eq!(requests.lock().len(), 2);
}

#[tokio::test]
async fn the_404_of_a_proxy_is_not_a_free_lock() {
    let (locks, _) = mock(|_, _| ("404 Not Found", "no such route")).await;
    assert_refused(&locks.holder("lock").await, "no such route");
}

#[tokio::test]
async fn an_expired_watch_is_replaced_by_a_new_list() {
    let (locks, _) = mock(|line, number| match (line.contains("watch=true"), line.contains("configmaps") && number > 3) {
        (true, _) => ("200 OK", "{\"type\":\"ERROR\",\"object\":{\"kind\":\"Status\",\"code\":410}}\n"),
        (false, false) => ("200 OK", r#"{"metadata":{"resourceVersion":"1"},"items":[]}"#),
        (false, true) => ("200 OK", r#"{"metadata":{"resourceVersion":"2"},"items":[{"metadata":{"name":"quorate-key"}}]}"#),
    })
    .await;
    let seen = locks.changed("key", 0, PATIENCE).await.unwrap();
    assert_ne!(locks.changed("key", seen, PATIENCE).await.unwrap(), seen);
}

/// A Lease that, by its own date, expired long ago.
fn overdue_lease(version: usize) -> (&'static str, &'static str) {
    let lease = format!(
        r#"{{"apiVersion":"coordination.k8s.io/v1","kind":"Lease",
        "metadata":{{"name":"x","resourceVersion":"{version}","annotations":{{"quorate-token":"7","quorate-ttl-ms":"2000"}}}},
        "spec":{{"holderIdentity":"pod","renewTime":"2020-01-01T00:00:00.000000Z"}}}}"#
    );
    ("200 OK", lease.leak())
}

#[test]
fn a_new_process_tells_a_dead_holder_of_a_job_from_one_with_a_slow_clock() {
    without_stalls(async {
        let lock = quorate_core::internal::reserved_names::job_lock("report");
        let (dead, _) = mock(|_, _| overdue_lease(1)).await;
        assert_eq!(dead.holder(&lock).await, Ok(None));
        let (renewing, _) = mock(|_, number| overdue_lease(number)).await;
        let holder = timeout(PATIENCE, renewing.holder(&lock)).await.unwrap();
        assert_eq!(holder.unwrap().unwrap().0, "pod");
    });
}

#[test]
fn a_cancelled_query_does_not_make_the_next_one_name_a_dead_holder() {
    without_stalls(async {
        let lock = quorate_core::internal::reserved_names::job_lock("report");
        let (dead, requests) = mock(|line, _| {
            let path = line.split([' ', '?']).nth(1).unwrap();
            let name = path.rsplit('/').next().unwrap();
            let (head, lease) = overdue_lease(1);
            (head, lease.replace("\"x\"", &format!("{name:?}")).leak())
        })
        .await;
        let is_observing = async {
            while requests.lock().len() < 2 {
                sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::select! {
            biased;
            () = is_observing => {}
            holder = dead.holder(&lock) => panic!("returned before the TTL: {holder:?}"),
        }
        assert_eq!(dead.holder(&lock).await, Ok(None));
    });
}

/// A server whose connections go silent after one response. The first `pooled` of them respond together, so that the
/// client has to open them all.
async fn mock_with_dying_connections(pooled: usize) -> KubernetesLocks {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        let mut barriers = std::iter::repeat_n(Arc::new(Barrier::new(pooled)), pooled);
        while let Ok((mut socket, _)) = listener.accept().await {
            let barrier = barriers.next();
            tokio::spawn(async move {
                socket.read_u8().await.unwrap();
                if let Some(barrier) = barrier {
                    barrier.wait().await;
                }
                let (head, body) = NOT_FOUND;
                let response =
                    format!("HTTP/1.1 {head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
                socket.write_all(response.as_bytes()).await.unwrap();
                let _ = socket.read_to_end(&mut Vec::new()).await;
            });
        }
    });
    KubernetesLocks::with_config(kube::Config::new(url.parse().unwrap())).unwrap()
}

#[test]
fn the_retry_of_an_unanswered_request_gets_a_new_connection() {
    without_stalls(async {
        let locks = mock_with_dying_connections(4).await;
        futures_util::future::try_join_all((0..4).map(|_| locks.get("key"))).await.unwrap();
        while timeout(Duration::from_secs(1), locks.get("key")).await == Ok(Ok(None)) {}
        assert_eq!(locks.get("key").await, Ok(None));
    });
}

/// A server that sends `rejection` to the first credentials that it sees, and a client whose plugin issues new ones on
/// each run. Like a client certificate, a token without an expiry date is loaded only when the client is built.
#[cfg(unix)]
async fn mock_with_expired_credentials(rejection: &'static str) -> KubernetesLocks {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        let mut expired = None;
        while let Ok((mut socket, _)) = listener.accept().await {
            let mut bytes = [0; 4096];
            let length = socket.read(&mut bytes).await.unwrap();
            let request = String::from_utf8_lossy(&bytes[..length]);
            let Some(token) = request.lines().find(|line| line.contains("Bearer")) else {
                continue;
            };
            let is_expired = expired.get_or_insert_with(|| token.to_owned()) == token;
            let (head, body) = if is_expired { (rejection, "") } else { NOT_FOUND };
            let response = format!("HTTP/1.1 {head}\r\nConnection: close\r\n\r\n{body}");
            let _ = socket.write_all(response.as_bytes()).await;
        }
    });
    let plugin = serde_json::json!({
        "apiVersion": "client.authentication.k8s.io/v1",
        "command": "sh",
        "args": ["-c", r#"printf '{"status":{"token":"%s"}}' $$"#],
        "interactiveMode": "Never",
    });
    let mut config = kube::Config::new(url.parse().unwrap());
    config.auth_info.exec = Some(serde_json::from_value(plugin).unwrap());
    KubernetesLocks::with_config(config).unwrap()
}

#[cfg(unix)]
#[tokio::test]
async fn rejected_credentials_are_loaded_again() {
    let recovers = async |rejection| {
        let locks = mock_with_expired_credentials(rejection).await;
        locks.get("key").await.expect_err(rejection);
        let accepted = async {
            while locks.get("key").await.is_err() {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(PATIENCE, accepted).await.expect(rejection);
    };
    tokio::join!(recovers("401 Unauthorized"), recovers("403 Forbidden"), recovers("broken"));
}
