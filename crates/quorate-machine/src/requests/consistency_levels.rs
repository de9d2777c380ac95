//! Consistency levels of writes: which copies a `strong` or `eventual` write still waits for, and
//! requests that await a level.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use quorate_core::{Configuration, DiskId, Instant, LogId, LogIndex, LogView as _, NodeId, mutant};
use quorate_kv::{Answer, Failure, Reply, UnknownOutcome};
use quorate_replication::{ConsistencyLevel, Holder, WriteState, WriteStatus};

use crate::replica::raft::RaftReplica;
use crate::requests::context::RequestContext;
use crate::requests::early_acknowledgements::EarlyAcknowledgements;
use crate::requests::entry_holders;
use crate::requests::pending::{Origin, Pending, Stage};

/// How many requests may await a level at a leader.
const AWAITED_MAX: usize = 1_024;

/// How many requests may wait for every copy. The limit is below that of all requests, so that
/// weaker levels always find room.
const STRONG_MAX: usize = 4_096;

/// Requests at the leader that wait for copies.
#[derive(Debug, Default)]
pub(crate) struct Levels {
    /// Requests that need every copy, by entry and request number, with the nodes that must hold
    /// the entry: the members when it was appended. The log may be compacted before the last of
    /// them has the entry.
    ///
    /// They are answered in this order. A later request may overtake if it does not need the node
    /// that an earlier one waits for, because that node became a learner in between.
    strong: BTreeMap<(LogIndex, u64), Arc<[Holder]>>,
    /// `eventual` writes, which wait for the leader's disk alone, with the number of each request.
    /// Indexes rise.
    eventual: VecDeque<(LogId, u64)>,
    /// Requests that await a level of an entry that is not in this log yet, or not committed, by
    /// index.
    undecided: BTreeSet<(LogIndex, u64)>,
    /// The commit at the last check of `undecided`.
    checked_at: LogId,
    /// The requests that await a level; some may have been answered.
    waits: BTreeSet<u64>,
    /// The holders that the newest configuration requires, and the number of that configuration.
    newest: Option<(u64, Arc<[Holder]>)>,
    /// When this node was elected. During the first election timeout a silent peer may still be
    /// alive.
    elected_at: Instant,
}

impl Levels {
    /// This node leads from now on.
    pub(crate) const fn led(&mut self, now: Instant) {
        self.elected_at = now;
    }

    /// This node lost its leadership.
    pub(crate) fn clear(&mut self) {
        self.strong.clear();
        self.eventual.clear();
        self.undecided.clear();
        self.checked_at = LogId::ZERO;
        self.waits.clear();
        self.newest = None;
    }

    /// The request `number` no longer waits for all copies of the entry at `index`.
    pub(crate) fn stop_waiting(&mut self, index: LogIndex, number: u64) {
        self.strong.remove(&(index, number));
    }

    /// The configuration at `index` is committed: earlier writes no longer wait for members that it
    /// removed.
    pub(crate) fn members_changed(&mut self, index: LogIndex, configuration: &Configuration) {
        for ((at, _), holders) in &mut self.strong {
            if *at < index && holders.iter().any(|holder| !holder.remains_in(configuration)) {
                let remain = holders.iter().filter(|holder| holder.remains_in(configuration));
                *holders = remain.cloned().collect();
            }
        }
    }

    /// The write or change `number` was appended at `at`.
    pub(crate) fn placed(
        &mut self,
        number: u64,
        at: LogId,
        pending: &mut Pending,
        raft: &RaftReplica,
    ) {
        match pending.placed(number, at) {
            Some(ConsistencyLevel::Strong) => self.wait_for_all(number, at.index, raft),
            Some(ConsistencyLevel::Eventual) => self.eventual.push_back((at, number)),
            Some(ConsistencyLevel::Quorum) | None => {}
        }
    }

    /// Lets the request `number` wait for all nodes that must hold the entry at `index`.
    fn wait_for_all(&mut self, number: u64, index: LogIndex, raft: &RaftReplica) {
        let log = raft.log();
        let changes = log.configuration_changes();
        let is_newest = log.configured_at() <= index;
        let holders = match &self.newest {
            Some((cached_at, holders)) if is_newest && *cached_at == changes => holders.clone(),
            _ => {
                // Without known holders no level can be confirmed, so the request times out.
                let Some(holders) = raft.replicator().strong_holders(index) else { return };
                let holders: Arc<[Holder]> = holders.into();
                if is_newest {
                    self.newest = Some((changes, holders.clone()));
                }
                holders
            }
        };
        self.strong.insert((index, number), holders);
    }

