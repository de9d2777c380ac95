//! The dashboard's list of locks.

use std::cmp::Reverse;

use axum::Json;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use quorate::internal::StateCopy;
use quorate_core::internal::reserved_names::{AFTER_INTERNAL_LOCKS, is_internal_lock};
use quorate_kv::{QueuedLock, WAITERS_NAMED_MAX};
use serde::Serialize;

use super::listing::{Position, Selection};
use super::own_state;
use crate::app::App;
use crate::http::problem::Problem;
use crate::routes::state::locks::LockBody;

#[derive(Debug, Serialize)]
struct LocksBody {
    locks: Vec<LockBody>,
    #[serde(flatten)]
    position: Position,
    /// The counts are those of all locks.
    total: usize,
    awaited: usize,
}

/// The locks with the most waiters come first.
pub(super) async fn list(app: &App, selection: Selection) -> Result<Response, Problem> {
    let state = own_state(app).await?;
    let mut rows = locks_of_users(&state);
    let total = rows.len();
    let awaited = rows.iter().filter(|lock| lock.held.waiters > 0).count();
    rows.retain(|QueuedLock { held, waiting }| {
        let texts = [&held.name, &held.owner].into_iter().chain(waiting);
        selection.wants((held.waiters > 0).then_some("awaited"))
            && selection.finds(texts.map(|text| String::from_utf8_lossy(text)))
    });
    rows.sort_by_key(|lock| (!selection.names(&lock.held.name), Reverse(lock.held.waiters)));
    let (shown, position) = selection.page_of(&rows);
    let locks = shown.iter().map(LockBody::from).collect();
    Ok(Json(LocksBody { locks, position, total, awaited }).into_response())
}

/// Jumps over the internal locks, of which each job has one.
fn locks_of_users(StateCopy { store, now }: &StateCopy) -> Vec<QueuedLock> {
    let all = Bytes::new();
    let internal_end = Bytes::from_static(AFTER_INTERNAL_LOCKS);
    let is_before =
        |lock: &QueuedLock| lock.held.name < internal_end && !is_internal_lock(&lock.held.name);
    let before = store.held_locks(&all, None, WAITERS_NAMED_MAX, *now).take_while(is_before);
    before.chain(store.held_locks(&all, Some(&internal_end), WAITERS_NAMED_MAX, *now)).collect()
}
