//! [`JoiningMark`]: remembers across restarts that a node is still catching up after it joined.

use std::io;
use std::path::{Path, PathBuf};

use quorate_core::Recovered;
use quorate_tokio::Journal;
use quorate_tokio::internal::set_flag;

use super::Options;

const FILE: &str = "joining";

/// A file in the data directory. The first members have no disk ID in the log, so a node that has taken over the name of
/// one would otherwise take the old entries for its own, and could elect itself.
#[derive(Debug)]
pub(super) struct JoiningMark(PathBuf);

impl JoiningMark {
    /// Marks a directory without a log if the node joins. Returns the mark if the directory has one. Blocks.
    pub(super) fn open(
        options: &Options,
        journal: &mut Journal,
        recovered: &Recovered,
    ) -> io::Result<Option<Self>> {
        let path = std::path::absolute(options.data_dir.join(FILE))?;
        if recovered.snapshot.is_none() && recovered.entries.is_empty() {
            if options.bootstraps {
                remove(&path)?;
            } else {
                set_flag(journal, FILE)?;
            }
        }
        Ok(path.try_exists()?.then_some(Self(path)))
    }

    /// Removes the mark in the background.
    pub(super) fn remove(self) {
        tokio::task::spawn_blocking(move || {
            if let Err(error) = remove(&self.0) {
                tracing::warn!(%error, path = %self.0.display(), "could not delete a file that is no longer needed");
            }
        });
    }
}

fn remove(path: &Path) -> io::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}
