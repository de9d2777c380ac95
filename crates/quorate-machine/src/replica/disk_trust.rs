//! [`DiskTrust`]: whether this node's disk holds everything that the node promised from it.
//!
//! When a node starts, its peers report which of its promises they remember. If its disk was restored from an old
//! copy, the node therefore notices that before it votes.

use quorate_core::{DiskId, Instant, NodeId, Outbox, Rng, Token, mutant};
use quorate_election::{PeerMemory, RollbackCheck, RollbackCheckInput, RollbackCheckOutput};
use quorate_replication::{self as replication, Permission};

use crate::message::PeerMessage;

/// Whether this node's disk can be trusted, and the promises that peers made from theirs.
#[derive(Debug)]
pub(crate) struct DiskTrust {
    rollback_check: RollbackCheck,
    /// The id that the disk gets if it must not be trusted.
    next_disk: DiskId,
    /// The record with the new id, until it is durable.
    renamed_with: Option<Token>,
    /// Whether the new id is durable.
    is_renamed: bool,
    /// Whether the disk is abandoned: no message may depend on it any more.
    is_abandoned: bool,
    is_stranded: bool,
}

impl DiskTrust {
    pub(crate) fn new(rollback_check: RollbackCheck, seed: u64) -> Self {
        Self {
            rollback_check,
            next_disk: DiskId(Rng::stream(seed, "disk").next_u64().max(1)),
            renamed_with: None,
            is_renamed: false,
            is_abandoned: false,
            is_stranded: false,
        }
    }

    /// Whether the disk can be trusted.
    pub(crate) const fn is_trusted(&self) -> bool {
        self.rollback_check.is_over()
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.rollback_check.deadline()
    }

    pub(crate) const fn next_disk(&self) -> DiskId {
        self.next_disk
    }

    pub(crate) const fn is_renamed(&self) -> bool {
        self.is_renamed
    }

    pub(crate) const fn is_abandoned(&self) -> bool {
        self.is_abandoned
    }

    pub(crate) const fn is_stranded(&self) -> bool {
        self.is_stranded
    }

    /// The record with the new id is on its way to the disk.
    pub(crate) fn renamed_with(&mut self, record: Option<Token>) {
        self.renamed_with = record.or(self.renamed_with);
    }

    /// All records up to `token` are durable.
    pub(crate) fn persisted(&mut self, token: Token) {
        self.is_renamed |= self.renamed_with.is_some_and(|record| record <= token);
    }

    pub(crate) const fn abandon(&mut self) {
        self.is_abandoned = true;
    }

    /// The disk can neither be trusted nor get a new id.
    pub(crate) const fn strand(&mut self) {
        self.is_abandoned = true;
        self.is_stranded = true;
    }

    /// Remembers the promises that a peer made from its disk.
    pub(crate) fn remember(&mut self, from: &NodeId, disk: DiskId, message: &PeerMessage) {
        use replication::Message as Log;
        match message {
            PeerMessage::Election(message) => self.rollback_check.heard(from, disk, message),
            PeerMessage::Replication(Log::Appended { term, matched, .. })
                if !mutant!("copies-not-remembered") =>
            {
                let promised = PeerMemory { term: *term, voted: false, held: *matched };
                self.rollback_check.note(from, disk, promised);
            }
            _ => {}
        }
    }

    pub(crate) fn step(
        &mut self,
        now: Instant,
        input: RollbackCheckInput,
        log: &replication::Log,
    ) -> Outbox<RollbackCheckOutput> {
        let mut outputs = Outbox::new();
        self.rollback_check.step(now, input, log, &mut outputs);
        outputs
    }

    pub(crate) fn wake(
        &mut self,
        now: Instant,
        log: &replication::Log,
    ) -> Outbox<RollbackCheckOutput> {
        let mut outputs = Outbox::new();
        self.rollback_check.wake(now, log, &mut outputs);
        outputs
    }
}

impl Permission for DiskTrust {
    /// No record is written to an abandoned disk: the node must restart with the new id.
    fn may_write(&self) -> bool {
        !self.is_abandoned
    }

    fn may_send_to(&self, peer: &NodeId) -> bool {
        !self.is_abandoned && self.rollback_check.may_send_to(peer)
    }
}
