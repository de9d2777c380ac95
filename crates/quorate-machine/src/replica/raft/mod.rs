//! [`RaftReplica`]: the election, the log and the shared state of a node, and the disk that backs them.

mod diverged_state;
mod snapshots;

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::internal::{NEWEST_FORMAT, state_bytes_of};
use quorate_core::{
    Change, ClusterId, Configuration, DiskId, DiskLossRisk, Entry, Identity, Instant, Lane, LogId,
    LogIndex, LogView as _, MemberKind, NodeId, Outbox, Payload, Record, Recovered, Rng,
    StateDigest, Token, mutant,
};
use quorate_election::{
    self as election, PeerMemory, RollbackCheck, RollbackCheckInput, RollbackCheckOutput, Voter,
};
use quorate_kv::{Command, KeyChange, Query, Reply};
use quorate_raft::Elected;
use quorate_replication::internal::{replace_silent_leader, replicator_mut};
use quorate_replication::{
    self as replication, Consensus, ConsensusEffect, ConsensusTurn, ProposalId, Replicator,
};

use crate::applier::Applier;
use crate::applier::loaded_state::LoadedState;
use crate::effect::Effect;
use crate::event::NodeEvent;
use crate::message::PeerMessage;
use crate::replica::applied_state::State;
use crate::replica::disk_trust::DiskTrust;
use crate::replica::finding::Finding;
use crate::replica::witness::check_kind;
use crate::setup::{NodeError, NodeSetup};

/// The election, the log and the shared state, on one disk.
#[derive(Debug)]
pub(crate) struct RaftReplica {
    consensus: Consensus<Elected>,
    state: State,
    /// The election's settings.
    config: election::Config,
    /// The identity record of the disk.
    identity: Identity,
    disk_trust: DiskTrust,
    /// Peers with a stream from this node, and the disk that each runs on.
    connected: BTreeMap<NodeId, DiskId>,
    /// How often the state was found to differ from a peer's.
    states_differ: u64,
    /// The index at which the state was found to differ from that of a quorum.
    diverged_at: Option<LogIndex>,
    /// Whether the state had diverged already when this node was elected: no other voter had the whole
    /// log.
    leads_diverged: bool,
    followed: Followed,
}

/// The leader that a node follows, or has followed last.
#[derive(Debug, Default)]
enum Followed {
    #[default]
    Nobody,
    Heard(NodeId),
    Silent(NodeId),
}

impl RaftReplica {
    /// Resumes from the state on the disk. Fails if the data directory belongs to another node, or its snapshot is
    /// unreadable.
    pub(crate) fn recover(
        setup: &NodeSetup,
        mut state: LoadedState,
        recovered: &Recovered,
        seed: u64,
        now: Instant,
    ) -> Result<Self, NodeError> {
        let me = setup.me.clone();
        if let Some(identity) = &recovered.identity
            && identity.node != me
        {
            return Err(NodeError::OtherNode { ours: me, theirs: identity.node.clone() });
        }
        let is_witness = setup.tags.kind == MemberKind::Witness;
        check_kind(is_witness, recovered)?;
        if !is_witness
            && let Some(snapshot) = &recovered.snapshot
            && snapshot.last != state.applier.applied()
        {
            state.install(snapshot.clone().into(), state_bytes_of(snapshot))?;
        }
        let config = setup.election.clone();
        let ballot = recovered.ballot.clone();
        let rng = Rng::stream(seed, "election");
        let mut voter =
            Voter::new(me.clone(), config.clone(), ballot, rng, now).skipping_stalls(now);
        let replicator = Replicator::new(me.clone(), setup.replication.clone(), recovered, now)
            .on_disk(setup.disk);
        let replicator = if is_witness { replicator.as_witness() } else { replicator };
        let found =
            setup.was_used.then(|| PeerMemory::of_disk(&recovered.ballot, replicator.log()));
        let rollback_check = RollbackCheck::new(me.clone(), setup.boot, found, &config, now);
        let disk_trust = DiskTrust::new(rollback_check, seed);
        voter.doubt_disk(!disk_trust.is_trusted());
        let identity = Identity {
            node: me,
            cluster: recovered
                .identity
                .as_ref()
                .map_or(ClusterId::NONE, |identity| identity.cluster),
            boot: setup.boot,
            disk: setup.disk,
            lease: setup.replication.lease_terms(),
        };
        Ok(Self {
            consensus: Consensus::new(Elected(voter), replicator),
            state: State::new(state),
            config,
            identity,
            disk_trust,
            connected: BTreeMap::new(),
            states_differ: 0,
            diverged_at: None,
            followed: Followed::Nobody,
            leads_diverged: false,
        })
    }

