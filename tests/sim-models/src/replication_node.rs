//! A node of the replication model: the production [`Consensus`] and its disk.

use std::collections::VecDeque;
use std::hash::Hash;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{
    Ballot, Configuration, Entry, Instant, LogId, LogIndex, LogView as _, NodeId, Payload, Record,
    Recovered, Rng, Term, Token,
};
use quorate_election::{self as election, Role, Voter};
use quorate_raft::Elected;
use quorate_replication::internal::confirmed_read_index;
use quorate_replication::{
    self as replication, Consensus, ConsensusEffect, Leadership as _, ProposalId, Replicator,
    Unrestricted,
};
use quorate_sim_engine::exhaust::{Actor, Fingerprint, fingerprint};

use crate::bounds::TERMS_MAX;
use crate::election_node::nanoseconds;
use crate::in_flight::Packets;
use crate::names;
use crate::node_step::{NodeEvent, NodeStep};
use crate::symmetry::Relabel;

/// Runs the nodes of the replication model.
#[derive(Debug)]
pub(crate) struct ReplicationNodes {
    election: election::Config,
    replication: replication::Config,
    configuration: Configuration,
    ids: Vec<NodeId>,
    pub(crate) packets: Packets<NodeMessage>,
}

/// A message between nodes.
#[derive(Debug, Clone)]
pub(crate) enum NodeMessage {
    Vote(election::Message),
    Log(replication::Message),
}

/// A node.
#[derive(Debug)]
pub(crate) struct ReplicationNode {
    seat: u8,
    consensus: Consensus<Elected>,
    /// The voter and the log have clocks of their own, so that the timeouts of one can fire without
    /// those of the other. The log's clock is ahead. [`Consensus`] passes the voter's time to both, and
    /// the log ignores a time before its last one.
    voter_now: Instant,
    log_now: Instant,
    /// How often the log's clock leapt. Some timeouts grow with the times that the log has
    /// measured, so each leap is longer than the previous one.
    leaps: u32,
    disk: Recovered,
    /// Written records that are not synced, in order.
    writing: VecDeque<(Token, Record)>,
}

/// A result of a step that other nodes or the checks can see.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fact {
    /// It sent a message.
    Sent(u32),
    /// It leads this term.
    Elected(Term),
    /// In this term it called these first entries of its log committed.
    Committed(Term, Vec<LogId>),
    /// It restarted from a disk with this term and this commit index.
    Booted(Term, LogIndex),
}

/// The results of a step.
#[derive(Debug)]
pub(crate) struct StepResult {
    pub(crate) facts: Vec<Fact>,
    /// For each effect, in order, whether it writes to the disk.
    pub(crate) writes: Vec<bool>,
}

/// The state of a node between two steps.
#[derive(Debug)]
pub(crate) struct NodeView {
    pub(crate) term: Term,
    /// Whether the log leads.
    pub(crate) is_leading: bool,
    /// Whether the voter leads.
    pub(crate) is_elected: bool,
    pub(crate) writing: u8,
    pub(crate) commit: LogIndex,
    /// The entries of its log, each with a fingerprint of its payload.
    pub(crate) log: Vec<(LogId, u128)>,
    /// The entries on its disk.
    pub(crate) disk: Vec<LogId>,
    pub(crate) disk_commit: LogIndex,
    /// The forwarded reads that it would serve without a probe.
    pub(crate) unprobed_reads: Vec<UnprobedRead>,
}

/// A leader serves a read at `index` if `sender` has forwarded it in `term`.
#[derive(Debug)]
pub(crate) struct UnprobedRead {
    pub(crate) sender: u8,
    pub(crate) term: Term,
    pub(crate) index: LogIndex,
}

enum Effect {
    Write(Token, Record),
    Tell(Fact),
}

impl ReplicationNodes {
    pub(crate) fn new(nodes: u8) -> Self {
        let ids = names::ids(nodes);
        let configuration = Configuration::of_voters(ids.clone());
        let election = election::Config { pre_vote: false, check_quorum: false, ..nanoseconds() };
        let replication = replication::Config {
            // With one entry per message and record, logs can diverge in more ways.
            batch_bytes: 1,
            commit_notice_after: Duration::from_nanos(1),
            resend_after: Duration::from_nanos(2),
            commit_mark_after: Duration::from_nanos(3),
            ..replication::Config::default()
        };
        Self { election, replication, configuration, ids, packets: Packets::new() }
    }

    fn boot(
        &self,
        seat: u8,
        disk: Recovered,
        voter_now: Instant,
        log_now: Instant,
    ) -> ReplicationNode {
        let me = &self.ids[usize::from(seat)];
        let rng = Rng::seeded(u64::from(seat));
        let config = self.election.clone();
        let ballot = disk.ballot.clone();
        let voter = Voter::new(me.clone(), config, ballot, rng, voter_now);
        let replicator = Replicator::new(me.clone(), self.replication.clone(), &disk, log_now);
        let consensus = Consensus::new(Elected(voter), replicator);
        let writing = VecDeque::new();
        ReplicationNode { seat, consensus, voter_now, log_now, leaps: 0, disk, writing }
    }

