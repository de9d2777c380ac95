//! What a node does when its state differs from that of a quorum: it resigns, abandons its disk and rejoins.

use quorate_core::{DiskLossRisk, Instant, LogIndex, NodeId, Outbox, Record};
use quorate_election::{self as election};

use crate::effect::Effect;
use crate::event::NodeEvent;
use crate::replica::raft::RaftReplica;

impl RaftReplica {
    /// The state of a peer was found to differ from that of this leader.
    pub(crate) fn peer_differs(&mut self, peer: NodeId, at: LogIndex, out: &mut Outbox<Effect>) {
        self.states_differ += 1;
        out.push(Effect::Event(NodeEvent::StatesDiffer { peer, at }));
    }

    /// The state of this node differs from that of a quorum.
    pub(crate) fn diverged(&mut self, at: LogIndex, out: &mut Outbox<Effect>) {
        self.states_differ += 1;
        self.diverged_at = Some(at);
        if self.disk_loss_risk().is_some() {
            out.push(Effect::Event(NodeEvent::Diverged { at, leaves: false }));
        }
    }

    /// After a divergence a leader resigns. If no other voter has the whole log, this node is elected
    /// again, serves no reads, and transfers its leadership as soon as another voter has the log.
    pub(crate) fn resigns_after_divergence(&mut self, now: Instant) -> bool {
        let resigns = self.is_diverged()
            && !self.disk_trust.is_abandoned()
            && self.is_leading()
            && !self.leads_diverged;
        if resigns {
            self.vote(now, election::Input::Resign);
        }
        resigns
    }

    /// After a divergence: abandons the disk as soon as the others have a quorum without this node. It
    /// then rejoins without data, since its snapshots may be wrong as well. Until then its vote and its
    /// log are still valid and may be needed.
    pub(crate) fn rejoin_if_diverged(&mut self, out: &mut Outbox<Effect>) {
        let Some(at) = self.diverged_at else { return };
        if self.disk_trust.is_abandoned() {
            return;
        }
        match self.disk_loss_risk() {
            None => {
                self.replace_disk(Record::Reset, out);
                self.disk_trust.abandon();
                out.push(Effect::Event(NodeEvent::Diverged { at, leaves: true }));
            }
            Some(DiskLossRisk::UnnamedDisk) => self.strand(),
            Some(DiskLossRisk::Quorum | DiskLossRisk::OnlyCopy) => {}
        }
    }
}
