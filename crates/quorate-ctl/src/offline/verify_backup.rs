//! `quoratectl verify-backup`: checks the file of a backup.

use std::path::PathBuf;

use clap::Args;
use serde_json::json;

use crate::backup_file::read_backup;
use crate::exit::CommandError;
use crate::output::{Output, print_line, printable};

/// Checks that a backup is complete and undamaged, without a node
///
/// It reads the file as `quoratectl restore` does, so it needs memory for the whole state. It exits with 1
/// if the file is unusable.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct VerifyBackup {
    /// A file written by `quoratectl backup`, or `-` for standard input
    file: PathBuf,
}

impl VerifyBackup {
    pub(crate) fn run(self, output: Output) -> Result<(), CommandError> {
        let backup = read_backup(&self.file, "verify-backup -").map_err(CommandError::Failed)?;
        let revision = backup.revision().0;
        let summary =
            json!({"revision": revision, "has_multi_master_data": backup.has_multi_master_data()});
        if !output.print_json(&summary) {
            print_line(&printable(&format!(
                "{}: intact, revision {revision}",
                self.file.display()
            )));
        }
        Ok(())
    }
}
