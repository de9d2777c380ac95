//! Application broadcasts: every member forwards each message and reports it once.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quorate_core::{NodeId, mutant};

use crate::wire::packet::Broadcast;

/// The messages that are still sent, and the messages already seen.
#[derive(Debug, Default)]
pub(crate) struct Broadcasts {
    next_number: u64,
    /// Each message with the number of its transmissions.
    pending: VecDeque<(Broadcast, u32)>,
    /// The messages seen of each author's latest boot epoch.
    seen: BTreeMap<NodeId, Seen>,
}

/// The message numbers seen of one author: all below `from`, and the ones in `above`.
#[derive(Debug)]
struct Seen {
    boot: u64,
    from: u64,
    above: BTreeSet<u64>,
}

impl Broadcasts {
    pub(crate) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    pub(crate) fn drop_all(&mut self) {
        self.pending.clear();
    }

    pub(crate) fn forget(&mut self, author: &NodeId) {
        self.seen.remove(author);
    }

    /// The number of this node's next message.
    pub(crate) const fn next_number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number - 1
    }

    /// Adds a message. Returns `false` if the queue was full and the oldest message was dropped.
    pub(crate) fn push(&mut self, broadcast: Broadcast) -> bool {
        let fits = self.pending.len() < PENDING_MAX;
        if !fits {
            self.pending.pop_front();
        }
        self.pending.push_back((broadcast, 0));
        fits
    }

    /// Takes the messages for one packet, the least often sent first. A message is removed after
    /// `limit` transmissions. The total is at most `room` bytes, except that the first message is
    /// always taken: otherwise a long message would block the queue.
    pub(crate) fn take(&mut self, room: usize, limit: u32) -> Vec<Broadcast> {
        let mut taken: Vec<Broadcast> = Vec::new();
        let mut left = room;
        for _ in 0..self.pending.len() {
            let Some((broadcast, sent)) = self.pending.pop_front() else { break };
            let bytes = broadcast.bytes();
            if bytes <= left || taken.is_empty() {
                left = left.saturating_sub(bytes);
                taken.push(broadcast.clone());
                if sent + 1 < limit {
                    self.pending.push_back((broadcast, sent + 1));
                }
            } else {
                // Send it first in the next packet.
                self.pending.push_front((broadcast, sent));
                break;
            }
        }
        taken
    }

    /// Whether the message is new. Marks it as seen.
    pub(crate) fn is_new(&mut self, broadcast: &Broadcast) -> bool {
        let boot = broadcast.boot.0;
        let fresh = || Seen { boot, from: 0, above: BTreeSet::new() };
        let seen = self.seen.entry(broadcast.from.clone()).or_insert_with(fresh);
        if seen.boot < boot {
            *seen = fresh();
        }
        let number = broadcast.number;
        let known = seen.boot > boot || number < seen.from || seen.above.contains(&number);
        if known {
            return mutant!("broadcast-told-twice");
        }
        seen.above.insert(number);
        loop {
            if seen.above.remove(&seen.from) {
                seen.from += 1;
            } else if seen.above.len() > WINDOW
                && let Some(first) = seen.above.first()
            {
                // Treat the oldest missing messages as lost; ignore them if they arrive later.
                seen.from = *first;
            } else {
                return true;
            }
        }
    }
}

/// The maximum number of queued messages: 128 KiB.
const PENDING_MAX: usize = 256;

/// How many messages of one author may be missing before the oldest of them counts as lost.
const WINDOW: usize = 256;
