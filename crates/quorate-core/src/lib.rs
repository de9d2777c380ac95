//! The types and traits that all quorate crates share: IDs, Raft terms and log entries, cluster configurations, and
//! quorum arithmetic.
//!
//! quorate's protocols are sans-I/O. Each is a [`Machine`] that takes an input and the current time, and returns its
//! outputs as plain data for a driver to carry out. The protocol crates don't depend on each other; they meet through
//! the types defined here.
//!
//! `quorate` re-exports what a service needs. Depend on this crate directly when you use a protocol crate on its own,
//! or to implement one of the extension traits: [`LockService`], [`Disk`], [`MasterSource`] or [`RawStateMachine`].
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-core = { git = "REPOSITORY" }
//! ```
//!
//! ```
//! use quorate_core::{Configuration, NodeId, VoteResult};
//!
//! fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let [a, b, c] = [NodeId::new("a")?, NodeId::new("b")?, NodeId::new("c")?];
//!     let config = Configuration::of_voters([a, b, c.clone()]);
//!     let granted = |id: &NodeId| (*id != c).then_some(true); // `c` has not responded
//!     assert_eq!(config.vote_result(granted), VoteResult::Won);
//!     Ok(())
//! }
//! ```
//!
//! # Invariants
//!
//! - **Q1** Any two quorums of one configuration share a voter. During joint consensus, a quorum contains a majority of
//!   both the old and the new voters.
//! - **Q2** The committed index is the highest index that a quorum has reached.
//! - **Q3** A [`LeadershipProof`] exists only if a quorum of the configuration in the leader's own log voted for it,
//!   and no counted voter had a later last entry than the leader.
//! - **Q4** A [`CurrentTerm`] never decreases.
//! - **Q5** A [`PersistBarrier`] releases an effect only after the record that it depends on is durable, and preserves
//!   the order of effects.
//!
//! # Out of scope
//!
//! This crate implements no protocol. Encoding is in `quorate-wire`, files are in `quorate-storage`, and sockets and
//! timers are in `quorate-tokio`.
//!
//! # Sources
//!
//! - Ongaro and Ousterhout 2014: terms and log matching.
//! - Ongaro 2014, section 4.3: joint consensus.
//! - Blackman and Vigna 2018: the generator behind [`Rng`].

mod address;
mod box_future;
mod consensus;
mod coordination;
#[cfg(feature = "boot-clock")]
pub mod descriptors;
mod fault_injection;
mod id;
pub mod internal;
mod panic_message;
mod release;
mod rng;
mod sans_io;
mod storage;
mod system;
mod time;
mod trim_setting;

pub use address::{ADDRESS_MAX, is_address};
pub use box_future::BoxFuture;
pub use consensus::configuration::{Configuration, Member, MemberKind};
pub use consensus::consistency_level::{ConsistencyLevel, WriteState, WriteStatus};
pub use consensus::disk_loss::DiskLossRisk;
pub use consensus::log_view::LogView;
pub use consensus::membership_change::{Change, ChangeRefused};
pub use consensus::quorum::{VoteResult, committed_index, majority, vote_result};
pub use consensus::read_lease::LeaseTiming;
pub use consensus::replica_progress::{Lag, PeerState, Position, Replica};
pub use consensus::state_machine::{Applied, RawStateMachine, RestoreError};
pub use consensus::vote_count::{CurrentTerm, LeadershipProof, VoteCertificate, VoteCount};
pub use coordination::lock_lease::{Lease, certain};
pub use coordination::lock_service::{Fenced, FencingToken, LockService, StoreFuture, Unanswered};
pub use coordination::master_source::{FixedMaster, MasterNomination, MasterSource, NamedMaster};
pub use coordination::peer_source::{ClusterRecord, DnsPeers, PeerSource};
pub use fault_injection::buggify::{buggify, should_diverge};
#[cfg(feature = "rare")]
pub use fault_injection::buggify::{buggify_counts, enable_buggify, inject_divergence};
#[cfg(feature = "mutants")]
pub use fault_injection::mutants::{choose_mutant, chosen_mutant, mutant_active, mutant_reached};
pub use id::{BootEpoch, ClusterId, DiskId, Epoch, InvalidNodeId, LogId, LogIndex, NodeId, Term};
pub use rng::Rng;
pub use sans_io::contract_check::{ContractViolation, check_contract};
pub use sans_io::lane::Lane;
pub use sans_io::machine::{Machine, Outbox};
pub use sans_io::persist_barrier::{PersistBarrier, Token};
pub use sans_io::running_clock::RunningClock;
pub use storage::bootstrap_promise::{BootstrapBallot, BootstrapPromise, BootstrapProposal};
pub use storage::disk::{Disk, DiskFile};
pub use storage::journal_record::{
    Ballot, Durability, Identity, Record, Recovered, RolledBackEntries,
};
pub use storage::log_entry::{Entry, Payload, StateDigest};
pub use storage::snapshot::Snapshot;
#[cfg(feature = "boot-clock")]
pub use system::boot_clock::BootClock;
#[cfg(feature = "simulated")]
pub use system::simulated::SimulatedMachine;
#[cfg(feature = "boot-clock")]
pub use system::wall_clock_and_entropy::{entropy, since_1970};
pub use time::{Clock, ClusterTime, Instant, millis};
pub use trim_setting::bare;

/// Whether this build contains test switches: seeded bugs, forced rare branches or a simulated clock. They stay off
/// until a test turns them on, but a production build should not contain them.
pub const HAS_FAULT_SWITCHES: bool =
    cfg!(any(feature = "mutants", feature = "rare", feature = "simulated"));

/// Evaluates to `true` only if the `mutants` feature is enabled and the named seeded bug is selected.
///
/// A seeded bug is a deliberate mistake that the simulator must detect. Without the feature, the macro expands to the
/// constant `false`, so the optimiser removes the faulty branch.
#[cfg(not(feature = "mutants"))]
#[macro_export]
macro_rules! mutant {
    ($name:literal) => {
        false
    };
}

/// Evaluates to `true` only if the `mutants` feature is enabled and the named seeded bug is selected.
#[cfg(feature = "mutants")]
#[macro_export]
macro_rules! mutant {
    ($name:literal) => {
        $crate::mutant_active($name)
    };
}
