//! `quoratectl transfer-leadership`: makes another voter the leader.

use clap::Args;
use serde_json::json;

use super::CHANGE_MAX;
use crate::exit::CommandError;
use crate::online::{Api, cell};
use crate::output::print_wrapped;

/// Makes another voter the leader
///
/// To move the primary role instead, use `quoratectl switchover`.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TransferLeadership {
    /// The next leader; by default the best voter
    node: Option<String>,
}

impl TransferLeadership {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let body = json!({"to": self.node});
        let done = api.call("POST", "/v1/leader/transfer", Some(&body), CHANGE_MAX)?;
        if !api.output.print_json(&done) {
            print_wrapped("", &format!("{} is the leader", cell(&done["leader"])));
        }
        Ok(())
    }
}
