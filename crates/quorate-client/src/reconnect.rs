//! [`Reconnector`]: connects to one node at a time, and reconnects to the next one, with backoff, if that node fails.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_core::internal::Backoff;
use quorate_core::{ClusterId, NodeId, Rng, StoreFuture, Unanswered, entropy};
use quorate_dist_state::internal::{LifecycleHooks, ShutdownSteps};
use quorate_wire::{ClientHello, ClientRefusal};

use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::connection::Connection;
use crate::error::{DialError, Unreachable};

#[derive(Debug)]
pub(crate) struct Reconnector {
    /// Invariant: not empty.
    addresses: Vec<String>,
    /// The hello to the first node.
    hello: ClientHello,
    /// The CA file, for TLS.
    tls_ca: Option<PathBuf>,
    current: watch::Sender<Current>,
    /// Wakes the waiting calls when dialing has ended. `current` would wake them in a random order, which the simulator
    /// cannot repeat.
    dialed: Notify,
    /// The number of successive failures to connect to a node or to use it.
    failures: AtomicU32,
    /// The refusal of the cluster that has replaced this client's own. Once it is set, every call fails.
    replaced: OnceLock<Unreachable>,
    shutdown: ShutdownSteps,
}

#[derive(Debug)]
struct Current {
    connection: Option<Arc<Connection>>,
    dialing: bool,
    /// The address to dial next.
    next: usize,
    /// The cluster of the first node that accepted this client.
    cluster: ClusterId,
    /// Why the last attempt to dial failed.
    last: Unreachable,
    /// Whether every node has refused this client permanently.
    refused: bool,
    /// Set if a node of another cluster has responded since the last connection.
    foreign: Option<ForeignCluster>,
}

/// How long a client has been finding another cluster in place of its own.
#[derive(Debug)]
struct ForeignCluster {
    since: Instant,
    /// The attempts to dial since then.
    attempts: usize,
}

impl Current {
    fn open(&self) -> Option<Arc<Connection>> {
        self.connection.clone().filter(|connection| connection.is_open())
    }

    fn is_responsive(&self) -> bool {
        self.open().is_some_and(|connection| !connection.is_silent())
    }

    /// Uses a new connection, unless the node of the current one has responded after all.
    fn switch_to(&mut self, connection: Arc<Connection>) {
        if self.is_responsive() {
            return connection.close();
        }
        if let Some(silent) = self.open() {
            silent.close();
        }
        self.connection = Some(connection);
    }

    /// Counts the attempt that has just failed, and returns whether another cluster has replaced this client's own.
    ///
    /// One foreign node proves nothing, because its address may only have been reused while a node restarts. And some
    /// addresses may never respond again, as after the loss of a quorum.
    fn finds_replacement(&mut self, addresses: usize) -> bool {
        if self.open().is_some() {
            return false;
        }
        if let Some(foreign) = &mut self.foreign {
            foreign.attempts += 1;
        }
        if !matches!(self.last.why, DialError::Refused(ClientRefusal::ForeignCluster { .. })) {
            return false;
        }
        let now = Instant::now();
        let foreign = self.foreign.get_or_insert(ForeignCluster { since: now, attempts: 0 });
        foreign.attempts >= addresses && now - foreign.since >= REPLACED_AFTER
    }
}

impl Reconnector {
    /// Prepares a connection to one of `addresses`, which must not be empty.
    pub(crate) fn new(
        addresses: Vec<String>,
        hello: ClientHello,
        tls_ca: Option<PathBuf>,
        shutdown: ShutdownSteps,
    ) -> Arc<Self> {
        // Start at a random node, so that clients with the same list spread over the nodes.
        let next = Rng::seeded(entropy()).index(addresses.len());
        let last = Unreachable { address: addresses[next].clone(), why: DialError::NoAnswer };
        let current = Current {
            connection: None,
            dialing: false,
            next,
            cluster: hello.cluster,
            last,
            refused: false,
            foreign: None,
        };
        let current = watch::Sender::new(current);
        Arc::new(Self {
            addresses,
            hello,
            tls_ca,
            current,
            dialed: Notify::new(),
            failures: AtomicU32::new(0),
            replaced: OnceLock::new(),
            shutdown,
        })
    }

