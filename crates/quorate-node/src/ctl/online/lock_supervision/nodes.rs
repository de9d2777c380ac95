//! Sends the requests for a lock, and tries the next node if one does not respond.

use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::time::Duration;

use quorate_core::{BootClock, Clock as _};
use serde_json::{Value, json};

use super::{ANSWER_WITHIN, POLL};
use crate::exit::CommandError;
use crate::online::{Api, pause};

/// The nodes of the cluster. Requests go to the first one, and a node that fails moves to the end.
pub(super) struct Nodes(Vec<Api>);

impl Nodes {
    /// The nodes of `api`, and the others that they know.
    pub(super) fn of(api: &Api) -> Self {
        let known = api.get("/v1/members").unwrap_or_default();
        let members = known["members"].as_array().into_iter().flatten();
        let members = members.filter(|member| member["node_id"] != known["meta"]["node"]);
        let addresses = members.filter_map(|member| member["api_address"].as_str());
        let others = addresses.map(|address| api.at(address));
        Self(api.nodes().chain(others).collect())
    }

    /// Acquires a lock within `wait`. Its TTL begins after this call.
    pub(super) fn acquire(
        &mut self,
        path: &str,
        ttl: Duration,
        wait: Duration,
    ) -> Result<Value, CommandError> {
        let end = BootClock.now() + wait;
        // All attempts use the same owner, so a retry gets the lock even if an earlier response was lost.
        let owner = owner();
        let mut attempts = 0;
        loop {
            attempts += 1;
            let wait = end.since(BootClock.now()).min(WAIT_MAX);
            let ttl = ttl.as_millis() as u64;
            let timeout = wait.as_millis() as u64;
            let body = json!({ "ttl_ms": ttl, "timeout_ms": timeout, "owner": owner });
            match self.0[0].call("POST", path, Some(&body), wait + ANSWER_WITHIN) {
                // A second try without a wait could run a short command again.
                Err(CommandError::Held(_)) if BootClock.now() < end => {}
                Err(CommandError::Later(_) | CommandError::Unknown(_))
                    if attempts < self.0.len() || BootClock.now() < end => {}
                answer => return answer,
            }
            self.0.rotate_left(1);
            pause(POLL);
        }
    }

    /// Tries one node after another until one responds, for `within` in total.
    pub(super) fn call(
        &mut self,
        path: &str,
        body: &Value,
        within: Duration,
    ) -> Result<Value, CommandError> {
        let end = BootClock.now() + within;
        // The last node is tried after the loop, with all the remaining time.
        for _ in 1..self.0.len() {
            let left = end.since(BootClock.now());
            if let Ok(answer) = self.0[0].call("POST", path, Some(body), left / 2) {
                return Ok(answer);
            }
            self.0.rotate_left(1);
        }
        self.0[0].call("POST", path, Some(body), end.since(BootClock.now()).max(POLL))
    }
}

/// A name for this process that is unique across machines, as `GET /v1/locks` shows it.
fn owner() -> String {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let random = RandomState::new().build_hasher().finish();
    format!("quoratectl on {host}, process {}, {random:016x}", std::process::id())
}

/// The longest wait of one call.
const WAIT_MAX: Duration = Duration::from_secs(60);
