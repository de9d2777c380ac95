//! Finds the expired sessions that a leader proposes to end.

use std::time::Duration;

use quorate_core::{ClusterTime, mutant};

use super::Store;
use super::sessions::Session;
use crate::protocol::command::SessionId;
use crate::protocol::limits::{EXPIRE_MAX, SESSION_KEYS_MAX};

impl Store {
    /// The sessions that have expired at `now`, the earliest deadline first, at most
    /// [`EXPIRE_MAX`](crate::EXPIRE_MAX). O(log sessions + due).
    pub fn sessions_due(&self, now: ClusterTime) -> impl Iterator<Item = SessionId> {
        self.sessions.due(now).take(EXPIRE_MAX)
    }

    /// The sessions for which a leader proposes the next [`Op::ExpireSessions`](crate::Op::ExpireSessions),
    /// `since_election` after it was elected. Also returns whether more sessions are due. O(log sessions + due).
    ///
    /// The clients of a session could not use it while there was no leader, so each session gets its whole TTL after
    /// the election. At most [`SESSION_KEYS_MAX`] keys expire with these sessions.
    #[must_use]
    pub fn sessions_to_end(
        &self,
        now: ClusterTime,
        since_election: Duration,
    ) -> (Vec<SessionId>, bool) {
        self.idle_sessions(now, |_| since_election)
    }

    /// Like [`sessions_to_end`](Self::sessions_to_end), for a leader that knows about earlier terms.
    /// `available_since` tells for how long the cluster has had a leader since a given time. Only that time counts
    /// towards the TTL of a session.
    ///
    /// A leader doesn't know about the time before its process started, so abandoned sessions pile up while nodes are
    /// replaced faster than the TTL. Once less than a quarter of the limit is free, those without keys therefore expire
    /// at their deadline.
    #[must_use]
    pub fn idle_sessions(
        &self,
        now: ClusterTime,
        available_since: impl Fn(ClusterTime) -> Duration,
    ) -> (Vec<SessionId>, bool) {
        let had_time = |id: &SessionId| {
            let Some(Session { ttl_ms, deadline, .. }) = self.session(*id) else { return true };
            let used_at = ClusterTime(deadline.0.saturating_sub(ttl_ms.saturating_mul(1_000)));
            Duration::from_millis(ttl_ms) <= available_since(used_at)
                || mutant!("sessions-end-after-outage")
        };
        let limit = self.limits().sessions_max;
        let is_nearly_full = limit.saturating_sub(self.sessions_len() as u64) < limit / 4;
        let makes_room =
            |id: &SessionId| is_nearly_full && self.session_keys.of(*id).next().is_none();
        let mut ending = Vec::new();
        let mut keys = 0;
        for id in self.sessions.due(now).filter(|id| had_time(id) || makes_room(id)) {
            keys += self.session_keys.of(id).count();
            if ending.len() == EXPIRE_MAX || keys > SESSION_KEYS_MAX {
                return (ending, true);
            }
            ending.push(id);
        }
        (ending, false)
    }

    /// The earliest deadline of a session. Any command can change it.
    #[must_use]
    pub fn session_deadline(&self) -> Option<ClusterTime> {
        self.sessions.deadline()
    }
}
