//! [`Gossiper`]: the interface between a membership protocol and the simulation.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use quorate_core::{Instant, Rng};

/// A node of a membership protocol, without sockets and clocks.
///
/// Nodes are numbered from zero.
pub trait Gossiper: Sized {
    /// The settings that all nodes share.
    type Setting;

    /// Starts a node.
    fn start(setting: &Self::Setting, start_info: NodeStart<'_>) -> Self;

    /// Makes all `nodes`, ordered by number, know each other, as in a cluster that has run for a
    /// long time. Packets sent here are ignored.
    fn introduce(setting: &Self::Setting, nodes: &mut [&mut Self], now: Instant);

    /// A packet arrived.
    fn received(&mut self, now: Instant, incoming: Incoming<'_>, port: &mut StepOutput);

    /// Handles the timers that are due.
    fn wake(&mut self, now: Instant, port: &mut StepOutput);

    /// When to call [`wake`](Self::wake) next.
    fn deadline(&self) -> Option<Instant>;

    /// Leaves the cluster. The node reports the end with [`StepOutput::gone`].
    fn leave(&mut self, now: Instant, port: &mut StepOutput);

    /// The record of `node`; `None` if there is none or the protocol does not expose records.
    fn held(&self, node: u32) -> Option<MemberRecord>;

    /// A hash of the membership view, equal on two nodes if and only if their views are equal;
    /// `None` if the protocol has no such hash.
    fn sum(&self) -> Option<u64>;

    /// The largest datagram that the node may send, in bytes.
    fn datagram_max(setting: &Self::Setting) -> usize;

    /// The shortest time for which a member must be suspect before it may be declared dead.
    fn suspicion_min(setting: &Self::Setting) -> std::time::Duration;
}

/// The arguments with which a node starts.
#[derive(Debug)]
pub struct NodeStart<'a> {
    /// The number of the node.
    pub node: u32,
    /// The number of its cluster. Different clusters share the network and must not mix.
    pub cluster: u8,
    /// How many times the node has started, including this time.
    pub boot: u64,
    /// Its own address.
    pub address: SocketAddr,
    /// The addresses of its seed nodes.
    pub seeds: &'a [SocketAddr],
    /// Its random numbers.
    pub rng: Rng,
    /// The simulated time.
    pub now: Instant,
}

/// A received packet.
#[derive(Debug, Clone, Copy)]
pub struct Incoming<'a> {
    /// The source address. It may be forged.
    pub from: SocketAddr,
    /// Whether it came as a datagram or on a stream.
    pub over: Transport,
    /// The content.
    pub bytes: &'a [u8],
}

/// The state of a member as another node reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Belief {
    /// Unknown or forgotten.
    Unknown,
    /// A member that answers.
    Alive,
    /// A suspect: a member that does not answer. It can refute the suspicion.
    Unreachable,
    /// Declared dead.
    Dead,
    /// Left the cluster voluntarily.
    Left,
}

impl Belief {
    /// Whether the node still counts as a member.
    #[must_use]
    pub const fn is_live(self) -> bool {
        matches!(self, Self::Alive | Self::Unreachable)
    }
}

/// The record of a member in the view of another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemberRecord {
    /// The state of the member.
    pub belief: Belief,
    /// The boot number of the member's incarnation.
    pub boot: u64,
    /// The counter of the member's incarnation within that boot.
    pub counter: u64,
}

/// How a packet travels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transport {
    /// Fast, but packets may be lost.
    Datagram,
    /// A connection: slower, but lost packets are sent again.
    Stream,
}

/// Collects the output of a node's step: packets and changes of belief. Buffers are reused.
#[derive(Debug, Default)]
pub struct StepOutput {
    pub(crate) bytes: Vec<u8>,
    pub(crate) sends: Vec<Send>,
    pub(crate) news: Vec<(u32, Belief)>,
    pub(crate) touched: Vec<u32>,
    pub(crate) renamed: u64,
    pub(crate) refused: u64,
    pub(crate) gone: bool,
    pub(crate) is_checked: bool,
    pub(crate) busy_nanos: u64,
    pub(crate) calls: u64,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Send {
    pub(crate) to: SocketAddr,
    pub(crate) over: Transport,
    /// The end of the packet in the buffer. It starts at the end of the previous packet.
    pub(crate) end: usize,
}

impl StepOutput {
    /// Sends a packet. `write` appends its content to the buffer.
    pub fn send(&mut self, to: SocketAddr, over: Transport, write: impl FnOnce(&mut Vec<u8>)) {
        write(&mut self.bytes);
        self.sends.push(Send { to, over, end: self.bytes.len() });
    }

    /// Reports that the state of the member `node` changed to `belief`.
    pub fn news(&mut self, node: u32, belief: Belief) {
        self.news.push((node, belief));
    }

    /// Reports that the record of `node` may have changed, even if the belief did not.
    pub fn touched(&mut self, node: u32) {
        self.touched.push(node);
    }

    /// Whether [`Self::touched`] is needed, because the simulation checks records.
    #[must_use]
    pub const fn is_checked(&self) -> bool {
        self.is_checked
    }

    /// Reports that the node, although healthy, had to take a new identity to be accepted.
    pub const fn renamed(&mut self) {
        self.renamed += 1;
    }

    /// Reports a packet that could not be decoded or was meant for another node.
    pub const fn refused(&mut self) {
        self.refused += 1;
    }

    /// Reports that other nodes know of the departure, so the process may end.
    pub const fn gone(&mut self) {
        self.gone = true;
    }

    /// Reports the processing time and the number of calls, for benchmarks only.
    pub const fn busy(&mut self, nanos: u64, calls: u64) {
        self.busy_nanos += nanos;
        self.calls += calls;
    }

    /// Clears the output but keeps the capacity of the buffers.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.sends.clear();
        self.news.clear();
        self.touched.clear();
        self.renamed = 0;
        self.refused = 0;
        self.gone = false;
        self.busy_nanos = 0;
        self.calls = 0;
    }
}

/// The address with this number. Node `n` starts at address `n`.
#[must_use]
pub const fn address_of(number: u32) -> SocketAddr {
    let [_, a, b, c] = number.to_be_bytes();
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, a, b, c)), PORT)
}

/// The number of an address; `None` if it does not belong to the simulation.
#[must_use]
pub const fn number_of(address: SocketAddr) -> Option<u32> {
    match address {
        SocketAddr::V4(v4) => match v4.ip().octets() {
            [10, a, b, c] if v4.port() == PORT => Some(u32::from_be_bytes([0, a, b, c])),
            _ => None,
        },
        SocketAddr::V6(_) => None,
    }
}

const PORT: u16 = 7946;
