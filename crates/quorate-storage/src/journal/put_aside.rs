//! Puts an unreliable journal aside and begins a new one. The old files are renamed, never deleted.
//!
//! The old files get the prefix `aside-G-`, where `G` is the generation of the new journal. The
//! first segment of the new journal is created before the renaming, as `fresh-G`. While that file
//! exists, opening the journal resumes the renaming. A crash therefore never leaves half a journal
//! that looks complete, nor a data directory that looks unused.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use quorate_core::{
    ClusterId, Configuration, Disk, DiskFile, DiskId, DiskLossRisk, Identity, LogIndex, Payload,
    Record,
};

use crate::error::OpenError;
use crate::format::checkpoint::Checkpoint;
use crate::format::file_names::Name;
use crate::format::segment::{self, Head};
use crate::format::{snapshot, version};
use crate::journal::Journal;
use crate::journal::examine::{Examined, examine_with};
use crate::journal::options::Options;
use crate::journal::recovery::{Inventory, Segment};

/// How many journals may be put aside in one data directory. More would fill the disk. A disk that
/// is damaged again and again needs an operator.
const ASIDE_MAX: usize = 2;

/// The names of their files begin with this.
pub(crate) const ASIDE: &str = "aside-";

pub(crate) const NO_ROOM: &str = "2 damaged journals were put aside already: replace the disk";

/// A journal that was put aside.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutAside {
    /// The prefix of its file names.
    pub prefix: String,
    /// The damage.
    pub why: String,
}

/// The prefix for the files that the journal of `generation` replaces.
fn prefix(generation: u64) -> String {
    format!("{ASIDE}{generation:016x}-")
}

/// Puts the old journal aside and begins one that holds only `identity`. After a crash at any
/// moment recovery finds one of the two.
pub(crate) fn start_new_journal(disk: &mut dyn Disk, identity: Identity) -> io::Result<String> {
    let inventory = Inventory::take(disk)?;
    let generation = inventory.segments.keys().next_back().map_or(1, |newest| newest + 1);
    let checkpoint = Checkpoint { identity: Some(identity), ..Checkpoint::default() };
    let version = version::FIRST;
    let head =
        Head { version, generation, previous: Head::NO_PREVIOUS, base: 0, durable: 0, checkpoint };
    let fresh = Name::Fresh(generation).text();
    segment::create_first(disk, &head, inventory.next_spare(), &fresh)?;
    // From here on, the next start always resumes the renaming, so even a full disk is fatal.
    let renamed = disk.sync_names().and_then(|()| finish_putting_aside(disk, generation));
    renamed.map_err(io::Error::other)?;
    Ok(prefix(generation))
}

/// Renames the remaining files of the old journal, then activates the new one.
pub(crate) fn finish_putting_aside(disk: &mut dyn Disk, generation: u64) -> io::Result<()> {
    for name in disk.names()? {
        if matches!(Name::parse(&name), Some(Name::Segment(_) | Name::Snapshot(_))) {
            disk.rename(&name, &format!("{}{name}", prefix(generation)))?;
        }
    }
    disk.sync_names()?;
    disk.rename(&Name::Fresh(generation).text(), &Name::Segment(generation).text())?;
    disk.sync_names()
}

/// Puts a damaged journal aside if other nodes can replace its records. The node then has the disk
/// id `next`.
pub(crate) fn put_aside_if_replaceable(
    disk: &mut dyn Disk,
    inventory: &Inventory,
    next: DiskId,
    damage: OpenError,
) -> Result<PutAside, OpenError> {
    let remains = ReadableParts::of(disk, inventory);
    let why = match &remains.identity {
        None => "its files do not say which node they belong to",
        Some(identity) if identity.cluster == ClusterId::NONE => "its node has no cluster yet",
        Some(_) if remains.configurations.is_empty() => {
            "its files do not say which other nodes have the data"
        }
        Some(identity) => match remains.disk_loss_risk(identity) {
            Some(need) => need.why(),
            None if !has_room(disk)? => NO_ROOM,
            None => {
                let identity = Identity { disk: next, ..identity.clone() };
                let why = damage.to_string();
                return Ok(PutAside { prefix: start_new_journal(disk, identity)?, why });
            }
        },
    };
    Err(OpenError::Irreplaceable { why, damage: Box::new(damage) })
}

/// Whether one more journal may be put aside.
pub(crate) fn has_room(disk: &dyn Disk) -> io::Result<bool> {
    Ok(prefixes(disk)?.len() < ASIDE_MAX)
}

/// The readable parts of a damaged journal.
#[derive(Debug, Default)]
struct ReadableParts {
    identity: Option<Identity>,
    /// The cluster members, by the index of the entry that set them.
    configurations: BTreeMap<LogIndex, Configuration>,
    commit: LogIndex,
}

