//! [`Demand`]: the disk space that a backup takes, and that it must leave to a node.

use std::path::{Path, PathBuf};

use indicatif::HumanBytes;
use ureq::http::HeaderMap;

use super::series::delete;
use crate::exit::CommandError;
use crate::platform::{self, Disk};

#[derive(Clone, Copy)]
pub(super) struct Demand {
    file_bytes: u64,
    node: Option<NodeDisk>,
}

/// The disk of the node that sends the backup.
#[derive(Clone, Copy)]
struct NodeDisk {
    device: u64,
    size: u64,
    reserve: u64,
}

impl NodeDisk {
    /// A container's root or a subvolume has a device number of its own, but the size of the disk below it. Taking another
    /// disk for the node's only keeps more space free there.
    const fn may_be(&self, disk: &Disk) -> bool {
        self.device == disk.device || self.size == disk.size
    }
}

/// Until the next backup can delete any, the surplus ones leave the node room for a state of twice the size. Its journal
/// takes three copies.
const COPIES_FOR_GROWTH: u64 = 3;

impl Demand {
    /// From the response of `/v1/backup`.
    pub(super) fn of(headers: &HeaderMap) -> Self {
        let number = |name| headers.get(name)?.to_str().ok()?.parse().ok();
        let node = || {
            Some(NodeDisk {
                device: number("quorate-disk-device")?,
                size: number("quorate-disk-size")?,
                reserve: number("quorate-disk-reserve")?,
            })
        };
        Self { file_bytes: number("content-length").unwrap_or_default(), node: node() }
    }

    pub(super) const fn without_node(file_bytes: u64) -> Self {
        Self { file_bytes, node: None }
    }

    /// Deletes `expendable` files in their order, until `directory` has room for the backup. If all of them aren't
    /// enough, it deletes none, and refuses.
    pub(super) fn make_room(
        self,
        directory: &Path,
        expendable: &[PathBuf],
    ) -> Result<(), CommandError> {
        let failed = |error| {
            CommandError::Failed(format!("{}: {error}; there is no backup", directory.display()))
        };
        let Some(disk) = platform::disk_of(directory).map_err(failed)? else { return Ok(()) };
        let (reserve, for_growth) = match self.node {
            Some(node) if node.may_be(&disk) => (node.reserve, COPIES_FOR_GROWTH * self.file_bytes),
            _ => (0, 0),
        };
        let needed = self.file_bytes + reserve;
        let mut free = disk.free;
        let mut chosen = Vec::new();
        for file in expendable {
            if free < needed + for_growth {
                free += platform::bytes_freed_by_deleting(file);
                chosen.push(file);
            }
        }
        if free < needed {
            return Err(self.refusal(directory, reserve, needed - free));
        }
        chosen.into_iter().try_for_each(|file| delete(file)).map_err(failed)
    }

    fn refusal(self, directory: &Path, reserve: u64, missing: u64) -> CommandError {
        let for_node = match reserve {
            0 => String::new(),
            _ => format!(", and the node needs {} free on the same disk", HumanBytes(reserve)),
        };
        CommandError::Refused(format!(
            "{} lacks room, so there is no backup, and nothing was deleted. The file has {}{for_node}. Free or add {}, or \
             use another disk",
            directory.display(),
            HumanBytes(self.file_bytes),
            HumanBytes(missing),
        ))
    }
}
