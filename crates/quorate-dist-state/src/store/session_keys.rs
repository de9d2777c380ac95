//! The keys that end with their session.

use std::fmt;

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::inline_key::Key;
use super::keys::size;
use super::sorted;
use crate::digest::Digest;
use crate::protocol::command::SessionId;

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
