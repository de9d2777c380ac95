//! Old names and superseded calls, so that programs written for them keep working.

#[cfg(feature = "tokio")]
mod node;
pub(crate) mod old_paths;

use quorate_core::renamed;
#[allow(
    deprecated,
    reason = "the old names of `MasterNomination`, `MasterSource`, `MemberKind`, `FencingToken`"
)]
#[doc(hidden)]
pub use quorate_core::{EpochOnly, EpochSource, Kind, Ticket};

#[cfg(feature = "tokio")]
use crate::DataDirError;
use crate::{PeerStatus, SequenceNumbers, TransferReason};

renamed!(type Doubt = UnknownOutcome);
#[cfg(feature = "tokio")]
renamed!(type FolderError = DataDirError);
renamed!(type HandOverReason = TransferReason);
renamed!(type NeighbourStatus = PeerStatus);
renamed!(type Numbers = SequenceNumbers);

pub use old_paths::*;
#[cfg(feature = "tokio")]
pub use running::*;

#[cfg(feature = "tokio")]
mod running {
    use std::time::Duration;

    use quorate_core::{ClusterId, Configuration, NodeId, renamed};
    use quorate_dist_state::UnknownOutcome;
    use quorate_tokio::TransportStats;

    use crate::runtime::{
        Cluster, DiskLease, Keyring, Node, NodeBuilder, Replication, StopReason, TransferError,
        Transferred, WriteError,
    };
    use crate::{RolledBackBatch, RolledBackWrite, RolledBackWrites};

    renamed!(type Tenure = DiskLease);
    renamed!(type HandOverError = TransferError);
    renamed!(type HandedOver = Transferred);
    renamed!(type RejectedTails = RolledBackWrites);
    renamed!(type RejectedTail = RolledBackBatch);
    renamed!(type RejectedWrite = RolledBackWrite);

    impl StopReason {
        renamed!(const SetBack = RestoredFromOldCopy);
    }

    impl Node {
        renamed!(#[must_use] fn still_for(&self) -> Duration = since_last_turn);
        renamed!(#[must_use] fn transfers(&self) -> TransportStats = transport_stats);
    }

    impl Cluster {
        renamed!(
            async fn hand_over(&self, to: Option<NodeId>, wait: Duration) -> Result<Transferred, TransferError>
                = transfer_leadership
        );
    }

    impl NodeBuilder {
        renamed!(
            fn founders(self, cluster: ClusterId, configuration: Configuration) -> Self
                = initial_members
        );
        renamed!(fn tenure(self, lease: DiskLease) -> Self = disk_lease);
    }

    impl Replication {
        renamed!(#[must_use] fn rejected(&self) -> RolledBackWrites = rolled_back_writes);
    }

    impl Keyring {
        renamed!(#[must_use] fn is_kept(&self) -> bool = is_persistent);
    }

    impl WriteError {
        renamed!(#[must_use] const fn doubt(&self) -> Option<&UnknownOutcome> = unknown_outcome);
    }
}

#[cfg(feature = "tokio")]
pub(crate) mod in_offline {
    use quorate_core::renamed;

    use crate::offline::BootstrapAbort;

    renamed!(type BirthAbort = BootstrapAbort);
}
