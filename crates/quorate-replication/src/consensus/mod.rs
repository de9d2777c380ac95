//! [`Consensus`]: the leadership and the log of a node as one protocol.
//!
//! It fixes the order of election, log and disk: which messages wait for which records, and which
//! records must be synced before they count.

pub(crate) mod leadership;
mod sync_policy;

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};
use std::mem::take;

use quorate_core::{
    Ballot, Configuration, Instant, Lane, LogId, NodeId, Outbox, PersistBarrier, Record,
    RolledBackEntries, Token, mutant,
};

use crate::consensus::leadership::{Leadership, LeadershipTask};
use crate::consensus::sync_policy::SyncPolicy;
use crate::io::{Input, Output};
use crate::message::Message;
use crate::replicator::Replicator;

/// Connects a [`Leadership`] with a [`Replicator`]: passes the decisions of each to the other, and holds
/// messages back until the records before them are durable.
///
/// The owner passes events to [`step_leadership`](Self::step_leadership) and [`step_log`](Self::step_log),
/// and then takes all effects:
///
/// ```
/// # use quorate_core::{Instant, NodeId, Recovered, Rng, Ballot, Configuration};
/// # use quorate_replication::{Config, Consensus, ConsensusEffect, Mastership, Replicator, Unrestricted};
/// # let me = NodeId::new("a").unwrap();
/// # let now = Instant::ZERO;
/// # let pace = std::time::Duration::from_millis(100);
/// # let leadership = Mastership::new(me.clone(), pace, Ballot::default(), Rng::seeded(1), now);
/// # let log = Replicator::new(me.clone(), Config::default(), &Recovered::default(), now);
/// let mut consensus = Consensus::new(leadership, log);
/// consensus.bootstrap(now, Configuration::of_voters([me]));
/// let mut records = 0;
/// while !consensus.is_quiet() {
///     let mut turn = consensus.begin_turn();
///     while let Some(effect) = consensus.next(now, &mut turn, &Unrestricted) {
///         records += u32::from(matches!(effect, ConsensusEffect::Persist { .. }));
///     }
/// }
/// assert_eq!(records, 1);
/// ```
#[derive(Debug)]
pub struct Consensus<L: Leadership> {
    leadership: L,
    replicator: Replicator,
    leadership_out: Outbox<L::Output>,
    log_out: Outbox<Output>,
    /// The buffers of the last turn.
    spare: ConsensusTurn<L>,
    /// Holds back the messages of the leadership until the ballots that they depend on are durable.
    leadership_barrier: PersistBarrier<ConsensusEffect<L>>,
    /// Holds back the messages of the log until their records, and the ballots before them, are
    /// durable.
    log_barrier: PersistBarrier<ConsensusEffect<L>>,
    last_token: Token,
    sync_policy: SyncPolicy,
    /// The records on their way to the disk, in order.
    writing: VecDeque<(Token, Written)>,
}

/// The content of a record, as far as it matters when the record is durable.
#[derive(Debug, Hash)]
enum Written {
    Ballot(Ballot),
    /// The log up to this entry.
    Entries(LogId),
    Other,
}

/// An effect for the owner. Effects are carried out in order.
#[derive(Debug)]
pub enum ConsensusEffect<L: Leadership> {
    /// Write a record, and report with [`Consensus::persisted`] when it is durable.
    Persist {
        /// Identifies the record. Tokens rise by one.
        token: Token,
        /// The record.
        record: Record,
        /// Whether it must be synced before it counts, even with
        /// [`Durability::Memory`](quorate_core::Durability::Memory).
        on_disk: bool,
    },
    /// Send a message about the leadership, in the lane [`Lane::Urgent`].
    SendLeadership {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: L::Message,
    },
    /// Send a message of the log.
    SendLog {
        /// The receiver.
        to: NodeId,
        /// The priority.
        lane: Lane,
        /// The message.
        message: Message,
    },
    /// This node leads from now on.
    Led,
    /// A notification from the leadership.
    News(L::News),
    /// The log is about to truncate these entries. Save the ones that matter with
    /// [`Consensus::persist_before_log`].
    RolledBack(RolledBackEntries),
    /// Any other output of the log, that is, not a record, a message or an event for the
    /// leadership.
    Log(Output),
}

