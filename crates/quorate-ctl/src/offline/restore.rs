//! `quoratectl restore`: makes a new cluster from a backup.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};

use clap::Args;
use quorate::offline::{Backup, restore};
use quorate_core::NodeId;

use crate::exit::CommandError;
use crate::output::print_line;

/// Creates a single-node cluster from a backup
///
/// First stop all nodes of the old cluster, if any are left. Writes since the backup are lost. Revisions
/// and terms continue far above the old ones, so that fencing tokens never decrease.
///
///   quoratectl restore quorate.backup --node-id n1 --data-dir /var/lib/quorate/data
///   gunzip <quorate.backup.gz | quoratectl restore - --node-id n1 --data-dir /var/lib/quorate/data
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Restore {
    /// A file written by `quoratectl backup`, or `-` for standard input
    file: PathBuf,
    /// The name of the first node of the new cluster
    #[arg(long, value_name = "NAME")]
    node_id: NodeId,
    /// The new data directory of that node
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: PathBuf,
}

impl Restore {
    pub(crate) fn run(self) -> Result<(), CommandError> {
        let Self { file, node_id, data_dir } = self;
        let backup = read_backup(&file, "restore - ..").map_err(CommandError::Usage)?;
        let recovery = restore(&data_dir, node_id, &backup, 0)?;
        let statement = recovery.carry_out()?;
        let node = &statement.node;
        print_line(&format!("Done. {node} is a new cluster with the backup's state. Next steps:"));
        print_line(super::STOP_HOLDERS);
        print_line(&format!("2. Start {node} as usual, and wait until /readyz answers with 200."));
        print_line("3. Empty the data directories of the other nodes, and start them with --join");
        print_line(
            "   in place of --min-nodes. To keep multi-master writes that are newer than the",
        );
        print_line(
            "   backup, keep each subdirectory `merged`, and give the node its old --node-id.",
        );
        print_line(super::PROMOTE_SECOND);
        super::warn_of_wrong_clock(&statement);
        Ok(())
    }
}

/// Reads and checks a whole backup. `piped` is the command to suggest for a compressed one.
pub(super) fn read_backup(file: &Path, piped: &str) -> Result<Backup, String> {
    let wrong = |error: String| format!("{}: {error}", file.display());
    let mut input = open(file).map_err(|error| wrong(error.to_string()))?;
    let start = input.fill_buf().map_err(|error| wrong(error.to_string()))?;
    if start.is_empty() {
        return Err(wrong("it is empty, so the backup has failed".to_owned()));
    }
    if start.starts_with(GZIP) {
        return Err(wrong(format!("it is compressed: use `gunzip <FILE | quoratectl {piped}`")));
    }
    Backup::read_from(input).map_err(|error| wrong(error.to_string()))
}

/// The magic number of `gzip` files.
const GZIP: &[u8] = &[0x1f, 0x8b];

fn open(file: &Path) -> io::Result<Box<dyn BufRead>> {
    if file.as_os_str() == "-" {
        return Ok(Box::new(io::stdin().lock()));
    }
    Ok(Box::new(BufReader::new(File::open(file)?)))
}
