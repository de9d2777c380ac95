//! Retries and hedges calls across the servers of a cluster, any of which may hang.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::select_ok;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::time::{Instant, sleep_until};

use crate::api::Connection;
use crate::cluster_check::{ClusterCheck, OwnCluster};
use crate::cluster_choice::{address_of, choose};
use crate::error::CallError;
use crate::tls::EtcdTls;

/// The servers of one etcd cluster. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct Servers(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// One connection for each server. Invariant: not empty.
    connections: Vec<Connection>,
    /// The `host:port` of each.
    addresses: Vec<String>,
    cluster: OwnCluster,
    /// The server that answered last.
    current: AtomicUsize,
    /// How long that response took.
    latency_ms: AtomicU64,
}

impl Servers {
    /// Connects to each server when a call needs it. Fails if `urls` is empty or has a malformed URL.
    pub(crate) fn new(
        urls: impl Iterator<Item = String>,
        tls: Option<&EtcdTls>,
    ) -> Result<Self, String> {
        let cluster = OwnCluster::default();
        let mut connections = Vec::new();
        let mut addresses = Vec::new();
        for url in urls {
            let address = address_of(&url);
            let check = ClusterCheck::new(Arc::clone(&cluster), address.clone());
            connections.push(Connection::lazy(&url, tls, check)?);
            addresses.push(address);
        }
        if connections.is_empty() {
            return Err("name at least one etcd server".to_owned());
        }
        Ok(Self(Arc::new(Shared {
            connections,
            addresses,
            cluster,
            current: AtomicUsize::new(0),
            latency_ms: AtomicU64::new(0),
        })))
    }

    /// Decides whose responses count. It must have succeeded before any other call.
    pub(crate) async fn choose_cluster(&self) -> Result<(), CallError> {
        let Shared { connections, addresses, cluster, .. } = &*self.0;
        if cluster.get().is_some() || connections.len() == 1 {
            return Ok(());
        }
        match choose(addresses, connections).await {
            // These are gRPC proxies, which don't tell, so the first response from behind them decides.
            Ok(0) => Ok(()),
            Ok(id) => {
                cluster.get_or_init(|| id);
                Ok(())
            }
            Err(error) => {
                // As in `ask_in_turn`, so that a caller's retries don't spin.
                tokio::time::sleep(NEXT_AFTER).await;
                Err(error)
            }
        }
    }

    /// Makes a call that must not take effect more than once. The server that answered last gets it. If
    /// there is no connection to that server, the call has no effect, and the next one gets it.
    ///
    /// # Errors
    ///
    /// The call may have taken effect.
    pub(crate) async fn ask_once<T, F>(
        &self,
        call: impl Fn(Connection) -> F,
    ) -> Result<T, CallError>
    where
        F: Future<Output = Result<T, CallError>>,
    {
        let Shared { connections, current, .. } = &*self.0;
        let first = current.load(Ordering::Relaxed);
        let mut answer = call(connections[first].clone()).await;
        for server in (first + 1..connections.len()).chain(0..first) {
            if !answer.as_ref().is_err_and(|error| error.is_unsent) {
                break;
            }
            answer = call(connections[server].clone()).await;
            current.store(server, Ordering::Relaxed);
        }
        answer
    }

