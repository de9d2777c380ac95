//! `/v1/replication`: the replication lag of each replica.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use quorate::status::NodeLag;
use quorate_core::millis;
use quorate_replication::{PeerState, Position};
use serde::Serialize;

use super::rolled_back::{RolledBackSummary, rolled_back_batches};
use crate::app::App;
use crate::http::forwarding::refuse_forwarding;
use crate::http::meta::ok;
use crate::http::params::deadline;
use crate::http::problem::Problem;

#[derive(Debug, Serialize)]
struct ReplicationBody {
    mode: String,
    consistency: String,
    master_node: String,
    nodes: BTreeMap<String, NodeBody>,
    /// The rolled-back writes of the responding node.
    rejected_tails: Vec<RolledBackSummary>,
}

/// The progress of a replica. The first three fields refer to its applied index.
#[derive(Debug, Serialize)]
struct NodeBody {
    lag_entries: u64,
    lag_bytes: u64,
    lag_seconds: f64,
    position: PositionsBody,
    state: &'static str,
    /// Time since its last response. `null` if it has not answered in this term, so that its
    /// positions are unknown.
    silent_ms: Option<u64>,
}

#[derive(Debug, Serialize)]
struct PositionsBody {
    sent: PositionBody,
    received: PositionBody,
    durable: PositionBody,
    applied: PositionBody,
}

#[derive(Debug, Serialize)]
struct PositionBody {
    index: u64,
    lag_entries: u64,
    lag_bytes: u64,
    lag_seconds: f64,
}

impl From<Position> for PositionBody {
    fn from(position: Position) -> Self {
        Self {
            index: position.index.0,
            lag_entries: position.lag.entries,
            lag_bytes: position.lag.bytes,
            lag_seconds: position.lag.age.as_secs_f64(),
        }
    }
}

impl From<NodeLag> for NodeBody {
    fn from(NodeLag { lag_seconds, replica }: NodeLag) -> Self {
        Self {
            lag_entries: replica.applied.lag.entries,
            lag_bytes: replica.applied.lag.bytes,
            lag_seconds,
            position: PositionsBody {
                sent: replica.sent.into(),
                received: replica.received.into(),
                durable: replica.durable.into(),
                applied: replica.applied.into(),
            },
            state: match replica.state {
                PeerState::Probing => "probing",
                PeerState::Streaming => "streaming",
                PeerState::Snapshot { .. } => "snapshot",
            },
            silent_ms: replica.silent_for.map(millis),
        }
    }
}

/// `GET /v1/replication`
pub(crate) async fn status(
    State(app): State<App>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    refuse_forwarding(&app, &headers)?;
    let wait = deadline(&app, &headers)?;
    let status = app
        .node
        .replication()
        .status(wait)
        .await
        .map_err(|error| Problem::of_error(&app, &error))?;
    let nodes = status.nodes.into_iter().map(|(id, lag)| (id.to_string(), lag.into()));
    let body = ReplicationBody {
        mode: status.mode.to_string(),
        consistency: status.consistency.to_string(),
        master_node: status.master_node.to_string(),
        nodes: nodes.collect(),
        rejected_tails: rolled_back_batches(&app).await?,
    };
    Ok(ok(&app, body))
}
