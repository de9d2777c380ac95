//! Open requests at this node, and their clients.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use quorate_core::{Instant, Lane, LogId, LogIndex, NodeId};
use quorate_kv::{Answer, Found};
use quorate_replication::ConsistencyLevel;

use crate::effect::Effect;
use crate::message::{FORWARD_LANE, PeerMessage};
use crate::request_id::RequestId;

/// The sender of a request, to which the answer goes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A client of this node.
    Client(RequestId),
    /// A node that forwarded its client's request.
    Peer { node: NodeId, id: u64 },
}

impl Origin {
    /// The effect that delivers `answer`.
    pub(crate) fn response(self, answer: Answer) -> Effect {
        match self {
            Self::Client(id) => Effect::Reply { id, answer },
            Self::Peer { node, id } => {
                // Large pages must not delay new entries.
                let is_page = matches!(
                    answer,
                    Answer::Found { found: Found::Page { .. } | Found::Listed { .. }, .. }
                );
                let lane = if is_page { Lane::CatchUp } else { FORWARD_LANE };
                Effect::Send { to: node, lane, message: PeerMessage::Answer { id, answer } }
            }
        }
    }
}

/// The progress of a request.
#[derive(Debug)]
pub(crate) enum Stage {
    /// A write that is not in the log yet, so it can still fail without any effect.
    Offered(ConsistencyLevel),
    /// A membership change that may have begun, but is not complete in the log.
    Changing,
    /// A write in the log: from here on its outcome can be unknown. A membership change has no
    /// level.
    Proposed { at: LogId, wants: Option<ConsistencyLevel> },
    /// A committed and applied write that waits for the rest of its copies.
    Applied { at: LogId, reply: quorate_kv::Reply },
    /// A committed and applied write that waits for its second copy.
    Confirmed { at: LogId, reply: quorate_kv::Reply },
    /// A client that waits for a write to reach a level.
    Awaiting { at: LogId, level: ConsistencyLevel },
    /// A write that waits for the end of a leadership transfer, for a format, for the check after a stall, for key expiry,
    /// or for room in the command window. It is not in the log.
    Held { command: quorate_kv::Command, level: ConsistencyLevel, bytes: usize },
    /// A request to transfer leadership.
    Transferring,
    /// A read that waits for a majority, for the state to catch up, or for overdue keys to be deleted.
    Reading { query: quorate_kv::Query, arrived: Instant },
}

/// An open request.
#[derive(Debug)]
pub(crate) struct Open {
    pub(crate) origin: Origin,
    pub(crate) deadline: Instant,
    pub(crate) stage: Stage,
}

/// A request whose entry was appended to the log.
#[derive(Debug)]
pub(crate) struct Placed {
    pub(crate) at: LogId,
    pub(crate) number: u64,
    pub(crate) open: Open,
}

/// The open requests, by number, by deadline and by log index.
#[derive(Debug)]
pub(crate) struct Pending {
    next: u64,
    open: BTreeMap<u64, Open>,
    deadlines: BTreeSet<(Instant, u64)>,
    /// Invariant: indexes rise from front to back.
    placed: VecDeque<(LogId, u64)>,
    /// Reads that wait until the index is applied; indexes rise.
    reads: VecDeque<(LogIndex, u64)>,
    /// Reads that wait for overdue keys to be deleted.
    postponed: BTreeSet<u64>,
    /// When reads were last answered.
    found_at: Instant,
    /// How many bytes reads returned at `found_at`.
    found_bytes: usize,
    /// Bytes of the held writes, and their limit.
    held_bytes: usize,
    held_bytes_max: usize,
    /// The held commands that wait for room in the command window.
    queued: BTreeSet<u64>,
}

/// How many bytes reads may return in one turn of the node's loop, so that a thousand large
/// responses do not block it. Further reads wait for the next turn.
const FOUND_AT_ONCE_MAX: usize = 1 << 20;

