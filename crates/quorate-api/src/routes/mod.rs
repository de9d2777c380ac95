//! The route table, which maps each path and method to its handler, and says who may call it and what is logged.
//!
//! The handlers are grouped by subject: the shared `state`, the `cluster` and its members, `replication`, `monitoring`,
//! and the `dashboard`.

pub(crate) mod access;
pub(crate) mod cluster;
mod dashboard;
mod key_paths;
pub(crate) mod monitoring;
mod openapi;
mod replication;
pub(crate) mod state;

use axum::Router;
use axum::extract::{Request, State};
use axum::routing::{delete, get, post};

use self::access::Access::{Backup, Data, DataRead, Metrics, Operator, Public};
use self::access::Audit::{Action, BulkWrite, Export, Unlogged};
use self::access::{RouteClasses, RouteTable};
use self::cluster::{
    can_stop, config, creation, failover, info, keyring, leader_transfer, member_changes, members,
    node_status,
};
use self::monitoring::{events, health, history, metrics, probes};
use self::replication::{lag, rolled_back, write_status};
use self::state::{backup, jobs, kv, locks, many_keys, multi_master, sessions, ttl, txn, watch};
use crate::app::App;
use crate::http::problem::Problem;
use crate::http::responder::Responder;

/// The routes of the API.
pub(crate) fn routes(app: App) -> (Router, RouteClasses) {
    let RouteTable { router, classes } = table();
    let router = router.fallback(unknown_path).method_not_allowed_fallback(wrong_method::<App>);
    (key_paths::with_slashes_in_keys(router.with_state(app)), classes)
}

fn table() -> RouteTable<App> {
    data_routes(cluster_routes(node_routes(job_routes())))
}

fn node_routes(table: RouteTable<App>) -> RouteTable<App> {
    table
        .read("/", Public, dashboard::page)
        .probe("/livez", probes::live)
        .probe("/readyz", probes::ready)
        .probe("/startupz", probes::started)
        .probe("/healthz", probes::live)
        .probe("/leader", probes::leader)
        .probe("/read-only", probes::read_only)
        .probe("/merged", probes::merged)
        .probe("/primary", probes::primary)
        .probe("/secondary", probes::secondary)
        .read("/metrics", Metrics, metrics::metrics)
        .read("/openapi.json", Operator, openapi::document)
        .read("/v1/dashboard", Operator, dashboard::view)
        .read("/v1/events", Operator, events::events)
        .read("/v1/health", Operator, health::overall)
        .read("/v1/health/{component}", Operator, health::component)
        .read("/v1/history", Operator, history::history)
        .read("/v1/status", Operator, node_status::status)
        .read("/v1/config", Operator, config::config)
        .read("/v1/keyring", Operator, keyring::show)
        .action("/v1/keyring/install", "install a gossip key", post(keyring::install))
        .action("/v1/keyring/use", "use a gossip key", post(keyring::use_key))
        .action("/v1/keyring/remove", "remove a gossip key", post(keyring::remove))
        .action("/v1/keyring/plain", "set the rule for plain gossip", post(keyring::plain))
}

