//! Admission: the checks that a request must pass before the node serves or forwards it, and the consistency level that
//! a write gets.

use quorate_kv::internal::check_query;
use quorate_kv::{Command, Failure, Limits, Op, Query};
use quorate_replication::ConsistencyLevel;

use crate::cluster::state_machine_activation::StateMachineActivation;
use crate::requests::context::RequestContext;

/// Checks the keys of `query` against the limits.
pub(super) fn may_read(query: &Query, limits: &Limits) -> Result<(), Failure> {
    check_query(query, limits).map_err(Failure::Rejected)
}

/// Checks that `command` is within the limits for keys and values, and that the cluster can read it.
pub(super) fn may_write(
    command: &Command,
    limits: &Limits,
    activation: &StateMachineActivation,
    ctx: &RequestContext<'_>,
) -> Result<(), Failure> {
    limits.check(&command.op).map_err(Failure::Rejected)?;
    if matches!(command.op, Op::ExpireKeys { .. }) {
        return Err(Failure::Unsupported("only the leader expires keys".to_owned()));
    }
    match command.op.state_machine_op() {
        Some(op) => activation.may_run(op, ctx.raft, ctx.peers),
        // The first command opens a session, and should fail for the same reason as later ones.
        None if matches!(command.op, Op::OpenSession { .. }) => activation.can_join(ctx.raft),
        None => Ok(()),
    }
}

/// The level at which `command` is written if a client asks for `wanted`.
pub(super) fn level_of(command: &Command, wanted: ConsistencyLevel) -> ConsistencyLevel {
    // With `strong`, sessions and locks would expire while a voter is down, just when clients need them.
    if is_upkeep(&command.op) {
        return ConsistencyLevel::Quorum;
    }
    // An `eventual` write is acknowledged before it is applied. So its answer cannot contain a
    // result, nor say that the session is gone or the number was used.
    let is_plain = matches!(command, Command { tag: None, op: Op::Set { .. } });
    match wanted {
        ConsistencyLevel::Eventual if !is_plain => ConsistencyLevel::Quorum,
        wanted => wanted,
    }
}

/// Whether `op` maintains a session, a lock, or a record of failover or jobs. Those records have reserved keys.
pub(super) fn is_upkeep(op: &Op) -> bool {
    op.is_session_op() || matches!(op, Op::Lock(_)) || op.check_reserved().is_err()
}
