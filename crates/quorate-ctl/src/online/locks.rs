//! `quoratectl locks`: lists the held locks, and breaks one.

use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::http_client::encode;
use super::{Api, cell, rows, texts};
use crate::exit::CommandError;
use crate::output::{confirm, print_error, print_line, print_table, printable};

/// Lists the held locks with their owners and waiters, or breaks one
#[derive(Debug, Args)]
pub(crate) struct Locks {
    #[command(subcommand)]
    action: Option<Action>,
    /// Only the locks whose names begin with this. For the prefix `release`, write `-- release`
    #[arg(default_value = "")]
    prefix: String,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Takes a lock away from its holder, after showing who that is
    ///
    /// A holder that still runs notices only at its next renewal. Its writes to the shared state are fenced, but its other
    /// work may overlap with that of the next holder, so stop the process if you can.
    Release {
        name: String,
        /// Don't ask
        #[arg(long)]
        yes: bool,
    },
}

impl Locks {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        match self.action {
            None => list(api, &self.prefix),
            Some(Action::Release { name, yes }) => release(api, &name, yes),
        }
    }
}

fn list(api: &Api, prefix: &str) -> Result<(), CommandError> {
    let list = read_all(api, prefix)?;
    if api.output.print_json(&list) {
        return Ok(());
    }
    let locks = rows(&list["locks"]);
    print_table(["NAME", "TOKEN", "EXPIRES", "WAITERS", "OWNER"], locks.iter().map(row).collect());
    for lock in locks {
        if let Some(waiting) = waiting(lock) {
            print_line(&printable(&format!("{}: {waiting}", cell(&lock["name"]))));
        }
    }
    Ok(())
}

/// All pages as one response.
fn read_all(api: &Api, prefix: &str) -> Result<Value, CommandError> {
    let path = format!("/v1/locks?prefix={}", encode(prefix));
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
    page["locks"] = locks.into();
    Ok(page)
}

fn row(lock: &Value) -> [String; 5] {
    let field = |name: &str| cell(&lock[name]);
    [field("name"), field("fencing_token"), expires(lock), field("waiters"), field("owner")]
}

fn expires(lock: &Value) -> String {
    format!("in {:.1} s", lock["expires_in_ms"].as_f64().unwrap_or(0.0) / 1_000.0)
}

/// Names the waiters of `lock`, if the node has listed any.
fn waiting(lock: &Value) -> Option<String> {
    let owners: Vec<&str> = texts(&lock["waiting"]).collect();
    let unnamed = lock["waiters"].as_u64()?.saturating_sub(owners.len() as u64);
    let others = if unnamed > 0 { format!(" and {unnamed} more") } else { String::new() };
    (!owners.is_empty()).then(|| format!("awaited by {}{others}", owners.join(", ")))
}

fn release(api: &Api, name: &str, is_confirmed: bool) -> Result<(), CommandError> {
    let path = format!("/v1/locks/{}", encode(name));
    let lock = api.get(&path)?;
    let owner = printable(&cell(&lock["owner"]));
    let token = &lock["fencing_token"];
    let waiting = waiting(&lock).map_or_default(|text| format!(", and is {}", printable(&text)));
    let expires = expires(&lock);
    print_error(&format!(
        "{name:?} is held by {owner} with the token {token}. It expires {expires} unless it is renewed{waiting}"
    ));
    if !is_confirmed {
        let question =
            "If the holder still runs, its work may overlap with the next one's. Release the lock?";
        confirm(question, "the lock was not released")?;
    }
    // With the token, a lock that has changed hands since it was shown stays held.
    let body = json!({ "fencing_token": token });
    let response = api.call("POST", &format!("{path}/break"), Some(&body), WAIT)?;
    if !api.output.print_json(&response) {
        print_line(&format!("{owner} no longer holds {}", printable(name)));
    }
    Ok(())
}

const WAIT: Duration = Duration::from_secs(5);
