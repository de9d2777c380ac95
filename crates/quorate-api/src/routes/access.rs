//! [`RouteTable`]: routes, each with the tokens that open it.

use axum::Router;
use axum::http::Uri;
use axum::routing::MethodRouter;

use super::key_paths::with_encoded_key;

/// Who may call a route once `api.token` is set. That token opens all of them, and `api.read_token` all their reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// Anyone may read: the dashboard's page, which prompts for a token, and the probes, whose callers can't send one.
    Public,
    /// `cluster.client_token` opens it too, because it grants the same on the cluster port.
    Data,
    /// Like `Data`, but any method counts as a read.
    DataRead,
    /// `api.read_token` opens it with any method, because it only reports how a backup has ended.
    Backup,
    /// `api.metrics_token` opens it too.
    Metrics,
    /// Nobody else.
    Operator,
}

/// Collects routes, and takes none without its [`Access`].
pub(crate) struct RouteTable<S> {
    pub(crate) router: Router<S>,
    pub(crate) access: AccessByPath,
}

impl<S: Clone + Send + Sync + 'static> RouteTable<S> {
    pub(crate) fn new() -> Self {
        Self { router: Router::new(), access: AccessByPath(matchit::Router::new()) }
    }

    pub(crate) fn route(mut self, path: &str, access: Access, methods: MethodRouter<S>) -> Self {
        self.router = self.router.route(path, methods);
        self.access.0.insert(path, access).expect("axum has accepted this path");
        self
    }
}

/// Classifies a request before its body is read. It uses the same matcher as axum, so both find the same route.
pub(crate) struct AccessByPath(matchit::Router<Access>);

impl AccessByPath {
    pub(crate) fn of(&self, uri: &Uri) -> Access {
        let find = |uri: &Uri| self.0.at(uri.path()).ok().map(|route| *route.value);
        find(uri).or_else(|| find(&with_encoded_key(uri)?)).unwrap_or(Access::Operator)
    }
}
