//! The image (snapshot) of the store, for the disk or for another replica: how it is taken, checked and restored.

use std::fmt;
use std::sync::Arc;

use imbl::OrdMap;
use quorate_core::mutant;
use serde::{Deserialize, Serialize};

use super::applied_commands::AppliedCommands;
use super::deduplication::AnswerMap;
use super::image_items::ImageItems;
use super::key_deadlines::KeyDeadlines;
use super::keys::{ItemMap, Keys};
use super::locks::ticket_calls::CallImage;
use super::locks::{LockImage, Locks};
use super::session_keys::{SessionKeys, SessionKeysImage};
use super::sessions::{Session, Sessions};
use super::{Store, sorted};
use crate::protocol::command::SessionId;
use crate::protocol::item::{Item, Revision};
use crate::protocol::limits::{Limits, SEQ_WINDOW};
use crate::protocol::state_machine::StateMachineRecord;

/// The keys and sessions of a store at one time. It shares its memory with the store, and later
/// commands do not change it. [`Store::restore`] takes it together with the rest of the state.
#[derive(Clone, Serialize, Deserialize)]
pub struct Image {
    pub(crate) limits: Limits,
    pub(crate) revision: Revision,
    #[serde(with = "sorted")]
    pub(crate) items: ItemMap,
    pub(crate) session_last: SessionId,
    #[serde(with = "sorted")]
    pub(crate) sessions: OrdMap<SessionId, Session>,
    #[serde(with = "sorted")]
    pub(crate) answers: AnswerMap,
    pub(crate) past: AppliedCommands,
    /// The digest of `past`, because the digest of the store has only a part of it.
    pub(crate) past_digest: u64,
    /// The digest of the store. A restore checks it and so detects damage.
    pub(crate) digest: u64,
}

impl Image {
    /// The revision of the state.
    #[must_use]
    pub const fn revision(&self) -> Revision {
        self.revision
    }

    /// The digest of the state.
    #[must_use]
    pub const fn digest(&self) -> u64 {
        self.digest
    }

    /// Checks that the parts of the image are consistent. O(state).
    pub(crate) fn check(&self) -> Result<(), RestoreError> {
        let wrong = |what| Err(RestoreError::Inconsistent { what });
        // The upper half of the numbers stays free, so that later changes cannot overflow.
        if self.revision.0.max(self.session_last.0) > u64::MAX / 2 {
            return wrong("its revision or session id is impossibly high");
        }
        let is_possible = |item: &Arc<Item>| {
            Revision::ZERO < item.create_revision
                && item.create_revision <= item.mod_revision
                && item.mod_revision <= self.revision
                && (1..=item.mod_revision.0).contains(&item.version)
        };
        if !self.items.values().all(is_possible) {
            return wrong("an item has impossible revisions");
        }
        if self.sessions.get_max().is_some_and(|(id, _)| *id > self.session_last) {
            return wrong("a session id is above the last one");
        }
        let has_session = |(id, seq): &(SessionId, u64)| {
            let acked = self.sessions.get(id).map(|session| session.acked);
            acked.is_some_and(|acked| *seq > acked && *seq - acked <= SEQ_WINDOW)
        };
        if !self.answers.keys().all(has_session) {
            return wrong("a response belongs to no session");
        }
        Ok(())
    }
}

/// Exchanges the items of this image for `items`, and returns the former ones.
pub fn replace_items(image: &mut Image, items: ImageItems) -> ImageItems {
    ImageItems(std::mem::replace(&mut image.items, items.0))
}

/// The parts of a state that an [`Image`] does not contain, because early formats did not have them. Like an
/// image, they share their memory with the store.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ImageParts {
    /// The format of the state: see [`Store::format`].
    pub format: u32,
    /// The tickets of all locks.
    pub locks: LockImage,
    /// The calls that hold the tickets. Empty before format 4.
    pub calls: CallImage,
    /// The keys that end with their session. Empty before format 4.
    pub session_keys: SessionKeysImage,
    /// The record of the program's state machine; `None` until it has begun.
    pub state_machine: Option<StateMachineRecord>,
}

impl fmt::Debug for Image {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Image")
            .field("revision", &self.revision)
            .field("items", &self.items.len())
            .field("sessions", &self.sessions.len())
            .field("answers", &self.answers.len())
            .field("digest", &format_args!("{:016x}", self.digest))
            .finish()
    }
}

