//! [`Lifecycle`]: an ephemeral node's side of leaving, and of a lost majority.

use std::time::Duration;

use quorate_core::{
    Change, ChangeRefused, ClusterId, Instant, Lane, LogView as _, Outbox, Rng, mutant,
};
use quorate_dist_state::{Answer, Failure, Request};

use super::{CREATE, DRAINED, LAST_LOG, LEAVING, SUPERSEDED};
use crate::peers::Peers;
use crate::raft::RaftReplica;
use crate::status::CUT_OFF;
use crate::{Effect, PeerMessage};

/// After this long without a leader, a node offers its data for a recovery.
const LEADERLESS_MAX: Duration = Duration::from_secs(30);
/// While a recovered cluster runs, its nodes contact this one more often.
const SUPERSEDED_FOR: Duration = Duration::from_secs(120);
const ASK_EVERY: Duration = Duration::from_millis(200);

/// The state of an ephemeral node.
#[derive(Debug)]
pub(crate) struct Lifecycle {
    /// The ID of a cluster that this node creates.
    new_cluster: ClusterId,
    /// The number of its requests for removal.
    request: u64,
    removal: Removal,
    leaderless_since: Option<Instant>,
    /// Until when this node believes that its cluster was recovered elsewhere.
    superseded_until: Option<Instant>,
    /// The value of the tag [`LAST_LOG`].
    published: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Removal {
    NotWanted,
    /// With the time of the next request.
    Wanted(Instant),
    Committed,
}

impl Lifecycle {
    pub(crate) fn new(seed: u64, request: u64) -> Self {
        let mut rng = Rng::stream(seed, "new cluster");
        let new_cluster =
            ClusterId(u128::from(rng.next_u64()) << 64 | u128::from(rng.next_u64().max(1)));
        Self {
            new_cluster,
            request,
            removal: Removal::NotWanted,
            leaderless_since: None,
            superseded_until: None,
            published: None,
        }
    }

    /// Whether this tag is one of the inputs that only ephemeral nodes take.
    pub(crate) fn takes(name: &str) -> bool {
        name == LEAVING || name == CREATE
    }

    /// Handles such an input. Returns the ID and first index of the cluster, if it is the order to create one.
    pub(crate) fn ordered(
        &mut self,
        now: Instant,
        name: String,
        value: String,
        peers: &mut Peers,
    ) -> Option<(ClusterId, u64)> {
        if name == CREATE {
            return Some((self.new_cluster, value.parse().ok()?));
        }
        if value == DRAINED && self.removal == Removal::NotWanted {
            self.removal = Removal::Wanted(now);
        }
        // The room for tags is small, and this one matters more than a warning.
        peers.set_tag(now, CUT_OFF.to_owned(), None);
        peers.set_tag(now, name, Some(value));
        None
    }

    /// Whether the cluster no longer needs this node.
    pub(crate) fn has_left(&self, raft: &RaftReplica) -> bool {
        let (configuration, me) = (raft.configuration(), raft.me());
        let loses_vote = configuration.members.get(me).is_none_or(|me| !me.kind.votes());
        match self.removal {
            Removal::NotWanted => false,
            // A node without a log cannot have been chosen as a successor.
            Removal::Wanted(_) => {
                configuration.is_empty()
                    || (configuration.is_joint() && loses_vote && mutant!("leaves-during-joint"))
                    || (!configuration.votes(me) && mutant!("learner-leaves-at-once"))
            }
            Removal::Committed => true,
        }
    }

    /// Handles `answer` if it is one to a request for removal, and returns whether it is.
    pub(crate) fn answered(&mut self, id: u64, answer: &Answer) -> bool {
        let is_removed = matches!(
            answer,
            Answer::Changed { .. }
                | Answer::Failed(Failure::Change(ChangeRefused::UnknownNode { .. }))
        );
        if id == self.request && is_removed && self.removal != Removal::NotWanted {
            self.removal = Removal::Committed;
        }
        id == self.request
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        let ask_at = if let Removal::Wanted(at) = self.removal { Some(at) } else { None };
        let offer_at = self
            .leaderless_since
            .filter(|_| self.published.is_none())
            .map(|since| since + LEADERLESS_MAX);
        [ask_at, offer_at, self.superseded_until].into_iter().flatten().min()
    }

    /// Call this after every step of the node.
    pub(crate) fn step(
        &mut self,
        now: Instant,
        raft: &RaftReplica,
        peers: &mut Peers,
        out: &mut Outbox<Effect>,
    ) {
        if matches!(self.removal, Removal::Wanted(at) if at <= now) {
            self.removal = Removal::Wanted(now + ASK_EVERY);
            self.ask_for_removal(raft, out);
        }
        let last_log = self.last_log(now, raft, peers);
        if last_log != self.published {
            self.published.clone_from(&last_log);
            peers.set_tag(now, LAST_LOG.to_owned(), last_log);
        }
    }

    /// Asks every peer, because a node that was removed no longer hears who leads.
    fn ask_for_removal(&self, raft: &RaftReplica, out: &mut Outbox<Effect>) {
        if raft.configuration().votes(raft.me()) && raft.leader().is_some() {
            return;
        }
        for peer in raft.connected().keys() {
            // A container that restarts with its directory must be able to join again.
            let request =
                Request::Change(Change::Remove { id: raft.me().clone(), may_return: true });
            let message = PeerMessage::Forward { id: self.request, wait_ms: 5_000, request };
            out.push(Effect::Send { to: peer.clone(), lane: Lane::Urgent, message });
        }
    }

    /// The value of the tag [`LAST_LOG`].
    fn last_log(&mut self, now: Instant, raft: &RaftReplica, peers: &mut Peers) -> Option<String> {
        let foreign = peers.take_foreign();
        if raft.leader().is_some() || raft.cluster().is_none() {
            (self.leaderless_since, self.superseded_until) = (None, None);
            return None;
        }
        // Another cluster of this name may be the recovered one, so do not offer a second recovery beside it.
        self.leaderless_since.take_if(|_| foreign.is_some());
        let since = *self.leaderless_since.get_or_insert(now);
        self.superseded_until.take_if(|until| *until <= now);
        // Only a recovery moves a member to another cluster. Later, its successors take over the contact.
        if foreign.is_some_and(|id| {
            self.superseded_until.is_some() || raft.configuration().member(&id).is_some()
        }) {
            self.superseded_until = Some(now + SUPERSEDED_FOR);
        }
        match self.superseded_until {
            Some(_) => Some(SUPERSEDED.to_owned()),
            None => (now >= since + LEADERLESS_MAX).then(|| raft.log().tip().to_string()),
        }
    }
}
