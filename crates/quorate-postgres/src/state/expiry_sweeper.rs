//! The task that closes expired sessions and deletes old changes. Every process runs one.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use quorate_dist_state::{Command, Op, SessionId};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::Shared;
use super::rows::unsigned;
use crate::connection::{Fault, param};
use crate::scan_pace::ScanPace;

/// When this process first saw each idle session at its version.
type Idle = BTreeMap<(SessionId, i64), Instant>;

pub(super) async fn run(shared: Weak<Shared>) {
    let mut idle = Idle::new();
    let full_scans = ScanPace::new(EVERY / 2);
    let mut has_warned = false;
    for round in 0_u64.. {
        let Some(shared) = shared.upgrade() else { return };
        let swept = async {
            // After an error the timing starts over, because the sessions could not be renewed either.
            idle = expire(&shared, std::mem::take(&mut idle), &full_scans).await?;
            if round % TRIM_ROUNDS == 0 {
                shared.locks.background().run("quorate_trim", &[]).await?;
                shared.locks.sweep_if_due();
            }
            Ok::<_, Fault>(())
        };
        let error = swept.await.err();
        if !has_warned && let Some(error) = &error {
            tracing::warn!(%error, "could not delete expired sessions and old changes; retrying");
        }
        has_warned = error.is_some();
        drop(shared);
        sleep(EVERY).await;
    }
}

/// A session expires once it has been idle for its TTL by the server's clock, and for half of that by ours. So neither a
/// jump of the server's clock nor an outage ends a session whose process renews it. After 5 more minutes, the
/// server's clock is enough, so that short-lived programs clean up, too.
async fn expire(shared: &Shared, before: Idle, full_scans: &ScanPace) -> Result<Idle, Fault> {
    let full_scan = full_scans.try_begin();
    // Others notice the expiry of a session only if it has keys.
    let only_with_keys = full_scan.is_none();
    let rows =
        shared.locks.background().read("quorate_idle_sessions", &[param(&only_with_keys)]).await;
    if let Some(began) = full_scan {
        full_scans.end(began);
    }
    let mut idle = if only_with_keys { before.clone() } else { Idle::new() };
    let mut closing = JoinSet::new();
    for row in rows? {
        let session = SessionId(unsigned(&row, "id"));
        let version = row.get("version");
        let since = before.get(&(session, version)).copied().unwrap_or_else(Instant::now);
        idle.insert((session, version), since);
        let is_silent = since.elapsed() >= Duration::from_millis(unsigned(&row, "ttl_ms") / 2);
        let overdue_seconds: f64 = row.get("overdue");
        if overdue_seconds > 0.0 && is_silent || overdue_seconds > ABANDONED_AFTER.as_secs_f64() {
            let writer = shared.writer.clone();
            let command = Command { tag: None, op: Op::CloseSession { session } };
            closing.spawn(async move {
                writer.write(command, Some(version), Instant::now() + CLOSE_WITHIN).await
            });
        }
    }
    for closed in closing.join_all().await {
        closed?;
    }
    Ok(idle)
}

const EVERY: Duration = Duration::from_millis(500);
const ABANDONED_AFTER: Duration = Duration::from_secs(300);
const TRIM_ROUNDS: u64 = 4;
const CLOSE_WITHIN: Duration = Duration::from_secs(5);
