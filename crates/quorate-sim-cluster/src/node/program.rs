//! Runs the production node (`NodeMachine`, wire codec, journal) as a program of the simulator.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use quorate_core::{
    Ballot, BootEpoch, ClusterId, DiskId, Entry, Identity, Instant, LogIndex, LogView as _,
    Machine as _, NodeId, Outbox, Record, Recovered, Rng, Term, Token, inject_divergence,
};
use quorate_dist_state::{Answer, Request};
use quorate_election::{BootstrapConfig, PeerMemory};
use quorate_machine::{
    Effect as NodeEffect, EncodedState, NodeError, NodeEvent, NodeInput, NodeMachine, NodeSetup,
    PeerMessage, RequestId, StateImage,
};
use quorate_membership::{Channel, Packet, Tags};
use quorate_sim_engine::internal::digest;
use quorate_sim_engine::{Boot, BootRefused, Effects, Halt, Input, Program, Seat, SeatSet};
use quorate_storage::{Journal, OpenError, WriteError};
use quorate_wire::{
    DATAGRAM_HEADER_BYTES, FrameKind, Limit, decode_datagram, encode_datagram, encode_frame,
};

use crate::node::action::NodeAction;
use crate::node::disk_promises::DiskPromises;
use crate::node::inspect::{
    copies, eventual_ack, forbidden_record, is_linearizable, read_message, write_status,
};
use crate::node::reads::{ReadId, Reads};
use crate::settings::Settings;
use crate::settings::releases::can_decode;

/// The short cluster id in datagrams of another cluster. The real id equals it with a chance of
/// 2^-32.
pub(crate) const FOREIGN_CLUSTER: u32 = u32::MAX;

/// A client's request and its timeout.
#[derive(Debug, Clone)]
pub(crate) struct KvRequest {
    /// The request.
    pub(crate) request: Request,
    /// The timeout.
    pub(crate) wait: Duration,
}

/// A node in the simulator.
pub(crate) struct NodeProgram {
    pub(crate) machine: NodeMachine,
    settings: Rc<Settings>,
    seat: Seat,
    /// The id of its disk. Each of its messages carries it.
    disk: DiskId,
    /// The node accepts messages of this cluster only.
    cluster: ClusterId,
    journal: Journal,
    rng: Rng,
    outbox: Outbox<NodeEffect>,
    /// Names that it wants to have resolved.
    lookups: Vec<String>,
    /// Snapshots that are being encoded.
    images: Vec<StateImage>,
    /// The snapshots of leaders that wait to be decoded.
    states: Vec<EncodedState>,
    encoder: Rng,
    queue: Vec<(Token, Record)>,
    /// The last record that was written and is not synced yet.
    written: Option<Token>,
    unsynced: Vec<NodeAction>,
    /// The last record that was synced and not yet reported to the node.
    synced: Option<Token>,
    pub(crate) actions: Vec<NodeAction>,
    /// The highest term in any message it sent. Other nodes may rely on that term, so a restart
    /// must keep it.
    pub(crate) highest_sent_term: Term,
    /// When it last heard each peer, on its own clock.
    pub(crate) heard: Vec<Instant>,
    /// The leader that it heard last, by heartbeat: node, term and time.
    led_by: Option<(NodeId, Term, Instant)>,
    /// The voter's term after the last input.
    term_before: Term,
    /// Its own clock at the last step.
    pub(crate) now: Instant,
    /// Whether the last step ran the node itself, rather than its storage thread, which has no clock.
    pub(crate) has_turned: bool,
    /// Requests without an answer, by deadline.
    open: BTreeSet<(Instant, u64)>,
    deadlines: BTreeMap<u64, Instant>,
    reads: Reads,
    disk_promises: DiskPromises,
    /// Whether it must restart because its disk gets a new id.
    needs_new_disk_id: bool,
    /// The damage in the journal that it moved aside at its start, if any.
    pub(crate) put_aside: Option<String>,
    /// Since when a write to its disk is outstanding.
    pub(crate) disk_busy_since: Option<Instant>,
    last_token: Token,
}

impl std::fmt::Debug for NodeProgram {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeProgram").field("seat", &self.seat).finish_non_exhaustive()
    }
}

