//! `/v1/cluster`: the leader, the quorum and the health summary of the cluster.

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use quorate::internal::{cluster_advice, verdict_within};
use quorate::status::{Level, Verdict};
use serde::Serialize;

use super::member_fields::split_address;
use super::release::ReleaseBody;
use crate::app::App;
use crate::http::meta::{api_address, ok};
use crate::http::params::deadline;
use crate::http::problem::Problem;

#[derive(Debug, Serialize)]
struct ClusterBody {
    cluster_id: Option<String>,
    cluster_name: String,
    total_nodes: usize,
    leader_node: Option<LeaderBody>,
    is_healthy: bool,
    quorum: QuorumBody,
    /// Conditions under which the loss of another node is dangerous: `single_copy`, `changing`.
    guards: Vec<&'static str>,
    advice: Vec<String>,
    summary: Verdict,
    /// The release of the node that responds.
    release: ReleaseBody,
}

#[derive(Debug, Serialize)]
struct LeaderBody {
    node_id: String,
    address: String,
    port: u16,
    api_address: Option<String>,
}

#[derive(Debug, Serialize)]
struct QuorumBody {
    voters: usize,
    reachable: usize,
    needed: usize,
}

/// `GET /v1/cluster`
pub(crate) async fn info(State(app): State<App>, headers: HeaderMap) -> Result<Response, Problem> {
    let wait = deadline(&app, &headers)?;
    let cluster = app.node.cluster();
    let info = cluster.info();
    let leader_node = info.leader_node.map(|leader| {
        let (address, port) = split_address(&leader.address);
        let api_address = api_address(&app, &leader.node_id);
        LeaderBody { node_id: leader.node_id.to_string(), address, port, api_address }
    });
    let status = app.node.status();
    let summary = verdict_within(&cluster, wait).await;
    let mut guards = Vec::new();
    if info.is_single_copy {
        guards.push("single_copy");
    }
    if status.configuration.is_joint() {
        guards.push("changing");
    }
    let body = ClusterBody {
        cluster_id: info.cluster_id.map(|id| id.to_string()),
        cluster_name: info.cluster_name,
        total_nodes: info.total_nodes,
        leader_node,
        is_healthy: summary.level == Level::Good,
        quorum: QuorumBody { voters: info.voters, reachable: info.reachable, needed: info.needed },
        guards,
        summary,
        advice: cluster_advice(&cluster),
        release: ReleaseBody::current(),
    };
    Ok(ok(&app, body))
}

#[derive(Debug, Serialize)]
struct IdBody {
    cluster_id: Option<String>,
}

/// `GET /v1/cluster/id`. The holder of a lock or a watch needs it, to notice when an address leads to another cluster.
pub(crate) async fn id(State(app): State<App>) -> Response {
    let cluster_id = app.node.cluster().info().cluster_id.map(|id| id.to_string());
    ok(&app, IdBody { cluster_id })
}
