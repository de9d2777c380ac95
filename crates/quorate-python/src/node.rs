//! What only a node offers: its status, health checks and failover.

use std::time::Duration;

use pyo3::prelude::*;
use quorate::{Check, ConsistencyLevel, FailoverError, NodeId, Origin};
use quorate_health::{ComponentType, Recovery};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::bridge::Call;
use crate::fork_safety::Owned;
use crate::loan::Borrower;
use crate::state::{State, seconds};
use crate::value::{CallResult, Raise, Value};

/// Stops the node when it is dropped, for example because its start was cancelled.
#[pyclass(frozen)]
pub(crate) struct Node {
    node: Owned<quorate::Node>,
    timeout: Duration,
}

impl Node {
    pub(crate) fn new(node: quorate::Node, timeout: f64) -> Self {
        let failover = node.config().options().find(|option| option.name == "failover.enabled");
        if failover.is_some_and(|option| option.origin == Some(Origin::Builder)) {
            node.set_primary_optional();
        }
        Self { node: Owned::new(node), timeout: seconds(timeout) }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Ok(node) = self.node.get() {
            node.stop();
        }
    }
}

#[pymethods]
impl Node {
    fn state(&self) -> Result<State, Raise> {
        let node = self.node.get()?;
        let state = node.state().within(self.timeout);
        // A retried write needs a quorum.
        let is_eventual = node.config().replication.consistency == ConsistencyLevel::Eventual;
        Ok(State::of_node(node.clone(), if is_eventual { state } else { state.with_retries() }))
    }

    fn ready(&self, wait: f64) -> Result<Call, Raise> {
        let node = self.node.get()?.clone();
        let wait = seconds(wait);
        Ok(Call::new(async move {
            let end = Instant::now() + wait;
            while let Err(why) = node.readiness() {
                if Instant::now() >= end {
                    return Err(Raise(
                        "Failed",
                        format!("the node is not ready after {wait:?}: {why}"),
                    ));
                }
                sleep(READY_POLL).await;
            }
            Ok(Value::NONE)
        }))
    }

    fn info(&self) -> CallResult {
        let node = self.node.get()?;
        let cluster = node.cluster().info();
        let nodes = node.status().nodes();
        let address = node.address();
        Value::json(
            &json!({ "node_id": node.id(), "address": address, "nodes": nodes, "cluster": cluster }),
        )
    }

    fn health(&self) -> CallResult {
        let components = self.node.get()?.health().components();
        Value::json(&(quorate_health::overall_status(components.values()), components))
    }

    fn replication(&self) -> Result<Call, Raise> {
        let replication = self.node.get()?.replication();
        let wait = self.timeout;
        Ok(Call::new(async move { Value::json(&replication.status(wait).await?) }))
    }

    /// Sends the events `check` and `recover` until the node stops.
    fn add_check(&self, settings: CheckSettings) -> Result<Call, Raise> {
        let CheckSettings { name, kind, critical, every, timeout, recovers } = settings;
        let kind: ComponentType = serde_json::from_value(kind.into())
            .map_err(|error| Raise("ConfigError", error.to_string()))?;
        let node = self.node.get()?.clone();
        Ok(Call::with_events(None, move |caller| {
            let checker = Borrower::new(caller.clone());
            let repairer = Borrower::new(caller);
            let check = Check::call(name.as_str(), kind, move || checker.clone().ask("check"));
            let check = check.every(seconds(every)).timeout(seconds(timeout));
            let check = if critical { check.critical() } else { check };
            let recovery = Recovery::call(move || {
                let asked = repairer.clone().ask("recover");
                // Python has logged any error, and the check shows whether it helped.
                async { drop(asked.await) }
            });
            node.health().add(if recovers { check.recover(recovery) } else { check });
            async move {
                node.stopped().await;
                node.health().remove(&name);
                Ok(Value::NONE)
            }
        }))
    }

    fn as_primary(&self, max_stall: Option<f64>) -> Result<Call, Raise> {
        let failover = self.node.get()?.failover();
        let wait = self.timeout;
        Ok(Borrower::offer(
            "the primary role".to_owned(),
            max_stall.map(seconds),
            move |borrower| {
                let lender = borrower.clone();
                let run = failover.try_run(move |role| {
                    let lent = lender.clone().lend(role, None, wait);
                    async { Ok(lent.await?) }
                });
                async move {
                    let finished = async {
                        borrower.winds_down().await;
                        borrower.turn().await
                    };
                    tokio::select! {
                        biased;
                        _ = finished => {}
                        ended = run => ended?,
                    }
                    Ok(Value::NONE)
                }
            },
        ))
    }

    fn failover_status(&self) -> Result<Call, Raise> {
        let failover = self.node.get()?.failover();
        Ok(Call::new(async move { Value::json(&failover.status().await?) }))
    }

    /// `kind` is `switchover`, `failover` or `failback`.
    fn move_role(&self, kind: String, to: Option<&str>) -> Result<Call, Raise> {
        let failover = self.node.get()?.failover();
        let to = to.map(NodeId::new).transpose().map_err(|error| Raise::failed(&error))?;
        Ok(Call::new(async move {
            let moved = match kind.as_str() {
                "switchover" => failover.switch_over(to).await,
                "failover" => failover.fail_over(to).await,
                _ => failover.attempt_failback().await,
            };
            match moved {
                Ok(change) => Value::json(&change),
                // The role may have moved to another node.
                Err(error @ (FailoverError::Unknown { .. } | FailoverError::NotMoved { .. })) => {
                    Err(Raise("Unknown", error.to_string()))
                }
                Err(error) => Err(Raise::failed(&error)),
            }
        }))
    }
}

#[derive(FromPyObject)]
struct CheckSettings {
    name: String,
    kind: String,
    critical: bool,
    every: f64,
    timeout: f64,
    recovers: bool,
}

const READY_POLL: Duration = Duration::from_millis(10);
