//! What only a node offers: its status, health checks, failover and multi-master data.

pub(crate) mod config;
pub(crate) mod merged;

use std::sync::Arc;
use std::time::Duration;

use pyo3::prelude::*;
use quorate::NodeId;
use quorate::errors::{FailoverError, NotReady};
use quorate::health::Check;
use quorate::internal::{leaderless_for, reconfigure, role_holder, set_primary_optional};
use quorate_config::Origin;
use quorate_core::LockService as _;
use quorate_health::{ComponentType, Recovery};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::bridge::call::Call;
use crate::bridge::fork_safety::Owned;
use crate::bridge::loan::Borrower;
use crate::bridge::value::{CallResult, Raise, Value};
use crate::connection::Connection;
use crate::node::config::Config;
use crate::node::merged::Merged;
use crate::state::{State, seconds};
use crate::work::offer::Offer;

/// Stops the node when it is dropped, for example because its start was cancelled.
#[pyclass(frozen)]
pub(crate) struct Node {
    node: Owned<quorate::Node>,
    connection: Owned<Arc<Connection>>,
    timeout: Duration,
}

impl Node {
    pub(crate) fn new(node: quorate::Node, timeout: f64) -> Self {
        let failover = node.config().options().find(|option| option.name == "failover.enabled");
        if failover.is_some_and(|option| option.origin == Some(Origin::Builder)) {
            set_primary_optional(&node);
        }
        let timeout = seconds(timeout);
        let connection = Connection::open(node.state().within(timeout), Some(node.clone()));
        // The exit waits for a node that is still stopping after Python has dropped it.
        tokio::spawn({
            let node = node.clone();
            let connection = connection.clone();
            async move {
                node.stopped().await;
                drop(connection);
            }
        });
        Self { node: Owned::new(node), connection: Owned::new(connection), timeout }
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
        Ok(State::open(self.connection.get()?.clone()))
    }

    /// See `quorate::Node::reconfigure`. Python never cancels this call.
    fn reconfigure(&self, config: &Config) -> Result<Call, Raise> {
        let node = self.node.get()?.clone();
        let config = config.0.clone();
        Ok(Call::new(async move {
            reconfigure(&node, config).await.map_err(|error| Raise::failed(&error))?;
            Ok(Value::NONE)
        }))
    }

    /// The multi-master data, with writes at `level`, or else at the configured one.
    fn merged(&self, level: Option<&str>) -> Result<Merged, Raise> {
        let Some(mut data) = self.node.get()?.merged() else {
            let text = "this node has no multi-master data: set the replication mode to multi_master on all nodes";
            return Err(Raise("Failed", text.to_owned()));
        };
        if let Some(level) = level {
            let level =
                serde_json::from_value(level.into()).map_err(|error| Raise::failed(&error))?;
            data = data.at_level(level);
        }
        Ok(Merged::new(data.within(self.timeout)))
    }

    fn ready(&self, wait: f64) -> Result<Call, Raise> {
        let node = self.node.get()?.clone();
        let wait = seconds(wait);
        Ok(Call::new(async move {
            let end = Instant::now() + wait;
            while let Err(why) = node.readiness() {
                if matches!(why, NotReady::Stopping) {
                    // This names the cause if the node has failed.
                    node.state().stopped().await?;
                }
                if Instant::now() >= end || matches!(why, NotReady::Stopping) {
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

    fn is_stopping(&self) -> Result<bool, Raise> {
        Ok(matches!(self.node.get()?.readiness(), Err(NotReady::Stopping)))
    }

    fn leaderless_for(&self) -> Result<Option<f64>, Raise> {
        Ok(leaderless_for(self.node.get()?).map(|time| time.as_secs_f64()))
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
            let check = Check::from_fn(name.as_str(), kind, move || checker.clone().ask("check"));
            let mut check = check.timeout(seconds(timeout));
            if let Some(every) = every {
                check = check.every(seconds(every));
            }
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

    fn as_primary(&self, finish_within: f64, max_stall: Option<f64>) -> Result<Call, Raise> {
        let failover = self.node.get()?.failover();
        let wait = self.timeout;
        let offer = Offer {
            connection: self.connection.get()?.clone(),
            what: "the primary".to_owned(),
            max_stall: max_stall.map(seconds),
            finish_within: seconds(finish_within),
            withdraws_when_stuck: true,
        };
        Ok(offer.call(move |borrower| {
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
        }))
    }

    fn failover_status(&self) -> Result<Call, Raise> {
        let failover = self.node.get()?.failover();
        Ok(Call::new(async move { Value::json(&failover.status().await?) }))
    }

    /// Fails unless the lock service responds within a second.
    fn holds_role(&self) -> Result<Call, Raise> {
        let node = self.node.get()?;
        let (failover, own) = (node.failover(), node.id().clone());
        Ok(Call::new(async move { Ok(Value::Bool(role_holder(&failover).await? == Some(own))) }))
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
            Value::json(&moved.map_err(|error| not_moved(&error))?)
        }))
    }

    fn resume_failover(&self) -> Result<Call, Raise> {
        let failover = self.node.get()?.failover();
        Ok(Call::new(async move {
            failover.resume().await.map_err(|error| not_moved(&error))?;
            Ok(Value::NONE)
        }))
    }
}

fn not_moved(error: &FailoverError) -> Raise {
    match error {
        // The role may have moved to another node.
        FailoverError::Unknown { .. } | FailoverError::NotMoved { .. } => {
            Raise("Unknown", error.to_string())
        }
        _ => Raise::failed(error),
    }
}

#[derive(FromPyObject)]
struct CheckSettings {
    name: String,
    kind: String,
    critical: bool,
    every: Option<f64>,
    timeout: f64,
    recovers: bool,
}

const READY_POLL: Duration = Duration::from_millis(10);
