//! `meta`: the node that answered, its leader, term, revision and applied index, in every JSON
//! answer.

use axum::Json;
use axum::response::{IntoResponse, Response};
use quorate::{LogId, NodeId};
use serde::Serialize;

use crate::app::App;

/// The state of the answering node. Unknown values are `null`.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Meta {
    node: NodeId,
    leader: Option<NodeId>,
    leader_api: Option<String>,
    term: Option<u64>,
    epoch: Option<u64>,
    revision: u64,
    applied_index: u64,
}

impl Meta {
    pub(crate) fn of(app: &App) -> Self {
        let status = app.node.status();
        let leader = status.leader.as_ref();
        let leader_api = leader.and_then(|leader| api_address(app, leader));
        let term = (status.term.0 > 0).then_some(status.term.0);
        Self {
            node: status.node.clone(),
            leader: leader.cloned(),
            leader_api,
            term,
            epoch: term,
            revision: status.revision.0,
            applied_index: status.applied.index.0,
        }
    }

    /// Sets the revision to that of the answer. The node may have a newer one by now: a client that
    /// watched from there would miss the changes in between.
    pub(crate) const fn at(mut self, revision: u64) -> Self {
        self.revision = revision;
        self
    }

    pub(crate) fn leader_api(&self) -> Option<&str> {
        self.leader_api.as_deref()
    }
}

/// An answer with its `meta`.
#[derive(Debug, Serialize)]
pub(crate) struct WithMeta<T> {
    #[serde(flatten)]
    answer: T,
    meta: Meta,
}

/// `answer` as JSON, with `meta`.
pub(crate) fn ok<T: Serialize>(app: &App, answer: T) -> Response {
    Json(WithMeta { answer, meta: Meta::of(app) }).into_response()
}

/// `answer` as JSON, with the `revision` that it has all changes up to.
pub(crate) fn ok_at<T: Serialize>(app: &App, revision: u64, answer: T) -> Response {
    Json(WithMeta { answer, meta: Meta::of(app).at(revision) }).into_response()
}

/// The address of the API of `id`, if that node has announced it.
pub(crate) fn api_address(app: &App, id: &NodeId) -> Option<String> {
    let status = app.node.status();
    let said = status.neighbours.get(id).map(|peer| &peer.tags.api_address);
    let own = (id == app.node.id()).then_some(&app.address);
    said.into_iter().chain(own).find(|address| !address.is_empty()).cloned()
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
