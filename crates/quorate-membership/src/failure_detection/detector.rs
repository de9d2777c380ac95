//! The failure detector: merges updates about other members into the view, and suspects members
//! that do not respond.

use std::time::Duration;

use quorate_core::{Instant, NodeId, mutant};

use crate::config::Config;
use crate::failure_detection::corroboration::{Finding, Inquiries};
use crate::failure_detection::probing::Probing;
use crate::failure_detection::suspicion::{
    Check, Suspicion, arm_suspicion, notify_suspect, suspicion_time,
};
use crate::io::Channel;
use crate::join_leave::reconnect::Reconnects;
use crate::node::Node;
use crate::node::timers::Timer;
use crate::view::change_events::Before;
use crate::wire::update::{Accusation, Incarnation, State, Update};

/// Connects the steps of failure detection. Each step reports its result, and this type changes the member's state
/// accordingly.
#[derive(Debug)]
pub(crate) struct Detector {
    pub(crate) probing: Probing,
    pub(crate) inquiries: Inquiries,
    pub(crate) reconnects: Reconnects,
    suspicion: Suspicion,
}

/// What the view says about the sender of a packet.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SenderStatus {
    /// Whether the sender, or its current incarnation, is missing from the view.
    pub(crate) is_unknown: bool,
    /// Whether the sender seems not to know that it is suspected or dead, or that a process with a
    /// higher boot epoch has its ID.
    pub(crate) is_accused: bool,
}

