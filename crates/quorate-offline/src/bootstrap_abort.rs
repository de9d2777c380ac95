//! Aborts a bootstrap that cannot finish: withdraws the proposal that this node accepted.

use std::fmt;

use quorate_core::{
    BootstrapBallot, BootstrapPromise, BootstrapProposal, ClusterId, Disk, Identity, LogView as _,
    Record,
};
use quorate_storage::{Journal, Options};

use crate::data_dir::{Contents, log_of, read};
use crate::error::OfflineError;

/// A prepared abort of a bootstrap; nothing has changed yet. Locks the data directory.
///
/// A bootstrap needs the acceptance of every node that its proposal names. If one of them is gone
/// permanently, the others wait forever, and a new proposer must continue with any proposal that was
/// accepted. So each of these nodes, and each seed, has to withdraw its acceptance.
pub struct BootstrapAbort {
    disk: Box<dyn Disk>,
    identity: Identity,
    promise: BootstrapPromise,
}

impl BootstrapAbort {
    /// Reads the data directory on `disk`.
    ///
    /// # Errors
    ///
    /// [`OfflineError::Born`] if the node has a cluster, or the reason why the directory cannot be
    /// read.
    pub fn prepare(mut disk: Box<dyn Disk>) -> Result<Self, OfflineError> {
        let Contents { identity, recovered, .. } = read(&mut *disk)?;
        let has_log = !log_of(&identity, &recovered).log().configuration().is_empty();
        if has_log || identity.cluster != ClusterId::NONE {
            return Err(OfflineError::Born { cluster: identity.cluster });
        }
        Ok(Self { disk, identity, promise: recovered.promise })
    }

    /// The identity of the node that owns the directory.
    #[must_use]
    pub const fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The accepted proposal; `None` if there is nothing to withdraw.
    #[must_use]
    pub fn accepted(&self) -> Option<&BootstrapProposal> {
        self.promise.accepted.as_ref().map(|(_, proposal)| proposal)
    }

    /// Withdraws the accepted proposal, durably, and keeps the promised ballot.
    ///
    /// # Errors
    ///
    /// [`OfflineError::Write`]: run it again.
    pub fn carry_out(self) -> Result<(), OfflineError> {
        // Higher than all ballots of the aborted rounds, and lower than all later ones. If a
        // proposer of an aborted round still runs, its messages can no longer be accepted.
        let round = self.promise.promised.round.saturating_add(1);
        let promised = BootstrapBallot { round, priority: 0, proposer: None };
        let (mut journal, _) = Journal::open(self.disk, Options::default())?;
        journal.write(&Record::BootstrapPromise(BootstrapPromise { promised, accepted: None }))?;
        journal.mark_durable()?;
        Ok(())
    }
}

impl fmt::Debug for BootstrapAbort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BootstrapAbort").field("promise", &self.promise).finish_non_exhaustive()
    }
}