fn cluster_routes(table: RouteTable<App>) -> RouteTable<App> {
    table
        .read("/v1/failover", Operator, failover::status)
        .action("/v1/failover/switchover", "switch over", post(failover::switch_over))
        .action("/v1/failover/failover", "fail over", post(failover::fail_over))
        .action("/v1/failover/failback", "fail back", post(failover::fail_back))
        .action("/v1/failover/pause", "pause failover", post(failover::pause))
        .action("/v1/failover/resume", "resume failover", post(failover::resume))
        .action("/v1/leader/transfer", "transfer leadership", post(leader_transfer::transfer))
        .read("/v1/cluster", Operator, info::info)
        .read("/v1/cluster/id", Data, info::id)
        .action("/v1/members", "add a member", get(members::members).post(member_changes::add))
        .action("/v1/members/{id}", "remove a member", delete(member_changes::remove))
        .action("/v1/members/{id}/promote", "promote a member", post(member_changes::promote))
        .action("/v1/members/{id}/replace", "replace a member", post(member_changes::replace))
        .action("/v1/members/{id}/priority", "set a priority", post(member_changes::set_priority))
        .action("/v1/members/{id}/kind", "set a member's kind", post(member_changes::set_kind))
        .action("/v1/init", "create a cluster", post(creation::init))
        .action("/v1/restore", "restore a cluster", post(creation::restore))
        .action("/v1/recover", "recover the cluster", post(creation::recover))
        .route("/v1/backup", Operator, Export("download a backup"), get(backup::download))
        .route("/v1/backup/completed", Backup, Action("report a backup"), post(backup::completed))
        .route("/v1/backup/failed", Backup, Action("report a failed backup"), post(backup::failed))
        .read("/v1/can-stop/{node}", Operator, can_stop::can_stop)
        .read("/v1/merged", Operator, multi_master::status)
        .read("/v1/replication", Operator, lag::status)
        .read("/v1/replication/rejected", Operator, rolled_back::list)
        .read("/v1/replication/rejected/{id}", Operator, rolled_back::read)
        .action(
            "/v1/replication/rejected/{id}/resubmit",
            "resubmit rolled-back writes",
            post(rolled_back::resubmit),
        )
        .action(
            "/v1/replication/rejected/{id}/discard",
            "discard rolled-back writes",
            post(rolled_back::discard),
        )
}

fn data_routes(table: RouteTable<App>) -> RouteTable<App> {
    table
        .read("/v1/count", Data, many_keys::count)
        .route("/v1/get-many", DataRead, Unlogged, post(many_keys::get_many))
        .route(
            "/v1/kv",
            Data,
            BulkWrite("delete a prefix"),
            get(many_keys::page).delete(many_keys::delete_prefix),
        )
        .write("/v1/kv/{key}", "change a key", get(kv::read).put(kv::put).delete(kv::remove))
        .write("/v1/kv/{key}/cas", "swap a key", post(kv::compare_and_swap))
        .read("/v1/locks", Data, locks::list)
        .read("/v1/locks/{name}", Data, locks::read)
        .route("/v1/locks/{name}/acquire", Data, Unlogged, post(locks::acquire))
        .route("/v1/locks/{name}/extend", Data, Unlogged, post(locks::extend))
        .write("/v1/locks/{name}/release", "release a lock", post(locks::release))
        .action("/v1/locks/{name}/break", "break a lock", post(locks::break_lock))
        .write(
            "/v1/merged/register/{name}",
            "change a register",
            get(multi_master::register).post(multi_master::write_register),
        )
        .write(
            "/v1/merged/counter/{name}",
            "change a counter",
            get(multi_master::counter).post(multi_master::write_counter),
        )
        .write(
            "/v1/merged/set/{name}",
            "change a set",
            get(multi_master::set).post(multi_master::write_set),
        )
        .read("/v1/ttl/{key}", Data, ttl::read)
        .write("/v1/txn", "run a transaction", post(txn::run))
        .read("/v1/watch", Data, watch::stream)
        .read("/v1/writes/{log_id}", Data, write_status::status)
        .route("/v1/sessions", Data, Unlogged, post(sessions::open))
        .route("/v1/sessions/{session}/keepalive", Data, Unlogged, post(sessions::keep_alive))
        .write("/v1/sessions/{session}", "close a session", delete(sessions::close))
}

/// The routes that a service without a node has too.
pub(crate) fn job_routes<H: jobs::JobHost>() -> RouteTable<H> {
    RouteTable::new()
        .read("/v1/jobs", Operator, jobs::list::<H>)
        .action("/v1/jobs/{name}", "forget a job", get(jobs::show::<H>).delete(jobs::forget::<H>))
        .action("/v1/jobs/{name}/{command}", "control a job", post(jobs::command::<H>))
}

async fn unknown_path(State(app): State<App>, request: Request) -> Problem {
    Problem::no_such_path(&app, request.uri().path())
}

pub(crate) async fn wrong_method<R: Responder>(State(app): State<R>, request: Request) -> Problem {
    let method = request.method();
    let path = request.uri().path();
    Problem::bad_request(&app, format!("{path} does not take {method}")).with_status(405)
}
