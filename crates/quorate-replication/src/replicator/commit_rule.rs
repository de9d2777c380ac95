//! The commit rule: when a leader advances the commit index, and how a node raises and persists it.

use quorate_core::{LogIndex, LogView, NodeId, Outbox, mutant};

use crate::io::Output;
use crate::replicator::Replicator;
use crate::replicator::peer::Peer;

impl Replicator {
    /// Commits the entries that a quorum holds, if the last of them is of this leader's term. An
    /// entry of an earlier term may be on a majority and still be replaced (Ongaro and Ousterhout
    /// 2014, figure 8).
    pub(super) fn advance_commit(&mut self, out: &mut Outbox<Output>) {
        let Some(leading) = &mut self.leading else { return };
        if leading.commit_from.is_some_and(|from| self.now < from) {
            return;
        }
        leading.commit_from = None;
        let own = if mutant!("leader-counts-undurable-self") {
            self.log.tip().index
        } else {
            self.log.durable().index
        };
        let held = |id: &NodeId| {
            if *id == self.me {
                return own;
            }
            leading.find_peer(id).map_or(LogIndex::ZERO, Peer::matched)
        };
        let reached = self.log.committable(self.log.configuration().committed(held), held);
        let own_term = reached >= leading.first || mutant!("commit-older-term-by-counting");
        if reached <= self.log.commit() || !own_term {
            return;
        }
        let newly = self.log.sizes(self.log.commit(), reached);
        leading.uncommitted_bytes = leading.uncommitted_bytes.saturating_sub(newly);
        leading.notice_at.get_or_insert(self.now + self.config.commit_notice_after);
        self.raise_commit(reached, out);
    }
}

impl Replicator {
    /// Notes that a record on its way to the disk shows `index` as committed.
    pub(crate) fn commit_persisted(&mut self, index: LogIndex) {
        self.marked = self.marked.max(index);
        if self.marked >= self.log.commit() {
            self.mark_at = None;
        }
    }

    pub(crate) fn raise_commit(&mut self, index: LogIndex, out: &mut Outbox<Output>) {
        self.log.set_commit(index);
        self.continue_trimming();
        self.mark_at.get_or_insert(self.now + self.config.commit_mark_after);
        if !self.snapshot_asked
            && let Some(at) = self.snapshot_due()
        {
            self.snapshot_asked = true;
            out.push(Output::SnapshotWanted { at });
        }
        out.push(Output::Committed(index));
    }
}
