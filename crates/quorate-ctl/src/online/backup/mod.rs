//! `quoratectl backup`: stores the shared state of a running cluster or of a database in a file.

mod file;
mod hand_over;
mod room;
mod series;

use std::io::{self, IsTerminal as _, Read};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use quorate::state::Bytes;
use quorate_offline::internal::{BackupFile, backup_file};
use serde_json::json;

use self::file::{to_file, to_stdout};
pub(crate) use self::hand_over::HandOver;
use self::room::Demand;
use self::series::Series;
use super::Api;
use super::http_client::READ_WITHIN;
use crate::database::Database;
use crate::exit::CommandError;
use crate::output::print_error;

/// Saves the shared state of a running cluster or of PostgreSQL to a file
///
/// The file is a consistent snapshot that includes every committed write from before the command. The
/// cluster keeps running meanwhile. `quoratectl restore` creates a new cluster from the file.
/// A file is refused if it doesn't fit, or would take the room that the node needs on the same disk.
/// A backup into a pipe fails if the next program reads nothing for 30 s.
///
///   quoratectl backup --keep 7 /var/backups/quorate --then 'rclone copy "$1" remote:backups'
///   set -o pipefail   # in bash: otherwise the exit code is that of gzip alone
///   quoratectl backup - | gzip >quorate.backup.gz
///   quoratectl backup quorate.backup --from "$URL"
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Backup {
    /// The new file, an existing directory for it, or `-` for standard output; an existing file is kept
    file: PathBuf,
    /// Once the new backup is verified, delete all but the newest N that this cluster has in the directory; if
    /// it needs room, first delete the oldest ones, but never the newest
    #[arg(long, value_name = "N")]
    keep: Option<NonZeroUsize>,
    /// A bash command that copies the verified file, "$1", elsewhere; the backup is completed only if that succeeds
    /// within 6 h
    #[arg(long, value_name = "COMMAND", env = "QUORATE_BACKUP_THEN", hide_env_values = true)]
    then: Option<String>,
    /// Save the keys and the records of jobs in this database instead; needs memory for all of them
    #[arg(long, value_name = "URL")]
    from: Option<String>,
}

impl Backup {
    pub(crate) fn run(mut self, api: &Api) -> Result<(), CommandError> {
        // An error of clap would quote the command, which may contain a password.
        let then = self.then.take().map(HandOver::try_from).transpose();
        let then = then.map_err(|why| CommandError::Usage(format!("--then: {why}")))?;
        let plan = Plan { target: self.target()?, path: self.file, keep: self.keep, then };
        if plan.target == Target::Stdout && plan.then.is_some() {
            let text = "--then needs a file: name one in place of `-`, or use only the pipe";
            return Err(CommandError::Usage(text.to_owned()));
        }
        match self.from {
            Some(url) => plan.back_up_database(&Database::at(url)?),
            None => plan.back_up_cluster(api),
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

/// The checked arguments.
struct Plan {
    target: Target,
    path: PathBuf,
    keep: Option<NonZeroUsize>,
    then: Option<HandOver>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Target {
    Stdout,
    File,
    Directory,
}

impl Plan {
    fn back_up_cluster(&self, api: &Api) -> Result<(), CommandError> {
        let (response, node) = api.download("/v1/backup", DOWNLOAD_MAX)?;
        let demand = Demand::of(response.headers());
        let download = response.into_body().into_reader();
        let saved = self.save(download, demand, || node.cluster_id(READ_WITHIN));
        self.report(&node, saved.as_ref().err());
        saved
    }

    /// Tells the node the outcome, for its metrics and the health summary.
    fn report(&self, node: &Api, failure: Option<&CommandError>) {
        let reported = match failure {
            None => node.call("POST", "/v1/backup/completed", None, READ_WITHIN),
            // The reader of a pipe may have stopped on purpose.
            Some(_) if self.target == Target::Stdout => return,
            Some(failure) => {
                let body = json!({ "lacks_room": matches!(failure, CommandError::Refused(_)) });
                node.call("POST", "/v1/backup/failed", Some(&body), READ_WITHIN)
            }
        };
        if let Err(error) = reported {
            let outcome = if failure.is_some() { "has failed" } else { "is complete" };
            let why = error.text();
            print_error(&format!("the backup {outcome}, but the node doesn't show it: {why}"));
        }
    }

    fn back_up_database(&self, database: &Database) -> Result<(), CommandError> {
        let (backup, id) = database.back_up()?;
        let file = backup_file(&backup);
        let demand = Demand::without_node(file.size() as u64);
        self.save(Pieces { rest: file, piece: Bytes::new() }, demand, || Ok(id))
    }

    /// The error is `Refused` only if the disk lacks room.
    fn save(
        &self,
        download: impl Read,
        demand: Demand,
        cluster_id: impl FnOnce() -> Result<String, CommandError>,
    ) -> Result<(), CommandError> {
        match self.target {
            Target::Stdout => to_stdout(download),
            Target::File => {
                demand.make_room(file::directory_of(&self.path), &[])?;
                to_file(&self.path, download)?;
                self.hand_over(&self.path)
            }
            Target::Directory => {
                self.add_to(&Series::new(&self.path, &cluster_id()?), download, demand)
            }
        }
    }

    fn add_to(
        &self,
        series: &Series,
        download: impl Read,
        demand: Demand,
    ) -> Result<(), CommandError> {
        let expendable = if self.keep.is_some() { series.expendable()? } else { Vec::new() };
        demand.make_room(&self.path, &expendable)?;
        let file = series.new_file();
        to_file(&file, download)?;
        // The file is verified, so older ones go even if it stays on this machine.
        let handed_over = self.hand_over(&file);
        let pruned = self.keep.map_or(Ok(()), |keep| series.keep_newest(keep, &file));
        handed_over.and(pruned)
    }

    fn hand_over(&self, file: &Path) -> Result<(), CommandError> {
        self.then.as_ref().map_or(Ok(()), |command| command.run(file))
    }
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

/// Enough for the largest state over a slow network.
const DOWNLOAD_MAX: Duration = Duration::from_secs(3_600);
