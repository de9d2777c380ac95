//! The task that closes expired sessions, and deletes overdue keys and old changes. Every process runs one, and
//! `sql/expiry.sql` decides which sessions have expired.

use std::sync::Weak;
use std::time::Duration;

use quorate_kv::{Command, Op, SessionId};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::Shared;
use super::key_expiry::expire_earliest;
use super::write_batching::Writer;
use crate::connection::{Fault, RESPONSE_WITHIN, param};

pub(super) async fn run(shared: Weak<Shared>) {
    // The sweeps continue beside a long series of closes, because a gap would count as an outage.
    let mut closing = JoinSet::new();
    let mut has_warned = false;
    for round in 0_u64.. {
        let Some(shared) = shared.upgrade() else { return };
        let swept = async {
            let closed = closing.try_join_next().and_then(Result::ok);
            let expired = sweep(&shared, if closing.is_empty() { SESSIONS_MAX } else { 0 }).await?;
            if !expired.is_empty() {
                let writer = shared.writer.clone();
                closing.spawn(async move { close(&writer, &expired).await });
            }
            if round % TRIM_ROUNDS == 0 {
                shared.locks.background().run("quorate_trim", &[]).await?;
                shared.locks.sweep_if_due();
            }
            closed.transpose()?;
            expire_keys(&shared).await
        };
        let has_backlog = swept.await;
        if !has_warned && let Err(error) = &has_backlog {
            tracing::warn!(%error, "could not delete expired sessions, expired keys and old changes; retrying");
        }
        has_warned = has_backlog.is_err();
        drop(shared);
        if !has_backlog.unwrap_or(false) {
            sleep(EVERY).await;
        }
    }
}

/// Deletes overdue keys for at most one round. Returns whether more are due.
async fn expire_keys(shared: &Shared) -> Result<bool, Fault> {
    let began = Instant::now();
    while expire_earliest(shared.locks.background()).await? {
        if began.elapsed() >= EVERY {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Checks up to `limit` sessions that are due, and returns the expired ones with their versions.
async fn sweep(shared: &Shared, limit: i64) -> Result<Vec<(SessionId, i64)>, Fault> {
    let row = shared.locks.background().call("quorate_sweep_sessions", &[param(&limit)]).await?;
    let ids: Vec<i64> = row.get("ids");
    let versions: Vec<i64> = row.get("versions");
    Ok(ids.into_iter().map(|id| SessionId(id.unsigned_abs())).zip(versions).collect())
}

/// Closes the sessions that still have these versions. A close loads all keys of its session, and other writes wait for
/// it, so the groups grow only while they are fast.
async fn close(writer: &Writer, mut sessions: &[(SessionId, i64)]) -> Result<(), Fault> {
    let mut size = GROUP_MIN;
    while !sessions.is_empty() {
        let (group, rest) = sessions.split_at(size.min(sessions.len()));
        let began = Instant::now();
        let mut closing = JoinSet::new();
        for &(session, version) in group {
            let writer = writer.clone();
            let command = Command { tag: None, op: Op::CloseSession { session } };
            closing.spawn(async move {
                writer.write(command, Some(version), began + RESPONSE_WITHIN).await
            });
        }
        for closed in closing.join_all().await {
            closed?;
        }
        size = next_group_size(size, began.elapsed());
        sessions = rest;
    }
    Ok(())
}

fn next_group_size(size: usize, took: Duration) -> usize {
    let next = if took < EVERY { size * 2 } else { size / 2 };
    next.clamp(GROUP_MIN, GROUP_MAX)
}

const EVERY: Duration = Duration::from_millis(500);
const TRIM_ROUNDS: u64 = 4;
const SESSIONS_MAX: i64 = 4_096;
const GROUP_MIN: usize = 2;
const GROUP_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_of_closes_grow_only_while_they_are_fast() {
        for (size, millis, next) in [(2, 10, 4), (256, 10, 256), (64, 900, 32), (2, 4_000, 2)] {
            assert_eq!(next_group_size(size, Duration::from_millis(millis)), next);
        }
    }
}
