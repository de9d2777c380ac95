//! The network and the disk of a simulated process. A simulator carries the messages from one
//! [`SimulatedHost`] to the next, and decides when the disk works.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use quorate_storage::{Journal, SimDisk};
use tokio::sync::Notify;

mod segment;
mod sockets;
mod user_sockets;

pub use sockets::{Stream as SimulatedStream, connect_simulated};
pub(crate) use sockets::{TcpListener, TcpStream, UdpSocket};
pub use user_sockets::SimulatedListener;

use sockets::{Connection, Inbox, Peer};

/// The machine of a simulated process, as [`Transport`](crate::Transport) and
/// [`StorageThread`](crate::StorageThread) use it. Clones are the same machine.
#[derive(Clone)]
pub struct SimulatedHost(Arc<Mutex<State>>);

struct State {
    address: IpAddr,
    peers: BTreeMap<IpAddr, Peer>,
    connections: BTreeMap<Connection, Inbox>,
    /// The ports on which the process accepts connections.
    listening: BTreeMap<u16, sockets::Accepting>,
    /// The ports on which it receives datagrams.
    receiving: BTreeMap<u16, sockets::Receiving>,
    sent: Vec<Sent>,
    disk: Option<SimDisk>,
    /// The journals of the process. `None` while one is in use, and after it has stopped.
    journals: Vec<Option<Box<dyn DiskWork>>>,
    /// Signals that ask the process to stop.
    stop: Arc<Notify>,
    listens_for_stop: bool,
}

/// Something that a process sends.
#[derive(Debug)]
pub enum Sent {
    /// A part of a stream to a machine. It arrives in order, unless the machines lose their
    /// connection.
    Segment {
        /// The receiver.
        to: IpAddr,
        /// Its content.
        bytes: Vec<u8>,
    },
    /// A datagram.
    Datagram {
        /// The receiver.
        to: IpAddr,
        /// Its content.
        bytes: Vec<u8>,
    },
    /// Records that wait for the disk.
    Records,
}

/// Something that a process receives from its network.
#[derive(Debug)]
pub enum Heard<'a> {
    /// A machine can be reached from now on.
    Reachable,
    /// A machine is lost. If it `refused`, its process has ended.
    Lost {
        /// Whether the machine itself refused.
        refused: bool,
    },
    /// A segment arrived.
    Segment(&'a [u8]),
    /// A datagram arrived.
    Datagram(&'a [u8]),
}

/// The storage of a node. The simulator calls these functions in turn, each at its own time.
pub(crate) trait DiskWork: Send {
    /// Writes submitted records.
    fn write(&mut self);
    /// Makes them durable.
    fn sync(&mut self);
    /// Reports them, or the error of the disk. Returns whether more records wait.
    fn report(&mut self) -> bool;
    /// Completes the work.
    fn stop(self: Box<Self>) -> Journal;
}

thread_local! {
    static HOST: RefCell<Option<SimulatedHost>> = const { RefCell::new(None) };
}

impl SimulatedHost {
    /// A machine with this address. It reaches no other one yet.
    #[must_use]
    pub fn new(address: IpAddr) -> Self {
        Self(Arc::new(Mutex::new(State {
            address,
            peers: BTreeMap::new(),
            connections: BTreeMap::new(),
            listening: BTreeMap::new(),
            receiving: BTreeMap::new(),
            sent: Vec::new(),
            disk: None,
            journals: Vec::new(),
            stop: Arc::default(),
            listens_for_stop: false,
        })))
    }

    /// Gives the machine a disk for files other than the node's journal.
    #[must_use]
    pub fn with_disk(self, disk: SimDisk) -> Self {
        self.lock().disk = Some(disk);
        self
    }

    pub(crate) fn disk(&self) -> Option<SimDisk> {
        self.lock().disk.clone()
    }

    /// Runs `process` on this machine. During the call, all sockets and storage on this thread
    /// belong to the machine.
    pub fn run<T>(&self, process: impl FnOnce() -> T) -> T {
        /// Leaves the machine, even after a panic.
        struct Running;
        impl Drop for Running {
            fn drop(&mut self) {
                HOST.take();
            }
        }
        HOST.set(Some(self.clone()));
        let _running = Running;
        process()
    }

    /// The machine that this thread simulates; `None` on a real one.
    pub(crate) fn current() -> Option<Self> {
        HOST.with_borrow(Clone::clone)
    }

    /// Whether the process has opened a socket or listens for a signal. Otherwise it hears nothing.
    #[must_use]
    pub fn has_sockets(&self) -> bool {
        let state = self.lock();
        let is_connecting = state.peers.values().any(Peer::is_awaited);
        let has_ports = !(state.listening.is_empty() && state.receiving.is_empty());
        state.listens_for_stop || has_ports || is_connecting || !state.connections.is_empty()
    }

    /// Sends the process a signal that asks it to stop.
    pub fn stop(&self) {
        self.lock().stop.notify_one();
    }

    /// Waits for that signal.
    pub async fn stop_signal(&self) {
        self.lock().listens_for_stop = true;
        let stop = self.lock().stop.clone();
        stop.notified().await;
    }

    /// Closes all connections, because the process ends.
    pub fn end_process(&self) {
        self.lock().end_process();
    }

    /// Removes the messages and records that the process has sent since the last call.
    #[must_use]
    pub fn take_sent(&self) -> Vec<Sent> {
        std::mem::take(&mut self.lock().sent)
    }

    /// Hands something from the machine `from` to the process.
    pub fn hear(&self, from: IpAddr, heard: Heard<'_>) {
        let mut state = self.lock();
        match heard {
            Heard::Reachable => state.reachable(from),
            Heard::Lost { refused } => state.lost(from, refused),
            Heard::Segment(bytes) => state.segment(from, bytes),
            Heard::Datagram(bytes) => state.datagram(from, bytes),
        }
    }

    /// Lets the storage write submitted records.
    pub fn write(&self) {
        self.each_journal(|journal| journal.write());
    }

    /// Lets the storage make the written records durable.
    pub fn sync(&self) {
        self.each_journal(|journal| journal.sync());
    }

    /// Lets the storage report the durable records to the node.
    pub fn report(&self) {
        self.each_journal(|journal| {
            if journal.report() {
                self.submitted();
            }
        });
    }

    /// The state is not locked during `work`, because the storage calls back into the node.
    fn each_journal(&self, work: impl Fn(&mut dyn DiskWork)) {
        let count = self.lock().journals.len();
        for index in 0..count {
            let Some(mut journal) = self.detach_journal(index) else { continue };
            work(&mut *journal);
            self.lock().journals[index] = Some(journal);
        }
    }

    pub(crate) fn detach_journal(&self, index: usize) -> Option<Box<dyn DiskWork>> {
        self.lock().journals[index].take()
    }

    pub(crate) fn attach_journal(&self, journal: Box<dyn DiskWork>) -> usize {
        let journals = &mut self.lock().journals;
        journals.push(Some(journal));
        journals.len() - 1
    }

    pub(crate) fn submitted(&self) {
        self.lock().sent.push(Sent::Records);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

impl fmt::Debug for SimulatedHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimulatedHost").finish_non_exhaustive()
    }
}
