//! `/v1/locks`: locks with a TTL.

use std::time::Duration;

use axum::Extension;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use bytes::Bytes;
use quorate::FencingToken;
use quorate::parts::{Command, Found, Query, ReadLevel};
use quorate::state::{Op, Reply};
use quorate_core::internal::reserved_names::{AFTER_INTERNAL_LOCKS, is_internal_lock};
use quorate_core::millis;
use quorate_dist_state::internal::{acquire_lock_up_to, on_behalf_of};
use quorate_kv::{LockInfo, LockOp, LockReply, QueuedLock, TicketState};
use serde::{Deserialize, Serialize};

use super::execute::{read_at, read_large, write, write_command, wrong_reply};
use crate::app::App;
use crate::http::caller::Caller;
use crate::http::encoding::{item_size, text_of};
use crate::http::forwarding::refuse_forwarding;
use crate::http::meta::ok;
use crate::http::problem::{Problem, RequestOutcome};
use crate::http::{body, params};
use crate::memory_budget::Reserved;
use crate::request_limits::DEADLINE_MAX;
use crate::routes::access::AUDIT_LOG;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct AcquireBody {
    /// The lock expires after this time, unless it is extended.
    ttl_ms: u64,
    /// How long to wait for the lock.
    #[serde(default)]
    timeout_ms: u64,
    /// Requests with the same owner share the lock. Without it, each request is a separate owner.
    owner: Option<String>,
}