impl NodeProgram {
    /// Opens the journal and starts the node from it.
    pub(crate) fn boot(
        boot: &Boot,
        settings: Rc<Settings>,
        out: &mut Effects<Answer>,
    ) -> Result<(Self, Recovered), BootRefused> {
        let releases = &settings.releases;
        releases.start(boot.seat);
        let _release = releases.simulate(boot.seat);
        let next = DiskId(Rng::stream(boot.seed, "next disk").next_u64().max(1));
        let disk = boot.disk.attach();
        let opened = Journal::open_or_put_aside(disk, settings.journal.clone(), next);
        let (mut journal, mut recovered) = opened.map_err(|error| match error {
            OpenError::Full { .. } | OpenError::Disk { .. } => {
                BootRefused::Later(format!("{error:?}"))
            }
            OpenError::UnknownFormat { .. } if releases.is_older(boot.seat) => {
                releases.refuse(boot.seat, &error)
            }
            error => BootRefused::Damaged(error.to_string()),
        })?;
        let put_aside = journal.opened().put_aside.as_ref().map(|aside| aside.why.clone());
        let me = settings.ids[boot.seat.index()].clone();
        let known = recovered.identity.take();
        let disk = settings.disk_ids.start(boot.seat, known.as_ref().map(|known| known.disk));
        let identity = Identity {
            node: me.clone(),
            cluster: known.as_ref().map_or(ClusterId::NONE, |known| known.cluster),
            boot: BootEpoch(u64::from(boot.life) + 1),
            disk,
            lease: settings.replication.lease_terms(),
        };
        // As in every driver, the disk stores its identity before the node sends anything.
        journal
            .write(&Record::Identity(identity.clone()))
            .and_then(|()| journal.sync())
            .map_err(|error| BootRefused::Later(format!("{error:?}")))?;
        let epoch = identity.boot;
        recovered.identity = Some(identity);
        let priority = settings.priorities[boot.seat.index()];
        let setup = NodeSetup {
            me,
            election: quorate_election::Config { priority, ..settings.election.clone() },
            replication: settings.replication.clone(),
            limits: settings.limits.clone(),
            membership: quorate_membership::Config {
                address: settings.addresses.of(boot.seat).to_string(),
                ..settings.membership.clone()
            },
            tags: Tags { priority, kind: settings.kind(boot.seat), ..Tags::default() },
            bootstrap: BootstrapConfig::new(settings.min_nodes),
            boot: epoch,
            disk,
            was_used: known.is_some(),
            instance: boot.seed,
            founders: settings.founders.clone(),
            autopilot: settings.autopilot.clone(),
        };
        let mut outbox = Outbox::new();
        let machine = NodeMachine::new(setup, &recovered, boot.seed, boot.now, &mut outbox)
            .map_err(|error| match &error {
                // The older release received a snapshot of a later format and stopped for that reason.
                NodeError::Snapshot(why) if settings.releases.is_older(boot.seat) => {
                    settings.releases.refuse(boot.seat, why)
                }
                _ => BootRefused::Never(error.to_string()),
            })?;
        let found = known.map(|_| PeerMemory::of_disk(&recovered.ballot, machine.log()));
        let mut program = Self {
            machine,
            seat: boot.seat,
            disk,
            cluster: ClusterId::NONE,
            journal,
            rng: Rng::stream(boot.seed, "storage thread"),
            outbox,
            lookups: Vec::new(),
            images: Vec::new(),
            states: Vec::new(),
            encoder: Rng::stream(boot.seed, "encoder"),
            queue: Vec::new(),
            written: None,
            unsynced: Vec::new(),
            synced: None,
            actions: Vec::new(),
            highest_sent_term: Term::ZERO,
            led_by: None,
            term_before: Term::ZERO,
            heard: vec![boot.now; settings.ids.len()],
            now: boot.now,
            has_turned: true,
            open: BTreeSet::new(),
            deadlines: BTreeMap::new(),
            reads: Reads::default(),
            disk_promises: DiskPromises::new(epoch, found),
            needs_new_disk_id: false,
            put_aside,
            disk_busy_since: None,
            last_token: Token(0),
            settings,
        };
        program.pass_on(out);
        Ok((program, recovered))
    }

