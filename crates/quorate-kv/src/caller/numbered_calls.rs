//! Extends and releases a single call of a lock's holder. Each call of an owner has a number of its own.

use bytes::Bytes;
use quorate_core::{FencingToken, Unanswered};

use super::Commands;
use crate::protocol::command::Op;
use crate::protocol::lock_op::LockOp;
use crate::protocol::reply::{LockReply, Reply};

/// As [`extend`](super::lock_calls::extend), for one call of the holder.
pub async fn extend_call(
    state: &impl Commands,
    name: &str,
    ticket: FencingToken,
    call: u64,
) -> Result<bool, Unanswered> {
    let reply = run(state, LockOp::extend(bytes(name), ticket, call)).await?;
    Ok(reply == LockReply::Extended { extended: true })
}

/// As [`release`](super::lock_calls::release), for one call of the holder.
pub async fn release_call(
    state: &impl Commands,
    name: &str,
    ticket: FencingToken,
    call: u64,
) -> Result<(), Unanswered> {
    run(state, LockOp::release(bytes(name), ticket, call)).await.map(drop)
}

pub(super) async fn run<S: Commands>(state: &S, op: LockOp) -> Result<LockReply, Unanswered> {
    match state.execute(Op::Lock(op)).await.map_err(Into::into)? {
        Reply::Lock(reply) => Ok(reply),
        other => Err(S::unexpected(&other).into()),
    }
}

pub(super) fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}