    /// Runs the node. Returns its effects in the order in which a driver carries them out.
    fn act(&mut self, node: &mut ReplicationNode, event: NodeEvent) -> Vec<Effect> {
        let mut effects = Vec::new();
        match event {
            NodeEvent::Wake | NodeEvent::Stall => {
                node.log_now += node.leap();
                node.leaps += 1;
                node.consensus.wake_log(node.log_now);
            }
            NodeEvent::Campaign => {
                node.consensus.step_leadership(node.voter_now, election::Input::Resign);
                node.voter_now += self.election.election_max * 5;
                node.consensus.wake_leadership(node.voter_now);
            }
            NodeEvent::Receive(number) => self.receive(node, number, &mut effects),
            NodeEvent::Sync(records) => self.synced(node, records, &mut effects),
            NodeEvent::Propose(command) => {
                let id = ProposalId(u64::from(command));
                let command = Bytes::copy_from_slice(&[command]);
                node.consensus.step_log(node.log_now, replication::Input::Propose { id, command });
            }
        }
        self.settle(node, &mut effects);
        // A turn ends when no work is due.
        while node.consensus.replicator().deadline().is_some_and(|due| due <= node.log_now) {
            node.consensus.wake_log(node.log_now);
            self.settle(node, &mut effects);
        }
        effects
    }

    fn receive(&mut self, node: &mut ReplicationNode, number: u32, effects: &mut Vec<Effect>) {
        let packet = self.packets.get(number);
        let from = self.ids[usize::from(packet.from)].clone();
        match packet.message.clone() {
            NodeMessage::Vote(message) => {
                let input = election::Input::Received { from, message };
                node.consensus.step_leadership(node.voter_now, input);
            }
            NodeMessage::Log(message) => {
                let seen = Elected::term_seen(message.term(), from.clone());
                node.consensus.step_leadership(node.voter_now, seen);
                self.settle(node, effects);
                let input = replication::Input::Received { from, message };
                node.consensus.step_log(node.log_now, input);
            }
        }
    }

    fn synced(&mut self, node: &mut ReplicationNode, records: u8, effects: &mut Vec<Effect>) {
        let mut last = Token(0);
        for (token, record) in node.writing.drain(..usize::from(records)) {
            write_record(&mut node.disk, &record);
            last = token;
        }
        let mut released = Vec::new();
        node.consensus.persisted(node.voter_now, last, |effect| released.push(effect));
        for effect in released {
            self.perform(node, effect, effects);
        }
    }

    /// Takes all effects.
    fn settle(&mut self, node: &mut ReplicationNode, effects: &mut Vec<Effect>) {
        while !node.consensus.is_quiet() {
            let mut turn = node.consensus.begin_turn();
            while let Some(effect) = node.consensus.next(node.voter_now, &mut turn, &Unrestricted) {
                self.perform(node, effect, effects);
            }
        }
    }

    fn perform(
        &mut self,
        node: &ReplicationNode,
        effect: ConsensusEffect<Elected>,
        effects: &mut Vec<Effect>,
    ) {
        let fact = match effect {
            ConsensusEffect::Persist { token, record, on_disk: _ } => {
                return effects.push(Effect::Write(token, record));
            }
            ConsensusEffect::SendLeadership { to, message } => {
                self.sent(node.seat, &to, NodeMessage::Vote(message))
            }
            ConsensusEffect::SendLog { to, lane: _, message } => {
                self.sent(node.seat, &to, NodeMessage::Log(message))
            }
            ConsensusEffect::Led => Fact::Elected(node.term()),
            ConsensusEffect::Log(replication::Output::Committed(index)) => {
                let entries = node.consensus.replicator().log().entries(LogIndex(1)..=index);
                Fact::Committed(node.term(), entries.map(|entry| entry.id).collect())
            }
            // Rolled-back writes are stored beside the log and do not matter here.
            ConsensusEffect::RolledBack(_) | ConsensusEffect::News(_) | ConsensusEffect::Log(_) => {
                return;
            }
        };
        // Equal messages in flight count as one.
        if !effects.iter().any(|effect| matches!(effect, Effect::Tell(told) if *told == fact)) {
            effects.push(Effect::Tell(fact));
        }
    }

    fn sent(&mut self, from: u8, to: &NodeId, message: NodeMessage) -> Fact {
        Fact::Sent(self.packets.number(from, names::seat(to), message))
    }

    /// Tries every term and every sender, even the leader itself, which completes no quorum.
    fn unprobed_reads(&self, replicator: &Replicator) -> Vec<UnprobedRead> {
        let mut reads = Vec::new();
        for (sender, id) in (0..).zip(&self.ids) {
            for term in (0..TERMS_MAX as u64).map(Term) {
                if let Some(index) = confirmed_read_index(replicator, id, term) {
                    reads.push(UnprobedRead { sender, term, index });
                }
            }
        }
        reads
    }

