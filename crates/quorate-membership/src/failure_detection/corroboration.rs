//! Corroboration: before a node suspects a silent member, it asks other members (observers) whether
//! they reach it.
//!
//! On lossy links one failed probe proves little. The node therefore asks a few observers, always the same ones for the
//! same member. Each observer pings the member at once and votes. If one observer reaches the member, the inquiry ends
//! without a suspicion. If four fifths find it silent, the suspicion is marked as corroborated, which shortens the time
//! until death. An inquiry involves only the observers, not the whole cluster.

use std::collections::BTreeMap;

use quorate_core::{Instant, NodeId, mutant};

use crate::node::Node;
use crate::node::timers::Timer;
use crate::wire::hash::{mix, text_hash};
use crate::wire::packet::Body;
use crate::wire::update::{Incarnation, State};

/// The inquiries in progress by sequence number.
#[derive(Debug, Default)]
pub(crate) struct Inquiries(BTreeMap<u32, Inquiry>);

/// The result of an inquiry: the target is to be suspected.
#[derive(Debug)]
pub(crate) struct Finding {
    pub(crate) target: NodeId,
    /// Whether enough observers found the target silent, too.
    pub(crate) corroborated: bool,
}

#[derive(Debug)]
struct Inquiry {
    target: NodeId,
    incarnation: Incarnation,
    asked: Vec<NodeId>,
    /// The observers that found the target silent, too.
    silent: Vec<NodeId>,
    rounds: u32,
    since: Instant,
}

impl Inquiries {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether an inquiry about `id` is in progress.
    pub(crate) fn concern(&self, id: &NodeId) -> bool {
        self.0.values().any(|inquiry| inquiry.target == *id)
    }

    /// Asks observers about the live member `id`, unless an inquiry about it is in progress.
    pub(crate) fn start(&mut self, id: &NodeId, node: &mut Node) -> Option<Finding> {
        let incarnation = node.view.get(id)?.info.incarnation;
        if self.concern(id) {
            return None;
        }
        node.counters.inquiries += 1;
        let seq = node.seq();
        let inquiry = Inquiry {
            target: id.clone(),
            incarnation,
            asked: Vec::new(),
            silent: Vec::new(),
            rounds: 0,
            since: node.now(),
        };
        self.0.insert(seq, inquiry);
        self.ask_observers(seq, node)
    }

    /// Asks the next observers: the members that follow the target in hash order. Observers in different zones come
    /// first, because one zone may be partitioned as a whole.
    fn ask_observers(&mut self, seq: u32, node: &mut Node) -> Option<Finding> {
        let inquiry = self.0.get_mut(&seq)?;
        inquiry.rounds += 1;
        let observers = inquiry.next_observers(node);
        if observers.is_empty() {
            return self.finish(seq, node);
        }
        inquiry.asked.extend(observers.iter().cloned());
        for observer in observers {
            if let Some(route) = node.route_to(&observer, 0) {
                let target = inquiry.target.clone();
                node.send(route, Body::Observe { seq, target }, &[]);
            }
        }
        // The time for an observer's response: two pings and the way back, over a slow link.
        let window = node.config().probe_timeout * (OBSERVER_PINGS + 1);
        node.set_timer(Timer::Inquiry(seq), window);
        None
    }

    /// `sender` answered request `seq` with a nack: it does not reach the target either.
    pub(crate) fn voted_silent(
        &mut self,
        seq: u32,
        sender: &NodeId,
        node: &mut Node,
    ) -> Option<Finding> {
        let inquiry = self.0.get_mut(&seq)?;
        if !inquiry.asked.contains(sender) || inquiry.silent.contains(sender) {
            return None;
        }
        inquiry.silent.push(sender.clone());
        node.mark_unreachable(&inquiry.target);
        if inquiry.is_corroborated(node) { self.end(seq, true, node) } else { None }
    }

    /// `sender` reaches the target of inquiry `seq`. Returns `false` if there is no such inquiry.
    pub(crate) fn voted_alive(&mut self, seq: u32, sender: &NodeId, node: &mut Node) -> bool {
        let asked = self.0.get(&seq).is_some_and(|inquiry| inquiry.asked.contains(sender));
        if asked && let Some(inquiry) = self.0.remove(&seq) {
            node.timers.cancel(&Timer::Inquiry(seq));
            node.counters.inquiries_cleared += 1;
            node.mark_reachable(&inquiry.target);
        }
        asked
    }