    /// Checks that every node that must hold a write of `level` can be reached, if the level needs
    /// all of them. After a failure, nothing has been written.
    pub(crate) fn reaches_all(
        &self,
        now: Instant,
        level: ConsistencyLevel,
        raft: &RaftReplica,
    ) -> Result<(), Failure> {
        if level != ConsistencyLevel::Strong {
            return Ok(());
        }
        // A connected peer that does not answer counts as unreachable. A new leader has had no time
        // to ask.
        let is_new = now < self.elected_at + raft.config().election_min;
        let is_reached = |holder: &Holder| {
            let disk = raft.connected().get(&holder.id);
            let is_right_disk = |disk: &DiskId| holder.disk == DiskId::NONE || *disk == holder.disk;
            holder.id == *raft.me()
                || (disk.is_some_and(is_right_disk) && (is_new || raft.voter().hears(&holder.id)))
        };
        let tip = raft.log().tip().index;
        let holders = raft.replicator().strong_holders(tip);
        // One disk never counts as all copies, not even while the other data node is a learner
        // after it lost its disk.
        let is_alone = raft.configuration().has_witness()
            && holders.as_ref().is_some_and(|holders| holders.len() < 2);
        let missing = holders.into_iter().flatten().filter(|holder| !is_reached(holder));
        let missing: Vec<NodeId> = missing.map(|holder| holder.id).collect();
        if self.strong.len() >= STRONG_MAX {
            return Err(Failure::Overloaded);
        }
        if missing.is_empty() && !is_alone {
            return Ok(());
        }
        Err(Failure::Unavailable { level, missing })
    }

    /// A client waits until the write at `at` has reached `level`.
    pub(crate) fn await_level(
        &mut self,
        origin: Origin,
        deadline: Instant,
        (at, level): (LogId, ConsistencyLevel),
        pending: &mut Pending,
        ctx: &mut RequestContext<'_>,
    ) {
        let status = entry_holders::write_status(ctx.raft, at);
        if status.settles(level) {
            return ctx.reply(origin, Answer::Status(status));
        }
        if self.waits.len() >= AWAITED_MAX {
            self.waits.retain(|number| pending.stage(*number).is_some());
        }
        if self.waits.len() >= AWAITED_MAX || self.strong.len() >= STRONG_MAX {
            return ctx.reply(origin, Answer::Failed(Failure::Overloaded));
        }
        let number = pending.add(origin, deadline, Stage::Awaiting { at, level });
        self.waits.insert(number);
        self.wait_on(number, &status, level, ctx.raft);
    }

    /// The stream to `peer` broke, so answers to the requests that it forwarded would be lost:
    /// drops those that await a level.
    pub(crate) fn drop_waits_of(&mut self, peer: &NodeId, pending: &mut Pending) {
        for number in pending.drop_waits_of(peer) {
            self.waits.remove(&number);
        }
    }

    /// Keeps a request waiting, either for copies or for the commit.
    fn wait_on(
        &mut self,
        number: u64,
        status: &WriteStatus,
        level: ConsistencyLevel,
        raft: &RaftReplica,
    ) {
        let is_here = raft.log().holds(status.log_id);
        if is_here && level == ConsistencyLevel::Strong {
            self.wait_for_all(number, status.log_id.index, raft);
        } else {
            self.undecided.insert((status.log_id.index, number));
        }
    }

    /// Answers `eventual` writes that the leader's disk holds.
    pub(crate) fn answer_eventual(
        &mut self,
        pending: &mut Pending,
        acknowledged: &mut EarlyAcknowledgements,
        ctx: &mut RequestContext<'_>,
    ) {
        let durable = ctx.raft.log().durable().index;
        let is_durable = |at: &LogId| at.index <= durable || mutant!("eventual-before-durable");
        while self.eventual.front().is_some_and(|(at, _)| is_durable(at))
            && let Some((at, number)) = self.eventual.pop_front()
        {
            // The request may have been answered or may have expired.
            let Some(open) = pending.remove(number) else { continue };
            acknowledged.add(at);
            let reply = Reply::Pending;
            let reached = ConsistencyLevel::Eventual;
            let acked = entry_holders::known_holders(ctx.raft, at.index);
            ctx.reply(open.origin, Answer::Written { reply, at, reached, acked });
        }
    }