    /// Stops the process and restarts it from the disk. Of the unsynced records, the first `kept`
    /// are on the disk.
    fn crash(&self, node: &mut ReplicationNode, kept: u8, facts: &mut Vec<Fact>) {
        for (_, record) in node.writing.drain(..).take(usize::from(kept)) {
            write_record(&mut node.disk, &record);
        }
        *node = self.boot(node.seat, node.disk.clone(), node.voter_now, node.log_now);
        facts.push(Fact::Booted(node.term(), node.consensus.replicator().log().commit()));
    }
}

impl ReplicationNode {
    const fn term(&self) -> Term {
        self.consensus.leadership().0.term()
    }

    /// A time that is longer than every timeout, also after earlier leaps.
    const fn leap(&self) -> Duration {
        Duration::from_nanos(17 << (2 * self.leaps))
    }

    fn carry_out(&mut self, effect: Effect, facts: &mut Vec<Fact>) {
        match effect {
            Effect::Write(token, record) => self.writing.push_back((token, record)),
            Effect::Tell(fact) => facts.push(fact),
        }
    }
}

/// Applies `record` to the disk, as [`Record`] documents.
fn write_record(disk: &mut Recovered, record: &Record) {
    match record {
        Record::Ballot(ballot) => disk.ballot = ballot.clone(),
        Record::Entries(entries) => {
            let first = entries.first().map_or(LogIndex(u64::MAX), |entry| entry.id.index);
            disk.entries.retain(|entry| entry.id.index < first);
            disk.entries.extend(entries.iter().cloned());
        }
        Record::Commit(index) => disk.commit = disk.commit.max(*index),
        Record::Identity(_)
        | Record::BootstrapPromise(_)
        | Record::Snapshot(_)
        | Record::Rejected(_)
        | Record::Settled(_)
        | Record::Reset(_) => {}
    }
}

impl Actor for ReplicationNodes {
    type Machine = ReplicationNode;
    type Start = u8;
    type Input = NodeStep;
    type Output = StepResult;
    type View = NodeView;

    /// All nodes begin right after the bootstrap, with the configuration as first entry.
    fn start(&mut self, seat: &u8) -> ReplicationNode {
        let payload = Payload::Configuration(self.configuration.clone());
        let first = Entry { id: LogId::new(0, 1), time: quorate_core::ClusterTime::ZERO, payload };
        let ballot = Ballot::default();
        let commit = first.id.index;
        let disk = Recovered { ballot, entries: vec![first], commit, ..Recovered::default() };
        self.boot(*seat, disk, Instant::ZERO, Instant::ZERO + LOG_AHEAD)
    }

    fn step(&mut self, node: &mut ReplicationNode, node_step: NodeStep) -> StepResult {
        let mut facts = Vec::new();
        let effects = node_step.event().map_or_else(Vec::new, |event| self.act(node, event));
        let writes = effects.iter().map(|effect| matches!(effect, Effect::Write(..))).collect();
        let done = match node_step {
            NodeStep::Complete(_) => effects.len(),
            NodeStep::Interrupted { after, .. } => usize::from(after),
            NodeStep::Crash { .. } => 0,
        };
        for effect in effects.into_iter().take(done) {
            node.carry_out(effect, &mut facts);
        }
        if let NodeStep::Interrupted { kept, .. } | NodeStep::Crash { kept } = node_step {
            self.crash(node, kept, &mut facts);
        }
        StepResult { facts, writes }
    }

    fn fingerprint(&self, node: &ReplicationNode) -> u128 {
        let mut hasher = Fingerprint::new();
        let ReplicationNode { seat, consensus, voter_now, log_now, leaps: _, disk, writing } = node;
        let Recovered { ballot, entries, commit, .. } = disk;
        (seat, ballot, entries, commit, writing.len()).hash(&mut hasher);
        // `consensus` has the tokens of these records.
        for (_, record) in writing {
            format!("{record:?}").hash(&mut hasher);
        }
        // The fingerprint is taken from after the next leap, which passes all stored times.
        let after_leap = *voter_now + self.election.election_max * 5;
        consensus.leadership().0.fingerprint(after_leap, &mut hasher);
        consensus.replicator().fingerprint(*log_now + node.leap(), &mut hasher);
        consensus.fingerprint(&mut hasher);
        hasher.value()
    }

    fn view(&self, node: &ReplicationNode) -> NodeView {
        let replicator = node.consensus.replicator();
        let log = replicator.log();
        let says = |entry: &Entry| (entry.id, fingerprint(&entry.payload));
        NodeView {
            term: node.term(),
            is_leading: replicator.is_leading(),
            is_elected: node.consensus.leadership().0.role() == Role::Leader,
            writing: node.writing.len() as u8,
            commit: log.commit(),
            log: log.entries(LogIndex(1)..=log.tip().index).map(says).collect(),
            disk: node.disk.entries.iter().map(|entry| entry.id).collect(),
            disk_commit: node.disk.commit,
            unprobed_reads: self.unprobed_reads(replicator),
        }
    }
}

/// How far the log's clock is ahead of the voter's at the start. The voter's never catches up.
const LOG_AHEAD: Duration = Duration::from_secs(1);

impl Relabel for ReplicationNodes {
    fn relabel(&mut self, packet: u32, order: &[u8]) -> u32 {
        self.packets.relabel(packet, order)
    }
}
