//! Forwarded requests: requests of this node's clients that the leader must serve, either sent to
//! it or queued until one is known.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use quorate_core::{Instant, NodeId, Term, buggify, mutant};
use quorate_dist_state::Request;

use crate::request_id::RequestId;

/// The maximum number of queued requests, and also of forwarded ones.
const WAITING_MAX: usize = 4_096;

/// The maximum number of forwarded requests that wait for copies, which can take as long as the slowest
/// voter.
const SLOW_MAX: usize = WAITING_MAX / 4;

/// How long a former leader may take to answer a write. After an orderly transfer it still answers; after
/// a crash it does not.
const LATE_ANSWER: Duration = Duration::from_millis(500);

/// A client's request that this node cannot serve itself.
#[derive(Debug)]
pub(crate) struct Waiting {
    pub(crate) client: RequestId,
    pub(crate) deadline: Instant,
    pub(crate) request: Request,
}

/// A forwarded request. It is kept whole, because a read can be sent again.
#[derive(Debug)]
pub(crate) struct Sent {
    pub(crate) to: NodeId,
    pub(crate) at: Instant,
    /// The node's term when it sent the request.
    pub(crate) term: Term,
    pub(crate) waiting: Waiting,
    /// How long this node waits for the answer: shorter than the client, once another node leads.
    until: Instant,
}

/// A request whose time is up.
#[derive(Debug)]
pub(crate) struct Expired {
    pub(crate) waiting: Waiting,
    /// Whether it had been forwarded, rather than queued.
    pub(crate) was_sent: bool,
}

/// Forwarded requests, and requests queued until a leader is known.
#[derive(Debug)]
pub(crate) struct Forwards {
    /// Starts at a random number. Otherwise a late answer to a request from before a restart could
    /// be mistaken for the answer to a new one (simulator seed 8563).
    next: u64,
    sent: BTreeMap<u64, Sent>,
    /// How many forwarded requests wait for copies.
    slow: usize,
    queued: VecDeque<Waiting>,
    deadlines: BTreeSet<(Instant, RequestId)>,
}

impl Forwards {
    /// No requests yet; numbers start above `start`, which is random.
    pub(crate) const fn new(start: u64) -> Self {
        Self {
            next: start,
            sent: BTreeMap::new(),
            slow: 0,
            queued: VecDeque::new(),
            deadlines: BTreeSet::new(),
        }
    }

    /// An unused number, for a request without a waiting client.
    pub(crate) const fn next_number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    pub(crate) fn is_full(&self) -> bool {
        self.queued.len() >= WAITING_MAX
            || self.sent.len() >= WAITING_MAX
            || buggify("too many requests are passed on")
    }

    /// Whether there is no room for `request`. Requests that wait for copies leave some room to the
    /// others.
    pub(crate) fn is_full_for(&self, request: &Request) -> bool {
        self.is_full() || (request.waits_for_copies() && self.slow >= SLOW_MAX)
    }

    pub(crate) fn enqueue(&mut self, waiting: Waiting) {
        if !mutant!("parked-for-ever") {
            self.deadlines.insert((waiting.deadline, waiting.client));
        }
        self.queued.push_back(waiting);
    }

    /// Requeues the reads that were sent to a node other than `leader`, and waits only
    /// [`LATE_ANSWER`] for the answers to writes. If that node's host is gone, it never answers, and its
    /// stream may take minutes to break.
    pub(crate) fn take_back(&mut self, now: Instant, leader: &NodeId) {
        for sent in self.sent.values_mut().filter(|sent| sent.to != *leader) {
            let until = sent.until.min(now + LATE_ANSWER);
            // A later call must not extend the time.
            if sent.waiting.request.mutates() && sent.until == sent.waiting.deadline {
                self.deadlines.remove(&(sent.until, sent.waiting.client));
                self.deadlines.insert((until, sent.waiting.client));
                sent.until = until;
            }
        }
        let reads = self.numbers_of(|sent| sent.to != *leader && !sent.waiting.request.mutates());
        for id in reads {
            // Its deadline stays registered.
            if let Some(sent) = self.take(id) {
                self.queued.push_back(sent.waiting);
            }
        }
    }

