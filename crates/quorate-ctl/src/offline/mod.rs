//! Commands on a backup, or on the data directory of a stopped node.

mod bootstrap;
mod inspect;
mod recover;
mod restore;
mod verify_backup;

use std::io::{self, BufRead as _};
use std::path::Path;

use quorate::errors::DataDirError;
use quorate::offline::{OfflineError, lock};
use quorate_core::internal::with_causes;
use quorate_core::{Disk, NodeId};

pub(crate) use bootstrap::Bootstrap;
pub(crate) use inspect::Inspect;
pub(crate) use recover::Recover;
pub(crate) use restore::Restore;
pub(crate) use verify_backup::VerifyBackup;

use crate::exit::CommandError;
use crate::output::print_line;

impl From<OfflineError> for CommandError {
    fn from(error: OfflineError) -> Self {
        let text = with_causes(&error);
        match error {
            OfflineError::DataDir(DataDirError::Locked { path }) => Self::Refused(format!(
                "{} is in use by a running node: stop the node first",
                path.display()
            )),
            OfflineError::NoCluster
            | OfflineError::NoData
            | OfflineError::Born { .. }
            | OfflineError::StateMachine(_)
            | OfflineError::Used => Self::Refused(text),
            OfflineError::DataDir(_) | OfflineError::Unused | OfflineError::Spent => {
                Self::Usage(text)
            }
            _ => Self::Failed(text),
        }
    }
}

/// Locks a data directory, to change it.
fn lock_data_dir(path: &Path) -> Result<Box<dyn Disk>, CommandError> {
    // The node must be able to write the files that are created here, so both need the same user.
    // The node created the file `lock`; the directory itself may be a mount point owned by root.
    if let Ok(made) = path.join("lock").metadata().or_else(|_| path.metadata())
        && let Some((owner, me)) = crate::platform::other_owner(&made)
    {
        return Err(CommandError::Refused(format!(
            "{} belongs to user {owner}, and you are user {me}: run the command as the user of \
             the node, `sudo -u '#{owner}' quoratectl ..`",
            path.display()
        )));
    }
    Ok(lock(path)?)
}

/// Asks for the name of the node, unless `--confirm` gave it. Any other name is refused.
fn confirm(given: Option<&str>, node: &NodeId) -> Result<(), CommandError> {
    let typed = match given {
        Some(given) => given.to_owned(),
        None => {
            print_line(&format!("Type the name of the node, {node}, to continue:"));
            let mut line = String::new();
            // After an error the line is empty, which is refused.
            let _ = io::stdin().lock().read_line(&mut line);
            line.trim().to_owned()
        }
    };
    if typed == node.as_str() {
        return Ok(());
    }
    Err(CommandError::Refused(format!(
        "nothing was changed: `{typed}` is not the name of this node; type `{node}`, or use \
         `--confirm {node}`"
    )))
}

/// The names of nodes, separated by commas.
fn join_names<'a>(ids: impl IntoIterator<Item = &'a NodeId>) -> String {
    let names: Vec<&str> = ids.into_iter().map(NodeId::as_str).collect();
    if names.is_empty() { "no node".to_owned() } else { names.join(", ") }
}

/// The new cluster doesn't know the locks that were granted after its data was written.
const STOP_HOLDERS: &str =
    "1. Stop all programs that hold a lock, run a job or act as the primary.";

/// The autopilot keeps the number of voters odd.
const PROMOTE_SECOND: &str = "   If there will be only two nodes, promote the second one yourself.";

/// Only the clock keeps two recoveries from the same data apart.
fn warn_of_wrong_clock(statement: &quorate::offline::Statement) {
    if u128::from(statement.revisions.1.0) > quorate_core::since_1970().as_micros() {
        print_line(
            "WARNING: this machine's clock is behind the data, so fencing tokens of an earlier",
        );
        print_line("recovery could be issued again. Set the clock, and repeat this command.");
    }
}
