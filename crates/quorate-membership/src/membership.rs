//! The membership state machine: passes inputs and timers to the parts of the protocol, and the
//! result of one part to the next.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_core::{BootEpoch, Instant, Machine, NodeId, Outbox, Rng, mutant};

use crate::anti_entropy::{self, AntiEntropy};
use crate::config::Config;
use crate::coordinate::Coordinate;
use crate::counters::Counters;
use crate::failure_detection::detector::Detector;
use crate::failure_detection::indirect_ping::{IndirectPings, Role};
use crate::failure_detection::probing::Probing;
use crate::failure_detection::refutation::OwnId;
use crate::failure_detection::suspicion::suspicion_time;
use crate::gossip;
use crate::io::{Event, Input, Output};
use crate::join_leave::admission::Admission;
use crate::join_leave::contacts::Contacts;
use crate::join_leave::id_conflict::{Conflicts, Newcomer};
use crate::join_leave::leaving::Leaving;
use crate::join_leave::seed_list::{Seed, SeedList};
use crate::node::timers::{Timer, Timers};
use crate::node::{Identity, Node, Route};
use crate::view::peer::{MemberView, Peer};
use crate::wire::hash::{NO_CLUSTER, short_hash};
use crate::wire::packet::{Body, Packet};
use crate::wire::protocol_version::Protocol;
use crate::wire::tags::Tags;
use crate::wire::update::{Incarnation, Info, State, Update};

/// One node's part in the membership protocol.
///
/// Each part of the protocol is a separate type that changes only its own fields. The parts share this node's view, its
/// timers and its outgoing packets.
///
/// ```
/// use quorate_core::{BootEpoch, Instant, Machine, NodeId, Outbox, Rng};
/// use quorate_membership::{Body, Config, Membership, Output, Tags};
///
/// let config = Config {
///     cluster_name: "shop".to_owned(),
///     address: "10.0.0.1:7946".to_owned(),
///     seeds: vec!["10.0.0.2:7946".to_owned()],
///     ..Config::lan()
/// };
/// let me = NodeId::new("a")?;
/// let rng = Rng::seeded(1);
/// let mut node =
///     Membership::new(me, BootEpoch(1), 7, config, Tags::default(), rng, Instant::ZERO);
/// let mut out = Outbox::new();
/// node.wake(Instant::ZERO, &mut out);
/// let [Output::Send { to, packet, .. }] = out.as_slice() else { panic!("it contacts its seed") };
/// assert_eq!(*to, "10.0.0.2:7946".parse().unwrap());
/// assert!(matches!(packet.body, Body::Announce { .. }));
/// # Ok::<(), quorate_core::InvalidNodeId>(())
/// ```
#[derive(Debug)]
pub struct Membership {
    node: Node,
    /// The other members: merges updates about them, and finds the silent ones.
    detector: Detector,
    seeds: SeedList,
    contacts: Contacts,
    /// Newcomers with the ID of a member.
    conflicts: Conflicts,
    /// Packets and updates about this node itself.
    own_id: OwnId,
    admission: Admission,
    anti_entropy: AntiEntropy,
    indirect_pings: IndirectPings,
    /// `Some` after [`Input::Leave`], until [`Input::Join`].
    leaving: Option<Leaving>,
    /// Whether the last wake-up was late.
    paused: bool,
}

/// The header of an accepted packet, and the effect of its updates.
#[derive(Debug)]
struct Header {
    from: Route,
    sender: NodeId,
    incarnation: Incarnation,
    /// The hash of the sender's view.
    view: u64,
    /// Whether the sender, or its current boot epoch, is unknown to this node.
    unknown_sender: bool,
    /// Whether an update contains outdated information about this node.
    wrong_about_us: bool,
}

