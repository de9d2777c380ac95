//! The expiry of sessions by the rules of 0.1.1, for programs that run a [`Store`] on their own log.

use std::time::Duration;

use quorate_core::ClusterTime;

use crate::protocol::command::SessionId;
use crate::store::Store;

impl Store {
    /// As [`idle_sessions`](Self::idle_sessions), but each session gets its whole TTL after the election.
    #[deprecated(note = "use `sessions_to_expire`")]
    #[expect(deprecated)]
    #[must_use]
    pub fn sessions_to_end(
        &self,
        now: ClusterTime,
        since_election: Duration,
    ) -> (Vec<SessionId>, bool) {
        self.idle_sessions(now, |_| since_election)
    }

    /// As [`sessions_to_expire`](Self::sessions_to_expire). `available_since` tells for how long the cluster has had a
    /// leader since a given time, and only that time counts towards a TTL. Once less than a quarter of the limit is
    /// free, sessions without keys expire at their deadline.
    #[deprecated(note = "use `sessions_to_expire`")]
    #[must_use]
    pub fn idle_sessions(
        &self,
        now: ClusterTime,
        available_since: impl Fn(ClusterTime) -> Duration,
    ) -> (Vec<SessionId>, bool) {
        let limit = self.limits().sessions_max;
        let is_nearly_full = limit.saturating_sub(self.sessions_len() as u64) < limit / 4;
        self.sessions_to_expire(now, |id, session| {
            let used_at = session.deadline.0.saturating_sub(session.ttl_ms.saturating_mul(1_000));
            Duration::from_millis(session.ttl_ms) <= available_since(ClusterTime(used_at))
                || (is_nearly_full && self.count_keys_of(id) == 0)
        })
    }
}
