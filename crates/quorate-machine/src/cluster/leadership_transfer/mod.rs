//! Leadership transfer: when a leader passes leadership on (on request, before it stops, when its
//! disk or its state machine hangs, or to a better voter), and how that ends.
//!
//! A leader with a stuck state machine hands over only to a voter with a priority above 0. If there is none, writes
//! resume when the liveness probe restarts it.

mod slow_disk;

use std::time::Duration;

use quorate_core::internal::is_detached;
use quorate_core::{Change, Instant, LogIndex, LogView as _, MemberKind, NodeId, mutant};
use quorate_election::{self as election, LeaderHealth, Role, TransferPolicy};
use quorate_kv::{Answer, Failure};
use quorate_membership::HealthDigest;
use quorate_replication::{self as replication, PeerState, Progress};

use crate::cluster::apply_lag_comparison::ApplyLags;
use crate::cluster::leadership_transfer::slow_disk::FollowerLatency;
use crate::cluster::members::Members;
use crate::cluster::peers::Peers;
use crate::cluster::vote_transfer::Votes;
use crate::event::TransferReason;
use crate::replica::apply_lag::STUCK;
use crate::replica::raft::RaftReplica;

/// The state of a leader between its regular checks.
#[derive(Debug)]
pub(crate) struct LeadershipTransfer {
    transfer_policy: TransferPolicy,
    /// When the leader next checks whether another voter should lead.
    check_at: Instant,
    /// The commit index at the last check. A peer that holds this entry keeps up.
    commit_before: LogIndex,
    /// The commit index at the check before the last; the highest index before the second check.
    commit_earlier: LogIndex,
    why: TransferReason,
    /// The earliest time at which a stopping node asks the leader again to take its vote away.
    return_vote_at: Instant,
    /// Whether a client waits for the transfer.
    is_requested: bool,
    /// Since when records have been in flight without the disk confirming any. This is on the voter's clock, because
    /// a stall of the whole process is not the disk's fault.
    disk_waits_since: Option<Instant>,
    follower_latency: FollowerLatency,
    apply_lags: ApplyLags,
    drain: Option<Drain>,
    /// Whether the autopilot manages the members.
    is_managed: bool,
    is_stopping: bool,
}

/// The first phase of a transfer: the leader holds back new writes, and applies those that it has accepted. Their
/// outcome would be unknown if it stepped down before that.
#[derive(Debug)]
struct Drain {
    to: NodeId,
    /// The last entry to apply.
    last: LogIndex,
    until: Instant,
}

impl LeadershipTransfer {
    pub(crate) fn new(now: Instant, is_managed: bool) -> Self {
        Self {
            transfer_policy: TransferPolicy::default(),
            check_at: now,
            commit_before: LogIndex::ZERO,
            commit_earlier: LogIndex::ZERO,
            why: TransferReason::Asked,
            return_vote_at: now,
            is_requested: false,
            disk_waits_since: None,
            follower_latency: FollowerLatency { longest: [Duration::ZERO; 2], since: now },
            apply_lags: ApplyLags::default(),
            drain: None,
            is_managed,
            is_stopping: false,
        }
    }

    /// The time before which this node starts no transfer by itself, because the last one failed or
    /// leadership came back.
    pub(crate) const fn keeps_until(&self) -> Instant {
        self.transfer_policy.rests_until()
    }

    pub(crate) const fn is_stopping(&self) -> bool {
        self.is_stopping
    }

    /// The target of the transfer in progress.
    pub(crate) fn target<'a>(&'a self, raft: &'a RaftReplica) -> Option<&'a NodeId> {
        self.drain.as_ref().map(|drain| &drain.to).or_else(|| raft.voter().transfer_target())
    }

    /// When [`transfer_if_better`](Self::transfer_if_better) is due next.
    pub(crate) fn deadline(&self, raft: &RaftReplica) -> Option<Instant> {
        raft.is_leading().then_some(self.check_at)
    }

    /// This node was elected.
    pub(crate) fn begin(&mut self, now: Instant, config: &election::Config) {
        self.transfer_policy.begin(now, config);
        self.apply_lags = ApplyLags::default();
        self.commit_before = NOT_CHECKED;
        self.commit_earlier = NOT_CHECKED;
        self.check_at = now + config.election_min / 2;
    }

