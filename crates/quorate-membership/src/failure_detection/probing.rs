//! Probing: the node pings one member per probe interval, and asks other members for an indirect
//! ping if the target is silent.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_core::{Instant, NodeId};

use crate::coordinate::Coordinate;
use crate::failure_detection::corroboration::Inquiries;
use crate::io::Channel;
use crate::node::timers::Timer;
use crate::node::{Node, Route};
use crate::view::link_quality::{Pings, TIMEOUTS};
use crate::wire::hash::text_hash;
use crate::wire::packet::Body;
use crate::wire::update::Incarnation;

/// The probes in progress, and the member to probe next.
#[derive(Debug, Default)]
pub(crate) struct Probing {
    /// By sequence number; usually only one.
    probes: Vec<(u32, Probe)>,
    /// Whether the next probe goes to the successor in hash order, or to the next member of the
    /// round.
    successor_next: bool,
    /// The cached successor, and the view version for which it was found.
    successor: Option<(u64, NodeId)>,
    /// This node's network coordinate, from the measured round trips.
    coordinate: Coordinate,
}

/// A probe in progress.
#[derive(Debug)]
struct Probe {
    target: NodeId,
    /// The probed incarnation. A failed probe does not count against a newer one.
    incarnation: Incarnation,
    /// The target's address, if it is known.
    at: Option<SocketAddr>,
    /// The number of timeouts so far. A ping is sent after each, so that one lost packet does not
    /// fail the probe.
    passed: u32,
    pings: Pings,
    timeout: Duration,
    relays: Vec<NodeId>,
    /// The relays that got no response from the target either.
    nacks: BTreeSet<NodeId>,
}

impl Probing {
    pub(crate) const fn coordinate(&self) -> Coordinate {
        self.coordinate
    }

    /// Sets the first probe after a random time, so that nodes started together do not probe at the
    /// same time.
    pub(crate) fn start(node: &mut Node) {
        let interval = node.config().probe_interval;
        let first = node.rng.duration(Duration::from_millis(1), interval);
        node.set_timer(Timer::Probe, first);
    }

    /// Probes the next member: alternately the successor in hash order, and the next one of the
    /// random round.
    ///
    /// With the random round alone, a third of the members are not probed by any node in a given
    /// interval, so a crash could stay unnoticed for several intervals. Each successor is probed in
    /// every second interval. The round detects the crash if the crashed member's predecessor is
    /// gone, too.
    ///
    /// A node that received no packet for an interval probes several members at once. Otherwise the
    /// survivors of a large failure would find the dead members one by one, and would consider
    /// themselves isolated in the meantime.
    pub(crate) fn probe_next(&mut self, inquiries: &Inquiries, node: &mut Node) {
        let period = node.config().probe_interval;
        node.set_timer(Timer::Probe, period);
        self.successor_next = !self.successor_next;
        let successor = if self.successor_next { self.successor(inquiries, node) } else { None };
        let next = successor.or_else(|| node.live_peers.next(&mut node.view, &mut node.rng));
        if let Some(id) = next {
            self.probe(&id, node);
        }
        if let Some(id) = node.reprobes.next(&node.view) {
            self.probe(&id, node);
        }
        let silence = node.health.silence(node.now());
        if silence < period {
            return;
        }
        if let Some(id) = node.health.heard_last().cloned() {
            self.probe(&id, node);
        }
        let asked = if silence >= period * 2 { PROBES_WHEN_ISOLATED } else { PROBES_IN_SILENCE };
        for id in node.sample(asked, None) {
            self.probe(&id, node);
        }
    }

    /// Probes the next member in hash order.
    pub(crate) fn probe_successor(&mut self, inquiries: &Inquiries, node: &mut Node) {
        if let Some(id) = self.successor(inquiries, node) {
            self.probe(&id, node);
        }
    }

