//! Runs the production node (`NodeMachine`, wire codec, journal) as a program of the simulator.

mod boot;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use quorate_core::internal::is_detached;
use quorate_core::{
    Ballot, ClusterId, DiskId, Instant, LogIndex, LogView as _, Machine as _, NodeId, Outbox,
    Record, Rng, Term, Token, inject_divergence,
};
use quorate_kv::{Answer, Query, ReadLevel, Request};
use quorate_machine::internal::{DiskTask, read_view};
use quorate_machine::{
    Effect as NodeEffect, NodeEvent, NodeInput, NodeMachine, PeerMessage, RequestId,
};
use quorate_membership::{Channel, Packet};
use quorate_offline::internal::run_disk_task;
use quorate_replication::ConsistencyLevel;
use quorate_sim_engine::internal::digest;
use quorate_sim_engine::{Effects, Halt, Input, Program, Seat, SeatSet};
use quorate_storage::{Journal, WriteError};
use quorate_wire::{
    DATAGRAM_HEADER_BYTES, FrameKind, Limit, decode_datagram, encode_datagram, encode_frame,
};

use crate::node::action::NodeAction;
use crate::node::background::{Background, Job};
use crate::node::counter;
use crate::node::disk_promises::DiskPromises;
use crate::node::inspect::{
    copies, eventual_ack, forbidden_record, is_linearizable, read_message, write_status,
};
use crate::node::local_reader::LocalReader;
use crate::node::reads::{ReadId, Reads};
use crate::settings::Settings;

/// The short cluster id in datagrams of another cluster. The real id equals it with a chance of
/// 2^-32.
pub(crate) const FOREIGN_CLUSTER: u32 = u32::MAX;

/// The program's own commands have the id of a client's request with this bit set.
const OWN_COMMAND: u64 = 1 << 62;

/// What waits for the storage thread.
enum DiskWork {
    Write(Token, Record),
    Task(DiskTask),
}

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
    background: Background,
    local_reader: LocalReader,
    queue: Vec<DiskWork>,
    /// The last record that was written and is not synced yet.
    written: Option<Token>,
    unsynced: Vec<NodeAction>,
    /// The last record that was synced and not yet reported to the node.
    synced: Option<Token>,
    pub(crate) actions: Vec<NodeAction>,
    /// The highest term in any message it sent. Other nodes may rely on that term, so a restart
    /// must keep it.
    pub(crate) highest_sent_term: Term,
    /// When it last heard each peer, on the scale of `ran_until`.
    pub(crate) heard: Vec<Instant>,
    /// The leader that it heard last, by heartbeat: node, term and time.
    led_by: Option<(NodeId, Term, Instant)>,
    /// The voter's term after the last input.
    term_before: Term,
    /// Its own clock at the last step.
    pub(crate) now: Instant,
    /// Like `now`, without its stalls: a gap between two steps counts for two heartbeats at most.
    pub(crate) ran_until: Instant,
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
    /// Since when a write to its disk is outstanding, on the scale of `ran_until`.
    pub(crate) disk_busy_since: Option<Instant>,
    last_token: Token,
}

impl std::fmt::Debug for NodeProgram {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeProgram").field("seat", &self.seat).finish_non_exhaustive()
    }
}

