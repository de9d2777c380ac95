//! The timers of the membership state machine.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use quorate_core::{Instant, NodeId};

/// A timer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// Probe the next member.
    Probe,
    /// The next timeout of a probe in progress.
    Step(u32),
    /// The target of an indirect ping did not respond in time.
    IndirectPing(u32),
    /// The time for the observers' responses is over.
    Inquiry(u32),
    /// Ping the known process with a newcomer's ID once more, or accept the newcomer.
    AskHolder(NodeId),
    /// Check a suspected member.
    Suspicion(NodeId),
    /// Send a gossip round.
    Gossip,
    /// Contact a seed address.
    Seed(SocketAddr),
    /// Resolve the name of a seed.
    Name(String),
    /// Announce this node to a lost peer.
    Reconnect(NodeId),
    /// Forget a dead or left member.
    Collect(NodeId),
    /// Repeat this node's leave to members that have not acknowledged it.
    Leave,
}

impl Timer {
    /// Whether the timer takes a missing response as a sign that a member is unreachable or dead.
    /// Unread packets must be processed first.
    pub(crate) const fn depends_on_response(&self) -> bool {
        matches!(
            self,
            Self::Step(_)
                | Self::IndirectPing(_)
                | Self::Suspicion(_)
                | Self::Inquiry(_)
                | Self::AskHolder(_)
        )
    }
}

/// Each timer is set at most once. All operations are O(log timers).
///
/// The timers that a healthy cluster sets all the time are separate fields: this saves memory
/// accesses.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    probe: Option<Instant>,
    gossip: Option<Instant>,
    /// One for each probe in progress; seldom more than one.
    steps: Vec<(Instant, u32)>,
    /// Invariant: the earliest time in `order`.
    rest: Option<Instant>,
    at: BTreeMap<Timer, Instant>,
    order: BTreeSet<(Instant, Timer)>,
    /// Invariant: the number of [`Timer::Reconnect`] timers.
    reconnects: u32,
}

impl Timers {
    /// Sets `timer` to `at`, replacing its earlier time.
    pub(crate) fn set(&mut self, timer: Timer, at: Instant) {
        match timer {
            Timer::Probe => self.probe = Some(at),
            Timer::Gossip => self.gossip = Some(at),
            Timer::Step(seq) => {
                self.steps.retain(|(_, known)| *known != seq);
                self.steps.push((at, seq));
            }
            timer => self.set_rest(timer, at),
        }
    }

    fn set_rest(&mut self, timer: Timer, at: Instant) {
        if let Some(before) = self.at.insert(timer.clone(), at) {
            self.order.remove(&(before, timer.clone()));
        } else {
            self.reconnects += u32::from(matches!(timer, Timer::Reconnect(_)));
        }
        self.order.insert((at, timer));
        self.rest = self.order.first().map(|(at, _)| *at);
    }

    /// Moves the next gossip round to `at`, unless it is due earlier.
    pub(crate) fn gossip_by(&mut self, at: Instant) {
        self.gossip = Some(self.gossip.map_or(at, |before| before.min(at)));
    }

    pub(crate) fn cancel(&mut self, timer: &Timer) {
        match timer {
            Timer::Probe => self.probe = None,
            Timer::Gossip => self.gossip = None,
            Timer::Step(seq) => self.steps.retain(|(_, known)| known != seq),
            timer => {
                if let Some(at) = self.at.remove(timer) {
                    self.order.remove(&(at, timer.clone()));
                    self.reconnects -= u32::from(matches!(timer, Timer::Reconnect(_)));
                    self.rest = self.order.first().map(|(at, _)| *at);
                }
            }
        }
    }

    /// The number of lost peers with a timer.
    pub(crate) const fn reconnects(&self) -> u32 {
        self.reconnects
    }

    /// The time of the earliest timer.
    pub(crate) fn next(&self) -> Option<Instant> {
        let step = self.steps.iter().map(|(at, _)| *at).min();
        [self.probe, self.gossip, step, self.rest].into_iter().flatten().min()
    }

    /// Removes and returns the earliest timer that is due.
    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<Timer> {
        let next = self.next().filter(|next| *next <= now)?;
        if self.probe == Some(next) {
            self.probe = None;
            return Some(Timer::Probe);
        }
        if let Some(index) = self.steps.iter().position(|(at, _)| *at == next) {
            return Some(Timer::Step(self.steps.remove(index).1));
        }
        if self.gossip == Some(next) {
            self.gossip = None;
            return Some(Timer::Gossip);
        }
        let (_, timer) = self.order.pop_first()?;
        self.at.remove(&timer);
        self.reconnects -= u32::from(matches!(timer, Timer::Reconnect(_)));
        self.rest = self.order.first().map(|(at, _)| *at);
        Some(timer)
    }
}