    /// The next reachable member in hash order. O(1) while the set of live members does not change.
    fn successor(&mut self, inquiries: &Inquiries, node: &Node) -> Option<NodeId> {
        let view = &node.view;
        let me = &node.own().me;
        let version = view.version();
        if let Some((at, id)) = &self.successor
            && *at == version
            && inquiries.is_empty()
            && view.get(id).is_some_and(|peer| peer.failed_at().is_none())
        {
            return Some(id.clone());
        }
        let next = view.successor(me, |id| inquiries.concern(id)).filter(|id| *id != me);
        // Cache only the nearest member. A substitute is valid only until the nearest member is
        // reachable again.
        let nearest = view.members_after(text_hash(me.as_str()), me).next();
        self.successor = next.filter(|id| nearest == Some(id)).map(|id| (version, id.clone()));
        next.cloned()
    }

    /// Starts to probe `id`, unless a probe is in progress.
    pub(crate) fn probe(&mut self, id: &NodeId, node: &mut Node) {
        let Some(peer) = node.view.get(id).filter(|peer| peer.state.is_live()) else { return };
        if self.probes.iter().any(|(_, probe)| probe.target == *id) {
            return;
        }
        let timeout = peer.link.timeout(node.config().probe_timeout, node.config().probe_interval);
        let mut probe = Probe {
            target: id.clone(),
            incarnation: peer.incarnation,
            at: None,
            passed: 0,
            pings: Pings::default(),
            timeout: timeout * node.health.multiplier().div_ceil(4),
            relays: Vec::new(),
            nacks: BTreeSet::new(),
        };
        node.counters.probes += 1;
        let seq = node.seq();
        node.set_timer(Timer::Step(seq), probe.timeout);
        probe.ping(seq, node);
        self.probes.push((seq, probe));
    }

    fn get_mut(&mut self, seq: u32) -> Option<&mut Probe> {
        self.probes.iter_mut().find(|(known, _)| *known == seq).map(|(_, probe)| probe)
    }

    fn remove(&mut self, seq: u32) -> Option<Probe> {
        let index = self.probes.iter().position(|(known, _)| *known == seq)?;
        Some(self.probes.remove(index).1)
    }

    /// Handles a timeout of probe `seq`. Returns the target if it is silent, and observers should
    /// be asked about it.
    pub(crate) fn step_probe(&mut self, seq: u32, node: &mut Node) -> Option<NodeId> {
        let probe = self.get_mut(seq)?;
        probe.passed += 1;
        if probe.passed == TIMEOUTS {
            return self.remove(seq)?.fail(seq, node);
        }
        node.set_timer(Timer::Step(seq), probe.timeout);
        probe.ping(seq, node);
        // The relays have two timeouts to answer.
        if probe.passed + 2 == TIMEOUTS {
            probe.ask_relays(seq, node);
        }
        None
    }

    /// Handles a response to `seq` from the target, or from a relay that reached it. Returns the
    /// address at which the target answered.
    pub(crate) fn answered(
        &mut self,
        seq: u32,
        sender: &NodeId,
        over: Channel,
        coordinate: Option<Coordinate>,
        node: &mut Node,
    ) -> Option<SocketAddr> {
        let timeouts = (node.config().probe_timeout, node.config().probe_interval);
        let Some((number, sent_at)) = self.probe_of(seq) else {
            // A response to a failed probe measures the link, so that the next probe waits longer.
            let now = node.now();
            let peer = node.view.get_mut(sender)?;
            let rtt = now.since(peer.take_overdue(seq)?);
            peer.measured(rtt, timeouts, false, None);
            return None;
        };
        let probe = self.get_mut(number)?;
        let direct = probe.target == *sender;
        if !direct && !probe.relays.contains(sender) {
            return None;
        }
        let probe = self.remove(number)?;
        node.timers.cancel(&Timer::Step(number));
        node.health.better();
        let rtt = node.now().since(sent_at);
        if let Some(peer) = node.view.get_mut(&probe.target) {
            for _ in 0..probe.passed {
                peer.link.pinged(false);
            }
            if direct {
                peer.measured(rtt, timeouts, over == Channel::Stream, coordinate);
                if let Some(at) = coordinate {
                    self.coordinate.learn(&at, rtt, node.rng.next_u64());
                }
            }
        }
        if direct {
            return probe.at;
        }
        node.mark_reachable(&probe.target);
        None
    }

