//! The former names of public types and methods.

use quorate_core::{Ballot, LogView, NodeId};

use crate::config::Config;
use crate::message::Message;
use crate::peer_memory::PeerMemory;
use crate::transfer_policy::{LeaderHealth, TransferPolicy};
use crate::voter::Voter;

/// See [`Discovery`](crate::Discovery).
#[deprecated(note = "renamed to `Discovery`")]
pub type Sight = crate::bootstrap::Discovery;

/// See [`LeaderHealth`].
#[deprecated(note = "renamed to `LeaderHealth`")]
pub type Standing = LeaderHealth;

/// See [`PeerMemory`].
#[deprecated(note = "renamed to `PeerMemory`")]
pub type Promised = PeerMemory;

/// See [`RollbackCheck`](crate::RollbackCheck).
#[deprecated(note = "renamed to `RollbackCheck`")]
pub type Muster = crate::rollback_check::RollbackCheck;

/// See [`RollbackCheckInput`](crate::RollbackCheckInput).
#[deprecated(note = "renamed to `RollbackCheckInput`")]
pub type MusterInput = crate::rollback_check::RollbackCheckInput;

/// See [`RollbackCheckMessage`](crate::RollbackCheckMessage).
#[deprecated(note = "renamed to `RollbackCheckMessage`")]
pub type MusterMessage = crate::rollback_check::RollbackCheckMessage;

/// See [`RollbackCheckOutput`](crate::RollbackCheckOutput).
#[deprecated(note = "renamed to `RollbackCheckOutput`")]
pub type MusterOutput = crate::rollback_check::RollbackCheckOutput;

/// See [`StandaloneElection`](crate::StandaloneElection).
#[deprecated(note = "renamed to `StandaloneElection`")]
pub type Solo = crate::standalone::StandaloneElection;

/// See [`TransferPolicy`].
#[deprecated(note = "renamed to `TransferPolicy`")]
pub type Preference = TransferPolicy;

#[doc(hidden)]
impl PeerMemory {
    /// See [`Self::of_disk`].
    #[deprecated(note = "renamed to `of_disk`")]
    #[must_use]
    pub fn kept(ballot: &Ballot, log: &dyn LogView) -> Self {
        Self::of_disk(ballot, log)
    }

    /// See [`Self::from_message`].
    #[deprecated(note = "renamed to `from_message`")]
    #[must_use]
    pub const fn by(message: &Message) -> Self {
        Self::from_message(message)
    }

    /// See [`Self::is_contained_in`].
    #[deprecated(note = "renamed to `is_contained_in`")]
    #[must_use]
    pub fn is_kept_by(self, found: Self) -> bool {
        self.is_contained_in(found)
    }
}

#[doc(hidden)]
impl crate::rollback_check::RollbackCheck {
    /// See [`Self::may_send_to`].
    #[deprecated(note = "renamed to `may_send_to`")]
    #[must_use]
    pub fn may_speak_to(&self, peer: &NodeId) -> bool {
        self.may_send_to(peer)
    }
}

#[doc(hidden)]
impl TransferPolicy {
    /// See [`Self::choose_target`].
    #[deprecated(note = "renamed to `choose_target`")]
    pub fn look(
        &mut self,
        now: quorate_core::Instant,
        config: &Config,
        own: LeaderHealth,
        fit: &[(NodeId, u8)],
    ) -> Option<NodeId> {
        self.choose_target(now, config, own, fit)
    }
}

#[doc(hidden)]
impl Voter {
    /// See [`Self::current_term`].
    #[deprecated(note = "renamed to `current_term`")]
    #[must_use]
    pub const fn gate(&self) -> &quorate_core::CurrentTerm {
        self.current_term()
    }

    /// See [`Self::transfer_target`].
    #[deprecated(note = "renamed to `transfer_target`")]
    #[must_use]
    pub fn handing_over(&self) -> Option<&NodeId> {
        self.transfer_target()
    }
}

#[cfg(feature = "tokio")]
#[doc(hidden)]
impl crate::running::Election {
    /// See [`Self::transfer_leadership`].
    #[deprecated(note = "renamed to `transfer_leadership`")]
    pub async fn hand_over(&self, to: &NodeId, within: std::time::Duration) -> bool {
        self.transfer_leadership(to, within).await
    }
}
