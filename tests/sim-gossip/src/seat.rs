//! The process, address and stall of a simulated node.

use std::net::SocketAddr;

use quorate_core::Instant;

/// A node, running or not.
#[derive(Debug)]
pub(crate) struct Seat<G> {
    /// The protocol instance; `None` while no process runs.
    pub(crate) node: Option<G>,
    /// The current or last address.
    pub(crate) address: SocketAddr,
    pub(crate) boot: u64,
    /// The side of a partition. Packets between different groups are lost.
    pub(crate) group: u8,
    /// The time of the node's next wake event; [`Instant::FAR`] if there is none. Other wake events
    /// are ignored.
    pub(crate) wake_at: Instant,
    /// The kind and the end of the current stall.
    pub(crate) stall: Option<(Stall, Instant)>,
    /// Whether the node has ever stalled. Then other nodes may have had a reason to suspect it.
    pub(crate) has_stalled: bool,
    /// The slots of the packets that wait to be received.
    pub(crate) inbox: Vec<u32>,
    /// The slots of the packets that wait to be sent.
    pub(crate) outbox: Vec<u32>,
}

/// How a process stalls.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stall {
    /// The whole process stops, as when its virtual machine is paused. Afterwards due timers come
    /// first, then waiting packets.
    Frozen,
    /// Timers run, but sending and receiving block. This is the slow member that Dadgar, Phillips
    /// and Currey 2018 measured. It misses answers and may suspect healthy members.
    Blocked,
}

impl<G> Seat<G> {
    pub(crate) const fn new(address: SocketAddr) -> Self {
        Self {
            node: None,
            address,
            boot: 0,
            group: 0,
            wake_at: Instant::FAR,
            stall: None,
            has_stalled: false,
            inbox: Vec::new(),
            outbox: Vec::new(),
        }
    }
}