    pub(crate) fn replaced(&self) -> Option<&Unreachable> {
        self.replaced.get()
    }

    pub(crate) fn node(&self) -> Option<NodeId> {
        self.current.borrow().open().map(|connection| connection.node.clone())
    }

    /// Returns a connection to a node, or an error at `deadline`.
    pub(crate) async fn connection(
        self: &Arc<Self>,
        deadline: Instant,
    ) -> Result<Arc<Connection>, Unreachable> {
        if let Some(connection) = self.current.borrow().open() {
            return Ok(connection);
        }
        // The dial task continues as long as there is a receiver.
        let waiting = self.current.subscribe();
        loop {
            let dialed = self.dialed.notified();
            if let Some(why) = self.replaced() {
                return Err(why.clone());
            }
            // Waiting calls hold nothing that others need, because their owners may stop polling them.
            let is_late = self.start_dialing() && timeout_at(deadline, dialed).await.is_err();
            {
                let current = waiting.borrow();
                if let Some(connection) = current.open() {
                    return Ok(connection);
                }
                if is_late || current.refused {
                    return Err(current.last.clone());
                }
            }
            // A runtime that is shutting down drops each dial task at once, and waits for this task to yield.
            tokio::task::yield_now().await;
        }
    }

    /// Uses another node for later calls.
    pub(crate) fn leave(&self, connection: &Arc<Connection>) {
        connection.retire();
        self.current.send_if_modified(|current| {
            let is_current =
                current.connection.as_ref().is_some_and(|current| Arc::ptr_eq(current, connection));
            if is_current {
                current.connection = None;
                self.failures.fetch_add(1, Ordering::Relaxed);
            }
            is_current
        });
    }

    pub(crate) fn succeeded(&self) {
        if self.failures.load(Ordering::Relaxed) != 0 {
            self.failures.store(0, Ordering::Relaxed);
        }
    }

    /// Ends this client, because only a new one can use the cluster that has replaced its own.
    fn fail(&self, why: &Unreachable) {
        let error = self.replaced.get_or_init(|| why.clone());
        tracing::error!(%error, "the cluster of this client has been replaced, so the client has failed");
        self.shutdown.begin_stop();
    }

    /// Starts a [`DialTask`] if one is needed. Returns whether one is running.
    fn start_dialing(self: &Arc<Self>) -> bool {
        let mut begins = false;
        let mut is_dialing = false;
        self.current.send_if_modified(|current| {
            begins = !current.dialing && !current.is_responsive() && self.replaced().is_none();
            if begins {
                current.dialing = true;
                current.refused = false;
            }
            is_dialing = current.dialing;
            false
        });
        if begins {
            tokio::spawn(DialTask(Arc::clone(self)).run());
        }
        is_dialing
    }

    /// Looks for another node. A connection holds this function, which therefore must not keep the client alive.
    fn on_silence(self: &Arc<Self>) -> impl Fn() + Send + use<> {
        let reconnector = Arc::downgrade(self);
        move || {
            if let Some(reconnector) = reconnector.upgrade() {
                reconnector.start_dialing();
            }
        }
    }

    /// The pause before the next attempt.
    fn pause(&self) -> Duration {
        let nodes = u32::try_from(self.addresses.len()).unwrap_or(u32::MAX);
        pause_between_rounds(self.failures.load(Ordering::Relaxed), nodes)
    }
}

impl LifecycleHooks for Reconnector {
    fn has_stopped(&self) -> bool {
        self.replaced().is_some()
    }