impl NodeProgram {
    /// Carries out the node's effects in the simulator.
    fn pass_on(&mut self, out: &mut Effects<Answer>) {
        let me = &self.settings.ids[self.seat.index()];
        let term = self.machine.voter().term();
        self.reads.note_confirmed(me, term, self.machine.log().configuration());
        let mut outbox = std::mem::take(&mut self.outbox);
        for effect in outbox.drain().map(with_count_done) {
            match effect {
                NodeEffect::Count(_) => unreachable!("a count returns its response"),
                NodeEffect::Persist { token, record, .. } => {
                    if let Record::Ballot(ballot) = &record {
                        self.check_vote(ballot);
                    }
                    self.disk_busy_since.get_or_insert(self.ran_until);
                    self.last_token = token;
                    self.queue.push(DiskWork::Write(token, record));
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
                NodeEffect::Encode(image) => {
                    self.background.start(self.now, Job::Encode(image.into()));
                }
                NodeEffect::Decode(work) => {
                    self.background.start(self.now, Job::Decode(work.into()));
                }
                NodeEffect::Disk(task) => {
                    self.queue.push(DiskWork::Task(task));
                    out.persist();
                }
                // The simulator connects all nodes and runs one cluster.
                NodeEffect::Connect { .. }
                | NodeEffect::Disconnect { .. }
                | NodeEffect::Discard(_)
                | NodeEffect::Changed(_) => {}
                NodeEffect::Belong { cluster } => {
                    self.cluster = cluster;
                    self.bootstrapped(cluster);
                }
                NodeEffect::Reply { id: LocalReader::ID, answer } => {
                    self.actions.extend(self.local_reader.answered(&answer));
                }
                NodeEffect::Reply { id, answer } if id.0 & OWN_COMMAND != 0 => {
                    if let Answer::Written { .. } = answer {
                        self.actions.push(NodeAction::Reached("a command ran in a batch"));
                    }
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
                    NodeEvent::TransferStarted { to, why } => {
                        self.actions.push(NodeAction::TransferringLeadership { to, why });
                    }
                    NodeEvent::Member(event) => self.actions.push(NodeAction::Member(event)),
                    NodeEvent::Installed { .. } => self.actions.push(NodeAction::Installed),
                    NodeEvent::Compacted { .. } => {
                        self.actions.push(NodeAction::Reached("log compacted"));
                    }
                    NodeEvent::StateDamaged => self.actions.push(NodeAction::FoundDamage),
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

    fn begin_step(&mut self, now: Instant) {
        self.ran_until += now.since(self.now).min(self.settings.election.heartbeat * 2);
        self.now = now;
        self.has_turned = true;
    }

    /// Carries out the effects of a step, and lets the rest of the process run.
    fn finish_step(&mut self, now: Instant, out: &mut Effects<Answer>) {
        self.pass_on(out);
        self.look_up(now, out);
        for input in self.background.finish(now) {
            self.machine.handle(now, input, &mut self.outbox);
        }
        if let Some(read) = self.local_reader.read(now, &self.machine) {
            self.machine.handle(now, read, &mut self.outbox);
        }
        self.pass_on(out);
        if self.must_exit() {
            // Only the storage thread can end a simulated process.
            out.persist();
        }
    }

    /// Whether the real driver would stop the node, because its state is damaged or could not be loaded.
    fn must_exit(&self) -> bool {
        self.machine.must_restart() || self.machine.failure().is_some()
    }

    /// A program with a state machine counts the writes that its clients send.
    fn count_write(&mut self, input: &NodeInput) {
        if self.settings.has_state_machine
            && let NodeInput::Request { id, deadline, request: Request::Write { .. } } = *input
        {
            let id = RequestId(id.0 | OWN_COMMAND);
            let request =
                Request::Write { command: counter::increment(), level: ConsistencyLevel::Quorum };
            self.machine.handle(
                self.now,
                NodeInput::Request { id, deadline, request },
                &mut self.outbox,
            );
        }
    }

    /// A request that has no answer although its deadline has passed.
    pub(crate) fn overdue(&self) -> Option<u64> {
        let &(deadline, id) = self.open.first()?;
        (deadline < self.now).then_some(id)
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

    /// Whether it would serve a lease read now, in its loop or on a caller's thread.
    pub(crate) fn holds_lease(&self) -> bool {
        let Some(until) = self.machine.replicator().lease_until() else { return false };
        let read =
            || read_view(&self.machine)?.read(&Query::Revision, ReadLevel::Lease, || self.now);
        self.now < until || read().is_some()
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
                self.heard[from.index()] = self.ran_until;
                // As in every driver, an unreadable message closes the stream.
                let Some((disk, message)) = read_message(bytes, self.cluster) else {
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
                self.disk_busy_since = (token < self.last_token).then_some(self.ran_until);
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
            self.reads.received(from, message, counts, self.now);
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
        let Some(confirmed) = self.reads.served(&read, answer) else { return };
        self.actions.push(NodeAction::ServedRead { confirmed });
    }

    fn track_sent(&mut self, to: Seat, message: &PeerMessage) {
        use quorate_election::Message as Vote;
        use quorate_replication::Message as Log;
        let breach = self.disk_promises.breach(to, self.settings.disk_ids.of(to), message);
        if breach.is_some() || matches!(message, PeerMessage::RollbackCheck(_)) {
            self.actions.push(NodeAction::RollbackMessage(breach));
        }
        match message {
            PeerMessage::Election(Vote::TimeoutNow { term, tip }) => {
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

    fn write_record(&mut self, token: Token, record: Record) -> Result<(), WriteError> {
        let is_witness = self.settings.witness == Some(self.seat);
        self.actions.extend(forbidden_record(is_witness, &record).map(NodeAction::WroteForbidden));
        self.journal.write(&record)?;
        self.written = Some(token);
        match record {
            Record::Ballot(ballot) => self.unsynced.push(NodeAction::Ballot(ballot)),
            Record::Entries(entries) => {
                let ids = entries.iter().map(|entry| entry.id).collect();
                self.unsynced.push(NodeAction::Entries(ids));
            }
            Record::Snapshot(snapshot) => {
                let of_state =
                    (!is_witness && !is_detached(&snapshot)).then(|| digest(&snapshot.state));
                self.unsynced.push(NodeAction::Snapshot(snapshot.last, of_state));
            }
            Record::Commit(index) => self.unsynced.push(NodeAction::Commit(index)),
            Record::Identity(identity) => self.needs_new_disk_id |= identity.disk != self.disk,
            Record::Reset(_) => self.needs_new_disk_id = true,
            Record::BootstrapPromise(_) => {}
            Record::Rejected(tail) => self.unsynced.push(NodeAction::RolledBack(tail)),
            Record::Settled(at) => {
                self.unsynced.push(NodeAction::ForgotRolledBack(at));
            }
        }
        Ok(())
    }

    fn run_task(&mut self, task: DiskTask) -> Result<(), WriteError> {
        if let Some(state) = run_disk_task(&mut self.journal, task)? {
            self.actions.push(NodeAction::Reached("a snapshot was streamed"));
            self.background.start(self.now, Job::Load(state.into()));
        }
        Ok(())
    }

    fn halt(&mut self, error: &WriteError) -> Halt {
        if let WriteError::Misplaced { .. }
        | WriteError::TooLarge { .. }
        | WriteError::Unencodable = error
        {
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
        self.begin_step(now);
        let Some(input) = self.node_input(now, input, out) else { return };
        let refused_before = self.foreign_datagrams_before(&input);
        self.track_received(&input);
        self.count_write(&input);
        let heartbeat = heartbeat_in(&input);
        self.act(|machine, outbox| machine.handle(now, input, outbox));
        if let Some(before) = refused_before {
            let refused = self.machine.membership().counters().foreign_cluster > before;
            self.actions.push(NodeAction::ForeignDatagram { refused });
        }
        self.finish_step(now, out);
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
        self.begin_step(now);
        self.reads.is_relayed = false;
        self.act(|machine, outbox| machine.wake(now, outbox));
        self.finish_step(now, out);
    }

    fn deadline(&self) -> Option<Instant> {
        self.machine.deadline().into_iter().chain(self.background.deadline()).min()
    }

    fn write(&mut self) -> Result<(), Halt> {
        self.has_turned = false;
        if self.must_exit() {
            return Err(Halt("it must load its state again".to_owned()));
        }
        for work in std::mem::take(&mut self.queue) {
            let done = match work {
                DiskWork::Write(token, record) => self.write_record(token, record),
                DiskWork::Task(task) => self.run_task(task),
            };
            done.map_err(|error| self.halt(&error))?;
        }
        Ok(())
    }

    fn sync(&mut self) -> Result<(), Halt> {
        self.has_turned = false;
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
        if self.needs_new_disk_id {
            return Err(Halt("its disk is another one now, as it cannot rely on it".to_owned()));
        }
        Ok(())
    }

    fn leads(&self) -> bool {
        self.machine.voter().role() == quorate_election::Role::Leader
    }
}

/// The simulated driver counts at once. The simulation of the product has the real one, with its delays.
fn with_count_done(effect: NodeEffect) -> NodeEffect {
    match effect {
        NodeEffect::Count(count) => count.run().pop().expect("it has one caller"),
        effect => effect,
    }
}
