//! Delays the start of a node whose lease timing has changed.

use quorate_core::LeaseTiming;

/// If the lease timing has changed since the last start, waits until all leases with the old timing have expired.
/// Before it restarted, this node may have acknowledged a heartbeat on which a leader's lease rests. As a voter, it
/// could otherwise let a new leader commit while that lease is still in use.
pub(super) async fn wait_for_old_lease(before: Option<LeaseTiming>, now: LeaseTiming) {
    if let Some(before) = before
        && before != now
        && before != LeaseTiming::NONE
    {
        let wait = before.expires_after();
        tracing::info!(%before, %now, ?wait, "the lease timing changed: waiting for old leases to expire");
        tokio::time::sleep(wait).await;
    }
}
