//! Old names of public items, so that programs written for them still compile.

use quorate_dist_state::UnknownOutcome;

#[allow(
    deprecated,
    reason = "the old names of `MasterNomination`, `MasterSource`, `MemberKind`, `FencingToken`"
)]
pub use quorate_core::{EpochOnly, EpochSource, Kind, Ticket};

/// See [`UnknownOutcome`].
#[doc(hidden)]
#[deprecated(note = "renamed to `UnknownOutcome`")]
pub type Doubt = UnknownOutcome;

/// See [`DataDirError`](crate::DataDirError).
#[cfg(feature = "tokio")]
#[doc(hidden)]
#[deprecated(note = "renamed to `DataDirError`")]
pub type FolderError = crate::DataDirError;

/// See [`TransferReason`](crate::TransferReason).
#[doc(hidden)]
#[deprecated(note = "renamed to `TransferReason`")]
pub type HandOverReason = crate::TransferReason;

/// See [`PeerStatus`](crate::PeerStatus).
#[doc(hidden)]
#[deprecated(note = "renamed to `PeerStatus`")]
pub type NeighbourStatus = crate::PeerStatus;

/// See [`SequenceNumbers`](crate::SequenceNumbers).
#[doc(hidden)]
#[deprecated(note = "renamed to `SequenceNumbers`")]
pub type Numbers = crate::SequenceNumbers;

#[cfg(feature = "tokio")]
pub use running::*;

#[cfg(feature = "tokio")]
mod running {
    use std::time::Duration;

    use quorate_core::{ClusterId, Configuration, NodeId};
    use quorate_dist_state::UnknownOutcome;
    use quorate_tokio::TransportStats;

    use crate::runtime::{
        Cluster, DiskLease, Keyring, Node, NodeBuilder, Replication, StopReason, TransferError,
        Transferred, WriteError,
    };

    /// See [`DiskLease`].
    #[doc(hidden)]
    #[deprecated(note = "renamed to `DiskLease`")]
    pub type Tenure = DiskLease;

    /// See [`TransferError`].
    #[doc(hidden)]
    #[deprecated(note = "renamed to `TransferError`")]
    pub type HandOverError = TransferError;

    /// See [`Transferred`].
    #[doc(hidden)]
    #[deprecated(note = "renamed to `Transferred`")]
    pub type HandedOver = Transferred;

    /// See [`RolledBackWrites`](crate::RolledBackWrites).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `RolledBackWrites`")]
    pub type RejectedTails = crate::RolledBackWrites;

    /// See [`RolledBackBatch`](crate::RolledBackBatch).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `RolledBackBatch`")]
    pub type RejectedTail = crate::RolledBackBatch;

    /// See [`RolledBackWrite`](crate::RolledBackWrite).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `RolledBackWrite`")]
    pub type RejectedWrite = crate::RolledBackWrite;

    #[expect(non_upper_case_globals, reason = "the name was that of a variant")]
    impl StopReason {
        /// See [`RestoredFromOldCopy`](Self::RestoredFromOldCopy).
        #[doc(hidden)]
        #[deprecated(note = "renamed to `RestoredFromOldCopy`")]
        pub const SetBack: Self = Self::RestoredFromOldCopy;
    }

    impl Node {
        /// See [`since_last_turn`](Self::since_last_turn).
        #[doc(hidden)]
        #[deprecated(note = "renamed to `since_last_turn`")]
        #[must_use]
        pub fn still_for(&self) -> Duration {
            self.since_last_turn()
        }

        /// See [`transport_stats`](Self::transport_stats).
        #[doc(hidden)]
        #[deprecated(note = "renamed to `transport_stats`")]
        #[must_use]
        pub fn transfers(&self) -> TransportStats {
            self.transport_stats()
        }
    }

    impl Cluster {
        /// See [`transfer_leadership`](Self::transfer_leadership).
        ///
        /// # Errors
        ///
        /// As `transfer_leadership`.
        #[doc(hidden)]
        #[deprecated(note = "renamed to `transfer_leadership`")]
        pub async fn hand_over(
            &self,
            to: Option<NodeId>,
            wait: Duration,
        ) -> Result<Transferred, TransferError> {
            self.transfer_leadership(to, wait).await
        }
    }

    impl NodeBuilder {
        /// See [`initial_members`](Self::initial_members).
        #[doc(hidden)]
        #[deprecated(note = "renamed to `initial_members`")]
        pub fn founders(self, cluster: ClusterId, configuration: Configuration) -> Self {
            self.initial_members(cluster, configuration)
        }

        /// See [`disk_lease`](Self::disk_lease).
        #[doc(hidden)]
        #[deprecated(note = "renamed to `disk_lease`")]
        pub fn tenure(self, lease: DiskLease) -> Self {
            self.disk_lease(lease)
        }
    }

    impl Replication {
        /// See [`rolled_back_writes`](Self::rolled_back_writes).
        #[doc(hidden)]
        #[deprecated(note = "renamed to `rolled_back_writes`")]
        #[must_use]
        pub fn rejected(&self) -> crate::RolledBackWrites {
            self.rolled_back_writes()
        }
    }

    impl Keyring {
        /// See [`is_persistent`](Self::is_persistent).
        #[doc(hidden)]
        #[deprecated(note = "renamed to `is_persistent`")]
        #[must_use]
        pub fn is_kept(&self) -> bool {
            self.is_persistent()
        }
    }

    impl WriteError {
        /// See [`unknown_outcome`](Self::unknown_outcome).
        #[doc(hidden)]
        #[deprecated(note = "renamed to `unknown_outcome`")]
        #[must_use]
        pub const fn doubt(&self) -> Option<&UnknownOutcome> {
            self.unknown_outcome()
        }
    }
}

#[cfg(feature = "tokio")]
pub(crate) mod in_offline {
    /// See [`BootstrapAbort`](crate::offline::BootstrapAbort).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `BootstrapAbort`")]
    pub type BirthAbort = crate::offline::BootstrapAbort;
}
