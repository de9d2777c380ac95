//! Client sessions: they expire after their TTL, and make retries safe until then.

use std::time::Duration;

use imbl::{OrdMap, OrdSet};
use quorate_core::{ClusterTime, mutant};
use serde::{Deserialize, Serialize};

use super::deduplication::{AnswerMap, Answers};
use crate::digest::Digest;
use crate::protocol::command::{SessionId, Tag};
use crate::protocol::limits::{Limits, SEQ_WINDOW};
use crate::protocol::reply::{Rejection, Reply};

/// An open session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// The minimum TTL after the last use, in cluster time.
    pub ttl_ms: u64,
    /// The session expires at this time.
    ///
    /// Invariant: between `ttl_ms` and 17/16 of `ttl_ms` after the last use.
    pub deadline: ClusterTime,
    /// The highest number that the client has acknowledged.
    pub acked: u64,
}

impl Session {
    /// Extends the session after a use at `now`.
    fn touch(&mut self, now: ClusterTime) {
        // The deadline moves in steps of 1/16 of the TTL. Most uses of a busy session therefore change neither the
        // deadline nor the index of deadlines.
        let ttl = Duration::from_millis(self.ttl_ms);
        if now + ttl > self.deadline {
            self.deadline = now + ttl + ttl / 16;
        }
    }
}

/// All open sessions and their stored responses.
#[derive(Clone, Default)]
pub(crate) struct Sessions {
    map: OrdMap<SessionId, Session>,
    /// Invariant: the highest session ID so far.
    last: SessionId,
    answers: Answers,
    /// Invariant: the deadlines of all sessions in `map`, in order. Not in the image, because a
    /// restore computes it.
    due: OrdSet<(ClusterTime, SessionId)>,
    /// Invariant: the sum of the digests of all sessions in `map`.
    sum: u64,
}

impl Sessions {
    /// Restores the sessions in `map` with their responses. O(sessions + responses).
    pub(crate) fn restore(
        map: OrdMap<SessionId, Session>,
        last: SessionId,
        answers: AnswerMap,
    ) -> Self {
        let due = map.iter().map(|(id, session)| (session.deadline, *id)).collect();
        let sum = map.iter().fold(0, |sum: u64, (id, s)| sum.wrapping_add(session_digest(*id, s)));
        Self { map, last, answers: Answers::restore(answers), due, sum }
    }

    pub(crate) const fn map(&self) -> &OrdMap<SessionId, Session> {
        &self.map
    }

    pub(crate) const fn last(&self) -> SessionId {
        self.last
    }

    pub(crate) const fn answers(&self) -> &Answers {
        &self.answers
    }

    pub(crate) const fn digest(&self, digest: Digest) -> Digest {
        digest.word(self.last.0).word(self.sum).word(self.answers.sum())
    }

    /// Opens a session for the log entry at `index`.
    pub(crate) fn open(
        &mut self,
        index: u64,
        ttl_ms: u64,
        now: ClusterTime,
        limits: &Limits,
    ) -> Result<SessionId, Rejection> {
        if self.map.len() as u64 >= limits.sessions_max {
            return Err(Rejection::TooManySessions { limit: limits.sessions_max });
        }
        // The index of the entry is the ID. After a recovery, a new log starts again at low indexes; then the next free
        // ID is used.
        let id = SessionId(index.max(self.last.0.saturating_add(1)));
        self.last = id;
        let mut session = Session { ttl_ms, deadline: ClusterTime::ZERO, acked: 0 };
        session.touch(now);
        self.insert(id, session);
        Ok(id)
    }

    /// Extends the session after a use; `None` if it is not open.
    pub(crate) fn touch(&mut self, id: SessionId, now: ClusterTime) -> Option<Session> {
        self.update(id, |session| session.touch(now))
    }

    /// Closes the session. Returns whether it was open.
    pub(crate) fn close(&mut self, id: SessionId) -> bool {
        let Some(session) = self.remove(id) else { return false };
        self.answers.delete(id, session.acked.saturating_add(1), u64::MAX);
        true
    }

    /// Closes the sessions in `ids` that have expired at `now`. Returns them.
    pub(crate) fn expire(&mut self, ids: &[SessionId], now: ClusterTime) -> Vec<SessionId> {
        let mut ended = Vec::new();
        for id in ids {
            let is_due = self.map.get(id).is_some_and(|session| session.deadline <= now)
                || mutant!("session-ended-early");
            if is_due && self.close(*id) {
                ended.push(*id);
            }
        }
        ended
    }

    /// The sessions that have expired at `now`. O(log sessions + due).
    pub(crate) fn due(&self, now: ClusterTime) -> impl Iterator<Item = SessionId> {
        let until = (now, SessionId(u64::MAX));
        self.due.range(..=until).map(|(_, id)| *id)
    }

    /// The earliest deadline.
    pub(crate) fn deadline(&self) -> Option<ClusterTime> {
        self.due.get_min().map(|(deadline, _)| *deadline)
    }

    /// Checks a tagged command and returns its stored response. `None` means that the command is new and must be
    /// executed.
    pub(crate) fn check(
        &mut self,
        tag: Tag,
        fingerprint: u64,
        now: ClusterTime,
    ) -> Result<Option<Reply>, Rejection> {
        let mut before = 0;
        let used = self.update(tag.session, |session| {
            session.touch(now);
            before = session.acked;
            session.acked = before.max(tag.acked);
        });
        let acked = used.ok_or(Rejection::SessionExpired)?.acked;
        if acked > before {
            self.answers.delete(tag.session, before.saturating_add(1), acked);
        }
        if tag.seq <= acked {
            return Err(Rejection::SeqForgotten);
        }
        if tag.seq - acked > SEQ_WINDOW {
            return Err(Rejection::SeqTooFar { acked });
        }
        self.answers.find(tag, fingerprint)
    }

    /// Stores the response to the command with `tag`.
    pub(crate) fn store_answer(
        &mut self,
        tag: Tag,
        fingerprint: u64,
        reply: &Reply,
        limits: &Limits,
    ) {
        self.answers.store(tag, fingerprint, reply, limits.answer_bytes_max);
    }

    fn update(&mut self, id: SessionId, change: impl FnOnce(&mut Session)) -> Option<Session> {
        let session = self.map.get_mut(&id)?;
        let old = *session;
        change(session);
        let new = *session;
        if new != old {
            self.sum = self
                .sum
                .wrapping_sub(session_digest(id, &old))
                .wrapping_add(session_digest(id, &new));
        }
        if new.deadline != old.deadline {
            self.due.remove(&(old.deadline, id));
            self.due.insert((new.deadline, id));
        }
        Some(new)
    }

    fn insert(&mut self, id: SessionId, session: Session) {
        self.sum = self.sum.wrapping_add(session_digest(id, &session));
        self.due.insert((session.deadline, id));
        self.map.insert(id, session);
    }

    fn remove(&mut self, id: SessionId) -> Option<Session> {
        let session = self.map.remove(&id)?;
        self.sum = self.sum.wrapping_sub(session_digest(id, &session));
        self.due.remove(&(session.deadline, id));
        Some(session)
    }
}

/// The part of a session in the digest of the store.
fn session_digest(id: SessionId, session: &Session) -> u64 {
    let Session { ttl_ms, deadline, acked } = session;
    Digest::new("session").word(id.0).word(*ttl_ms).word(deadline.0).word(*acked).finish()
}