    fn stopped(&self) -> StoreFuture<'_, ()> {
        let result =
            self.replaced().map_or(Ok(()), |why| Err(Unanswered::Refused(why.to_string())));
        Box::pin(std::future::ready(result))
    }

    #[cfg(feature = "simulated")]
    fn stop_signal(&self) -> std::io::Result<quorate_core::BoxFuture<'static, ()>> {
        // These also work in the simulator.
        let mut signals = quorate_tokio::StopSignals::without_hangup()?;
        Ok(Box::pin(async move { signals.next().await }))
    }
}

impl Drop for Reconnector {
    fn drop(&mut self) {
        if let Some(connection) = &self.current.borrow().connection {
            connection.close();
        }
    }
}

/// The only task that dials. However it ends, dropping it allows another one to start.
struct DialTask(Arc<Reconnector>);

impl DialTask {
    async fn run(self) {
        let reconnector = &self.0;
        let mut refusals = 0;
        loop {
            sleep(reconnector.pause()).await;
            let mut hello = reconnector.hello.clone();
            let mut address = String::new();
            reconnector.current.send_if_modified(|current| {
                hello.cluster = current.cluster;
                address.clone_from(&reconnector.addresses[current.next]);
                current.next = (current.next + 1) % reconnector.addresses.len();
                false
            });
            let tls_ca = reconnector.tls_ca.as_deref();
            let opening = Connection::open(&address, &hello, tls_ca, reconnector.on_silence());
            let why = match timeout(DIAL_MAX, opening).await {
                Ok(Ok((connection, cluster))) => {
                    reconnector.current.send_modify(|current| {
                        current.cluster = cluster;
                        current.switch_to(connection);
                        current.foreign = None;
                    });
                    return;
                }
                Ok(Err(why)) => why,
                Err(_) => DialError::NoAnswer,
            };
            reconnector.failures.fetch_add(1, Ordering::Relaxed);
            refusals = if why.is_lasting() { refusals + 1 } else { 0 };
            let mut refused = refusals >= reconnector.addresses.len();
            reconnector.current.send_if_modified(|current| {
                current.last = Unreachable { address, why };
                if current.finds_replacement(reconnector.addresses.len()) {
                    reconnector.fail(&current.last);
                    refused = true;
                }
                current.refused = refused;
                false
            });
            let is_silent = reconnector.current.borrow().open().is_some_and(|it| it.is_silent());
            let is_needed = is_silent || reconnector.current.receiver_count() > 0;
            if refused || !is_needed {
                return;
            }
        }
    }
}

impl Drop for DialTask {
    fn drop(&mut self) {
        self.0.current.send_modify(|current| current.dialing = false);
        self.0.dialed.notify_waiters();
    }
}

/// The pause after `failures` attempts on `nodes` nodes. Only a new round through all of them begins with one, so the
/// nodes that are still down don't delay a client on its way to one that is back.
fn pause_between_rounds(failures: u32, nodes: u32) -> Duration {
    if failures == 0 || !failures.is_multiple_of(nodes) {
        return Duration::ZERO;
    }
    pause(failures / nodes - 1)
}

/// The pause after `failures` earlier ones.
pub(crate) fn pause(failures: u32) -> Duration {
    Backoff::new(PAUSE_MIN, PAUSE_MAX).after(failures).pause()
}

/// The time limit for a connection attempt, including the handshake.
const DIAL_MAX: Duration = Duration::from_secs(2);

/// How long a client must find only nodes of another cluster before it gives up its own.
const REPLACED_AFTER: Duration = Duration::from_secs(10);

const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a8_a_client_pauses_once_per_round_through_its_nodes() {
        let pauses_after = |failures: &u32| !pause_between_rounds(*failures, 3).is_zero();
        assert_eq!((0..10).filter(pauses_after).collect::<Vec<_>>(), [3, 6, 9]);
        assert!(pause_between_rounds(3, 3) <= Duration::from_millis(20));
        assert!(pause_between_rounds(30, 3) >= Duration::from_millis(500));
    }
}