    /// Carries out the node's effects in the simulator.
    fn pass_on(&mut self, out: &mut Effects<Answer>) {
        let mut outbox = std::mem::take(&mut self.outbox);
        for effect in outbox.drain() {
            match effect {
                NodeEffect::Persist { token, record, .. } => {
                    match &record {
                        Record::Ballot(ballot) => self.check_vote(ballot),
                        Record::Entries(entries) => self.begin_formats(entries),
                        _ => {}
                    }
                    self.disk_busy_since.get_or_insert(self.now);
                    self.last_token = token;
                    self.queue.push((token, record));
                    out.persist();
                }
                NodeEffect::Send { to, lane, message } => {
                    let Some(to) = self.settings.seat(&to) else { continue };
                    self.track_sent(to, &message);
                    let cluster = self.cluster;
                    let disk = self.disk;
                    out.send(to, lane, copies(&message), |bytes| {
                        let encoded =
                            encode_frame(FrameKind::Message, cluster, &(disk, &message), bytes);
                        encoded.expect("a message of a simulated node is within the limit");
                    });
                }
                NodeEffect::Packet { to, packet, .. } => {
                    let Some(to) = self.settings.addresses.seat_at(to) else { continue };
                    let mut size = 0;
                    out.datagram(to, |bytes| {
                        let encoded = encode_datagram(&packet, bytes);
                        encoded.expect("a packet of a simulated node is within the limit");
                        size = bytes.len();
                    });
                    let over = size > Packet::BYTES_MAX + DATAGRAM_HEADER_BYTES;
                    self.actions.push(NodeAction::Datagram { over });
                }
                NodeEffect::Resolve { name } => self.lookups.push(name),
                NodeEffect::Encode(image) => self.images.push(image),
                NodeEffect::Decode(state) => self.states.push(state),
                // The simulator connects all nodes and runs one cluster.
                NodeEffect::Connect { .. }
                | NodeEffect::Disconnect { .. }
                | NodeEffect::Discard(_)
                | NodeEffect::Changed(_) => {}
                NodeEffect::Belong { cluster } => {
                    self.cluster = cluster;
                    self.bootstrapped(cluster);
                }
                NodeEffect::Reply { id, answer } => {
                    self.answered((None, id.0), &answer);
                    self.actions.extend(write_status(&answer).map(NodeAction::ReportedStatus));
                    self.actions.extend(eventual_ack(&answer));
                    match self.deadlines.remove(&id.0) {
                        Some(deadline) => {
                            self.open.remove(&(deadline, id.0));
                        }
                        None => self.actions.push(NodeAction::AnsweredTwice(id.0)),
                    }
                    out.reply(id.0, answer);
                }
                NodeEffect::Event(event) => match event {
                    NodeEvent::BecameLeader { term } => {
                        self.actions.push(NodeAction::BecameLeader { term });
                    }
                    NodeEvent::Founded { cluster }
                    | NodeEvent::TwoClusters { theirs: cluster, .. } => self.bootstrapped(cluster),
                    NodeEvent::HandingOver { to, why } => {
                        self.actions.push(NodeAction::TransferringLeadership { to, why });
                    }
                    NodeEvent::Member(event) => self.actions.push(NodeAction::Member(event)),
                    NodeEvent::Installed { .. } => self.actions.push(NodeAction::Installed),
                    NodeEvent::Compacted { .. } => self.actions.push(NodeAction::Compacted),
                    _ => {}
                },
            }
        }
        self.outbox = outbox;
    }

    fn bootstrapped(&mut self, cluster: ClusterId) {
        let log = self.machine.log();
        let mut members = None;
        if log.first_index() == LogIndex(1)
            && let Some(first) = log.configuration_at(LogIndex(1))
        {
            members = Some(first.voters().filter_map(|id| self.settings.seat(id)).collect());
        }
        self.actions.push(NodeAction::Bootstrapped { cluster, members });
    }

    /// Runs the node, and corrupts its state in memory if a fault asks for that.
    fn act(&mut self, act: impl FnOnce(&mut NodeMachine, &mut Outbox<NodeEffect>)) {
        let diverging = self.settings.diverging.get();
        if !diverging.contains(self.seat) {
            return act(&mut self.machine, &mut self.outbox);
        }
        inject_divergence(true);
        act(&mut self.machine, &mut self.outbox);
        if !inject_divergence(false) {
            self.settings.diverging.set(diverging.minus(SeatSet::only(self.seat)));
        }
    }

