//! Refutation: handles packets and updates about this node itself. The node refutes a suspicion with a new incarnation,
//! and detects other processes that use its ID.

use std::net::SocketAddr;

use quorate_core::{BootEpoch, ClusterId, mutant};

use crate::io::Event;
use crate::join_leave::seed_list::SeedList;
use crate::node::{Node, Route};
use crate::rate_limit::Throttle;
use crate::wire::packet::{Body, Packet};
use crate::wire::update::{Incarnation, Info, Rank, State, Update};

/// Refutes wrong updates about this node, and reports duplicates of its ID.
#[derive(Debug)]
pub(crate) struct OwnId {
    /// Separate from the other throttles, so that a flood of other warnings cannot suppress the
    /// warning about a duplicate of this node's ID.
    warned: Throttle<()>,
}

impl OwnId {
    pub(crate) const fn new() -> Self {
        Self { warned: Throttle::for_warnings() }
    }

    /// Handles an update about this node itself. Returns `true` if the sender should receive a
    /// correction.
    pub(crate) fn merge(&mut self, from: SocketAddr, update: &Update, node: &mut Node) -> bool {
        let theirs = update.info.incarnation;
        let own = node.info();
        let boot = own.incarnation.boot;
        if theirs.boot > boot {
            if !is_predecessor(update, node) {
                self.report_duplicate(from, theirs.boot, node);
                return false;
            }
            // Continue with a higher boot epoch, so that the other members accept this node.
            let next = theirs.boot.next();
            let tags = own.tags.clone();
            node.publish(State::Alive, Incarnation::first(next), tags);
            node.report(Event::ClockBehind { behind: boot, boot: next });
            return true;
        }
        if theirs.boot == boot && update.info.address != own.address {
            // An address never changes within a boot epoch, so another process made this update.
            node.counters.twins += 1;
        }
        let own = node.info();
        if theirs < own.incarnation {
            // The update is outdated. Correct the sender if it considers this node gone.
            return update.state != State::Alive;
        }
        let state = if node.own().is_leaving { State::Left } else { State::Alive };
        let rank = Rank::new(own, state, false);
        if update.rank() <= rank || mutant!("refutation-forgotten") {
            return false;
        }
        let tags = own.tags.clone();
        node.counters.refutations += 1;
        node.health.worse();
        node.publish(state, theirs.next(), tags);
        true
    }

    /// Handles a packet with this node's own ID: its own announce, or a packet from a duplicate.
    pub(crate) fn receive(
        &mut self,
        from: Route,
        packet: &Packet,
        seeds: &mut SeedList,
        node: &mut Node,
    ) {
        let boot = packet.incarnation.boot;
        let own = node.own().incarnation.boot;
        match packet.body {
            Body::Announce { seq, instance, .. } if instance == node.own().instance => {
                return seeds.answered(seq, &packet.from, from, node);
            }
            // Only an announce identifies the process. Any other packet may be a misrouted one of
            // this node.
            Body::Announce { seq, cluster, .. } if keeps_id(boot, cluster, node) => {
                node.refuse(from, seq, node.config().address.clone());
                node.counters.twins += 1;
                return;
            }
            Body::Announce { .. } | Body::Refused { .. } => {}
            _ if boot == own => return,
            _ => {}
        }
        node.counters.twins += 1;
        self.report_duplicate(from.address, boot, node);
    }

    /// Reports a duplicate of this node's ID if the other process has a higher boot epoch, because
    /// that process has the newer data. A process with a lower epoch is rejected when it announces
    /// itself.
    fn report_duplicate(&mut self, from: SocketAddr, boot: BootEpoch, node: &mut Node) {
        if boot > node.own().incarnation.boot && self.warned.allows(node.now(), ()) {
            node.report(Event::DuplicateId { from, boot });
        }
    }
}

/// Whether this node keeps its ID against a process with the epoch `boot`, a member of `theirs`.
/// Before the cluster is formed, the process that started first keeps the ID. A member keeps it
/// against an older process; other members check whether a newer one replaces it. A node without a
/// cluster never stops a member.
fn keeps_id(boot: BootEpoch, theirs: ClusterId, node: &Node) -> bool {
    if node.own().is_leaving {
        return false;
    }
    let own = node.own().incarnation.boot;
    match (node.info().tags.cluster, theirs) {
        (ClusterId::NONE, ClusterId::NONE) => boot >= own,
        (ClusterId::NONE, _) => false,
        _ => boot <= own,
    }
}

/// Whether `update` is about a terminated process that this one replaces, although it has the higher boot epoch. A node
/// with an empty disk takes its epoch from the clock, which may be behind.
///
/// A node that belongs to a cluster replaces no other process: it is the older one.
fn is_predecessor(update: &Update, node: &Node) -> bool {
    let Info { address, tags, .. } = node.info();
    // Only one process can use an address.
    let ended = !update.state.is_live() || update.info.address == *address;
    let valid = update.info.incarnation.boot.0 < BOOT_MAX;
    ended && valid && tags.cluster == ClusterId::NONE && !node.own().is_leaving
}

/// The limit for the boot epoch of a predecessor, so that a forged one leaves room for later starts.
const BOOT_MAX: u64 = 1 << 48;