    /// The time for the observers' responses is over.
    pub(crate) fn timed_out(&mut self, seq: u32, node: &mut Node) -> Option<Finding> {
        let inquiry = self.0.get(&seq)?;
        node.mark_unreachable(&inquiry.target);
        if inquiry.rounds < ROUNDS && !inquiry.is_corroborated(node) {
            self.ask_observers(seq, node)
        } else {
            self.finish(seq, node)
        }
    }

    /// Ends the inquiry with the votes so far.
    fn finish(&mut self, seq: u32, node: &mut Node) -> Option<Finding> {
        let corroborated = self.0.get(&seq)?.is_corroborated(node);
        self.end(seq, corroborated, node)
    }

    fn end(&mut self, seq: u32, corroborated: bool, node: &mut Node) -> Option<Finding> {
        let Inquiry { target, incarnation, since, .. } = self.0.remove(&seq)?;
        node.timers.cancel(&Timer::Inquiry(seq));
        let peer = node.view.get(&target).filter(|peer| peer.info.incarnation == incarnation)?;
        // A packet came from the target, so the packets of this node may be lost on the way to it.
        let heard_target = peer.heard_at.is_some_and(|at| at >= since);
        node.mark_unreachable(&target);
        let suspects = corroborated || !(heard_target || was_isolated(since, node));
        suspects.then_some(Finding { target, corroborated })
    }

    /// Ends the inquiry about `id`, because a newer incarnation is known.
    pub(crate) fn forget(&mut self, id: &NodeId, node: &mut Node) {
        self.0.retain(|seq, inquiry| {
            if inquiry.target == *id {
                node.timers.cancel(&Timer::Inquiry(*seq));
            }
            inquiry.target != *id
        });
    }

    /// Ends all inquiries. Returns their targets.
    pub(crate) fn cancel(&mut self, node: &mut Node) -> Vec<NodeId> {
        let mut targets = Vec::with_capacity(self.0.len());
        for (seq, inquiry) in std::mem::take(&mut self.0) {
            node.timers.cancel(&Timer::Inquiry(seq));
            targets.push(inquiry.target);
        }
        targets
    }
}

impl Inquiry {
    fn next_observers(&self, node: &Node) -> Vec<NodeId> {
        let position = mix(text_hash(self.target.as_str()) ^ self.incarnation.boot.0);
        let view = &node.view;
        let me = &node.own().me;
        let wanted = node.config().observers;
        let mut zones: Vec<&str> = Vec::new();
        let mut preferred = Vec::new();
        let mut same_zone = Vec::new();
        for id in view.members_after(position, me).take(CANDIDATES_MAX) {
            let Some(peer) = view.get(id) else { continue };
            let known = *id == self.target || id == me || self.asked.contains(id);
            if known || peer.local_state() != State::Alive {
                continue;
            }
            let zone = peer.info.tags.zone.as_str();
            if zones.contains(&zone) && !zone.is_empty() {
                same_zone.push(id.clone());
            } else {
                zones.push(zone);
                preferred.push(id.clone());
            }
            if preferred.len() >= wanted {
                break;
            }
        }
        preferred.extend(same_zone);
        preferred.truncate(wanted);
        preferred
    }

    /// Whether enough observers found the target silent.
    fn is_corroborated(&self, node: &Node) -> bool {
        // Observers that this node does not reach cannot vote, so they do not count.
        let can_vote = |id: &&NodeId| self.silent.contains(id) || node.view.is_reachable(id);
        let voters = self.asked.iter().filter(can_vote).count().min(node.config().observers);
        self.silent.len() >= (voters * 4).div_ceil(5).max(1)
    }
}

/// Whether no packet arrived since the inquiry began. The missing votes may then be the fault of
/// this node.
fn was_isolated(since: Instant, node: &Node) -> bool {
    let now = node.now();
    let silent = since < now && node.health.is_isolated(now, now.since(since));
    node.is_isolated() || (silent && !mutant!("deaf-node-accuses"))
}

/// The number of pings that an observer sends before it votes.
pub(crate) const OBSERVER_PINGS: u32 = 2;

/// The number of rounds, each with other observers. After the last round the target is suspected
/// without corroboration.
const ROUNDS: u32 = 3;

/// The number of members among which observers of different zones are searched.
const CANDIDATES_MAX: usize = 64;
