//! `quoratectl backup`: stores the shared state of a running cluster or of a database in a file.

mod series;

use std::fs::{self, File, TryLockError};
use std::io::{self, BufReader, ErrorKind, IsTerminal as _, Read, Write as _};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use quorate::offline;
use quorate::state::{Bytes, Revision};
use quorate_offline::internal::{BackupFile, backup_file};

use self::series::Series;
use super::Api;
use super::http_client::{READ_WITHIN, cut_short};
use crate::database::Database;
use crate::exit::CommandError;
use crate::output::{print_error, print_line};
use crate::platform;

/// Saves the shared state of a running cluster or of PostgreSQL to a file
///
/// The file is a consistent snapshot that includes every committed write from before the command. The
/// cluster keeps running meanwhile. `quoratectl restore` creates a new cluster from the file.
/// A backup into a pipe fails if the next program reads nothing for 30 s.
///
///   quoratectl backup --keep 7 /var/backups/quorate
///   set -o pipefail   # in bash: otherwise the exit code is that of gzip alone
///   quoratectl backup - | gzip >quorate.backup.gz
///   quoratectl backup quorate.backup --from "$URL"
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Backup {
    /// The new file, an existing directory for it, or `-` for standard output; an existing file is kept
    file: PathBuf,
    /// Once the new backup is verified, delete all but the newest N that this cluster has in the directory
    #[arg(long, value_name = "N")]
    keep: Option<NonZeroUsize>,
    /// Save the keys and the records of jobs in this database instead; needs memory for all of them
    #[arg(long, value_name = "URL")]
    from: Option<String>,
}

impl Backup {
    pub(crate) fn run(mut self, api: &Api) -> Result<(), CommandError> {
        let target = self.target()?;
        match self.from.take() {
            Some(url) => self.of_database(&Database::at(url)?, target),
            None => self.of_cluster(api, target),
        }
    }

    fn of_cluster(&self, api: &Api, target: Target) -> Result<(), CommandError> {
        let (download, node) = api.download("/v1/backup", DOWNLOAD_MAX)?;
        self.save(download, target, || node.cluster_id(READ_WITHIN))?;
        if let Err(error) = node.call("POST", "/v1/backup/completed", None, READ_WITHIN) {
            let why = error.text();
            print_error(&format!(
                "the backup is complete, but the node's metrics don't show it: {why}"
            ));
        }
        Ok(())
    }

    fn of_database(&self, database: &Database, target: Target) -> Result<(), CommandError> {
        let (backup, id) = database.back_up()?;
        self.save(Pieces { rest: backup_file(&backup), piece: Bytes::new() }, target, || Ok(id))
    }

    fn save(
        &self,
        download: impl Read,
        target: Target,
        cluster_id: impl FnOnce() -> Result<String, CommandError>,
    ) -> Result<(), CommandError> {
        match target {
            Target::Stdout => to_stdout(download),
            Target::File => to_file(&self.file, download),
            Target::Directory => {
                let series = Series::new(&self.file, &cluster_id()?);
                let file = series.new_file();
                to_file(&file, download)?;
                self.keep.map_or(Ok(()), |keep| series.keep_newest(keep, &file))
            }
        }
    }

    fn target(&self) -> Result<Target, CommandError> {
        let file = &self.file;
        let is_stdout = file.as_os_str() == "-";
        if !is_stdout && file.is_dir() {
            return Ok(Target::Directory);
        }
        if self.keep.is_some() || file.to_string_lossy().ends_with('/') {
            let text = format!("{} is not a directory: create it first", file.display());
            return Err(CommandError::Usage(text));
        }
        if is_stdout && io::stdout().is_terminal() {
            let text = "a backup is binary and cannot go to a terminal: add `>FILE`, or name the file in place of `-`";
            return Err(CommandError::Usage(text.to_owned()));
        }
        if !is_stdout && file.exists() {
            return Err(CommandError::Refused(format!(
                "{} exists: name a new file, or a directory",
                file.display()
            )));
        }
        Ok(if is_stdout { Target::Stdout } else { Target::File })
    }
}

#[derive(Clone, Copy)]
enum Target {
    Stdout,
    File,
    Directory,
}

/// Reads the file of a backup that is in memory.
struct Pieces {
    piece: Bytes,
    rest: BackupFile,
}

impl Read for Pieces {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.piece.is_empty() {
            let Some(piece) = self.rest.next() else { return Ok(0) };
            self.piece = piece;
        }
        let count = buffer.len().min(self.piece.len());
        buffer[..count].copy_from_slice(&self.piece.split_to(count));
        Ok(count)
    }
}

fn to_stdout(download: impl Read) -> Result<(), CommandError> {
    let failed = |error| format!("standard output: {error}; what was written is not a backup");
    platform::print_durably(|stdout| copy(download, stdout).map(drop))
        .map_err(|error| CommandError::Failed(failed(error)))
}

fn to_file(file: &Path, download: impl Read) -> Result<(), CommandError> {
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
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    // Some file systems cannot sync a directory. The backup is complete nevertheless.
    let _ = File::open(directory.unwrap_or_else(|| Path::new(".")))
        .and_then(|directory| directory.sync_all());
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

/// Enough for the largest state over a slow network.
const DOWNLOAD_MAX: Duration = Duration::from_secs(3_600);
