//! The dashboard's list of events.

use axum::Json;
use axum::response::{IntoResponse as _, Response};
use serde::Serialize;
use serde_json::Value;

use super::listing::{Position, Selection};
use crate::app::App;

#[derive(Debug, Serialize)]
struct EventsBody<'a> {
    events: &'a [&'a Value],
    #[serde(flatten)]
    position: Position,
}

/// The newest event comes first, even before problems, because each explains the next.
pub(super) fn list(app: &App, selection: &Selection) -> Response {
    let is_selected = |event: &&Value| {
        let Some(text) = event["text"].as_str() else { return false };
        selection.wants((event["is_problem"] == true).then_some("problem"))
            && selection.finds([text])
    };
    app.events.stored(|events| {
        let rows: Vec<&Value> = events.iter().rev().filter(is_selected).collect();
        let (events, position) = selection.page_of(&rows);
        Json(EventsBody { events, position }).into_response()
    })
}
