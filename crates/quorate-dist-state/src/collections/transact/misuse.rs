//! Detects calls that look like part of a transaction, but wouldn't get its guarantees or would lose their own.

use quorate_core::ConsistencyLevel;
use quorate_kv::ErrorKind;

use super::interruption::Interrupter;
use crate::error::Error;
use crate::state::State;

tokio::task_local! {
    /// Set while the closure of a transaction is being polled.
    static CURRENT_ATTEMPT: Interrupter;
}

pub(super) fn inside_closure<F: Future>(
    attempt: Interrupter,
    closure: F,
) -> impl Future<Output = F::Output> {
    CURRENT_ATTEMPT.scope(attempt, closure)
}

pub(super) fn reject_nesting() -> Result<(), Error> {
    reject_inside_closure(
        "transactions can't be nested: pass `&tx` to the inner function instead of calling `transact` again",
    )
}

pub(in crate::collections) fn reject_direct_call() -> Result<(), Error> {
    reject_inside_closure(
        "a collection was called directly inside a transaction: go through `tx`, as in `tx.get(&collection, key)`, or make the call outside of `transact`",
    )
}

/// The transaction fails too, even if its closure ignores the error.
fn reject_inside_closure(why: &'static str) -> Result<(), Error> {
    let Ok(attempt) = CURRENT_ATTEMPT.try_with(Interrupter::clone) else { return Ok(()) };
    let error = rejected(why);
    attempt.interrupt(error.clone());
    Err(error)
}

/// Checks that a commit through the handle `transaction` keeps the promises of the handle `collection`.
pub(super) fn check_handles(transaction: &State, collection: &State) -> Result<(), Error> {
    if !std::ptr::eq(transaction.pools(), collection.pools()) {
        return Err(rejected(
            "the collection belongs to another node or connection: create it from the state on which you call `transact`",
        ));
    }
    if !transaction.has_fence_of(collection) {
        return Err(rejected(
            "the collection is fenced by a lock, but the transaction isn't: call `transact` on that lock's `state()`",
        ));
    }
    let strong = Some(ConsistencyLevel::Strong);
    if collection.level == strong && transaction.level != strong {
        return Err(rejected(
            "the collection has the level `Strong`, but the transaction doesn't: call `at_level` before `transact`",
        ));
    }
    Ok(())
}

pub(super) fn attempt_has_ended() -> Error {
    rejected("`tx` was used after its attempt had ended: await all its calls inside the closure")
}

fn rejected(why: &'static str) -> Error {
    Error::new(ErrorKind::Rejected, why)
}
