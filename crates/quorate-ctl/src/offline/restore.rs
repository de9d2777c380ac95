//! `quoratectl restore`: makes a new cluster from a backup, or moves it into PostgreSQL.

use std::path::{Path, PathBuf};

use clap::Args;
use quorate::offline::{Backup, restore};
use quorate_core::NodeId;

use crate::backup_file::read_backup;
use crate::database::Database;
use crate::exit::CommandError;
use crate::output::print_line;

/// Creates a single-node cluster from a backup, or moves the backup into PostgreSQL
///
/// First stop all nodes of the old cluster, if any are left. Writes since the backup are lost. Revisions
/// and terms continue far above the old ones, so that fencing tokens never decrease.
///
///   quoratectl restore quorate.backup --node-id n1 --data-dir /var/lib/quorate/data
///   gunzip <quorate.backup.gz | quoratectl restore - --node-id n1 --data-dir /var/lib/quorate/data
///   quoratectl restore quorate.backup --into "$URL"
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Restore {
    /// A file written by `quoratectl backup`, or `-` for standard input
    file: PathBuf,
    /// The name of the first node of the new cluster
    #[arg(long, value_name = "NAME", required_unless_present = "into")]
    node_id: Option<NodeId>,
    /// The new data directory of that node
    #[arg(long, value_name = "DIRECTORY", required_unless_present = "into")]
    data_dir: Option<PathBuf>,
    /// Move the keys and the records of jobs into this database, which must have none; all or nothing
    #[arg(long, value_name = "URL", conflicts_with_all = ["node_id", "data_dir"])]
    into: Option<String>,
}

impl Restore {
    pub(crate) fn run(self) -> Result<(), CommandError> {
        let Self { file, node_id, data_dir, into } = self;
        let database = into.map(Database::at).transpose()?;
        let backup = read_backup(&file, "restore - ..").map_err(CommandError::Usage)?;
        match (database, node_id.zip(data_dir)) {
            (Some(database), _) => into_database(&database, &backup),
            (None, Some((node_id, data_dir))) => into_directory(&data_dir, node_id, &backup),
            (None, None) => unreachable!("clap requires one of them"),
        }
    }
}

fn into_database(database: &Database, backup: &Backup) -> Result<(), CommandError> {
    let keys = database.restore(backup)?;
    print_line(&format!(
        "Done. The database has the backup's {keys} keys, and their digest matches."
    ));
    print_line(
        "Stop the cluster, if it still runs, and start your service with the URL of the database.",
    );
    Ok(())
}

fn into_directory(data_dir: &Path, node_id: NodeId, backup: &Backup) -> Result<(), CommandError> {
    let recovery = restore(data_dir, node_id, backup, 0)?;
    let statement = recovery.carry_out()?;
    let node = &statement.node;
    print_line(&format!("Done. {node} is a new cluster with the backup's state. Next steps:"));
    print_line(super::STOP_HOLDERS);
    print_line(&format!("2. Start {node} as usual, and wait until /readyz answers with 200."));
    print_line("3. Empty the data directories of the other nodes, and start them with --join");
    print_line("   in place of --min-nodes. To keep multi-master writes that are newer than the");
    print_line("   backup, keep each subdirectory `merged`, and give the node its old --node-id.");
    print_line(super::PROMOTE_SECOND);
    super::warn_of_wrong_clock(&statement);
    Ok(())
}