impl Pending {
    /// No requests yet. Held writes take at most `held_bytes_max` bytes.
    pub(crate) const fn new(held_bytes_max: usize) -> Self {
        Self {
            next: 0,
            open: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            placed: VecDeque::new(),
            reads: VecDeque::new(),
            postponed: BTreeSet::new(),
            found_at: Instant::ZERO,
            found_bytes: 0,
            held_bytes: 0,
            held_bytes_max,
            queued: BTreeSet::new(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    pub(crate) fn add(&mut self, origin: Origin, deadline: Instant, stage: Stage) -> u64 {
        if let Stage::Held { bytes, .. } = &stage {
            self.held_bytes += bytes;
        }
        self.next += 1;
        self.open.insert(self.next, Open { origin, deadline, stage });
        self.deadlines.insert((deadline, self.next));
        self.next
    }

    /// Marks the held command `number` as waiting for room in the command window.
    pub(crate) fn enqueue(&mut self, number: u64) {
        self.queued.insert(number);
    }

    /// How many commands wait for room in the command window.
    pub(crate) fn queued(&self) -> usize {
        self.queued.len()
    }

    /// The command that has waited longest for room in the command window.
    pub(crate) fn dequeue(&mut self) -> Option<Open> {
        let number = self.queued.first().copied()?;
        self.remove(number)
    }

    /// Whether a write of `bytes` bytes may be held.
    pub(crate) const fn has_room_for(&self, bytes: usize) -> bool {
        self.held_bytes + bytes <= self.held_bytes_max
    }

    /// The write or change `number` was appended as `id`. Returns the level of a write.
    pub(crate) fn placed(&mut self, number: u64, id: LogId) -> Option<ConsistencyLevel> {
        let open = self.open.get_mut(&number)?;
        let wants = match open.stage {
            Stage::Offered(level) => Some(level),
            _ => None,
        };
        open.stage = Stage::Proposed { at: id, wants };
        self.placed.push_back((id, number));
        wants
    }

    /// The progress of request `number`; `None` if it is answered.
    pub(crate) fn stage(&self, number: u64) -> Option<&Stage> {
        self.open.get(&number).map(|open| &open.stage)
    }

    /// Puts a request back that was taken out, under its number.
    pub(crate) fn put_back(&mut self, number: u64, open: Open) {
        self.deadlines.insert((open.deadline, number));
        self.open.insert(number, open);
    }

    /// The read `number` may be served once `index` is applied.
    pub(crate) fn readable(&mut self, number: u64, index: LogIndex) {
        if self.open.contains_key(&number) {
            self.reads.push_back((index, number));
        }
    }

    pub(crate) fn remove(&mut self, number: u64) -> Option<Open> {
        let open = self.open.remove(&number)?;
        self.deadlines.remove(&(open.deadline, number));
        self.postponed.remove(&number);
        if let Stage::Held { bytes, .. } = &open.stage {
            self.held_bytes -= bytes;
            self.queued.remove(&number);
        }
        Some(open)
    }

    /// The request that was appended at `index`, with its full log ID.
    pub(crate) fn take_placed(&mut self, index: LogIndex) -> Option<Placed> {
        while let Some((id, number)) = self.placed.front().copied() {
            if id.index > index {
                return None;
            }
            self.placed.pop_front();
            if id.index == index
                && let Some(open) = self.remove(number)
            {
                return Some(Placed { at: id, number, open });
            }
        }
        None
    }

    /// The next read that can be answered once `applied` is reached.
    pub(crate) fn take_readable(&mut self, now: Instant, applied: LogIndex) -> Option<Open> {
        while let Some((index, number)) = self.reads.front().copied() {
            let is_turn_full = self.found_at == now && self.found_bytes >= FOUND_AT_ONCE_MAX;
            if index > applied || is_turn_full {
                return None;
            }
            self.reads.pop_front();
            if let Some(open) = self.remove(number) {
                return Some(open);
            }
        }
        None
    }

    /// Keeps a read that was readable until [`resume_reads`](Self::resume_reads).
    pub(crate) fn postpone_read(&mut self, Open { origin, deadline, stage }: Open) {
        let number = self.add(origin, deadline, stage);
        self.postponed.insert(number);
    }

    /// Makes the postponed reads the next ones to be answered.
    pub(crate) fn resume_reads(&mut self) {
        while let Some(number) = self.postponed.pop_last() {
            self.reads.push_front((LogIndex::ZERO, number));
        }
    }

    pub(crate) fn take_postponed_reads(&mut self) -> Vec<Open> {
        let numbers = std::mem::take(&mut self.postponed);
        numbers.into_iter().filter_map(|number| self.remove(number)).collect()
    }

    /// A read returned this many bytes.
    pub(crate) fn found(&mut self, now: Instant, bytes: usize) {
        if self.found_at != now {
            self.found_at = now;
            self.found_bytes = 0;
        }
        self.found_bytes += bytes;
    }

    /// When to serve the reads that are held back only by [`FOUND_AT_ONCE_MAX`].
    pub(crate) fn reads_resume_at(&self, applied: LogIndex) -> Option<Instant> {
        let waits = self.reads.front().is_some_and(|(index, _)| *index <= applied);
        waits.then(|| self.found_at + Duration::from_nanos(1))
    }

    /// Takes all requests when the node loses its leadership, except those that wait for the end of
    /// a transfer.
    pub(crate) fn take_all(&mut self) -> Vec<Open> {
        self.placed.clear();
        self.reads.clear();
        self.take_if(|stage| !matches!(stage, Stage::Transferring))
    }

    /// The held writes, in order.
    pub(crate) fn take_held(&mut self) -> Vec<Open> {
        self.take_if(|stage| matches!(stage, Stage::Held { .. }))
    }

    fn take_if(&mut self, wanted: impl Fn(&Stage) -> bool) -> Vec<Open> {
        let numbers: Vec<u64> =
            self.open.iter().filter(|(_, open)| wanted(&open.stage)).map(|(n, _)| *n).collect();
        numbers.into_iter().filter_map(|number| self.remove(number)).collect()
    }

    /// Drops the requests that await a level and were forwarded by `peer`. Returns their numbers.
    pub(crate) fn drop_waits_of(&mut self, peer: &NodeId) -> Vec<u64> {
        let is_wait = |open: &Open| {
            let of_peer = matches!(&open.origin, Origin::Peer { node, .. } if node == peer);
            of_peer && matches!(open.stage, Stage::Awaiting { .. })
        };
        let numbers: Vec<u64> =
            self.open.iter().filter(|(_, open)| is_wait(open)).map(|(number, _)| *number).collect();
        for number in &numbers {
            self.remove(*number);
        }
        numbers
    }

    /// A request that has reached its deadline, with its number.
    pub(crate) fn take_expired(&mut self, now: Instant) -> Option<(u64, Open)> {
        let (deadline, number) = self.deadlines.first().copied()?;
        if deadline > now {
            return None;
        }
        self.remove(number).map(|open| (number, open))
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }
}
