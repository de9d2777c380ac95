//! Finds the expired sessions that a leader proposes to end.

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

    /// The sessions for which a leader proposes the next [`Op::ExpireSessions`](crate::Op::ExpireSessions), and whether
    /// more are due. At most [`SESSION_KEYS_MAX`] keys expire with them. O(log sessions + due).
    ///
    /// `may_expire` is asked about each overdue session, so that the leader can spare one whose holder could not renew
    /// it during an outage.
    #[must_use]
    pub fn sessions_to_expire(
        &self,
        now: ClusterTime,
        may_expire: impl Fn(SessionId, &Session) -> bool,
    ) -> (Vec<SessionId>, bool) {
        let expires = |id: &SessionId| {
            self.session(*id).is_none_or(|session| may_expire(*id, &session))
                || mutant!("sessions-end-after-outage")
        };
        let mut ending = Vec::new();
        let mut keys = 0;
        for id in self.sessions.due(now).filter(expires) {
            keys += self.count_keys_of(id);
            if ending.len() == EXPIRE_MAX || keys > SESSION_KEYS_MAX {
                return (ending, true);
            }
            ending.push(id);
        }
        (ending, false)
    }

    fn count_keys_of(&self, session: SessionId) -> usize {
        self.session_keys.of(session).count()
    }

    /// Whether any key ends with a session.
    #[must_use]
    pub const fn has_session_keys(&self) -> bool {
        self.session_keys.bytes() > 0
    }

    /// The earliest deadline of a session. Any command can change it.
    #[must_use]
    pub fn session_deadline(&self) -> Option<ClusterTime> {
        self.sessions.deadline()
    }
}
