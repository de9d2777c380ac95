//! The log's part of a leadership transfer: the leader appends nothing new until the transfer
//! target has the whole log.

use quorate_core::{LogView as _, NodeId, Outbox, mutant};

use crate::io::Output;
use crate::replicator::Replicator;

impl Replicator {
    /// Whether a leadership transfer is under way. Meanwhile proposals are refused.
    #[must_use]
    pub fn is_transferring_leadership(&self) -> bool {
        self.leading.as_ref().is_some_and(|leading| leading.transfer_target.is_some())
    }

    /// Begins a transfer. From now on the leader appends only the end of its lease: a target that
    /// lacked an entry would lose the election.
    pub(crate) fn transfer_leadership(&mut self, to: NodeId) {
        let Some(leading) = &mut self.leading else { return };
        leading.transfer_target = Some((to, false));
        self.flush_at = Some(self.now);
        self.end_lease();
    }

    /// The transfer failed: accepts proposals again and continues a delayed membership change.
    pub(crate) fn cancel_transfer(&mut self) {
        if let Some(leading) = &mut self.leading
            && !mutant!("never-leads-on")
        {
            leading.transfer_target = None;
            self.flush_at = Some(self.now);
        }
    }

    /// Reports once that the target has the whole log and that all of it is committed.
    pub(crate) fn check_transfer_target(&mut self, out: &mut Outbox<Output>) {
        let tip = self.log.tip().index;
        let commit = self.log.commit();
        let Some(leading) = &mut self.leading else { return };
        let Some((target, false)) = &leading.transfer_target else { return };
        let target = target.clone();
        let has_all = leading.find_peer(&target).is_some_and(|peer| peer.matched() == tip);
        if (has_all && commit == tip) || mutant!("hands-over-to-one-that-lags") {
            leading.transfer_target = Some((target.clone(), true));
            out.push(Output::CaughtUp { peer: target });
        }
    }
}