impl Membership {
    /// Creates the member `me`. It is alone until it finds other members.
    ///
    /// `boot` counts the starts of the node's data directory. `instance` is a random number per
    /// process: it distinguishes two processes with the same ID.
    ///
    /// # Panics
    ///
    /// If `config` does not [`validate`](Config::validate), or `tags` do not
    /// [`validate`](Tags::validate).
    #[must_use]
    pub fn new(
        me: NodeId,
        boot: BootEpoch,
        instance: u64,
        config: Config,
        tags: Tags,
        rng: Rng,
        now: Instant,
    ) -> Self {
        config.validate().expect("the caller validates its configuration");
        tags.validate().expect("the caller validates its tags");
        let seeds = SeedList::new(&config.seeds);
        let identity = Identity {
            hash: short_hash(&me),
            me,
            instance,
            name: Packet::name_hash(&config.cluster_name),
            cluster: NO_CLUSTER,
            seeds: seeds.digest(),
            incarnation: Incarnation::first(boot),
            is_leaving: false,
        };
        let node = Node::new(identity, config, tags, rng, now);
        let mut membership = Self {
            detector: Detector::new(node.config()),
            seeds,
            contacts: Contacts::default(),
            conflicts: Conflicts::default(),
            own_id: OwnId::new(),
            admission: Admission::new(),
            anti_entropy: AntiEntropy::new(node.config()),
            indirect_pings: IndirectPings::default(),
            leaving: None,
            paused: false,
            node,
        };
        membership.start_timers();
        membership
    }

    /// Starts to probe and to look for other members.
    fn start_timers(&mut self) {
        Probing::start(&mut self.node);
        self.seeds.start(&mut self.node);
    }

    /// All members in the order of their IDs: this node, the other live members, and the dead and
    /// left ones until they are forgotten. O(members log members).
    pub fn members(&self) -> impl Iterator<Item = (&NodeId, MemberView<'_>)> {
        self.node.view.sorted().into_iter().map(|(id, peer)| (id, peer.view()))
    }