    /// Answers the node's name lookups. One in ten fails.
    fn look_up(&mut self, now: Instant, out: &mut Effects<Answer>) {
        while let Some(name) = self.lookups.pop() {
            let fails = self.rng.chance(100_000);
            let addresses = if fails { Vec::new() } else { self.settings.resolve(&name) };
            let input = NodeInput::Resolved { name, addresses };
            self.machine.handle(now, input, &mut self.outbox);
            self.pass_on(out);
        }
    }

    /// Finishes the encoding and decoding of some snapshots, in any order. The node may have applied many
    /// entries since.
    fn encode(&mut self, now: Instant, out: &mut Effects<Answer>) {
        while !self.images.is_empty() && self.encoder.chance(300_000) {
            let image = self.images.swap_remove(self.encoder.index(self.images.len()));
            let snapshot = image.encode().expect("a simulated state is small");
            self.machine.handle(now, NodeInput::Encoded(snapshot), &mut self.outbox);
            self.pass_on(out);
        }
        while !self.states.is_empty() && self.encoder.chance(300_000) {
            let state = self.states.swap_remove(self.encoder.index(self.states.len())).decode();
            self.machine.handle(now, NodeInput::Decoded(state), &mut self.outbox);
            self.pass_on(out);
        }
    }

    /// A request that has no answer although its deadline has passed.
    pub(crate) fn overdue(&self) -> Option<u64> {
        let &(deadline, id) = self.open.first()?;
        (deadline < self.now && !self.is_outdated()).then_some(id)
    }

    /// The term in which its log leads.
    pub(crate) fn leads_term(&self) -> Option<Term> {
        self.machine.replicator().is_leading().then(|| self.machine.voter().term())
    }

    /// The node's id.
    pub(crate) fn id(&self) -> &NodeId {
        &self.settings.ids[self.seat.index()]
    }

    /// The id of another node.
    pub(crate) fn id_of(&self, seat: Seat) -> &NodeId {
        &self.settings.ids[seat.index()]
    }

    /// Whether the node on `seat` is a witness.
    pub(crate) fn is_witness(&self, seat: Seat) -> bool {
        self.settings.witness == Some(seat)
    }

    /// The id of its disk.
    pub(crate) const fn disk(&self) -> DiskId {
        self.disk
    }

    /// The id of the disk of another node; an older copy has an id that no member names.
    pub(crate) fn disk_of(&self, seat: Seat) -> DiskId {
        self.settings.disk_ids.genuine(seat)
    }

    /// Whether its disk was replaced by an older copy.
    pub(crate) fn is_on_copy(&self) -> bool {
        self.settings.disk_ids.is_copy(self.seat)
    }

    /// Whether another node told it that its disk lacks something.
    pub(crate) const fn is_known_old_copy(&self) -> bool {
        self.disk_promises.is_known_old_copy()
    }

    /// Treats the older copy as the original disk.
    pub(crate) fn trust_copy(&self) {
        self.settings.disk_ids.trust(self.seat);
    }

    /// The seat of a node id.
    pub(crate) fn seat_of(&self, id: &NodeId) -> Option<Seat> {
        self.settings.seat(id)
    }

    /// The node persists a vote for another node. A voter that hears its leader must not do that,
    /// so that a node returning from a partition cannot depose the leader.
    fn check_vote(&mut self, ballot: &Ballot) {
        let Some(vote) = ballot.vote.as_ref().filter(|vote| *vote != self.id()) else { return };
        let Some((leader, term, at)) = &self.led_by else { return };
        let ago = self.now.since(*at);
        // A leader campaigns only after it has stepped down, so a vote for it is no disturbance.
        if *term == self.term_before && leader != vote && ago < self.settings.election.election_min
        {
            self.actions.push(NodeAction::VotedAgainstLeader {
                term: *term,
                to: vote.clone(),
                ago,
            });
        }
    }

