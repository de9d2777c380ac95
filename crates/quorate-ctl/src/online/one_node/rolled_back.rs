//! `quoratectl rolled-back`: the writes that one node removed from its log after a leader change.

use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::Value;

use crate::exit::CommandError;
use crate::online::http_client::encode;
use crate::online::{Api, cell, kv, print_fields, rows};
use crate::output::{print_line, print_table};

/// Lists one node's batches of rolled-back writes, and resubmits or discards them
#[derive(Debug, Args)]
pub(crate) struct RolledBack {
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Shows the writes of a batch
    Show { batch: String },
    /// Writes a batch again, which overwrites newer values
    Resubmit { batch: String },
    /// Deletes a batch permanently
    Discard { batch: String },
}

impl RolledBack {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        api.require_one_node()?;
        let path = |batch: &str| format!("{BATCHES}/{}", encode(batch));
        let change =
            |batch, action| api.call("POST", &format!("{}/{action}", path(batch)), None, WRITE_MAX);
        let response = match &self.action {
            None => api.get(BATCHES)?,
            Some(Action::Show { batch }) => api.get(&path(batch))?,
            Some(Action::Resubmit { batch }) => change(batch, "resubmit")?,
            Some(Action::Discard { batch }) => change(batch, "discard")?,
        };
        if !api.output.print_json(&response) {
            self.print(&response);
        }
        Ok(())
    }

    fn print(&self, response: &Value) {
        match self.action {
            None => print_fields(
                rows(&response["rejected_tails"]),
                [("BATCH", "id"), ("WRITES", "writes")],
            ),
            Some(Action::Show { .. }) => {
                let writes = rows(&response["writes"]).iter().map(row).collect();
                print_table(["WRITE", "KEY", "VALUE"], writes);
            }
            Some(Action::Resubmit { .. }) => print_line(&format!(
                "{} written, {} already present, {} in doubt",
                response["written"], response["present"], response["in_doubt"]
            )),
            Some(Action::Discard { .. }) => print_line("the batch is discarded"),
        }
    }
}

fn row(write: &Value) -> [String; 3] {
    let branch = if write["otherwise"] == true { "otherwise " } else { "" };
    let value = if write["value"].is_null() { "-".to_owned() } else { kv::value(write) };
    [format!("{branch}{}", cell(&write["op"])), kv::key(write), value]
}

const BATCHES: &str = "/v1/replication/rejected";

/// The longest time that a node spends on a request.
const WRITE_MAX: Duration = Duration::from_secs(60);
