//! Forwards datagrams between nodes, with their faults and partitions.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_core::Rng;
use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::DatagramFaults;

/// The numbers of delivered, lost and stopped datagrams, and the bytes in streams. Duplicates count once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Traffic {
    /// Delivered.
    pub carried: u64,
    /// Lost at random.
    pub lost: u64,
    /// Stopped by a partition.
    pub cut: u64,
    /// The bytes that TCP streams carried, in both directions.
    pub streamed: u64,
}

/// The partition group of each node. Nodes without a group reach all others.
type Groups = BTreeMap<String, usize>;

/// The state that all proxies share.
#[derive(Debug)]
pub(super) struct Links {
    seed: u64,
    state: Mutex<State>,
    groups: watch::Sender<Groups>,
}

#[derive(Debug, Default)]
struct State {
    faults: DatagramFaults,
    /// How long the bytes of a stream travel in each direction.
    stream_delay: Duration,
    /// The node of each bound address. Old addresses of moved nodes stay.
    bound: BTreeMap<SocketAddr, String>,
    /// The random generator of each direction.
    rng: BTreeMap<(String, String), Rng>,
    traffic: Traffic,
}

impl Links {
    pub(super) fn new(seed: u64) -> Self {
        Self { seed, state: Mutex::default(), groups: watch::Sender::new(Groups::new()) }
    }

    pub(super) fn bound(&self, node: &str, bound: SocketAddr) {
        self.lock().bound.insert(bound, node.to_owned());
    }

    pub(super) fn set_faults(&self, faults: DatagramFaults) {
        self.lock().faults = faults;
    }

    pub(super) fn split(&self, groups: Groups) {
        self.groups.send_replace(groups);
    }

    pub(super) fn traffic(&self) -> Traffic {
        self.lock().traffic
    }

    pub(super) fn set_stream_delay(&self, delay: Duration) {
        self.lock().stream_delay = delay;
    }

    /// Counts the bytes of a stream, and returns how late they arrive.
    pub(super) fn streamed(&self, bytes: usize) -> Duration {
        let mut state = self.lock();
        state.traffic.streamed += bytes as u64;
        state.stream_delay
    }

    /// Reports each change of the partitions.
    pub(super) fn cuts(&self) -> watch::Receiver<Groups> {
        self.groups.subscribe()
    }

    pub(super) fn is_cut(&self, one: &str, other: &str) -> bool {
        is_cut(&self.groups.borrow(), one, other)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The node with this source address, or the address itself if no node is known.
    fn node_at(&self, source: SocketAddr) -> String {
        self.lock().bound.get(&source).cloned().unwrap_or_else(|| source.to_string())
    }

    /// Forwards a datagram after its delay, unless it is lost or a partition stops it.
    fn forward(
        &self,
        source: &str,
        target: &str,
        bytes: &[u8],
        by: &Arc<UdpSocket>,
        to: SocketAddr,
    ) {
        let cut = self.is_cut(source, target);
        let mut state = self.lock();
        let faults = state.faults;
        let link = (source.to_owned(), target.to_owned());
        let rng = state
            .rng
            .entry(link)
            .or_insert_with_key(|(from, to)| Rng::stream(self.seed, &format!("{from} to {to}")));
        let copies = if cut { [None, None] } else { faults.sample(rng) };
        let traffic = &mut state.traffic;
        let count = match (cut, copies[0]) {
            (true, _) => &mut traffic.cut,
            (false, None) => &mut traffic.lost,
            (false, Some(_)) => &mut traffic.carried,
        };
        *count += 1;
        drop(state);
        for delay in copies.into_iter().flatten() {
            let bytes = bytes.to_vec();
            let by = Arc::clone(by);
            tokio::spawn(async move {
                tokio::time::sleep(delay).await;
                // After an error the datagram is lost, as on a real network.
                let _ = by.send_to(&bytes, to).await;
            });
        }
    }
}

/// Whether a partition separates two nodes. An empty name stands for the unknown sender of an
/// encrypted stream, which counts as separated from every node in a group.
pub(super) fn is_cut(groups: &Groups, one: &str, other: &str) -> bool {
    match (groups.get(one), groups.get(other)) {
        (Some(one), Some(other)) => one != other,
        (None, Some(_)) => one.is_empty(),
        _ => false,
    }
}

/// Forwards datagrams to `node`, which is bound to `bound`, and its answers.
///
/// Each source address has its own relay socket. Answers of the node to that socket go back to the
/// source, from the address to which the source had written.
pub(super) async fn datagrams(
    links: Arc<Links>,
    node: String,
    bound: SocketAddr,
    socket: Arc<UdpSocket>,
) {
    let mut relays: BTreeMap<SocketAddr, Arc<UdpSocket>> = BTreeMap::new();
    let mut answers = JoinSet::new();
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        // An error refers to a datagram that was sent earlier, so the socket still works.
        let Ok((length, source)) = socket.recv_from(&mut buffer).await else { continue };
        let relay = match relays.get(&source) {
            Some(relay) => Arc::clone(relay),
            None => {
                let Ok(relay) = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await else { continue };
                let relay = Arc::new(relay);
                relays.insert(source, Arc::clone(&relay));
                let back = (Arc::clone(&relay), Arc::clone(&socket));
                answers.spawn(answer(Arc::clone(&links), node.clone(), bound, source, back));
                relay
            }
        };
        links.forward(&links.node_at(source), &node, &buffer[..length], &relay, bound);
    }
}

/// Forwards the answers of `node` from the relay socket of `source`.
async fn answer(
    links: Arc<Links>,
    node: String,
    bound: SocketAddr,
    source: SocketAddr,
    (relay, socket): (Arc<UdpSocket>, Arc<UdpSocket>),
) {
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        let Ok((length, from)) = relay.recv_from(&mut buffer).await else { continue };
        if from == bound {
            links.forward(&node, &links.node_at(source), &buffer[..length], &socket, source);
        }
    }
}

const DATAGRAM_BYTES_MAX: usize = 1 << 16;
