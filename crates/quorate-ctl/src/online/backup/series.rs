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

    /// Deletes older backups, and the drafts of killed commands. `new` stays even if the clock was set back.
    pub(super) fn keep_newest(&self, count: NonZeroUsize, new: &Path) -> Result<(), CommandError> {
        self.delete_all_but(count.get() - 1, new).map_err(|error| {
            CommandError::Failed(format!(
                "the backup is complete, but older ones in {} could not be deleted: {error}",
                self.directory.display()
            ))
        })
    }

    fn delete_all_but(&self, count: usize, new: &Path) -> io::Result<()> {
        let mut backups = Vec::new();
        for entry in fs::read_dir(&self.directory)? {
            let entry = entry?;
            let path = entry.path();
            let name = entry.file_name();
            let Some(name) = name.to_str() else { continue };
            if path == new || !entry.file_type()?.is_file() {
                continue;
            }
            match name.strip_suffix(".part") {
                None if self.contains(name) => backups.push(path),
                Some(name) if self.contains(name) && is_abandoned(&path) => delete(&path)?,
                _ => {}
            }
        }
        backups.sort();
        backups.iter().rev().skip(count).try_for_each(|path| delete(path))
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

fn delete(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Ok(()) => print_line(&format!("{}: deleted", path.display())),
        // Another machine may write to the same directory.
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    Ok(())
}
