//! `quoratectl recover`: makes one node a new cluster after the quorum was lost forever.

use std::path::PathBuf;

use clap::Args;
use quorate::offline::{Recovery, Statement};

use super::{PROMOTE_SECOND, STOP_HOLDERS, confirm, join_names, lock_data_dir};
use crate::exit::CommandError;
use crate::online::{Api, recover_live};
use crate::output::print_line;

/// Turns one node into a new cluster when the quorum of its cluster is permanently lost
///
/// Writes that only the lost nodes stored are lost. So first try to start a quorum of the old
/// nodes: that loses nothing. If several data directories are left, find the most complete one with
/// `inspect`, and recover only from that one.
///
/// The node becomes a cluster of one, with all the data in its directory. Revisions and terms
/// continue far above the old ones, so that fencing tokens never decrease. The new cluster refuses
/// all other old nodes: empty their data directories, except for the multi-master data in the
/// subdirectory `merged`, and start them with `--join`.
///
///   systemctl stop quorated
///   cp -a /var/lib/quorate/data /var/lib/quorate/data.before
///   quoratectl recover --from-this-node --data-dir /var/lib/quorate/data
///
/// Ephemeral nodes recover while they run, on the node that `quoratectl status` names:
///
///   kubectl exec POD -- quoratectl recover --live
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Recover {
    /// Confirms that the cluster is recovered from this data directory
    #[arg(long, required_unless_present = "live")]
    from_this_node: bool,
    /// The data directory of the node; the node must be stopped
    #[arg(long, value_name = "DIRECTORY", required_unless_present = "live")]
    data_dir: Option<PathBuf>,
    /// Recovers on a running ephemeral node, which then restarts
    #[arg(long, conflicts_with_all = ["from_this_node", "data_dir", "confirm"])]
    live: bool,
    /// The name of the node, to confirm without a prompt, for scripts
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
}

impl Recover {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let Some(data_dir) = self.data_dir else { return recover_live(api) };
        debug_assert!(self.from_this_node && !self.live, "clap requires it");
        let recovery = Recovery::prepare(lock_data_dir(&data_dir)?, 0)?;
        announce(recovery.statement());
        confirm(self.confirm.as_deref(), &recovery.statement().node)?;
        let Statement { node, cut_off, .. } = recovery.carry_out()?;
        print_line(&format!("\nDone. {node} is a new cluster. Next steps:"));
        print_line(STOP_HOLDERS);
        print_line(&format!("2. Start {node} as usual, and wait until /readyz answers with 200."));
        if !cut_off.is_empty() {
            let others = join_names(&cut_off);
            if data_dir.join("merged").is_dir() {
                print_line(&format!(
                    "3. Empty the data directories of {others}, but keep `merged`"
                ));
                print_line("   in each: it may hold the only copy of multi-master writes. It");
                print_line("   belongs to its node, so give each its old --node-id. Start");
            } else {
                print_line(&format!("3. Empty the data directories of {others}. Start"));
            }
            print_line("   these nodes with --join in place of --min-nodes.");
            print_line(PROMOTE_SECOND);
        }
        Ok(())
    }
}

/// Prints the changes and the losses of the recovery.
fn announce(statement: &Statement) {
    let Statement { node, commit, tip, in_doubt, cut_off, from, to, .. } = statement;
    let line = |name: &str, text: String| print_line(&format!("  {name:<10}{text}"));
    print_line(&format!("{node} will become a new cluster of one node:\n"));
    line("log", format!("kept up to {tip} (term-index); committed at least up to {commit}"));
    if *in_doubt > 0 {
        line(
            "unknown",
            format!("outcome of {in_doubt} later commands. They will take effect, whether"),
        );
        line("", "the old cluster acknowledged or refused them".to_owned());
    }
    if !cut_off.is_empty() {
        line("excluded", format!("{}; writes that only they stored are lost", join_names(cut_off)));
    }
    line("cluster", format!("{from} becomes {to}"));
    line("revision", format!("{} becomes {}", statement.revisions.0, statement.revisions.1));
    line("term", format!("{} becomes {}", statement.terms.0, statement.terms.1));
    if !statement.is_voters {
        let warning = "this data directory does not belong to a voter: it may lack many writes.";
        line("WARNING", warning.to_owned());
        line("", "Look for the data directory of a voter first".to_owned());
    }
    if let Some(torn) = &statement.torn {
        let file = &torn.segment;
        let at = torn.offset;
        line("torn end", format!("{file}, from byte {at}: removed"));
        line(
            "WARNING",
            "a torn end is normal after a crash. If the directory is a copy,".to_owned(),
        );
        line("", "the copy may be incomplete and lack acknowledged writes".to_owned());
    }
    print_line(
        "\nStop here if a quorum of the old nodes can still start, or if another data directory",
    );
    print_line("is more complete.\n");
    super::warn_of_wrong_clock(statement);
}
