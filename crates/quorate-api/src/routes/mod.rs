//! The route table, which maps each path and method to its handler.
//!
//! The handlers are grouped by subject: the shared `state`, the `cluster` and its members, `replication`, and
//! `monitoring`.

pub(crate) mod cluster;
mod key_paths;
pub(crate) mod monitoring;
mod openapi;
mod replication;
pub(crate) mod state;

use axum::Router;
use axum::extract::{Request, State};
use axum::handler::Handler;
use axum::routing::{MethodRouter, delete, get, post};

use self::cluster::{
    can_stop, config, ephemeral, failover, info, keyring, leader_transfer, member_changes, members,
    node_status,
};
use self::monitoring::{dashboard, events, health, history, metrics, probes};
use self::replication::{lag, rolled_back, write_status};
use self::state::{backup, jobs, kv, locks, multi_master, sessions, ttl, txn, watch};
use crate::app::App;
use crate::http::problem::Problem;
use crate::http::responder::Responder;

/// The routes of the API.
pub(crate) fn routes(app: App) -> Router {
    key_paths::with_slashes_in_keys(table(app))
}

fn table(app: App) -> Router {
    Router::new()
        .route("/", get(dashboard::page))
        .route("/livez", probe(probes::live))
        .route("/readyz", probe(probes::ready))
        .route("/startupz", probe(probes::started))
        .route("/healthz", probe(probes::live))
        .route("/leader", probe(probes::leader))
        .route("/read-only", probe(probes::read_only))
        .route("/merged", probe(probes::merged))
        .route("/primary", probe(probes::primary))
        .route("/secondary", probe(probes::secondary))
        .route("/v1/failover", get(failover::status))
        .route("/v1/failover/switchover", post(failover::switch_over))
        .route("/v1/failover/failover", post(failover::fail_over))
        .route("/v1/failover/failback", post(failover::fail_back))
        .route("/v1/failover/pause", post(failover::pause))
        .route("/v1/failover/resume", post(failover::resume))
        .route("/v1/leader/transfer", post(leader_transfer::transfer))
        .route("/metrics", get(metrics::metrics))
        .route("/openapi.json", get(openapi::document))
        .route("/v1/cluster", get(info::info))
        .route("/v1/members", get(members::members).post(member_changes::add))
        .route("/v1/members/{id}", delete(member_changes::remove))
        .route("/v1/members/{id}/promote", post(member_changes::promote))
        .route("/v1/members/{id}/replace", post(member_changes::replace))
        .route("/v1/members/{id}/priority", post(member_changes::set_priority))
        .route("/v1/members/{id}/kind", post(member_changes::set_kind))
        .route("/v1/init", post(ephemeral::init))
        .route("/v1/restore", post(ephemeral::restore))
        .route("/v1/recover", post(ephemeral::recover))
        .route("/v1/backup", get(backup::download))
        .route("/v1/can-stop/{node}", get(can_stop::can_stop))
        .route("/v1/dashboard", get(dashboard::view))
        .route("/v1/events", get(events::events))
        .route("/v1/health", get(health::overall))
        .route("/v1/health/{component}", get(health::component))
        .route("/v1/history", get(history::history))
        .route("/v1/status", get(node_status::status))
        .route("/v1/config", get(config::config))
        .route("/v1/keyring", get(keyring::show))
        .route("/v1/keyring/install", post(keyring::install))
        .route("/v1/keyring/use", post(keyring::use_key))
        .route("/v1/keyring/remove", post(keyring::remove))
        .route("/v1/keyring/plain", post(keyring::plain))
        .route("/v1/kv", get(kv::range))
        .route("/v1/kv/{key}", get(kv::read).put(kv::put).delete(kv::remove))
        .route("/v1/kv/{key}/cas", post(kv::compare_and_swap))
        .route("/v1/locks", get(locks::list))
        .merge(job_routes())
        .route("/v1/locks/{name}", get(locks::read))
        .route("/v1/locks/{name}/acquire", post(locks::acquire))
        .route("/v1/locks/{name}/extend", post(locks::extend))
        .route("/v1/locks/{name}/release", post(locks::release))
        .route("/v1/merged", get(multi_master::status))
        .route(
            "/v1/merged/register/{name}",
            get(multi_master::register).post(multi_master::write_register),
        )
        .route(
            "/v1/merged/counter/{name}",
            get(multi_master::counter).post(multi_master::write_counter),
        )
        .route("/v1/merged/set/{name}", get(multi_master::set).post(multi_master::write_set))
        .route("/v1/ttl/{key}", get(ttl::read))
        .route("/v1/txn", post(txn::run))
        .route("/v1/watch", get(watch::stream))
        .route("/v1/writes/{log_id}", get(write_status::status))
        .route("/v1/replication", get(lag::status))
        .route("/v1/replication/rejected", get(rolled_back::list))
        .route("/v1/replication/rejected/{id}", get(rolled_back::read))
        .route("/v1/replication/rejected/{id}/resubmit", post(rolled_back::resubmit))
        .route("/v1/replication/rejected/{id}/discard", post(rolled_back::discard))
        .route("/v1/sessions", post(sessions::open))
        .route("/v1/sessions/{session}/keepalive", post(sessions::keep_alive))
        .route("/v1/sessions/{session}", delete(sessions::close))
        .fallback(unknown_path)
        .method_not_allowed_fallback(wrong_method::<App>)
        .with_state(app)
}

/// The routes that a service without a node has too.
pub(crate) fn job_routes<H: jobs::JobHost>() -> Router<H> {
    Router::new()
        .route("/v1/jobs", get(jobs::list::<H>))
        .route("/v1/jobs/{name}", get(jobs::show::<H>).delete(jobs::forget::<H>))
        .route("/v1/jobs/{name}/{command}", post(jobs::command::<H>))
}

/// The route of a probe. Some load balancers send OPTIONS, and expect the same status as for GET.
fn probe<H: Handler<T, App>, T: 'static>(handler: H) -> MethodRouter<App> {
    get(handler.clone()).options(handler)
}

async fn unknown_path(State(app): State<App>, request: Request) -> Problem {
    let path = request.uri().path();
    if PLANNED_ROUTES.iter().any(|route| is_below(path, route)) {
        let sessions = "POST /v1/sessions opens a session; its keys expire with it";
        let hint = (path == "/v1/leases").then(|| sessions.to_owned());
        return Problem::not_implemented(&app, path).with_hint(hint);
    }
    Problem::no_such_path(&app, path)
}

/// Whether `path` is `route` itself or lies below it.
fn is_below(path: &str, route: &str) -> bool {
    path.strip_prefix(route).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

pub(crate) async fn wrong_method<R: Responder>(State(app): State<R>, request: Request) -> Problem {
    let method = request.method();
    let path = request.uri().path();
    Problem::bad_request(&app, format!("{path} does not take {method}")).with_status(405)
}

/// Routes that are specified but not implemented yet. They are answered with 501 instead of 404.
const PLANNED_ROUTES: &[&str] =
    &["/v1/leases", "/v1/members", "/v1/writes", "/v1/replication", "/v1/crdt", "/v1/config"];
