//! The HTTP API of a quorate node: a dashboard, Prometheus metrics, liveness and readiness probes, and the routes that
//! `quoratectl` calls.
//!
//! The `quorate` crate contains no HTTP server. Add this crate next to it to give an embedded node the same API that
//! `quorated` serves. [`start`] starts the node together with a server for the API. A service without a node can
//! [serve the routes and metrics of its jobs](serve_jobs).
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate = { git = "REPOSITORY" }
//! quorate-api = { git = "REPOSITORY" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! ```no_run
//! use quorate::{Config, Node};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let config = Config::builder().data_dir("data").enable_state().build()?;
//!     let node = quorate_api::start(Node::builder(config)).await?;
//!     println!("the dashboard is at http://{}", node.config().api_bind());
//!     node.state().runner().run_until_signal().await?;
//!     Ok(())
//! }
//! ```
//!
//! # Using your own web server
//!
//! If your service already runs an [axum] server, [`router`] returns the same routes for you to mount under any path:
//!
//! ```no_run
//! # fn run(node: quorate::Node, shop: axum::Router) -> Result<(), quorate_api::NoToken> {
//! let app = axum::Router::new().nest_service("/cluster", quorate_api::router(&node)?).merge(shop);
//! # Ok(())
//! # }
//! ```
//!
//! To add only the metrics to your own `/metrics`, call [`metrics()`].
//!
//! Set `api.advertise` to the server's address including that path, such as `10.0.0.1:3000/cluster`, so that other
//! nodes can link to it. `quoratectl` takes the same address: `quoratectl --api 10.0.0.1:3000/cluster status`.
//!
//! [`http.md`](REPOSITORY/blob/HEAD/docs/reference/http.md) describes the routes, and
//! [`options.md`](REPOSITORY/blob/HEAD/docs/reference/options.md) the options. The API also serves
//! its own description at `/openapi.json`.

/// Compiles the examples in the manual.
#[cfg(doctest)]
mod documentation {
    #[doc = include_str!("../../../README.md")]
    struct Readme;
    #[doc = include_str!("../../../docs/guides/embedding.md")]
    struct Embedding;
    #[doc = include_str!("../../../docs/operations/deploy.md")]
    struct Deployment;
}

mod app;
mod http;
mod memory_budget;
mod metrics;
mod request_limits;
mod routes;
mod server;

use axum::Router;
use axum::extract::Request;
use quorate::Node;

pub use self::metrics::{Metrics, metrics};
pub use self::server::error::{ApiStartError, NoToken};
pub use self::server::job_server::{JobServer, serve_jobs};
pub use self::server::{Server, start};

use self::app::App;
use self::server::middleware::Api;

/// Returns the API routes, for mounting in your own [axum] server.
///
/// Use `nest_service` to serve them under a path, with or without a trailing slash. The routes do their own checks of
/// tokens, cross-origin requests and request sizes. Serve with `into_make_service_with_connect_info::<SocketAddr>()`, so
/// that the log can name each caller's address.
///
/// # Errors
///
/// Returns [`NoToken`] if `api.token` is not set, because other machines may be able to reach your server. Set
/// `api.insecure` to serve the routes without a token.
///
/// # Panics
///
/// Panics if called outside a tokio runtime.
pub fn router<S>(node: &Node<S>) -> Result<Router, NoToken> {
    let config = &node.config().api;
    if config.token.is_none() && !config.insecure {
        return Err(NoToken);
    }
    let address = config.advertise.clone().unwrap_or_default();
    // The program's own server decides how many connections it accepts.
    let api = Api::new(App::new(node.untyped(), address, tokio::sync::Semaphore::MAX_PERMITS));
    let answer = move |request: Request| async move { api.answer(request).await };
    Ok(Router::new().fallback(answer))
}
