//! Deduplication: stores the responses to tagged commands, so that a retry gets the first response.

use imbl::OrdMap;
use quorate_core::mutant;
use serde::{Deserialize, Serialize};

use crate::digest::Digest;
use crate::protocol::command::{SessionId, Tag};
use crate::protocol::reply::{Rejection, Reply};

/// The stored response to a command.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredAnswer {
    /// The fingerprint of the command.
    fingerprint: u64,
    /// The response; `None` if it was too large. The entry still records that the number was used.
    pub(crate) reply: Option<Reply>,
}

/// The stored responses by session and number.
pub(crate) type AnswerMap = OrdMap<(SessionId, u64), StoredAnswer>;

/// The stored responses of all sessions. They are in one map, so that an image can share it.
#[derive(Clone, Default)]
pub(crate) struct Answers {
    map: AnswerMap,
    /// Invariant: the total size of the values in `map`.
    value_bytes: u64,
    /// Invariant: the sum of the digests of all entries of `map`.
    sum: u64,
}

impl Answers {
    /// The responses in `map`. O(responses).
    pub(crate) fn restore(map: AnswerMap) -> Self {
        let mut answers = Self::default();
        for (key, answer) in &map {
            answers.count(*key, answer);
        }
        Self { map, ..answers }
    }

    pub(crate) const fn map(&self) -> &AnswerMap {
        &self.map
    }

    pub(crate) const fn sum(&self) -> u64 {
        self.sum
    }

    /// The stored response to the command with `tag`; `None` if the command is new.
    pub(crate) fn find(&self, tag: Tag, fingerprint: u64) -> Result<Option<Reply>, Rejection> {
        match self.map.get(&(tag.session, tag.seq)) {
            None if mutant!("only-highest-number-kept") => {
                let later = self.map.get_next(&(tag.session, tag.seq));
                let later = later.filter(|((session, _), _)| *session == tag.session);
                Ok(later.and_then(|(_, answer)| answer.reply.clone()))
            }
            None => Ok(None),
            Some(_) if mutant!("dedup-ignored") => Ok(None),
            Some(answer) if answer.fingerprint != fingerprint => Err(Rejection::SeqReused),
            Some(StoredAnswer { reply: None, .. }) => Err(Rejection::SeqForgotten),
            Some(StoredAnswer { reply, .. }) => Ok(reply.clone()),
        }
    }

    pub(crate) const fn value_bytes(&self) -> u64 {
        self.value_bytes
    }

    /// Stores the response to the command with `tag`, if the total size stays within `bytes_max`.
    pub(crate) fn store(&mut self, tag: Tag, fingerprint: u64, reply: &Reply, bytes_max: u64) {
        let fits = self.value_bytes.saturating_add(reply.value_bytes()) <= bytes_max;
        let answer = StoredAnswer { fingerprint, reply: fits.then(|| reply.clone()) };
        let key = (tag.session, tag.seq);
        self.count(key, &answer);
        if let Some(old) = self.map.insert(key, answer) {
            self.discount(key, &old);
        }
    }

    /// Deletes the responses of `session` to the numbers `first..=last`. O(deleted x log responses).
    pub(crate) fn delete(&mut self, session: SessionId, first: u64, last: u64) {
        // Most writes acknowledge exactly their predecessor, which needs no search.
        let next = |map: &AnswerMap| {
            if first == last {
                Some((session, first))
            } else {
                map.get_next(&(session, first)).map(|(key, _)| *key)
            }
        };
        while let Some(key) = next(&self.map)
            && key <= (session, last)
            && let Some(answer) = self.map.remove(&key)
        {
            self.discount(key, &answer);
            if key == (session, last) {
                break;
            }
        }
    }

    fn count(&mut self, key: (SessionId, u64), answer: &StoredAnswer) {
        self.value_bytes = self.value_bytes.saturating_add(value_bytes(answer));
        self.sum = self.sum.wrapping_add(answer_digest(key, answer));
    }

    fn discount(&mut self, key: (SessionId, u64), answer: &StoredAnswer) {
        self.value_bytes = self.value_bytes.saturating_sub(value_bytes(answer));
        self.sum = self.sum.wrapping_sub(answer_digest(key, answer));
    }
}

fn value_bytes(answer: &StoredAnswer) -> u64 {
    answer.reply.as_ref().map_or(0, Reply::value_bytes)
}

/// The part of a stored response in the digest of the store.
fn answer_digest((session, seq): (SessionId, u64), answer: &StoredAnswer) -> u64 {
    let digest = Digest::new("answer").word(session.0).word(seq).word(answer.fingerprint);
    match &answer.reply {
        None => digest.word(0),
        Some(reply) => reply.digest(digest),
    }
    .finish()
}
