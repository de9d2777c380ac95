//! The state that a node keeps for one member.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::{Instant, mutant};

use crate::coordinate::Coordinate;
use crate::view::link_quality::{Link, Pings};
use crate::wire::update::{Incarnation, Info, Rank, State};

/// A member as this node sees it.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct MemberView<'a> {
    /// The member's state. [`State::Suspect`] also if only this node cannot reach the member.
    pub state: State,
    /// The member's own description of itself.
    pub info: &'a Info,
    /// When the member entered this state in this node's view.
    pub since: Instant,
    /// When the last packet of this incarnation arrived from the member; `None` if never.
    pub heard_at: Option<Instant>,
    /// The smoothed round-trip time; `None` if not measured.
    pub rtt: Option<Duration>,
    /// The recent share of unanswered pings, in millionths.
    pub loss: u32,
    /// Whether the member itself did not answer the last ping of this node. `loss` falls slowly after a network
    /// partition.
    pub missed_last_ping: bool,
    /// When this node's own probes began to fail; `None` if the member is reachable.
    pub failed_at: Option<Instant>,
    /// When the member was suspected, and whether enough observers found it silent; `None` if it is
    /// not suspected by the cluster.
    pub suspected: Option<(Instant, bool)>,
    /// Whether the member is reached over TCP only, because datagrams are lost.
    pub by_stream: bool,
    /// The member's network coordinate, if known.
    pub coordinate: Option<Coordinate>,
}

/// The state of one member.
#[derive(Debug, Clone)]
pub(crate) struct Peer {
    /// The state that all nodes share. Invariant: `rank` never decreases.
    pub(crate) state: State,
    pub(crate) corroborated: bool,
    /// Copied from `info`, because every packet needs it.
    pub(crate) incarnation: Incarnation,
    pub(crate) info: Arc<Info>,
    /// The member's address, unless that is a host name.
    pub(crate) socket_addr: Option<SocketAddr>,
    /// When [`Self::local_state`] last changed.
    pub(crate) since: Instant,
    pub(crate) heard_at: Option<Instant>,
    /// The index in [`crate::view::probe_order::LivePeers`].
    pub(crate) position: Option<u32>,
    pub(crate) by_stream: bool,
    pub(crate) link: Link,
    coordinate: Option<Box<Coordinate>>,
    /// Allocated only for members that are or were recently unreachable.
    failure: Option<Box<Failure>>,
}

/// Additional state of a member that is silent, suspected, dead or left.
#[derive(Debug, Clone)]
struct Failure {
    /// When this node's own probes began to fail. Not part of the shared state, because this node
    /// can take it back.
    failed_at: Option<Instant>,
    /// When the member became suspected in this view.
    suspected_at: Instant,
    /// Whether another node reported the member dead before the minimum suspicion time was over
    /// here.
    reported_dead: bool,
    /// How often other members were asked before declaring the member dead.
    confirmations: u8,
    /// When the member last received the suspicion about itself.
    notified_at: Option<Instant>,
    /// The pings of the last failed probe. A late response still measures the link.
    overdue: Option<(u32, Pings)>,
    /// When a dead or left member is forgotten.
    collect_at: Instant,
}

impl Failure {
    const NONE: Self = Self {
        failed_at: None,
        suspected_at: Instant::ZERO,
        reported_dead: false,
        confirmations: 0,
        notified_at: None,
        overdue: None,
        collect_at: Instant::FAR,
    };
}

impl Peer {
    pub(crate) fn new(state: State, corroborated: bool, info: Arc<Info>, now: Instant) -> Self {
        Self {
            state,
            corroborated,
            incarnation: info.incarnation,
            socket_addr: info.address.parse().ok(),
            info,
            since: now,
            heard_at: None,
            position: None,
            by_stream: false,
            link: Link::default(),
            coordinate: None,
            failure: None,
        }
    }

    /// Stores a newer update.
    pub(crate) fn update(&mut self, state: State, corroborated: bool, info: Arc<Info>) {
        if self.info.address != info.address {
            self.socket_addr = info.address.parse().ok();
            self.by_stream = false;
        }
        if let Some(failure) = &mut self.failure {
            failure.collect_at = Instant::FAR;
            if self.incarnation != info.incarnation {
                failure.failed_at = None;
                failure.reported_dead = false;
                failure.notified_at = None;
            }
        }
        self.state = state;
        self.corroborated = corroborated;
        self.incarnation = info.incarnation;
        self.info = if mutant!("old-tags-kept") {
            Arc::new(Info { tags: self.info.tags.clone(), ..(*info).clone() })
        } else {
            info
        };
    }

    /// Records a packet of the current incarnation.
    pub(crate) const fn heard(&mut self, now: Instant, by_stream: bool) {
        self.heard_at = Some(now);
        self.by_stream &= by_stream;
    }

