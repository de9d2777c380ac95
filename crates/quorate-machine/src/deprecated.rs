//! Old names of public items, so that programs written for them still compile.

use quorate_core::Instant;

use crate::node::NodeMachine;

impl NodeMachine {
    /// See [`NodeMachine::lacking_next_format`].
    #[doc(hidden)]
    #[deprecated(note = "renamed to `lacking_next_format`")]
    pub fn lacking_format_3(&self) -> impl Iterator<Item = &quorate_core::NodeId> {
        self.lacking_next_format()
    }

    /// See [`keeps_leadership_until`](Self::keeps_leadership_until).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `keeps_leadership_until`")]
    #[must_use]
    pub const fn keeps_lead_until(&self) -> Instant {
        self.keeps_leadership_until()
    }

    /// See [`is_transferring_leadership`](Self::is_transferring_leadership).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_transferring_leadership`")]
    #[must_use]
    pub fn is_handing_over(&self) -> bool {
        self.is_transferring_leadership()
    }

    /// See [`transfer_patience`](Self::transfer_patience).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `transfer_patience`")]
    #[must_use]
    pub fn hand_over_patience(&self) -> std::time::Duration {
        self.transfer_patience()
    }

    /// See [`is_disk_trusted`](Self::is_disk_trusted).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_disk_trusted`")]
    #[must_use]
    pub const fn is_mustered(&self) -> bool {
        self.is_disk_trusted()
    }

    /// See [`must_restart`](Self::must_restart).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `must_restart`")]
    #[must_use]
    pub const fn must_start_again(&self) -> bool {
        self.must_restart()
    }
}
