//! The HTTP API of a quorate node, for every program that embeds one: dashboard, metrics, probes, and the routes
//! that `quoratectl` uses. `quorated` serves the same.
//!
//! ```toml
//! [dependencies]
//! quorate = { path = "../quorate/crates/quorate" }
//! quorate-api = { path = "../quorate/crates/quorate-api" }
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
//!     node.run_until_signal().await?;
//!     Ok(())
//! }
//! ```
//!
//! # In a web server that the program has already
//!
//! [`router`] returns the same routes for [axum], below any path:
//!
//! ```no_run
//! # fn run(node: quorate::Node, shop: axum::Router) -> Result<(), quorate_api::NoToken> {
//! let app = axum::Router::new().nest_service("/cluster", quorate_api::router(&node)?).merge(shop);
//! # Ok(())
//! # }
//! ```
//!
//! Set `api.advertise` to the address of this server with the path, such as `10.0.0.1:3000/cluster`, so that
//! other nodes link to it. `quoratectl --api 10.0.0.1:3000/cluster status` then works, too.
//!
//! # Not here
//!
//! The routes themselves are described in `docs/reference/http.md`, the options in `docs/reference/options.md`.

/// Compiles the examples of the documentation.
#[cfg(doctest)]
mod documentation {
    #[doc = include_str!("../../../README.md")]
    struct Readme;
    #[doc = include_str!("../../../docs/guides/embedding.md")]
    struct GettingStarted;
    #[doc = include_str!("../../../docs/reference/settings.md")]
    struct GuideNames;
}

mod access;
mod answer;
mod app;
mod backup;
mod body;
mod can_stop;
mod certificates;
mod checked;
mod cluster;
mod dashboard;
mod error;
mod events;
mod failover;
mod failover_metrics;
mod gossip_metrics;
mod health;
mod history;
mod job_metrics;
mod job_records;
mod jobs;
mod keyring;
mod kv;
mod labels;
mod leader;
mod lock_metrics;
mod locks;
mod member_changes;
mod members;
mod merged;
mod merged_metrics;
mod meta;
mod metric_set;
mod metrics;
mod params;
mod probes;
mod problem;
mod recorded;
mod replication;
mod request_head;
mod rolled_back;
mod routes;
mod serve;
mod server;
mod sessions;
mod starting;
mod txn;
mod watch;
mod write_timeout;
mod writes;

use axum::Router;
use axum::extract::Request;
use quorate::Node;

pub use self::error::{NoToken, StartError};
pub use self::server::{Server, start};

use self::app::App;
use self::checked::Api;

/// The routes of the API, for an [axum] server of the program.
///
/// `nest_service` serves them below a path, also with a slash at its end. The routes check tokens, web pages and
/// sizes themselves.
///
/// # Errors
///
/// [`NoToken`] if `api.token` is not set: other machines may reach the server. `api.insecure` permits it.
///
/// # Panics
///
/// Outside of a tokio runtime.
pub fn router<S>(node: &Node<S>) -> Result<Router, NoToken> {
    let config = &node.config().api;
    if config.token.is_none() && !config.insecure {
        return Err(NoToken);
    }
    let own = config.advertise.clone().unwrap_or_default();
    let api = Api::new(App::new(node.untyped(), own));
    let answer = move |request: Request| async move { api.answer(request).await };
    Ok(Router::new().fallback(answer))
}
