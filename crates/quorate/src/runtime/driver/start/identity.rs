//! The identity of a starting node: its id, boot number and disk id, also after a power loss.

use std::fs;

use quorate_config::Config;
use quorate_core::{
    BootEpoch, ClusterId, DiskId, DiskLossRisk, Identity, LeaseTiming, LogView as _, NodeId,
    Recovered,
};
use quorate_offline::log_of;
use quorate_tokio::{boot_by_clock, entropy};

use crate::runtime::driver::start_error::StartError;

/// A random disk id. 0 stands for an unknown disk, so it is never used.
pub(super) fn new_disk() -> DiskId {
    DiskId(entropy().max(1))
}

/// The node's identity: its id from the configuration, the data directory, or generated.
pub(super) fn identify(config: &Config, recovered: &Recovered) -> Result<Identity, StartError> {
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
    let cluster = known.as_ref().map_or(ClusterId::NONE, |known| known.cluster);
    let last_boot = known.as_ref().map_or(BootEpoch::ZERO, |known| known.boot);
    // Also use the clock: an emptied data directory does not know its earlier boot numbers, and
    // peers that remember one reject lower numbers.
    let boot = last_boot.next().max(boot_by_clock());
    let disk = known.map_or_else(new_disk, |known| known.disk);
    let lease = config.replication_config().lease_terms();
    Ok(Identity { node, cluster, boot, disk, lease })
}

/// If the node may have lost acknowledged entries, gives its disk a new id. The others then do not
/// count it until it has all entries again.
pub(super) fn handle_power_loss(
    identity: &mut Identity,
    recovered: &Recovered,
) -> Result<(), StartError> {
    let replicator = log_of(identity, recovered);
    let log = replicator.log();
    if log.configuration().voters().next().is_none() {
        // Without a cluster nothing can be lost.
        return Ok(());
    }
    if !log.tolerates_lost_tail(log.commit()) {
        tracing::info!(
            "the machine lost power. No acknowledged entry is lost: the others needed this disk, \
             so entries were written to it before they counted"
        );
        return Ok(());
    }
    match log.disk_loss_risk(&identity.node, |_| true) {
        None => {
            identity.disk = new_disk();
            tracing::warn!(
                "the machine lost power while `replication.durability` was `memory`: this node \
                 rejoins. If a majority lost power, the cluster stops until you choose the best \
                 copy: see `quoratectl inspect` and `quoratectl recover`"
            );
            Ok(())
        }
        Some(DiskLossRisk::Quorum) => {
            tracing::error!(
                "the machine lost power while `replication.durability` was `memory`: this node continues, \
                 and gets missing entries from the other voter. If that voter lost power at the same time, \
                 the last writes are lost"
            );
            Ok(())
        }
        Some(need @ (DiskLossRisk::OnlyCopy | DiskLossRisk::UnnamedDisk)) => {
            Err(StartError::LostPower { why: need.why() })
        }
    }
}

/// If the lease timing changed since the last start, waits until leases with the old timing are
/// over. This node may have confirmed one, and as a voter it could let a new leader commit too
/// early.
pub(super) async fn wait_for_old_lease(before: Option<LeaseTiming>, now: LeaseTiming) {
    if let Some(before) = before
        && before != now
        && before != LeaseTiming::NONE
    {
        let wait = before.expires_after();
        tracing::info!(%before, %now, ?wait, "the lease timing changed: waiting for old leases to expire");
        tokio::time::sleep(wait).await;
    }
}

/// `host-xxxxxx`, generated once and kept in the data directory.
fn generate_node_id() -> Result<NodeId, StartError> {
    // Services seldom have `HOSTNAME` in their environment.
    let host =
        std::env::var("HOSTNAME").or_else(|_| fs::read_to_string("/proc/sys/kernel/hostname"));
    let host = host.unwrap_or_else(|_| "node".to_owned());
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let host: String = host.chars().filter(|c| allowed(*c)).take(48).collect();
    let host = if host.is_empty() { "node" } else { &host };
    Ok(NodeId::new(&format!("{host}-{:06x}", entropy() & 0x00ff_ffff))?)
}

#[cfg(test)]
mod tests {
    use quorate_core::{ClusterTime, Configuration, Entry, LogId, LogIndex, MemberKind, Payload};

    use super::*;

    fn id(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    /// Data voters, each with its own disk; `w` is a witness.
    fn members(names: &[&str]) -> Configuration {
        let mut members = Configuration::of_voters(names.iter().map(|name| id(name)));
        for (place, (name, member)) in members.members.iter_mut().enumerate() {
            member.disk = DiskId(place as u64 + 1);
            if name.as_str() == "w" {
                member.kind = MemberKind::Witness;
            }
        }
        members
    }

    /// Whether node `a` rejoins after a power loss. Its log has these configurations one after the
    /// other, and its disk knows the first `commit` of them as committed.
    fn rejoins(members: &[Configuration], commit: u64) -> Result<bool, StartError> {
        let entry = |(index, members): (usize, &Configuration)| Entry {
            id: LogId::new(1, index as u64 + 1),
            time: ClusterTime::ZERO,
            payload: Payload::Configuration(members.clone()),
        };
        let entries = members.iter().enumerate().map(entry).collect();
        let commit = LogIndex(commit);
        let recovered = Recovered { entries, commit, ..Recovered::default() };
        let cluster = ClusterId(7);
        let boot = BootEpoch(2);
        let disk = DiskId(1);
        let mut identity =
            Identity { node: id("a"), cluster, boot, disk, lease: LeaseTiming::NONE };
        handle_power_loss(&mut identity, &recovered)?;
        Ok(identity.disk != disk)
    }

    #[test]
    fn after_a_power_loss_a_node_rejoins_if_it_may_lack_acknowledged_entries() {
        let joins = |members: &[Configuration]| rejoins(members, members.len() as u64).unwrap();
        assert!(joins(&[members(&["a", "b", "c"])]));
        assert!(joins(&[members(&["a", "b", "w"])]), "b has all");
        assert!(!joins(&[members(&["a"])]));
        assert!(!joins(&[members(&["a", "b"])]), "b has all, and is needed for any vote");
        let alone = members(&["a", "b", "w"]).with_in_sync(|voter| *voter == id("a")).unwrap();
        assert!(!joins(std::slice::from_ref(&alone)), "no other node has its data");
        let both = members(&["a", "b", "w"]);
        assert!(!rejoins(&[alone, both], 1).unwrap(), "b may not have all yet");
        // The outgoing configuration needs both of its voters.
        let outgoing = Some(members(&["a", "b"]).members);
        assert!(!joins(&[Configuration { outgoing, ..members(&["a", "b", "c"]) }]));
    }

    #[test]
    fn after_a_power_loss_a_node_without_a_named_disk_needs_an_operator() {
        let members = Configuration::of_voters(["a", "b", "c"].map(id));
        let error = rejoins(&[members], 1).unwrap_err();
        assert!(error.to_string().contains("add it again with an empty data directory"), "{error}");
    }
}