    pub(crate) const fn me(&self) -> &NodeId {
        &self.identity.node
    }

    /// The cluster of this node; `None` until it has one.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        let cluster = self.identity.cluster;
        (cluster != ClusterId::NONE).then_some(cluster)
    }

    pub(crate) const fn disk(&self) -> DiskId {
        self.identity.disk
    }

    pub(crate) const fn disk_trust(&self) -> &DiskTrust {
        &self.disk_trust
    }

    pub(crate) const fn config(&self) -> &election::Config {
        &self.config
    }

    pub(crate) const fn voter(&self) -> &Voter {
        &self.consensus.leadership().0
    }

    pub(crate) const fn replicator(&self) -> &Replicator {
        self.consensus.replicator()
    }

    pub(crate) const fn log(&self) -> &replication::Log {
        self.replicator().log()
    }

    /// The configuration in force.
    pub(crate) fn configuration(&self) -> &Configuration {
        self.log().configuration()
    }

    pub(crate) const fn state(&self) -> &State {
        &self.state
    }

    /// The answer to `query` from the applied state.
    pub(crate) fn find(&self, now: Instant, query: &Query) -> Finding {
        self.state.find(query, self.replicator().cluster_time(now))
    }

    pub(crate) const fn applier(&self) -> &Applier {
        self.state.applier()
    }

    /// Takes the key changes that the last applied entry made.
    pub(crate) const fn take_changes(&mut self) -> Option<Vec<KeyChange>> {
        self.state.take_changes()
    }

    pub(crate) const fn is_leading(&self) -> bool {
        self.replicator().is_leading()
    }

    /// Whether this leader has begun to transfer its leadership. It then proposes no more writes.
    pub(crate) fn is_transferring(&self) -> bool {
        self.replicator().is_transferring_leadership() || self.voter().transfer_target().is_some()
    }

    /// Whether this node is a witness, which has no state.
    pub(crate) const fn is_witness(&self) -> bool {
        self.log().is_witness()
    }

    pub(crate) const fn connected(&self) -> &BTreeMap<NodeId, DiskId> {
        &self.connected
    }

    pub(crate) const fn states_differ(&self) -> u64 {
        self.states_differ
    }

    /// Whether the state of this node differs from that of a quorum.
    pub(crate) const fn is_diverged(&self) -> bool {
        self.diverged_at.is_some()
    }

    pub(crate) fn records_in_flight(&self) -> usize {
        self.consensus.records_in_flight()
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        [self.consensus.deadline(), self.state.deadline()].into_iter().flatten().min()
    }

    /// Whether `id` is this node, or is connected from the disk that the configuration names.
    pub(crate) fn reaches(&self, id: &NodeId) -> bool {
        let disk = self.connected.get(id);
        id == self.me() || disk.is_some_and(|disk| self.configuration().accepts_disk(id, *disk))
    }

    /// The leader, if this node knows one and can send to it.
    pub(crate) fn leader(&self) -> Option<&NodeId> {
        let leader = self.voter().leader()?;
        let leads_here = leader == self.me() && self.is_leading();
        (leads_here || self.connected.contains_key(leader)).then_some(leader)
    }

    /// Connected members, and this node, if they run on another disk than the configuration names.
    pub(crate) fn on_another_disk(&self) -> BTreeMap<NodeId, DiskId> {
        let configuration = self.configuration();
        let own = std::iter::once((&self.identity.node, &self.identity.disk));
        let disks = own.chain(&self.connected);
        let others = disks.filter(|(id, disk)| !configuration.accepts_disk(id, **disk));
        others.map(|(id, disk)| (id.clone(), *disk)).collect()
    }

    /// The last applied entry; on a witness, which applies none, the last committed one.
    pub(crate) fn applied_or_committed(&self) -> LogId {
        let index = self.log().commit();
        if self.is_witness()
            && let Some(term) = self.log().term_at(index)
        {
            return LogId { term, index };
        }
        self.applier().applied()
    }
}

/// Election and replication.
impl RaftReplica {
    pub(crate) fn vote(&mut self, now: Instant, input: election::Input) {
        self.consensus.step_leadership(now, input);
    }

