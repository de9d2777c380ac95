//! [`Replicated`]: a replicated state machine that applies what [`Consensus`] commits.
//!
//! It works with any [`Leadership`]: the named master of this crate, or the election that
//! `quorate-raft` plugs in.

pub(crate) mod io;

use std::collections::BTreeMap;
use std::mem::take;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{
    Applied, Configuration, DiskId, Entry, Instant, Lane, LogId, LogIndex, LogView as _, Machine,
    NodeId, Outbox, Payload, RawStateMachine, Record, Recovered, RestoreError, Rng, Snapshot,
    StateDigest,
};

use crate::config::Config;
use crate::consensus::leadership::Leadership;
use crate::consensus::{Consensus, ConsensusEffect, Unrestricted, replicator_mut};
use crate::io::{Input, Output, ProposalId, ReadId};
use crate::log::Log;
use crate::named_master::Mastership;
use crate::replicated::io::{ReplicatedInput, ReplicatedMessage, ReplicatedOutput};
use crate::replicator::Replicator;

/// The settings of a [`Replicated`] state.
#[derive(Debug, Clone)]
pub struct ReplicatedSetup {
    /// The name of this node.
    pub me: NodeId,
    /// The disk with its data directory; [`DiskId::NONE`] if members are not identified by their
    /// disks. In that case a node that lost its disk must be removed before it returns under its
    /// name.
    pub disk: DiskId,
    /// The limits of the log. Its [`lease`](Config::lease) is ignored.
    pub config: Config,
    /// The time that an answer about the master may take: see [`Mastership::new`]. Default 100 ms.
    pub pace: Duration,
    /// The seed of the timers' jitter. Use a different seed for each node and each start.
    pub seed: u64,
}

impl ReplicatedSetup {
    /// The node `me` with the defaults, no disk and seed zero.
    #[must_use]
    pub fn new(me: NodeId) -> Self {
        Self {
            me,
            disk: DiskId::NONE,
            config: Config::default(),
            pace: Duration::from_millis(100),
            seed: 0,
        }
    }
}

/// The state `S`, equal on all nodes and written through the leader that `L` decides on: by default the
/// named master.
///
/// It applies the entries that [`Consensus`] commits. It works with any transport and disk: a driver
/// carries out the outputs in order and reports the results.
#[derive(Debug)]
pub struct Replicated<S, L: Leadership = Mastership> {
    me: NodeId,
    consensus: Consensus<L>,
    state: S,
    applied: LogId,
    /// The open proposal for each index, and its entry.
    open_proposals: BTreeMap<LogIndex, (LogId, ProposalId)>,
    /// The membership change that is not completely appended yet.
    pending_change: Option<ProposalId>,
    /// Reads that wait until an index is applied.
    reads: Vec<(LogIndex, ReadId)>,
    /// The index at which a snapshot is due.
    snapshot_at: Option<LogIndex>,
}

impl<S: RawStateMachine> Replicated<S> {
    /// A node with the contents of its disk. `state` is the state before the first command.
    ///
    /// # Errors
    ///
    /// [`RestoreError`] if the state cannot be restored from the disk's snapshot.
    pub fn new(
        setup: ReplicatedSetup,
        recovered: &Recovered,
        state: S,
        now: Instant,
    ) -> Result<Self, RestoreError> {
        let ReplicatedSetup { me, disk, config, pace, seed } = setup;
        let rng = Rng::stream(seed, me.as_str());
        let mastership = Mastership::new(me.clone(), pace, recovered.ballot.clone(), rng, now);
        Self::led_by(mastership, (me, disk), config, recovered, state, now)
    }

    /// The nominations and promises.
    pub const fn mastership(&self) -> &Mastership {
        self.consensus.leadership()
    }
}

