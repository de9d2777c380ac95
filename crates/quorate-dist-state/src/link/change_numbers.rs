//! The numbers that [`Link::changed`](crate::Link::changed) returns on a node and in memory.
//!
//! They are positions of changes. A hash of the present holders would repeat after a holder has come and gone, and a
//! caller that has met that holder would sleep beside a free lock.

use bytes::Bytes;
use quorate_core::{FencingToken, LogIndex};
use quorate_kv::{KeyChange, LockImage, Revision, TicketState};

use super::watch_buffer::{Reading, WatchBuffer};

/// Combines the [last](Reading::last) changes of the keys and of the holders below a prefix.
#[must_use]
pub const fn change_number(keys: Revision, holders: Revision) -> u64 {
    // 0 is the number of a caller that has seen nothing.
    (keys.0.rotate_left(32) ^ holders.0).wrapping_add(1)
}

/// The locks that may have changed hands lately. Their positions are log indexes, so a client can take a number from one
/// node to another.
#[derive(Debug)]
pub struct HolderChanges(WatchBuffer);

impl Default for HolderChanges {
    fn default() -> Self {
        Self(WatchBuffer::for_last_changes())
    }
}

impl HolderChanges {
    /// The entries up to `applied` have turned the locks `before` into those `after` by changing `tickets`.
    pub fn add<'a>(
        &self,
        applied: LogIndex,
        before: &LockImage,
        after: &LockImage,
        tickets: impl Iterator<Item = &'a (Bytes, FencingToken)>,
    ) {
        let revision = Revision(applied.0);
        // A renewal must wake nobody.
        let new_or_gone = tickets.filter(|(name, ticket)| {
            before.state_of(name, *ticket) == TicketState::NotApplied
                || after.place(name, *ticket).is_none()
        });
        let changes =
            new_or_gone.map(|(name, _)| KeyChange { revision, key: name.clone(), value: None });
        self.0.add_at(revision, changes.collect());
        self.0.reached(revision);
    }

    /// The entries up to `applied` may have changed any lock.
    pub fn add_unknown(&self, applied: LogIndex) {
        self.0.reached(Revision(applied.0));
    }

    /// A reader of the locks that begin with `prefix`.
    #[must_use]
    pub fn read(&self, prefix: Bytes) -> Reading {
        self.0.read(prefix)
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::{Applied, ClusterTime, LogId};
    use quorate_kv::{Command, Limits, LockOp, Op, Store};

    use super::*;

    const NAME: Bytes = Bytes::from_static(b"job");

    struct Node {
        store: Store,
        applied: u64,
        holders: HolderChanges,
    }

    impl Node {
        fn new() -> Self {
            Self { store: Store::new(Limits::default()), applied: 0, holders: Default::default() }
        }

        /// Applies `ops` in one turn of the loop, and returns whether the position of the lock has changed.
        fn turn(&mut self, ops: impl IntoIterator<Item = LockOp>) -> bool {
            let position = self.holders.read(NAME).last();
            let before = self.store.lock_image();
            let mut tickets = Vec::new();
            for op in ops {
                self.applied += 1;
                let at = Applied { id: LogId::new(1, self.applied), time: ClusterTime::ZERO };
                self.store.apply(at, Command { tag: None, op: Op::Lock(op) });
                tickets.extend_from_slice(self.store.changed_tickets());
            }
            let after = self.store.lock_image();
            self.holders.add(LogIndex(self.applied), &before, &after, tickets.iter());
            self.holders.read(NAME).last() != position
        }
    }

    fn acquire(name: Bytes) -> LockOp {
        LockOp::Acquire { name, owner: "a".into(), ttl_ms: 1_000, wait_ms: 0 }
    }

    #[test]
    fn only_a_change_of_the_holder_moves_the_position() {
        let mut node = Node::new();
        let ticket = FencingToken(1);
        assert!(node.turn([acquire(NAME)]));
        assert!(!node.turn([LockOp::Extend { name: NAME, ticket }]));
        assert!(!node.turn([acquire("other".into())]));
        assert!(node.turn([LockOp::Release { name: NAME, ticket }]));
    }

    #[test]
    fn a_holder_may_come_and_go_within_one_turn_or_one_snapshot() {
        let mut node = Node::new();
        let release = LockOp::Release { name: NAME, ticket: FencingToken(1) };
        assert!(node.turn([acquire(NAME), release]));

        let position = node.holders.read(NAME).last();
        node.holders.add_unknown(LogIndex(9));
        assert_ne!(node.holders.read(NAME).last(), position);
    }
}
