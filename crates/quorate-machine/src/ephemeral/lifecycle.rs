//! [`Lifecycle`]: how an ephemeral node leaves its cluster.

use std::time::Duration;

use quorate_core::{Change, ChangeRefused, Instant, Lane, Outbox};
use quorate_kv::{Answer, Failure, Request};

use super::LeavePhase;
use crate::effect::Effect;
use crate::message::PeerMessage;
use crate::replica::raft::RaftReplica;

const ASK_EVERY: Duration = Duration::from_millis(200);

/// The state of an ephemeral node.
#[derive(Debug)]
pub(crate) struct Lifecycle {
    /// The ID that all its requests for removal carry.
    request: u64,
    removal: Removal,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Removal {
    NotWanted,
    /// With the time of the next request.
    Wanted(Instant),
    Committed,
}

impl Lifecycle {
    pub(crate) const fn new(request: u64) -> Self {
        Self { request, removal: Removal::NotWanted }
    }

    /// The node is shutting down, and has reached `phase`. Once it has drained, it asks for its removal.
    pub(crate) fn leaving(&mut self, now: Instant, phase: LeavePhase) {
        if phase == LeavePhase::Drained && self.removal == Removal::NotWanted {
            self.removal = Removal::Wanted(now);
        }
    }

    /// Whether the cluster no longer needs this node.
    pub(crate) fn has_left(&self, raft: &RaftReplica) -> bool {
        match self.removal {
            Removal::NotWanted => false,
            // A node without a log cannot have been chosen as a successor.
            Removal::Wanted(_) => raft.configuration().is_empty(),
            Removal::Committed => true,
        }
    }

    /// Handles `answer` if it is the response to a request for removal, and returns whether it is.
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

    pub(crate) const fn deadline(&self) -> Option<Instant> {
        if let Removal::Wanted(at) = self.removal { Some(at) } else { None }
    }

    /// Call this after every step of the node.
    pub(crate) fn step(&mut self, now: Instant, raft: &RaftReplica, out: &mut Outbox<Effect>) {
        if matches!(self.removal, Removal::Wanted(at) if at <= now) {
            self.removal = Removal::Wanted(now + ASK_EVERY);
            self.ask_for_removal(raft, out);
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
}
