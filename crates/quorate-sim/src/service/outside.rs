//! [`Me`] and [`Outside`]: the interface of the simulation for a service.

use std::any::Any;
use std::collections::VecDeque;
use std::fmt;
use std::net::SocketAddr;
use std::panic::Location;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use quorate::{
    ClusterId, Config, Configuration, Node, NodeBuilder, NodeId, StartError, StorageConfig,
};
use quorate_storage::SimDisk;
use quorate_tokio::SimulatedHost;
use tokio::sync::oneshot;

use super::host::address;
use super::subscriber::Log;
use super::world::BOOTSTRAPS;
use crate::Seat;

/// A simulated process, as its service sees it.
pub struct Me<S> {
    pub(super) seat: Seat,
    pub(super) seed: u64,
    /// The number of processes.
    pub(super) nodes: u8,
    /// The same, with the clients.
    pub(super) seats: u8,
    /// Whether the nodes form their cluster by themselves.
    pub(super) bootstraps: bool,
    pub(super) host: SimulatedHost,
    pub(super) disk: SimDisk,
    pub(super) calls: Arc<Calls<S>>,
}

/// The outside world of all processes, such as a bank or a database. It never crashes.
pub struct Outside<S>(Arc<Calls<S>>);

impl<S> Me<S> {
    /// The number of this process, from 0. It stays the same after a restart.
    #[must_use]
    pub const fn index(&self) -> usize {
        self.seat.index()
    }

    /// A seed for the random numbers of this process. Each start of a process has its own, and a
    /// repeated run has the same.
    #[must_use]
    pub const fn seed(&self) -> u64 {
        self.seed
    }

    /// Starts the node of this process with the configuration that `main` uses.
    ///
    /// # Errors
    ///
    /// As [`NodeBuilder::start`].
    pub async fn node(&self, config: Config) -> Result<Node, StartError> {
        self.builder(config).start().await
    }

    /// A builder for the node of this process, for example with a state machine of your own.
    ///
    /// The node has the disk and the address of this machine. The nodes of all processes are the first members of
    /// the cluster: in most runs from the start, and in some after the real bootstrap. The other settings are those of `config`. TLS is not simulated.
    #[expect(clippy::missing_panics_doc, reason = "the name of a seat is a node id")]
    pub fn builder(&self, mut config: Config) -> NodeBuilder {
        let id = |seat: Seat| NodeId::new(&seat.to_string()).expect("its name is a node id");
        config.node.id = Some(id(self.seat));
        config.node.data_dir = None;
        // A node that has lost its memory can rejoin only if the members name their disks, as a bootstrap does.
        let bootstraps =
            self.bootstraps || config.replication.durability == quorate::Durability::Memory;
        if bootstraps {
            Log::count(BOOTSTRAPS);
        }
        let cluster = &mut config.cluster;
        cluster.address = address(self.seat);
        cluster.insecure = true;
        cluster.advertise = None;
        cluster.tls_ca = None;
        cluster.tls_cert = None;
        cluster.tls_key = None;
        cluster.port = PORT;
        cluster.seeds = if self.nodes > 1 { self.seeds() } else { Vec::new() };
        cluster.min_nodes = Some(self.nodes.into()).filter(|_| bootstraps).or(cluster.min_nodes);
        // Small files, so that snapshots are made and sent.
        config.storage = StorageConfig { segment_bytes: 64 << 10, compact_bytes: 32 << 10 };
        let members = Configuration::of_voters((0..self.nodes).map(|seat| id(Seat(seat))));
        let builder = Node::builder(config).disk(self.disk.attach());
        if bootstraps {
            return builder;
        }
        builder.initial_members(ClusterId(1), members).initial_format(quorate_core::newest_format())
    }

    /// The cluster ports of all nodes, for a `quorate_client::Client` in this process.
    #[must_use]
    pub fn seeds(&self) -> Vec<String> {
        let seed = |seat| SocketAddr::new(address(Seat(seat)), PORT).to_string();
        (0..self.nodes).map(seed).collect()
    }

    /// Returns when this process receives SIGTERM. Don't combine it with `run_until_signal`, because only one of them gets
    /// the signal.
    pub async fn terminated(&self) {
        self.host.stop_signal().await;
    }

    /// The way to the outside world.
    #[must_use]
    pub fn outside(&self) -> Outside<S> {
        Outside(Arc::clone(&self.calls))
    }
}