/// The outputs that the owner takes in one turn.
#[derive(Debug)]
pub struct ConsensusTurn<L: Leadership> {
    leadership: VecDeque<L::Output>,
    log: VecDeque<Output>,
    has_log: bool,
}

impl<L: Leadership> Default for ConsensusTurn<L> {
    fn default() -> Self {
        Self { leadership: VecDeque::new(), log: VecDeque::new(), has_log: false }
    }
}

/// What a node may write and send. A node that distrusts its disk is restricted in both.
pub trait Permission {
    /// Whether records are still written.
    fn may_write(&self) -> bool;
    /// Whether `peer` gets messages that depend on the contents of the disk.
    fn may_send_to(&self, peer: &NodeId) -> bool;
}

/// No restriction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unrestricted;

impl Permission for Unrestricted {
    fn may_write(&self) -> bool {
        true
    }

    fn may_send_to(&self, _: &NodeId) -> bool {
        true
    }
}

impl<L: Leadership> Consensus<L> {
    /// Connects `leadership` and `replicator`, which have recovered from the same disk.
    #[must_use]
    pub fn new(leadership: L, replicator: Replicator) -> Self {
        Self {
            sync_policy: SyncPolicy::of(replicator.log()),
            leadership,
            replicator,
            leadership_out: Outbox::new(),
            log_out: Outbox::new(),
            spare: ConsensusTurn::default(),
            leadership_barrier: PersistBarrier::new(Token(0)),
            log_barrier: PersistBarrier::new(Token(0)),
            last_token: Token(0),
            writing: VecDeque::new(),
        }
    }

    /// The leadership.
    #[must_use]
    pub const fn leadership(&self) -> &L {
        &self.leadership
    }

    /// The leadership, to change its settings. Pass events to [`step_leadership`](Self::step_leadership).
    pub const fn leadership_mut(&mut self) -> &mut L {
        &mut self.leadership
    }

    /// The log's machine, with the progress of each replica.
    #[must_use]
    pub const fn replicator(&self) -> &Replicator {
        &self.replicator
    }

    /// The token of the last record.
    #[must_use]
    pub const fn last_token(&self) -> Token {
        self.last_token
    }

    /// How many records are on their way to the disk.
    #[must_use]
    pub fn records_in_flight(&self) -> usize {
        self.writing.len()
    }

    /// Adds the records in flight and the messages that wait for them to `hasher`, for model checkers that
    /// compare states between two turns. The [`leadership`](Self::leadership) and the
    /// [`replicator`](Self::replicator) have fingerprints of their own.
    pub fn fingerprint(&self, hasher: &mut impl Hasher) {
        let Self {
            leadership: _,
            replicator: _,
            leadership_out: _,
            log_out: _,
            spare: _,
            leadership_barrier,
            log_barrier,
            last_token,
            sync_policy,
            writing,
        } = self;
        sync_policy.hash(hasher);
        for (token, written) in writing {
            (last_token.0 - token.0, written).hash(hasher);
        }
        leadership_barrier.fingerprint(*last_token, hasher);
        log_barrier.fingerprint(*last_token, hasher);
    }

    /// See [`Replicator::bootstrap`].
    pub fn bootstrap(&mut self, now: Instant, configuration: Configuration) -> bool {
        self.replicator.bootstrap(now, configuration, &mut self.log_out)
    }

    /// See [`Replicator::bootstrap_in_format`].
    pub fn bootstrap_in_format(
        &mut self,
        now: Instant,
        configuration: Configuration,
        format: u32,
    ) -> bool {
        self.replicator.bootstrap_in_format(now, configuration, format, &mut self.log_out)
    }

    /// Applies one input to the leadership.
    pub fn step_leadership(&mut self, now: Instant, input: L::Input) {
        self.leadership.step(now, input, &self.replicator, &mut self.leadership_out);
    }