    /// Answers `strong` writes that have all copies, and requests that await a write with a decided outcome.
    pub(crate) fn answer_strong(&mut self, pending: &mut Pending, ctx: &mut RequestContext<'_>) {
        self.check_undecided(pending, ctx);
        let mut from = (LogIndex::ZERO, 0);
        while let Some((&(index, number), holders)) = self.strong.range(from..).next() {
            let is_over = match pending.stage(number) {
                Some(Stage::Applied { .. }) => true,
                Some(Stage::Awaiting { .. }) => ctx.raft.log().commit() >= index,
                Some(_) => false,
                None => {
                    self.strong.remove(&(index, number));
                    continue;
                }
            };
            if !is_over || ctx.raft.replicator().has_one_copy(index) {
                return;
            }
            if !entry_holders::missing(ctx.raft, holders, index).is_empty() {
                // With unchanged members, all later entries need the same holders, so none of them
                // can be answered either.
                let newest = self.newest.as_ref();
                if newest.is_none_or(|(_, newest)| Arc::ptr_eq(newest, holders)) {
                    return;
                }
                from = (index, number + 1);
                continue;
            }
            self.strong.remove(&(index, number));
            let Some(open) = pending.remove(number) else { continue };
            let reached = ConsistencyLevel::Strong;
            let acked = entry_holders::known_holders(ctx.raft, index);
            let answer = match open.stage {
                Stage::Applied { at, reply } => Answer::Written { reply, at, reached, acked },
                Stage::Awaiting { at: log_id, .. } => Answer::Status(WriteStatus {
                    log_id,
                    state: WriteState::Committed,
                    reached: Some(reached),
                    acked,
                    missing: Vec::new(),
                }),
                _ => continue,
            };
            ctx.reply(open.origin, answer);
        }
    }

    /// Checks the undecided requests after the commit index has moved.
    fn check_undecided(&mut self, pending: &mut Pending, ctx: &mut RequestContext<'_>) {
        let log = ctx.raft.log();
        let index = log.commit();
        if self.undecided.is_empty() || index == self.checked_at.index {
            return;
        }
        let commit = LogId { term: log.term_at(index).unwrap_or_default(), index };
        // A commit of a later term may also decide entries beyond it: no entry of an earlier term
        // can follow.
        let is_new_term = commit.term != self.checked_at.term;
        self.checked_at = commit;
        let beyond = (index.next(), 0);
        let later = if is_new_term { BTreeSet::new() } else { self.undecided.split_off(&beyond) };
        for (_, number) in std::mem::replace(&mut self.undecided, later) {
            let Some(&Stage::Awaiting { at, level }) = pending.stage(number) else { continue };
            let status = entry_holders::write_status(ctx.raft, at);
            if !status.settles(level) {
                self.wait_on(number, &status, level, ctx.raft);
            } else if let Some(open) = pending.remove(number) {
                ctx.reply(open.origin, Answer::Status(status));
            }
        }
    }

    /// The answer to request `number`, after its deadline passed before the write at `at` reached
    /// `wanted`.
    pub(crate) fn indeterminate(
        &mut self,
        number: u64,
        at: LogId,
        wanted: ConsistencyLevel,
        is_applied: bool,
        raft: &RaftReplica,
    ) -> Answer {
        let holders = self.strong.remove(&(at.index, number));
        self.undecided.remove(&(at.index, number));
        self.waits.remove(&number);
        let mut status = entry_holders::write_status(raft, at);
        if let Some(holders) = holders {
            // The log may have been compacted; `holders` still lists the members at that time.
            status.missing = entry_holders::missing(raft, &holders, at.index);
            status.acked = entry_holders::known_holders(raft, at.index);
        }
        let reached = status.reached.max(is_applied.then_some(ConsistencyLevel::Quorum));
        let WriteStatus { acked, missing, .. } = status;
        let outcome = UnknownOutcome::Indeterminate { log_id: at, wanted, reached, acked, missing };
        Answer::Unknown(outcome)
    }
}