    /// One member. O(1).
    #[must_use]
    pub fn member(&self, id: &NodeId) -> Option<MemberView<'_>> {
        self.node.view.get(id).map(Peer::view)
    }

    /// One item for each address that the seed list resolves to, with the node that answered there
    /// recently. A name without an address has one item, too.
    #[must_use]
    pub fn seeds(&self) -> Vec<Seed> {
        self.seeds.seeds(&self.node.names)
    }

    /// A name in the seed list that stands for several nodes: it has more than one IPv4 or IPv6 address.
    #[must_use]
    pub fn ambiguous_seed(&self) -> Option<&str> {
        self.seeds.ambiguous(&self.node.names)
    }

    /// The addresses of the seed list at which a node of another cluster has answered recently.
    pub fn foreign_seeds(&self) -> impl Iterator<Item = SocketAddr> {
        self.seeds.foreign(self.node.now())
    }

    /// Equal on two nodes exactly if their live members and incarnations are equal (except with a
    /// probability of 2^-64).
    #[must_use]
    pub const fn view_hash(&self) -> u64 {
        self.node.view.hash()
    }

    /// Lifeguard's local health multiplier: this node's timeouts are longer by this factor while it
    /// misses expected packets. 1 is healthy, 8 is worst.
    #[must_use]
    pub const fn health_multiplier(&self) -> u32 {
        self.node.health.multiplier()
    }

    /// This node's network coordinate.
    #[must_use]
    pub const fn coordinate(&self) -> Coordinate {
        self.detector.probing.coordinate()
    }

    /// The number of live members, including this node.
    #[must_use]
    pub fn live(&self) -> usize {
        self.node.view.live()
    }

    /// The time from suspicion to death, for the current number of members.
    #[must_use]
    pub fn suspicion_time(&self) -> Duration {
        suspicion_time(&self.node)
    }

    /// The newest packet version that all live members read, and the features that all of them
    /// have. O(members).
    #[must_use]
    pub fn common_protocol(&self) -> Protocol {
        let live = self.node.view.iter().filter(|(_, peer)| peer.state.is_live());
        live.fold(Protocol::SUPPORTED, |all, (_, peer)| {
            let theirs = peer.info.protocol;
            Protocol {
                min: all.min.max(theirs.min),
                max: all.max.min(theirs.max),
                features: all.features & theirs.features,
            }
        })
    }

    /// The peers to store for the next start, alive or failed, with their addresses. Pass them to
    /// the next process as [`Input::Known`]. O(members).
    pub fn known_peers(&self) -> impl Iterator<Item = (&NodeId, &str)> {
        self.detector.reconnects.known_peers(&self.node)
    }

    /// Changes whenever the result of [`known_peers`](Self::known_peers) changes.
    #[must_use]
    pub const fn known_peers_version(&self) -> u64 {
        self.detector.reconnects.version()
    }

    /// The protocol's counters.
    #[must_use]
    pub const fn counters(&self) -> &Counters {
        &self.node.counters
    }

    /// This node's own address, tags and incarnation.
    ///
    /// # Panics
    ///
    /// Never: the view always contains this node.
    #[must_use]
    pub fn own(&self) -> &Info {
        self.node.info()
    }

    #[cfg(feature = "tokio")]
    pub(crate) const fn me(&self) -> &NodeId {
        &self.node.own().me
    }

    /// A generous bound for the time from a member's crash until this node hears that it is dead.
    #[cfg(feature = "tokio")]
    pub(crate) fn death_known_within(&self) -> Duration {
        let config = self.node.config();
        (config.probe_interval + config.suspicion(config.members_max)) * 10
    }

    /// Whether all contacted members acknowledged the leave.
    #[cfg(feature = "tokio")]
    pub(crate) fn is_leave_known(&self) -> bool {
        self.leaving.as_ref().is_some_and(Leaving::is_known)
    }

    // Received packets.

    /// Handles a packet from the network. O(updates log members).
    fn receive(&mut self, from: Route, packet: Packet) {
        self.node.counters.received += 1;
        if !self.admission.admits(from, &packet, &mut self.seeds, &mut self.node) {
            return;
        }
        if packet.from == self.node.own().me {
            if let Body::Refused { seq, holder } = &packet.body {
                self.refused(*seq, &packet.from, holder.clone());
            }
            return self.own_id.receive(from, &packet, &mut self.seeds, &mut self.node);
        }
        let Packet { from: sender, incarnation, view, body, updates, .. } = packet;
        if self.node.is_isolated() {
            self.detector.restart_checks(&mut self.node);
        }
        self.node.health.heard(self.node.now(), &sender);
        if let Some(update) = updates.iter().find(|update| update.id == sender) {
            let announce = if let Body::Announce { seq, .. } = &body { Some(*seq) } else { None };
            if self.conflicts.must_wait(from, announce, update, &mut self.node) {
                return;
            }
        }
        // Do not gossip updates from a page: other nodes know them already. Otherwise each join
        // would flood the cluster.
        let page = matches!(body, Body::Page { .. });
        // The members whose updates go first into the response, because the sender's are outdated.
        let mut first = Vec::new();
        for update in updates {
            if let Some(outdated) = self.merge(from.address, update, page) {
                first.push(outdated);
            }
        }
        let me = &self.node.own().me;
        let wrong_about_us = first.contains(me);
        // Refute only in the response to a ping. Outdated suspicions remain in circulation for a
        // while and need no extra packets.
        first.retain(|id| id != me && matches!(body, Body::Ping { .. }));
        if wrong_about_us || self.leaving.is_some() {
            first.push(me.clone());
        }
        let status = self.detector.heard(&sender, incarnation, from.channel, &mut self.node);
        // The sender seems not to know its state. Attach the update about it.
        if status.is_accused {
            first.push(sender.clone());
        }
        let header = Header {
            from,
            sender,
            incarnation,
            view,
            unknown_sender: status.is_unknown,
            wrong_about_us,
        };
        self.handle_body(&header, body, first);
    }

    /// Merges an update from `from`. Returns its subject if the update is outdated and the sender
    /// should receive the newer one.
    fn merge(&mut self, from: SocketAddr, mut update: Update, page: bool) -> Option<NodeId> {
        if update.state == State::Left && mutant!("leave-becomes-dead") {
            update.state = State::Dead;
        }
        if self.node.is_foreign(update.info.tags.cluster) {
            self.node.counters.foreign_cluster += 1;
            return None;
        }
        if update.id == self.node.own().me {
            let is_wrong = self.own_id.merge(from, &update, &mut self.node);
            return is_wrong.then_some(update.id);
        }
        let suspect = (update.state == State::Suspect).then(|| update.id.clone());
        let is_refuted = self.detector.merge(update, page, &mut self.node);
        if is_refuted { suspect } else { None }
    }

    fn handle_body(&mut self, header: &Header, body: Body, first: Vec<NodeId>) {
        let Header { from, ref sender, view, unknown_sender, .. } = *header;
        let node = &mut self.node;
        match body {
            Body::Announce { seq, seeds, .. } => {
                self.compare_seeds(header, seeds);
                self.node.welcome(from, seq, first);
            }
            Body::Welcome { seq, seeds, .. } => {
                self.compare_seeds(header, seeds);
                self.seeds.answered(seq, sender, from, &mut self.node);
                self.answer(header, &first);
                self.anti_entropy.compare(from, view, true, &mut self.node);
            }
            Body::Ping { seq, target } if target == node.own().hash => {
                let body = if node.rng.chance(COORDINATE_SHARE) {
                    Body::AckAt { seq, coordinate: self.detector.probing.coordinate() }
                } else {
                    Body::Ack { seq }
                };
                node.send(from, body, &first);
                self.anti_entropy.compare(from, view, unknown_sender, node);
            }
            // A ping for another node, or a rejection from another cluster, which `admits` handles.
            Body::Ping { .. } | Body::Foreign { .. } => {}
            Body::Ack { seq } | Body::AckAt { seq, .. } => {
                let coordinate =
                    if let Body::AckAt { coordinate, .. } = body { Some(coordinate) } else { None };
                self.acked(seq, header, coordinate);
                self.answer(header, &first);
                self.anti_entropy.compare(from, view, unknown_sender, &mut self.node);
            }
            Body::PingReq { seq, target } => {
                self.indirect_pings.start(sender, from, seq, target, Role::Relay, node);
            }
            Body::Observe { seq, target } => {
                // An observer votes on its own observation, so it always pings the target.
                self.indirect_pings.start(sender, from, seq, target, Role::Observer, node);
            }
            Body::Nack { seq } => self.detector.nacked(seq, sender, node),
            Body::Gossip { broadcasts } => {
                gossip::receive(broadcasts, node);
                self.answer(header, &first);
            }
            Body::Digest { parts } => self.anti_entropy.answer_digest(sender, from, &parts, node),
            Body::Pull { parts } => {
                self.anti_entropy.send_pages(sender, from, parts, node);
            }
            Body::Page { left } => {
                self.answer(header, &first);
                anti_entropy::pull(from, left, &mut self.node);
            }
            Body::Refused { seq, holder } => self.refused(seq, sender, holder),
        }
    }

    /// Sends the updates about `first` in a gossip packet, if no other response carries them.
    fn answer(&mut self, header: &Header, first: &[NodeId]) {
        let due = first.contains(&header.sender) && self.node.may_notify(&header.sender);
        if header.wrong_about_us || due {
            self.node.send(header.from, Body::Gossip { broadcasts: Vec::new() }, first);
        }
    }

    fn acked(&mut self, seq: u32, header: &Header, coordinate: Option<Coordinate>) {
        let Header { from, ref sender, incarnation, .. } = *header;
        let node = &mut self.node;
        if let Some(leaving) = &mut self.leaving {
            return leaving.answered(seq, sender, node);
        }
        self.seeds.answered(seq, sender, from, node);
        if self.indirect_pings.answered(seq, sender, node) {
            return;
        }
        if self.conflicts.asked(seq, sender) {
            let newcomer = self.conflicts.holder_answered(sender, incarnation.boot, node);
            return self.accept(newcomer);
        }
        if self.detector.inquiries.voted_alive(seq, sender, node) {
            return;
        }
        let probing = &mut self.detector.probing;
        if let Some(at) = probing.answered(seq, sender, from.channel, coordinate, node) {
            self.seeds.answered_at(at, sender, node);
        }
    }

    /// Handles a rejection because of a duplicate ID. Accepted only as the response to an announce of
    /// this node.
    fn refused(&mut self, seq: u32, by: &NodeId, holder: String) {
        let is_seed = self.seeds.address_of(seq).is_some();
        if is_seed || self.contacts.asked(seq) || self.detector.reconnects.asked(seq) {
            self.node.report(Event::Refused { by: by.clone(), holder });
        }
    }

    fn compare_seeds(&mut self, header: &Header, theirs: u64) {
        let Header { from, sender, .. } = header;
        if self.seeds.differs(sender, from.address, theirs, &self.node) {
            self.admission.seeds_differ(sender, theirs, &mut self.node);
        }
    }

    /// Accepts newcomers after the known process with their ID has ended.
    fn accept(&mut self, newcomers: impl IntoIterator<Item = Newcomer>) {
        for Newcomer { update, at, announce } in newcomers {
            // This node may have joined a cluster since the conflict began.
            let foreign = self.node.is_foreign(update.info.tags.cluster);
            self.merge(at.address, update, false);
            if !foreign {
                self.node.welcome(at, announce, Vec::new());
            }
        }
    }

    /// A TCP connection to `address` was refused: the process that listened there is gone.
    /// O(members).
    fn connection_refused(&mut self, address: SocketAddr) {
        let newcomers = self.conflicts.holder_gone(address, &mut self.node);
        self.accept(newcomers);
        // If a member's process is gone but its machine runs, this probe detects it at once.
        let member = self.node.view.iter().find(|(_, peer)| peer.socket_addr == Some(address));
        // This node does not answer its own pings, so it would declare itself dead.
        if let Some((id, _)) = member
            && *id != self.node.own().me
        {
            let id = id.clone();
            self.detector.probing.probe(&id, &mut self.node);
        }
    }

    // This node's own state.

    fn set_tags(&mut self, tags: Tags) {
        tags.validate().expect("the caller validates its tags");
        let own = self.node.info();
        let same = Tags { version: own.tags.version, ..tags };
        if self.leaving.is_some() || own.tags == same {
            return;
        }
        let tags = Tags { version: same.version.saturating_add(1), ..same };
        let next = own.incarnation.next();
        self.node.publish(State::Alive, next, tags);
        // Without a cluster, this node may have accepted members of several clusters.
        let members = self.node.view.sorted().into_iter();
        let foreign: Vec<_> = members
            .map(|(id, peer)| (id.clone(), peer.info.tags.cluster))
            .filter(|(_, cluster)| self.node.is_foreign(*cluster))
            .collect();
        for (id, theirs) in foreign {
            self.detector.forget(&id, &mut self.node);
            self.node.report(Event::ForeignCluster { id, theirs: Some(theirs) });
        }
    }

    fn leave(&mut self) {
        if self.leaving.is_some() {
            return;
        }
        if !self.node.broadcasts.is_empty() {
            // Send pending broadcasts now, because the process may exit before the next round.
            gossip::send_round(&mut self.node);
        }
        // A leaving node sends no probes and contacts no seeds.
        self.stop();
        self.leaving = Some(Leaving::start(&mut self.node));
    }

    /// Cancels all timers, probes, inquiries and conflicts.
    fn stop(&mut self) {
        self.detector.cancel(&mut self.node);
        self.indirect_pings = IndirectPings::default();
        self.conflicts = Conflicts::default();
        self.node.timers = Timers::default();
    }

    /// Joins again after a leave, with a new incarnation, and contacts the seeds as at the start.
    fn rejoin(&mut self) {
        if self.leaving.take().is_none() {
            return;
        }
        // Discard requests that arrived during the leave: their timers have been ignored.
        self.stop();
        let Info { incarnation, tags, .. } = self.node.info().clone();
        self.node.publish(State::Alive, incarnation.next(), tags);
        self.start_timers();
        self.detector.rejoin(&mut self.node);
    }

    fn fire(&mut self, timer: Timer) {
        let node = &mut self.node;
        match (timer, &mut self.leaving) {
            (Timer::Gossip, _) => gossip::send_round(node),
            (Timer::Leave, Some(leaving)) => leaving.announce(node),
            // While leaving, the node neither probes members nor contacts seeds.
            (_, Some(_)) | (Timer::Leave, None) => {}
            (Timer::Probe, None) => {
                let Detector { probing, inquiries, .. } = &mut self.detector;
                probing.probe_next(inquiries, node);
            }
            (Timer::Step(seq), None) => self.detector.step_probe(seq, node),
            (Timer::IndirectPing(seq), None) => self.indirect_pings.timed_out(seq, node),
            (Timer::Suspicion(id), None) => {
                self.detector.check(&id, self.anti_entropy.differs_since(), node);
            }
            (Timer::Inquiry(seq), None) => self.detector.inquiry_timed_out(seq, node),
            (Timer::AskHolder(id), None) => {
                let newcomer = self.conflicts.ask_holder(&id, node);
                self.accept(newcomer);
            }
            (Timer::Seed(address), None) => self.seeds.check(address, node),
            (Timer::Name(name), None) => {
                let pause = node.resolve(&name);
                node.set_timer(Timer::Name(name), pause);
            }
            (Timer::Reconnect(id), None) => self.detector.reconnects.reconnect(&id, node),
            (Timer::Collect(_), None) if mutant!("tombstones-kept") => {}
            (Timer::Collect(id), None) => {
                self.detector.forget(&id, node);
                node.report(Event::Collected { id });
            }
        }
    }
}

