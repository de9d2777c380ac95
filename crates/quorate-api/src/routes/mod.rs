//! The route table, which maps each path and method to its handler, and says who may call it.
//!
//! The handlers are grouped by subject: the shared `state`, the `cluster` and its members, `replication`, and
//! `monitoring`.

pub(crate) mod access;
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

use self::access::Access::{Backup, Data, DataRead, Metrics, Operator, Public};
use self::access::{AccessByPath, RouteTable};
use self::cluster::{
    can_stop, config, creation, failover, info, keyring, leader_transfer, member_changes, members,
    node_status,
};
use self::monitoring::{dashboard, events, health, history, metrics, probes};
use self::replication::{lag, rolled_back, write_status};
use self::state::{backup, jobs, kv, locks, many_keys, multi_master, sessions, ttl, txn, watch};
use crate::app::App;
use crate::http::problem::Problem;
use crate::http::responder::Responder;

/// The routes of the API.
pub(crate) fn routes(app: App) -> (Router, AccessByPath) {
    let RouteTable { router, access } = table();
    let router = router.fallback(unknown_path).method_not_allowed_fallback(wrong_method::<App>);
    (key_paths::with_slashes_in_keys(router.with_state(app)), access)
}

fn table() -> RouteTable<App> {
    job_routes()
        .route("/", Public, get(dashboard::page))
        .route("/livez", Public, probe(probes::live))
        .route("/readyz", Public, probe(probes::ready))
        .route("/startupz", Public, probe(probes::started))
        .route("/healthz", Public, probe(probes::live))
        .route("/leader", Public, probe(probes::leader))
        .route("/read-only", Public, probe(probes::read_only))
        .route("/merged", Public, probe(probes::merged))
        .route("/primary", Public, probe(probes::primary))
        .route("/secondary", Public, probe(probes::secondary))
        .route("/v1/failover", Operator, get(failover::status))
        .route("/v1/failover/switchover", Operator, post(failover::switch_over))
        .route("/v1/failover/failover", Operator, post(failover::fail_over))
        .route("/v1/failover/failback", Operator, post(failover::fail_back))
        .route("/v1/failover/pause", Operator, post(failover::pause))
        .route("/v1/failover/resume", Operator, post(failover::resume))
        .route("/v1/leader/transfer", Operator, post(leader_transfer::transfer))
        .route("/metrics", Metrics, get(metrics::metrics))
        .route("/openapi.json", Operator, get(openapi::document))
        .route("/v1/cluster", Operator, get(info::info))
        .route("/v1/cluster/id", Data, get(info::id))
        .route("/v1/members", Operator, get(members::members).post(member_changes::add))
        .route("/v1/members/{id}", Operator, delete(member_changes::remove))
        .route("/v1/members/{id}/promote", Operator, post(member_changes::promote))
        .route("/v1/members/{id}/replace", Operator, post(member_changes::replace))
        .route("/v1/members/{id}/priority", Operator, post(member_changes::set_priority))
        .route("/v1/members/{id}/kind", Operator, post(member_changes::set_kind))
        .route("/v1/init", Operator, post(creation::init))
        .route("/v1/restore", Operator, post(creation::restore))
        .route("/v1/recover", Operator, post(creation::recover))
        .route("/v1/backup", Operator, get(backup::download))
        .route("/v1/backup/completed", Backup, post(backup::completed))
        .route("/v1/backup/failed", Backup, post(backup::failed))
        .route("/v1/can-stop/{node}", Operator, get(can_stop::can_stop))
        .route("/v1/dashboard", Operator, get(dashboard::view))
        .route("/v1/events", Operator, get(events::events))
        .route("/v1/health", Operator, get(health::overall))
        .route("/v1/health/{component}", Operator, get(health::component))
        .route("/v1/history", Operator, get(history::history))
        .route("/v1/status", Operator, get(node_status::status))
        .route("/v1/config", Operator, get(config::config))
        .route("/v1/keyring", Operator, get(keyring::show))
        .route("/v1/keyring/install", Operator, post(keyring::install))
        .route("/v1/keyring/use", Operator, post(keyring::use_key))
        .route("/v1/keyring/remove", Operator, post(keyring::remove))
        .route("/v1/keyring/plain", Operator, post(keyring::plain))
        .route("/v1/count", Data, get(many_keys::count))
        .route("/v1/get-many", DataRead, post(many_keys::get_many))
        .route("/v1/kv", Data, get(many_keys::page).delete(many_keys::delete_prefix))
        .route("/v1/kv/{key}", Data, get(kv::read).put(kv::put).delete(kv::remove))
        .route("/v1/kv/{key}/cas", Data, post(kv::compare_and_swap))
        .route("/v1/locks", Data, get(locks::list))
        .route("/v1/locks/{name}", Data, get(locks::read))
        .route("/v1/locks/{name}/acquire", Data, post(locks::acquire))
        .route("/v1/locks/{name}/extend", Data, post(locks::extend))
        .route("/v1/locks/{name}/release", Data, post(locks::release))
        .route("/v1/merged", Operator, get(multi_master::status))
        .route(
            "/v1/merged/register/{name}",
            Data,
            get(multi_master::register).post(multi_master::write_register),
        )
        .route(
            "/v1/merged/counter/{name}",
            Data,
            get(multi_master::counter).post(multi_master::write_counter),
        )
        .route("/v1/merged/set/{name}", Data, get(multi_master::set).post(multi_master::write_set))
        .route("/v1/ttl/{key}", Data, get(ttl::read))
        .route("/v1/txn", Data, post(txn::run))
        .route("/v1/watch", Data, get(watch::stream))
        .route("/v1/writes/{log_id}", Data, get(write_status::status))
        .route("/v1/replication", Operator, get(lag::status))
        .route("/v1/replication/rejected", Operator, get(rolled_back::list))
        .route("/v1/replication/rejected/{id}", Operator, get(rolled_back::read))
        .route("/v1/replication/rejected/{id}/resubmit", Operator, post(rolled_back::resubmit))
        .route("/v1/replication/rejected/{id}/discard", Operator, post(rolled_back::discard))
        .route("/v1/sessions", Data, post(sessions::open))
        .route("/v1/sessions/{session}/keepalive", Data, post(sessions::keep_alive))
        .route("/v1/sessions/{session}", Data, delete(sessions::close))
}

/// The routes that a service without a node has too.
pub(crate) fn job_routes<H: jobs::JobHost>() -> RouteTable<H> {
    RouteTable::new()
        .route("/v1/jobs", Operator, get(jobs::list::<H>))
        .route("/v1/jobs/{name}", Operator, get(jobs::show::<H>).delete(jobs::forget::<H>))
        .route("/v1/jobs/{name}/{command}", Operator, post(jobs::command::<H>))
}

/// The route of a probe. Some load balancers send OPTIONS, and expect the same status as for GET.
fn probe<H: Handler<T, App>, T: 'static>(handler: H) -> MethodRouter<App> {
    get(handler.clone()).options(handler)
}

async fn unknown_path(State(app): State<App>, request: Request) -> Problem {
    Problem::no_such_path(&app, request.uri().path())
}

pub(crate) async fn wrong_method<R: Responder>(State(app): State<R>, request: Request) -> Problem {
    let method = request.method();
    let path = request.uri().path();
    Problem::bad_request(&app, format!("{path} does not take {method}")).with_status(405)
}
