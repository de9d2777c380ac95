//! Commands that query or manage a running node over its HTTP API. Each command has its own file, and all of them
//! send their requests through `http_client`.

mod add;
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
mod members;
mod probe;
mod recover_live;
mod remove;
mod status;

use std::time::{Duration, SystemTime};

use serde_json::Value;

pub(crate) use add::Add;
pub(crate) use backup::Backup;
pub(crate) use can_stop::CanStop;
pub(crate) use events::Events;
pub(crate) use failover::{Failover, Order, Pause, Switchover};
pub(crate) use health::Health;
pub(crate) use http_client::Api;
pub(crate) use init::Init;
pub(crate) use jobs::Jobs;
pub(crate) use kv::Kv;
pub(crate) use lock::Lock;
#[cfg(target_os = "linux")]
pub(crate) use lock_supervision::run_supervisor;
pub(crate) use members::Members;
pub(crate) use probe::Probe;
pub(crate) use recover_live::recover_live;
pub(crate) use remove::Remove;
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

/// A time in UTC, to the second.
fn time(ms: &Value) -> String {
    // The format ends with the year 9999.
    let Some(ms) = ms.as_u64().filter(|ms| *ms < 253_402_300_800_000) else {
        return "-".to_owned();
    };
    let time = SystemTime::UNIX_EPOCH + Duration::from_millis(ms);
    humantime::format_rfc3339_seconds(time).to_string()
}
