//! The size of the state, and whether a command still fits within its limit.

use bytes::Bytes;

use super::Store;
use super::key_deadlines::{KeyDeadlines, deadline_bytes};
use super::keys::{NUMBERS_BYTES, size};
use crate::protocol::command::Op;
use crate::protocol::reply::Rejection;
use crate::reserved_keys::is_reserved;

/// All deadlines are in one part of a snapshot, which has at most 1 GiB.
const DEADLINE_BYTES_MAX: u64 = 512 << 20;

/// What a key takes in memory beyond its encoded size: its item, its share of half-empty leaves, and the gaps that
/// overwrites leave in the heap.
const KEY_MEMORY_BYTES: u64 = 184;

/// The same for a deadline, which is in two indexes.
const DEADLINE_MEMORY_BYTES: u64 = 64;

/// The same for a session, a stored response or a call of a lock.
const OTHER_MEMORY_BYTES: u64 = 256;

/// An estimate of the memory that `store` takes, in bytes. O(1).
#[must_use]
pub fn memory_bytes(store: &Store) -> u64 {
    let keys = store.keys.map().len() as u64;
    let deadlines = store.deadlines.as_ref().map_or(0, KeyDeadlines::count_keys);
    let others =
        store.sessions.answers().map().len() + store.sessions_len() + store.lock_calls_len();
    // Allocators round sizes up by an eighth on average.
    store.bytes() / 8 * 9
        + keys * KEY_MEMORY_BYTES
        + deadlines * DEADLINE_MEMORY_BYTES
        + others as u64 * OTHER_MEMORY_BYTES
}

impl Store {
    /// An upper bound for the size of the encoded image with its locks, session keys and deadlines, in bytes. O(1).
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let answers = self.sessions.answers();
        let numbered = answers.map().len() + self.sessions_len();
        let keys = self.keys.bytes() + self.session_keys.bytes() + self.locks.bytes();
        keys + self.deadline_bytes() + answers.value_bytes() + numbered as u64 * NUMBERS_BYTES
    }

    fn deadline_bytes(&self) -> u64 {
        self.deadlines.as_ref().map_or(0, KeyDeadlines::bytes)
    }

    /// Whether the deadlines that `op` may add take at most `room` bytes.
    fn deadlines_fit(&self, op: &Op, room: u64) -> bool {
        let bytes: u64 = op.keys_with_ttl().map(|key| deadline_bytes(key)).sum();
        bytes <= room || op.keys_with_ttl().all(|key| self.has_deadline(key))
    }

    /// Checks that the state stays within `bytes_max` after `op`. Call it before you propose the
    /// command. The store does not check this limit when it applies commands. O(log keys).
    ///
    /// Locks and the records of failover and jobs may take an eighth of `bytes_max` even in a full state, so that
    /// those keep working.
    ///
    /// # Errors
    ///
    /// [`Rejection::Full`].
    pub fn has_room_for(&self, op: &Op, bytes_max: u64) -> Result<(), Rejection> {
        for (used, limit) in
            [(self.bytes(), bytes_max), (self.deadline_bytes(), DEADLINE_BYTES_MAX)]
        {
            if !self.deadlines_fit(op, limit.saturating_sub(used)) {
                return Err(Rejection::Full { limit });
            }
        }
        let has_room = |more: u64| self.bytes().saturating_add(more) <= bytes_max;
        // An item can always replace an item of at least the same size.
        let replaces = |(key, value): (&Bytes, &Bytes)| {
            let old = self.keys.get(key);
            old.is_some_and(|item| size(key, &item.value) >= size(key, value))
        };
        let fits = match op {
            Op::Lock(_) if self.locks.bytes() < bytes_max / 8 => true,
            Op::Lock(op) => {
                let more = self.locks.growth(op);
                more == 0 || has_room(more)
            }
            _ => {
                let more: u64 = op.puts().map(|(key, value)| size(key, value)).sum();
                let is_own_record = op.puts().all(|(key, _)| is_reserved(key));
                let fits_reserve =
                    self.bytes().saturating_add(more) <= bytes_max.saturating_add(bytes_max / 8);
                has_room(more) || op.puts().all(replaces) || (is_own_record && fits_reserve)
            }
        };
        if fits { Ok(()) } else { Err(Rejection::Full { limit: bytes_max }) }
    }
}