    pub(crate) fn replicate(&mut self, now: Instant, input: replication::Input) {
        self.consensus.step_log(now, input);
    }

    /// Proposes a client's write. `is_command` tells whether it runs the program's state machine.
    pub(crate) fn propose(
        &mut self,
        now: Instant,
        id: ProposalId,
        command: Bytes,
        is_command: bool,
    ) {
        let before = self.log().tip();
        self.replicate(now, replication::Input::Propose { id, command });
        if is_command && self.log().tip() != before {
            self.state.command_proposed(now, self.log().tip().index);
        }
    }

    /// Proposes a command for which no client waits. Returns whether it could be encoded.
    pub(crate) fn propose_unasked(&mut self, now: Instant, command: &Command) -> bool {
        let Ok(bytes) = quorate_wire::encode(command) else { return false };
        let id = UNASKED;
        let command = bytes.into();
        self.replicate(now, replication::Input::Propose { id, command });
        true
    }

    /// Proposes a membership change for which no client waits.
    pub(crate) fn change_unasked(&mut self, now: Instant, change: Change) {
        self.replicate(now, replication::Input::Change { id: UNASKED, change });
    }

    pub(crate) fn wake_election(&mut self, now: Instant) {
        self.consensus.wake_leadership(now);
    }

    pub(crate) fn wake_log(&mut self, now: Instant) {
        self.consensus.wake_log(now);
    }

    pub(crate) fn bootstrap(&mut self, now: Instant, configuration: Configuration) {
        self.consensus.bootstrap_in_format(now, configuration, NEWEST_FORMAT);
    }

    pub(crate) const fn is_quiet(&self) -> bool {
        self.consensus.is_quiet()
    }

    pub(crate) fn begin_turn(&mut self) -> ConsensusTurn<Elected> {
        self.consensus.begin_turn()
    }

    /// The next effect of this turn.
    pub(crate) fn next(
        &mut self,
        now: Instant,
        turn: &mut ConsensusTurn<Elected>,
    ) -> Option<ConsensusEffect<Elected>> {
        self.consensus.next(now, turn, &self.disk_trust)
    }

    /// Passes a record or a message on to the driver.
    pub(crate) fn carry_out(&self, effect: ConsensusEffect<Elected>, out: &mut Outbox<Effect>) {
        out.extend(to_effect(effect, self.applied_or_committed().index));
    }

    /// Writes a record. Returns its token, or `None` if this disk is abandoned.
    pub(crate) fn persist(&mut self, record: Record, out: &mut Outbox<Effect>) -> Option<Token> {
        let effect = self.consensus.persist(record, &self.disk_trust)?;
        self.carry_out(effect, out);
        Some(self.consensus.last_token())
    }

    /// Writes a record that later replication messages depend on.
    pub(crate) fn persist_before_log(&mut self, record: Record, out: &mut Outbox<Effect>) {
        if let Some(effect) = self.consensus.persist_before_log(record, &self.disk_trust) {
            self.carry_out(effect, out);
        }
    }

    /// Writes the identity of this disk with `change`.
    pub(crate) fn persist_identity(
        &mut self,
        change: impl FnOnce(&mut Identity),
        out: &mut Outbox<Effect>,
    ) -> Option<Token> {
        change(&mut self.identity);
        self.persist(Record::Identity(self.identity.clone()), out)
    }

    /// All records up to `token` are durable.
    pub(crate) fn persisted(&mut self, now: Instant, token: Token, out: &mut Outbox<Effect>) {
        let applied = self.applied_or_committed().index;
        self.consensus.persisted(now, token, |effect| out.extend(to_effect(effect, applied)));
        self.disk_trust.persisted(token);
    }

    /// The progress of each replica.
    pub(crate) fn replicas(&self, now: Instant) -> Vec<replication::Replica> {
        let mut replicas = self.replicator().replicas_at(now, self.applied_or_committed().index);
        for replica in &mut replicas {
            // Without writes the log is silent, but heartbeats continue.
            if let Some(silent_for) = &mut replica.silent_for
                && let Some(heard_at) = self.voter().heard_at(&replica.id)
            {
                *silent_for = now.since(heard_at).min(*silent_for);
            }
        }
        replicas
    }

    /// This node was elected.
    pub(crate) fn elected(&mut self) {
        self.state.elected();
        self.leads_diverged = self.is_diverged();
        if let Followed::Silent(former) = std::mem::take(&mut self.followed)
            && self.log().configuration().has_witness()
        {
            replace_silent_leader(replicator_mut(&mut self.consensus), former);
        }
    }