    /// Checks regularly whether another voter should lead. Returns whether a transfer began.
    pub(crate) fn transfer_if_better(
        &mut self,
        now: Instant,
        raft: &mut RaftReplica,
        peers: &Peers,
    ) -> bool {
        if now < self.check_at {
            return false;
        }
        self.apply_lags.record(now, transfer_candidates(raft).map(|(id, _)| id), raft);
        let trails = self.apply_lags.leader_trails(now, raft);
        let hang = self.disk_hang(now, raft);
        let health = peers.health_of(raft.me());
        let unfit = hang.is_some_and(|hang| hang.duration >= hang.patience)
            || health >= HealthDigest::Degraded
            || trails;
        self.check_at = now + raft.config().election_min / 2;
        self.measure_followers(now, hang.is_some(), raft);
        let mut targets = self.transfer_targets(raft);
        targets.retain(|(id, _)| !self.apply_lags.follower_trails(id, raft));
        if trails {
            // Even a degraded node is better than one that applies nothing.
            let applied = raft.applier().applied().index;
            targets.retain(|(id, _)| ApplyLags::applied_by(id, raft) > applied);
        } else {
            // A node in no better health is no target, even with a higher priority.
            let limit = health.max(HealthDigest::Degraded);
            targets.retain(|(id, _)| peers.health_of(id) < limit);
        }
        self.commit_earlier = self.commit_before;
        self.commit_before = raft.log().commit();
        if self.is_stopping || self.target(raft).is_some() {
            return false;
        }
        let own = LeaderHealth { priority: own_priority(raft), unfit };
        let target = self.transfer_policy.choose_target(now, raft.config(), own, &targets);
        let Some(to) = target else { return false };
        let why = if unfit { TransferReason::Unwell } else { TransferReason::Preferred };
        self.transfer(now, to, why, raft);
        true
    }

    /// The best transfer target: one whose state machine doesn't trail, then healthy before degraded, then by highest
    /// priority, then by highest applied index, then by lowest name.
    fn best_transfer_target(&self, raft: &RaftReplica, peers: &Peers) -> Option<NodeId> {
        let targets = self.transfer_targets(raft).into_iter().rev();
        let best = targets.max_by_key(|(id, priority)| {
            let is_healthy = peers.health_of(id) < HealthDigest::Degraded;
            let is_current = !self.apply_lags.follower_trails(id, raft);
            (is_current, is_healthy, *priority, ApplyLags::applied_by(id, raft))
        });
        best.map(|(id, _)| id)
    }

    /// Candidates that keep up, ordered by name.
    fn transfer_targets(&self, raft: &RaftReplica) -> Vec<(NodeId, u8)> {
        let fit = transfer_candidates(raft).filter(|(id, _)| self.keeps_up(id, raft));
        fit.map(|(id, priority)| (id.clone(), priority)).collect()
    }

    /// Whether `id` responds and holds the commit index of the last check.
    fn keeps_up(&self, id: &NodeId, raft: &RaftReplica) -> bool {
        let holds = |peer: Progress| {
            peer.id == *id
                && peer.state == PeerState::Streaming
                && peer.durable >= self.commit_before
                && !is_loading(&peer, raft)
        };
        raft.voter().hears(id) && raft.replicator().progress().any(holds)
    }

    /// Whether `id` will probably hold the newest entries soon: it responds, and holds the commit
    /// index of the check before the last. Entries committed since may still be on their way.
    pub(crate) fn follows_closely(&self, id: &NodeId, raft: &RaftReplica) -> bool {
        let earlier = self.commit_earlier;
        let holds = |peer: Progress| peer.id == *id && peer.durable >= earlier;
        let keeps_up = || raft.voter().hears(id) && raft.replicator().progress().any(holds);
        // A new leader has not checked any peer yet.
        raft.reaches(id) && (earlier == NOT_CHECKED || keeps_up())
    }

    fn transfer(&mut self, now: Instant, to: NodeId, why: TransferReason, raft: &mut RaftReplica) {
        self.why = why;
        self.drain =
            Some(Drain { to: to.clone(), last: raft.log().tip().index, until: now + DRAIN_MAX });
        if !self.transfer_if_drained(now, raft) && !mutant!("log-ignores-the-drain") {
            // The log begins its part now. It takes no more writes, and keeps leading even if its vote has moved.
            raft.replicate(now, replication::Input::TransferLeadership { to });
        }
    }

    /// Starts the transfer in the election once the accepted writes are applied, or waiting for that is pointless.
    /// Returns whether it did. If this node no longer leads, the election reports the transfer as failed.
    pub(crate) fn transfer_if_drained(&mut self, now: Instant, raft: &mut RaftReplica) -> bool {
        let Some(drain) = &self.drain else { return false };
        let is_drained = !raft.state().runs_batches()
            || raft.applier().reaches(drain.last)
            || mutant!("hands-over-before-replies");
        let is_pointless = !raft.is_leading()
            || raft.is_diverged()
            || now >= drain.until
            || raft.state().lag().is_stuck()
            || self.apply_lags.leader_trails(now, raft);
        if !is_drained && !is_pointless {
            return false;
        }
        let Some(Drain { to, .. }) = self.drain.take() else { return false };
        raft.vote(now, election::Input::TransferLeadership { to });
        true
    }

