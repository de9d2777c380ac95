//! The old names of renamed items, so that programs written for them keep compiling.

use std::fmt::Debug;

use crate::consensus::configuration::{Configuration, MemberKind};
use crate::consensus::disk_loss::DiskLossRisk;
use crate::consensus::read_lease::LeaseTiming;
use crate::consensus::vote_count::{CurrentTerm, LeadershipProof, VoteCount};
use crate::coordination::master_source::MasterNomination;
use crate::id::{DiskId, LogIndex, NodeId, Term};
use crate::sans_io::contract_check::ContractViolation;
use crate::sans_io::machine::Machine;
use crate::sans_io::persist_barrier::{PersistBarrier, Token};
use crate::storage::bootstrap_promise::{BootstrapBallot, BootstrapPromise, BootstrapProposal};
use crate::storage::format_version::newest_format;
use crate::storage::journal_record::RolledBackEntries;
use crate::time::Instant;

pub use crate::FencingToken as Ticket;
pub use crate::MasterSource as EpochSource;
pub use crate::RawStateMachine as StateMachine;

/// Renamed to [`BootstrapPromise`].
#[deprecated(note = "renamed to `BootstrapPromise`")]
pub type Pledge = BootstrapPromise;

/// Renamed to [`BootstrapBallot`].
#[deprecated(note = "renamed to `BootstrapBallot`")]
pub type PledgeBallot = BootstrapBallot;

/// Renamed to [`BootstrapProposal`].
#[deprecated(note = "renamed to `BootstrapProposal`")]
pub type Proposal = BootstrapProposal;

/// Renamed to [`RolledBackEntries`].
#[deprecated(note = "renamed to `RolledBackEntries`")]
pub type Rejected = RolledBackEntries;

/// Renamed to [`MemberKind`].
#[deprecated(note = "renamed to `MemberKind`")]
pub type Kind = MemberKind;

/// Renamed to [`DiskLossRisk`].
#[deprecated(note = "renamed to `DiskLossRisk`")]
pub type Need = DiskLossRisk;

/// Renamed to [`PersistBarrier`].
#[deprecated(note = "renamed to `PersistBarrier`")]
pub type Hold<E> = PersistBarrier<E>;

/// Renamed to [`CurrentTerm`].
#[deprecated(note = "renamed to `CurrentTerm`")]
pub type TermGate = CurrentTerm;

/// Renamed to [`VoteCount`].
#[deprecated(note = "renamed to `VoteCount`")]
pub type Tally = VoteCount;

/// Renamed to [`LeadershipProof`].
#[deprecated(note = "renamed to `LeadershipProof`")]
pub type Mandate = LeadershipProof;

/// Renamed to [`LeaseTiming`].
#[deprecated(note = "renamed to `LeaseTiming`")]
pub type LeaseTerms = LeaseTiming;

/// Renamed to [`MasterNomination`].
#[deprecated(note = "renamed to `MasterNomination`")]
pub type EpochOnly = MasterNomination;

/// Renamed to [`ContractViolation`].
#[deprecated(note = "renamed to `ContractViolation`")]
pub type LawBroken = ContractViolation;

/// See [`newest_format`].
#[deprecated(note = "use `newest_format`")]
#[must_use]
pub fn simulates_old_release() -> bool {
    newest_format() == 2
}

/// See [`simulate_newest_format`](crate::simulate_newest_format).
#[cfg(feature = "rare")]
#[deprecated(note = "use `simulate_newest_format`")]
pub fn simulate_old_release(simulate: bool) -> bool {
    crate::storage::format_version::simulate_newest_format(if simulate { 2 } else { 4 }) == 2
}

#[allow(non_upper_case_globals, reason = "the old names of enum variants")]
#[doc(hidden)]
impl DiskLossRisk {
    /// Renamed to [`DiskLossRisk::Quorum`].
    #[deprecated(note = "renamed to `Quorum`")]
    pub const Vote: Self = Self::Quorum;
    /// Renamed to [`DiskLossRisk::OnlyCopy`].
    #[deprecated(note = "renamed to `OnlyCopy`")]
    pub const Copy: Self = Self::OnlyCopy;
    /// Renamed to [`DiskLossRisk::UnnamedDisk`].
    #[deprecated(note = "renamed to `UnnamedDisk`")]
    pub const Name: Self = Self::UnnamedDisk;
}

#[doc(hidden)]
impl MemberKind {
    /// Renamed to [`MemberKind::counts_for_strong`].
    #[deprecated(note = "renamed to `counts_for_strong`")]
    #[must_use]
    pub const fn is_waited_for(self) -> bool {
        self.counts_for_strong()
    }
}

#[doc(hidden)]
impl Configuration {
    /// Renamed to [`Configuration::disk_loss_risk`].
    #[deprecated(note = "renamed to `disk_loss_risk`")]
    #[must_use]
    pub fn need_of(
        &self,
        id: &NodeId,
        is_available: impl Fn(&NodeId) -> bool,
    ) -> Option<DiskLossRisk> {
        self.disk_loss_risk(id, is_available)
    }

    /// Renamed to [`Configuration::depends_on_one_disk`].
    #[deprecated(note = "renamed to `depends_on_one_disk`")]
    #[must_use]
    pub fn rests_on_one_disk(&self) -> bool {
        self.depends_on_one_disk()
    }

    /// Renamed to [`Configuration::accepts_disk`].
    #[deprecated(note = "renamed to `accepts_disk`")]
    #[must_use]
    pub fn speaks_for(&self, id: &NodeId, disk: DiskId) -> bool {
        self.accepts_disk(id, disk)
    }

