//! Sends the requests for a lock, and tries the next node if one does not respond.

use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::time::Duration;

use quorate_core::internal::process_name;
use quorate_core::{BootClock, Clock as _};
use serde_json::{Value, json};

use super::{ANSWER_WITHIN, POLL};
use crate::exit::CommandError;
use crate::online::{Api, pause};

/// The nodes of the cluster. Requests go to the first one, and a node that fails moves to the end.
pub(super) struct Nodes {
    queue: Vec<Api>,
    /// The ID of the first cluster that responded.
    cluster: Option<String>,
}

impl Nodes {
    /// The nodes of `api`, and the others that they know.
    pub(super) fn of(api: &Api) -> Result<Self, CommandError> {
        api.check_addresses()?;
        let mut nodes = Self { queue: api.nodes().collect(), cluster: None };
        match nodes.check_cluster(api, ANSWER_WITHIN) {
            Ok(()) => {}
            Err(error) if nodes.queue.is_empty() => return Err(error),
            // The other addresses are only usable if it is known which cluster to expect there.
            Err(_) => return Ok(nodes),
        }
        let known = api.get("/v1/members").unwrap_or_default();
        let members = known["members"].as_array().into_iter().flatten();
        let members = members.filter(|member| member["node_id"] != known["meta"]["node"]);
        let addresses = members.filter_map(|member| member["api_address"].as_str());
        nodes.queue.extend(addresses.filter_map(|address| api.member(address)));
        Ok(nodes)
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
            match self.post_to_first(path, &body, wait + ANSWER_WITHIN) {
                // A second try without a wait could run a short command again.
                Err(CommandError::Held(_)) if BootClock.now() < end => {}
                Err(CommandError::Later(_) | CommandError::Unknown(_))
                    if attempts < self.queue.len() || BootClock.now() < end =>
                {
                    self.queue.rotate_left(1);
                }
                answer => return answer,
            }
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
        for _ in 1..self.queue.len() {
            let left = end.since(BootClock.now());
            if let Ok(answer) = self.post_to_first(path, body, left / 2) {
                return Ok(answer);
            }
            self.queue.rotate_left(1);
        }
        self.post_to_first(path, body, end.since(BootClock.now()).max(POLL))
    }

    /// Sends a request to the first node, if it belongs to the cluster.
    fn post_to_first(
        &mut self,
        path: &str,
        body: &Value,
        within: Duration,
    ) -> Result<Value, CommandError> {
        let end = BootClock.now() + within;
        let node = self.queue[0].clone();
        self.check_cluster(&node, within.min(ANSWER_WITHIN))?;
        node.call("POST", path, Some(body), end.since(BootClock.now()).max(POLL))
    }

    /// Addresses are reused, and another cluster would grant its own lock of the same name.
    fn check_cluster(&mut self, node: &Api, within: Duration) -> Result<(), CommandError> {
        let found = node.cluster_id(within)?;
        let expected = self.cluster.get_or_insert_with(|| found.clone());
        if found == *expected {
            return Ok(());
        }
        Err(CommandError::Later(format!(
            "a node's address now belongs to the cluster {found}, instead of {expected}"
        )))
    }
}

/// A name for this process that is unique across machines, as `GET /v1/locks` shows it.
fn owner() -> String {
    let random = RandomState::new().build_hasher().finish();
    format!("{}/{random:x}", process_name().unwrap_or_default())
}

/// The longest wait of one call.
const WAIT_MAX: Duration = Duration::from_secs(60);
