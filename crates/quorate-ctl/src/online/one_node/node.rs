//! `quoratectl node`: the log position and the state hash of one node.

use clap::Args;

use crate::exit::CommandError;
use crate::online::{Api, print_fields};

/// Shows the role, log position, state hash and log format of one node
#[derive(Debug, Args)]
pub(crate) struct Node {}

impl Node {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        api.require_one_node()?;
        let status = api.get("/v1/status")?;
        if !api.output.print_json(&status) {
            print_fields(
                &[status],
                [
                    ("NAME", "node_id"),
                    ("ROLE", "role"),
                    ("TERM", "term"),
                    ("APPLIED", "applied_index"),
                    ("STATE HASH", "state_hash"),
                    ("FORMAT", "format"),
                ],
            );
        }
        Ok(())
    }
}
