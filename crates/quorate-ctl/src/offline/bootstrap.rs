//! `quoratectl bootstrap abort`: clears the bootstrap of a cluster that can never complete.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use quorate::offline::BootstrapAbort;

use super::{confirm, join_names, lock_data_dir};
use crate::exit::CommandError;
use crate::output::print_line;

/// Manages the bootstrap of a new cluster
#[derive(Debug, Args)]
pub(crate) struct Bootstrap {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Abort(Abort),
}

/// Aborts a bootstrap that hangs because a first member was lost before the cluster existed
///
/// The remaining nodes then log `waiting for the answer of` the lost member, forever.
///
///   1. Stop all nodes.
///   2. Run this command on the data directory of every remaining first member and every other seed.
///      On a directory that is left out, the old bootstrap continues and hangs again.
///   3. Start the nodes, with a new node in place of the lost one.
///
/// If the command refuses because a node already has a cluster, the bootstrap was complete. Then do
/// not run it on any further directory, and start all nodes.
///
///   quoratectl bootstrap abort --data-dir /var/lib/quorate/data
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
struct Abort {
    /// The data directory of the node; the node must be stopped
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: PathBuf,
    /// The name of the node, to confirm without a prompt, for scripts
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
}

impl Bootstrap {
    pub(crate) fn run(self) -> Result<(), CommandError> {
        match self.command {
            Command::Abort(command) => command.run(),
        }
    }
}

impl Abort {
    fn run(self) -> Result<(), CommandError> {
        let abort = BootstrapAbort::prepare(lock_data_dir(&self.data_dir)?)?;
        let node = abort.identity().node.clone();
        let disk = abort.identity().disk;
        let Some(proposal) = abort.accepted() else {
            print_line(&format!("{node} has accepted no bootstrap: there is nothing to abort."));
            return Ok(());
        };
        let named = &proposal.configuration;
        print_line(&format!(
            "{node} has accepted the bootstrap of cluster {} with these members:\n",
            proposal.cluster
        ));
        for (id, member) in &named.members {
            let here = if *id != node {
                ""
            } else if named.accepts_disk(id, disk) {
                "  (this data directory)"
            } else {
                "  (another data directory, which no longer exists)"
            };
            print_line(&format!("  {id}  disk {}{here}", member.disk));
        }
        print_line(
            "\nThis node will withdraw its acceptance and refuse this bootstrap from now on.",
        );
        print_line(
            "Run the command on every remaining member and every other seed, all stopped.\n",
        );
        confirm(self.confirm.as_deref(), &node)?;
        let others = join_names(named.members.keys().filter(|id| **id != node));
        abort.carry_out()?;
        print_line(&format!(
            "Done on {node}. Also run the command on {others}, unless they are lost, and on"
        ));
        print_line("every other seed. Then start all nodes.");
        Ok(())
    }
}
