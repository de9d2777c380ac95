//! `quoratectl keyring`: the gossip keys of one node.

use std::io::{self, Read as _};
use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::json;

use crate::exit::CommandError;
use crate::online::{Api, cell, print_fields, rows};
use crate::output::{print_line, print_wrapped};

/// Lists and changes the gossip keys of one node
///
/// To rotate a key, finish each of `install`, `use` and `remove` on every node before you begin the next.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Keyring {
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Adds the key on standard input: 64 hexadecimal digits
    Install,
    /// Encrypts with an installed key
    Use { id: String },
    /// Removes a key that is not in use
    Remove { id: String },
    /// Sets how unencrypted gossip is treated, until the node restarts
    Plain {
        #[arg(value_parser = ["sent", "accepted", "refused"])]
        mode: String,
    },
}

impl Keyring {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        api.require_one_node()?;
        let change = |action, body| {
            api.call("POST", &format!("/v1/keyring/{action}"), Some(&body), SAVE_MAX)
        };
        let keyring = match self.action {
            None => api.get("/v1/keyring")?,
            Some(Action::Install) => change("install", json!({"key": read_key()?}))?,
            Some(Action::Use { id }) => change("use", json!({"id": id}))?,
            Some(Action::Remove { id }) => change("remove", json!({"id": id}))?,
            Some(Action::Plain { mode }) => change("plain", json!({"plain": mode}))?,
        };
        if !api.output.print_json(&keyring) {
            print_fields(rows(&keyring["keys"]), [("ID", "id"), ("IN USE", "in_use")]);
            print_wrapped("unencrypted gossip is ", &cell(&keyring["plain"]));
            if keyring["kept"] == false {
                print_line("the node has no keyring file, so changes last only until it restarts");
            }
        }
        Ok(())
    }
}

/// The key is not an argument, because other users can see those.
fn read_key() -> Result<String, CommandError> {
    let text = io::read_to_string(io::stdin().take(4_096));
    let text = text.map_err(|error| CommandError::Usage(format!("standard input: {error}")))?;
    Ok(text.trim().to_owned())
}

/// Enough to sync the keyring file to a busy disk.
const SAVE_MAX: Duration = Duration::from_secs(15);
