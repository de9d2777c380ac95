//! A proxy network between real processes, with loss, delay and partitions.

mod faults;
mod links;
mod streams;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::net::{TcpListener, UdpSocket};
use tokio::runtime::{self, Runtime};
use tokio::task::JoinSet;

pub use self::faults::DatagramFaults;
use self::links::Links;
pub use self::links::Traffic;

use crate::ports::free_port;

/// An unreliable network between processes on one machine.
///
/// Each node advertises the address of a proxy, which forwards TCP and UDP to the bound address of
/// the node. A node sees a socket of the proxy as the source of a datagram, so its answer also
/// passes through the network, which knows sender and receiver in both directions. The sender of a
/// stream is read from its first frame. If that frame is encrypted, every partition stops the
/// stream.
///
/// Faults are seeded, but their timing depends on the machine. Dropping the network stops all
/// proxies.
#[derive(Debug)]
pub struct Network {
    links: Arc<Links>,
    proxies: Mutex<Vec<Proxy>>,
    runtime: Option<Runtime>,
}

/// The proxy of one node. Dropping it closes its sockets.
#[derive(Debug)]
struct Proxy {
    address: SocketAddr,
    _tasks: JoinSet<()>,
}

impl Network {
    /// A network without faults.
    pub fn new(seed: u64) -> io::Result<Self> {
        let runtime = runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("network")
            .enable_all()
            .build()?;
        let links = Arc::new(Links::new(seed));
        Ok(Self { links, proxies: Mutex::default(), runtime: Some(runtime) })
    }

    /// Starts a proxy for `node`, which is bound to `bound`, and returns the address to advertise.
    ///
    /// A moved node gets a second proxy. The old proxy stays until it is [closed](Self::close), and
    /// does not answer, like the address of a lost machine.
    pub fn attach(&self, node: &str, bound: SocketAddr) -> io::Result<SocketAddr> {
        let Some(runtime) = &self.runtime else { return Err(io::ErrorKind::NotConnected.into()) };
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
        let (listener, socket) = runtime.block_on(async {
            Ok::<_, io::Error>((TcpListener::bind(address).await?, UdpSocket::bind(address).await?))
        })?;
        self.links.bound(node, bound);
        let mut tasks = JoinSet::new();
        let handle = runtime.handle();
        let streams = streams::listen(Arc::clone(&self.links), node.to_owned(), bound, listener);
        tasks.spawn_on(streams, handle);
        let datagrams =
            links::datagrams(Arc::clone(&self.links), node.to_owned(), bound, Arc::new(socket));
        tasks.spawn_on(datagrams, handle);
        self.lock().push(Proxy { address, _tasks: tasks });
        Ok(address)
    }

    /// Closes a proxy. Its address refuses connections from now on.
    pub fn close(&self, address: SocketAddr) {
        self.lock().retain(|proxy| proxy.address != address);
    }

    /// Sets the faults of all datagrams from now on.
    pub fn set_faults(&self, faults: DatagramFaults) {
        self.links.set_faults(faults);
    }

    /// Puts all nodes this far apart, for UDP and TCP. It replaces the faults of datagrams.
    pub fn set_round_trip(&self, round_trip: Duration) {
        let delay = round_trip / 2;
        self.set_faults(DatagramFaults {
            delay_min: delay,
            delay_max: delay,
            ..Default::default()
        });
        self.links.set_stream_delay(delay);
    }

    /// Separates these groups from each other, in both directions, for UDP and TCP. Nodes without a
    /// group reach all nodes.
    pub fn split(&self, groups: &[&[&str]]) {
        let group = |(n, nodes): (usize, &&[&str])| {
            nodes.iter().map(|node| ((*node).to_owned(), n)).collect::<Vec<_>>()
        };
        self.links.split(groups.iter().enumerate().flat_map(group).collect());
    }

    /// Ends all partitions.
    pub fn heal(&self) {
        self.links.split([].into());
    }

    /// The numbers of delivered, lost and stopped datagrams.
    #[must_use]
    pub fn traffic(&self) -> Traffic {
        self.links.traffic()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Proxy>> {
        self.proxies.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.lock().clear();
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
