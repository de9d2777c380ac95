//! `quoratectl members`: the members of the cluster, as one node sees them. The commands that change them are in
//! this folder too.

mod add;
mod changes;
mod remove;
mod transfer_leadership;

use std::time::Duration;

use clap::Args;
use serde_json::Value;

pub(crate) use self::add::Add;
pub(crate) use self::changes::MemberChange;
pub(crate) use self::remove::Remove;
pub(crate) use self::transfer_leadership::TransferLeadership;
use super::{Api, rows};
use crate::exit::CommandError;
use crate::output::print_table;

/// Lists the members as one node sees them
#[derive(Debug, Args)]
pub(crate) struct Members {}

impl Members {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let answer = api.get("/v1/members")?;
        if !api.output.print_json(&answer) {
            print_members(rows(&answer["members"]));
        }
        Ok(())
    }
}

pub(super) fn print_members(members: &[Value]) {
    let row = |member: &Value| {
        let text = |name: &str| member[name].as_str().unwrap_or("-").to_owned();
        let heard = member["last_seen_ms"].as_u64();
        let heard =
            heard.map_or_else(|| "-".to_owned(), |ms| format!("{:.1} s ago", ms as f64 / 1_000.0));
        let address = format!("{}:{}", text("address"), member["port"]);
        [text("node_id"), text("state"), text("kind"), heard, address, text("zone")]
    };
    let rows = members.iter().map(row);
    if members.iter().any(|member| member["zone"].is_string()) {
        print_table(["NAME", "STATE", "KIND", "HEARD", "ADDRESS", "ZONE"], rows.collect());
    } else {
        let rows = rows.map(|[cells @ .., _zone]| cells);
        print_table(["NAME", "STATE", "KIND", "HEARD", "ADDRESS"], rows.collect());
    }
}

/// Longer than a change of the members takes while the leader changes.
const CHANGE_MAX: Duration = Duration::from_secs(15);
