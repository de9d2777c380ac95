//! `quoratectl can-stop`: whether the cluster continues without a node.

use clap::Args;

use super::http_client::encode;
use super::{Api, texts};
use crate::exit::CommandError;
use crate::output::{print_line, print_wrapped};

/// Says whether a node can be stopped without stopping the cluster
///
/// It exits with 1 if the node must keep running.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct CanStop {
    /// The id of the node
    node: String,
}

impl CanStop {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let node = self.node;
        let answer = api.get(&format!("/v1/can-stop/{}", encode(&node)))?;
        let is_json = api.output.print_json(&answer);
        if answer["can_stop"].as_bool() == Some(true) {
            if is_json {
                return Ok(());
            }
            print_line(&format!("{node} can stop"));
            let status = api.command("status");
            print_wrapped(
                "Next: ",
                &format!(
                    "stop {node} with SIGTERM, and start it again after your work. `{status}` says when all \
                     is well."
                ),
            );
            return Ok(());
        }
        let why: Vec<&str> = texts(&answer["because"]).collect();
        Err(CommandError::Failed(format!("{node} must keep running: {}", why.join("; "))))
    }
}