impl Detector {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            probing: Probing::default(),
            reconnects: Reconnects::default(),
            inquiries: Inquiries::default(),
            suspicion: Suspicion::new(config),
        }
    }

    // Updates.

    /// Merges an update about another member: the newer update wins. An update from a `page` is not
    /// gossiped, because other nodes know it already. Returns whether the update is a suspicion that
    /// its subject has refuted. O(log members).
    pub(crate) fn merge(&mut self, update: Update, page: bool, node: &mut Node) -> bool {
        let Some(peer) = node.view.get(&update.id) else {
            self.add_member(update, page, node);
            return false;
        };
        let resurrects = mutant!("membership-resurrects")
            && update.state == State::Alive
            && peer.state == State::Dead
            && update.info == peer.info;
        if update.rank() <= peer.rank() && !resurrects {
            let same = peer.info.incarnation == update.info.incarnation;
            if same && peer.state == update.state && !peer.state.is_live() {
                let at = peer.collect_at().min(node.now() + tombstone_left(&update, node));
                node.view.set_tombstone(&update.id, at);
                node.timers.set(Timer::Collect(update.id), at);
                return false;
            }
            return update.state == State::Suspect
                && update.info.incarnation < peer.info.incarnation;
        }
        if update.state == State::Suspect && !self.suspicion.allows(&update, node) {
            return false;
        }
        if update.state == State::Dead && node.view.is_live(&update.id) {
            self.merge_death(update, node);
        } else {
            self.apply(update, true, node);
        }
        false
    }

    /// Adds an unknown member.
    fn add_member(&mut self, update: Update, page: bool, node: &mut Node) {
        if !update.state.is_live() && tombstone_left(&update, node).is_zero() {
            return;
        }
        if node.view.len() >= node.config().members_max {
            let Some(oldest) = node.view.oldest_tombstone().cloned() else {
                node.counters.no_room += 1;
                return;
            };
            self.forget(&oldest, node);
        }
        self.apply(update, !page, node);
    }

    /// Removes a member from the view and cancels its timers.
    pub(crate) fn forget(&mut self, id: &NodeId, node: &mut Node) {
        node.forget(id);
        self.reconnects.forget(id, node);
    }

    /// Handles a report that a live member is dead.
    ///
    /// Invariant: a member dies in this view only after it was suspected here for the minimum time. When a network
    /// partition heals, each side has declared the other dead, and this rule gives all members time to refute that.
    fn merge_death(&mut self, update: Update, node: &mut Node) {
        let id = update.id.clone();
        let Some(peer) = node.view.get(&id) else { return };
        let same = peer.info.incarnation == update.info.incarnation;
        let held = node.now().since(peer.suspected_at());
        let believed = same && peer.state == State::Suspect && held >= suspicion_time(node);
        if believed || mutant!("death-believed-at-once") {
            self.apply(update, true, node);
            return;
        }
        let accusation = Some(Accusation { by: Accusation::ANONYMOUS, corroborated: true });
        self.suspect(Update { state: State::Suspect, accusation, ..update }, node);
        if let Some(peer) = node.view.get_mut(&id) {
            peer.report_dead();
        }
        arm_suspicion(&id, node);
    }

    /// Applies a suspicion and informs the member, if the suspicion is newer than the view.
    fn suspect(&mut self, suspicion: Update, node: &mut Node) -> bool {
        let id = suspicion.id.clone();
        let newer = node.view.get(&id).is_some_and(|peer| suspicion.rank() > peer.rank());
        if newer {
            self.apply(suspicion, true, node);
            notify_suspect(&id, node);
        }
        newer
    }

    /// Stores a newer update about another member, and gossips it if `disseminate`.
    fn apply(&mut self, update: Update, disseminate: bool, node: &mut Node) {
        let id = update.id.clone();
        let state = update.state;
        let incarnation = update.info.incarnation;
        node.counters.learned += 1;
        let before = node.view.get(&id).map(Before::of);
        let was_live = node.view.is_live(&id);
        let renewed = before.as_ref().is_some_and(|before| before.info.incarnation != incarnation);
        let suspected = before.as_ref().is_some_and(|before| before.state == State::Suspect);
        let left = tombstone_left(&update, node);
        node.view.store(node.now(), update);
        if renewed {
            self.inquiries.forget(&id, node);
        }
        let now = node.now();
        let Some(peer) = node.view.get_mut(&id) else { return };
        if state == State::Suspect && (renewed || !suspected) {
            peer.suspect(now);
        }
        let moved = before.as_ref().is_none_or(|before| before.info.address != peer.info.address);
        if state.is_live() {
            node.timers.cancel(&Timer::Collect(id.clone()));
            node.timers.cancel(&Timer::Reconnect(id.clone()));
            if !was_live {
                node.live_peers.insert(&mut node.view, &id, &mut node.rng);
            }
        } else {
            node.live_peers.remove(&mut node.view, &id);
            node.view.set_tombstone(&id, now + left);
            node.set_timer(Timer::Collect(id.clone()), left);
        }
        node.timers.cancel(&Timer::Suspicion(id.clone()));
        arm_suspicion(&id, node);
        if state == State::Dead {
            self.reconnects.start(&id, node);
        }
        if moved || was_live != state.is_live() {
            self.reconnects.member_changed();
        }
        if disseminate {
            node.queue_update(&id);
        }
        node.report_changes(&id, before.as_ref());
    }

    /// Records a packet of `incarnation` from `sender`, which proves that the sender is reachable.
    pub(crate) fn heard(
        &self,
        sender: &NodeId,
        incarnation: Incarnation,
        over: Channel,
        node: &mut Node,
    ) -> SenderStatus {
        let now = node.now();
        let Some(peer) = node.view.get_mut(sender) else {
            return SenderStatus { is_unknown: true, is_accused: false };
        };
        let known = peer.incarnation;
        // The sender has a lower boot epoch than the known process with its ID: it is older, or its
        // clock is behind. It must learn of that process.
        let is_accused =
            known.boot > incarnation.boot || (peer.state != State::Alive && known >= incarnation);
        if incarnation >= known {
            peer.heard(now, over == Channel::Stream);
            node.mark_reachable(sender);
        }
        SenderStatus { is_unknown: known < incarnation, is_accused }
    }

    // Silent members.

    /// Handles a timeout of probe `seq`.
    pub(crate) fn step_probe(&mut self, seq: u32, node: &mut Node) {
        if let Some(target) = self.probing.step_probe(seq, node) {
            self.probe_failed(&target, node);
            // Probe the next member in hash order as well: its regular prober is the silent member,
            // and both may have failed together.
            self.probing.probe_successor(&self.inquiries, node);
        }
    }

    /// Asks observers about a silent member, if that can help.
    fn probe_failed(&mut self, id: &NodeId, node: &mut Node) {
        let Some(peer) = node.view.get(id).filter(|peer| peer.state.is_live()) else { return };
        let sure = peer.state == State::Suspect && peer.corroborated;
        let is_pair = node.is_pair();
        let finding = if sure || is_pair || node.is_isolated() {
            // An isolated node marks members as unreachable in its own view only, because it can
            // take that back.
            node.mark_unreachable(id);
            arm_suspicion(id, node);
            is_pair.then(|| Finding { target: id.clone(), corroborated: false })
        } else if mutant!("lone-accusation") {
            node.mark_unreachable(id);
            Some(Finding { target: id.clone(), corroborated: true })
        } else {
            self.inquiries.start(id, node)
        };
        self.accuse(finding, node);
    }

    /// Suspects the target of a failed probe, if there is a finding against it.
    fn accuse(&mut self, finding: Option<Finding>, node: &mut Node) {
        let Some(Finding { target, corroborated }) = finding else { return };
        let accusation = Some(Accusation { by: node.own().hash, corroborated });
        if let Some(suspicion) = node.update_with_state(&target, State::Suspect, accusation)
            && self.suspect(suspicion, node)
        {
            node.counters.accusations += 1;
        }
        arm_suspicion(&target, node);
    }

    pub(crate) fn inquiry_timed_out(&mut self, seq: u32, node: &mut Node) {
        let finding = self.inquiries.timed_out(seq, node);
        self.accuse(finding, node);
    }

    /// `sender`, a relay or an observer, does not reach the target of request `seq` either.
    pub(crate) fn nacked(&mut self, seq: u32, sender: &NodeId, node: &mut Node) {
        if !self.probing.nacked(seq, sender) {
            let finding = self.inquiries.voted_silent(seq, sender, node);
            self.accuse(finding, node);
        }
    }

    /// Checks a suspicion. `differs` is the time since which the views of other nodes differ.
    pub(crate) fn check(&mut self, id: &NodeId, differs: Option<Instant>, node: &mut Node) {
        match self.suspicion.check_suspicion(id, differs, node) {
            Check::Wait => {}
            Check::Probe => self.probing.probe(id, node),
            Check::Dead => {
                node.counters.deaths += 1;
                if let Some(update) = node.update_with_state(id, State::Dead, None) {
                    self.apply(update, true, node);
                }
            }
        }
    }

    /// Ends all probes and inquiries. Returns their targets.
    pub(crate) fn cancel(&mut self, node: &mut Node) -> Vec<NodeId> {
        let mut cancelled = self.inquiries.cancel(node);
        cancelled.extend(self.probing.cancel(node));
        cancelled
    }

    /// Sets the timers of all members again, after this node had left.
    pub(crate) fn rejoin(&mut self, node: &mut Node) {
        self.reconnects.restart(node);
        let ids: Vec<NodeId> = node.view.sorted().into_iter().map(|(id, _)| id.clone()).collect();
        for id in ids {
            let Some(peer) = node.view.get(&id) else { continue };
            let state = peer.state;
            let collect_at = peer.collect_at();
            arm_suspicion(&id, node);
            if !state.is_live() {
                node.timers.set(Timer::Collect(id.clone()), collect_at.max(node.now()));
            }
            if state == State::Dead {
                self.reconnects.start(&id, node);
            }
        }
    }

    /// Cancels all pending decisions after this node was paused or isolated. The packets it missed
    /// say nothing about other members, and its buffers are still unread. O(members), only after
    /// such a pause.
    pub(crate) fn restart_checks(&mut self, node: &mut Node) {
        if node.own().is_leaving {
            return;
        }
        // Probe the suspects first: only they can refute. Then probe the cancelled targets again.
        // Otherwise a node with frequent pauses would never finish a probe.
        let accused = node.view.sorted().into_iter();
        let accused = accused.filter(|(_, peer)| peer.state == State::Suspect);
        let mut silent: Vec<NodeId> = accused.map(|(id, _)| id.clone()).collect();
        silent.extend(self.cancel(node));
        let asked = silent.clone();
        let suspects = node.view.sorted().into_iter();
        let suspects = suspects.filter(|(_, peer)| peer.local_state() == State::Suspect);
        silent.extend(suspects.map(|(id, _)| id.clone()).filter(|id| !asked.contains(id)));
        let now = node.now();
        for (index, id) in silent.iter().enumerate() {
            if let Some(peer) = node.view.get_mut(id).filter(|peer| peer.state == State::Suspect) {
                peer.suspect_again(now);
            }
            arm_suspicion(id, node);
            if index < AT_ONCE {
                self.probing.probe(id, node);
            } else {
                node.mark_reachable(id);
            }
        }
    }
}

/// The time for which the tombstone in `update` is still kept.
fn tombstone_left(update: &Update, node: &Node) -> Duration {
    let gone = Duration::from_secs(u64::from(update.gone_secs));
    node.config().tombstone_horizon.saturating_sub(gone)
}

/// The number of members probed at once after a pause. The normal round probes the others.
const AT_ONCE: usize = 32;
