//! `quoratectl kv`: reads and writes keys.

mod delete;
mod export;
mod export_format;
mod import;
mod many_keys;
mod usage;
mod watch;

use std::io::{IsTerminal as _, Read as _, stdin, stdout};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use clap::{Args, Subcommand};
use quorate_core::millis;
use serde_json::{Value, json};

use super::http_client::encode;
use super::{Api, rows};
use crate::duration;
use crate::exit::CommandError;
use crate::output::{print_bytes, print_line, printable, printable_lines};

/// Reads and writes keys of the shared state
#[derive(Debug, Args)]
pub(crate) struct Kv {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Prints the value of a key; exits with 1 if the key does not exist
    Get {
        key: String,
        /// Write the exact bytes to a file or a pipe, without a newline
        #[arg(long)]
        raw: bool,
    },
    /// Sets a key
    Put {
        key: String,
        #[arg(required_unless_present = "stdin")]
        value: Option<String>,
        /// Read the value from standard input; it may be binary
        #[arg(long, conflicts_with = "value")]
        stdin: bool,
        /// Delete the key after this time, such as 10m or 500ms; a plain number means seconds
        #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
        ttl: Option<Duration>,
    },
    /// Prints the time until a key expires, or `none`; exits with 1 if the key does not exist
    Ttl {
        key: String,
    },
    Delete(delete::Delete),
    /// Lists the keys that begin with a prefix, with their values
    List {
        #[arg(default_value = "")]
        prefix: String,
    },
    Watch(watch::Watch),
    Usage(usage::Usage),
    Export(export::Export),
    Import(import::Import),
}

impl Kv {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let path = |key: &str| format!("/v1/kv/{}", encode(key));
        match &self.action {
            Action::Get { raw: true, .. } if api.output.is_json() => {
                return Err(CommandError::Usage("give either --raw or `-o json`".to_owned()));
            }
            Action::Get { key, raw: true } if !stdout().is_terminal() => {
                print_bytes(&bytes(&api.get(&path(key))?)?);
            }
            Action::Get { key, .. } => {
                let item = api.get(&path(key))?;
                if !api.output.print_json(&item) {
                    print_value(&value(&item));
                }
            }
            Action::Put { key, value, ttl, .. } => {
                let mut body = match value {
                    Some(value) => json!({ "value": value }),
                    // Text too, because JSON needs six bytes for a control character.
                    None => {
                        json!({ "value": STANDARD.encode(standard_input()?), "encoding": "base64" })
                    }
                };
                if let Some(ttl) = ttl {
                    body["ttl_ms"] = millis(*ttl).into();
                }
                let written = api.call("PUT", &path(key), Some(&body), Duration::from_secs(5))?;
                // A successful write prints nothing, unless the user wants JSON.
                api.output.print_json(&written);
            }
            Action::Ttl { key } => print_ttl(api, key)?,
            Action::Delete(delete) => delete.run(api)?,
            Action::List { prefix } => list(api, prefix)?,
            Action::Watch(watch) => watch.run(api)?,
            Action::Usage(usage) => usage.run(api)?,
            Action::Export(export) => export.run(api)?,
            Action::Import(import) => import.run(api)?,
        }
        Ok(())
    }
}

fn print_ttl(api: &Api, key: &str) -> Result<(), CommandError> {
    let found = api.get(&format!("/v1/ttl/{}", encode(key)))?;
    if !api.output.print_json(&found) {
        match found["ttl_ms"].as_u64().map(Duration::from_millis) {
            Some(left) => print_line(&humantime::format_duration(left).to_string()),
            None => print_line("none"),
        }
    }
    Ok(())
}

/// Prints a value unchanged for a file or a pipe, and without control characters for a terminal.
fn print_value(value: &str) {
    if stdout().is_terminal() {
        print_line(&printable_lines(value));
    } else {
        print_line(value);
    }
}

/// Prints the keys that begin with `prefix`, page by page.
fn list(api: &Api, prefix: &str) -> Result<(), CommandError> {
    let api = api.persistent()?;
    let mut query = format!("prefix={}", encode(prefix));
    loop {
        let page = api.get(&format!("/v1/kv?{query}"))?;
        let items = rows(&page["items"]);
        if !api.output.print_json(&page) {
            let line = |item| format!("{}\t{}\n", printable(&key(item)), printable(&value(item)));
            print_bytes(items.iter().map(line).collect::<String>().as_bytes());
        }
        match items.last() {
            Some(last) if page["more"] == true => query = query_after(prefix, last),
            _ => return Ok(()),
        }
    }
}

/// The query for the page that follows the item `last`.
fn query_after(prefix: &str, last: &Value) -> String {
    let after = encode(last["key"].as_str().unwrap_or_default());
    if last["key_encoding"] == "base64url" {
        // The encoding applies to the prefix, too.
        format!("prefix={}&after={after}&key_encoding=base64url", URL_SAFE_NO_PAD.encode(prefix))
    } else {
        format!("prefix={}&after={after}", encode(prefix))
    }
}

/// The key of an item: plain text, or marked as base64url if it isn't UTF-8.
pub(super) fn key(item: &Value) -> String {
    let text = item["key"].as_str().unwrap_or_default();
    if item["key_encoding"] != "base64url" {
        return text.to_owned();
    }
    let decoded = URL_SAFE_NO_PAD.decode(text).ok().and_then(|key| String::from_utf8(key).ok());
    decoded.unwrap_or_else(|| format!("base64url:{text}"))
}

/// Reads a value that is too long for a command line, or that other users must not see there.
fn standard_input() -> Result<Vec<u8>, CommandError> {
    let mut bytes = Vec::new();
    let read = stdin().take(INPUT_MAX + 1).read_to_end(&mut bytes);
    read.map_err(|error| CommandError::Usage(format!("standard input: {error}")))?;
    if bytes.len() as u64 > INPUT_MAX {
        return Err(CommandError::Failed(
            "the value is too large, so nothing was written".to_owned(),
        ));
    }
    Ok(bytes)
}

/// More than the largest value, and less than the largest request even as base64.
const INPUT_MAX: u64 = 2 << 20;

/// The value of an item: plain text, or marked as base64.
pub(super) fn value(item: &Value) -> String {
    let text = item["value"].as_str().unwrap_or_default();
    if item["encoding"] == "base64" { format!("base64:{text}") } else { text.to_owned() }
}

/// The exact value of an item.
fn bytes(item: &Value) -> Result<Vec<u8>, CommandError> {
    let text = item["value"].as_str().unwrap_or_default();
    if item["encoding"] != "base64" {
        return Ok(text.into());
    }
    STANDARD
        .decode(text)
        .map_err(|error| CommandError::Failed(format!("the response is damaged: {error}")))
}
