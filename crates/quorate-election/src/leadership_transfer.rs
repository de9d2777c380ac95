//! Leadership transfer: a leader lets another voter take over at once (Ongaro 2014, section 3.10).
//!
//! 1. The leader reports [`Event::TransferStarted`], and its driver stops appending.
//! 2. The driver reports [`Input::CaughtUp`](crate::Input::CaughtUp) when the target holds the whole
//!    log.
//! 3. The leader tells the target to campaign without a pre-vote ([`Message::TimeoutNow`]).
//!
//! Safety does not depend on this: the target needs the same votes as any candidate.
//!
//! The whole log is committed first, so that no write in flight ends as unknown. A voter with newer entries treats the
//! target like any other candidate, so a delayed message can't depose a working leader.

use std::hash::{Hash, Hasher};

use quorate_core::{Instant, LogId, LogView, NodeId, Outbox, Term};

use crate::election_timeout::{Eagerness, Timer};
use crate::message::Message;
use crate::voter::Voter;
use crate::voter_io::{Event, Output, Role};

/// A leadership transfer, from its start until the next leader is known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Transfer {
    pub(crate) to: NodeId,
    /// The term in which the transfer began.
    pub(crate) term: Term,
    /// When the leader gives the transfer up.
    pub(crate) until: Instant,
    /// When to tell the target (again). `None` while it lacks entries.
    pub(crate) tell_at: Option<Instant>,
    /// Whether the target was told, and may campaign even after the transfer has ended.
    pub(crate) told: bool,
}

impl Transfer {
    /// When [`Voter::wake_transfer`] must run.
    pub(crate) fn due(&self) -> Instant {
        self.tell_at.map_or(self.until, |at| at.min(self.until))
    }

    /// See [`Voter::fingerprint`].
    pub(crate) fn fingerprint(&self, now: Instant, hasher: &mut impl Hasher) {
        let Self { to, term, until, tell_at, told } = self;
        (to, term, until.since(now), told).hash(hasher);
        tell_at.map(|at| at.since(now)).hash(hasher);
    }
}

impl Voter {
    /// The target of the leadership transfer in progress.
    #[must_use]
    pub fn transfer_target(&self) -> Option<&NodeId> {
        self.transfer.as_ref().map(|transfer| &transfer.to)
    }

    pub(crate) fn begin_transfer(
        &mut self,
        now: Instant,
        to: NodeId,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        let electable = log.configuration().is_electable(&to) && to != self.me;
        if self.role() != Role::Leader || self.transfer.is_some() || !electable {
            return out.push(Output::Event(Event::TransferFailed { to, told: false }));
        }
        let until = now + self.config.election_max;
        let term = self.term();
        let tell_at = None;
        self.transfer = Some(Transfer { to: to.clone(), term, until, tell_at, told: false });
        out.push(Output::Event(Event::TransferStarted { to }));
    }

    /// The target holds the whole log of this leader, so it may campaign.
    pub(crate) fn caught_up(
        &mut self,
        now: Instant,
        peer: &NodeId,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        if let Some(transfer) = self.transfer.as_mut().filter(|transfer| transfer.to == *peer) {
            transfer.tell_at = Some(now);
            self.wake_transfer(now, log, out);
        }
    }

    /// Tells the target to campaign, or gives the transfer up.
    pub(crate) fn wake_transfer(
        &mut self,
        now: Instant,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        let term = self.term();
        let leads = self.role() == Role::Leader;
        let Some(transfer) = self.transfer.as_mut().filter(|transfer| now >= transfer.due()) else {
            return;
        };
        if now >= transfer.until {
            let to = transfer.to.clone();
            let told = transfer.told;
            self.transfer = None;
            return out.push(Output::Event(Event::TransferFailed { to, told }));
        }
        // After the end of the term, the target or another candidate campaigns already.
        let tells = leads && transfer.term == term;
        transfer.tell_at = tells.then(|| now + self.config.heartbeat);
        transfer.told |= tells;
        if tells {
            // The message must leave even if this leader's disk hangs. It makes no promise that a
            // crash could break.
            let message = Message::TimeoutNow { term, tip: log.tip() };
            out.push(Output::Send { to: transfer.to.clone(), message, overtakes: true });
        }
    }

    /// Ends the transfer when a node leads a later term than the one in which the transfer began.
    pub(crate) fn end_transfer(&mut self, leader: &NodeId, out: &mut Outbox<Output>) {
        let term = self.term();
        let Some(transfer) = self.transfer.take_if(|transfer| transfer.term < term) else { return };
        let to = transfer.to;
        let told = transfer.told;
        let event = if to == *leader {
            Event::TransferCompleted { to, term }
        } else {
            Event::TransferFailed { to, told }
        };
        out.push(Output::Event(event));
    }

    /// The leader transfers leadership to this node, and assumes that its log ends at `tip`.
    pub(crate) fn receive_timeout_now(
        &mut self,
        now: Instant,
        from: NodeId,
        tip: LogId,
        log: &dyn LogView,
        out: &mut Outbox<Output>,
    ) {
        // A late message may come from a leader that has continued and appended. Then voters with
        // newer entries refuse the campaign.
        if !self.hear_leader(now, from, out) || log.tip() < tip {
            return;
        }
        let willing = self.eagerness(log) != Eagerness::Reluctant;
        if self.role() == Role::Follower && willing && self.may_campaign(log) {
            let min = self.config.election_min;
            let max = self.config.election_max;
            let wait = self.rng.duration(min, max);
            self.become_follower(Timer::drawn(now, wait), out);
            self.become_candidate(now, true, log, out);
        }
    }

    /// Whether this candidate campaigns because of a leadership transfer.
    pub(crate) fn campaigns_at_once(&self) -> bool {
        self.votes.as_ref().is_some_and(|votes| votes.at_once)
    }
}
