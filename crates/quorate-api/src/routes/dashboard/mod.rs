//! The dashboard: its `page`, and the data of its views.
//!
//! The lists of `jobs`, `locks`, `keys` and `events` come from this node's own state. They therefore cost no round trip,
//! and remain when the quorum is lost.

mod events;
mod jobs;
mod keys;
mod listing;
mod locks;
mod page;

use std::collections::BTreeMap;
use std::time::Duration;

use axum::Extension;
use axum::body::to_bytes;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, Uri};
use axum::response::Response;
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use quorate::internal::{StateCopy, copy_of_state, has_current_state};
use quorate::parts::ReadLevel;
use quorate_core::{BoxFuture, millis};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::time::timeout;

use self::listing::Selection;
pub(super) use self::page::page;
use super::cluster::{failover, info, members};
use super::monitoring::{health, history};
use super::replication::lag;
use super::state::multi_master;
use crate::app::App;
use crate::http::caller::Caller;
use crate::http::meta::{if_room, ok};
use crate::http::params;
use crate::http::problem::Problem;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Params {
    view: View,
}

#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum View {
    #[default]
    Overview,
    Jobs,
    Locks,
    Keys,
    Events,
}

#[derive(Debug, Serialize)]
struct ViewBody {
    /// A part of a feature that is off is left out.
    #[serde(flatten)]
    parts: BTreeMap<&'static str, Box<RawValue>>,
    /// Why each of the other parts is missing.
    errors: BTreeMap<&'static str, String>,
    /// Whether this node's state keeps up with a leader.
    is_current: bool,
    actions: Actions,
}

/// What the page needs in order to send an action.
#[derive(Debug, Serialize)]
#[serde(rename_all = "snake_case")]
enum Actions {
    /// Nothing but the token that it has.
    Allowed,
    NeedToken,
    /// The node has no `api.token`, and so refuses changes from web pages.
    Refused,
}

type Part<'a> = (&'static str, BoxFuture<'a, Result<Response, Problem>>);

/// `GET /v1/dashboard`: all parts of a view in one response, so that they come from one node even behind a load balancer.
pub(super) async fn view(
    State(app): State<App>,
    Extension(caller): Extension<Caller>,
    uri: Uri,
) -> Result<Response, Problem> {
    let Params { view } = params::query(&app, &uri)?;
    let mut body = ViewBody {
        parts: BTreeMap::new(),
        errors: BTreeMap::new(),
        is_current: has_current_state(&app.node) && app.node.status().leader.is_some(),
        actions: match app.node.config().api.token {
            None => Actions::Refused,
            Some(_) if caller.is_operator() => Actions::Allowed,
            Some(_) => Actions::NeedToken,
        },
    };
    let parts = parts_of(&app, view, &uri)?;
    for (name, loaded) in join_all(parts.into_iter().map(load)).await {
        match loaded {
            Ok(part) => body.parts.extend(part.map(|part| (name, part))),
            Err(why) => body.errors.extend([(name, why)]),
        }
    }
    if_room(&app, ok(&app, body))
}

fn parts_of<'a>(app: &'a App, view: View, uri: &Uri) -> Result<Vec<Part<'a>>, Problem> {
    let state = || State(app.clone());
    let deadline = HeaderValue::from(millis(LEADER_WITHIN));
    let headers = HeaderMap::from_iter([(params::DEADLINE_MS.clone(), deadline)]);
    let mut parts: Vec<Part<'a>> = vec![
        ("cluster", info::info(state(), headers.clone()).boxed()),
        ("members", members::members(state()).map(Ok).boxed()),
    ];
    let selection = || params::query::<Selection>(app, uri);
    match view {
        View::Overview => parts.extend([
            ("replication", lag::status(state(), headers).boxed()),
            ("failover", failover::last_status(app).boxed()),
            ("health", health::overall(state()).map(Ok).boxed()),
            ("merged", multi_master::status(state()).boxed()),
            ("history", history::history(state()).map(Ok).boxed()),
            ("jobs", jobs::list(app, Selection::brief()).boxed()),
            ("locks", locks::list(app, Selection::brief()).boxed()),
            ("events", async { Ok(events::list(app, &Selection::brief())) }.boxed()),
        ]),
        View::Jobs => parts.push(("jobs", jobs::list(app, selection()?).boxed())),
        View::Locks => parts.push(("locks", locks::list(app, selection()?).boxed())),
        View::Keys => parts.push(("keys", keys::list(app, params::query(app, uri)?).boxed())),
        View::Events => {
            let events = events::list(app, &selection()?);
            parts.push(("events", async { Ok(events) }.boxed()));
        }
    }
    Ok(parts)
}

/// The JSON of a part, `None` if its feature is off, or why it is missing.
async fn load((name, part): Part<'_>) -> (&'static str, Result<Option<Box<RawValue>>, String>) {
    let json = match timeout(PART_WITHIN, part).await {
        Ok(Ok(response)) => {
            let body = to_bytes(response.into_body(), usize::MAX).await;
            Ok(Some(serde_json::from_slice(&body.expect("it is in memory")).expect("it is JSON")))
        }
        Ok(Err(problem)) if problem.is_disabled() => Ok(None),
        Ok(Err(problem)) => Err(problem.detail().to_owned()),
        Err(_) => Err("the node took too long".to_owned()),
    };
    (name, json)
}

async fn own_state(app: &App) -> Result<StateCopy, Problem> {
    let copy = copy_of_state(&app.node, ReadLevel::Local, LEADER_WITHIN).await;
    copy.map_err(|error| Problem::of_error(app, &error))
}

/// Several round trips between regions fit into this, and a page without a leader is still quick.
const LEADER_WITHIN: Duration = Duration::from_millis(1_000);

/// The page waits longer than this.
const PART_WITHIN: Duration = Duration::from_secs(4);
