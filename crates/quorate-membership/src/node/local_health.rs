//! Local health (Lifeguard): a node that misses expected packets waits longer before it suspects
//! others.

use std::time::Duration;

use quorate_core::{Instant, NodeId};

/// Lifeguard's local health multiplier (Dadgar et al. 2018, section IV.A), and the time of the last
/// received packet.
#[derive(Debug)]
pub(crate) struct Health {
    /// 0 is healthy, 7 is worst.
    score: u32,
    /// When the last packet arrived.
    heard_at: Option<Instant>,
    /// When the last pause of this node ended, if no packet has arrived since.
    stalled_at: Option<Instant>,
    /// The sender of the last packet.
    heard: Option<NodeId>,
}

impl Health {
    pub(crate) const fn new() -> Self {
        Self { score: 0, heard_at: None, stalled_at: None, heard: None }
    }

    /// The factor for this node's timeouts, 1 to 8.
    pub(crate) const fn multiplier(&self) -> u32 {
        self.score + 1
    }

    pub(crate) const fn better(&mut self) {
        self.score = self.score.saturating_sub(1);
    }

    pub(crate) fn worse(&mut self) {
        self.score = (self.score + 1).min(WORST);
    }

    pub(crate) fn heard(&mut self, now: Instant, sender: &NodeId) {
        self.heard_at = Some(now);
        self.heard = Some(sender.clone());
    }

    /// The sender of the last packet: the member most likely to answer.
    pub(crate) const fn heard_last(&self) -> Option<&NodeId> {
        self.heard.as_ref()
    }

    /// The time since the last packet, not counting a pause of this node. Zero if unknown.
    pub(crate) fn silence(&self, now: Instant) -> Duration {
        self.heard_at.or(self.stalled_at).map_or(Duration::ZERO, |at| now.since(at))
    }

    /// This node was paused. The packets it missed say nothing about other members.
    pub(crate) fn stalled(&mut self, now: Instant) {
        self.heard_at = None;
        self.stalled_at = Some(now);
        self.worse();
    }

    /// Whether no packet arrived for `window`. The fault is then more likely on this node's side
    /// than with all other members.
    pub(crate) fn is_isolated(&self, now: Instant, window: Duration) -> bool {
        self.heard_at.is_none_or(|at| now.since(at) >= window)
    }
}

const WORST: u32 = 7;
