//! The keys that end with their session.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use quorate_core::mutant;
use serde::{Deserialize, Serialize};

use super::inline_key::Key;
use super::keys::size;
use super::{Store, sorted};
use crate::digest::Digest;
use crate::protocol::command::{Op, SessionId};
use crate::protocol::limits::SESSION_KEYS_MAX;
use crate::protocol::reply::Rejection;

/// The keys that end with their session, as in an image of the store.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct SessionKeysImage(#[serde(with = "sorted")] OrdMap<Key, SessionId>);

impl fmt::Debug for SessionKeysImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SessionKeysImage").field(&self.0.len()).finish()
    }
}

/// The keys that end with their session.
#[derive(Clone, Default)]
pub(crate) struct SessionKeys {
    sessions: OrdMap<Key, SessionId>,
    /// Invariant: the same keys by session. A restore computes it.
    keys: OrdSet<(SessionId, Key)>,
    /// Invariant: the sum of the digests of all keys with their sessions.
    sum: u64,
    /// Invariant: the size of `sessions` in an image.
    bytes: u64,
}

impl SessionKeys {
    pub(crate) fn restore(SessionKeysImage(image): SessionKeysImage) -> Self {
        let mut keys = Self::default();
        for (key, session) in image {
            keys.insert(&key, session);
        }
        keys
    }

    pub(crate) fn image(&self) -> SessionKeysImage {
        SessionKeysImage(self.sessions.clone())
    }

    pub(crate) const fn sum(&self) -> u64 {
        self.sum
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The session with which `key` ends; `None` if the key is permanent.
    pub(crate) fn session_of(&self, key: &[u8]) -> Option<SessionId> {
        self.sessions.get(key).copied()
    }

    /// The keys that end with `session`, at most [`SESSION_KEYS_MAX`](crate::SESSION_KEYS_MAX).
    pub(crate) fn of(&self, session: SessionId) -> impl Iterator<Item = Bytes> {
        let from = (session, Key::from(&b""[..]));
        let of_session = self.keys.range(from..).take_while(move |(id, _)| *id == session);
        of_session.map(|(_, key)| key.to_bytes())
    }

    /// From now on `key` ends with `session`.
    pub(crate) fn insert(&mut self, key: &[u8], session: SessionId) {
        self.remove(key);
        let key = Key::from(key);
        self.sum = self.sum.wrapping_add(key_digest(&key, session));
        self.bytes += size(&key, b"");
        self.keys.insert((session, key.clone()));
        self.sessions.insert(key, session);
    }

    /// From now on `key` is permanent, or does not exist.
    pub(crate) fn remove(&mut self, key: &[u8]) {
        let Some((key, session)) = self.sessions.remove_with_key(key) else { return };
        self.sum = self.sum.wrapping_sub(key_digest(&key, session));
        self.bytes -= size(&key, b"");
        self.keys.remove(&(session, key));
    }
}

/// The part of a key with its session in the digest of the store.
fn key_digest(key: &[u8], session: SessionId) -> u64 {
    Digest::new("session key").bytes(key).word(session.0).finish()
}

impl Store {
    /// The keys that will be deleted if `op` ends their sessions. Compare them with the keys after the command to
    /// report deletions.
    #[must_use]
    pub fn keys_of_ending(&self, op: &Op) -> Vec<Bytes> {
        let sessions = match op {
            Op::CloseSession { session } => std::slice::from_ref(session),
            Op::ExpireSessions { sessions, .. } => sessions.as_slice(),
            _ => &[],
        };
        sessions.iter().flat_map(|session| self.session_keys.of(*session)).collect()
    }

    /// The session with which `key` ends; `None` if the key is permanent or does not exist.
    #[must_use]
    pub fn session_of(&self, key: &[u8]) -> Option<SessionId> {
        self.session_keys.session_of(key)
    }

    /// Checks that `ops` can add keys to their sessions.
    pub(super) fn check_sessions(&self, ops: &[Op]) -> Result<(), Rejection> {
        let mut new_keys: BTreeMap<SessionId, usize> = BTreeMap::new();
        for op in ops {
            let Op::Keep { session, key, .. } = op else { continue };
            if !self.sessions.map().contains_key(session) {
                return Err(Rejection::SessionExpired);
            }
            let is_new = self.session_keys.session_of(key) != Some(*session);
            *new_keys.entry(*session).or_default() += usize::from(is_new);
        }
        let is_full = |(session, new): (SessionId, usize)| {
            new > 0 && self.session_keys.of(session).count() + new > SESSION_KEYS_MAX
        };
        if new_keys.into_iter().any(is_full) {
            return Err(Rejection::TooManySessionKeys { limit: SESSION_KEYS_MAX as u64 });
        }
        Ok(())
    }

    /// Deletes the keys that end with `sessions`, which have ended, all in one revision.
    pub(super) fn delete_keys_of(&mut self, sessions: &[SessionId]) {
        let now = self.revision().next();
        for session in sessions {
            let keys: Vec<Bytes> = self.session_keys.of(*session).collect();
            for key in keys {
                if mutant!("session-keys-stay") {
                    continue;
                }
                self.session_keys.remove(&key);
                self.keys.delete(now, &key);
            }
        }
    }

    /// `key` no longer ends with a session, because another operation writes or deletes it.
    pub(super) fn detach_from_session(&mut self, key: &[u8]) {
        if !mutant!("written-key-ends-with-session") {
            self.session_keys.remove(key);
        }
    }
}
