//! Writes a backup, and verifies it.

use std::fs::{self, File, TryLockError};
use std::io::{self, BufReader, ErrorKind, Read, Write as _};
use std::path::Path;

use quorate::offline;
use quorate::state::Revision;

use crate::exit::CommandError;
use crate::online::http_client::cut_short;
use crate::output::print_line;
use crate::platform;

pub(super) fn to_stdout(download: impl Read) -> Result<(), CommandError> {
    let failed = |error| format!("standard output: {error}; what was written is not a backup");
    platform::print_durably(|stdout| copy(download, stdout).map(drop))
        .map_err(|error| CommandError::Failed(failed(error)))
}

pub(super) fn to_file(file: &Path, download: impl Read) -> Result<(), CommandError> {
    let failed = |error| format!("{}: {error}; there is no backup", file.display());
    let (revision, bytes) =
        write(file, download).map_err(|error| CommandError::Failed(failed(error)))?;
    print_line(&format!("{}: revision {revision}, {} KiB", file.display(), bytes.div_ceil(1024)));
    Ok(())
}

/// Copies a backup and checks it. Returns its revision and its size in bytes.
fn copy(download: impl Read, output: &mut File) -> io::Result<(Revision, u64)> {
    let mut copying = Copying { download, output, bytes: 0 };
    let revision = offline::Backup::check(BufReader::with_capacity(256 << 10, &mut copying))?;
    Ok((revision, copying.bytes))
}

/// Writes all that is read from `download` to `output`.
struct Copying<'a, R> {
    download: R,
    output: &'a mut File,
    bytes: u64,
}

impl<R: Read> Read for Copying<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.download.read(buffer).map_err(|error| {
            let text = format!(
                "{}, or the output accepted nothing for 30 s. Try again, or query another node",
                cut_short(&error)
            );
            io::Error::new(error.kind(), text)
        })?;
        self.output.write_all(&buffer[..count])?;
        self.bytes += count as u64;
        Ok(count)
    }
}

/// Writes the new file `path`. If this fails or the process exits early, there is no such file. Only its
/// owner can read it. A killed process leaves `FILE.part`, which the next backup to that path replaces.
fn write(path: &Path, download: impl Read) -> io::Result<(Revision, u64)> {
    let mut draft = path.as_os_str().to_owned();
    draft.push(".part");
    let mut options = platform::private_file()?;
    let mut part = options.write(true).create(true).truncate(false).open(&draft)?;
    // Two backups to the same file would mix their bytes in the draft. Some file systems have no locks.
    if matches!(part.try_lock(), Err(TryLockError::WouldBlock)) {
        return Err(io::Error::other("another backup to this file is running"));
    }
    let written = complete_draft(&mut part, Path::new(&draft), path, download);
    if written.is_err() {
        // The draft may have filled the disk. If this fails, the next backup overwrites it.
        let _ = fs::remove_file(&draft);
    }
    let written = written?;
    // Some file systems cannot sync a directory. The backup is complete nevertheless.
    let _ = File::open(directory_of(path)).and_then(|directory| directory.sync_all());
    Ok(written)
}

/// Copies `download` to `file`, which is open at `draft`, reads it back, and renames it to `path`.
fn complete_draft(
    file: &mut File,
    draft: &Path,
    path: &Path,
    download: impl Read,
) -> io::Result<(Revision, u64)> {
    if path.exists() {
        return Err(ErrorKind::AlreadyExists.into());
    }
    file.set_len(0)?;
    let copied = copy(download, file)?;
    file.sync_all()?;
    offline::Backup::check(BufReader::new(File::open(draft)?))?;
    fs::rename(draft, path)?;
    Ok(copied)
}

pub(super) fn directory_of(file: &Path) -> &Path {
    let parent = file.parent().filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or_else(|| Path::new("."))
}
