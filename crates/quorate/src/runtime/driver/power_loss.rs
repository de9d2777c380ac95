//! Power loss with `replication.durability = memory`: detects at the next start that the machine may have lost entries
//! that this node acknowledged, and decides whether the node continues, rejoins or needs an operator.

use std::io;
use std::path::Path;

use quorate_core::{DiskLossRisk, Durability, Identity, LogView as _, Recovered};
use quorate_offline::internal::log_of;
use quorate_storage::{Journal, SimDisk};
use quorate_tokio::internal::simulated_disk;
use quorate_tokio::{StateDir, entropy};

use super::disk_id::new_disk;
use super::start_error::StartError;

/// A mark in the data directory that entries may count before they are on the disk.
///
/// It names the current boot of the machine. After a crash of the process, the operating system
/// still has all written data. After a reboot of the machine, the last acknowledged entries may be
/// gone.
#[derive(Debug)]
pub(super) enum PowerMark {
    File { directory: StateDir, run: String },
    Simulated(SimDisk),
}

impl PowerMark {
    /// Reads the mark of the last start. Returns the new mark, and whether acknowledged entries may
    /// be lost. Blocks on the disk.
    pub(super) fn open(
        data: Option<&Path>,
        durability: Durability,
    ) -> Result<(Option<Self>, bool), StartError> {
        if let Some(disk) = simulated_disk() {
            return Ok((Some(Self::Simulated(disk.clone())), disk.has_lost_memory()));
        }
        let Some(data) = data else {
            return match durability {
                Durability::Fsync => Ok((None, false)),
                Durability::Memory => Err(StartError::MemoryWithoutDataDir),
            };
        };
        let directory = data.join(SUBDIRECTORY);
        if durability == Durability::Fsync && !directory.exists() {
            return Ok((None, false));
        }
        let mut directory = StateDir::open(directory)?;
        let run = machine_boot_id();
        let is_lost = match directory.read::<Option<String>>(FILE) {
            Ok(mark) => mark.flatten().is_some_and(|marked| marked != run),
            // There was a mark, so entries counted early. Its boot is unknown, so assume the worst.
            Err(error) => {
                tracing::warn!(%error, "cannot read the mark of this machine's last boot");
                true
            }
        };
        Ok((Some(Self::File { directory, run }), is_lost))
    }

    /// Writes the mark of this start: after a loss was handled, and before any entry counts early.
    /// Blocks on the disk.
    pub(super) fn write(&mut self, durability: Durability) -> io::Result<()> {
        let trusts_memory = durability == Durability::Memory;
        match self {
            Self::File { directory, run } => directory.write(FILE, &trusts_memory.then_some(run)),
            Self::Simulated(disk) => {
                disk.trust_memory(trusts_memory);
                Ok(())
            }
        }
    }

    /// Removes the mark if all entries of `journal` are on the disk. Blocks on the disk.
    pub(super) fn end(mut self, journal: &Journal) {
        if journal.is_poisoned() || journal.is_unsynced() {
            return;
        }
        if let Err(error) = self.write(Durability::Fsync) {
            tracing::warn!(%error, "the next reboot of this machine will count as a power loss");
        }
    }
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

/// An id that is unique for each boot of any machine. If the system has none, a random id of this
/// process.
fn machine_boot_id() -> String {
    crate::platform::boot_id().unwrap_or_else(|| format!("{:016x}", entropy()))
}

/// A subdirectory of the data directory.
const SUBDIRECTORY: &str = "power";
const FILE: &str = "run";

#[cfg(test)]
mod tests {
    use quorate_core::{
        Ballot, BootEpoch, ClusterId, ClusterTime, Configuration, DiskId, Entry, LeaseTiming,
        LogId, LogIndex, MemberKind, NodeId, Payload, Record,
    };
    use quorate_storage::Options;

    use super::*;

    #[test]
    fn only_a_reboot_without_a_clean_stop_loses_entries() {
        let data = tempfile::tempdir().unwrap();
        let open = |durability| {
            let (mut mark, is_lost) = PowerMark::open(Some(data.path()), durability).unwrap();
            if let Some(mark) = &mut mark {
                mark.write(durability).unwrap();
            }
            is_lost
        };
        assert!(!open(Durability::Fsync) && !data.path().join(SUBDIRECTORY).exists());

        assert!(!open(Durability::Memory), "a new directory");
        assert!(!open(Durability::Memory), "the process died, and not the machine");
        let in_another_run = || {
            let directory = StateDir::open(data.path().join(SUBDIRECTORY)).unwrap();
            let mut mark = PowerMark::File { directory, run: "another run".to_owned() };
            mark.write(Durability::Memory).unwrap();
            mark
        };
        drop(in_another_run());
        let (mark, is_lost) = PowerMark::open(Some(data.path()), Durability::Memory).unwrap();
        assert!(is_lost);
        drop(mark);
        assert!(open(Durability::Memory), "still, because the loss was not handled");
        drop(in_another_run());
        assert!(open(Durability::Fsync), "even with fsync from now on");
        assert!(!open(Durability::Fsync), "once is enough");
        let ballot = Record::Ballot(Ballot::default());
        let mut journal = Journal::open(SimDisk::new().attach(), Options::default()).unwrap().0;
        journal.write(&ballot).unwrap();
        in_another_run().end(&journal);
        assert!(open(Durability::Memory), "it stopped before all records were on the disk");
        journal.sync().unwrap();
        in_another_run().end(&journal);
        assert!(!open(Durability::Memory), "it stopped cleanly");

        std::fs::write(data.path().join(SUBDIRECTORY).join(FILE), b"noise").unwrap();
        assert!(open(Durability::Memory), "the mark is unreadable");
        let nowhere = PowerMark::open(None, Durability::Memory);
        assert!(matches!(nowhere, Err(StartError::MemoryWithoutDataDir)));
        assert!(PowerMark::open(None, Durability::Fsync).unwrap().0.is_none());
    }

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