impl<S: 'static> Outside<S> {
    /// Lets `act` read or change the outside world, and returns its result. In `act`,
    /// `tokio::time::Instant::now()` is the time at which the call arrives. As between real
    /// machines, an `Instant` means nothing in another process.
    ///
    /// The call is sent when the future is first polled. It takes time in both directions. A call
    /// that was sent arrives, even if its process crashes or drops the future: only the answer is
    /// then lost.
    ///
    /// # Cancel safety
    ///
    /// Not cancel safe: after a timeout the call may still take effect.
    #[track_caller]
    pub fn call<R, F>(&self, act: F) -> impl Future<Output = R> + Send + use<S, R, F>
    where
        R: Send + 'static,
        F: FnOnce(&mut S) -> R + Send + 'static,
    {
        let calls = Arc::clone(&self.0);
        let place = Location::caller();
        async move {
            let (answer, answered) = oneshot::channel();
            let act = move |outside: &mut dyn Any| -> Answer {
                let result = act(typed(outside));
                // If the caller is gone, its answer is lost.
                Box::new(move || drop(answer.send(result)))
            };
            let _waiting = calls.send(Call { place, act: Box::new(act) });
            match answered.await {
                Ok(result) => result,
                // The run has ended.
                Err(_) => std::future::pending().await,
            }
        }
    }
}

impl<S> Outside<S> {
    /// Tells the outside world something at once: `act` runs as soon as all tasks of this process wait. No real
    /// program can do this. It is for conditions about the processes themselves, such as "no two of them work at
    /// the same time".
    pub fn tell(&self, act: impl FnOnce(&mut S) + Send + 'static) {
        self.0.told.lock().unwrap_or_else(PoisonError::into_inner).push_back(Box::new(act));
    }
}

/// The cluster port of each node.
const PORT: u16 = 7946;

/// A call on its way to the outside world.
pub(super) struct Call {
    /// Where the service makes the call.
    pub(super) place: &'static Location<'static>,
    pub(super) act: Act,
}

type Act = Box<dyn FnOnce(&mut dyn Any) -> Answer + Send>;

/// A message of [`Outside::tell`].
type Told<S> = Box<dyn FnOnce(&mut S) + Send>;

/// The answer to a call. The process runs it to receive the result.
pub(super) type Answer = Box<dyn FnOnce() + Send>;

/// The calls of one process.
pub(super) struct Calls<S> {
    sent: Mutex<Vec<Call>>,
    told: Mutex<VecDeque<Told<S>>>,
    /// How many tasks of the process wait for an answer.
    waiting: AtomicUsize,
}

impl<S> Calls<S> {
    pub(super) const fn new() -> Self {
        Self {
            sent: Mutex::new(Vec::new()),
            told: Mutex::new(VecDeque::new()),
            waiting: AtomicUsize::new(0),
        }
    }

    fn send(&self, call: Call) -> Waiting<'_> {
        self.sent.lock().unwrap_or_else(PoisonError::into_inner).push(call);
        self.waiting.fetch_add(1, Ordering::Relaxed);
        Waiting(&self.waiting)
    }
}

/// The simulator's side of [`Calls`].
pub(super) trait Outbox: fmt::Debug {
    /// Removes the calls sent since the last time.
    fn take(&self) -> Vec<Call>;

    /// Delivers the next message of [`Outside::tell`] to `outside`. Returns whether there was one.
    fn tell(&self, outside: &mut dyn Any) -> bool;

    /// Whether a task waits for a response.
    fn is_waiting(&self) -> bool;
}

impl<S: 'static> Outbox for Calls<S> {
    fn take(&self) -> Vec<Call> {
        std::mem::take(&mut self.sent.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn tell(&self, outside: &mut dyn Any) -> bool {
        let told = self.told.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
        told.map(|act| act(typed(outside))).is_some()
    }

    fn is_waiting(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }
}

fn typed<S: 'static>(outside: &mut dyn Any) -> &mut S {
    outside.downcast_mut().expect("a simulation has one type of outside world")
}

/// Counts a task as waiting until it has its answer or gives up.
struct Waiting<'a>(&'a AtomicUsize);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl<S> Clone for Outside<S> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<S> Clone for Me<S> {
    fn clone(&self) -> Self {
        Self {
            host: self.host.clone(),
            disk: self.disk.clone(),
            calls: Arc::clone(&self.calls),
            ..*self
        }
    }
}

impl<S> fmt::Debug for Me<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Me").field("seat", &self.seat).finish_non_exhaustive()
    }
}

impl<S> fmt::Debug for Outside<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outside").finish_non_exhaustive()
    }
}

impl<S> fmt::Debug for Calls<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Calls").field("waiting", &self.waiting).finish_non_exhaustive()
    }
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call").field("place", &self.place).finish_non_exhaustive()
    }
}