    /// Renamed to [`Configuration::without_outgoing`].
    #[deprecated(note = "renamed to `without_outgoing`")]
    #[must_use]
    pub fn settled(&self) -> Self {
        self.without_outgoing()
    }

    /// Renamed to [`Configuration::tracks_in_sync`].
    #[deprecated(note = "renamed to `tracks_in_sync`")]
    #[must_use]
    pub fn is_watched(&self) -> bool {
        self.tracks_in_sync()
    }

    /// Renamed to [`Configuration::with_in_sync`].
    #[deprecated(note = "renamed to `with_in_sync`")]
    #[must_use]
    pub fn synced(&self, in_sync: impl Fn(&NodeId) -> bool) -> Option<Self> {
        self.with_in_sync(in_sync)
    }

    /// Renamed to [`Configuration::stored_by_data_voters`].
    #[deprecated(note = "renamed to `stored_by_data_voters`")]
    pub fn copied(&self, reached: impl Fn(&NodeId) -> LogIndex) -> LogIndex {
        self.stored_by_data_voters(reached)
    }

    /// Renamed to [`Configuration::differs_only_in_sync`].
    #[deprecated(note = "renamed to `differs_only_in_sync`")]
    #[must_use]
    pub fn differs_in_sync_alone(&self, other: &Self) -> bool {
        self.differs_only_in_sync(other)
    }
}

#[doc(hidden)]
impl LeaseTiming {
    /// Renamed to [`LeaseTiming::expires_after`].
    #[deprecated(note = "renamed to `expires_after`")]
    #[must_use]
    pub fn over_after(self) -> std::time::Duration {
        self.expires_after()
    }
}

#[doc(hidden)]
impl CurrentTerm {
    /// Renamed to [`CurrentTerm::advance_to`].
    #[deprecated(note = "renamed to `advance_to`")]
    pub fn raise(&mut self, term: Term) -> bool {
        self.advance_to(term)
    }
}

#[doc(hidden)]
impl LeadershipProof {
    /// Renamed to [`LeadershipProof::is_current`].
    #[deprecated(note = "renamed to `is_current`")]
    #[must_use]
    pub fn holds(&self, current: &CurrentTerm) -> bool {
        self.is_current(current)
    }
}

#[doc(hidden)]
impl crate::coordination::master_source::NamedMaster {
    /// Renamed to [`NamedMaster::nomination`](crate::NamedMaster::nomination).
    #[deprecated(note = "renamed to `nomination`")]
    #[must_use]
    pub fn word(&self) -> Option<MasterNomination> {
        self.nomination()
    }
}

#[doc(hidden)]
impl<E> PersistBarrier<E> {
    /// Renamed to [`PersistBarrier::depend_on`].
    #[deprecated(note = "renamed to `depend_on`")]
    pub fn rest_on(&mut self, token: Token) {
        self.depend_on(token);
    }

    /// Renamed to [`PersistBarrier::waiting`].
    #[deprecated(note = "renamed to `waiting`")]
    pub fn held(&self) -> impl Iterator<Item = (Token, &E)> {
        self.waiting()
    }
}

/// Renamed to [`check_contract`](crate::check_contract).
///
/// # Errors
///
/// Those of `check_contract`.
#[deprecated(note = "renamed to `check_contract`")]
pub fn check_laws<M>(
    make: impl FnMut() -> M,
    script: impl IntoIterator<Item = (Instant, M::Input)>,
) -> Result<(), ContractViolation>
where
    M: Machine,
    M::Input: Clone,
    M::Output: Debug,
{
    crate::sans_io::contract_check::check_contract(make, script)
}

/// Renamed to [`buggify`](crate::buggify()).
#[cfg(not(feature = "rare"))]
#[deprecated(note = "renamed to `buggify`")]
#[must_use]
pub const fn rare(name: &'static str) -> bool {
    crate::buggify(name)
}

/// Renamed to [`should_diverge`](crate::should_diverge).
#[cfg(not(feature = "rare"))]
#[deprecated(note = "renamed to `should_diverge`")]
#[must_use]
pub const fn goes_astray() -> bool {
    crate::fault_injection::buggify::should_diverge()
}

#[cfg(feature = "rare")]
pub use simulated::*;

#[cfg(feature = "rare")]
mod simulated {
    /// Renamed to [`buggify`](crate::buggify()).
    #[deprecated(note = "renamed to `buggify`")]
    #[must_use]
    pub fn rare(name: &'static str) -> bool {
        crate::buggify(name)
    }

    /// Renamed to [`should_diverge`](crate::should_diverge).
    #[deprecated(note = "renamed to `should_diverge`")]
    #[must_use]
    pub fn goes_astray() -> bool {
        crate::fault_injection::buggify::should_diverge()
    }

    /// Renamed to [`inject_divergence`](crate::inject_divergence).
    #[deprecated(note = "renamed to `inject_divergence`")]
    pub fn lead_astray(diverge: bool) -> bool {
        crate::fault_injection::buggify::inject_divergence(diverge)
    }

    /// Renamed to [`enable_buggify`](crate::enable_buggify).
    #[deprecated(note = "renamed to `enable_buggify`")]
    pub fn play_rare(seed: Option<u64>) {
        crate::fault_injection::buggify::enable_buggify(seed);
    }

    /// Renamed to [`buggify_counts`](crate::buggify_counts).
    #[deprecated(note = "renamed to `buggify_counts`")]
    #[must_use]
    pub fn rare_taken() -> Vec<(&'static str, u64)> {
        crate::fault_injection::buggify::buggify_counts()
    }
}