    /// Makes a call that may take effect more than once, and repeats it every [`REPEAT_AFTER`] while it is pending.
    /// The first success counts. The caller must set a timeout.
    ///
    /// Followers forward requests to their leader. If that one hangs, the requests are lost, and stay pending long
    /// after etcd has elected a new leader. Earlier attempts stay open, because etcd may just be slow. For the same
    /// reason, only the failure of the original attempt ends the call: a busy etcd may refuse the repeats.
    pub(crate) async fn ask<T, E, F>(&self, call: impl Fn(Connection) -> F) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        tokio::select! {
            biased;
            answer = self.ask_in_turn(&call) => answer,
            answer = self.repeat(&call) => Ok(answer),
        }
    }

    /// How long to wait before another attempt. A response that takes as long as the last one is not overdue.
    fn patience(&self, at_least: Duration) -> Duration {
        at_least.max(Duration::from_millis(self.0.latency_ms.load(Ordering::Relaxed)) * 3 / 2)
    }

    /// Begins another attempt after each [`REPEAT_AFTER`], until one of them succeeds.
    async fn repeat<T, E, F>(&self, call: &impl Fn(Connection) -> F) -> T
    where
        F: Future<Output = Result<T, E>>,
    {
        let mut attempts = FuturesUnordered::new();
        let mut next = Instant::now() + self.patience(REPEAT_AFTER);
        loop {
            tokio::select! {
                biased;
                Some(answer) = attempts.next() => {
                    if let Ok(answer) = answer {
                        return answer;
                    }
                }
                () = sleep_until(next), if attempts.len() < REPEATS_MAX => {
                    attempts.push(self.ask_in_turn(call));
                    next = Instant::now() + self.patience(REPEAT_AFTER);
                }
            }
        }
    }

    /// Sends a call to the server that answered last, and to one more server after each [`NEXT_AFTER`] without a
    /// response. Fails only when it has failed on every server.
    async fn ask_in_turn<T, E, F>(&self, call: &impl Fn(Connection) -> F) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        let Shared { connections, current, .. } = &*self.0;
        let first = current.load(Ordering::Relaxed);
        let order = (first..connections.len()).chain(0..first);
        let calls = order.zip(0..).map(|(server, turn)| {
            Box::pin(async move {
                if turn > 0 {
                    tokio::time::sleep(self.patience(NEXT_AFTER) * turn).await;
                }
                let sent = Instant::now();
                let mut answer = call(connections[server].clone()).await;
                if answer.is_err() {
                    // For example because the cluster has just changed its leader.
                    tokio::time::sleep(NEXT_AFTER).await;
                    answer = call(connections[server].clone()).await;
                }
                answer.inspect(|_| {
                    current.store(server, Ordering::Relaxed);
                    self.0
                        .latency_ms
                        .store(quorate_core::millis(sent.elapsed()), Ordering::Relaxed);
                })
            })
        });
        select_ok(calls).await.map(|(answer, _)| answer)
    }
}

pub(crate) async fn within<T>(
    wait: Duration,
    call: impl Future<Output = Result<T, CallError>>,
) -> Result<T, CallError> {
    tokio::time::timeout(wait, call).await.unwrap_or_else(|_| {
        let text = "etcd did not respond in time".to_owned();
        Err(CallError { text, is_unsent: false, is_refused: false })
    })
}

/// How long a call waits for etcd, unless it is a renewal.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// The pending repeats of one call.
const REPEATS_MAX: usize = 9;

/// How long a server may take before the next one is asked, too. With the default policy, failover keeps the
/// role if its lock is extended within 400 ms.
const NEXT_AFTER: Duration = Duration::from_millis(100);

/// How long a call may be pending before it is sent again: half of etcd's default election timeout.
const REPEAT_AFTER: Duration = Duration::from_millis(500);

#[cfg(test)]
mod tests {
    use std::future::pending;

    use quorate_failover::FailoverPolicy;
    use tokio::time::{sleep, timeout, timeout_at};
    use tonic::codegen::http::uri::PathAndQuery;

    use super::*;
    use crate::api::Done;

    #[tokio::test(start_paused = true)]
    async fn calls_leave_a_silent_server_and_stay_with_the_next_one() {
        let servers = three_servers();
        let asked = AtomicUsize::new(0);
        let began = Instant::now();
        let answer = servers.ask(async |_| match asked.fetch_add(1, Ordering::Relaxed) {
            0 | 1 => pending().await,
            number => Ok::<_, String>(number),
        });
        assert_eq!(answer.await, Ok(2));
        let left = FailoverPolicy::default().tolerated_silence().saturating_sub(began.elapsed());
        assert!(left > Duration::from_millis(100), "too late for failover to keep the role");
        assert_eq!(servers.0.current.load(Ordering::Relaxed), 2);

        let began = Instant::now();
        assert_eq!(
            servers.ask(async |_| Ok::<_, String>("the same server")).await,
            Ok("the same server")
        );
        assert_eq!(
            (began.elapsed(), servers.0.current.load(Ordering::Relaxed)),
            (Duration::ZERO, 2)
        );
        let refused: Result<(), _> = servers.ask(async |_| Err("no leader".to_owned())).await;
        assert_eq!(refused, Err("no leader".to_owned()));
    }

