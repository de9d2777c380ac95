//! SWIM gossip membership and failure detection: which nodes are in the cluster, at which address,
//! and which of them answer.
//!
//! Each node probes one member at a time and asks other members for an indirect ping when the
//! target is silent. Membership updates are piggybacked on the packets that are sent anyway. A
//! silent member becomes *unreachable* at once; it can refute that. It becomes *dead* only after
//! the suspicion timeout, so a short pause does not remove it from the cluster. Updates about a
//! member are totally ordered, so all views converge, in any order of delivery. A node contacts its
//! seeds and its lost peers for as long as it runs, so that partitions merge again.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate-membership = { path = "../quorate/crates/quorate-membership", features = ["tokio"] }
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
//! `examples/examples/membership_two_processes.rs` does the same in two processes. Without the feature `tokio` the crate
//! consists of the state machine [`Membership`] alone.
//!
//! # Invariants
//!
//! - **M1** The incarnation of a member never decreases in a view.
//! - **M2** A view marks a member dead only after it suspected the member for the minimum suspicion
//!   time. A member that leaves is marked left at once.
//! - **M3** A dead member returns only with a higher incarnation.
//! - **M4** Packets of another cluster are rejected.
//! - **M5** Every packet fits into one datagram without IP fragmentation.
//! - **M6** Every live node detects every crash, in a small cluster within three seconds.
//! - **M7** No live member is declared dead at up to 10 % packet loss, if no pause exceeds half a
//!   second.
//! - **M8** Views converge after a partition heals.
//! - **M9** Partitions with a common seed merge.
//! - **M13** A node that belongs to no cluster takes a boot epoch above that of its ended
//!   predecessor. A member of a cluster never does.
//! - **M10** (with `tokio`) A subscriber that lags learns how many events it missed.
//! - **M11** (with `tokio`) A restarted node rejoins through the peers it knew, even if all its
//!   seeds are gone.
//! - **M12** (with `tokio`) Without keys, a node listens beyond loopback only with
//!   `insecure(true)`.
//!
//! # Not here
//!
//! Sockets, clocks and name resolution (`quorate-tokio`), encoding (`quorate-wire`), leader
//! election (`quorate-election`), quorums (`quorate-replication`).
//!
//! # Sources
//!
//! Das, Gupta and Motivala 2002 (SWIM: probing, suspicion, piggybacked dissemination); Dadgar,
//! Phillips and Currey 2018 (Lifeguard: local health, suspicions attached to pings). Differences: a
//! node accepts a reported death only after it suspected the member itself for the minimum time; a
//! node that receives no packets keeps its suspicions to itself; anti-entropy starts when view
//! hashes differ, not at random.

mod admission;
mod anti_entropy;
mod broadcasting;
mod config;
mod conflict;
mod coordinate;
mod corroboration;
mod counters;
mod deprecated;
mod detector;
mod dissemination;
mod events;
mod gossip;
mod health;
mod index;
mod indirect_ping;
mod io;
mod leaving;
mod link;
mod live_peers;
mod membership;
mod names;
mod node;
mod own_id;
mod packet;
mod peer;
mod probing;
mod raw;
mod reconnect;
mod reprobe;
#[cfg(feature = "tokio")]
mod running;
mod seed_list;
mod suspicion;
mod throttle;
mod timers;
mod update;
mod view;

pub use config::{Config, ConfigError};
pub use coordinate::Coordinate;
pub use counters::Counters;
#[cfg(feature = "tokio")]
#[doc(hidden)]
pub use deprecated::*;
pub use io::{Channel, Event, Input, Output};
pub use membership::Membership;
pub use packet::{Body, Broadcast, Class, Packet, Sum};
pub use peer::MemberView;
#[cfg(feature = "tokio")]
pub use running::{
    End, Events, Key, Keyring, LeaveError, MemberSnapshot, Members, Metrics, Notification, Options,
    Plain, RequestError, Running, StartError, TransportStats,
};
pub use seed_list::Seed;
pub use update::{
    Accusation, HealthDigest, Incarnation, Info, Protocol, State, Tags, TagsError, Update,
};