    /// A leader or a bootstrap may begin a format only when all members have shown that they read it.
    fn begin_formats(&mut self, entries: &[Entry]) {
        for entry in entries {
            let Some(format) = entry.payload.begins_format() else { continue };
            let is_bootstrap = entry.id.term == Term::ZERO;
            if !is_bootstrap && self.leads_term() != Some(entry.id.term) {
                continue;
            }
            let members = self.machine.log().configuration_at(entry.id.index);
            let has_read = |id: &&NodeId| {
                let seat = self.settings.seat(id);
                seat.is_some_and(|seat| self.settings.releases.has_read(seat, format))
            };
            let lacking =
                members.and_then(|members| members.ids().find(|id| !has_read(id))).cloned();
            // Every node writes the entries of the bootstrap, so they don't count as a change of the format.
            if !is_bootstrap || lacking.is_some() {
                self.actions.push(NodeAction::BeganFormat { format, lacking });
            }
        }
    }

    /// Until when its read lease lasts.
    pub(crate) fn lease_until(&self) -> Option<Instant> {
        let _release = self.settings.releases.simulate(self.seat);
        self.machine.replicator().lease_until()
    }

    /// Whether it runs an older release and has stopped because of a snapshot of a later format.
    pub(crate) fn is_outdated(&self) -> bool {
        self.machine.failure().is_some() && self.settings.releases.is_older(self.seat)
    }

    /// Translates an input of the simulator into one of the node; `None` if there is nothing to pass on.
    fn node_input(
        &mut self,
        now: Instant,
        input: Input<'_, KvRequest>,
        out: &mut Effects<Answer>,
    ) -> Option<NodeInput> {
        let input = match input {
            Input::Message { from, bytes } => {
                self.heard[from.index()] = now;
                // As in every driver, an unreadable message closes the stream.
                let message =
                    read_message(bytes, self.cluster).filter(|(_, message)| can_decode(message));
                let Some((disk, message)) = message else {
                    out.hang_up(from);
                    return None;
                };
                let from = self.settings.ids[from.index()].clone();
                NodeInput::Message { from, disk, message }
            }
            Input::Datagram { from, bytes } => {
                let content = decode_datagram(bytes).ok()?;
                let packet = Limit::Datagram.decode::<Packet>(content).ok()?;
                NodeInput::Packet {
                    from: self.settings.addresses.of(from),
                    over: Channel::Datagram,
                    packet,
                }
            }
            Input::PeerConnected(peer) => {
                let disk = self.settings.disk_ids.of(peer);
                NodeInput::PeerConnected { peer: self.settings.ids[peer.index()].clone(), disk }
            }
            Input::PeerLost { peer, refused } => {
                let peer = self.settings.ids[peer.index()].clone();
                // The host refuses connections, so the leader's process is gone and a vote against
                // it is allowed.
                if refused && self.led_by.as_ref().is_some_and(|(leader, ..)| *leader == peer) {
                    self.led_by = None;
                }
                NodeInput::PeerLost { peer, refused }
            }
            Input::Stop => NodeInput::Stop,
            Input::Persisted => {
                let token = self.synced.take()?;
                self.disk_busy_since = (token < self.last_token).then_some(now);
                NodeInput::Persisted(token)
            }
            Input::Request { id, request: KvRequest { request, wait } } => {
                if is_linearizable(&request) {
                    self.reads.arrived((None, id), now);
                }
                self.deadlines.insert(id, now + wait);
                self.open.insert((now + wait, id));
                NodeInput::Request { id: RequestId(id), deadline: now + wait, request }
            }
        };
        Some(input)
    }

    /// If `input` is a datagram of another cluster, the number of such datagrams that the node has refused so far.
    fn foreign_datagrams_before(&self, input: &NodeInput) -> Option<u64> {
        let NodeInput::Packet { packet, .. } = input else { return None };
        let gossip = self.machine.membership();
        let is_foreign =
            gossip.own().tags.cluster != ClusterId::NONE && packet.cluster == FOREIGN_CLUSTER;
        is_foreign.then(|| gossip.counters().foreign_cluster)
    }

