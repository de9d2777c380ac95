//! Witnesses are voters without data. This module has their commit rule, limits the entries that
//! they see, and marks data voters that lag. This crate's `README.md` explains why no write is
//! lost.
//!
//! - An entry is committed when a quorum has its id on disk *and* a majority of the data voters in
//!   sync has its content ([`Configuration::stored_by_data_voters`]).
//! - A witness learns of an entry only when enough disks hold it. So its vote never demands an
//!   entry that was lost in a crash of the leader.
//! - An entry marks a data voter that does not keep up as lagging. Until that entry is committed,
//!   nothing commits without that data voter.

use std::collections::BTreeMap;

use quorate_core::{
    Configuration, Entry, Instant, LogIndex, LogView as _, MemberKind, NodeId, Payload, mutant,
};

use crate::log::Log;
use crate::replicator::Replicator;
use crate::replicator::leader::LeaderState;
use crate::replicator::peer::Peer;

/// The leader's record of which data voters keep up.
#[derive(Debug, Default)]
pub(crate) struct SyncMonitor {
    /// When the next check is due.
    next_check_at: Instant,
    /// The last entry on the leader's disk at the previous check. A data voter that holds it now
    /// keeps up. The log's tip would be too strict: a data voter that is as busy as the leader, for
    /// example with a snapshot, must not be marked as lagging.
    durable_before: LogIndex,
    history: BTreeMap<NodeId, SyncHistory>,
}

/// The results of the checks of one data voter.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Hash)]
struct SyncHistory {
    /// The number of consecutive checks that the data voter has passed or, if negative, failed. It
    /// is clamped to the range that affects any decision.
    streak: i32,
    /// How often the data voter returned from lagging, up to [`RETURNS_MAX`]. After each return it
    /// must keep up for longer.
    returns: u32,
}

impl SyncHistory {
    fn record(&mut self, keeps_up: bool) {
        let next = if keeps_up { self.streak.max(0) + 1 } else { self.streak.min(0) - 1 };
        self.streak = next.clamp(-LAGGING_AFTER, TRUSTED_AFTER);
        if self.streak == TRUSTED_AFTER {
            self.returns = 0;
        }
    }

    /// Whether commits wait for this data voter after the check.
    const fn is_waited_for_next(self, was_in_sync: bool) -> bool {
        if was_in_sync {
            self.streak > -LAGGING_AFTER
        } else {
            self.streak >= IN_SYNC_AFTER << self.returns
        }
    }
}

impl SyncMonitor {
    /// See [`Replicator::fingerprint`].
    pub(crate) fn fingerprint(&self, now: Instant, hasher: &mut impl std::hash::Hasher) {
        use std::hash::Hash as _;
        (self.next_check_at.since(now), self.durable_before, &self.history).hash(hasher);
    }
}

impl Log {
    /// The commit index, given that a quorum holds the entries up to `most`.
    ///
    /// A configuration may leave out a data voter that the previous one waits for. It takes effect
    /// only when it is committed, together with the entries that it lets through. Otherwise only
    /// this leader would know that these entries are on fewer disks.
    pub(crate) fn committable(
        &self,
        mut most: LogIndex,
        held: impl Fn(&NodeId) -> LogIndex,
    ) -> LogIndex {
        if mutant!("witness-counts-always") {
            return most;
        }
        let newest = self.configuration();
        for (from, configuration) in self.configurations_newest_first() {
            // The member may have moved to a new disk since, and that disk does not count in this
            // configuration.
            let is_there = |id: &NodeId| {
                newest.disk(id).is_none_or(|disk| configuration.accepts_disk(id, disk))
            };
            let held = |id: &NodeId| if is_there(id) { held(id) } else { LogIndex::ZERO };
            let copied = most.min(configuration.stored_by_data_voters(held));
            if copied >= from || from <= self.commit() {
                return copied;
            }
            most = most.min(from.previous());
        }
        most
    }
}

impl Replicator {
    /// Makes this node a witness. It accepts entries without commands and snapshots without state,
    /// and never campaigns.
    #[must_use]
    pub const fn as_witness(mut self) -> Self {
        self.log.set_witness();
        self
    }

