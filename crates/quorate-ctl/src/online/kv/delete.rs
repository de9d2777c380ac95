//! `quoratectl kv delete`: deletes a key, or all keys with a prefix.

use std::time::Duration;

use clap::Args;
use serde_json::json;

use super::many_keys::ManyKeys;
use crate::exit::CommandError;
use crate::online::http_client::encode;
use crate::online::{Api, rows};
use crate::output::{confirm, print_error, print_line};
use crate::progress;

/// Deletes a key, or all keys with a prefix
///
/// With --prefix, it shows the number of keys and asks first. They go in batches, so repeat the command if it is
/// interrupted.
#[derive(Debug, Args)]
pub(super) struct Delete {
    #[arg(required_unless_present = "prefix")]
    key: Option<String>,
    /// Delete all keys that begin with this text
    #[arg(long, conflicts_with = "key")]
    prefix: Option<String>,
    /// Don't ask
    #[arg(long, conflicts_with = "key")]
    yes: bool,
}

/// How long one request deletes.
const WAIT: Duration = Duration::from_secs(5);

impl Delete {
    pub(super) fn run(&self, api: &Api) -> Result<(), CommandError> {
        match (&self.key, &self.prefix) {
            (Some(key), _) => delete_key(api, key),
            (None, Some(prefix)) => self.delete_prefix(api, prefix),
            (None, None) => unreachable!("clap requires one of them"),
        }
    }

    fn delete_prefix(&self, api: &Api, prefix: &str) -> Result<(), CommandError> {
        if prefix.is_empty() {
            let why = "an empty prefix would delete every key: name the prefix that you mean";
            return Err(CommandError::Usage(why.to_owned()));
        }
        let keys = ManyKeys::connect(api)?;
        let count = keys.count(prefix.as_bytes())?.keys;
        if count > 0 {
            if !self.yes {
                let question = format!("Delete the {count} keys that begin with {prefix:?}?");
                confirm(&question, "nothing was deleted")?;
            }
            delete_all(api, &keys, prefix, count)?;
        }
        if !api.output.print_json(&json!({ "deleted": count })) {
            print_line(&format!("{count} keys deleted"));
        }
        Ok(())
    }
}

fn delete_key(api: &Api, key: &str) -> Result<(), CommandError> {
    let encoded = encode(key);
    let response = api.call("DELETE", &format!("/v1/kv/{encoded}"), None, WAIT)?;
    api.output.print_json(&response);
    if response["deleted"] == false
        && let Ok(page) = api.get(&format!("/v1/kv?prefix={encoded}&limit=1"))
        && !rows(&page["items"]).is_empty()
    {
        print_error(&format!(
            "there is no key {key:?}, so nothing was deleted. To delete the keys that begin with it, use --prefix"
        ));
    }
    Ok(())
}

/// Repeats the request for as long as the keys get fewer.
fn delete_all(api: &Api, keys: &ManyKeys, prefix: &str, count: u64) -> Result<(), CommandError> {
    let bar = progress::share("deleting", count);
    let path = format!("/v1/kv?prefix={}", encode(prefix));
    let mut left = count;
    let mut idle_attempts = 0;
    loop {
        let error = match api.call("DELETE", &path, None, WAIT) {
            Ok(_) => return Ok(()),
            Err(error @ (CommandError::Unknown(_) | CommandError::Later(_))) => error,
            Err(error) => return Err(error),
        };
        let before = left;
        left = keys.count(prefix.as_bytes())?.keys.min(before);
        bar.set_position(count - left);
        idle_attempts = if left < before { 0 } else { idle_attempts + 1 };
        if idle_attempts == IDLE_ATTEMPTS_MAX {
            return Err(error);
        }
    }
}

/// An election can spoil one attempt.
const IDLE_ATTEMPTS_MAX: u32 = 3;
