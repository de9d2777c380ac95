//! Generates the ID by which the cluster tells a node's disk from one that it had before.

use quorate_core::DiskId;
use quorate_tokio::entropy;

/// A random disk id. 0 stands for an unknown disk, so it is never used.
pub(super) fn new_disk() -> DiskId {
    DiskId(entropy().max(1))
}