    /// Notes what the checks need to know about an input, before the node handles it.
    fn track_received(&mut self, input: &NodeInput) {
        // Any node may relay an answer: the asking node may not know the members yet.
        self.reads.is_relayed =
            matches!(input, NodeInput::Message { message: PeerMessage::Answer { .. }, .. });
        if let NodeInput::Message { from, disk, message } = input {
            let counts = self.machine.log().configuration().accepts_disk(from, *disk);
            if let Some(seat) = self.settings.seat(from) {
                self.disk_promises.hear(seat, *disk, message, counts);
            }
            if counts {
                self.reads.received(from, message, self.now);
            }
        }
        // A leader that asks for pre-votes in its own term has stepped down, so a vote against it is allowed.
        if let NodeInput::Message { from, message: PeerMessage::Election(message), .. } = input
            && let quorate_election::Message::PreVote { term, .. } = message
        {
            self.led_by.take_if(|(leader, led, _)| leader == from && led == term);
        }
    }

    /// A read is answered. A leader may do that only if a majority has confirmed its leadership since the read arrived.
    fn answered(&mut self, read: ReadId, answer: &Answer) {
        let Some(arrived) = self.reads.served(&read, answer) else { return };
        let configuration = self.machine.log().configuration();
        let confirmed = self.reads.is_confirmed(self.id(), configuration, arrived);
        self.actions.push(NodeAction::ServedRead { confirmed });
    }

    fn track_sent(&mut self, to: Seat, message: &PeerMessage) {
        use quorate_election::Message as Vote;
        use quorate_replication::Message as Log;
        let breach = self.disk_promises.breach(to, self.settings.disk_ids.of(to), message);
        if breach.is_some() || matches!(message, PeerMessage::Muster(_)) {
            self.actions.push(NodeAction::RollbackMessage(breach));
        }
        match message {
            PeerMessage::Election(Vote::StandNow { term, tip }) => {
                self.actions.push(NodeAction::SentTimeoutNow { term: *term, to, tip: *tip });
            }
            PeerMessage::Election(Vote::Vote { term, .. } | Vote::VoteAtOnce { term, .. }) => {
                self.actions.push(NodeAction::GrantedVote { term: *term, to: self.seat });
            }
            PeerMessage::Election(Vote::VoteReply { term, granted: true, .. }) => {
                self.actions.push(NodeAction::GrantedVote { term: *term, to });
            }
            // Probe replies may leave before the ballot of their term is durable: see
            // `Output::Send` of the log.
            PeerMessage::Replication(Log::ProbeReply { .. }) => return,
            PeerMessage::Replication(Log::Probe { term, seq }) => {
                self.reads.probed(*term, *seq, self.now);
            }
            PeerMessage::Forward { id, .. } => self.actions.push(NodeAction::Forwarded(*id)),
            PeerMessage::Answer { id, answer } => {
                self.actions.extend(write_status(answer).map(NodeAction::ReportedStatus));
                self.actions.extend(eventual_ack(answer));
                self.answered((Some(self.settings.ids[to.index()].clone()), *id), answer);
            }
            _ => {}
        }
        if let Some(term) = message.term() {
            self.highest_sent_term = self.highest_sent_term.max(term);
        }
    }

    /// The process ends, and an operator installs the newer release.
    fn upgrade(&self) -> Halt {
        self.settings.releases.install(self.seat, false);
        Halt("its release cannot read a snapshot of the newer one".to_owned())
    }

    fn halt(&mut self, error: &WriteError) -> Halt {
        if let WriteError::Misplaced { .. } | WriteError::TooLarge { .. } = error {
            self.actions.push(NodeAction::JournalRefused(error.to_string()));
        }
        Halt(format!("{error:?}"))
    }
}

/// The sender and the term of `input`, if it is a heartbeat.
fn heartbeat_in(input: &NodeInput) -> Option<(NodeId, Term)> {
    let NodeInput::Message { from, message: PeerMessage::Election(message), .. } = input else {
        return None;
    };
    matches!(message, quorate_election::Message::Heartbeat { .. })
        .then(|| (from.clone(), message.term()))
}

impl Program for NodeProgram {
    type Request = KvRequest;
    type Answer = Answer;

