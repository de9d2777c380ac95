//! A partial [`Store`], for a state that lives in a database: load the rows that a command names, apply the command, and
//! write back what has changed. The database then needs none of the store's rules.

use std::collections::BTreeMap;

use bytes::Bytes;
use imbl::OrdMap;
use quorate_core::{Applied, ClusterTime, FencingToken, LogId};
use serde::{Deserialize, Serialize};

use super::Store;
use super::deduplication::{AnswerMap, StoredAnswer};
use super::inline_key::Key;
use super::keys::Keys;
use super::sessions::{Session, Sessions};
use crate::protocol::command::SessionId;
use crate::protocol::item::{Item, Revision};
use crate::protocol::limits::{LOCK_TTL_MS_MAX, Limits};
use crate::protocol::lock_op::LockOp;

/// The part of a state that some commands depend on. Whatever is missing counts as absent.
#[derive(Debug, Clone, Default)]
pub struct Rows {
    /// The keys that the commands name, each with the session that it ends with. To add a key to a session or to close it,
    /// all keys of that session are needed, too.
    pub keys: BTreeMap<Bytes, (Item, Option<SessionId>)>,
    /// The sessions that the commands name.
    pub sessions: BTreeMap<SessionId, SessionRow>,
    /// The held locks that the commands depend on.
    pub locks: BTreeMap<FencingToken, Bytes>,
}

/// An open session with its stored responses.
#[derive(Clone, Serialize, Deserialize)]
pub struct SessionRow {
    session: Session,
    answers: Vec<(u64, StoredAnswer)>,
}

impl SessionRow {
    /// The TTL of the session.
    #[must_use]
    pub const fn ttl_ms(&self) -> u64 {
        self.session.ttl_ms
    }

    /// Applies [`Reply::renumber`](crate::Reply::renumber) to the stored responses.
    pub fn renumber(&mut self, renumber: &impl Fn(Revision) -> Revision) {
        let replies = self.answers.iter_mut().filter_map(|(_, answer)| answer.reply.as_mut());
        for reply in replies {
            reply.renumber(renumber);
        }
    }
}

impl std::fmt::Debug for SessionRow {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SessionRow").field("session", &self.session).finish_non_exhaustive()
    }
}

impl Store {
    /// A store at `revision` that contains only `rows`. Apply commands at the time zero: the database expires sessions
    /// and locks itself. A new session gets the log index of its command as its ID, or the next higher one.
    #[must_use]
    pub fn from_rows(limits: Limits, revision: Revision, rows: Rows) -> Self {
        let mut store = Self { format: 4, ..Self::new(limits) };
        let mut items = OrdMap::new();
        let mut sessions = OrdMap::new();
        let mut answers = AnswerMap::new();
        for (key, (item, session)) in rows.keys {
            items.insert(Key::from(&*key), item.into());
            if let Some(session) = session {
                store.session_keys.insert(&key, session);
            }
        }
        for (id, row) in rows.sessions {
            sessions.insert(id, row.session);
            answers.extend(row.answers.into_iter().map(|(seq, answer)| ((id, seq), answer)));
        }
        store.keys = Keys::restore(items, revision);
        store.sessions = Sessions::restore(sessions, SessionId(0), answers);
        // In ascending order, each lock gets its log index as its token.
        for (token, name) in rows.locks {
            let at = Applied { id: LogId::new(0, token.0), time: ClusterTime::ZERO };
            let op =
                LockOp::Acquire { owner: name.clone(), name, ttl_ms: LOCK_TTL_MS_MAX, wait_ms: 0 };
            // A lock that does not fit counts as lost.
            let _ = store.locks.execute(store.format, at, op);
        }
        store
    }

    /// The session `id` for [`Rows`]; `None` if it is not open.
    #[must_use]
    pub fn session_row(&self, id: SessionId) -> Option<SessionRow> {
        let answers = self.sessions.answers().map().range((id, 0)..=(id, u64::MAX));
        let answers = answers.map(|((_, seq), answer)| (*seq, answer.clone())).collect();
        Some(SessionRow { session: self.session(id)?, answers })
    }
}

/// Activates keys with a TTL in a store [of rows](Store::from_rows), and gives keys these `deadlines`.
pub fn with_deadlines<'a>(
    mut store: Store,
    deadlines: impl Iterator<Item = (&'a Bytes, ClusterTime)>,
) -> Store {
    let all = store.deadlines.get_or_insert_default();
    for (key, at) in deadlines {
        all.insert(key, at);
    }
    store
}
