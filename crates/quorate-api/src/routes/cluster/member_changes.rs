//! Membership changes: `POST` and `DELETE` below `/v1/members`.

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::response::Response;
use bytes::Bytes;
use quorate::NodeId;
use quorate::parts::DiskId;
use quorate::status::{Change, Configuration, Member, MemberKind};
use serde::{Deserialize, Serialize};

use super::member_fields::{kind, split_address, strip_brackets};
use crate::app::App;
use crate::http::body;
use crate::http::forwarding::refuse_forwarding;
use crate::http::meta::ok;
use crate::http::params::{deadline, path};
use crate::http::problem::Problem;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct AddBody {
    node_id: String,
    /// Optional for a running node, whose address and port are known from gossip.
    address: Option<String>,
    port: Option<u16>,
    kind: Option<String>,
    priority: Option<u8>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ReplaceBody {
    with: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct PriorityBody {
    priority: u8,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct KindBody {
    kind: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct EmptyBody {}

/// The members after the change, as in the log. `GET /v1/members` also returns their health.
#[derive(Debug, Serialize)]
struct ChangedBody {
    members: Vec<ChangedMember>,
}

#[derive(Debug, Serialize)]
struct ChangedMember {
    node_id: String,
    address: String,
    port: u16,
    kind: &'static str,
    priority: u8,
}

/// `POST /v1/members`
pub(crate) async fn add(
    State(app): State<App>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let AddBody { node_id, address, port, kind, priority } = body::json(&app, &body)?;
    let id = id(&app, &node_id)?;
    let status = app.node.status();
    let peer = status.neighbours.get(&id);
    let kind = match kind.as_deref() {
        None => peer
            .map(|peer| peer.tags.kind)
            .filter(|kind| matches!(kind, MemberKind::Observer | MemberKind::Witness))
            .unwrap_or(MemberKind::Learner),
        Some("learner") => MemberKind::Learner,
        Some("observer") => MemberKind::Observer,
        Some("voter") => MemberKind::Voter,
        Some("replica") => MemberKind::Replica,
        Some("witness") => MemberKind::Witness,
        Some(other) => {
            let detail = format!("`{other}` is not a kind: use learner, observer or witness");
            return Err(Problem::bad_request(&app, detail));
        }
    };
    let known = peer.map(|peer| peer.address.clone());
    let address = match (address, port, known) {
        (Some(address), Some(port), _) => {
            let host = strip_brackets(&address);
            if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
        }
        (None, None, Some(known)) => known,
        _ => {
            let detail = format!("{id} is not running: start it, or give its `address` and `port`");
            return Err(Problem::bad_request(&app, detail));
        }
    };
    let own_priority = peer.map_or(Member::PRIORITY_DEFAULT, |peer| peer.tags.priority);
    let priority = priority.unwrap_or(own_priority);
    let member = Member { kind, priority, address, disk: DiskId::NONE };
    change(&app, &headers, Change::Add { id, member }).await
}

/// `DELETE /v1/members/{id}`
pub(crate) async fn remove(
    State(app): State<App>,
    node: Result<Path<String>, PathRejection>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let id = id(&app, &path(&app, node)?)?;
    change(&app, &headers, Change::Remove { id, may_return: false }).await
}

/// `POST /v1/members/{id}/promote`
pub(crate) async fn promote(
    State(app): State<App>,
    node: Result<Path<String>, PathRejection>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let EmptyBody {} = body::json(&app, &body)?;
    let id = id(&app, &path(&app, node)?)?;
    change(&app, &headers, Change::Promote { ids: [id].into() }).await
}

/// `POST /v1/members/{id}/replace`
pub(crate) async fn replace(
    State(app): State<App>,
    node: Result<Path<String>, PathRejection>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let ReplaceBody { with } = body::json(&app, &body)?;
    let old = id(&app, &path(&app, node)?)?;
    let new = id(&app, &with)?;
    change(&app, &headers, Change::Replace { old, new, may_return: false }).await
}

/// `POST /v1/members/{id}/priority`
pub(crate) async fn set_priority(
    State(app): State<App>,
    node: Result<Path<String>, PathRejection>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let PriorityBody { priority } = body::json(&app, &body)?;
    let id = id(&app, &path(&app, node)?)?;
    change(&app, &headers, Change::Prioritise { id, priority }).await
}

/// `POST /v1/members/{id}/kind`
pub(crate) async fn set_kind(
    State(app): State<App>,
    node: Result<Path<String>, PathRejection>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let KindBody { kind } = body::json(&app, &body)?;
    let kind = match kind.as_str() {
        "voter" => MemberKind::Voter,
        "learner" => MemberKind::Learner,
        "replica" => MemberKind::Replica,
        other => {
            let detail = format!("a member cannot become `{other}`: use voter, learner or replica");
            return Err(Problem::bad_request(&app, detail));
        }
    };
    let id = id(&app, &path(&app, node)?)?;
    change(&app, &headers, Change::Recast { kinds: [(id, kind)].into() }).await
}

fn id(app: &App, name: &str) -> Result<NodeId, Problem> {
    NodeId::new(name).map_err(|error| Problem::bad_request(app, error.to_string()))
}

async fn change(app: &App, headers: &HeaderMap, change: Change) -> Result<Response, Problem> {
    refuse_forwarding(app, headers)?;
    let wait = deadline(app, headers)?;
    match app.node.cluster().change(change, wait).await {
        Ok(configuration) => Ok(ok(app, changed(&configuration))),
        Err(error) if error.unknown_outcome().is_some() => {
            let hint = "read /v1/members before you retry: the change may be complete";
            Err(Problem::of_error(app, &error).with_hint(Some(hint.to_owned())))
        }
        Err(error) => Err(Problem::of_error(app, &error)),
    }
}

fn changed(configuration: &Configuration) -> ChangedBody {
    let members = configuration.members.iter().map(|(id, member)| {
        let (address, port) = split_address(&member.address);
        ChangedMember {
            node_id: id.to_string(),
            address,
            port,
            kind: kind(member.kind),
            priority: member.priority,
        }
    });
    ChangedBody { members: members.collect() }
}
