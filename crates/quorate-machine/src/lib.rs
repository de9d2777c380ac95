//! A complete quorate node as a sans-I/O state machine.
//!
//! [`NodeMachine`] combines SWIM membership, Raft election and replication, and the shared state into one deterministic
//! state machine. It takes a [`NodeInput`] and the current time, and returns [`Effect`]s: messages to send, records to
//! persist and responses to deliver.
//!
//! `quorate` drives it with real sockets, a disk and a clock, and the simulator drives the same code with simulated
//! ones. Depend on this crate only to write a driver of your own.
//!
//! A driver creates the node from a [`NodeSetup`] and the contents of its disk. It then passes each input to `handle`,
//! calls `wake` whenever the machine's `deadline` is reached, and carries out the resulting effects in order.
//!
//! # Invariants
//!
//! - **F1** Every request ends as ok, failed or unknown by its deadline.
//! - **F2** A request that was reported as `failed` has no effect, then or later.
//! - **F3** A message that depends on a record leaves the node only after the record is durable.
//! - **F4** Each committed entry is applied once, in order.
//! - **S9** A member's messages count only if they come from the disk that the configuration names for it. With any
//!   other disk, its votes, acknowledgements and heartbeats are ignored, and it never campaigns.
//! - **X15** With a single voter, a write is acknowledged only once a replica holds it too, as long as a replica keeps
//!   up. Losing either disk therefore loses no acknowledged write that two disks could hold.
//! - **X23** A leader activates a format only after every member of the configuration has shown that it can read it.
//!
//! # Sources
//!
//! Ongaro 2014 describes how election and log replication fit together.
//! [`architecture.md`](REPOSITORY/blob/HEAD/docs/internals/architecture.md) covers the
//! rest of the node.

mod applier;
mod cluster;
mod effect;
mod ephemeral;
mod event;
pub mod internal;
mod limit_usage;
mod memory_limit;
mod message;
mod node;
mod proposed_commands;
mod replica;
mod request_id;
mod requests;
#[cfg(feature = "tokio")]
mod running;
mod setup;
mod state_machine;
mod status;

pub use applier::StateImage;
pub use applier::background_work::{BackgroundWork, ReplacedState, WorkResult};
pub use effect::{Effect, NodeInput};
pub use ephemeral::{LeavePhase, Remedy, is_ephemeral, make_ephemeral};
pub use event::{EventDescription, NodeEvent, TransferReason};
pub use limit_usage::LimitUsage;
pub use message::PeerMessage;
pub use node::NodeMachine;
pub use request_id::RequestId;
pub use requests::long_counts::LongCount;
pub use setup::{AutopilotConfig, NodeError, NodeSetup};
pub use state_machine::NamedStateMachine;
pub use status::{GossipStatus, MemberChanges, NodeState, NodeStatus, PeerStatus};
