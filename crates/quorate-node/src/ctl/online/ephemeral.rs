//! `quoratectl init` and `quoratectl recover --live`, for ephemeral nodes.

use std::time::Duration;

use clap::Args;

use super::Api;
use crate::exit::CommandError;
use crate::output::{print_line, print_wrapped};

/// Creates an empty cluster of ephemeral nodes
///
/// Run it once, on any one node; the others join by themselves. It is refused if a running node has data.
/// During a network partition it would create a second cluster, so first check that no other node runs.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Init;

impl Init {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let answer = api.call("POST", "/v1/init", None, WAIT_MAX)?;
        if !api.output.print_json(&answer) {
            let [node, cluster] =
                ["node_id", "cluster_id"].map(|name| answer[name].as_str().unwrap_or_default());
            print_line(&format!(
                "{node} has created the cluster {cluster}. The other nodes join by themselves."
            ));
        }
        Ok(())
    }
}

/// Recovers the cluster on the running node of `api`.
pub(crate) fn recover_live(api: &Api) -> Result<(), CommandError> {
    let answer = api.call("POST", "/v1/recover", None, WAIT_MAX)?;
    let node = answer["node_id"].as_str().unwrap_or_default();
    print_line(&format!("{node} is restarting as a new cluster with its data."));
    print_wrapped(
        "Next: ",
        "wait until it is ready, and then delete the other old nodes. Their replacements join by themselves.",
    );
    Ok(())
}

/// A node that has just started first looks for an existing cluster.
const WAIT_MAX: Duration = Duration::from_secs(20);
