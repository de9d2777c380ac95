//! The parts that the tokio drivers of the protocol crates have in common.

mod main_loop;
mod origin;
mod waiters;

use quorate_core::{BootEpoch, ClusterId, DiskId, Identity, LeaseTiming, NodeId, entropy};

use crate::boot_epoch::boot_by_clock;

pub use main_loop::{EndGuard, MainLoop, StopHandle};
pub use origin::{Admission, MemberEvent, MemberEvents, Newcomer, Origin};
pub use waiters::{Listeners, Requests};

/// The identity of the node `me` for this start. `known` is the identity in its journal.
///
/// # Errors
///
/// The name of the other node to which the journal belongs.
pub fn next_identity(me: &NodeId, known: Option<&Identity>) -> Result<Identity, NodeId> {
    if let Some(known) = known
        && known.node != *me
    {
        return Err(known.node.clone());
    }
    let next_boot = known.map_or(BootEpoch::ZERO, |known| known.boot.next());
    Ok(Identity {
        node: me.clone(),
        cluster: ClusterId::NONE,
        boot: next_boot.max(boot_by_clock()),
        // Zero stands for an unknown disk.
        disk: known.map_or_else(|| DiskId(entropy().max(1)), |known| known.disk),
        lease: LeaseTiming::NONE,
    })
}
