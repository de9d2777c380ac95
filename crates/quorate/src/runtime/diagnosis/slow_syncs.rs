//! Notices when slow syncs of this node's disk cost the primary its role.

use std::time::Duration;

use quorate_core::{FencingToken, Instant};
use quorate_failover::{FailoverPolicy, FailoverStatus};
use quorate_tokio::internal::DurationHistogram;

/// A disk is judged by the syncs of at least this time, so that a hiccup or a pause of the process doesn't count.
const WINDOW: Duration = Duration::from_secs(5);
const WINDOW_SYNCS_MIN: u64 = 3;

/// A loss of the role is blamed on a disk that turns out to be slow within this time.
const BLAMED_WITHIN: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub(super) struct SlowSyncs {
    /// When the current window began, and the counts at that time.
    window: (Instant, Counts),
    /// Whether most syncs of the last window were slow.
    is_slow: bool,
    epoch: FencingToken,
    lost_at: Option<Instant>,
    is_blamed: bool,
}

#[derive(Debug, Default, Clone, Copy)]
struct Counts {
    all: u64,
    slow: u64,
}

impl SlowSyncs {
    /// Whether the role was lost while syncs were slow, and they still are. Call it regularly.
    pub(super) fn cost_the_role(
        &mut self,
        now: Instant,
        syncs: &DurationHistogram,
        policy: &FailoverPolicy,
        status: &FailoverStatus,
    ) -> bool {
        // A renewal waits for the sync in progress, and then for its own.
        self.judge_disk(now, Counts::of(syncs, policy.tolerated_silence() / 2));
        if let Some(last) = status.changes.last() {
            let is_new = std::mem::replace(&mut self.epoch, last.epoch) < last.epoch;
            let has_moved = is_new && last.is_automatic && last.from.is_some();
            if has_moved || status.primary_node.is_none() {
                self.lost_at = Some(now);
            }
        }
        let was_lost = self.lost_at.is_some_and(|at| now.since(at) < BLAMED_WITHIN);
        self.is_blamed = self.is_slow && (self.is_blamed || was_lost);
        self.is_blamed
    }

    fn judge_disk(&mut self, now: Instant, counts: Counts) {
        let (began, before) = self.window;
        let all = counts.all - before.all;
        if now.since(began) >= WINDOW && all >= WINDOW_SYNCS_MIN {
            self.is_slow = counts.slow.saturating_sub(before.slow) > all / 2;
            self.window = (now, counts);
        }
    }
}

impl Counts {
    /// A sync is slow if it certainly took longer than `limit`.
    fn of(syncs: &DurationHistogram, limit: Duration) -> Self {
        let mut counts = Self::default();
        let mut is_slow = false;
        for (upper_bound, count) in syncs.buckets() {
            counts.all += count;
            counts.slow += if is_slow { count } else { 0 };
            is_slow = upper_bound.is_some_and(|bound| bound >= limit);
        }
        counts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_slow_while_most_of_its_syncs_are() {
        let mut disk = SlowSyncs::default();
        let syncs = DurationHistogram::default();
        let windows: [(&[u64], bool); 5] = [
            (&[150, 150, 150], false),
            (&[1, 1, 1, 900, 900], false),
            (&[300, 1, 300], true),
            (&[1], true),
            (&[1, 1], false),
        ];
        for (number, (millis, is_slow)) in (1..).zip(windows) {
            for millis in millis {
                syncs.record(Duration::from_millis(*millis));
            }
            let counts = Counts::of(&syncs, Duration::from_millis(200));
            disk.judge_disk(Instant::from_millis(number * 5_000), counts);
            assert_eq!(disk.is_slow, is_slow, "window {number}");
        }
    }
}
