//! [`Connections`]: the connection pool, which is replaced when it has gone silent or its credentials are rejected.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once};
use std::time::Duration;

use kube::{Client, Config};
use parking_lot::Mutex;
use quorate_core::{BootClock, Clock as _, Instant};

/// The connections to an API server.
///
/// When a server or a load balancer vanishes, all pooled connections die silently at once. A renewal has time for only
/// one retry, which must not take another of them. `kube` cannot empty its pool, so this replaces the whole client.
/// That is also the only way to load a renewed client certificate.
pub(crate) struct Connections {
    config: Config,
    current: Arc<Mutex<Arc<Pool>>>,
}

struct Pool {
    client: Client,
    built_at: Instant,
    is_rejected: AtomicBool,
    responses: Mutex<Responses>,
    replaced: Once,
}

#[derive(Default)]
struct Responses {
    /// How long the last one took. Before the first, the pool has no connection that could have died.
    latency: Option<Duration>,
    /// When the first request after it was sent.
    awaited_since: Option<Instant>,
}

impl Responses {
    /// Whether nothing at all has been answered for much longer than the server has been taking.
    fn have_stopped(&self) -> bool {
        let (Some(latency), Some(since)) = (self.latency, self.awaited_since) else { return false };
        BootClock.now().since(since) >= SILENCE_MIN + latency * 2
    }
}

impl Connections {
    pub(crate) fn new(config: Config, client: Client) -> Self {
        Self { config, current: Arc::new(Mutex::new(Pool::shared(client))) }
    }

    pub(crate) fn namespace(&self) -> &str {
        &self.config.default_namespace
    }

    /// Begins a request.
    pub(crate) fn begin(&self) -> InFlight {
        let last = self.current.lock().clone();
        if last.is_rejected.load(Ordering::Relaxed) || last.responses.lock().have_stopped() {
            last.replaced.call_once(|| self.replace(last.client.clone()));
        }
        let pool = self.current.lock().clone();
        let sent = BootClock.now();
        pool.responses.lock().awaited_since.get_or_insert(sent);
        InFlight { pool, sent }
    }

    /// If no client can be built, `old` stays in use until the next unanswered or rejected request.
    fn replace(&self, old: Client) {
        let config = self.config.clone();
        let current = Arc::clone(&self.current);
        let replace = move || {
            let client = Client::try_from(config).unwrap_or(old);
            *current.lock() = Pool::shared(client);
        };
        let auth = &self.config.auth_info;
        if auth.exec.is_some() || auth.auth_provider.is_some() {
            // Building a client runs the credential plugin, which can block for seconds.
            tokio::task::spawn_blocking(replace);
        } else {
            replace();
        }
    }
}

impl Pool {
    fn shared(client: Client) -> Arc<Self> {
        Arc::new(Self {
            client,
            built_at: BootClock.now(),
            is_rejected: AtomicBool::new(false),
            responses: Mutex::default(),
            replaced: Once::new(),
        })
    }
}

/// A request that waits for its response. It keeps its connection even if the pool is replaced.
pub(crate) struct InFlight {
    pool: Arc<Pool>,
    sent: Instant,
}

impl InFlight {
    pub(crate) fn client(&self) -> &Client {
        &self.pool.client
    }

    /// Reports a failure that new credentials may fix.
    pub(crate) fn rejected(&self) {
        if BootClock.now().since(self.pool.built_at) >= RELOAD_EVERY {
            self.pool.is_rejected.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn answered(self) {
        let latency = Some(BootClock.now().since(self.sent));
        *self.pool.responses.lock() = Responses { latency, awaited_since: None };
    }
}

impl Drop for InFlight {
    /// A request that was cancelled early says nothing about the connections.
    fn drop(&mut self) {
        let mut responses = self.pool.responses.lock();
        if responses.awaited_since == Some(self.sent) && !responses.have_stopped() {
            responses.awaited_since = None;
        }
    }
}

/// The renewal of a lock with a TTL of 1 s is repeated after 333 ms.
const SILENCE_MIN: Duration = Duration::from_millis(250);

/// Credentials that stay invalid must not run the credential plugin for every request.
const RELOAD_EVERY: Duration = Duration::from_secs(5);