    /// Records the round trip of a ping. `floor` and `ceiling` bound the timeout.
    pub(crate) fn measured(
        &mut self,
        rtt: Duration,
        (floor, ceiling): (Duration, Duration),
        by_stream: bool,
        coordinate: Option<Coordinate>,
    ) {
        self.link.measured(rtt, self.link.timeout(floor, ceiling));
        self.link.pinged(true);
        if self.state == State::Alive && self.failed_at().is_none() {
            self.failure = None;
        }
        self.by_stream = by_stream;
        if let Some(coordinate) = coordinate {
            **self.coordinate.get_or_insert_default() = coordinate;
        }
    }

    /// Records that `probe` failed.
    pub(crate) fn probe_failed(&mut self, probe: u32, pings: Pings) {
        for _ in 0..pings.sent() {
            self.link.pinged(false);
        }
        self.failure().overdue = Some((probe, pings));
    }

    /// When ping `seq` was sent, if it belongs to the last failed probe.
    pub(crate) fn take_overdue(&mut self, seq: u32) -> Option<Instant> {
        let overdue = &mut self.failure.as_mut()?.overdue;
        let sent_at = overdue.as_ref().and_then(|(probe, pings)| pings.sent_at(*probe, seq))?;
        *overdue = None;
        Some(sent_at)
    }

    /// Records that this node cannot reach the member.
    pub(crate) fn fail(&mut self, now: Instant) {
        self.failure().failed_at = Some(now);
    }

    /// Records that this node reaches the member.
    pub(crate) fn recover(&mut self) {
        match &mut self.failure {
            // Keep no failure state for a healthy member.
            Some(failure) if failure.overdue.is_some() || self.state != State::Alive => {
                failure.failed_at = None;
            }
            failure => *failure = None,
        }
    }

    /// Starts the time in which the member can refute its suspicion.
    pub(crate) fn suspect(&mut self, now: Instant) {
        let failure = self.failure();
        failure.suspected_at = now;
        failure.confirmations = 0;
    }

    /// Restarts the time to refute after a pause of this node.
    pub(crate) fn suspect_again(&mut self, now: Instant) {
        let failure = self.failure();
        failure.suspected_at = now;
        failure.failed_at = None;
    }

    /// Another node reported the suspected member dead.
    pub(crate) fn report_dead(&mut self) {
        self.failure().reported_dead = true;
    }

    /// Whether other members may still be asked before the member is declared dead. For a death
    /// reported by another node, that node has already asked.
    pub(crate) fn needs_confirmation(&self) -> bool {
        let asked = self.failure.as_ref().map_or(0, |failure| failure.confirmations);
        !self.is_reported_dead() && asked < CONFIRMATIONS_MAX
    }

    /// Other members are asked about the suspect.
    pub(crate) fn confirm(&mut self) {
        self.failure().confirmations += 1;
    }

    /// Whether the member may be informed about its own state again. Returns true at most once per
    /// `pause`.
    pub(crate) fn may_notify(&mut self, now: Instant, pause: Duration) -> bool {
        let notified_at = self.failure.as_ref().and_then(|failure| failure.notified_at);
        let is_due = notified_at.is_none_or(|at| now.since(at) >= pause);
        if is_due {
            self.failure().notified_at = Some(now);
        }
        is_due
    }

    /// Sets when the dead or left member is forgotten. Returns the previous time.
    pub(crate) fn set_collect_at(&mut self, at: Instant) -> Instant {
        std::mem::replace(&mut self.failure().collect_at, at)
    }

    pub(crate) fn rank(&self) -> Rank<'_> {
        Rank::new(&self.info, self.state, self.corroborated)
    }

    pub(crate) fn failed_at(&self) -> Option<Instant> {
        self.failure.as_ref()?.failed_at
    }

    pub(crate) fn suspected_at(&self) -> Instant {
        self.failure.as_ref().map_or(Instant::ZERO, |failure| failure.suspected_at)
    }

    pub(crate) fn is_reported_dead(&self) -> bool {
        self.failure.as_ref().is_some_and(|failure| failure.reported_dead)
    }

    pub(crate) fn collect_at(&self) -> Instant {
        self.failure.as_ref().map_or(Instant::FAR, |failure| failure.collect_at)
    }

    fn failure(&mut self) -> &mut Failure {
        self.failure.get_or_insert_with(|| Box::new(Failure::NONE))
    }

    /// The state as this node sees it, including its own failed probes.
    pub(crate) fn local_state(&self) -> State {
        match (self.state, self.failed_at()) {
            (State::Alive, Some(_)) => State::Suspect,
            (state, _) => state,
        }
    }

    pub(crate) fn view(&self) -> MemberView<'_> {
        let suspected =
            (self.state == State::Suspect).then(|| (self.suspected_at(), self.corroborated));
        MemberView {
            state: self.local_state(),
            info: &self.info,
            since: self.since,
            heard_at: self.heard_at,
            rtt: self.link.rtt(),
            loss: self.link.loss(),
            missed_last_ping: self.link.missed_last_ping(),
            failed_at: self.failed_at(),
            suspected,
            by_stream: self.by_stream,
            coordinate: self.coordinate.as_deref().copied(),
        }
    }
}

/// How often other members are asked before a suspect is declared dead.
const CONFIRMATIONS_MAX: u8 = 3;
