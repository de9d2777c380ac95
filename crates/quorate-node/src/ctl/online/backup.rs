//! `quoratectl backup`: stores the shared state of a running cluster in a file.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use quorate::offline;

use super::Api;
use crate::exit::CommandError;
use crate::output::print_line;
use crate::platform;

/// Saves the shared state of a running cluster to a file
///
/// The file is a consistent snapshot that includes every write acknowledged before the command. The
/// cluster keeps running meanwhile. `quoratectl restore` creates a new cluster from the file.
///
///   set -o pipefail   # in bash: otherwise the exit code is that of gzip alone
///   quoratectl backup - | gzip >quorate.backup.gz
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Backup {
    /// The new file, or `-` for standard output; an existing file is kept
    file: PathBuf,
}

impl Backup {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let file = &self.file;
        let to_stdout = file.as_os_str() == "-";
        if to_stdout && io::stdout().is_terminal() {
            let text = "a backup is binary and cannot go to a terminal: add `>FILE`, or name the file in place of `-`";
            return Err(CommandError::Usage(text.to_owned()));
        }
        if !to_stdout && file.exists() {
            return Err(CommandError::Refused(format!(
                "{} exists: name a new file, such as quorate-$(date +%F).backup",
                file.display()
            )));
        }
        let bytes = api.send("GET", "/v1/backup", None, DOWNLOAD_MAX)?;
        let backup = offline::Backup::from_bytes(&bytes);
        let backup = backup.map_err(|error| CommandError::Failed(error.to_string()))?;
        if to_stdout {
            let failed =
                |error| format!("standard output: {error}; what was written is not a backup");
            return platform::print_durably(&bytes)
                .map_err(|error| CommandError::Failed(failed(error)));
        }
        let failed = |error| format!("{}: {error}; there is no backup", file.display());
        write(file, &bytes).map_err(|error| CommandError::Failed(failed(error)))?;
        let revision = backup.revision();
        let size = bytes.len().div_ceil(1024);
        print_line(&format!("{}: revision {revision}, {size} KiB", file.display()));
        Ok(())
    }
}

/// Writes the new file `path`. If this fails or the process exits early, there is no such file. Only its
/// owner can read it.
fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut draft = path.as_os_str().to_owned();
    draft.push(".part");
    let mut options = platform::private_file()?;
    let mut part = options.write(true).create(true).truncate(false).open(&draft)?;
    // Two backups to the same file would mix their bytes in the draft. Some file systems have no locks.
    if matches!(part.try_lock(), Err(TryLockError::WouldBlock)) {
        return Err(io::Error::other("another backup to this file is running"));
    }
    let written = complete_draft(&mut part, Path::new(&draft), path, bytes);
    if written.is_err() {
        // The draft may have filled the disk. If this fails, the next backup overwrites it.
        let _ = fs::remove_file(&draft);
    }
    written?;
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    // Some file systems cannot sync a directory. The backup is complete nevertheless.
    let _ = File::open(directory.unwrap_or_else(|| Path::new(".")))
        .and_then(|directory| directory.sync_all());
    Ok(())
}

/// Writes `bytes` to `file`, which is open at `draft`, and renames it to `path`.
fn complete_draft(file: &mut File, draft: &Path, path: &Path, bytes: &[u8]) -> io::Result<()> {
    if path.exists() {
        return Err(ErrorKind::AlreadyExists.into());
    }
    file.set_len(0)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(draft, path)
}

/// Enough for the largest state over a slow network.
const DOWNLOAD_MAX: Duration = Duration::from_secs(600);