/// Why an image could not be restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RestoreError {
    /// The content does not match the digest. Fetch the image again, from another replica.
    #[error(
        "the image is damaged: the digest of its content is {found:016x}, not {expected:016x}; \
         fetch it from another replica, and restore it with all of its parts"
    )]
    Damaged {
        /// The digest in the image.
        expected: u64,
        /// The digest of its content.
        found: u64,
    },
    /// The parts of the image contradict each other.
    #[error("the image is inconsistent: {what}")]
    Inconsistent {
        /// The contradiction.
        what: &'static str,
    },
}

impl From<RestoreError> for quorate_core::RestoreError {
    fn from(error: RestoreError) -> Self {
        Self(error.to_string())
    }
}

impl Store {
    /// An image of the current state, without its [additional parts](Self::image_parts). O(1); encoding the image is
    /// O(state).
    #[must_use]
    pub fn image(&self) -> Image {
        Image {
            limits: self.limits.clone(),
            revision: self.revision(),
            items: self.keys.map().clone(),
            session_last: self.sessions.last(),
            sessions: self.sessions.map().clone(),
            answers: self.sessions.answers().map().clone(),
            past: self.past.clone(),
            past_digest: self.past.digest(),
            digest: self.digest(),
        }
    }

    /// What [`image`](Self::image) does not contain, apart from the [deadlines of keys](Self::key_deadlines). O(1).
    #[must_use]
    pub fn image_parts(&self) -> ImageParts {
        ImageParts {
            format: self.format,
            locks: self.locks.image(),
            calls: self.locks.calls().image(),
            session_keys: self.session_keys.image(),
            state_machine: self.state_machine.clone(),
        }
    }

    /// The locks, which [`image`](Self::image) does not contain. O(1).
    #[must_use]
    pub fn lock_image(&self) -> LockImage {
        self.locks.image()
    }

    /// Restores the store from an image, its additional parts and the [deadlines of its keys](Self::key_deadlines).
    /// O(state).
    ///
    /// # Errors
    ///
    /// [`RestoreError`] if one of them is damaged or inconsistent.
    pub fn restore(
        image: Image,
        parts: ImageParts,
        deadlines: Option<KeyDeadlines>,
    ) -> Result<Self, RestoreError> {
        image.check()?;
        let expected = image.digest;
        let expected_past = image.past_digest;
        let ImageParts { format, locks, calls, session_keys, state_machine } = parts;
        let mut store = Self {
            locks: Locks::restore(locks, calls),
            session_keys: SessionKeys::restore(session_keys),
            deadlines: deadlines.map(KeyDeadlines::restored),
            state_machine,
            format,
            ..Self::from_parts(image)
        };
        for (expected, found) in [(expected, store.digest()), (expected_past, store.past.digest())]
        {
            if found != expected {
                return Err(RestoreError::Damaged { expected, found });
            }
        }
        if mutant!("dedup-not-in-image") {
            let image = Image { answers: AnswerMap::new(), ..store.image() };
            store = Self { sessions: Self::from_parts(image).sessions, ..store };
        }
        if mutant!("revision-not-restored") {
            let image = Image { revision: Revision::ZERO, ..store.image() };
            store = Self { keys: Self::from_parts(image).keys, ..store };
        }
        Ok(store)
    }

    fn from_parts(image: Image) -> Self {
        Self {
            limits: image.limits,
            keys: Keys::restore(image.items, image.revision),
            sessions: Sessions::restore(image.sessions, image.session_last, image.answers),
            past: image.past.restored(),
            locks: Locks::default(),
            session_keys: SessionKeys::default(),
            deadlines: None,
            expired: Vec::new(),
            state_machine: None,
            format: 2,
        }
    }
}

/// Removes all keys, to make room for a newer state. Until that state replaces this store, only its revision, digest,
/// sessions and locks may be read.
pub fn take_items(store: &mut Store) -> ImageItems {
    ImageItems(store.keys.take_map())
}

/// Damages a value as faulty memory would, for simulations. Only restoring an image reveals that.
pub fn flip_a_byte(store: &mut Store) {
    store.keys.flip_a_byte();
}
