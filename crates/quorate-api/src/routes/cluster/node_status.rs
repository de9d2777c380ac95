//! `/v1/status`: the role, log position and connections of this node.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::response::Response;
use quorate::internal::boot;
use quorate::status::Role;
use serde::Serialize;

use super::member_fields::kind;
use super::release::ReleaseBody;
use crate::app::App;
use crate::http::meta::{LogIdBody, ok};

#[derive(Debug, Serialize)]
struct StatusBody {
    node_id: String,
    release: ReleaseBody,
    kind: Option<&'static str>,
    role: &'static str,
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
    let transport_stats = app.node.stats().transport;
    let boot_epoch = boot(&app.node);
    let body = StatusBody {
        node_id: status.node.to_string(),
        release: ReleaseBody::current(),
        kind: status.committed_configuration().kind(&status.node).map(kind),
        role: role_name(status.role),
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

const fn role_name(role: Role) -> &'static str {
    match role {
        Role::Follower => "FOLLOWER",
        Role::PreCandidate => "PRECANDIDATE",
        Role::Candidate => "CANDIDATE",
        Role::Leader => "LEADER",
    }
}
