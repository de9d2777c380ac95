//! Cluster membership and failure detection using SWIM gossip, with Lifeguard extensions.
//!
//! The protocol tells each node which nodes are in the cluster, at which addresses, and which of them are responding.
//! Depend on this crate instead of `quorate` if that eventually consistent view is all you need, with no leader or
//! replicated state. With the `tokio` feature, `Membership::start` runs a node with its own sockets. Without it,
//! [`Membership`] is a sans-I/O state machine that you drive yourself.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-membership = { git = "REPOSITORY", features = ["tokio"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! ```
//! # #[cfg(feature = "tokio")]
//! use quorate_membership::{Membership, Options};
//!
//! # #[cfg(not(feature = "tokio"))] fn main() {}
//! # #[cfg(feature = "tokio")]
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let first = Membership::start(Options::new("shop")).await?;
//!     let second = Membership::start(Options::new("shop").seeds([first.advertised()])).await?;
//!     let mut events = second.events();
//!     while second.members().alive().count() < 2 && events.next().await.is_some() {}
//!     println!("{} has found {}", second.id(), first.id());
//!     second.leave().await?;
//!     first.leave().await?;
//!     Ok(())
//! }
//! ```
//!
//! [`membership_two_processes.rs`](REPOSITORY/blob/HEAD/examples/examples/membership_two_processes.rs) does the same
//! across two processes.
//!
//! # How it works
//!
//! Each node probes one member at a time, and asks other members to ping the target indirectly if it doesn't respond. A
//! silent member is immediately marked *unreachable*, which it can refute. It is declared *dead* only after the
//! suspicion timeout, so a short pause doesn't remove it from the cluster.
//!
//! Membership updates are piggybacked on the protocol's regular packets. Updates about a member are totally ordered, so
//! all views converge whatever the order of delivery. A node keeps contacting its seeds and lost peers for as long as
//! it runs, which lets the sides of a network partition merge again.
//!
//! # Invariants
//!
//! - **M1** A member's incarnation never decreases in a view.
//! - **M2** A view marks a member dead only after suspecting it for the minimum suspicion time. A member that leaves is
//!   marked as left immediately.
//! - **M3** A dead member returns only with a higher incarnation.
//! - **M4** Packets from another cluster are rejected.
//! - **M5** Every packet fits in one datagram without IP fragmentation.
//! - **M6** Every live node detects every crash; in a small cluster, within three seconds.
//! - **M7** No live member is declared dead at up to 10% packet loss, provided that no pause exceeds half a second.
//! - **M8** Views converge after a partition heals.
//! - **M9** Partitions that share a seed merge.
//! - **M13** A node that belongs to no cluster takes a boot epoch above that of its terminated predecessor. A member of
//!   a cluster never does.
//! - **M10** (with `tokio`) A subscriber that lags learns how many events it missed.
//! - **M11** (with `tokio`) A restarted node rejoins through the peers it knew, even if all its seeds are gone.
//! - **M12** (with `tokio`) Without keys, a node listens beyond loopback only with `insecure(true)`.
//!
//! # Out of scope
//!
//! Leader election is in `quorate-election`, and quorum-based replication is in `quorate-replication`. Sockets, clocks
//! and name resolution come from `quorate-tokio`, and encoding from `quorate-wire`.
//!
//! # Sources
//!
//! - Das, Gupta and Motivala 2002 (SWIM): probing, suspicion and piggybacked dissemination.
//! - Dadgar, Phillips and Currey 2018 (Lifeguard): local health, and suspicions attached to pings.
//!
//! This crate differs in three ways. A node accepts a reported death only after suspecting the member itself for the
//! minimum time. A node that receives no packets keeps its suspicions to itself. Anti-entropy starts when view hashes
//! differ, rather than at random.

mod anti_entropy;
mod config;
mod coordinate;
mod counters;
mod failure_detection;
mod gossip;
mod io;
mod join_leave;
mod membership;
mod node;
mod rate_limit;
mod retransmission;
#[cfg(feature = "tokio")]
mod running;
mod view;
mod wire;

pub use config::{Config, ConfigError};
pub use coordinate::Coordinate;
pub use counters::Counters;
pub use io::{Channel, Event, Input, Output};
pub use join_leave::seed_list::Seed;
pub use membership::Membership;
pub use quorate_core::NodeId;
#[cfg(feature = "tokio")]
pub use running::{
    End, Events, Key, Keyring, LeaveError, MemberSnapshot, Members, MembershipStartError, Metrics,
    Notification, Options, Plain, RequestError, Running, TransportStats,
};
pub use view::peer::MemberView;
pub use wire::packet::{Body, Broadcast, Class, Packet, Sum};
pub use wire::protocol_version::Protocol;
pub use wire::tags::{HealthDigest, Tags, TagsError};
pub use wire::update::{Accusation, Incarnation, Info, State, Update};
