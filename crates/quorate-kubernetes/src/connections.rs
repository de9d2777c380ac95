//! [`Connections`]: the connection pool, which is replaced after a request has gone unanswered or was rejected.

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
    is_suspect: AtomicBool,
    replaced: Once,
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
        if last.is_suspect.load(Ordering::Relaxed) {
            last.replaced.call_once(|| self.replace(last.client.clone()));
        }
        InFlight { pool: self.current.lock().clone(), waiting_since: Some(BootClock.now()) }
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
            is_suspect: AtomicBool::new(false),
            replaced: Once::new(),
        })
    }
}

/// A request that waits for its response. Callers have deadlines of their own, so a timeout shows only as a drop.
pub(crate) struct InFlight {
    pool: Arc<Pool>,
    waiting_since: Option<Instant>,
}

impl InFlight {
    pub(crate) fn client(&self) -> &Client {
        &self.pool.client
    }

    /// Reports a failure that new credentials may fix.
    pub(crate) fn rejected(&self) {
        if BootClock.now().since(self.pool.built_at) >= RELOAD_EVERY {
            self.pool.is_suspect.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn answered(mut self) {
        self.waiting_since = None;
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        if self.waiting_since.is_some_and(|since| BootClock.now().since(since) >= SILENCE_MIN) {
            self.pool.is_suspect.store(true, Ordering::Relaxed);
        }
    }
}

/// A request that is dropped sooner was merely cancelled. The renewal of a lock with a TTL of 1 s waits for 333 ms.
const SILENCE_MIN: Duration = Duration::from_millis(250);

/// Credentials that stay invalid must not run the credential plugin for every request.
const RELOAD_EVERY: Duration = Duration::from_secs(5);
