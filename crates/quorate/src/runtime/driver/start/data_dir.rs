//! Opens the data directory, and records this start in it.

use std::path::PathBuf;

use quorate_config::Config;
use quorate_config::internal::temporary_data_dir;
use quorate_core::internal::large_state_bytes;
use quorate_core::{Disk, Identity, Record, Recovered};
use quorate_storage::internal::{aside_prefixes, detach_above, disk_of, journal_bytes_on};
use quorate_storage::{FileDisk, Journal, Options, PutAside};

use super::identity::identify;
use super::lease_timing_change::wait_for_old_lease;
use super::run_blocking;
use crate::platform::anchored;
use crate::runtime::driver::builder::Part;
use crate::runtime::driver::disk_id::new_disk;
use crate::runtime::driver::known_peers::{Addresses, KnownPeers, Writer};
use crate::runtime::driver::load_progress::LoadProgress;
use crate::runtime::driver::power_loss::{PowerMark, handle_power_loss};
use crate::runtime::driver::start_error::StartError;
use crate::runtime::driver::{peer_discovery, state_machine};

/// The open data directory besides its journal. If the start fails, the fields are dropped in this order.
pub(super) struct DataDir {
    pub(super) mark: Option<PowerMark>,
    /// The file of known peers, with its writer.
    pub(super) known_peers: Option<(KnownPeers, Writer)>,
    /// `None` if the program has plugged in a disk of its own.
    pub(super) path: Option<PathBuf>,
    pub(super) identity: Identity,
    /// See [`peer_discovery::is_record_settled`].
    pub(super) is_record_settled: bool,
}

/// What earlier runs have left in the data directory.
pub(super) struct Stored {
    pub(super) journal: Journal,
    /// The contents of the journal, with the identity of this start.
    pub(super) recovered: Recovered,
    /// Whether a node has run on this disk before.
    pub(super) was_used: bool,
    /// Whether the data of the program's state machine is checked strictly.
    pub(super) is_checked: bool,
    pub(super) known_peers: Addresses,
}

impl DataDir {
    /// Reads the journal, handles a power loss, and makes the identity of this start durable.
    pub(super) async fn open(
        config: &Config,
        disk: Option<Part<dyn Disk>>,
        has_state_machine: bool,
        progress: &LoadProgress,
    ) -> Result<(Self, Stored), StartError> {
        let path = config.node.data_dir.as_deref().filter(|_| disk.is_none()).map(anchored);
        let (mut journal, mut recovered, was_damaged) =
            open_journal(config, disk, progress.clone()).await?;
        log_damage(&journal);
        let (addresses, known_peers) = KnownPeers::open(path.as_deref());
        let durability = config.replication.durability;
        let (mut mark, lost_power) = PowerMark::open(path.as_deref(), durability)?;

        let mut identity = identify(config, &recovered, was_damaged)?;
        if lost_power {
            handle_power_loss(&mut identity, &recovered)?;
        }
        let old_lease = recovered.identity.as_ref().map(|before| before.lease);
        wait_for_old_lease(old_lease, identity.lease).await;

        let record = Record::Identity(identity.clone());
        let is_new = recovered.snapshot.is_none() && recovered.identity.is_none();
        let cluster = identity.cluster;
        let write_identity = move || {
            // A new disk is checked strictly from the start.
            if has_state_machine && is_new {
                state_machine::mark_checked(&mut journal);
            }
            let is_checked =
                has_state_machine && (is_new || state_machine::is_marked_checked(&journal));
            journal.write(&record)?;
            journal.sync()?;
            let is_record_settled = peer_discovery::is_record_settled(&journal, cluster);
            Ok::<_, StartError>((journal, is_checked, is_record_settled))
        };
        let (journal, is_checked, is_record_settled) = run_blocking(write_identity).await??;
        let was_used = recovered.identity.replace(identity.clone()).is_some();
        if let Some(mark) = &mut mark {
            let unwritten = |source| quorate_storage::WriteError::Disk { source };
            mark.write(durability).map_err(unwritten)?;
        }
        let stored = Stored { journal, recovered, was_used, is_checked, known_peers: addresses };
        Ok((Self { mark, known_peers, path, identity, is_record_settled }, stored))
    }
}

/// Also returns whether the disk holds a journal that was put aside.
async fn open_journal(
    config: &Config,
    disk: Option<Part<dyn Disk>>,
    progress: LoadProgress,
) -> Result<(Journal, Recovered, bool), StartError> {
    let options = Options::default().segment_bytes(config.storage.segment_bytes);
    let options = detach_above(options, large_state_bytes());
    let directory = config.node.data_dir.clone();
    let is_temporary = directory == temporary_data_dir(config);
    let open = move || {
        let mut disk = match disk {
            Some(Part(disk)) => disk,
            None => {
                let open = if is_temporary { FileDisk::open_own } else { FileDisk::open };
                Box::new(open(directory.ok_or(StartError::NoDataDir)?)?)
            }
        };
        // If the disk fails, opening the journal says so.
        progress.checking(journal_bytes_on(&mut *disk).unwrap_or(0));
        let (mut journal, recovered) = Journal::open_or_put_aside(disk, options, new_disk())?;
        let aside = aside_prefixes(disk_of(&mut journal));
        let aside = aside.map_err(|source| quorate_storage::WriteError::Disk { source })?;
        Ok((journal, recovered, !aside.is_empty()))
    };
    run_blocking(open).await?
}

fn log_damage(journal: &Journal) {
    if let Some(PutAside { prefix, why }) = &journal.opened().put_aside {
        tracing::error!(
            damage = why,
            files = %format_args!("{prefix}*"),
            "the data directory was damaged. Its contents were set aside in the files named here, and \
             this node now counts as having lost its disk. It does not vote until it has copied the \
             data from the others"
        );
    }
    if let Some(torn) = &journal.opened().torn {
        tracing::warn!(
            file = torn.segment,
            offset = torn.offset,
            "removed an incomplete record from the end of the journal. This is normal after a crash. \
             If the data directory is a copy, the copy may be incomplete and lack acknowledged writes"
        );
    }
    for file in &journal.opened().unreadable {
        tracing::error!(file, "cannot read a file of rolled-back writes; it is left unchanged");
    }
}