#[derive(Debug, Serialize)]
struct AcquiredBody {
    /// Other systems can reject a token that is lower than one they have seen.
    fencing_token: u64,
    /// The same as `fencing_token`, for the `quoratectl lock` of 0.1.3.
    lock_id: u64,
    /// Less than `ttl_ms` if the owner holds the lock already, for a shorter TTL.
    expires_in_ms: u64,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct TokenBody {
    /// The `quoratectl lock` of 0.1.3 sends it as `lock_id`.
    #[serde(alias = "lock_id")]
    fencing_token: u64,
}

#[derive(Debug, Serialize)]
struct ExtendedBody {
    /// Whether the lock was still held, and is extended.
    extended: bool,
}

#[derive(Debug, Serialize)]
struct ReleasedBody {
    /// Whether the lock was still held.
    released: bool,
}

#[derive(Debug, Serialize)]
pub(crate) struct LockBody {
    name: String,
    owner: String,
    fencing_token: u64,
    /// The same as `fencing_token`, for the `quoratectl lock` of 0.1.3.
    lock_id: u64,
    expires_in_ms: u64,
    waiters: u64,
    /// The owners of the first waiters, the next holder first.
    waiting: Vec<String>,
}

impl From<&QueuedLock> for LockBody {
    fn from(QueuedLock { held: lock, waiting }: &QueuedLock) -> Self {
        Self {
            name: text_of(&lock.name).0.into_owned(),
            owner: text_of(&lock.owner).0.into_owned(),
            fencing_token: lock.ticket.0,
            lock_id: lock.ticket.0,
            expires_in_ms: lock.expires_in_ms,
            waiters: lock.waiters,
            waiting: waiting.iter().map(|owner| text_of(owner).0.into_owned()).collect(),
        }
    }
}

#[derive(Debug, Serialize)]
struct LocksBody {
    locks: Vec<LockBody>,
    more: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ListParams {
    prefix: String,
    after: Option<String>,
}

/// `POST /v1/locks/{name}/acquire`. The wait depends only on `timeout_ms`, not on `Quorate-Deadline-Ms`.
pub(crate) async fn acquire(
    State(app): State<App>,
    Extension(caller): Extension<Caller>,
    name: Result<Path<String>, PathRejection>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let name = params::path(&app, name)?;
    let AcquireBody { ttl_ms, timeout_ms, owner } = body::json(&app, &body)?;
    refuse_forwarding(&app, &headers)?;
    let state = match owner {
        Some(owner) => app.node.state().owner(owner),
        None => {
            let client = caller.address.map_or_else(|| "a client".to_owned(), |it| it.to_string());
            on_behalf_of(app.node.state(), &format!("{client} via {}", app.node.id()))
        }
    };
    let ttl = Duration::from_millis(ttl_ms);
    let timeout = Duration::from_millis(timeout_ms);
    let permit = app.waits.try_acquire();
    // At the limit of waiting requests, a free lock can still be acquired.
    let wait = if permit.is_ok() { timeout.min(DEADLINE_MAX) } else { Duration::ZERO };
    match acquire_lock_up_to(&state, name.clone(), ttl, wait).await {
        Ok(Some((FencingToken(token), ttl))) => {
            let expires_in_ms = millis(ttl);
            Ok(ok(&app, AcquiredBody { fencing_token: token, lock_id: token, expires_in_ms }))
        }
        Ok(None) if permit.is_err() && !timeout.is_zero() => Err(Problem::too_many_waits(&app)),
        Ok(None) => Err(Problem::lock_held(&app, &name)),
        Err(error) => Err(Problem::of_error(&app, &error)),
    }
}

/// `POST /v1/locks/{name}/extend`
pub(crate) async fn extend(
    State(app): State<App>,
    name: Result<Path<String>, PathRejection>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let name = params::path(&app, name)?.into();
    let ticket = fencing_token(&app, &body)?;
    let op = Op::Lock(LockOp::Extend { name, ticket });
    let mut reply = write(&app, &headers, op.clone(), None).await?.reply;
    // A write in a session renews that session, but its reply may be the stored one of an earlier attempt. The caller
    // counts the TTL from this attempt, so only an extension outside the session can confirm it.
    if params::tag(&app, &headers)?.is_some() {
        let confirmed = write_command(&app, &headers, Command { tag: None, op }, None).await;
        reply = confirmed.map_err(Problem::with_unknown_outcome)?.reply;
    }
    match reply {
        Reply::Lock(LockReply::Extended { extended }) => Ok(ok(&app, ExtendedBody { extended })),
        _ => Err(wrong_reply(&app)),
    }
}

/// `POST /v1/locks/{name}/release`
pub(crate) async fn release(
    State(app): State<App>,
    name: Result<Path<String>, PathRejection>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let name = params::path(&app, name)?.into();
    let ticket = fencing_token(&app, &body)?;
    match write(&app, &headers, Op::Lock(LockOp::Release { name, ticket }), None).await?.reply {
        Reply::Lock(LockReply::Released { released }) => Ok(ok(&app, ReleasedBody { released })),
        _ => Err(wrong_reply(&app)),
    }
}

/// `POST /v1/locks/{name}/break`: an operator's release, which fails unless it has taken the lock from that holder.
pub(crate) async fn break_lock(
    State(app): State<App>,
    name: Result<Path<String>, PathRejection>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let name = Bytes::from(params::name(&app, params::path(&app, name)?, &uri)?);
    let ticket = fencing_token(&app, &body)?;
    let conflict = |outcome, detail| {
        Problem::new(&app, (409, "conflict", "the lock was not broken"), outcome, detail)
    };
    let (locks, ..) = held(&app, &headers, name.clone(), None).await?;
    let holder = locks.into_iter().next().map(|lock| lock.held);
    let Some(holder) = holder.filter(|lock| lock.name == name && lock.ticket == ticket) else {
        return Err(conflict(RequestOutcome::Failed, CHANGED_HANDS));
    };
    let owner = text_of(&holder.owner).0;
    tracing::info!(target: AUDIT_LOG, lock = ?text_of(&name).0, ?owner, fencing_token = ticket.0, "breaking a lock");
    let op = Op::Lock(LockOp::Release { name: name.clone(), ticket });
    write_command(&app, &headers, Command { tag: None, op }, None).await?;
    let query = Query::Ticket { name, ticket };
    let after = read_at(&app, &headers, query, ReadLevel::Linearizable).await;
    if after.map_err(Problem::with_unknown_outcome)?.0 == Found::Ticket(TicketState::Holds) {
        return Err(conflict(RequestOutcome::Unknown, STILL_HELD));
    }
    Ok(ok(&app, ReleasedBody { released: true }))
}

const CHANGED_HANDS: &str =
    "the lock has been released or has changed hands meanwhile, so nothing was changed";

const STILL_HELD: &str = "the owner had the lock both by its token and with a guard, and it is still held by the guard: \
                          stop that process";

fn fencing_token(app: &App, body: &Bytes) -> Result<FencingToken, Problem> {
    body::json(app, body).map(|TokenBody { fencing_token }| FencingToken(fencing_token))
}

/// `GET /v1/locks`
pub(crate) async fn list(
    State(app): State<App>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let ListParams { prefix, after } = params::query(&app, &uri)?;
    let prefix = Bytes::from(prefix);
    let mut after = after.map(Bytes::from);
    loop {
        let (mut locks, more, reserved) = held(&app, &headers, prefix.clone(), after).await?;
        let last = locks.last().map(|lock| lock.held.name.clone());
        if !is_internal_lock(&prefix) {
            locks.retain(|lock| !is_internal_lock(&lock.held.name));
        }
        if !(more && locks.is_empty()) {
            let locks = locks.iter().map(LockBody::from).collect();
            return Ok(reserved.until_sent(ok(&app, LocksBody { locks, more })));
        }
        after = last.max(Some(Bytes::from_static(AFTER_INTERNAL_LOCKS)));
    }
}

/// `GET /v1/locks/{name}`
pub(crate) async fn read(
    State(app): State<App>,
    name: Result<Path<String>, PathRejection>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let name = params::path(&app, name)?;
    let (locks, _, _) = held(&app, &headers, name.clone().into(), None).await?;
    match locks.first().filter(|lock| lock.held.name == name.as_bytes()) {
        Some(lock) => Ok(ok(&app, LockBody::from(lock))),
        None => Err(Problem::not_found(&app, format!("the lock `{name}` is free"))),
    }
}

/// One page of the held locks whose names begin with `prefix`, whether more follow, and the memory to send them.
async fn held(
    app: &App,
    headers: &HeaderMap,
    prefix: Bytes,
    after: Option<Bytes>,
) -> Result<(Vec<QueuedLock>, bool, Reserved), Problem> {
    let read = |query| read_large(app, headers, query, ReadLevel::Linearizable, page_size);
    let found = match read(Query::Queues { prefix: prefix.clone(), after: after.clone() }).await {
        // During an upgrade, a leader of 0.1.3 can only count the waiters.
        Err(problem) if problem.needs_upgrade() => read(Query::Locks { prefix, after }).await,
        found => found,
    };
    match found? {
        (Found::Queues { locks, more }, _, reserved) => Ok((locks, more, reserved)),
        (Found::Locks { locks, more }, _, reserved) => {
            Ok((locks.into_iter().map(QueuedLock::from).collect(), more, reserved))
        }
        _ => Err(wrong_reply(app).without_effect()),
    }
}

fn page_size(found: &Found) -> usize {
    let size = |lock: &LockInfo| item_size(&lock.name, &lock.owner);
    let size_with_waiters = |QueuedLock { held, waiting }: &QueuedLock| {
        size(held) + waiting.iter().map(|owner| item_size(&[], owner)).sum::<usize>()
    };
    match found {
        Found::Locks { locks, .. } => locks.iter().map(size).sum(),
        Found::Queues { locks, .. } => locks.iter().map(size_with_waiters).sum(),
        _ => 0,
    }
}
