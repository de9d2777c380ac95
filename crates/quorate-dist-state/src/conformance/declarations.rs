//! The rules for the methods of a link that send nothing: its tasks, its pools and its errors.

use std::sync::Arc;

use quorate_core::Unanswered;
use quorate_kv::{ErrorKind, Failure, NotDone, UnknownOutcome};
use tokio::sync::Notify;
use tokio::time::timeout;

use super::{SOON, expect};
use crate::link::{Link, WriteFailure as _};
use crate::state::State;

pub(super) async fn check<L: Link>(state: &State<L>) -> Result<(), String> {
    spawns(state.link()).await?;
    pools(state)?;
    errors::<L>()
}

async fn spawns(link: &impl Link) -> Result<(), String> {
    let ran = Arc::new(Notify::new());
    let task = || {
        let ran = Arc::clone(&ran);
        async move { ran.notify_one() }
    };
    link.spawn(task());
    expect(timeout(SOON, ran.notified()).await.is_ok(), "`spawn` must run its task")?;

    let spawned = std::thread::scope(|scope| scope.spawn(|| link.spawn(task())).join());
    let has_run = spawned.is_ok() && timeout(SOON, ran.notified()).await.is_ok();
    expect(has_run, "`spawn` must work outside of a runtime: keep a `Handle` in the link")
}

fn pools<L: Link>(state: &State<L>) -> Result<(), String> {
    let clone = state.link().clone();
    let both = state.link().pools().zip(clone.pools());
    let are_shared = both.is_none_or(|(one, other)| one.are_shared_with(other));
    expect(are_shared, "all clones of a link must share their `pools`")
}

fn errors<L: Link>() -> Result<(), String> {
    let unknown = || L::WriteError::from(NotDone::Unknown(UnknownOutcome::Deadline));
    let stays_unknown = unknown().unknown_outcome().is_some()
        && unknown().failure().is_none()
        && L::write_error(unknown()).kind() == ErrorKind::Unknown
        && matches!(unknown().into(), Unanswered::Unknown(_));
    expect(stays_unknown, "an unknown outcome must stay unknown in each conversion of its error")?;

    let failed = || NotDone::Failed(Failure::NoLeader);
    let write = L::WriteError::from(failed());
    let stays_failed = write.unknown_outcome().is_none()
        && write.failure().is_none_or(|failure| *failure == Failure::NoLeader)
        && L::write_error(write).kind() != ErrorKind::Unknown
        && L::read_error(failed().into()).kind() != ErrorKind::Unknown;
    expect(stays_failed, "a failure must keep its meaning in each conversion of its error")
}
