//! The header `Quorate-Forward: never`, with which a client forbids forwarding its request to the leader.

use axum::http::{HeaderMap, HeaderName};

use super::problem::Problem;
use crate::app::App;

static FORWARD: HeaderName = HeaderName::from_static("quorate-forward");

/// Fails with 421 if the client forbids forwarding and this node is not the leader.
pub(crate) fn refuse_forwarding(app: &App, headers: &HeaderMap) -> Result<(), Problem> {
    let status = app.node.status();
    if forbids_forwarding(headers) && status.leader.as_ref() != Some(&status.node) {
        return Err(Problem::not_here(app));
    }
    Ok(())
}

fn forbids_forwarding(headers: &HeaderMap) -> bool {
    headers
        .get(&FORWARD)
        .is_some_and(|value| value.as_bytes().trim_ascii().eq_ignore_ascii_case(b"never"))
}
