//! The calls of a [`LockService`](quorate_core::LockService) as commands of the shared state. Each fails as the method
//! of the same name does.

use std::time::Duration;

use quorate_core::{FencingToken, Unanswered, millis};

use super::Commands;
use super::numbered_calls::{bytes, extend_call, release_call, run};
use crate::protocol::answer::{Found, TicketState};
use crate::protocol::command::{Expected, Op};
use crate::protocol::item::Revision;
use crate::protocol::lock_op::{DEFAULT_CALL, LockOp};
use crate::protocol::reply::{LockReply, Reply};
use crate::protocol::request::Query;

/// As [`LockService::try_lock`](quorate_core::LockService::try_lock).
pub async fn try_lock(
    state: &impl Commands,
    name: &str,
    owner: &str,
    ttl: Duration,
) -> Result<Option<FencingToken>, Unanswered> {
    loop {
        let name = bytes(name);
        let owner = bytes(owner);
        let ttl_ms = millis(ttl);
        let op = LockOp::Acquire { name: name.clone(), owner, ttl_ms, wait_ms: 0 };
        let ticket = match run(state, op).await? {
            LockReply::Acquired { ticket, holds: true } => return Ok(Some(ticket)),
            LockReply::Acquired { ticket, .. } => ticket,
            _ => return Ok(None),
        };
        // The owner has this ticket since an earlier call.
        match state.find(Query::Ticket { name, ticket }).await? {
            Found::Ticket(TicketState::Holds) => return Ok(Some(ticket)),
            // It has expired meanwhile.
            Found::Ticket(TicketState::Gone) => {}
            _ => return Ok(None),
        }
    }
}

/// As [`LockService::extend`](quorate_core::LockService::extend).
pub async fn extend(
    state: &impl Commands,
    name: &str,
    ticket: FencingToken,
) -> Result<bool, Unanswered> {
    extend_call(state, name, ticket, DEFAULT_CALL).await
}

/// As [`LockService::release`](quorate_core::LockService::release).
pub async fn release(
    state: &impl Commands,
    name: &str,
    ticket: FencingToken,
) -> Result<(), Unanswered> {
    release_call(state, name, ticket, DEFAULT_CALL).await
}

/// As [`LockService::holder`](quorate_core::LockService::holder).
pub async fn holder(
    state: &impl Commands,
    name: &str,
) -> Result<Option<(String, FencingToken)>, Unanswered> {
    let query = Query::Locks { prefix: bytes(name), after: None };
    let Found::Locks { locks, .. } = state.find(query).await? else { return Ok(None) };
    let lock = locks.first().filter(|lock| lock.name == name.as_bytes());
    Ok(lock.map(|lock| (String::from_utf8_lossy(&lock.owner).into_owned(), lock.ticket)))
}

/// As [`LockService::get`](quorate_core::LockService::get).
pub async fn get(state: &impl Commands, key: &str) -> Result<Option<(Vec<u8>, u64)>, Unanswered> {
    match state.find(Query::Get { key: bytes(key) }).await? {
        Found::Item(item) => Ok(item.map(|item| (item.value.into(), item.mod_revision.0))),
        _ => Ok(None),
    }
}

/// As [`LockService::compare_and_swap`](quorate_core::LockService::compare_and_swap).
pub async fn compare_and_swap<S: Commands>(
    state: &S,
    key: &str,
    version: u64,
    value: Vec<u8>,
) -> Result<bool, Unanswered> {
    let expected = Expected::Revision(Revision(version));
    let op = Op::CompareAndSwap { key: bytes(key), expected, new: Some(value.into()) };
    match state.execute(op).await.map_err(Into::into)? {
        Reply::Swapped { swapped, .. } => Ok(swapped),
        other => Err(S::unexpected(&other).into()),
    }
}
