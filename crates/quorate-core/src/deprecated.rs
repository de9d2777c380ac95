//! The old names of renamed items, so that programs written for them keep compiling.

use std::fmt::Debug;

use crate::consensus::configuration::{Configuration, MemberKind};
use crate::consensus::disk_loss::DiskLossRisk;
use crate::consensus::read_lease::LeaseTiming;
use crate::consensus::vote_count::{CurrentTerm, LeadershipProof, VoteCount};
use crate::coordination::master_source::MasterNomination;
#[cfg(not(feature = "rare"))]
use crate::fault_injection::buggify::{buggify, should_diverge};
use crate::id::{DiskId, LogIndex, NodeId, Term};
use crate::renamed;
use crate::sans_io::contract_check::ContractViolation;
use crate::sans_io::machine::Machine;
use crate::sans_io::persist_barrier::{PersistBarrier, Token};
use crate::storage::bootstrap_promise::{BootstrapBallot, BootstrapPromise, BootstrapProposal};
use crate::storage::format_version::newest_format;
use crate::storage::journal_record::RolledBackEntries;
use crate::time::Instant;
pub use crate::{
    FencingToken as Ticket, MasterSource as EpochSource, RawStateMachine as StateMachine,
};

renamed!(type Pledge = BootstrapPromise);
renamed!(type PledgeBallot = BootstrapBallot);
renamed!(type Proposal = BootstrapProposal);
renamed!(type Rejected = RolledBackEntries);
renamed!(type Kind = MemberKind);
renamed!(type Need = DiskLossRisk);
renamed!(type Hold<E> = PersistBarrier);
renamed!(type TermGate = CurrentTerm);
renamed!(type Tally = VoteCount);
renamed!(type Mandate = LeadershipProof);
renamed!(type LeaseTerms = LeaseTiming);
renamed!(type EpochOnly = MasterNomination);
renamed!(type LawBroken = ContractViolation);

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

impl DiskLossRisk {
    renamed!(const Vote = Quorum);
    renamed!(const Copy = OnlyCopy);
    renamed!(const Name = UnnamedDisk);
}

impl MemberKind {
    renamed!(#[must_use] const fn is_waited_for(self) -> bool = counts_for_strong);
}

impl Configuration {
    renamed!(
        #[must_use]
        fn need_of(&self, id: &NodeId, is_available: impl Fn(&NodeId) -> bool) -> Option<DiskLossRisk>
            = disk_loss_risk
    );
    renamed!(#[must_use] fn rests_on_one_disk(&self) -> bool = depends_on_one_disk);
    renamed!(#[must_use] fn speaks_for(&self, id: &NodeId, disk: DiskId) -> bool = accepts_disk);
    renamed!(#[must_use] fn settled(&self) -> Self = without_outgoing);
    renamed!(#[must_use] fn is_watched(&self) -> bool = tracks_in_sync);
    renamed!(
        #[must_use]
        fn synced(&self, in_sync: impl Fn(&NodeId) -> bool) -> Option<Self> = with_in_sync
    );
    renamed!(
        fn copied(&self, reached: impl Fn(&NodeId) -> LogIndex) -> LogIndex = stored_by_data_voters
    );
    renamed!(
        #[must_use] fn differs_in_sync_alone(&self, other: &Self) -> bool = differs_only_in_sync
    );
}

impl LeaseTiming {
    renamed!(#[must_use] fn over_after(self) -> std::time::Duration = expires_after);
}

impl CurrentTerm {
    renamed!(fn raise(&mut self, term: Term) -> bool = advance_to);
}

impl LeadershipProof {
    renamed!(#[must_use] fn holds(&self, current: &CurrentTerm) -> bool = is_current);
}

impl crate::coordination::master_source::NamedMaster {
    renamed!(#[must_use] fn word(&self) -> Option<MasterNomination> = nomination);
}

impl<E> PersistBarrier<E> {
    renamed!(fn rest_on(&mut self, token: Token) = depend_on);
    renamed!(fn held(&self) -> impl Iterator<Item = (Token, &E)> = waiting);
}

/// Renamed to [`check_contract`](crate::check_contract).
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

#[cfg(not(feature = "rare"))]
renamed!(#[must_use] const fn rare(name: &'static str) -> bool = buggify);
#[cfg(not(feature = "rare"))]
renamed!(#[must_use] const fn goes_astray() -> bool = should_diverge);

#[cfg(feature = "rare")]
pub use simulated::*;

#[cfg(feature = "rare")]
mod simulated {
    use crate::fault_injection::buggify::{
        buggify, buggify_counts, enable_buggify, inject_divergence, should_diverge,
    };
    use crate::renamed;

    renamed!(#[must_use] fn rare(name: &'static str) -> bool = buggify);
    renamed!(#[must_use] fn goes_astray() -> bool = should_diverge);
    renamed!(fn lead_astray(diverge: bool) -> bool = inject_divergence);
    renamed!(fn play_rare(seed: Option<u64>) = enable_buggify);
    renamed!(#[must_use] fn rare_taken() -> Vec<(&'static str, u64)> = buggify_counts);
}
