//! Cluster bootstrap: nodes without a cluster agree on its first members, once.
//!
//! This is single-decree Paxos (Lamport 2001). The acceptors are the nodes of the seed list. A
//! quorum is more than half of the list, so two quorums always share an acceptor.
//!
//! Two more rules make sure that the new cluster can work. A proposal is sent only when every node
//! that it names has promised, and it is chosen only when all of them have accepted it.
//!
//! A member's promise alone would not do: if c only promised and crashed, and b later lost its disk, b and c could
//! create a second cluster while a is down.

mod acceptor;
mod config;
mod discovery;
mod machine;
mod message;
mod proposer;
mod status;

pub use config::BootstrapConfig;
pub use discovery::{Candidate, Discovery};
pub use machine::{Bootstrap, BootstrapInput, BootstrapOutput};
pub use message::BootstrapMessage;
pub use status::BootstrapStatus;
