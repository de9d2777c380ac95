//! The identity of a starting node: its id, boot number and disk id.

use quorate_config::Config;
use quorate_config::internal::takes_init;
use quorate_core::{BootEpoch, ClusterId, Identity, NodeId, Recovered};
use quorate_tokio::{boot_by_clock, entropy};

use crate::runtime::driver::disk_id::new_disk;
use crate::runtime::driver::start_error::StartError;

/// The node's identity: its id from the configuration, the data directory, or generated. `was_damaged` says whether the
/// directory holds a journal that was put aside.
pub(super) fn identify(
    config: &Config,
    recovered: &Recovered,
    was_damaged: bool,
) -> Result<Identity, StartError> {
    let known = recovered.identity.clone();
    let node = match (&config.node.id, &known) {
        (Some(id), _) => id.clone(),
        (None, Some(known)) => known.node.clone(),
        (None, None) => generate_node_id()?,
    };
    if let Some(known) = &known
        && known.node != node
    {
        let theirs = known.node.clone();
        return Err(quorate_machine::NodeError::OtherNode { ours: node, theirs }.into());
    }
    let cluster = match &known {
        Some(known) if !has_only_cluster_id(config, recovered, was_damaged) => known.cluster,
        _ => ClusterId::NONE,
    };
    let last_boot = known.as_ref().map_or(BootEpoch::ZERO, |known| known.boot);
    // Also use the clock: an emptied data directory does not know its earlier boot numbers, and
    // peers that remember one reject lower numbers.
    let boot = last_boot.next().max(boot_by_clock());
    let disk = known.map_or_else(new_disk, |known| known.disk);
    let lease = config.replication_config().lease_terms();
    Ok(Identity { node, cluster, boot, disk, lease })
}

/// Whether the node takes `init` and has no data. It may still have a cluster's ID, if it crashed while it created or
/// joined that cluster. With that ID it would keep `init` from running, although it has nothing to recover.
const fn has_only_cluster_id(config: &Config, recovered: &Recovered, was_damaged: bool) -> bool {
    let Recovered { snapshot, entries, promise, .. } = recovered;
    let is_empty = snapshot.is_none() && entries.is_empty() && promise.accepted.is_none();
    // A damaged journal may be the only copy, so its node stays in the cluster.
    is_empty && (config.cluster.ephemeral || (takes_init(config) && !was_damaged))
}

/// `host-xxxxxx`, generated once and kept in the data directory.
fn generate_node_id() -> Result<NodeId, StartError> {
    let host = quorate_core::internal::host_name().unwrap_or_default();
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let host: String = host.chars().filter(|c| allowed(*c)).take(48).collect();
    let host = if host.is_empty() { "node" } else { &host };
    Ok(NodeId::new(&format!("{host}-{:06x}", entropy() & 0x00ff_ffff))?)
}