    /// The last entry that a witness may see: a committed one, or one that lacks only the witness's
    /// vote.
    ///
    /// An entry that marks a data voter as lagging, and the entries that it lets through, must be
    /// on the leader's disk first. Otherwise a crash of the leader could lose them, and the witness
    /// would know of more entries than the other data voter has. An entry that would not commit
    /// even with the witness's vote stays hidden, too. Otherwise the witness would refuse its vote
    /// to all candidates without that entry.
    pub(crate) fn witness_limit(&self) -> LogIndex {
        let tip = self.log.tip().index;
        if mutant!("witness-counts-always") {
            return tip;
        }
        if !self.log.configuration().has_witness() {
            // The witness is being removed. The configuration in which it votes may count until
            // that is committed.
            return self.log.commit();
        }
        let peers = || self.leading.iter().flat_map(|leading| &leading.peers);
        let held = |id: &NodeId| {
            if *id == self.me {
                return self.log.durable().index;
            }
            peers().find(|peer| peer.id == *id).map_or(LogIndex::ZERO, Peer::matched)
        };
        let configuration = self.log.configuration();
        let with_witness_vote = configuration.committed(|id| match configuration.kind(id) {
            Some(MemberKind::Witness) => tip,
            _ => held(id),
        });
        self.log.committable(with_witness_vote, held).max(self.log.commit())
    }

    /// Whether the witness would vote for `id`: `id` holds all entries that the witness may have
    /// seen. True where no witness votes, since there another node can lead if `id` cannot.
    #[must_use]
    pub fn could_lead(&self, id: &NodeId) -> bool {
        if !self.log.configuration().has_witness() {
            return true;
        }
        let mut peers = self.leading.iter().flat_map(|leading| &leading.peers);
        peers.any(|peer| peer.id == *id && peer.matched() >= self.witness_limit())
    }

    /// Whether a witness votes and only one disk is known to hold the entry at `index`. Such an
    /// entry never reaches [`ConsistencyLevel::Strong`](crate::ConsistencyLevel::Strong).
    #[must_use]
    pub fn has_one_copy(&self, index: LogIndex) -> bool {
        self.log.configuration().has_witness() && self.known_holders(index).len() < 2
    }

