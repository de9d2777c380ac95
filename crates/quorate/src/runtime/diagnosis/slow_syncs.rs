//! Notices when slow syncs of this node's disk cost the primary its role.

use std::time::Duration;

use quorate_core::{FencingToken, Instant};
use quorate_failover::{FailoverPolicy, FailoverStatus};
use quorate_tokio::internal::DurationHistogram;

/// The disk stays under suspicion for this long after its last slow sync.
const REMEMBERED_FOR: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct SlowSyncs {
    count: u64,
    /// When a slow sync was last counted, and how many there were since the disk was last fast.
    latest: Option<(Instant, u64)>,
    epoch: FencingToken,
    is_blamed: bool,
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
        let slow = self.count_recent(now, syncs, policy.tolerated_silence() / 2);
        let last = status.changes.last();
        let before = std::mem::replace(&mut self.epoch, status.epoch);
        let has_moved =
            last.is_some_and(|it| it.is_automatic && it.from.is_some() && it.epoch > before);
        let is_lost = has_moved || (last.is_some() && status.primary_node.is_none());
        // A pause of the process looks like one slow sync.
        self.is_blamed = slow >= 2 && (self.is_blamed || is_lost);
        self.is_blamed
    }

    /// The number of recent syncs that may have taken longer than `limit`.
    fn count_recent(&mut self, now: Instant, syncs: &DurationHistogram, limit: Duration) -> u64 {
        let slow = syncs.buckets().filter(|(bound, _)| bound.is_none_or(|bound| bound > limit));
        let count = slow.map(|(_, count)| count).sum();
        let new = u64::saturating_sub(count, std::mem::replace(&mut self.count, count));
        self.latest.take_if(|(at, _)| now.since(*at) >= REMEMBERED_FOR);
        let recent = self.latest.map_or(0, |(_, recent)| recent) + new;
        if new > 0 {
            self.latest = Some((now, recent));
        }
        recent
    }
}