impl<S: RawStateMachine, L: Leadership> Replicated<S, L> {
    /// Works and fails like [`new`](Replicated::new), but takes any `leadership` that has recovered
    /// from the same disk. `node` is this node and its disk.
    pub fn led_by(
        leadership: L,
        node: (NodeId, DiskId),
        config: Config,
        recovered: &Recovered,
        mut state: S,
        now: Instant,
    ) -> Result<Self, RestoreError> {
        let (me, disk) = node;
        // Reads ask a quorum, so no new leader needs to wait for the end of a lease.
        let config = Config { lease: Duration::ZERO, ..config };
        let mut applied = LogId::ZERO;
        if let Some(snapshot) = &recovered.snapshot {
            state.restore(&snapshot.state)?;
            applied = snapshot.last;
        }
        let replicator = Replicator::new(me.clone(), config, recovered, now).on_disk(disk);
        let mut node = Self {
            me,
            consensus: Consensus::new(leadership, replicator),
            state,
            applied,
            open_proposals: BTreeMap::new(),
            pending_change: None,
            reads: Vec::new(),
            snapshot_at: None,
        };
        // No client waits for entries from before the restart.
        node.apply(now, &mut Outbox::new());
        Ok(node)
    }

    /// Creates a cluster of `members`. Call this on each of them, with the same members, at the
    /// very first start. Returns `false` and does nothing if there is a log already.
    ///
    /// Never call it on a disk that replaces a lost one: the node would promise and confirm the
    /// same terms and indexes twice. Other nodes get the log from the leader after they were added.
    pub fn bootstrap(
        &mut self,
        now: Instant,
        members: Configuration,
        out: &mut Outbox<ReplicatedOutput<L::Message>>,
    ) -> bool {
        let bootstrapped = self.consensus.bootstrap(now, members);
        self.settle(now, out);
        bootstrapped
    }

    /// Keeps this node from leading in the place of an earlier member with its name.
    #[cfg(feature = "tokio")]
    pub(crate) const fn set_joining(&mut self) {
        replicator_mut(&mut self.consensus).set_joining();
    }

    /// The state after the last entry that was applied here.
    pub const fn state(&self) -> &S {
        &self.state
    }

    /// The last applied entry.
    pub const fn applied(&self) -> LogId {
        self.applied
    }

    /// Whether this node considers itself the leader.
    pub fn is_leading(&self) -> bool {
        self.leadership().is_leading(self.replicator())
    }

    /// The leader that this node knows, which takes proposals and reads.
    pub fn leader(&self) -> Option<&NodeId> {
        if self.is_leading() { Some(&self.me) } else { self.leadership().leader() }
    }

    /// The log.
    pub const fn log(&self) -> &Log {
        self.replicator().log()
    }

    /// The log's machine, with the progress of each replica.
    pub const fn replicator(&self) -> &Replicator {
        self.consensus.replicator()
    }

    /// The election or the named master, which decides who leads.
    pub const fn leadership(&self) -> &L {
        self.consensus.leadership()
    }

    fn receive(
        &mut self,
        now: Instant,
        from: NodeId,
        disk: DiskId,
        message: ReplicatedMessage<L::Message>,
        out: &mut Outbox<ReplicatedOutput<L::Message>>,
    ) {
        // A message from a disk other than the member's does not count towards a quorum. Its term
        // counts in any case.
        let counts = self.log().configuration().accepts_disk(&from, disk);
        match message {
            ReplicatedMessage::Mastership(message) => {
                if let Some(input) = L::received(from, message, counts) {
                    self.consensus.step_leadership(now, input);
                }
            }
            ReplicatedMessage::Log(message) => {
                // Both machines use the same current term: a promise is on its way to the disk
                // before the log acts.
                let seen = L::term_seen(message.term(), from.clone());
                self.consensus.step_leadership(now, seen);
                self.settle(now, out);
                if counts || !message.is_answer() {
                    self.consensus.step_log(now, Input::Received { from, message });
                }
            }
        }
    }

    /// Takes the effects until none is left.
    fn settle(&mut self, now: Instant, out: &mut Outbox<ReplicatedOutput<L::Message>>) {
        loop {
            if self.replicator().is_leading() && !self.is_leading() {
                self.consensus.step_log(now, Input::StepDown);
            }
            if self.consensus.is_quiet() {
                replicator_mut(&mut self.consensus).end_join();
                return;
            }
            let mut turn = self.consensus.begin_turn();
            while let Some(effect) = self.consensus.next(now, &mut turn, &Unrestricted) {
                self.handle_effect(now, effect, out);
            }
        }
    }

