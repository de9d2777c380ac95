//! `quoratectl promote`, `replace`, `set-kind` and `set-priority`: change an existing member.

use clap::Subcommand;
use serde_json::json;

use super::CHANGE_MAX;
use crate::exit::CommandError;
use crate::online::http_client::encode;
use crate::online::{Api, print_fields, rows};

#[derive(Debug, Subcommand)]
pub(crate) enum MemberChange {
    /// Makes a learner a voter
    Promote {
        /// The id of the node
        node: String,
    },
    /// Permanently removes a member, and gives its place to a learner
    Replace {
        /// The member that leaves
        node: String,
        /// The learner that takes its place
        #[arg(long, value_name = "NODE")]
        with: String,
    },
    /// Makes a member a voter, a replica or a learner
    SetKind {
        /// The id of the node
        node: String,
        #[arg(value_parser = ["voter", "replica", "learner"])]
        kind: String,
    },
    /// Sets the priority of a member as leader
    SetPriority {
        /// The id of the node
        node: String,
        /// From 0 to 255; the healthy voter with the highest priority leads
        priority: u8,
    },
}

impl MemberChange {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let (node, action, body) = match self {
            Self::Promote { node } => (node, "promote", json!({})),
            Self::Replace { node, with } => (node, "replace", json!({"with": with})),
            Self::SetKind { node, kind } => (node, "kind", json!({"kind": kind})),
            Self::SetPriority { node, priority } => {
                (node, "priority", json!({"priority": priority}))
            }
        };
        let path = format!("/v1/members/{}/{action}", encode(&node));
        let changed = api.call("POST", &path, Some(&body), CHANGE_MAX)?;
        if !api.output.print_json(&changed) {
            let columns = [("NAME", "node_id"), ("KIND", "kind"), ("PRIORITY", "priority")];
            print_fields(rows(&changed["members"]), columns);
        }
        Ok(())
    }
}