    /// The probe to which ping `seq` belongs, and when the ping was sent.
    fn probe_of(&self, seq: u32) -> Option<(u32, Instant)> {
        let mut numbers = (0..TIMEOUTS).map(|back| seq.wrapping_sub(back));
        numbers.find_map(|number| {
            let (_, probe) = self.probes.iter().find(|(known, _)| *known == number)?;
            Some((number, probe.pings.sent_at(number, seq)?))
        })
    }

    /// Relay `sender` got no response from the target of probe `seq`. Returns whether there is such a
    /// probe.
    pub(crate) fn nacked(&mut self, seq: u32, sender: &NodeId) -> bool {
        let Some(probe) = self.get_mut(seq) else { return false };
        if !probe.relays.contains(sender) {
            return false;
        }
        probe.nacks.insert(sender.clone());
        true
    }

    /// Ends all probes. Returns their targets.
    pub(crate) fn cancel(&mut self, node: &mut Node) -> Vec<NodeId> {
        let mut targets = Vec::with_capacity(self.probes.len());
        for (seq, probe) in self.probes.drain(..) {
            node.timers.cancel(&Timer::Step(seq));
            targets.push(probe.target);
        }
        targets
    }
}

impl Probe {
    /// Sends the next ping. The last ping is also sent over the other channel, in case the network drops datagrams.
    ///
    /// If most pings are lost, every ping is sent over both channels. Otherwise a relay might always respond before the
    /// last ping, and this node would never learn that streams work. While it uses a stream, it also learns that
    /// datagrams arrive again.
    fn ping(&mut self, probe: u32, node: &mut Node) {
        let sent = self.pings.push(node.now());
        let seq = probe.wrapping_add(sent);
        self.at = node.ping(seq, &self.target, sent as usize);
        let peer = node.view.get(&self.target);
        let by_stream = peer.is_some_and(|peer| peer.by_stream);
        let is_lossy = peer.is_some_and(|peer| peer.link.loss() > LOSS_USUAL);
        if let Some(address) = self.at
            && (sent + 1 == TIMEOUTS || by_stream || is_lossy)
            && node.config().streams
        {
            let channel = if by_stream { Channel::Datagram } else { Channel::Stream };
            node.send(Route { address, channel }, Body::ping(seq, &self.target), &[]);
        }
    }

    /// Asks other members to ping the target.
    fn ask_relays(&mut self, seq: u32, node: &mut Node) {
        self.relays = node.sample(node.config().indirect_probes, Some(&self.target));
        for relay in &self.relays {
            if let Some(route) = node.route_to(relay, 0) {
                let target = self.target.clone();
                node.send(route, Body::PingReq { seq, target }, &[]);
            }
        }
    }

    /// Handles the last timeout of probe `seq`. Returns the target if observers should be asked
    /// about it.
    fn fail(self, seq: u32, node: &mut Node) -> Option<NodeId> {
        node.counters.probes_failed += 1;
        if self.nacks.len() < self.relays.len() {
            // Relays were silent, too. The fault may be on this node's side.
            node.health.worse();
        }
        let peer = node.view.get_mut(&self.target)?;
        peer.probe_failed(seq, self.pings);
        if peer.incarnation != self.incarnation {
            return None;
        }
        if self.at.is_none() {
            // The address is unknown, so no ping was sent. The member is not suspected.
            node.mark_unreachable(&self.target);
            return None;
        }
        Some(self.target)
    }
}

/// The share of lost pings, in millionths, that a network without a fault stays below.
const LOSS_USUAL: u32 = 500_000;

/// The number of members probed at once after an interval without any packet.
const PROBES_IN_SILENCE: usize = 3;

/// The number of members probed at once after two intervals without any packet.
const PROBES_WHEN_ISOLATED: usize = 8;
