//! The tokio driver for quorate's sans-I/O state machines: an event loop, a TCP and UDP transport, a storage thread and
//! a clock.
//!
//! Each protocol is a [`Machine`](quorate_core::Machine), which never reads a clock or waits for I/O. This crate does
//! both on its behalf, without knowing the protocol. [`drive`] and [`run`] run a machine, [`Transport`] carries encoded
//! messages between nodes, [`StorageThread`] makes records durable, and [`BootClock`] measures time. None of them
//! blocks the machine's task.
//!
//! `quorate` and the `tokio` features of the protocol crates already include this driver. Depend on it directly to run
//! a `Machine` of your own.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-core = { git = "REPOSITORY" }
//! quorate-tokio = { git = "REPOSITORY" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread", "sync"] }
//! ```
//!
//! ```
//! use quorate_core::{Instant, Machine, Outbox};
//! use quorate_tokio::{BootClock, Pulse, drive};
//!
//! struct Echo;
//! impl Machine for Echo {
//!     type Input = u32;
//!     type Output = u32;
//!     fn handle(&mut self, _: Instant, n: u32, out: &mut Outbox<u32>) { out.push(n) }
//!     fn wake(&mut self, _: Instant, _: &mut Outbox<u32>) {}
//!     fn deadline(&self) -> Option<Instant> { None }
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let (inputs, mut received) = tokio::sync::mpsc::channel(8);
//!     inputs.send(7_u32).await?;
//!     let mut print = |_, n| if n == 7 { Err("seven") } else { Ok(()) };
//!     let never = std::future::pending();
//!     let end = drive(&mut Echo, &BootClock, &mut received, &mut print, &Pulse::new(), never).await;
//!     assert_eq!(end, Err("seven"));
//!     Ok(())
//! }
//! ```
//!
//! # Invariants
//!
//! - **T1** A token is reported only after its record is durable.
//! - **T2** After a disk error, nothing more is reported.
//! - **T3** Invalid bytes on the TCP or UDP port close only the connection that carried them.
//! - **T4** The memory for messages from peers and for messages to peers is bounded.
//! - **T5** A message is either lost, or delivered unchanged, at most once, in the order of its lane, and with the node
//!   ID from the sender's handshake.
//! - **T6** A node from another cluster, or with an ID that is already in use, is refused and told why.
//! - **T7** A machine sees time that never goes backwards, every deadline, and all inputs in order.
//! - **T8** With a keyring, only packets that were sealed for this cluster are accepted, unless plaintext packets are
//!   explicitly allowed.
//! - **T9** The response to a packet on a stream goes back on the same stream.
//! - **T10** Each name lookup finishes in time, and the number of concurrent lookups is limited.
//! - **T11** After a crash, a file in a [`StateDir`] holds either the old value or the new one. Damage is reported.
//! - **T12** A client is accepted based on its token and cluster. A client that does not read is disconnected, and the
//!   total memory for all clients is bounded.
//! - **T13** With TLS, only a node with a certificate from the cluster's CA can send messages and packets over TCP.
//!   Clients have no certificate, so they need a token.
//!
//! # Out of scope
//!
//! The protocol crates define what messages mean, and `quorate-wire` encodes them. The write-ahead log is in
//! `quorate-storage`, the complete node in `quorate`, and the HTTP API in `quorate-api`.
//!
//! # Sources
//!
//! - Hagmann 1987: group commit.
//! - Ongaro 2014, section 10.2.1: writing to disk while messages are in flight.
//! - Rebello et al. 2020: a failed fsync is final.

mod blocking;
mod boot_epoch;
mod boxed_future;
mod driver;
mod ended;
mod event_loop;
mod histogram;
pub mod internal;
mod keyring;
mod peer_events;
mod platform;
mod resolver;
mod runtime_thread;
#[cfg(feature = "simulated")]
mod simulated;
mod state_dir;
mod stop_signals;
mod storage_thread;
mod timers;
mod transport;
mod view_slots;

/// The sockets that the transport uses.
mod net {
    #[cfg(feature = "simulated")]
    pub(crate) use crate::simulated::{TcpListener, TcpStream, UdpSocket};
    #[cfg(not(feature = "simulated"))]
    pub(crate) use tokio::net::{TcpListener, TcpStream, UdpSocket};
}

pub use blocking::blocking;
pub use boot_epoch::boot_by_clock;
pub use boxed_future::BoxedFuture;
pub use ended::Ended;
pub use event_loop::{DriveEnd, IDLE_MAX, Perform, Pulse, WithPermit, drive, run};
pub use keyring::encryption::{OpenError, SealError};
pub use keyring::{Key, KeyError, KeyId, Keyring, KeyringError, Plain};
pub use peer_events::{PeerEvent, PeerEvents};
pub use quorate_core::{BootClock, Disk, entropy};
pub use quorate_storage::{
    DataDirError, FileDisk, Journal, OpenError as JournalError, Options as JournalOptions, Remains,
};
pub use quorate_wire::{
    DecodeError, EncodeError, Refusal, decode, decode_first, encode, encode_into,
};
pub use resolver::{ResolveError, Resolver};
pub use runtime_thread::RuntimeThread;
#[cfg(feature = "simulated")]
pub use simulated::{
    Heard, Sent, SimulatedHost, SimulatedListener, SimulatedStream, connect_simulated,
};
pub use state_dir::{StateDir, StateFileError};
pub use stop_signals::StopSignals;
pub use storage_thread::{StorageEnded, StorageError, StorageStats, StorageThread};
pub use timers::sleep_until;
pub use transport::{
    BindError, ClientAccess, ClientGone, ClientMemory, ClientStream, MemoryPermit,
    PACKET_BYTES_MAX, SendError, Transport, TransportConfig, TransportEvent, TransportLimits,
    TransportStats, decode_packet, encode_packet,
};