    /// This node follows `leader`, or has lost contact with its leader.
    pub(crate) fn follows(&mut self, leader: Option<&NodeId>) {
        self.followed = match (leader, std::mem::take(&mut self.followed)) {
            (Some(leader), _) => Followed::Heard(leader.clone()),
            (None, Followed::Heard(former) | Followed::Silent(former)) => Followed::Silent(former),
            (None, Followed::Nobody) => Followed::Nobody,
        };
    }

    /// The stream to `peer`, which runs on `disk`, is open.
    pub(crate) fn peer_connected(
        &mut self,
        now: Instant,
        peer: NodeId,
        disk: DiskId,
        out: &mut Outbox<Effect>,
    ) {
        self.connected.insert(peer.clone(), disk);
        let configuration = self.configuration();
        if let Some(named) = configuration.disk(&peer)
            && !configuration.accepts_disk(&peer, disk)
        {
            let peer = peer.clone();
            out.push(Effect::Event(NodeEvent::AnotherDisk { peer, named, disk }));
        }
        self.replicate(now, replication::Input::PeerConnected(peer.clone()));
        self.check_rollback(now, RollbackCheckInput::Connected(peer), out);
    }

    /// The stream to `peer` broke, or `peer` refused it.
    pub(crate) fn peer_lost(
        &mut self,
        now: Instant,
        peer: &NodeId,
        refused: bool,
        out: &mut Outbox<Effect>,
    ) {
        self.connected.remove(peer);
        self.check_rollback(now, RollbackCheckInput::Lost { peer: peer.clone(), refused }, out);
        if refused {
            self.vote(now, election::Input::LeaderLost { leader: peer.clone() });
            self.replicate(now, replication::Input::PeerGone(peer.clone()));
        } else {
            self.replicate(now, replication::Input::PeerLost(peer.clone()));
        }
    }
}

/// The shared state.
impl RaftReplica {
    pub(crate) const fn use_batches(&mut self) {
        self.state.use_batches();
    }

    /// The node stops. Its state machine still runs the commands that are in the log by now.
    pub(crate) fn stop_applying(&mut self) {
        self.state.stop_after(self.log().tip().index);
    }

    /// Reports that commands wait long for their place in the log.
    pub(crate) fn report_overload(&mut self, now: Instant) {
        self.state.report_overload(now);
    }

    pub(crate) fn measure_apply_lag(&mut self, now: Instant) {
        if self.replicator().has_diverged() {
            self.state.forget_lag();
        } else {
            let clock = self.consensus.leadership().0.clock();
            self.state.measure_lag(now, clock, self.consensus.replicator().log());
        }
    }

    pub(crate) fn send_batch(&mut self, out: &mut Outbox<Effect>) {
        self.state.send_batch(out);
    }

    /// Checks that this program could apply the uncommitted entries too. Otherwise the node would start and then stop, while a
    /// rollback moves on to the next node.
    pub(crate) fn check_tail(&self) -> Result<(), NodeError> {
        let applied = self.applier().applied().index;
        let tip = self.log().tip().index;
        if self.is_witness() || applied >= tip || mutant!("starts-on-unreadable-tail") {
            return Ok(());
        }
        Ok(self.applier().check_ahead(self.log().entries(applied.next()..=tip))?)
    }

    /// Whether more entries can be applied now.
    pub(crate) fn resume_applying(&mut self, now: Instant) -> bool {
        self.state.resume_applying(now)
    }

    /// Applies the next committed entry. Returns it with the answer of the state.
    pub(crate) fn apply_next(&mut self, now: Instant) -> Option<(Entry, Option<Reply>)> {
        if self.replicator().has_diverged() {
            return None;
        }
        let (entry, reply) = self.state.apply_next(now, self.consensus.replicator().log())?;
        if let Payload::Compare(_) = &entry.payload {
            let taken = StateDigest { index: entry.id.index, digest: self.applier().digest() };
            self.replicate(now, replication::Input::Digested(taken));
        }
        Some((entry, reply))
    }

    /// Whether this node has a state that a reader may see.
    pub(crate) const fn has_state(&self) -> bool {
        !self.is_witness() && !self.is_diverged() && !self.applier().is_unloaded()
    }
}

