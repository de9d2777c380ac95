//! [`FirstState`]: the state with which one node creates a cluster.

use quorate_core::internal::SnapshotSource;
use quorate_core::{ClusterId, Configuration, DiskId, LogId, Member, Term};
use quorate_kv::{Limits, Revision};

use super::Applier;
use super::split_snapshot::SplitSnapshot;
use crate::applier::lazy_snapshot::is_large;
use crate::applier::snapshot_format::try_encode;
use crate::applier::split_snapshot::split_snapshot;
use crate::state_machine::NamedStateMachine;
use crate::status::NodeStatus;

/// A new cluster with one member: see [`NodeInput::Create`](crate::NodeInput::Create).
#[derive(Debug, Clone)]
pub struct FirstState {
    pub(crate) cluster: ClusterId,
    pub(crate) term: Term,
    pub(crate) snapshot: SnapshotSource,
}

impl PartialEq for FirstState {
    fn eq(&self, other: &Self) -> bool {
        (self.cluster, self.snapshot.last()) == (other.cluster, other.snapshot.last())
    }
}

impl Eq for FirstState {}

/// The node that creates a cluster, and the numbers with which it begins.
#[derive(Debug, Clone, Copy)]
pub struct Creator<'a> {
    /// Its status.
    pub status: &'a NodeStatus,
    /// Its disk.
    pub disk: DiskId,
    /// The first leader gets a higher term.
    pub term: Term,
    /// The lowest log index and revision, above those of all earlier clusters.
    pub index: u64,
}

impl FirstState {
    /// An empty cluster.
    ///
    /// # Errors
    ///
    /// The reason why `creator` cannot lead it.
    pub fn empty(cluster: ClusterId, creator: Creator<'_>) -> Result<Self, String> {
        Self::with_state(cluster, creator, Applier::new(Limits::default()))
    }

    /// A cluster with the state of a backup. This takes time in proportion to its size.
    ///
    /// # Errors
    ///
    /// The reason why this program cannot read the backup.
    pub fn restored(
        cluster: ClusterId,
        creator: Creator<'_>,
        backup: SplitSnapshot,
        state_machine: Option<NamedStateMachine>,
    ) -> Result<Self, String> {
        let mut state = Applier::new(Limits::default()).with(state_machine);
        state.install_split(backup).map_err(|why| why.error.0)?;
        Self::with_state(cluster, creator, state)
    }

    fn with_state(
        cluster: ClusterId,
        Creator { status, disk, term, index: lowest }: Creator<'_>,
        mut state: Applier,
    ) -> Result<Self, String> {
        let me = status.neighbours.get(&status.node).ok_or("the node is still starting")?;
        let member = Member {
            kind: me.tags.kind,
            priority: me.tags.priority,
            address: me.address.clone(),
            disk,
        };
        let members = Configuration::of_members([(status.node.clone(), member)].into());
        if !members.may_lead(&status.node) {
            return Err("this node can never lead".to_owned());
        }
        // The clock may be behind that of the cluster which wrote a backup.
        let index = lowest.max(state.applied().index.0 + 1);
        let revision = lowest.max(state.store().revision().0 + 1);
        state.reset(LogId::new(0, index), Revision(revision), members);
        let image = state.image();
        let snapshot = if is_large(&image) {
            split_snapshot(image).map_err(|why| why.to_string())?.into_source(drop)
        } else {
            try_encode(image).map_err(|why| why.to_string())?.into()
        };
        Ok(Self { cluster, term, snapshot })
    }
}
