//! The `meta` object of every JSON response: the responding node, its leader, term, revision and applied index.

use axum::Json;
use axum::body::HttpBody as _;
use axum::response::{IntoResponse, Response};
use quorate::NodeId;
use quorate::status::LogId;
use serde::{Serialize, Serializer};

use super::problem::Problem;
use super::responder::Responder;
use crate::app::App;

/// The state of the responding node. Unknown values are `null`.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Meta {
    /// Empty until the node has started, and without a node.
    #[serde(serialize_with = "name_or_empty")]
    node: Option<NodeId>,
    leader: Option<NodeId>,
    leader_api: Option<String>,
    term: Option<u64>,
    epoch: Option<u64>,
    revision: u64,
    applied_index: u64,
}

fn name_or_empty<S: Serializer>(node: &Option<NodeId>, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(node.as_ref().map_or("", NodeId::as_str))
}

impl Meta {
    pub(crate) fn of(app: &App) -> Self {
        let status = app.node.status();
        let leader = status.leader.as_ref();
        let leader_api = leader.and_then(|leader| api_address(app, leader));
        let term = (status.term.0 > 0).then_some(status.term.0);
        Self {
            node: Some(status.node.clone()),
            leader: leader.cloned(),
            leader_api,
            term,
            epoch: term,
            revision: status.revision.0,
            applied_index: status.applied.index.0,
        }
    }

    /// Sets the revision to that of the response. The node may have a newer one by now: a client that
    /// watched from there would miss the changes in between.
    pub(crate) const fn at(mut self, revision: u64) -> Self {
        self.revision = revision;
        self
    }

    pub(crate) fn leader_api(&self) -> Option<&str> {
        self.leader_api.as_deref()
    }
}

/// A response with its `meta`.
#[derive(Debug, Serialize)]
pub(crate) struct WithMeta<T> {
    #[serde(flatten)]
    body: T,
    meta: Meta,
}

/// Responds with `body` as JSON, and adds `meta`.
pub(crate) fn ok<T: Serialize>(app: &dyn Responder, body: T) -> Response {
    Json(WithMeta { body, meta: app.meta() }).into_response()
}

/// Like [`ok`], for a body that reflects all changes up to `revision`.
pub(crate) fn ok_at<T: Serialize>(app: &App, revision: u64, body: T) -> Response {
    Json(WithMeta { body, meta: Meta::of(app).at(revision) }).into_response()
}

/// Reserves memory for a `response` of unforeseen size, or refuses it. Its request must have changed nothing.
pub(crate) fn if_room(app: &dyn Responder, response: Response) -> Result<Response, Problem> {
    let bytes = response.body().size_hint().lower().try_into().unwrap_or(usize::MAX);
    let reserved = app.memory().try_for_response(bytes).ok_or_else(|| Problem::no_memory(app))?;
    Ok(reserved.until_sent(response))
}

/// The address of the API of `id`, if that node has announced it.
pub(crate) fn api_address(app: &App, id: &NodeId) -> Option<String> {
    let status = app.node.status();
    if let Some(peer) = status.neighbours.get(id)
        && !peer.tags.api_address.is_empty()
    {
        return Some(peer.tags.api_address.clone());
    }
    (id == app.node.id() && !app.address.is_empty()).then(|| app.address.clone())
}

/// Term and index of a log entry.
#[derive(Debug, Serialize)]
pub(crate) struct LogIdBody {
    term: u64,
    index: u64,
}

impl From<LogId> for LogIdBody {
    fn from(id: LogId) -> Self {
        Self { term: id.term.0, index: id.index.0 }
    }
}
