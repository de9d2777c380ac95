//! [`Proxy`]: counts and delays the traffic to a server on loopback, and loses responses or whole connections.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use tokio::net::TcpListener;

use crate::relay::{Direction, Faults, relay};

/// A TCP proxy. It runs until its runtime ends.
#[derive(Debug, Clone)]
pub struct Proxy {
    /// Its `host:port`.
    pub address: String,
    traffic: Arc<Mutex<ProxyTraffic>>,
}

/// What a [`Proxy`] has seen, and what it does from now on.
#[derive(Debug, Default)]
pub struct ProxyTraffic {
    /// How many connections were opened.
    pub connections: u32,
    /// The size of all responses.
    pub response_bytes: usize,
    /// The connections up to this number stay open, but carry no requests.
    pub forgotten: u32,
    /// So many of the next commits reach PostgreSQL, but their connections break before the response.
    pub commits_to_lose: u32,
    /// So many of the next commits reach PostgreSQL without their last message, as if the client had stalled.
    pub commits_to_stall: u32,
    /// How long each request waits, one after the other.
    pub request_delay: Duration,
    /// How late each response arrives, except for a TLS handshake.
    pub response_delay: Duration,
    requests: String,
}

impl Proxy {
    /// Forwards to `server`, such as `127.0.0.1:5432`, at first without a fault.
    ///
    /// # Panics
    ///
    /// If no port is free, or `server` is no address.
    pub async fn start(server: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("it is bound").to_string();
        let proxy = Self { address, traffic: Arc::default() };
        tokio::spawn(proxy.clone().listen(listener, server.parse().expect("an address")));
        proxy
    }

    async fn listen(self, listener: TcpListener, server: SocketAddr) {
        while let Ok((client, _)) = listener.accept().await {
            self.traffic().connections += 1;
            let number = self.traffic().connections;
            let connection = Connection { proxy: self.clone(), number, fate: OnceLock::new() };
            tokio::spawn(relay(client, &[], server, connection));
        }
    }

    /// The URL of PostgreSQL behind this proxy.
    #[must_use]
    pub fn postgres_url(&self) -> String {
        format!("postgres://postgres@{}/postgres", self.address)
    }

    /// Its counters and faults.
    pub fn traffic(&self) -> MutexGuard<'_, ProxyTraffic> {
        self.traffic.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How often the requests have named `function`.
    #[must_use]
    pub fn calls(&self, function: &str) -> usize {
        self.traffic().requests.matches(function).count()
    }

    /// As a NAT gateway does with idle connections. New ones work.
    pub fn forget_connections(&self) {
        let mut traffic = self.traffic();
        traffic.forgotten = traffic.connections;
    }
}

struct Connection {
    proxy: Proxy,
    number: u32,
    fate: OnceLock<Fate>,
}

enum Fate {
    BreaksAtNextResponse,
    Stalls,
}

impl Faults for Connection {
    async fn pass(&self, direction: Direction, bytes: &mut Vec<u8>) -> io::Result<Duration> {
        const TLS_HANDSHAKE: [u8; 3] = [22, 3, 3];
        match (self.fate.get(), direction) {
            (Some(Fate::Stalls), _) => std::future::pending().await,
            (Some(Fate::BreaksAtNextResponse), Direction::Response) => {
                Err(io::ErrorKind::ConnectionReset.into())
            }
            (None, Direction::Response) => {
                let mut traffic = self.proxy.traffic();
                traffic.response_bytes += bytes.len();
                let is_handshake = bytes.starts_with(&TLS_HANDSHAKE);
                Ok(if is_handshake { Duration::ZERO } else { traffic.response_delay })
            }
            (_, Direction::Request) => {
                let delay = self.inspect_request(bytes);
                if !delay.is_zero() && !bytes.is_empty() {
                    tokio::time::sleep(delay).await;
                }
                Ok(Duration::ZERO)
            }
        }
    }
}

impl Connection {
    /// Returns how long the request must wait.
    fn inspect_request(&self, request: &mut Vec<u8>) -> Duration {
        /// The length of the message that ends a statement.
        const SYNC: usize = 5;
        let mut traffic = self.proxy.traffic();
        if self.number <= traffic.forgotten {
            request.clear();
        }
        let text = String::from_utf8_lossy(request);
        traffic.requests.push_str(&text);
        let is_commit = text.contains("CALL quorate_commit");
        if is_commit && take_one(&mut traffic.commits_to_lose) {
            self.fate.get_or_init(|| Fate::BreaksAtNextResponse);
        } else if is_commit && take_one(&mut traffic.commits_to_stall) {
            request.truncate(request.len() - SYNC);
            self.fate.get_or_init(|| Fate::Stalls);
        }
        traffic.request_delay
    }
}

const fn take_one(count: &mut u32) -> bool {
    let has_one = *count > 0;
    *count = count.saturating_sub(1);
    has_one
}
