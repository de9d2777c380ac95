//! `quoratectl locks`: lists the held locks.

use clap::Args;
use serde_json::Value;

use super::http_client::encode;
use super::{Api, cell, rows};
use crate::exit::CommandError;
use crate::output::print_table;

/// Lists the held locks with their owners
#[derive(Debug, Args)]
pub(crate) struct Locks {
    /// Only the locks whose names begin with this
    #[arg(default_value = "")]
    prefix: String,
}

impl Locks {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let list = self.read(api)?;
        if !api.output.print_json(&list) {
            let locks = rows(&list["locks"]).iter().map(row).collect();
            print_table(["NAME", "TOKEN", "EXPIRES", "WAITERS", "OWNER"], locks);
        }
        Ok(())
    }

    /// All pages as one response.
    fn read(&self, api: &Api) -> Result<Value, CommandError> {
        let path = format!("/v1/locks?prefix={}", encode(&self.prefix));
        let mut page = api.get(&path)?;
        let mut locks = rows(&page["locks"]).to_vec();
        let mut after = String::new();
        while page["more"] == true {
            let last = locks.last().map_or_default(|lock| cell(&lock["name"]));
            // The API shows a binary name as base64, which may sort before the page that it ends.
            if last <= after {
                let text = "the list cannot continue after a binary name: give a longer prefix";
                return Err(CommandError::Failed(text.to_owned()));
            }
            after = last;
            page = api.get(&format!("{path}&after={}", encode(&after)))?;
            locks.extend_from_slice(rows(&page["locks"]));
        }
        locks.retain(|lock| !cell(&lock["name"]).starts_with(CLAIM_PREFIX));
        page["locks"] = locks.into();
        Ok(page)
    }
}

fn row(lock: &Value) -> [String; 5] {
    let field = |name: &str| cell(&lock[name]);
    let expires = format!("in {:.1} s", lock["expires_in_ms"].as_f64().unwrap_or(0.0) / 1_000.0);
    [field("name"), field("fencing_token"), expires, field("waiters"), field("owner")]
}

/// Conflicting updates and transactions take turns with these short-lived locks.
const CLAIM_PREFIX: &str = "\0quorate-claim/";