    fn three_servers() -> Servers {
        // Nothing connects to these addresses.
        let urls = (1..4).map(|port| format!("http://127.0.0.1:{port}"));
        Servers::new(urls, None).expect("three addresses")
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_that_a_hanging_leader_has_swallowed_reaches_the_next_leader() {
        let servers = three_servers();
        let elected = Instant::now() + Duration::from_millis(1_750);
        let answer = servers.ask(async |_| {
            if Instant::now() < elected {
                pending::<()>().await;
            }
            Ok::<_, String>("from the next leader")
        });
        let answer = timeout_at(elected + Duration::from_millis(500), answer).await;
        assert_eq!(answer, Ok(Ok("from the next leader")));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_response_counts_although_the_call_was_repeated() {
        let servers = three_servers();
        let asked = AtomicUsize::new(0);
        let answer = servers.ask(async |_| {
            let number = asked.fetch_add(1, Ordering::Relaxed);
            sleep(Duration::from_millis(4_900)).await;
            Ok::<_, String>(number)
        });
        assert_eq!(timeout(Duration::from_secs(5), answer).await, Ok(Ok(0)));
        assert_eq!(asked.load(Ordering::Relaxed), 30, "ten times to each server");

        let next = servers.ask(async |_| {
            asked.fetch_add(1, Ordering::Relaxed);
            sleep(Duration::from_millis(4_900)).await;
            Ok::<_, String>(())
        });
        assert_eq!(next.await, Ok(()));
        assert_eq!(asked.load(Ordering::Relaxed), 31, "it is known to be slow");
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_response_counts_although_the_repeats_are_refused() {
        let servers = three_servers();
        let asked = AtomicUsize::new(0);
        let answer = servers.ask(async |_| {
            if asked.fetch_add(1, Ordering::Relaxed) > 0 {
                return Err("too many requests");
            }
            sleep(Duration::from_millis(1_200)).await;
            Ok("the slow response")
        });
        assert_eq!(answer.await, Ok("the slow response"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_that_is_not_idempotent_is_not_repeated_while_it_is_pending() {
        let servers = three_servers();
        let asked = AtomicUsize::new(0);
        let answer = servers.ask_once(async |_| {
            asked.fetch_add(1, Ordering::Relaxed);
            pending::<Result<(), CallError>>().await
        });
        assert!(timeout(Duration::from_secs(5), answer).await.is_err());
        assert_eq!(asked.load(Ordering::Relaxed), 1);
    }

    #[tokio::test]
    async fn without_certificates_only_plain_http_is_accepted() {
        for (url, expected) in [
            ("https://127.0.0.1:1", "connect_tls"),
            ("HTTPS://127.0.0.1:1", "connect_tls"),
            ("grpcs://127.0.0.1:1", "must begin with http://"),
            ("127.0.0.1:1", "must begin with http://"),
        ] {
            let urls = ["http://127.0.0.1:2", url].map(str::to_owned);
            let error = Servers::new(urls.into_iter(), None).expect_err(url);
            assert!(error.contains(url) && error.contains(expected), "{error}");
        }
        let with_password = "https://user:secret@127.0.0.1:1".to_owned();
        let error = Servers::new(std::iter::once(with_password), None).unwrap_err();
        assert!(error.contains("127.0.0.1:1") && !error.contains("secret"), "{error}");
    }

    #[tokio::test]
    async fn a_call_is_repeated_only_if_it_was_not_sent() {
        let servers = three_servers();
        let asked = AtomicUsize::new(0);
        let answer = servers.ask_once(async |mut server: Connection| {
            asked.fetch_add(1, Ordering::Relaxed);
            server.try_call::<Done, Done>(PathAndQuery::from_static("/none"), Done {}).await
        });
        answer.await.expect_err("nothing connects to these addresses");
        assert_eq!(asked.load(Ordering::Relaxed), 3);
        let answer = servers.ask_once(async |_| {
            asked.fetch_add(1, Ordering::Relaxed);
            Err::<(), _>(CallError {
                text: "cut off".to_owned(),
                is_unsent: false,
                is_refused: false,
            })
        });
        assert_eq!(
            (answer.await.map_err(|error| error.text), asked.load(Ordering::Relaxed)),
            (Err("cut off".to_owned()), 4)
        );
    }
}
