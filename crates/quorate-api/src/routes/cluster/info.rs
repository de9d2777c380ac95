//! `/v1/cluster`, `/v1/status`, `/v1/config`: leader, quorum and advice; the state and the
//! configuration of this node.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use quorate::ConfigOption;
use quorate::status::{Level, Verdict};
use quorate_core::MemberKind;
use serde::Serialize;

use crate::app::App;
use crate::http::meta::{LogIdBody, api_address, ok};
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

/// Splits `host:port`, and removes the brackets of an IPv6 address.
pub(crate) fn split_address(address: &str) -> (String, u16) {
    match address.rsplit_once(':') {
        Some((host, port)) => (strip_brackets(host).to_owned(), port.parse().unwrap_or(0)),
        None => (address.to_owned(), 0),
    }
}

/// Removes the brackets of an IPv6 address.
pub(crate) fn strip_brackets(host: &str) -> &str {
    host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host)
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
    let summary = cluster.verdict_within(wait).await;
    let body = ClusterBody {
        cluster_id: info.cluster_id.map(|id| id.to_string()),
        cluster_name: info.cluster_name,
        total_nodes: info.total_nodes,
        leader_node,
        is_healthy: summary.level == Level::Good,
        quorum: QuorumBody { voters: info.voters, reachable: info.reachable, needed: info.needed },
        guards: [
            ("single_copy", info.is_single_copy),
            ("changing", status.configuration.is_joint()),
        ]
        .into_iter()
        .filter_map(|(guard, holds)| holds.then_some(guard))
        .collect(),
        summary,
        advice: cluster.advice(),
    };
    Ok(ok(&app, body))
}

pub(crate) const fn kind(kind: MemberKind) -> &'static str {
    match kind {
        MemberKind::Voter | MemberKind::Lagging => "voter",
        MemberKind::Learner => "learner",
        MemberKind::Observer => "observer",
        MemberKind::Witness => "witness",
        MemberKind::Replica => "replica",
    }
}

#[derive(Debug, Serialize)]
struct StatusBody {
    node_id: String,
    kind: Option<&'static str>,
    role: String,
    term: u64,
    voted_for: Option<String>,
    tip: LogIdBody,
    commit_index: u64,
    applied_index: u64,
    state_hash: String,
    boot_epoch: u64,
    incarnation: u64,
    storage: &'static str,
    connections: u64,
    rejected_frames: BTreeMap<&'static str, u64>,
    format: u32,
    /// The members that must be reachable with a current release before the next format begins.
    format_3_waits_for: Vec<String>,
}

/// `GET /v1/status`
pub(crate) async fn status(State(app): State<App>) -> Response {
    let status = app.node.status();
    let transport_stats = app.node.transport_stats();
    let boot_epoch = app.node.boot();
    let body = StatusBody {
        node_id: status.node.to_string(),
        kind: status.committed_configuration().kind(&status.node).map(kind),
        role: format!("{:?}", status.role).to_uppercase(),
        term: status.term.0,
        voted_for: status.voted_for.as_ref().map(ToString::to_string),
        tip: status.tip.into(),
        commit_index: status.commit.0,
        applied_index: status.applied.index.0,
        state_hash: format!("{:016x}", status.digest),
        boot_epoch,
        incarnation: boot_epoch,
        storage: if status.is_repairing { "repairing" } else { "ok" },
        connections: transport_stats.inbound + transport_stats.outbound,
        rejected_frames: transport_stats.rejected_frames,
        format: status.format,
        format_3_waits_for: status.format_3_waits_for.iter().map(ToString::to_string).collect(),
    };
    ok(&app, body)
}

#[derive(Debug, Serialize)]
struct ConfigBody {
    options: BTreeMap<&'static str, OptionBody>,
    limits: LimitsBody,
}

#[derive(Debug, Serialize)]
struct OptionBody {
    value: String,
    origin: String,
    about: &'static str,
}

#[derive(Debug, Serialize)]
struct LimitsBody {
    key_bytes: u64,
    value_bytes: u64,
    request_bytes: usize,
}

/// `GET /v1/config`
pub(crate) async fn config(State(app): State<App>) -> Response {
    let options =
        app.node.config().options().map(|ConfigOption { name, about, value, origin, .. }| {
            let origin = origin.map_or_else(|| "default".to_owned(), |origin| origin.to_string());
            (name, OptionBody { value, origin, about })
        });
    let limits = quorate_dist_state::Limits::default();
    let limits = LimitsBody {
        key_bytes: limits.key_bytes_max,
        value_bytes: limits.value_bytes_max,
        request_bytes: crate::app::BODY_MAX,
    };
    ok(&app, ConfigBody { options: options.collect(), limits })
}
