//! [`RouteTable`]: routes, each with the tokens that open it, and with what it leaves in the log.

use axum::Router;
use axum::handler::Handler;
use axum::http::Uri;
use axum::routing::{MethodRouter, get};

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

/// The `tracing` target of the lines that say who has done what.
pub(crate) const AUDIT_LOG: &str = "quorate::audit";

/// Which calls of a route are logged. The text names the action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Audit {
    /// Each call that isn't a read.
    Action(&'static str),
    /// Each call, because it takes all data away.
    Export(&'static str),
    /// The changes that carry `api.token`, at a bounded rate. Those of applications are ordinary data.
    Write(&'static str),
    /// The changes of any caller, at a bounded rate, because one of them can delete much.
    BulkWrite(&'static str),
    /// None, because the route only reads, or keeps up a lock or a session of its caller.
    Unlogged,
}

/// How the table has classified a route.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RouteClass {
    pub(crate) access: Access,
    pub(crate) audit: Audit,
}

/// Collects routes. It takes none without its [`Access`], and none that can change anything without its [`Audit`].
pub(crate) struct RouteTable<S> {
    pub(crate) router: Router<S>,
    pub(crate) classes: RouteClasses,
}

impl<S: Clone + Send + Sync + 'static> RouteTable<S> {
    pub(crate) fn new() -> Self {
        Self { router: Router::new(), classes: RouteClasses(matchit::Router::new()) }
    }

    /// A route that takes only GET.
    pub(crate) fn read<T: 'static>(
        self,
        path: &str,
        access: Access,
        handler: impl Handler<T, S>,
    ) -> Self {
        self.route(path, access, Audit::Unlogged, get(handler))
    }

    /// A probe. Some load balancers send OPTIONS, and expect the same status as for GET.
    pub(crate) fn probe<T: 'static>(self, path: &str, handler: impl Handler<T, S>) -> Self {
        self.route(path, Access::Public, Audit::Unlogged, get(handler.clone()).options(handler))
    }

    /// A route with which an operator changes something.
    pub(crate) fn action(self, path: &str, name: &'static str, methods: MethodRouter<S>) -> Self {
        self.route(path, Access::Operator, Audit::Action(name), methods)
    }

    /// A route with which applications change their data.
    pub(crate) fn write(self, path: &str, name: &'static str, methods: MethodRouter<S>) -> Self {
        self.route(path, Access::Data, Audit::Write(name), methods)
    }

    pub(crate) fn route(
        mut self,
        path: &str,
        access: Access,
        audit: Audit,
        methods: MethodRouter<S>,
    ) -> Self {
        self.router = self.router.route(path, methods);
        let class = RouteClass { access, audit };
        self.classes.0.insert(path, class).expect("axum has accepted this path");
        self
    }
}

/// Classifies a request before its body is read. It uses the same matcher as axum, so both find the same route.
pub(crate) struct RouteClasses(matchit::Router<RouteClass>);

impl RouteClasses {
    pub(crate) fn of(&self, uri: &Uri) -> RouteClass {
        const UNKNOWN: RouteClass = RouteClass { access: Access::Operator, audit: Audit::Unlogged };
        let find = |uri: &Uri| self.0.at(uri.path()).ok().map(|route| *route.value);
        find(uri).or_else(|| find(&with_encoded_key(uri)?)).unwrap_or(UNKNOWN)
    }
}