    /// A client asks this leader to transfer its leadership. Returns the answer, or `None` if the client
    /// waits for the end of the transfer.
    pub(crate) fn requested(
        &mut self,
        now: Instant,
        to: Option<NodeId>,
        raft: &mut RaftReplica,
        peers: &Peers,
    ) -> Option<Answer> {
        if to.as_ref() == Some(raft.me()) {
            let leader = raft.me().clone();
            let term = raft.voter().term();
            return Some(Answer::TransferCompleted { leader, term });
        }
        let current = self.target(raft).cloned();
        if let Some(target) = &current
            && to.as_ref().is_some_and(|to| to != target)
        {
            return Some(Answer::Failed(Failure::TransferInProgress));
        }
        let trails = |id: &NodeId| self.apply_lags.follower_trails(id, raft);
        if current.is_none() && to.as_ref().is_some_and(trails) {
            return Some(Answer::Failed(Failure::TransferTimedOut));
        }
        let best = || self.best_transfer_target(raft, peers).filter(|id| !trails(id));
        let any = || transfer_candidates(raft).map(|(id, _)| id).find(|id| !trails(id)).cloned();
        let target = match &to {
            Some(to) => transfer_candidates(raft).any(|(id, _)| id == to).then(|| to.clone()),
            None => current.clone().or_else(best).or_else(any),
        };
        if target.is_none() && !self.transfer_vote(now, to.as_ref(), raft, peers) {
            return Some(Answer::Failed(Failure::NoTransferTarget));
        }
        self.is_requested = true;
        // If the vote is moving already, leadership follows it without another transfer.
        if let Some(target) = target
            && current.is_none()
            && !self.votes(raft, peers).is_given_away()
        {
            self.transfer(now, target, TransferReason::Asked, raft);
        }
        None
    }

    /// The reason for the transfer that the election began.
    pub(crate) const fn reason(&self) -> TransferReason {
        self.why
    }

    /// The transfer ended.
    pub(crate) fn transfer_ended(&mut self, now: Instant, failed: bool, config: &election::Config) {
        self.is_requested = false;
        match self.why {
            TransferReason::Preferred if failed => self.transfer_policy.failed(now, config),
            TransferReason::Unwell if failed => self.transfer_policy.failed_urgently(now, config),
            _ => {}
        }
    }

    /// A node that stops resigns, whether its transfer succeeded or not.
    pub(crate) fn resign_if_stopping(&self, now: Instant, raft: &mut RaftReplica) {
        if self.is_stopping {
            raft.vote(now, election::Input::Resign);
        }
    }

    /// The node stops: transfers leadership, if a target exists. Returns whether a transfer of leadership or
    /// of the vote began.
    pub(crate) fn stop(&mut self, now: Instant, raft: &mut RaftReplica, peers: &Peers) -> bool {
        self.is_stopping = true;
        let votes = self.votes(raft, peers);
        if !raft.is_leading() || self.target(raft).is_some() || votes.is_given_away() {
            return false;
        }
        // A target that does not keep up would block writes for longer than an election takes.
        if let Some(target) = self.best_transfer_target(raft, peers)
            && !votes.are_needed()
        {
            self.transfer(now, target, TransferReason::Stopping, raft);
            return true;
        }
        self.transfer_after_vote(now, raft, peers)
    }

    /// After [`stop`](Self::stop): resigns, unless the transfer is under way or no other node could lead.
    pub(crate) fn resign_before_stop(&self, now: Instant, raft: &mut RaftReplica, peers: &Peers) {
        // The only voter commits its last writes.
        let is_alone = raft.configuration().has_quorum(|id| id == raft.me());
        let leads = raft.voter().role() == Role::Leader;
        let keeps_leading = is_alone || (leads && self.is_transferring(raft, peers));
        if !keeps_leading {
            raft.vote(now, election::Input::Resign);
        }
    }

    /// Whether this stopping node still waits for another leader, or for another voter to take over
    /// its vote.
    pub(crate) fn is_transferring(&self, raft: &RaftReplica, peers: &Peers) -> bool {
        let is_needed = || self.is_stopping && self.votes(raft, peers).are_needed();
        self.target(raft).is_some() || is_needed()
    }
}

