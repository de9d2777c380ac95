//! The old names of renamed items, so that programs written for them keep compiling.

use quorate_core::{Ballot, LogView, NodeId, renamed};

use crate::bootstrap::Discovery;
use crate::config::Config;
use crate::message::Message;
use crate::peer_memory::PeerMemory;
use crate::rollback_check::{
    RollbackCheck, RollbackCheckInput, RollbackCheckMessage, RollbackCheckOutput,
};
use crate::standalone::StandaloneElection;
use crate::transfer_policy::{LeaderHealth, TransferPolicy};
use crate::voter::Voter;

renamed!(type Sight = Discovery);
renamed!(type Standing = LeaderHealth);
renamed!(type Promised = PeerMemory);
renamed!(type Muster = RollbackCheck);
renamed!(type MusterInput = RollbackCheckInput);
renamed!(type MusterMessage = RollbackCheckMessage);
renamed!(type MusterOutput = RollbackCheckOutput);
renamed!(type Solo = StandaloneElection);
renamed!(type Preference = TransferPolicy);

impl PeerMemory {
    renamed!(#[must_use] fn kept(ballot: &Ballot, log: &dyn LogView) -> Self = Self::of_disk);
    renamed!(#[must_use] const fn by(message: &Message) -> Self = Self::from_message);
    renamed!(#[must_use] fn is_kept_by(self, found: Self) -> bool = is_contained_in);
}

impl RollbackCheck {
    renamed!(#[must_use] fn may_speak_to(&self, peer: &NodeId) -> bool = may_send_to);
}

impl TransferPolicy {
    renamed!(
        fn look(&mut self, now: quorate_core::Instant, config: &Config, own: LeaderHealth, fit: &[(NodeId, u8)]) -> Option<NodeId>
            = choose_target
    );
}

impl Voter {
    renamed!(#[must_use] const fn gate(&self) -> &quorate_core::CurrentTerm = current_term);
    renamed!(#[must_use] fn handing_over(&self) -> Option<&NodeId> = transfer_target);
}

#[cfg(feature = "tokio")]
impl crate::running::Election {
    renamed!(
        async fn hand_over(&self, to: &NodeId, within: std::time::Duration) -> bool
            = transfer_leadership
    );
}
