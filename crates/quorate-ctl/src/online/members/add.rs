//! `quoratectl add`: adds a node that was removed, or that does not join by itself.

use clap::Args;
use serde_json::json;

use super::CHANGE_MAX;
use crate::exit::CommandError;
use crate::online::Api;
use crate::output::print_line;

/// Adds a running node to the cluster, for example one that was removed
///
/// Other nodes join by themselves, unless `cluster.autopilot` is off.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Add {
    /// The id of the node
    node: String,
}

impl Add {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let node = self.node;
        let body = json!({"node_id": node});
        let answer = api.call("POST", "/v1/members", Some(&body), CHANGE_MAX)?;
        if !api.output.print_json(&answer) {
            print_line(&format!("{node} is a member, and is receiving the data"));
        }
        Ok(())
    }
}