impl ReadableParts {
    fn of(disk: &mut dyn Disk, inventory: &Inventory) -> Self {
        let mut remains = Self::default();
        for index in &inventory.snapshots {
            if let Some(configuration) = snapshot::reader::configuration(disk, *index) {
                remains.configured(LogIndex(*index), configuration);
                remains.commit = remains.commit.max(LogIndex(*index));
            }
        }
        for generation in inventory.segments.keys() {
            let Ok(segment) = Segment::read(disk, *generation) else { continue };
            if let Some(identity) = &segment.head.checkpoint.identity {
                remains.identity = Some(identity.clone());
            }
            remains.commit = remains.commit.max(segment.head.checkpoint.commit);
            for record in segment.readable() {
                match record {
                    Record::Identity(identity) => remains.identity = Some(identity),
                    Record::Commit(commit) => remains.commit = remains.commit.max(commit),
                    Record::Entries(entries) => {
                        if let Some(first) = entries.first() {
                            remains.drop_from(first.id.index);
                        }
                        for entry in entries {
                            if let Payload::Configuration(configuration) = entry.payload {
                                remains.configured(entry.id.index, configuration);
                            }
                        }
                    }
                    _ => {}
                }
            }
        }
        remains
    }

    fn configured(&mut self, at: LogIndex, configuration: Configuration) {
        if !configuration.is_empty() {
            self.configurations.insert(at, configuration);
        }
    }

    /// Removes configurations of entries that were overwritten from index `first` on.
    fn drop_from(&mut self, first: LogIndex) {
        if first > self.commit {
            self.configurations.split_off(&first);
        }
    }

    /// Why the cluster needs the damaged disk; `None` if it does not. Checks the last committed
    /// members and all later ones, because any of these may be committed. Members that cannot be
    /// read are not checked. If they need this disk after all, the cluster elects no leader until
    /// an operator examines the files that were put aside.
    fn disk_loss_risk(&self, identity: &Identity) -> Option<DiskLossRisk> {
        let committed = self.configurations.range(..=self.commit).next_back();
        let from = committed.map_or(LogIndex::ZERO, |(from, _)| *from);
        let mut open = self.configurations.range(from..);
        open.find_map(|(_, members)| members.disk_loss_risk(&identity.node, |_| true))
    }
}

/// The file name prefixes of all journals that were put aside. Fails if the files cannot be listed.
pub fn prefixes(disk: &dyn Disk) -> io::Result<BTreeSet<String>> {
    let prefix_of = |name: &String| {
        let (generation, _) = name.strip_prefix(ASIDE)?.split_once('-')?;
        let prefix = prefix(u64::from_str_radix(generation, 16).ok()?);
        name.starts_with(&prefix).then_some(prefix)
    };
    Ok(disk.names()?.iter().filter_map(prefix_of).collect())
}

impl Journal {
    /// Reads the journals that were put aside on `disk`, oldest first, each with the prefix of its
    /// file names. Changes nothing, and fails only if the files cannot be listed.
    pub fn examine_aside(disk: &mut dyn Disk) -> io::Result<Vec<(String, Examined)>> {
        examine_aside_with(disk, &Options::default())
    }
}

/// Like [`examine_aside`](Journal::examine_aside), but obeys [`detach_above`](crate::internal::detach_above).
pub fn examine_aside_with(
    disk: &mut dyn Disk,
    options: &Options,
) -> io::Result<Vec<(String, Examined)>> {
    let prefixes = prefixes(disk)?.into_iter();
    let examined = prefixes.map(|prefix| {
        let examined = examine_with(&mut View { disk: &mut *disk, prefix: &prefix }, options);
        (prefix, examined)
    });
    Ok(examined.collect())
}

/// The files with one prefix, shown without the prefix. Read-only.
pub(crate) struct View<'a> {
    pub(crate) disk: &'a mut dyn Disk,
    pub(crate) prefix: &'a str,
}

impl Disk for View<'_> {
    fn names(&self) -> io::Result<Vec<String>> {
        let names = self.disk.names()?;
        Ok(names
            .iter()
            .filter_map(|name| Some(name.strip_prefix(self.prefix)?.to_owned()))
            .collect())
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        self.disk.open(&format!("{}{name}", self.prefix))
    }

    fn rename(&mut self, _from: &str, _to: &str) -> io::Result<()> {
        Err(io::ErrorKind::PermissionDenied.into())
    }

    fn remove(&mut self, _name: &str) -> io::Result<()> {
        Err(io::ErrorKind::PermissionDenied.into())
    }

    fn sync_names(&mut self) -> io::Result<()> {
        Err(io::ErrorKind::PermissionDenied.into())
    }
}
