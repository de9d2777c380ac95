//! [`serve_jobs`]: the job routes and metrics for a service without a node.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse as _, Response};
use hyper::Request;
use hyper::body::Incoming;
use quorate::Config;
use quorate::internal::request_bytes_max;
use quorate::jobs::Jobs;
use quorate::parts::LockService;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::accept_loop::Answer;
use super::connection_limit::connections_max;
use super::error::ApiStartError;
use super::gate::Gate;
use super::{DRAIN_MAX, bind, header_checks, run, unmet_demands};
use crate::http::body;
use crate::http::meta::Meta;
use crate::http::problem::Problem;
use crate::http::responder::Responder;
use crate::memory_budget::MemoryBudget;
use crate::metrics::format::Format;
use crate::metrics::job_page::JobPage;
use crate::routes::access::{Access, RouteTable};
use crate::routes::state::jobs::JobHost;
use crate::routes::{job_routes, wrong_method};

/// Serves `/v1/jobs` and `/metrics` for the jobs in `store`, so that `quoratectl jobs` and the alert rules work for a
/// service on PostgreSQL, etcd, Kubernetes or any other lock service.
///
/// The `api` options of `config` apply as on a node: by default it listens on `127.0.0.1:8080`, and any other interface
/// needs a token and TLS. This is cancel safe.
///
/// ```no_run
/// # async fn run(state: quorate::State) -> Result<(), quorate::BoxError> {
/// let config = quorate::Config::builder().environment(std::env::vars()).build()?;
/// quorate_api::serve_jobs(state.clone(), &config).await?;
/// # Ok(())
/// # }
/// ```
///
/// # Errors
///
/// Returns a [`ApiStartError`] if the options are invalid, or if the port or the certificate cannot be used.
///
/// # Panics
///
/// Panics if called outside a tokio runtime with time and I/O enabled.
pub async fn serve_jobs(
    store: impl LockService + 'static,
    config: &Config,
) -> Result<JobServer, ApiStartError> {
    config.check().map_err(quorate::errors::StartError::from)?;
    let (listener, address, tls) = bind(config).await?;
    let api = JobApi::new(Arc::new(store), config);
    let limit = connections_max(config);
    let (closing, closed) = watch::channel(false);
    let stays_open = closing.clone();
    let serving = tokio::spawn(async move {
        let (bound, _) = oneshot::channel();
        run(listener, bound, api, tls, limit, closed).await;
        drop(stays_open);
    });
    tracing::info!(%address, "serving the job routes and metrics");
    Ok(JobServer { address, closing, serving })
}

/// The server of [`serve_jobs`]. Dropping this handle doesn't stop it.
#[derive(Debug)]
pub struct JobServer {
    address: SocketAddr,
    closing: watch::Sender<bool>,
    serving: JoinHandle<()>,
}

impl JobServer {
    /// The address that the server listens on.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Closes the port, and waits up to 15 s for open requests. Once polled, it stops the server even if it is dropped.
    pub async fn shutdown(self) {
        self.closing.send_replace(true);
        let _ = timeout(DRAIN_MAX, self.serving).await;
    }
}

#[derive(Clone)]
struct JobApi {
    app: Arc<JobApp>,
    gate: Arc<Gate>,
}

struct JobApp {
    jobs: Jobs<Arc<dyn LockService>>,
    config: Config,
    metrics: JobPage,
    memory: MemoryBudget,
}

impl JobApi {
    fn new(store: Arc<dyn LockService>, config: &Config) -> Self {
        let metrics = JobPage::start(Arc::clone(&store));
        let memory = MemoryBudget::new(request_bytes_max(config));
        let app =
            Arc::new(JobApp { jobs: Jobs::new(store), config: config.clone(), metrics, memory });
        let RouteTable { router, classes } = job_routes().read("/metrics", Access::Metrics, scrape);
        let routes = router
            .fallback(unknown_path)
            .method_not_allowed_fallback(wrong_method::<Arc<JobApp>>)
            .with_state(Arc::clone(&app));
        Self { app, gate: Arc::new(Gate::new(routes, classes)) }
    }

    async fn check_and_route(&self, request: Request<Incoming>) -> Result<Response, Response> {
        let app = &self.app;
        let (request, pass) = self.gate.admit(app, request).await?;
        let (request, _reserved) = body::read(app, request).await?;
        if let Some(refused) = header_checks::refuse(app, &request) {
            return Err(refused);
        }
        unmet_demands::refuse(app, &request).map_err(Problem::into_response)?;
        Ok(self.gate.call(request, pass).await)
    }
}

impl Answer for JobApi {
    async fn answer(self, request: Request<Incoming>) -> Response {
        let (Ok(mut response) | Err(mut response)) = self.check_and_route(request).await;
        response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        response
    }
}

impl Responder for Arc<JobApp> {
    fn config(&self) -> &Config {
        &self.config
    }

    fn meta(&self) -> Meta {
        Meta::default()
    }

    fn memory(&self) -> &MemoryBudget {
        &self.memory
    }
}

impl JobHost for Arc<JobApp> {
    fn jobs(&self, _: &HeaderMap) -> Result<Jobs<Arc<dyn LockService>>, Problem> {
        Ok(self.jobs.clone())
    }
}

async fn scrape(State(app): State<Arc<JobApp>>, headers: HeaderMap) -> Response {
    app.metrics.response(Format::accepted(&headers)).await
}

async fn unknown_path(State(app): State<Arc<JobApp>>) -> Problem {
    let detail =
        "this service has no node, so it serves only /v1/jobs (`quoratectl jobs`) and /metrics";
    Problem::bad_request(&app, detail).with_status(404)
}
