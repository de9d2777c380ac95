//! The calls of a [`LockService`](quorate_core::LockService) as commands of the shared state. Each fails as the method
//! of the same name does.

use std::time::Duration;

use quorate_core::{FencingToken, Unanswered, millis};
use quorate_kv::{
    Command, Expected, Found, LockOp, LockReply, Op, Query, ReadLevel, Reply, Revision, TicketState,
};

use super::bytes;
use crate::error::unexpected;
use crate::state::State;

/// As [`LockService::try_lock`](quorate_core::LockService::try_lock).
pub(super) async fn try_lock(
    state: &State,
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
        match find(state, Query::Ticket { name, ticket }).await? {
            Found::Ticket(TicketState::Holds) => return Ok(Some(ticket)),
            // It has expired meanwhile.
            Found::Ticket(TicketState::Gone) => {}
            _ => return Ok(None),
        }
    }
}

/// As [`LockService::extend`](quorate_core::LockService::extend), for one call of the holder.
pub(super) async fn extend(
    state: &State,
    name: &str,
    ticket: FencingToken,
    call: u64,
) -> Result<bool, Unanswered> {
    let reply = run(state, LockOp::extend(bytes(name), ticket, call)).await?;
    Ok(reply == LockReply::Extended { extended: true })
}

/// As [`LockService::release`](quorate_core::LockService::release), for one call of the holder.
pub(super) async fn release(
    state: &State,
    name: &str,
    ticket: FencingToken,
    call: u64,
) -> Result<(), Unanswered> {
    run(state, LockOp::release(bytes(name), ticket, call)).await.map(drop)
}

/// As [`LockService::holder`](quorate_core::LockService::holder).
pub(super) async fn holder(
    state: &State,
    name: &str,
) -> Result<Option<(String, FencingToken)>, Unanswered> {
    let query = Query::Locks { prefix: bytes(name), after: None };
    let Found::Locks { locks, .. } = find(state, query).await? else { return Ok(None) };
    let lock = locks.first().filter(|lock| lock.name == name.as_bytes());
    Ok(lock.map(|lock| (String::from_utf8_lossy(&lock.owner).into_owned(), lock.ticket)))
}

/// As [`LockService::get`](quorate_core::LockService::get).
pub(super) async fn get(state: &State, key: &str) -> Result<Option<(Vec<u8>, u64)>, Unanswered> {
    match find(state, Query::Get { key: bytes(key) }).await? {
        Found::Item(item) => Ok(item.map(|item| (item.value.into(), item.mod_revision.0))),
        _ => Ok(None),
    }
}

/// As [`LockService::compare_and_swap`](quorate_core::LockService::compare_and_swap). Without a value, it deletes
/// the key.
pub(super) async fn compare_and_swap(
    state: &State,
    key: &str,
    version: u64,
    value: Option<Vec<u8>>,
) -> Result<bool, Unanswered> {
    let expected = Expected::Revision(Revision(version));
    let op = Op::CompareAndSwap { key: bytes(key), expected, new: value.map(Into::into) };
    match execute(state, op).await? {
        Reply::Swapped { swapped, .. } => Ok(swapped),
        other => Err(unexpected(&other).into()),
    }
}

async fn run(state: &State, op: LockOp) -> Result<LockReply, Unanswered> {
    match execute(state, Op::Lock(op)).await? {
        Reply::Lock(reply) => Ok(reply),
        other => Err(unexpected(&other).into()),
    }
}

/// Jobs and failover use reserved names.
async fn execute(state: &State, op: Op) -> Result<Reply, Unanswered> {
    Ok(state.write_any(Command { tag: None, op }).await?.reply)
}

async fn find(state: &State, query: Query) -> Result<Found, Unanswered> {
    // These are quorate's own reads, so they take no scope.
    let (found, _) = state.read_under(state.own_fence(), query, ReadLevel::Linearizable).await?;
    Ok(found)
}
