//! `quoratectl remove`: removes a member permanently.

use clap::Args;

use super::CHANGE_MAX;
use crate::exit::CommandError;
use crate::online::http_client::encode;
use crate::online::{Api, rows};
use crate::output::{print_line, print_wrapped};

/// Permanently removes a member, for example a machine that is lost
///
/// The node does not join the cluster again by itself. A node that is only down can stay a member.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Remove {
    /// The id of the node
    node: String,
}

impl Remove {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let node = self.node;
        let path = format!("/v1/members/{}", encode(&node));
        let answer = api.call("DELETE", &path, None, CHANGE_MAX)?;
        if !api.output.print_json(&answer) {
            let left =
                rows(&answer["members"]).iter().filter_map(|member| member["node_id"].as_str());
            let left = left.collect::<Vec<_>>().join(", ");
            print_line(&format!("{node} is removed. Members: {left}"));
            let next = format!(
                "stop {node}, if it is still running. If it has multi-master data, first wait until its \
                 `GET /v1/merged` shows `lag_writes` 0 for a remaining member."
            );
            print_wrapped("Next: ", &next);
        }
        Ok(())
    }
}
