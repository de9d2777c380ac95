//! Commands that query or manage a running node over its HTTP API. Each command has its own file, and all of them
//! send their requests through `http_client`.

mod backup;
mod can_stop;
mod events;
mod failover;
mod health;
mod http_client;
mod init;
mod jobs;
mod kv;
mod lock;
#[cfg(target_os = "linux")]
mod lock_supervision;
mod locks;
mod members;
mod one_node;
mod probe;
mod recover_live;
mod status;

use std::time::{Duration, SystemTime};

use serde_json::Value;

use crate::output::print_table;

pub(crate) use backup::{Backup, HandOver};
pub(crate) use can_stop::CanStop;
pub(crate) use events::Events;
pub(crate) use failover::{Failover, FailoverAction, Pause, Switchover};
pub(crate) use health::Health;
pub(crate) use http_client::Api;
pub(crate) use init::Init;
pub(crate) use jobs::Jobs;
pub(crate) use kv::Kv;
pub(crate) use lock::Lock;
#[cfg(target_os = "linux")]
pub(crate) use lock_supervision::run_supervisor;
pub(crate) use locks::Locks;
pub(crate) use members::{Add, MemberChange, Members, Remove, TransferLeadership};
pub(crate) use one_node::{Keyring, Merged, Node, RolledBack};
pub(crate) use probe::Probe;
pub(crate) use recover_live::recover_live;
pub(crate) use status::Status;

/// Waits before the next poll of a process or an API.
#[expect(clippy::disallowed_methods, reason = "the end of a process and an API can only be polled")]
fn pause(duration: Duration) {
    std::thread::sleep(duration);
}

/// The elements of a list in a response.
fn rows(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// The strings of a list in a response.
fn texts(list: &Value) -> impl Iterator<Item = &str> {
    rows(list).iter().filter_map(Value::as_str)
}

/// A field of a response as the cell of a table.
fn cell(field: &Value) -> String {
    match field {
        Value::Null => "-".to_owned(),
        Value::Bool(true) => "yes".to_owned(),
        Value::Bool(false) => "no".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Prints a list in a response as a table. Each column is a heading and the name of a field.
fn print_fields<const N: usize>(items: &[Value], columns: [(&str, &str); N]) {
    let row = |item: &Value| columns.map(|(_, field)| cell(&item[field]));
    print_table(columns.map(|(heading, _)| heading), items.iter().map(row).collect());
}

/// A time in UTC, to the second.
fn time(ms: &Value) -> String {
    // The format ends with the year 9999.
    let Some(ms) = ms.as_u64().filter(|ms| *ms < 253_402_300_800_000) else {
        return "-".to_owned();
    };
    let time = SystemTime::UNIX_EPOCH + Duration::from_millis(ms);
    humantime::format_rfc3339_seconds(time).to_string()
}