    /// The numbers of the forwarded requests that match `wanted`.
    fn numbers_of(&self, wanted: impl Fn(&Sent) -> bool) -> Vec<u64> {
        self.sent.iter().filter(|(_, sent)| wanted(sent)).map(|(id, _)| *id).collect()
    }

    /// Takes all queued requests.
    pub(crate) fn take_queued(&mut self) -> VecDeque<Waiting> {
        std::mem::take(&mut self.queued)
    }

    /// Registers `waiting` as sent to `to`; returns its number.
    pub(crate) fn sent(&mut self, at: Instant, term: Term, to: NodeId, waiting: Waiting) -> u64 {
        let number = self.next_number();
        self.deadlines.insert((waiting.deadline, waiting.client));
        self.slow += usize::from(waiting.request.waits_for_copies());
        let until = waiting.deadline;
        self.sent.insert(number, Sent { to, at, term, waiting, until });
        number
    }

    /// The request with number `id`, which `from` has answered.
    pub(crate) fn answered(&mut self, from: &NodeId, id: u64) -> Option<Sent> {
        if self.sent.get(&id).is_none_or(|sent| sent.to != *from) {
            return None;
        }
        let sent = self.take(id)?;
        self.deadlines.remove(&(sent.until, sent.waiting.client));
        Some(sent)
    }

    fn take(&mut self, id: u64) -> Option<Sent> {
        let sent = self.sent.remove(&id)?;
        self.slow -= usize::from(sent.waiting.request.waits_for_copies());
        Some(sent)
    }

    /// Requests sent to `peer` that will not be answered, because the stream broke.
    pub(crate) fn lost(&mut self, peer: &NodeId) -> Vec<Waiting> {
        let numbers = self.numbers_of(|sent| sent.to == *peer);
        let lost = numbers.into_iter().filter_map(|id| self.answered(peer, id));
        lost.map(|sent| sent.waiting).collect()
    }

    /// Removes the requests whose time is up.
    pub(crate) fn expired(&mut self, now: Instant) -> Vec<Expired> {
        let mut expired = Vec::new();
        while let Some((deadline, client)) = self.deadlines.first().copied() {
            if deadline > now {
                break;
            }
            self.deadlines.pop_first();
            // A linear search is fine: deadlines are seconds and responses take milliseconds, so few
            // requests expire.
            if let Some(position) = self.queued.iter().position(|waiting| waiting.client == client)
            {
                if let Some(waiting) = self.queued.remove(position) {
                    expired.push(Expired { waiting, was_sent: false });
                }
            } else if let Some((&id, _)) =
                self.sent.iter().find(|(_, sent)| sent.waiting.client == client)
                && let Some(sent) = self.take(id)
            {
                expired.push(Expired { waiting: sent.waiting, was_sent: true });
            }
        }
        expired
    }

    /// Takes the requests that have had no effect, because the node is stopping. Forwarded writes stay,
    /// so that their callers still learn the outcome.
    pub(crate) fn take_without_effect(&mut self) -> Vec<Waiting> {
        let reads = self.numbers_of(|sent| !sent.waiting.request.mutates());
        let reads: Vec<_> = reads.into_iter().filter_map(|id| self.take(id)).collect();
        let queued = std::mem::take(&mut self.queued);
        let all: Vec<_> = reads.into_iter().map(|sent| sent.waiting).chain(queued).collect();
        for waiting in &all {
            self.deadlines.remove(&(waiting.deadline, waiting.client));
        }
        all
    }

    /// Whether a forwarded request has no answer yet.
    pub(crate) fn has_sent(&self) -> bool {
        !self.sent.is_empty()
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }
}
