//! X10 for one node: which promises it received from the disks of others, and which messages its
//! own disk permits.
//!
//! The simulator tracks this itself. This catches a node that forgets a promise, or that sends votes,
//! acknowledgements or confirmations of reads before its rollback check is complete.

use std::collections::BTreeMap;

use quorate_core::{BootEpoch, DiskId, LogIndex};
use quorate_election::{Message as Vote, PeerMemory, RollbackCheckMessage};
use quorate_machine::PeerMessage;
use quorate_replication::Message as Log;
use quorate_sim_engine::{Seat, SeatSet};

use crate::node::inspect::term_of_forwarded_read;

/// The promises during one life of a node.
#[derive(Debug)]
pub(crate) struct DiskPromises {
    boot: BootEpoch,
    /// The promises on the disk at the start; `None` for a new disk.
    found: Option<PeerMemory>,
    /// The nodes that answered the rollback check.
    answered: SeatSet,
    /// Whether one of these answers shows more than the disk held.
    is_known_old_copy: bool,
    heard: BTreeMap<(Seat, DiskId), PeerMemory>,
    /// The newest life of each node that sent a rollback check, and its disk in that life.
    asked: BTreeMap<Seat, (BootEpoch, DiskId)>,
}

impl DiskPromises {
    pub(crate) const fn new(boot: BootEpoch, found: Option<PeerMemory>) -> Self {
        Self {
            boot,
            found,
            answered: SeatSet::NONE,
            is_known_old_copy: false,
            heard: BTreeMap::new(),
            asked: BTreeMap::new(),
        }
    }

    /// Whether another node remembers more of the disk than it held.
    pub(crate) const fn is_known_old_copy(&self) -> bool {
        self.is_known_old_copy
    }

    /// Notes a received message; `counts` if the sender's disk is that of a member.
    pub(crate) fn hear(&mut self, from: Seat, disk: DiskId, message: &PeerMessage, counts: bool) {
        if let PeerMessage::RollbackCheck(RollbackCheckMessage::Tell { boot, promised, .. }) =
            message
            && let Some(found) = self.found
            && *boot == self.boot
            && !self.answered.contains(from)
        {
            self.answered = self.answered.with(from);
            self.is_known_old_copy |= !promised.is_contained_in(found);
        }
        if let PeerMessage::RollbackCheck(RollbackCheckMessage::Ask { boot }) = message {
            let newest = self.asked.entry(from).or_insert((*boot, disk));
            if *boot >= newest.0 {
                *newest = (*boot, disk);
            }
        }
        if counts && let Some(promise) = promise(message) {
            self.heard.entry((from, disk)).or_default().add(promise);
        }
    }

    /// The reason why the node must not send `message` to `to`, which is on `disk`.
    pub(crate) fn breach(&self, to: Seat, disk: DiskId, message: &PeerMessage) -> Option<String> {
        match message {
            PeerMessage::Forward { .. } if term_of_forwarded_read(message).is_none() => None,
            PeerMessage::Election(_)
            | PeerMessage::Replication(_)
            | PeerMessage::Forward { .. } => {
                let is_unchecked = self.found.is_some() && !self.answered.contains(to);
                let what = if self.is_known_old_copy {
                    "is an old copy"
                } else {
                    "has not passed the rollback check"
                };
                (is_unchecked || self.is_known_old_copy)
                    .then(|| format!("sends to {to} from a disk that {what}"))
            }
            // A question from an earlier life may arrive late, from a disk that was replaced since.
            // The sender does not use the answer.
            PeerMessage::RollbackCheck(RollbackCheckMessage::Tell { boot, .. })
                if self.asked.get(&to).is_some_and(|newest| *newest != (*boot, disk)) =>
            {
                None
            }
            PeerMessage::RollbackCheck(RollbackCheckMessage::Tell { promised, .. }) => {
                let heard = self.heard.get(&(to, disk)).copied().unwrap_or_default();
                let forgets = !heard.is_contained_in(*promised);
                forgets
                    .then(|| format!("remembers {promised:?} of {to}, but had received {heard:?}"))
            }
            _ => None,
        }
    }
}

/// The promise that a message makes to its receiver.
const fn promise(message: &PeerMessage) -> Option<PeerMemory> {
    let (term, voted, held) = match message {
        PeerMessage::Election(
            Vote::Vote { term, .. }
            | Vote::VoteAtOnce { term, .. }
            | Vote::VoteReply { term, granted: true, .. },
        ) => (*term, true, LogIndex::ZERO),
        PeerMessage::Election(Vote::Heartbeat { term, held }) => (*term, true, *held),
        PeerMessage::Replication(Log::Appended { term, matched, .. }) => (*term, false, *matched),
        _ => return None,
    };
    Some(PeerMemory { term, voted, held })
}

#[cfg(test)]
mod tests {
    use quorate_core::{Configuration, LogId, Term};

    use super::*;

    const LEADER: Seat = Seat(1);
    const OLD_DISK: DiskId = DiskId(2);
    const CURRENT_DISK: DiskId = DiskId(7);

    /// The breach of a node that follows the leader on its current disk, gets a question from `disk`, and remembers nothing.
    fn breach_of_empty_answer(disk: DiskId) -> Option<String> {
        let boot = BootEpoch(3);
        let mut promises = DiskPromises::new(BootEpoch(7), None);
        let heartbeat = Vote::Heartbeat { term: Term(269), held: LogIndex(2480) };
        promises.hear(LEADER, CURRENT_DISK, &PeerMessage::Election(heartbeat), true);
        let question = PeerMessage::RollbackCheck(RollbackCheckMessage::Ask { boot });
        promises.hear(LEADER, disk, &question, disk == CURRENT_DISK);
        let answer = PeerMessage::RollbackCheck(RollbackCheckMessage::Tell {
            boot,
            promised: PeerMemory::default(),
            tip: LogId::ZERO,
            configuration: Configuration::default(),
        });
        promises.breach(LEADER, CURRENT_DISK, &answer)
    }

    /// Seed 1799144491502831: the network repeats a question after its disk was replaced and its receiver has restarted.
    #[test]
    fn an_answer_owes_only_the_promises_of_the_disk_that_asked() {
        assert_eq!(breach_of_empty_answer(OLD_DISK), None);
        assert!(breach_of_empty_answer(CURRENT_DISK).is_some());
    }
}