impl Machine for Membership {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Instant, input: Input, out: &mut Outbox<Output>) {
        self.node.begin(now, out);
        let node = &mut self.node;
        match input {
            Input::Received { from, over, packet } => {
                self.receive(Route { address: from, channel: over }, packet);
            }
            Input::Unreadable { from, version } => {
                self.admission.other_version(from, version, node);
            }
            Input::Refused { address } => self.connection_refused(address),
            Input::Broadcast { payload } => gossip::broadcast(payload, node),
            // An empty name marks `Input::Contacts`.
            Input::Contacts(addresses) => {
                if self.leaving.is_none() {
                    self.contacts.announce(addresses, node);
                }
            }
            Input::Resolved { name, addresses } => {
                node.names.resolved(&name, addresses);
                self.seeds.refresh(node);
            }
            Input::SetTags(tags) => self.set_tags(tags),
            Input::Known { id, address } => {
                self.detector.reconnects.add_known_peer(id, address, node);
            }
            Input::Leave => self.leave(),
            Input::Join => self.rejoin(),
        }
        self.node.end(out);
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<Output>) {
        let Some(due) = self.deadline().filter(|due| *due <= now) else { return };
        let late = now.since(due);
        self.node.begin(now, out);
        let timeout = self.node.config().probe_timeout;
        if late > self.node.config().probe_interval {
            // This node itself was paused, for example by the scheduler.
            self.node.counters.stalls += 1;
            self.node.health.stalled(now);
            self.detector.restart_checks(&mut self.node);
        }
        // Packets that arrived during a pause are still unread and may contain responses. Postpone the timers that
        // would treat them as missing, but only once, so that a node that always wakes late still reaches a decision.
        let paused = late > timeout;
        let was_paused = std::mem::replace(&mut self.paused, paused);
        let unread = paused && !was_paused;
        while let Some(timer) = self.node.timers.pop_due(now) {
            if unread && timer.depends_on_response() {
                self.node.set_timer(timer, timeout / 4);
            } else {
                self.fire(timer);
            }
        }
        self.node.end(out);
    }

    fn deadline(&self) -> Option<Instant> {
        self.node.timers.next()
    }
}

/// How often a response carries the sender's coordinate, in millionths.
const COORDINATE_SHARE: u32 = 100_000;
