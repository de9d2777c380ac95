//! The link to one member: round-trip time, packet loss, and the pings of a probe.

use std::time::Duration;

use quorate_core::Instant;

/// The smoothed round-trip time (RFC 6298, section 2) and the recent loss.
///
/// There is one for each member, so values are small integers: microseconds and millionths.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Link {
    /// Zero if not measured.
    smooth: u32,
    spread: u32,
    lost: u32,
    /// Whether the last response exceeded the timeout.
    late: bool,
    /// Whether the last ping got no response.
    missed: bool,
}

impl Link {
    pub(crate) fn rtt(&self) -> Option<Duration> {
        (self.smooth != 0).then(|| Duration::from_micros(self.smooth.into()))
    }

    /// The recent share of unanswered pings, in millionths.
    pub(crate) const fn loss(&self) -> u32 {
        self.lost
    }

    /// Records whether a ping was answered: a moving average of about 16 pings.
    pub(crate) const fn pinged(&mut self, answered: bool) {
        let sample = if answered { 0 } else { MILLION };
        self.lost = (self.lost * 15 + sample) / 16;
        self.missed = !answered;
    }

    pub(crate) const fn missed_last_ping(&self) -> bool {
        self.missed
    }

    /// Records a round trip of `rtt`, for a ping with the given `timeout`. A single late response is ignored
    /// as a pause: otherwise the longer timeout would delay the detection of a crash soon after.
    /// Two late responses in a row mean a slow link.
    pub(crate) fn measured(&mut self, rtt: Duration, timeout: Duration) {
        let late = rtt > timeout;
        let was_late = std::mem::replace(&mut self.late, late);
        if late && !was_late {
            return;
        }
        let rtt = u32::try_from(rtt.as_micros()).unwrap_or(u32::MAX / 8).clamp(1, u32::MAX / 8);
        if self.smooth == 0 {
            self.smooth = rtt;
            self.spread = rtt / 2;
            return;
        }
        self.spread = self.spread / 4 * 3 + self.smooth.abs_diff(rtt) / 4;
        self.smooth = (self.smooth - self.smooth / 8 + rtt / 8).max(1);
    }

    /// The timeout for a response, between `floor` and `ceiling`.
    pub(crate) fn timeout(&self, floor: Duration, ceiling: Duration) -> Duration {
        if self.smooth == 0 {
            return floor;
        }
        let micros = u64::from(self.smooth) + u64::from(self.spread) * 4;
        Duration::from_micros(micros).min(ceiling).max(floor)
    }
}

/// When each ping of a probe was sent. The pings have consecutive sequence numbers from the probe's
/// own number. A response therefore identifies its ping, and a link slower than the timeout is still
/// measured.
#[derive(Debug, Clone, Default)]
pub(crate) struct Pings {
    sent_at: [Instant; TIMEOUTS as usize],
    sent: u32,
}

impl Pings {
    /// Records one more ping. Returns the number of pings before it.
    pub(crate) fn push(&mut self, now: Instant) -> u32 {
        let before = self.sent;
        if let Some(at) = self.sent_at.get_mut(before as usize) {
            *at = now;
            self.sent += 1;
        }
        before
    }

    /// When ping `seq` was sent, if it belongs to probe `probe`.
    pub(crate) fn sent_at(&self, probe: u32, seq: u32) -> Option<Instant> {
        let index = seq.wrapping_sub(probe);
        (index < self.sent).then(|| self.sent_at[index as usize])
    }

    pub(crate) const fn sent(&self) -> u32 {
        self.sent
    }
}

/// The number of timeouts after which a probe has failed. At 25 % packet loss, four pings and three relays leave one
/// probe in 85 unanswered. Observers then decide about the suspicion.
pub(crate) const TIMEOUTS: u32 = 4;

const MILLION: u32 = 1_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_link_measures_round_trip_time_and_loss() {
        let mut link = Link::default();
        assert_eq!(link.rtt(), None);
        for _ in 0..200 {
            link.measured(Duration::from_millis(40), Duration::from_secs(1));
            link.pinged(false);
        }
        let rtt = link.rtt().expect("it was measured");
        assert!(rtt.abs_diff(Duration::from_millis(40)) < Duration::from_millis(1), "{rtt:?}");
        assert!(link.loss() > 990_000, "{}", link.loss());
        for _ in 0..200 {
            link.pinged(true);
        }
        assert!(link.loss() < 1_000, "{}", link.loss());
        let floor = Duration::from_millis(5);
        let ceiling = Duration::from_millis(500);
        assert!(link.timeout(floor, ceiling) < Duration::from_millis(60));
        assert_eq!(link.timeout(ceiling, ceiling), ceiling);
    }
}
