//! The memory that peers have of a node's disk: the basis of the rollback check.

use std::collections::BTreeMap;

use quorate_core::{Ballot, DiskId, LogIndex, LogView, NodeId, Term};
use serde::{Deserialize, Serialize};

use crate::message::Message;

/// The sum of the terms, votes and entries that peers have heard of from one disk. The disk must
/// hold all of it.
///
/// Acknowledged entries count within their term. A later term may replace them, but its ballot is
/// durable first, so a disk that knows a later term has held everything from before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct PeerMemory {
    /// The highest term that the disk's node has mentioned.
    pub term: Term,
    /// Whether the node has voted in that term.
    pub voted: bool,
    /// The last entry that the node has acknowledged as durable in that term.
    pub held: LogIndex,
}

impl PeerMemory {
    /// The content of a disk at the start of its node.
    #[must_use]
    pub fn of_disk(ballot: &Ballot, log: &dyn LogView) -> Self {
        Self { term: ballot.term, voted: ballot.vote.is_some(), held: log.held() }
    }

    /// The content of the sender's disk, as far as a message reveals it.
    #[must_use]
    pub const fn from_message(message: &Message) -> Self {
        let (voted, held) = match message {
            Message::Heartbeat { held, .. } => (true, *held),
            Message::Vote { .. } | Message::VoteAtOnce { .. } | Message::TimeoutNow { .. } => {
                (true, LogIndex::ZERO)
            }
            Message::VoteReply { granted, .. } => (*granted, LogIndex::ZERO),
            Message::PreVote { .. }
            | Message::PreVoteReply { .. }
            | Message::HeartbeatReply { .. } => (false, LogIndex::ZERO),
        };
        Self { term: message.term(), voted, held }
    }

    /// Adds another message from the same disk.
    pub fn add(&mut self, other: Self) {
        if other.term > self.term {
            *self = other;
        } else if other.term == self.term {
            self.voted |= other.voted;
            self.held = self.held.max(other.held);
        }
    }

    /// Whether a disk that holds `found` holds everything that the peer remembers.
    #[must_use]
    pub fn is_contained_in(self, found: Self) -> bool {
        let all = (!self.voted || found.voted) && self.held <= found.held;
        self.term < found.term || (self.term == found.term && all)
    }
}

/// The memory that a node has of its peers' disks, since its own start.
#[derive(Debug, Default)]
pub(crate) struct PeerMemories {
    /// The latest disks of each peer, the newest last. A late message from an earlier disk must not
    /// replace the memory of the current disk.
    heard: BTreeMap<NodeId, Vec<(DiskId, PeerMemory)>>,
}

impl PeerMemories {
    /// Adds a memory of `peer` and its `disk`. `O(log members)`, for each acknowledged copy.
    pub(crate) fn note(&mut self, peer: &NodeId, disk: DiskId, promised: PeerMemory) {
        if !self.heard.contains_key(peer) {
            if self.heard.len() >= PEERS_MAX {
                self.heard.pop_first();
            }
            self.heard.insert(peer.clone(), Vec::new());
        }
        let Some(disks) = self.heard.get_mut(peer) else { return };
        if let Some((_, sum)) = disks.iter_mut().find(|(known, _)| *known == disk) {
            return sum.add(promised);
        }
        if disks.len() >= DISKS_MAX {
            disks.remove(0);
        }
        disks.push((disk, promised));
    }

    /// Everything that `peer` has revealed from `disk`.
    pub(crate) fn of(&self, peer: &NodeId, disk: DiskId) -> PeerMemory {
        let mut disks = self.heard.get(peer).into_iter().flatten();
        let heard = disks.find(|(known, _)| *known == disk);
        heard.map_or_else(PeerMemory::default, |(_, promised)| *promised)
    }
}

/// The maximum number of remembered peers: more than a cluster has members.
const PEERS_MAX: usize = 1_024;
/// The maximum number of remembered disks per peer. Only delayed messages come from earlier disks.
const DISKS_MAX: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;

    const fn said(term: u64, voted: bool, held: u64) -> PeerMemory {
        PeerMemory { term: Term(term), voted, held: LogIndex(held) }
    }

    #[test]
    fn a_disk_that_lacks_a_term_a_vote_or_an_entry_was_restored() {
        let found = said(4, false, 7);
        for (promised, kept) in [
            (PeerMemory::default(), true),
            (said(4, false, 7), true),
            (said(4, false, 8), false),
            (said(4, true, 7), false),
            (said(5, false, 0), false),
            // A later term may have replaced entries of an earlier term.
            (said(3, true, 9), true),
        ] {
            assert_eq!(promised.is_contained_in(found), kept, "{promised:?}");
        }
    }

    #[test]
    fn each_disk_has_its_own_memory() {
        let peer = NodeId::new("a").unwrap();
        let mut memory = PeerMemories::default();
        memory.note(&peer, DiskId(1), said(3, false, 9));
        memory.note(&peer, DiskId(1), said(3, true, 2));
        memory.note(&peer, DiskId(1), said(2, true, 99));
        assert_eq!(memory.of(&peer, DiskId(1)), said(3, true, 9));
        assert_eq!(memory.of(&peer, DiskId(2)), PeerMemory::default());
        memory.note(&peer, DiskId(2), said(1, false, 1));
        assert_eq!(memory.of(&peer, DiskId(2)), said(1, false, 1));
        assert_eq!(
            memory.of(&peer, DiskId(1)),
            said(3, true, 9),
            "a late message from disk 2 does not change disk 1"
        );
    }
}