/// The transfer of the vote: see [`Votes`].
impl LeadershipTransfer {
    pub(crate) const fn votes<'a>(&self, raft: &'a RaftReplica, peers: &'a Peers) -> Votes<'a> {
        Votes { raft, peers, is_managed: self.is_managed, is_stopping: self.is_stopping }
    }

    /// Starts moving the only vote to `to`, or to the best replica; leadership follows it. Returns `false`
    /// if no node can take it now.
    fn transfer_vote(
        &self,
        now: Instant,
        to: Option<&NodeId>,
        raft: &mut RaftReplica,
        peers: &Peers,
    ) -> bool {
        // A node that trails or has priority 0 leads only if no other node can.
        let votes = self.votes(raft, peers);
        let fit = votes.successors().filter(|(id, member)| {
            let is_suitable = member.priority > 0 && !self.apply_lags.follower_trails(id, raft);
            (is_suitable || (self.is_stopping && !mutant!("stops-with-the-only-vote")))
                && to.is_none_or(|to| to == *id)
                && self.follows_closely(id, raft)
        });
        let Some((target, _)) = fit.max_by_key(|(_, member)| member.priority) else { return false };
        let own = (raft.me().clone(), MemberKind::Replica);
        let change = Change::Recast { kinds: [own, (target.clone(), MemberKind::Voter)].into() };
        let keeps_quorum = Members::new(raft, peers).keeps_quorum(&change).is_ok();
        if keeps_quorum {
            raft.change_unasked(now, change);
        }
        keeps_quorum
    }

    /// Transfers leadership to the node that has the vote. A stopping node also starts the vote
    /// transfer here, because the other node may have been unreachable when the stop began. Returns
    /// whether it started one of them.
    pub(crate) fn transfer_after_vote(
        &mut self,
        now: Instant,
        raft: &mut RaftReplica,
        peers: &Peers,
    ) -> bool {
        if self.target(raft).is_some() {
            return false;
        }
        if !self.votes(raft, peers).is_given_away() {
            return self.is_stopping && self.transfer_vote(now, None, raft, peers);
        }
        if raft.configuration().is_joint() {
            return false;
        }
        let Some(target) = self.best_transfer_target(raft, peers) else { return false };
        let why = match (self.is_stopping, self.is_requested) {
            (true, _) => TransferReason::Stopping,
            (false, true) => TransferReason::Asked,
            (false, false) => TransferReason::Moved,
        };
        self.transfer(now, target, why, raft);
        true
    }

    /// If this node stops and is one of two voters: the leader, which it must ask to take its vote away, and
    /// that change.
    pub(crate) fn vote_to_return(
        &mut self,
        now: Instant,
        raft: &RaftReplica,
        peers: &Peers,
    ) -> Option<(NodeId, Change)> {
        if !self.is_stopping || !self.votes(raft, peers).has_one_to_return() {
            return None;
        }
        if now < self.return_vote_at {
            return None;
        }
        let leader = raft.leader()?;
        self.return_vote_at = now + raft.config().election_min;
        let kinds = [(raft.me().clone(), MemberKind::Replica)].into();
        Some((leader.clone(), Change::Recast { kinds }))
    }
}

/// This node's priority in the configuration, which is also what other members see. If each node used
/// its local setting, two nodes could each prefer the other.
fn own_priority(raft: &RaftReplica) -> u8 {
    match raft.configuration().member(raft.me()) {
        Some(member) if !mutant!("priority-of-the-start") => member.priority,
        _ => raft.config().priority,
    }
}

/// Voters that the configuration lets lead and that this node reaches, with their priority.
fn transfer_candidates(raft: &RaftReplica) -> impl Iterator<Item = (&NodeId, u8)> {
    let configuration = raft.configuration();
    let others = configuration.ids().filter(|id| *id != raft.me());
    others
        .filter(|id| configuration.is_electable(id) && raft.reaches(id))
        .filter_map(|id| Some((id, configuration.member(id)?.priority)))
}

/// Whether `peer` is loading a large state, so that it would refuse to campaign. It has then applied less than the log
/// has dropped.
fn is_loading(peer: &Progress, raft: &RaftReplica) -> bool {
    raft.log().snapshot().is_some_and(is_detached) && peer.commit.next() < raft.log().first_index()
}

/// How long a transfer waits for the leader's state machine.
pub(crate) const DRAIN_MAX: Duration = STUCK;
/// Stands for the commit index before the first check.
const NOT_CHECKED: LogIndex = LogIndex(u64::MAX);
