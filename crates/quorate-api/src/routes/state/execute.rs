//! Executes a read or a write of the shared state, with the deadline, session and forwarding rule from the request's
//! headers.

use std::time::Duration;

use axum::http::HeaderMap;
use quorate::State;
use quorate::errors::Failure;
use quorate::parts::{Command, Found, Query, ReadLevel, WriteResponse};
use quorate::state::{ConsistencyLevel, Op, Revision};
use quorate_dist_state::internal::{as_relay, read_with_revision};
use tokio::time::{Instant, timeout_at};

use crate::app::App;
use crate::http::forwarding::refuse_forwarding;
use crate::http::params::{deadline, tag};
use crate::http::problem::{Problem, RequestOutcome};
use crate::memory_budget::{Reserved, memory_wait};

/// Runs a query whose response is small, and returns its result with the revision that it was read at.
pub(super) async fn read_at(
    app: &App,
    headers: &HeaderMap,
    query: Query,
    level: ReadLevel,
) -> Result<(Found, Revision), Problem> {
    if needs_leader(level) {
        refuse_forwarding(app, headers)?;
    }
    read_within(app, query, level, deadline(app, headers)?).await
}

/// Like [`read_at`], but also reserves the memory for a response of `size_of` the result, in bytes.
///
/// If there is none, it drops the result, waits for the memory and reads again. A request that waits thus holds no data.
pub(super) async fn read_large(
    app: &App,
    headers: &HeaderMap,
    query: Query,
    level: ReadLevel,
    size_of: impl Fn(&Found) -> usize,
) -> Result<(Found, Revision, Reserved), Problem> {
    if needs_leader(level) {
        refuse_forwarding(app, headers)?;
    }
    let deadline = deadline(app, headers)?;
    let began = Instant::now();
    let waits_end = began + memory_wait(deadline);
    let no_memory = |_| Problem::no_memory(app);
    let mut turn = None;
    // A local read needs no turn. It returns at once, and must work while the others wait for a leader.
    if needs_leader(level) && !matches!(query, Query::Get { .. }) {
        turn = timeout_at(waits_end, app.memory.turn_for_page()).await.map_err(no_memory)?;
    }
    let mut reserved = Reserved::default();
    loop {
        let time_left = deadline.saturating_sub(began.elapsed());
        let (found, revision) = read_within(app, query.clone(), level, time_left).await?;
        drop(turn.take());
        let size = size_of(&found);
        if app.memory.is_enough(&reserved, size) {
            return Ok((found, revision, reserved));
        }
        drop(reserved);
        if let Some(reserved) = app.memory.try_for_response(size) {
            return Ok((found, revision, reserved));
        }
        drop(found);
        reserved = timeout_at(waits_end, app.memory.for_response(size)).await.map_err(no_memory)?;
    }
}

async fn read_within(
    app: &App,
    query: Query,
    level: ReadLevel,
    deadline: Duration,
) -> Result<(Found, Revision), Problem> {
    let state = app.node.state().within(deadline);
    gather_requests().await;
    read_with_revision(&state, query, level).await.map_err(|error| Problem::of_error(app, &error))
}

const fn needs_leader(level: ReadLevel) -> bool {
    matches!(level, ReadLevel::Linearizable | ReadLevel::Lease | ReadLevel::Dirty)
}

/// Runs a write. Without `level`, the configured consistency level applies.
pub(super) async fn write(
    app: &App,
    headers: &HeaderMap,
    op: Op,
    level: Option<ConsistencyLevel>,
) -> Result<WriteResponse, Problem> {
    let tag = tag(app, headers)?;
    write_command(app, headers, Command { tag, op }, level).await
}

/// Like [`write()`], but ignores the session in the headers.
pub(super) async fn write_command(
    app: &App,
    headers: &HeaderMap,
    command: Command,
    level: Option<ConsistencyLevel>,
) -> Result<WriteResponse, Problem> {
    let tag = command.tag;
    let state = writer(app, headers, level)?;
    gather_requests().await;
    state.write(command).await.map_err(|error| {
        let problem = Problem::of_error(app, &error);
        // An earlier attempt with this sequence number may have taken effect. Only the state machine knows.
        let is_certain = tag.is_none() || matches!(error.failure(), Some(Failure::Rejected(_)));
        if is_certain { problem } else { problem.with_unknown_outcome() }
    })
}

/// The handle for the writes of a request.
pub(super) fn writer(
    app: &App,
    headers: &HeaderMap,
    level: Option<ConsistencyLevel>,
) -> Result<State, Problem> {
    refuse_forwarding(app, headers)?;
    let state = as_relay(app.node.state()).within(deadline(app, headers)?);
    Ok(match level {
        Some(level) => state.at_level(level),
        None => state,
    })
}

/// The problem for a reply that does not match its request, which is a bug in the node.
pub(super) fn wrong_reply(app: &App) -> Problem {
    let what = (500, "internal", "internal error");
    let detail = "the reply does not match the request; please report this bug";
    Problem::new(app, what, RequestOutcome::Unknown, detail)
}

/// Lets the other connections parse their requests first, so that all reach the node's thread together and share one
/// sync and one round trip. Otherwise that thread would wake up for each of them.
async fn gather_requests() {
    tokio::task::yield_now().await;
}
