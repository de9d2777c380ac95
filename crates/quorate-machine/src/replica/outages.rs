//! [`Outages`]: the periods in which nobody could renew a session, and what they mean for its expiry.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use quorate_core::{ClusterTime, Term};
use quorate_kv::Session;

/// The times between the entries of two terms, and the pauses of leaders.
#[derive(Debug, Default)]
pub(crate) struct Outages {
    /// The oldest comes first.
    periods: VecDeque<Range<ClusterTime>>,
    /// Earlier outages lie before the snapshot from which this node started, or were forgotten.
    known_since: ClusterTime,
    last_entry: Option<(Term, ClusterTime)>,
}

impl Outages {
    /// An entry of `term` with `time` was applied. A working leader would have left no longer gap than `gap_max`.
    pub(crate) fn applied(&mut self, term: Term, time: ClusterTime, gap_max: Option<Duration>) {
        let Some((last_term, last_time)) = self.last_entry.replace((term, time)) else {
            self.known_since = time;
            return;
        };
        if last_term != term || gap_max.is_some_and(|max| last_time + max < time) {
            self.add(last_time..time);
        }
    }

    pub(crate) fn add(&mut self, mut period: Range<ClusterTime>) {
        // A leader finds its own pause again in the log.
        while let Some(last) = self.periods.back().filter(|last| last.end > period.start) {
            period = period.start.min(last.start)..period.end.max(last.end);
            self.periods.pop_back();
        }
        if self.periods.len() == PERIODS_MAX
            && let Some(oldest) = self.periods.pop_front()
        {
            self.known_since = oldest.end;
        }
        self.periods.push_back(period);
    }

    /// Whether a live holder of the overdue `session` would have renewed it by `now`.
    ///
    /// It gets the second half of the TTL without the known outages. Since there may have been others, this node must
    /// also have seen the cluster work for long enough that a holder has reconnected and retried, which those of all
    /// releases do twenty times per TTL.
    pub(crate) fn left_time_to_renew(&self, session: &Session, now: ClusterTime) -> bool {
        let ttl = Duration::from_millis(session.ttl_ms);
        let before_deadline =
            |ms: u64| ClusterTime(session.deadline.0.saturating_sub(ms.saturating_mul(1_000)));
        let used_at = before_deadline(session.ttl_ms);
        let half_time = before_deadline(session.ttl_ms.div_ceil(2));
        let retry_within = (RECONNECT_WITHIN + ttl / 20).min(ttl);
        self.uptime(half_time, now) >= ttl / 2
            && self.uptime(used_at.max(self.known_since), now) >= retry_within
    }

    fn uptime(&self, from: ClusterTime, now: ClusterTime) -> Duration {
        let periods = self.periods.iter().rev().take_while(|period| period.end > from);
        let down: u64 = periods.map(|it| it.end.0.saturating_sub(it.start.max(from).0)).sum();
        Duration::from_micros(now.0.saturating_sub(from.0).saturating_sub(down))
    }
}

const PERIODS_MAX: usize = 1_024;

/// The time in which a remote client gives up on a silent node and finds another.
const RECONNECT_WITHIN: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    /// The second at which a session ends that was last used at 0, for a node that knows the log from `known_since` on.
    fn end(ttl: u64, known_since: u64, periods: &[(u64, u64)]) -> u64 {
        let at = |second: u64| ClusterTime(second * 1_000_000);
        let session = Session { ttl_ms: ttl * 1_000, deadline: at(ttl), acked: 0 };
        let mut outages = Outages::default();
        outages.applied(Term(1), at(known_since), None);
        for (start, end) in periods {
            outages.add(at(*start)..at(*end));
        }
        (ttl..ttl * 100).find(|now| outages.left_time_to_renew(&session, at(*now))).unwrap()
    }

    #[test]
    fn only_an_outage_in_the_second_half_of_the_ttl_postpones_the_end() {
        assert_eq!(end(600, 0, &[(10, 290)]), 600);
        assert_eq!(end(600, 0, &[(400, 402), (590, 593)]), 605);
        assert_eq!(end(600, 0, &[(10, 5_000)]), 5_300);
        assert_eq!(end(600, 0, &[(410, 500), (400, 500)]), 700);
        assert_eq!(end(4, 0, &[(0, 100)]), 104);
    }

    #[test]
    fn a_successor_sees_the_pause_of_a_leader_as_a_gap_in_the_log() {
        let at = |second: u64| ClusterTime(second * 1_000_000);
        let mut outages = Outages::default();
        for second in [0, 4, 60, 61] {
            outages.applied(Term(1), at(second), Some(Duration::from_secs(6)));
        }
        assert_eq!(outages.uptime(at(0), at(61)), Duration::from_secs(5));
    }

    #[test]
    fn a_leader_that_started_from_a_snapshot_waits_only_for_one_retry() {
        assert_eq!(end(86_400, 80_000, &[]), 86_400);
        assert_eq!(end(86_400, 90_000, &[]), 90_000 + 72 * 60 + 5);
    }
}
