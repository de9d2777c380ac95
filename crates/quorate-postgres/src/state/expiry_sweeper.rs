//! The task that closes expired sessions and deletes old changes. Every process runs one.

use std::ops::Range;
use std::sync::Weak;
use std::time::Duration;

use quorate_dist_state::{Command, Op, SessionId};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::Shared;
use super::rows::unsigned;
use crate::connection::{Fault, param};
use crate::scan_pace::ScanPace;

pub(super) async fn run(shared: Weak<Shared>) {
    let mut clock = None;
    let full_scans = ScanPace::new(EVERY / 2);
    let mut has_warned = false;
    for round in 0_u64.. {
        let Some(shared) = shared.upgrade() else { return };
        let swept = async {
            // After an error the timing starts over, because the sessions could not be renewed either.
            clock = Some(expire(&shared, clock.take(), &full_scans).await?);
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

/// A session expires once it has been idle for its TTL by the server's clock, and that clock has been steady for the last
/// half of this time. So neither a jump of the clock nor an outage ends a session whose process renews it. After 5 more
/// minutes, the server's clock is enough, so that short-lived programs clean up, too.
///
/// An outage of writes alone doesn't show in these readings, so it can end a session.
async fn expire(
    shared: &Shared,
    before: Option<SteadyClock>,
    full_scans: &ScanPace,
) -> Result<SteadyClock, Fault> {
    let full_scan = full_scans.try_begin();
    // Others notice the expiry of a session only if it has keys.
    let only_with_keys = full_scan.is_none();
    let sent = Instant::now();
    let lane = shared.locks.background();
    let rows = lane.read("quorate_overdue_sessions", &[param(&only_with_keys)]).await;
    if let Some(began) = full_scan {
        full_scans.end(began);
    }
    let rows = rows?;
    let server_time = rows.first().map_or(f64::NAN, |row| row.get("clock"));
    let clock = SteadyClock::after(before, server_time, sent..Instant::now());
    let mut expired = Vec::new();
    for row in rows {
        let Some(overdue_seconds) = row.get::<_, Option<f64>>("overdue") else { continue };
        let session = SessionId(unsigned(&row, "id"));
        let version = row.get("version");
        let is_silent = clock.steady_for() >= Duration::from_millis(unsigned(&row, "ttl_ms") / 2);
        if is_silent || overdue_seconds > ABANDONED_AFTER.as_secs_f64() {
            expired.push((session, version));
        }
    }
    close(shared, &expired).await?;
    Ok(clock)
}

/// Closes the sessions that still have these versions. A close loads all keys of its session, and other writes wait for
/// it, so the groups grow only while they are fast.
async fn close(shared: &Shared, mut sessions: &[(SessionId, i64)]) -> Result<(), Fault> {
    let mut size = GROUP_MIN;
    while !sessions.is_empty() {
        let (group, rest) = sessions.split_at(size.min(sessions.len()));
        let began = Instant::now();
        let mut closing = JoinSet::new();
        for &(session, version) in group {
            let writer = shared.writer.clone();
            let command = Command { tag: None, op: Op::CloseSession { session } };
            closing.spawn(async move {
                writer.write(command, Some(version), began + CLOSE_WITHIN).await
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
    let next = if took < GROUP_WITHIN { size * 2 } else { size / 2 };
    next.clamp(GROUP_MIN, GROUP_MAX)
}

/// For how long the server has been responding, without a jump of its clock.
#[derive(Clone, Copy)]
struct SteadyClock {
    since: Instant,
    /// The server's last reading, in seconds, and when the query for it was sent.
    server_time: f64,
    sent: Instant,
}

impl SteadyClock {
    /// Adds the reading `server_time`, which the server took during `query`.
    fn after(before: Option<Self>, server_time: f64, query: Range<Instant>) -> Self {
        // Only a jump ahead could end a session early. The factor allows for clocks that are being slewed.
        let is_steady = |before: &Self| {
            server_time - before.server_time <= (query.end - before.sent).as_secs_f64() * 1.25
        };
        let was_silent = query.end - query.start > READING_MAX;
        let since = before
            .filter(|before| is_steady(before) && !was_silent)
            .map_or(query.end, |before| before.since);
        Self { since, server_time, sent: query.start }
    }

    fn steady_for(self) -> Duration {
        self.sent.saturating_duration_since(self.since)
    }
}

const EVERY: Duration = Duration::from_millis(500);
const ABANDONED_AFTER: Duration = Duration::from_secs(300);
const TRIM_ROUNDS: u64 = 4;
const CLOSE_WITHIN: Duration = Duration::from_secs(5);
const GROUP_MIN: usize = 2;
const GROUP_MAX: usize = 256;
const GROUP_WITHIN: Duration = Duration::from_millis(500);

/// A reading that takes longer has waited for the end of an outage, in which no session could be renewed.
const READING_MAX: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reading_that_hangs_restarts_the_steady_time() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let before = SteadyClock::after(None, 0.0, at(0)..at(0));
        assert_eq!(
            SteadyClock::after(Some(before), 69.0, at(60)..at(69)).steady_for().as_secs(),
            0
        );
    }

    #[test]
    fn groups_of_closes_grow_only_while_they_are_fast() {
        for (size, millis, next) in [(2, 10, 4), (256, 10, 256), (64, 900, 32), (2, 4_000, 2)] {
            assert_eq!(next_group_size(size, Duration::from_millis(millis)), next);
        }
    }

    #[test]
    fn only_a_jump_ahead_restarts_the_steady_time() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut clock = None;
        for (second, server_time, steady_for) in [
            (0, 1_000.0, 0),
            (10, 1_010.0, 10),
            (20, 1_022.0, 20),
            (30, 900.0, 30),
            (40, 915.0, 0),
            (50, 925.0, 10),
        ] {
            let next = SteadyClock::after(clock, server_time, at(second)..at(second));
            assert_eq!(next.steady_for().as_secs(), steady_for, "at {second} s");
            clock = Some(next);
        }
    }
}
