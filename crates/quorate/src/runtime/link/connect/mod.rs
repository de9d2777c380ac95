//! [`connect`]: chooses the backend of the shared state by a URL.

#[cfg(feature = "client")]
mod cluster_url;

use std::time::Duration;

use quorate_dist_state::{Error, ErrorKind, MemoryStore, State};

/// Connects to the shared state in a remote cluster, a PostgreSQL database or memory. The result has the same type as
/// [`Node::state`](crate::Node::state), so a service can choose its backend at run time:
///
/// ```no_run
/// # async fn run(config: quorate::Config) -> Result<(), quorate::BoxError> {
/// let state = match std::env::var("STATE_URL") {
///     Ok(url) => quorate::connect(&url).await?,
///     Err(_) => quorate::Node::builder(config).start().await?.state(),
/// };
/// # Ok(())
/// # }
/// ```
///
/// | URL | Cargo feature |
/// |---|---|
/// | `quorate://TOKEN@host:7946,host:7946/CLUSTER?tls_ca=FILE` | `client` |
/// | `postgresql://user:password@host/database`, as libpq reads it | `postgres` |
/// | `memory://`: a new, empty [`MemoryStore`](crate::parts::MemoryStore) for a test | none |
///
/// A cluster's URL needs only the addresses of its nodes' cluster ports. `TOKEN`, `CLUSTER` and `FILE` correspond to
/// their options `cluster.client_token`, `cluster.name` and `cluster.tls_ca`. Write `%25` for `%`, `%3F` for `?` and
/// `%26` for `&` in them.
///
/// Connecting is cancel safe.
///
/// # Errors
///
/// [`Rejected`](ErrorKind::Rejected) if the URL is invalid, its feature is off, or the server refuses it.
/// [`Unavailable`](ErrorKind::Unavailable) if it gets no working connection in time. No error quotes the URL, which may
/// contain a secret.
pub async fn connect(url: &str) -> Result<State, Error> {
    connect_within(url, None).await
}

/// As [`connect`], but tries to reach a cluster for `wait`, if that is given. A database's URL has its own timeout.
pub async fn connect_within(url: &str, wait: Option<Duration>) -> Result<State, Error> {
    let url = url.trim();
    match url.split_once("://") {
        Some(("quorate", rest)) => connect_to_cluster(rest, wait).await,
        Some(("postgres" | "postgresql", _)) => connect_to_postgres(url).await,
        Some(("memory", "")) => Ok(MemoryStore::new().connect()),
        Some(("memory", _)) => {
            Err(rejected("`memory://` takes no name or options: clone the state to share it"))
        }
        _ => Err(rejected(
            "the URL must begin with `quorate://` or `postgresql://`, or be `memory://`",
        )),
    }
}

#[cfg(feature = "client")]
async fn connect_to_cluster(after_scheme: &str, wait: Option<Duration>) -> Result<State, Error> {
    let url = cluster_url::ClusterUrl::parse(after_scheme).map_err(rejected)?;
    Ok(url.connect(wait).await?.state())
}

#[cfg(not(feature = "client"))]
async fn connect_to_cluster(_: &str, _: Option<Duration>) -> Result<State, Error> {
    Err(rejected("a `quorate://` URL needs the Cargo feature `client` of quorate"))
}

#[cfg(feature = "postgres")]
async fn connect_to_postgres(url: &str) -> Result<State, Error> {
    // Like a read, a failed connection has no effect on the state, so its outcome is never unknown.
    let state = quorate_postgres::connect(url).await;
    state.map_err(|error| quorate_dist_state::internal::without_effect(error.into()))
}

#[cfg(not(feature = "postgres"))]
async fn connect_to_postgres(_: &str) -> Result<State, Error> {
    Err(rejected("a `postgresql://` URL needs the Cargo feature `postgres` of quorate"))
}

/// The text is static, so it cannot contain a part of the URL.
fn rejected(why: &'static str) -> Error {
    Error::new(ErrorKind::Rejected, why)
}
