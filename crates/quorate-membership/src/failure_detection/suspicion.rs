//! Suspicion: suspects silent members quickly, and declares them dead only after the suspicion
//! timeout. An isolated node declares no deaths.

use std::time::Duration;

use quorate_core::{Instant, NodeId, mutant};

use crate::config::Config;
use crate::node::Node;
use crate::node::timers::Timer;
use crate::rate_limit::{Quota, Throttle};
use crate::view::peer::Peer;
use crate::wire::packet::Body;
use crate::wire::update::{Accusation, State, Update};

/// The limits of suspicions and of their confirmations.
#[derive(Debug)]
pub(crate) struct Suspicion {
    accusations: Quota,
    /// Members that this node asked others about before declaring them dead.
    confirmations: Throttle<NodeId>,
}

/// The result of the check of a suspect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Check {
    Wait,
    Probe,
    Dead,
}

impl Suspicion {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            accusations: Quota::new(config.pause_tolerance),
            confirmations: Throttle::new(config.probe_timeout * 2, CONFIRMED_MAX),
        }
    }

    /// Whether the accuser is within its limit. A node that suspects more than an eighth of the
    /// members within one suspicion time is probably at fault itself.
    pub(crate) fn allows(&mut self, update: &Update, node: &mut Node) -> bool {
        let by = update.accusation.map_or(Accusation::ANONYMOUS, |accusation| accusation.by);
        if by == Accusation::ANONYMOUS {
            return true;
        }
        let most = (node.view.live() / 8).max(ACCUSATIONS_MIN);
        let is_allowed = self.accusations.allows(node.now(), by, most as u32);
        if !is_allowed {
            node.counters.over_limit += 1;
        }
        is_allowed
    }

    /// Checks a suspicion: decides about the member's death, or informs the member again. `differs`
    /// is the time since which the views of other nodes differ.
    pub(crate) fn check_suspicion(
        &mut self,
        id: &NodeId,
        differs: Option<Instant>,
        node: &mut Node,
    ) -> Check {
        let Some(peer) = node.view.get(id).filter(|peer| peer.state == State::Suspect) else {
            return Check::Wait;
        };
        let own_probe_failed = peer.failed_at().is_some();
        let timed_out = node.now().since(silent_since(peer)) >= timeout(peer, node);
        let confirmed = own_probe_failed || peer.corroborated || peer.is_reported_dead();
        let isolated = node.is_isolated() && !node.is_pair();
        if confirmed && !isolated && (timed_out || mutant!("suspect-dies-at-once")) {
            return if self.confirm_death(id, differs, node) { Check::Wait } else { Check::Dead };
        }
        if own_probe_failed {
            notify_suspect(id, node);
        }
        arm_suspicion(id, node);
        if timed_out {
            // The decision is blocked, or a new probe is under way. Wait for the result of a probe.
            node.set_timer(Timer::Suspicion(id.clone()), node.config().probe_interval);
        }
        // The accuser itself may be gone, so probe the suspect.
        if timed_out && !confirmed { Check::Probe } else { Check::Wait }
    }

    /// Asks a few members about the suspect before declaring it dead, if this node may have missed
    /// the refutation: its view has differed from others for a while, or it received few packets.
    /// At high packet loss, gossip alone does not deliver every update to every node. If many
    /// members die at once, views differ for this reason, so only a few suspects are asked about.
    /// Returns whether members were asked.
    fn confirm_death(&mut self, id: &NodeId, differs: Option<Instant>, node: &mut Node) -> bool {
        let now = node.now();
        let window = node.config().probe_timeout * 2;
        let differs = differs.is_some_and(|at| now.since(at) >= window);
        let behind = differs || node.health.silence(now) >= suspicion_time(node) / 2;
        let Some(peer) = node.view.get_mut(id).filter(|peer| peer.needs_confirmation()) else {
            return false;
        };
        if !behind || !self.confirmations.allows(now, id.clone()) {
            return false;
        }
        peer.confirm();
        let asked = node.sample(node.config().indirect_probes, None);
        if asked.is_empty() {
            return false;
        }
        for peer in asked {
            if let Some(route) = node.route_to(&peer, 0) {
                let seq = node.seq();
                node.send(route, Body::ping(seq, &peer), std::slice::from_ref(id));
            }
        }
        node.set_timer(Timer::Suspicion(id.clone()), window);
        true
    }
}

/// The minimum time from suspicion to death, for the current number of members.
pub(crate) fn suspicion_time(node: &Node) -> Duration {
    node.config().suspicion(node.view.live())
}

/// Informs a member that it is suspected.
pub(crate) fn notify_suspect(id: &NodeId, node: &mut Node) {
    if node.may_notify(id) {
        let seq = node.seq();
        node.ping(seq, id, 0);
    }
}

/// Sets the next check of a suspicion: at its timeout, or earlier to inform the suspect again.
pub(crate) fn arm_suspicion(id: &NodeId, node: &mut Node) {
    let Some(peer) = node.view.get(id).filter(|peer| peer.state == State::Suspect) else {
        return;
    };
    let end = silent_since(peer) + timeout(peer, node);
    let soon = node.now() + node.config().probe_timeout * 2;
    let at = if peer.failed_at().is_some() { end.min(soon) } else { end };
    node.timers.set(Timer::Suspicion(id.clone()), at.max(node.now() + CHECK_DELAY_MIN));
}

/// How long a suspect has time to refute.
fn timeout(peer: &Peer, node: &Node) -> Duration {
    let suspicion = suspicion_time(node);
    if peer.is_reported_dead() {
        return suspicion;
    }
    let multiplier = node.health.multiplier();
    if peer.corroborated {
        // Enough observers found the member silent, so this node's own health matters less.
        return suspicion * multiplier.div_ceil(4);
    }
    let alone = suspicion * (UNCORROBORATED.max(multiplier));
    if node.is_pair() {
        // With only two nodes, neither can tell which side is at fault.
        return if node.is_isolated() { suspicion * PAIR } else { suspicion * multiplier };
    }
    // A node waits twice as long if its own probes of the suspect have not failed, so that the
    // accusers decide first.
    if peer.failed_at().is_some() { alone } else { alone * 2 }
}

/// When the silence of a suspect began. A packet from the suspect outweighs an uncorroborated
/// suspicion, because the accuser's own packets may be lost.
fn silent_since(peer: &Peer) -> Instant {
    let suspected_at = peer.suspected_at();
    if peer.corroborated || peer.is_reported_dead() {
        return suspected_at;
    }
    peer.heard_at.map_or(suspected_at, |heard_at| suspected_at.max(heard_at))
}

/// The minimum of the limit for suspicions per accuser; it applies in clusters of up to 64 members.
const ACCUSATIONS_MIN: usize = 8;

/// The factor for the timeout of an uncorroborated suspicion, as in Lifeguard.
const UNCORROBORATED: u32 = 6;

/// The factor for the timeout in a cluster of two while no packet arrives: Lifeguard's maximum.
const PAIR: u32 = 8;

/// The number of suspects that other members are asked about at a time.
const CONFIRMED_MAX: usize = 8;

/// The shortest time until the next check of a suspicion.
const CHECK_DELAY_MIN: Duration = Duration::from_millis(1);