    /// Whether a leader has committed entries that this follower lacks, or has not sent its commit
    /// index yet.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.leading.is_none()
            && self.leader_commit.is_none_or(|leader_commit| leader_commit > self.log.commit())
    }

    /// Whether committed entries may be on one disk only, as far as this node knows. After all data
    /// voters are in sync again, the entry that says so must be committed first.
    #[must_use]
    pub fn has_single_copy(&self) -> bool {
        let log = &self.log;
        let committed = log.configuration_at(log.commit());
        log.configuration().is_single_copy() || committed.is_some_and(Configuration::is_single_copy)
    }

    /// When the data voters are checked next; `None` where no witness votes.
    pub(crate) fn sync_check_at(&self) -> Option<Instant> {
        let leading = self.leading.as_ref()?;
        self.log.configuration().tracks_in_sync().then_some(leading.sync_monitor.next_check_at)
    }

    /// Records that the connection to `id` is lost; `has_exited` says whether its process has
    /// exited.
    pub(crate) fn note_lost(&mut self, id: &NodeId, has_exited: bool) {
        if self.log.configuration().member(id).is_some() {
            let since = if has_exited { Instant::ZERO } else { self.now };
            let known = self.lost_connections.entry(id.clone()).or_insert(since);
            *known = since.min(*known);
        }
        if has_exited && let Some(leading) = &mut self.leading {
            leading.sync_monitor.next_check_at = self.now;
        }
    }

    /// Marks data voters that lag, and those that keep up again, with a new configuration. Not
    /// during a leadership transfer, since the target would lack that entry.
    pub(crate) fn mark_lagging_voters(&mut self) {
        let now = self.now;
        let patience = self.config.single_copy_after;
        if self.sync_check_at().is_none_or(|due| due > now) {
            return;
        }
        let configuration = self.log.configuration();
        let log = &self.log;
        let Some(leading) = &mut self.leading else { return };
        let peers = &leading.peers;
        let sync_monitor = &mut leading.sync_monitor;
        sync_monitor.next_check_at = now + patience / 2;
        sync_monitor.history.retain(|id, _| configuration.member(id).is_some());
        let was_in_sync = |id: &NodeId| configuration.kind(id) == Some(MemberKind::Voter);
        for peer in peers.iter().filter(|peer| configuration.may_lead(&peer.id)) {
            // A lagging data voter must also hold the entry that marked it: an unreachable one may
            // hold all entries before.
            let mark = if was_in_sync(&peer.id) { LogIndex::ZERO } else { log.configured_at() };
            let holds = peer.matched() >= sync_monitor.durable_before.max(mark);
            let history = sync_monitor.history.entry(peer.id.clone()).or_default();
            history.record(holds && !self.lost_connections.contains_key(&peer.id));
        }
        let keeps_up = |id: &NodeId| {
            let is_lost =
                self.lost_connections.get(id).is_some_and(|since| now >= *since + patience);
            let history = sync_monitor.history.get(id).copied().unwrap_or_default();
            // The leader holds the whole log.
            *id == self.me || (history.is_waited_for_next(was_in_sync(id)) && !is_lost)
        };
        // A lagging data voter is marked only if the data voters that keep up do not form a
        // majority.
        let is_enough = configuration.stored_by_data_voters(|id| LogIndex(keeps_up(id).into()))
            > LogIndex::ZERO;
        let in_sync = |id: &NodeId| {
            keeps_up(id) || !configuration.has_witness() || (is_enough && was_in_sync(id))
        };
        let next = configuration.with_in_sync(in_sync);
        sync_monitor.durable_before = log.durable().index;
        let Some(next) = next else { return };
        if leading.transfer_target.is_some() {
            return;
        }
        for (id, history) in &mut sync_monitor.history {
            if !was_in_sync(id) && next.kind(id) == Some(MemberKind::Voter) {
                history.returns = (history.returns + 1).min(RETURNS_MAX);
            }
        }
        self.append_configuration(next);
    }
}

/// Tells a new leader that it was elected because `former`, the leader before it, fell silent. That node has had its time, so
/// commits beside a witness don't wait for it again.
pub fn replace_silent_leader(replicator: &mut Replicator, former: NodeId) {
    let Some(leading) = &mut replicator.leading else { return };
    let history = SyncHistory { streak: -LAGGING_AFTER, returns: 0 };
    leading.sync_monitor.history.insert(former, history);
    leading.sync_monitor.durable_before = leading.first;
}

impl LeaderState {
    /// Records which peers are witnesses and get no content. A removed witness still counts as one.
    pub(crate) fn mark_witnesses(&mut self, configuration: &Configuration) {
        for peer in &mut self.peers {
            if let Some(kind) = configuration.kind(&peer.id) {
                peer.is_witness = kind == MemberKind::Witness;
            }
        }
    }
}

/// Whether `entries` suit this node: commands for a data node, none for a witness.
pub(crate) fn matches_kind(is_witness: bool, entries: &[Entry]) -> bool {
    entries.iter().all(|entry| match entry.payload {
        Payload::Command(_) => !is_witness,
        Payload::Withheld => is_witness,
        Payload::Noop
        | Payload::LeaseEnded
        | Payload::Compare(_)
        | Payload::Configuration(_)
        | Payload::Format3
        | Payload::Format4 => true,
    })
}

/// A data voter is marked as lagging after this many checks in a row without keeping up. Checks are
/// half of [`Config::single_copy_after`](crate::Config::single_copy_after) apart. At a single check
/// the newest entries may still be in flight.
const LAGGING_AFTER: i32 = 2;
/// A lagging data voter is in sync again after it kept up at this many checks in a row. The number
/// doubles with each return, so that an unreliable disk delays writes less often.
const IN_SYNC_AFTER: i32 = 3;
/// The number doubles at most this often: to 96 checks, 15 s by default.
const RETURNS_MAX: u32 = 5;
/// After a data voter kept up at this many checks, 90 s by default, its returns are forgotten.
const TRUSTED_AFTER: i32 = 600;