    fn input(&mut self, now: Instant, input: Input<'_, KvRequest>, out: &mut Effects<Answer>) {
        self.now = now;
        self.has_turned = true;
        if self.is_outdated() {
            return;
        }
        let _release = self.settings.releases.simulate(self.seat);
        let Some(input) = self.node_input(now, input, out) else { return };
        let refused_before = self.foreign_datagrams_before(&input);
        self.track_received(&input);
        let heartbeat = heartbeat_in(&input);
        self.act(|machine, outbox| machine.handle(now, input, outbox));
        if let Some(before) = refused_before {
            let refused = self.machine.membership().counters().foreign_cluster > before;
            self.actions.push(NodeAction::ForeignDatagram { refused });
        }
        self.pass_on(out);
        self.look_up(now, out);
        self.encode(now, out);
        let voter = self.machine.voter();
        if let Some((leader, term)) = heartbeat
            && voter.term() == term
            && voter.leader() == Some(&leader)
        {
            self.led_by = Some((leader, term, now));
        }
        self.term_before = voter.term();
    }

    fn wake(&mut self, now: Instant, out: &mut Effects<Answer>) {
        self.now = now;
        self.has_turned = true;
        if self.is_outdated() {
            return;
        }
        let _release = self.settings.releases.simulate(self.seat);
        self.reads.is_relayed = false;
        self.act(|machine, outbox| machine.wake(now, outbox));
        self.pass_on(out);
        self.look_up(now, out);
        self.encode(now, out);
    }

    fn deadline(&self) -> Option<Instant> {
        let deadline = self.machine.deadline();
        if self.is_outdated() { None } else { deadline }
    }

    fn write(&mut self) -> Result<(), Halt> {
        self.has_turned = false;
        let _release = self.settings.releases.simulate(self.seat);
        if self.is_outdated() && self.rng.chance(500_000) {
            return Err(self.upgrade());
        }
        for (token, record) in std::mem::take(&mut self.queue) {
            let is_witness = self.settings.witness == Some(self.seat);
            self.actions
                .extend(forbidden_record(is_witness, &record).map(NodeAction::WroteForbidden));
            if let Err(error) = self.journal.write(&record) {
                return Err(self.halt(&error));
            }
            self.written = Some(token);
            match record {
                Record::Ballot(ballot) => self.unsynced.push(NodeAction::Ballot(ballot)),
                Record::Entries(entries) => {
                    let ids = entries.iter().map(|entry| entry.id).collect();
                    self.unsynced.push(NodeAction::Entries(ids));
                }
                Record::Snapshot(snapshot) => {
                    let of_state = (!is_witness).then(|| digest(&snapshot.state));
                    self.unsynced.push(NodeAction::Snapshot(snapshot.last, of_state));
                }
                Record::Commit(index) => self.unsynced.push(NodeAction::Commit(index)),
                Record::Identity(identity) => self.needs_new_disk_id |= identity.disk != self.disk,
                Record::Anew(_) => self.needs_new_disk_id = true,
                Record::Pledge(_) => {}
                Record::Rejected(tail) => self.unsynced.push(NodeAction::RolledBack(tail)),
                Record::Settled(at) => {
                    self.unsynced.push(NodeAction::ForgotRolledBack(at));
                }
            }
        }
        Ok(())
    }

    fn sync(&mut self) -> Result<(), Halt> {
        self.has_turned = false;
        let _release = self.settings.releases.simulate(self.seat);
        // The storage thread settles the journal when no record has arrived for a while.
        let settles = self.queue.is_empty() && self.rng.chance(60_000);
        let result = match self.journal.sync() {
            Ok(()) if settles => self.journal.mark_durable(),
            result => result,
        };
        match result {
            Ok(()) | Err(WriteError::Full { .. }) => {}
            Err(error) => return Err(self.halt(&error)),
        }
        // The journal's background work runs between batches, as far as the next batch permits.
        while self.journal.has_background_work() && self.rng.chance(500_000) {
            match self.journal.do_background_work() {
                Ok(_) | Err(WriteError::Full { .. }) => {}
                Err(error) => return Err(self.halt(&error)),
            }
        }
        self.synced = self.written;
        self.actions.append(&mut self.unsynced);
        if self.is_outdated() {
            return Err(self.upgrade());
        }
        if self.needs_new_disk_id {
            return Err(Halt("its disk is another one now, as it cannot rely on it".to_owned()));
        }
        Ok(())
    }

    fn leads(&self) -> bool {
        self.machine.voter().role() == quorate_election::Role::Leader
    }
}