    /// Applies one input to the log. Before a message, pass [`Leadership::term_seen`] to the leadership and
    /// take all effects.
    pub fn step_log(&mut self, now: Instant, input: Input) {
        self.replicator.step(now, input, self.leadership.current_term(), &mut self.log_out);
    }

    /// Processes the timers of the leadership.
    pub fn wake_leadership(&mut self, now: Instant) {
        self.leadership.wake(now, &self.replicator, &mut self.leadership_out);
    }

    /// Processes the timers of the log.
    pub fn wake_log(&mut self, now: Instant) {
        self.replicator.wake(now, self.leadership.current_term(), &mut self.log_out);
    }

    /// When [`wake_leadership`](Self::wake_leadership) or [`wake_log`](Self::wake_log) is due next.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let leadership = self.leadership.deadline(&self.replicator);
        [leadership, self.replicator.deadline()].into_iter().flatten().min()
    }

    /// Whether no effect is left.
    #[must_use]
    pub const fn is_quiet(&self) -> bool {
        self.leadership_out.is_empty() && self.log_out.is_empty()
    }

    /// Begins a turn, in which the owner must take all pending effects with [`next`](Self::next).
    /// Any effects that these cause belong to the next turn.
    pub fn begin_turn(&mut self) -> ConsensusTurn<L> {
        let mut turn = take(&mut self.spare);
        turn.leadership.extend(self.leadership_out.drain());
        turn
    }

    /// The next effect of this turn.
    pub fn next(
        &mut self,
        now: Instant,
        turn: &mut ConsensusTurn<L>,
        permission: &impl Permission,
    ) -> Option<ConsensusEffect<L>> {
        loop {
            let effect = if let Some(output) = turn.leadership.pop_front() {
                self.leadership_task(now, L::task(output), permission)
            } else {
                if !turn.has_log {
                    turn.has_log = true;
                    turn.log.extend(self.log_out.drain());
                }
                let Some(output) = turn.log.pop_front() else { break };
                self.log_output(now, output, permission)
            };
            if effect.is_some() {
                return effect;
            }
        }
        turn.has_log = false;
        self.spare = take(turn);
        None
    }

    fn leadership_task(
        &mut self,
        now: Instant,
        task: LeadershipTask<L::Message, L::News>,
        permission: &impl Permission,
    ) -> Option<ConsensusEffect<L>> {
        match task {
            LeadershipTask::Persist(ballot) => {
                let record = Record::Ballot(ballot.clone());
                let effect = self.persist_as(record, Written::Ballot(ballot), permission);
                self.leadership_barrier.depend_on(self.last_token);
                // Acknowledging entries also promises not to vote in an earlier term, so it waits
                // for the ballot.
                if !mutant!("ack-ahead-of-ballot") {
                    self.log_barrier.depend_on(self.last_token);
                }
                effect
            }
            LeadershipTask::Send { to, message, overtakes } => {
                if !permission.may_send_to(&to) {
                    return None;
                }
                let send = ConsensusEffect::SendLeadership { to, message };
                pass_or_hold(&mut self.leadership_barrier, send, overtakes)
            }
            LeadershipTask::Lead(proof) => {
                self.step_log(now, Input::Lead(proof));
                Some(ConsensusEffect::Led)
            }
            LeadershipTask::Tell { log, news } => {
                let is_ignored = |input: &Input| {
                    matches!(input, Input::StepDown) && mutant!("step-down-ignored")
                };
                if let Some(input) = log
                    && !is_ignored(&input)
                    && self.replicator.is_leading()
                {
                    self.step_log(now, input);
                }
                news.map(ConsensusEffect::News)
            }
        }
    }

    fn log_output(
        &mut self,
        now: Instant,
        output: Output,
        permission: &impl Permission,
    ) -> Option<ConsensusEffect<L>> {
        match output {
            Output::Persist(Record::Rejected(entries)) => {
                Some(ConsensusEffect::RolledBack(entries))
            }
            Output::Persist(record) => self.persist_before_log(record, permission),
            Output::Send { to, lane, message, overtakes } => {
                if !permission.may_send_to(&to) {
                    return None;
                }
                let send = ConsensusEffect::SendLog { to, lane, message };
                pass_or_hold(&mut self.log_barrier, send, overtakes)
            }
            Output::LeaderHeard { .. }
            | Output::PeerHeard { .. }
            | Output::CaughtUp { .. }
            | Output::Removed => {
                self.step_leadership(now, L::heard(output)?);
                None
            }
            output => Some(ConsensusEffect::Log(output)),
        }
    }

    /// Writes a record that later messages of the log must wait for. Returns `None` if the node may
    /// no longer write.
    pub fn persist_before_log(
        &mut self,
        record: Record,
        permission: &impl Permission,
    ) -> Option<ConsensusEffect<L>> {
        let written = match &record {
            Record::Entries(entries) => entries.last().map(|last| last.id),
            Record::Snapshot(snapshot) => Some(snapshot.last),
            _ => None,
        };
        let written = written.map_or(Written::Other, Written::Entries);
        let effect = self.persist_as(record, written, permission);
        self.log_barrier.depend_on(self.last_token);
        effect
    }

    /// Writes a record of the owner. No message waits for it.
    pub fn persist(
        &mut self,
        record: Record,
        permission: &impl Permission,
    ) -> Option<ConsensusEffect<L>> {
        self.persist_as(record, Written::Other, permission)
    }

    fn persist_as(
        &mut self,
        record: Record,
        written: Written,
        permission: &impl Permission,
    ) -> Option<ConsensusEffect<L>> {
        if !permission.may_write() {
            return None;
        }
        let token = Token(self.last_token.0 + 1);
        self.last_token = token;
        self.writing.push_back((token, written));
        let on_disk = self.sync_policy.wants_disk(&record, self.replicator.log());
        Some(ConsensusEffect::Persist { token, record, on_disk })
    }

    /// All records up to `token` are durable. Passes on the messages that waited for them.
    pub fn persisted(
        &mut self,
        now: Instant,
        token: Token,
        mut pass: impl FnMut(ConsensusEffect<L>),
    ) {
        // First release the messages, then let the protocols react.
        self.leadership_barrier.release(token, &mut pass);
        self.log_barrier.release(token, &mut pass);
        let mut ballot = None;
        while self.writing.front().is_some_and(|(written, _)| *written <= token) {
            match self.writing.pop_front() {
                Some((_, Written::Ballot(written))) => ballot = Some(written),
                // Report each of them: a snapshot of older entries may follow the newest entries.
                Some((_, Written::Entries(tip))) => self.step_log(now, Input::Persisted { tip }),
                Some((_, Written::Other)) | None => {}
            }
        }
        if let Some(ballot) = ballot {
            self.step_leadership(now, L::persisted(ballot));
        }
    }

    /// Drops the messages that wait for records, because the disk is abandoned.
    pub fn drop_held_messages(&mut self) {
        self.leadership_barrier = PersistBarrier::new(Token(0));
        self.log_barrier = PersistBarrier::new(Token(0));
    }
}

/// Creates a cluster of this node alone, whose log begins with `snapshot`.
pub fn bootstrap_at<L: Leadership>(
    consensus: &mut Consensus<L>,
    now: Instant,
    snapshot: quorate_core::Snapshot,
) {
    consensus.replicator.bootstrap_at(now, snapshot, &mut consensus.log_out);
}

/// The log's machine, for its methods that stream large snapshots. Pass events to [`step_log`](Consensus::step_log).
pub const fn replicator_mut<L: Leadership>(consensus: &mut Consensus<L>) -> &mut Replicator {
    &mut consensus.replicator
}

/// Returns `effect` if it `overtakes` or the records that it depends on are durable. Otherwise
/// holds it back.
fn pass_or_hold<E>(barrier: &mut PersistBarrier<E>, effect: E, overtakes: bool) -> Option<E> {
    if overtakes {
        return Some(effect);
    }
    let mut passed = None;
    barrier.push(effect, |effect| passed = Some(effect));
    passed
}
