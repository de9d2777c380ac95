//! `quoratectl init`: creates a cluster.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use quorate::offline::Backup;

use super::Api;
use crate::exit::CommandError;
use crate::output::print_line;
use crate::progress;

/// Creates a cluster, empty or from a backup
///
/// It is for nodes with `cluster.join`, such as those from `quoratectl setup`, and for ephemeral
/// nodes. Run it once, on any one node. It is refused if a running node has data.
///
/// With `cluster.join`, every seed must answer that it is empty, and the command returns once the
/// voters are in place. Silent ephemeral nodes count as gone, so first check that none of them
/// runs behind a network partition.
///
///   quoratectl init --from quorate.backup
///   kubectl exec -i POD -- quoratectl init --from - <quorate.backup
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Init {
    /// A file of `quoratectl backup`, or `-` for standard input
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
}

impl Init {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let backup = self.from.as_deref().map(open_backup).transpose()?;
        let progress = progress::waiting("Creating the cluster");
        let answer = match backup {
            Some(backup) => api.upload("/v1/restore", backup, RESTORE_MAX)?,
            None => api.call("POST", "/v1/init", None, CREATE_MAX)?,
        };
        drop(progress);
        if !api.output.print_json(&answer) {
            let node = answer["node_id"].as_str().unwrap_or_default();
            let cluster = answer["cluster_id"].as_str().unwrap_or_default();
            let status = api.command("status");
            print_line(&format!("{node} has created the cluster {cluster}. See `{status}`."));
        }
        Ok(())
    }
}

/// Opens the backup. A regular file is checked first; the node checks a pipe, which can be read only once.
fn open_backup(file: &Path) -> Result<Box<dyn BufRead>, CommandError> {
    let refuse = |why: String| CommandError::Refused(format!("{}: {why}", file.display()));
    let open = || File::open(file).map(BufReader::new).map_err(|error| refuse(error.to_string()));
    let is_stdin = file.as_os_str() == "-";
    let mut input: Box<dyn BufRead> =
        if is_stdin { Box::new(io::stdin().lock()) } else { Box::new(open()?) };
    if input.fill_buf().map_err(|error| refuse(error.to_string()))?.is_empty() {
        return Err(refuse("it is empty. To pass a backup to a pod, use `kubectl exec -i`".into()));
    }
    if !is_stdin && file.is_file() {
        Backup::check(open()?).map_err(|error| refuse(error.to_string()))?;
    }
    Ok(input)
}

/// The node first queries all other nodes, some of which may be silent, and then waits a minute for its voters.
const CREATE_MAX: Duration = Duration::from_secs(180);

/// Enough for the largest backup over a slow network.
const RESTORE_MAX: Duration = Duration::from_secs(3_600);