    fn handle_effect(
        &mut self,
        now: Instant,
        effect: ConsensusEffect<L>,
        out: &mut Outbox<ReplicatedOutput<L::Message>>,
    ) {
        match effect {
            ConsensusEffect::RolledBack(entries) => {
                let record = Record::Rejected(entries);
                let effect = self.consensus.persist_before_log(record, &Unrestricted);
                out.extend(effect.and_then(to_output));
            }
            ConsensusEffect::Log(output) => self.handle_log_output(now, output, out),
            effect => out.extend(to_output(effect)),
        }
    }

    fn handle_log_output(
        &mut self,
        now: Instant,
        output: Output,
        out: &mut Outbox<ReplicatedOutput<L::Message>>,
    ) {
        match output {
            Output::Proposed { id, at } => {
                self.pending_change.take_if(|pending_change| *pending_change == id);
                self.open_proposals.insert(at.index, (at, id));
                out.push(ReplicatedOutput::Proposed { id, at });
            }
            Output::Refused { id, why } => out.push(ReplicatedOutput::Refused { id, why }),
            Output::ChangeRefused { id, why } => {
                self.pending_change.take_if(|pending_change| *pending_change == id);
                out.push(ReplicatedOutput::ChangeRefused { id, why });
            }
            Output::ReadAt { id, index } => {
                self.reads.push((index, id));
                self.serve_reads(out);
            }
            Output::ReadRefused { id } => out.push(ReplicatedOutput::ReadRefused { id }),
            Output::Committed(_) => self.apply(now, out),
            Output::Install(snapshot) => self.install(&snapshot, out),
            Output::Deposed => self.report_unknown(out),
            Output::SnapshotWanted { at } => {
                self.snapshot_at = Some(at);
                self.take_snapshot(now);
            }
            Output::Diverged { at } => out.push(ReplicatedOutput::Diverged { at }),
            Output::Distrusted { peer, why } => {
                out.push(ReplicatedOutput::Distrusted { peer, why });
            }
            #[cfg(feature = "tokio")]
            Output::StatesDiffer { peer, at } => tracing::error!(
                %peer,
                index = at.0,
                "the state of a peer differs from this node's: make sure that `apply` is deterministic"
            ),
            // If a quorum agrees on one state, the replica with the wrong one reports it.
            #[cfg(not(feature = "tokio"))]
            Output::StatesDiffer { .. } => {}
            // `Consensus` handles the others.
            Output::Persist(_)
            | Output::Send { .. }
            | Output::LeaderHeard { .. }
            | Output::PeerHeard { .. }
            | Output::CaughtUp { .. }
            | Output::Removed => {}
        }
    }

    /// Applies the committed entries and answers their proposals.
    fn apply(&mut self, now: Instant, out: &mut Outbox<ReplicatedOutput<L::Message>>) {
        while self.applied.index < self.log().commit() && !self.replicator().has_diverged() {
            let next = self.applied.index.next();
            let Some(Entry { id, time, payload }) = self.log().entry(next).cloned() else { break };
            let answer = match payload {
                Payload::Command(command) => self.state.apply(Applied { id, time }, &command),
                Payload::Compare(_) => {
                    let digest = self.state.digest();
                    self.consensus
                        .step_log(now, Input::Digested(StateDigest { index: next, digest }));
                    Bytes::new()
                }
                Payload::Noop
                | Payload::LeaseEnded
                | Payload::Configuration(_)
                | Payload::Withheld
                | Payload::Format3
                | Payload::Format4 => Bytes::new(),
            };
            self.applied = id;
            self.take_snapshot(now);
            // If another entry is at this index, the client got its answer when this node stepped
            // down.
            if let Some((at, id)) =
                self.open_proposals.remove(&id.index).filter(|(at, _)| *at == id)
            {
                out.push(ReplicatedOutput::Applied { id, at, answer });
            }
        }
        self.serve_reads(out);
    }

    /// Takes the requested snapshot once the state has reached its index.
    fn take_snapshot(&mut self, now: Instant) {
        let is_there = |at: LogIndex| at <= self.applied.index && !self.replicator().has_diverged();
        if !self.snapshot_at.is_some_and(is_there) {
            return;
        }
        self.snapshot_at = None;
        let at = self.applied.index;
        let Some(state) = self.state.try_snapshot() else {
            self.snapshot_at = Some(LogIndex(at.0 + SNAPSHOT_RETRY_ENTRIES));
            return;
        };
        if let Some(snapshot) = self.log().snapshot_of(at, state) {
            self.consensus.step_log(now, Input::Snapshotted(snapshot));
        }
    }

