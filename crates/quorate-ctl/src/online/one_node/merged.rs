//! `quoratectl merged`: the replication lag of multi-master data.

use clap::Args;

use crate::exit::CommandError;
use crate::online::{Api, print_fields, rows};

/// Shows how many of one node's multi-master writes each other master lacks
#[derive(Debug, Args)]
pub(crate) struct Merged {}

impl Merged {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        api.require_one_node()?;
        let status = api.get("/v1/merged")?;
        if !api.output.print_json(&status) {
            let columns = [("NAME", "node"), ("REACHABLE", "reachable"), ("LAG", "lag_writes")];
            print_fields(rows(&status["masters"]), columns);
        }
        Ok(())
    }
}