/// Disk trust: the rollback check, and recovery from a diverged state.
impl RaftReplica {
    /// Remembers the promises that a peer made from its disk.
    pub(crate) fn remember(&mut self, from: &NodeId, disk: DiskId, message: &PeerMessage) {
        self.disk_trust.remember(from, disk, message);
    }

    /// Passes an input about a peer to the rollback check.
    pub(crate) fn check_rollback(
        &mut self,
        now: Instant,
        input: RollbackCheckInput,
        out: &mut Outbox<Effect>,
    ) {
        let outputs = self.disk_trust.step(now, input, self.consensus.replicator().log());
        self.rollback_outputs(now, outputs, out);
    }

    /// Runs the timers of the rollback check, and asks members that became known since.
    pub(crate) fn wake_rollback_check(&mut self, now: Instant, out: &mut Outbox<Effect>) {
        let outputs = self.disk_trust.wake(now, self.consensus.replicator().log());
        self.rollback_outputs(now, outputs, out);
    }

    fn rollback_outputs(
        &mut self,
        now: Instant,
        mut outputs: Outbox<RollbackCheckOutput>,
        out: &mut Outbox<Effect>,
    ) {
        for output in outputs.drain() {
            match output {
                RollbackCheckOutput::Send { to, message } => {
                    let message = PeerMessage::RollbackCheck(message);
                    out.push(Effect::Send { to, lane: Lane::Urgent, message });
                }
                RollbackCheckOutput::Over => self.doubt_disk(self.disk_trust.is_abandoned()),
                // Messages to and from this peer before the check were not answered, so restart its
                // replication.
                RollbackCheckOutput::Ready(peer) => {
                    self.replicate(now, replication::Input::PeerConnected(peer));
                }
                RollbackCheckOutput::RestoredFromOldCopy { leaves: true, .. }
                    if self.is_unnamed() =>
                {
                    self.strand();
                }
                RollbackCheckOutput::RestoredFromOldCopy { witness, leaves } => {
                    if leaves {
                        self.replace_disk(Record::Identity, out);
                    }
                    out.push(Effect::Event(NodeEvent::RestoredFromOldCopy { witness, leaves }));
                }
            }
        }
    }

    /// Whether this node is a voter and the configuration names no disk for it.
    fn is_unnamed(&self) -> bool {
        let members = self.configuration();
        members.votes(self.me()) && members.disk(self.me()) == Some(DiskId::NONE)
    }

    /// The disk can neither be trusted nor replaced by itself: the node falls silent.
    const fn strand(&mut self) {
        self.doubt_disk(true);
        self.disk_trust.strand();
    }

    const fn doubt_disk(&mut self, doubts: bool) {
        self.consensus.leadership_mut().0.doubt_disk(doubts);
    }

    /// Why the reachable members cannot do without this node or its disk; `None` if they can.
    fn disk_loss_risk(&self) -> Option<DiskLossRisk> {
        self.log().disk_loss_risk(self.me(), |id| self.reaches(id))
    }

    /// Gives this disk a new id. The node sends nothing more, and restarts with that id.
    fn replace_disk(&mut self, record: fn(Identity) -> Record, out: &mut Outbox<Effect>) {
        self.doubt_disk(true);
        self.consensus.drop_held_messages();
        self.identity.disk = self.disk_trust.next_disk();
        let written = self.persist(record(self.identity.clone()), out);
        self.disk_trust.renamed_with(written);
    }
}

/// The effect for a record or a message of a node that has applied the entries up to `applied`.
fn to_effect(effect: ConsensusEffect<Elected>, applied: LogIndex) -> Option<Effect> {
    Some(match effect {
        ConsensusEffect::Persist { token, record, on_disk } => {
            Effect::Persist { token, record, on_disk }
        }
        ConsensusEffect::SendLeadership { to, message } => {
            let message = PeerMessage::Election(message);
            Effect::Send { to, lane: Lane::Urgent, message }
        }
        ConsensusEffect::SendLog { to, lane, mut message } => {
            // The leader reports this index as applied. A state that is being decoded is behind the log.
            if let replication::Message::Appended { commit, .. } = &mut message {
                *commit = applied.min(*commit);
            }
            Effect::Send { to, lane, message: PeerMessage::Replication(message) }
        }
        ConsensusEffect::Led
        | ConsensusEffect::News(_)
        | ConsensusEffect::RolledBack(_)
        | ConsensusEffect::Log(_) => return None,
    })
}

/// The ID of every proposal for which no client waits. The IDs of requests start at 1.
const UNASKED: ProposalId = ProposalId(0);