    fn install(&mut self, snapshot: &Snapshot, out: &mut Outbox<ReplicatedOutput<L::Message>>) {
        match self.state.restore(&snapshot.state) {
            Ok(()) => self.applied = snapshot.last,
            Err(error) => out.push(ReplicatedOutput::Failed(error)),
        }
        self.serve_reads(out);
    }

    fn serve_reads(&mut self, out: &mut Outbox<ReplicatedOutput<L::Message>>) {
        let applied = self.applied.index;
        for (_, id) in self.reads.extract_if(.., |(index, _)| *index <= applied) {
            out.push(ReplicatedOutput::Readable { id });
        }
    }

    /// Answers all open proposals with an unknown outcome, because this node no longer leads.
    fn report_unknown(&mut self, out: &mut Outbox<ReplicatedOutput<L::Message>>) {
        for (at, id) in take(&mut self.open_proposals).into_values() {
            out.push(ReplicatedOutput::Unknown { id, at: Some(at) });
        }
        if let Some(id) = self.pending_change.take() {
            out.push(ReplicatedOutput::Unknown { id, at: None });
        }
    }
}

impl<S: RawStateMachine, L: Leadership> Machine for Replicated<S, L> {
    type Input = ReplicatedInput<L::Nomination, L::Message>;
    type Output = ReplicatedOutput<L::Message>;

    fn handle(&mut self, now: Instant, input: Self::Input, out: &mut Outbox<Self::Output>) {
        match input {
            ReplicatedInput::Named(wish) => {
                self.consensus.step_leadership(now, L::nominated(wish));
            }
            ReplicatedInput::Received { from, disk, message } => {
                self.receive(now, from, disk, message, out);
            }
            ReplicatedInput::Persisted(token) => {
                self.consensus.persisted(now, token, |effect| out.extend(to_output(effect)));
            }
            ReplicatedInput::Propose { id, command } => {
                self.consensus.step_log(now, Input::Propose { id, command });
            }
            ReplicatedInput::Change { id, change } => {
                // Only one change is under way at a time. A further one is refused and must not
                // replace it here.
                let fresh = self.pending_change.is_none();
                self.consensus.step_log(now, Input::Change { id, change });
                if fresh {
                    self.pending_change = Some(id);
                }
            }
            ReplicatedInput::Read { id } => self.consensus.step_log(now, Input::Read { id }),
            ReplicatedInput::PeerConnected(peer) => {
                self.consensus.step_log(now, Input::PeerConnected(peer));
            }
            ReplicatedInput::PeerLost(peer) => {
                self.consensus.step_log(now, Input::PeerLost(peer));
            }
            ReplicatedInput::Look => {}
        }
        self.settle(now, out);
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<Self::Output>) {
        // One machine may wake the other. All their messages leave in the same turn.
        for _ in 0..ROUNDS {
            self.consensus.wake_leadership(now);
            self.settle(now, out);
            self.consensus.wake_log(now);
            self.settle(now, out);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        self.consensus.deadline()
    }
}

/// The output for a record or a message.
fn to_output<L: Leadership>(effect: ConsensusEffect<L>) -> Option<ReplicatedOutput<L::Message>> {
    Some(match effect {
        ConsensusEffect::Persist { token, record, .. } => {
            ReplicatedOutput::Persist { token, record }
        }
        ConsensusEffect::SendLeadership { to, message } => {
            let message = ReplicatedMessage::Mastership(message);
            ReplicatedOutput::Send { to, lane: Lane::Urgent, message }
        }
        ConsensusEffect::SendLog { to, lane, message } => {
            ReplicatedOutput::Send { to, lane, message: ReplicatedMessage::Log(message) }
        }
        ConsensusEffect::Led
        | ConsensusEffect::News(_)
        | ConsensusEffect::RolledBack(_)
        | ConsensusEffect::Log(_) => return None,
    })
}

/// The longest chain: a leader leaves a joint configuration, is no member of the next one, and asks
/// for the leader.
const ROUNDS: usize = 3;

/// How many entries are applied before a failed snapshot is tried again.
const SNAPSHOT_RETRY_ENTRIES: u64 = 1_000;
