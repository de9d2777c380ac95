//! [`Lease`]: how long the holder of a lock or session may rely on it, and when to renew it.

use std::time::Duration;

use crate::time::Instant;

/// How long a holder may rely on a lock with the TTL `ttl`, counted from just before it sent the last acknowledged
/// request that acquired or extended the lock.
///
/// The margin of a fifth keeps two holders apart as long as clock rates differ by less than 20 %. Clocks that are
/// being slewed in opposite directions differ by up to 18 %.
#[must_use]
pub fn certain(ttl: Duration) -> Duration {
    ttl / 5 * 4
}

/// The holder's view of something that expires unless it is renewed: a lock, a session or the role of the primary.
///
/// A lease has no clock and sends nothing. Its driver reports when it sends a renewal and which renewals were
/// acknowledged. All times count from when a request was *sent*, because the service may have started the TTL at any
/// moment after that.
///
/// ```
/// use std::time::Duration;
/// use quorate_core::{Instant, Lease};
///
/// let at = Instant::from_millis;
/// let mut lease = Lease::new(Duration::from_secs(30), at(0));
/// assert_eq!((lease.renew_at(), lease.until()), (at(10_000), at(24_000)));
/// lease.renewing(at(10_000)); // send the request
/// lease.renewed(at(10_000)); // its response has arrived
/// assert_eq!(lease.until(), at(34_000));
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lease {
    ttl: Duration,
    /// When the newest acknowledged request was sent.
    since: Option<Instant>,
    is_lost: bool,
    /// No renewal is sent before then, because the previous one may still be acknowledged.
    retry_at: Instant,
    interval: Duration,
    retry: Duration,
}

impl Lease {
    /// A lease that was granted for `ttl` in response to a request sent at `sent`.
    #[must_use]
    pub fn new(ttl: Duration, sent: Instant) -> Self {
        Self { since: Some(sent), ..Self::unconfirmed(ttl) }
    }

    /// A lease that began at an unknown time. The holder can rely on it only after a renewal.
    #[must_use]
    pub fn unconfirmed(ttl: Duration) -> Self {
        let interval = ttl / 3;
        let retry = ttl / 20;
        Self { ttl, since: None, is_lost: false, retry_at: Instant::ZERO, interval, retry }
    }

    /// Renews every `interval`, and repeats an unacknowledged renewal after `retry`. The defaults are a third and a
    /// twentieth of the TTL.
    #[must_use]
    pub const fn with_intervals(self, interval: Duration, retry: Duration) -> Self {
        Self { interval, retry, ..self }
    }

    /// The TTL.
    #[must_use]
    pub const fn ttl(&self) -> Duration {
        self.ttl
    }

    /// When the newest acknowledged request was sent; `None` if the lease is unconfirmed or lost.
    #[must_use]
    #[expect(clippy::missing_const_for_fn, reason = "`const` would be a promise in the public API")]
    pub fn since(&self) -> Option<Instant> {
        if self.is_lost { None } else { self.since }
    }

    /// The holder may rely on the lease until then. [`Instant::ZERO`] if the lease is unconfirmed or lost.
    #[must_use]
    pub fn until(&self) -> Instant {
        self.stop_at(Duration::ZERO)
    }

    /// When work that needs `time_to_stop` must begin to stop, so that it has ended by [`until`](Self::until).
    #[must_use]
    pub fn stop_at(&self, time_to_stop: Duration) -> Instant {
        let usable = certain(self.ttl).saturating_sub(time_to_stop);
        self.since().map_or(Instant::ZERO, |since| since + usable)
    }

    /// Whether new work may begin under the lease: at most a third of the TTL has passed. Otherwise renew it first,
    /// because too little time may be left for the next renewal.
    #[must_use]
    pub fn is_fresh(&self, now: Instant) -> bool {
        self.since().is_some_and(|since| now.since(since) <= self.ttl / 3)
    }

    /// When the next renewal is due.
    #[must_use]
    pub fn renew_at(&self) -> Instant {
        self.since.map_or(Instant::ZERO, |since| since + self.interval).max(self.retry_at)
    }

    /// How long a driver waits for the response to a renewal before it sends another one. A later response still counts.
    #[must_use]
    pub const fn renewal_timeout(&self) -> Duration {
        self.interval
    }

    /// A renewal is sent at `now`. The next one is due soon, unless this one is acknowledged.
    pub fn renewing(&mut self, now: Instant) {
        self.retry_at = now + self.retry;
    }

    /// The renewal that was sent at `sent` was acknowledged. Responses may arrive in any order.
    pub fn renewed(&mut self, sent: Instant) {
        self.since = self.since.max(Some(sent));
    }

    /// The lease has ended. A late response to an earlier renewal does not revive it.
    pub const fn lose(&mut self) {
        self.is_lost = true;
    }

    /// Whether [`lose`](Self::lose) was called. A lease that is merely overdue can still be renewed.
    #[must_use]
    pub const fn is_lost(&self) -> bool {
        self.is_lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(millis: u64) -> Instant {
        Instant::from_millis(millis)
    }

    fn lease(ttl_ms: u64, sent_ms: u64) -> Lease {
        Lease::new(Duration::from_millis(ttl_ms), at(sent_ms))
    }

    #[test]
    fn a_holder_relies_on_four_fifths_of_the_ttl() {
        assert_eq!(lease(100, 7).until(), at(87));
        assert_eq!(lease(10_000, 5_000).until(), at(13_000));
        assert_eq!(lease(86_400_000, 0).until(), at(69_120_000));
        assert_eq!(lease(1_500, 1_000).stop_at(Duration::from_millis(500)), at(1_700));
        assert_eq!(Lease::new(Duration::MAX, at(1)).until(), Instant::FAR);
    }

    #[test]
    fn a_holder_with_a_slow_clock_stops_before_the_service_expires_its_lease() {
        // The holder's clock runs 19 % slower: it shows 8,100 ms when the service has counted 10 s.
        assert!(lease(10_000, 0).until() < at(8_100));
    }

    #[test]
    fn a_lease_is_fresh_for_a_third_of_the_ttl() {
        let mut lease = lease(9_000, 1_000);
        assert!(lease.is_fresh(at(4_000)) && !lease.is_fresh(at(4_001)));
        lease.renewed(at(4_001));
        assert!(lease.is_fresh(at(7_001)));
    }

    #[test]
    fn an_unconfirmed_lease_gives_no_time_even_right_after_boot() {
        let mut lease = Lease::unconfirmed(Duration::from_secs(3_600));
        assert!(!lease.is_fresh(at(0)));
        assert_eq!((lease.until(), lease.renew_at()), (at(0), at(0)));
        lease.renewed(at(1_000));
        assert_eq!(lease.until(), at(2_881_000));
    }

    #[test]
    fn renewals_count_from_the_request_and_repeat_until_one_is_acknowledged() {
        let mut lease = lease(6_000, 1_000);
        assert_eq!(lease.renew_at(), at(3_000));
        lease.renewing(at(3_000));
        assert_eq!((lease.renew_at(), lease.until()), (at(3_300), at(5_800)));
        lease.renewing(at(3_300));
        lease.renewed(at(3_300));
        // The response to the first request arrives last.
        lease.renewed(at(3_000));
        assert_eq!((lease.renew_at(), lease.until()), (at(5_300), at(8_100)));
    }

    #[test]
    fn a_late_response_does_not_revive_a_lost_lease() {
        let mut lease = lease(6_000, 1_000);
        lease.lose();
        lease.renewed(at(1_500));
        assert!(!lease.is_fresh(at(1_500)));
        assert_eq!(lease.until(), at(0));
    }
}
