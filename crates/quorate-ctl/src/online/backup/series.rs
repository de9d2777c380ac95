//! [`Series`]: the backups of one cluster in a directory.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use quorate_core::since_1970;

use crate::exit::CommandError;
use crate::output::print_line;

/// Its files have names such as `quorate-20270105T031500.123Z-1f0c9a7e.backup`, which sort by time.
///
/// The last part comes from the cluster's ID. A cluster that was created anew after a loss of all data therefore never
/// deletes the backups of the old one.
pub(super) struct Series {
    directory: PathBuf,
    suffix: String,
}

const PREFIX: &str = "quorate-";

impl Series {
    pub(super) fn new(directory: &Path, cluster_id: &str) -> Self {
        let id: String = cluster_id.chars().filter(char::is_ascii_hexdigit).take(8).collect();
        Self { directory: directory.to_owned(), suffix: format!("-{id}.backup") }
    }

    pub(super) fn new_file(&self) -> PathBuf {
        let now = UNIX_EPOCH + since_1970();
        let time = humantime::format_rfc3339_millis(now).to_string().replace(['-', ':'], "");
        self.directory.join(format!("{PREFIX}{time}{}", self.suffix))
    }

    /// The files that may go to make room, in that order: the drafts of killed commands, and then all backups but the newest.
    pub(super) fn expendable(&self) -> Result<Vec<PathBuf>, CommandError> {
        self.all_but(1, None).map_err(|error| {
            CommandError::Failed(format!(
                "{}: {error}; there is no backup",
                self.directory.display()
            ))
        })
    }

    /// Deletes older backups, and the drafts of killed commands. `new` stays even if the clock was set back.
    pub(super) fn keep_newest(&self, count: NonZeroUsize, new: &Path) -> Result<(), CommandError> {
        let surplus = self.all_but(count.get() - 1, Some(new));
        surplus.and_then(|files| files.iter().try_for_each(|file| delete(file))).map_err(|error| {
            CommandError::Failed(format!(
                "the backup is verified, but older ones in {} could not be deleted: {error}",
                self.directory.display()
            ))
        })
    }

    /// The abandoned drafts, and then the backups besides `new` and the newest `count`, the oldest one first.
    fn all_but(&self, count: usize, new: Option<&Path>) -> io::Result<Vec<PathBuf>> {
        let mut drafts = Vec::new();
        let mut backups = Vec::new();
        for entry in fs::read_dir(&self.directory)? {
            let entry = entry?;
            let path = entry.path();
            let name = entry.file_name();
            let Some(name) = name.to_str() else { continue };
            if Some(&*path) == new || !entry.file_type()?.is_file() {
                continue;
            }
            match name.strip_suffix(".part") {
                None if self.contains(name) => backups.push(path),
                Some(name) if self.contains(name) && is_abandoned(&path) => drafts.push(path),
                _ => {}
            }
        }
        backups.sort();
        backups.truncate(backups.len().saturating_sub(count));
        Ok([drafts, backups].concat())
    }

    fn contains(&self, name: &str) -> bool {
        let time = name.strip_prefix(PREFIX).and_then(|rest| rest.strip_suffix(&self.suffix));
        time.is_some_and(|time| {
            time.replace(|digit: char| digit.is_ascii_digit(), "0") == "00000000T000000.000Z"
        })
    }
}

/// A running backup holds the lock of its draft.
fn is_abandoned(draft: &Path) -> bool {
    File::open(draft).is_ok_and(|draft| draft.try_lock().is_ok())
}

pub(super) fn delete(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Ok(()) => print_line(&format!("{}: deleted", path.display())),
        // Another machine may write to the same directory.
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    Ok(())
}
