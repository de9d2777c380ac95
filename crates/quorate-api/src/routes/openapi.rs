//! `/openapi.json`: the description of this API, for client generators and API browsers.

use axum::http::header;
use axum::response::{IntoResponse as _, Response};

/// Not generated from the code. The tests in `tests/tests/it/openapi` compare it with running nodes.
///
/// A node is slightly stricter than these schemas. For example, it refuses `1.0` as an integer.
const DOCUMENT: &str = include_str!("openapi.json");

/// `GET /openapi.json`
pub(crate) async fn document() -> Response {
    ([(header::CONTENT_TYPE, "application/json")], DOCUMENT).into_response()
}
