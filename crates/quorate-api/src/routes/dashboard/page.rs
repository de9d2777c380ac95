//! `/`: the dashboard's page, joined from the files in `web`.
//!
//! It is one response, so it works below any path, and a load balancer can't mix the files of two releases.

use axum::http::header;
use axum::response::{IntoResponse as _, Response};

/// The scripts share one scope. Each builds on those before it.
macro_rules! page {
    ($($script:literal),*) => {
        concat!(
            include_str!("web/head.html"),
            "<style>\n", include_str!("web/style.css"), "</style>\n",
            include_str!("web/body.html"),
            $("<script>\n\"use strict\";\n", include_str!(concat!("web/", $script)), "</script>\n",)*
        )
    };
}

const PAGE: &str = page!(
    "elements.js",
    "redraw.js",
    "format.js",
    "token.js",
    "requests.js",
    "place.js",
    "lists.js",
    "actions.js",
    "banner.js",
    "charts.js",
    "members.js",
    "jobs.js",
    "locks.js",
    "keys.js",
    "events.js",
    "overview.js",
    "main.js"
);

/// The scripts may only talk to this node, and can't turn any text into HTML.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; \
                      connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; \
                      frame-ancestors 'none'; require-trusted-types-for 'script'";

/// `GET /`
pub(in crate::routes) async fn page() -> Response {
    let headers = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, PAGE).into_response()
}
