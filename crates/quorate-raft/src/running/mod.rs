//! [`Raft`]: the handle of a state machine that runs on tokio.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::{Disk as _, LogView as _, NodeId, RestoreError};
use quorate_election::Voter;
use quorate_replication::{
    End, PeerState, Progress, ProposeError, ReadError, Replicated, ReplicationStartError, Running,
};
use quorate_storage::FileDisk;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

mod options;

pub use options::Options;

use crate::deep_stack::with_enough_stack;
use crate::election_adapter::Elected;
use crate::encoded_state_machine::{EncodedStateMachine, active_version, finalization};
use crate::state_machine::{StateMachine, decode, encode_command};
use crate::supervision::{CHECKED, Supervision};

/// A state machine on several nodes, which elect a leader. Clones refer to the same node; dropping the last
/// one stops it.
///
/// The leader serves commands and reads. If it fails, the others elect a new leader, which has every
/// acknowledged command.
///
/// All async methods are cancel safe unless they say otherwise.
pub struct Raft<S: StateMachine> {
    running: Running<EncodedStateMachine<S>, Elected>,
    /// The longest time that a leadership transfer takes.
    transfer_max: Duration,
    within: Duration,
    drop_fields: Arc<[String]>,
}

/// Why [`Raft::apply`] returned no reply.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ApplyError {
    /// The command cannot be encoded, or not decoded again, so it had no effect.
    #[error("the command cannot be encoded")]
    Encoding(#[source] RestoreError),
    /// The command was not acknowledged. The error tells whether it may have taken effect.
    #[error(transparent)]
    NotConfirmed(#[from] ProposeError),
    /// The command took effect, but this version of the program cannot read the reply.
    #[error("the command took effect, but its reply cannot be read")]
    UnreadableReply(#[source] RestoreError),
    /// The command needs a version that is not active yet, so it had no effect.
    #[error(
        "the command needs version {required}, but {active} is active: call `finalize_upgrade` once all nodes support it"
    )]
    UpgradePending {
        /// The version that the command needs.
        required: u32,
        /// The active version.
        active: u32,
    },
    /// The command needs a certain version, and the active one could not be read. The command had no effect.
    #[error("cannot read the active version of the state machine")]
    VersionUnknown(#[source] ReadError),
}

impl<S: StateMachine> Raft<S> {
    /// Opens the data directory and the port, and runs a node on the current tokio runtime. `state` is the
    /// state before the first command, the same on all nodes. It must never change, not even in a later build: it isn't
    /// stored, so a node without a snapshot replays its log onto the `state` that it is given.
    ///
    /// # Errors
    ///
    /// The error says how to fix the problem. Nothing is left running.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future before it is ready leaves nothing running.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime with time and network, and if a newer version of the program wrote a
    /// command in the data directory that this one cannot read.
    pub async fn start(options: Options, state: S) -> Result<Self, ReplicationStartError> {
        let Options { log, election, data_dir, drop_fields } = options;
        election
            .validate()
            .map_err(|error| ReplicationStartError::Leadership(error.to_string()))?;
        let transfer_max = election.election_max * 2;
        let lead = |me: &NodeId, ballot, rng, now| {
            Elected(Voter::new(me.clone(), election, ballot, rng, now).skipping_stalls(now))
        };
        let is_checked = spawn_blocking(move || mark_if_new(&data_dir)).await;
        let supervision = Supervision {
            refuses_loss: is_checked
                .map_err(|error| ReplicationStartError::Disk(error.to_string()))??,
            drop_fields: drop_fields.clone(),
            ..Supervision::default()
        };
        let running =
            Running::start(log, EncodedStateMachine::supervised(state, supervision), lead).await?;
        Ok(Self { running, transfer_max, within: WITHIN, drop_fields: drop_fields.into() })
    }

    /// The same node with a different timeout for calls. The default is 5 s.
    #[must_use]
    pub fn within(&self, within: Duration) -> Self {
        Self { within, ..self.clone() }
    }

    /// The name of this node.
    #[must_use]
    pub fn id(&self) -> &NodeId {
        self.running.id()
    }

    /// The leader that this node knows.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        self.running.leader()
    }

    /// Waits until this node knows a leader; `None` if this node stops first.
    pub async fn wait_for_leader(&self) -> Option<NodeId> {
        self.running.watch(|node, _| node.leader().cloned()).await
    }

    /// Applies a command on all nodes, and returns its reply. Only the leader accepts commands.
    ///
    /// # Errors
    ///
    /// [`ApplyError`] tells whether the command may have taken effect.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel the command.
    pub async fn apply(&self, command: S::Command) -> Result<S::Reply, ApplyError> {
        let required = S::required_version(&command);
        let command =
            encode_command::<S>(&command, &self.drop_fields).map_err(ApplyError::Encoding)?;
        if required > 1 {
            let active = self.running.read(active_version, self.within).await;
            let active = active.map_err(ApplyError::VersionUnknown)?;
            if active < required {
                return Err(ApplyError::UpgradePending { required, active });
            }
        }
        let reply = self.running.propose(command, self.within).await?;
        with_enough_stack(&reply, decode).map_err(ApplyError::UnreadableReply)
    }

    /// Activates [`StateMachine::VERSION`], and returns the active version. Call it on the leader, and only when all nodes
    /// run this program: a node with a lower version stops.
    ///
    /// # Errors
    ///
    /// [`ApplyError`]. It is safe to call this again.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel the upgrade.
    pub async fn finalize_upgrade(&self) -> Result<u32, ApplyError> {
        if S::VERSION <= 1 {
            return Ok(1);
        }
        let reply = self.running.propose(finalization(S::VERSION), self.within).await?;
        decode(&reply).map_err(ApplyError::UnreadableReply)
    }

    /// Reads the state, with every command that was acknowledged before this call. Only the leader can serve
    /// it. `read` runs on the task that applies commands, so it must be short.
    ///
    /// # Panics
    ///
    /// If `read` does.
    ///
    /// # Cancel safety
    ///
    /// Safe: `read` may still run once, without effect.
    pub async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&S) -> T + Send + 'static,
    ) -> Result<T, ReadError> {
        self.running.read(move |state| read(state), self.within).await
    }

    /// Transfers the leadership from this node to `to`. Returns whether `to` was seen to lead.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the transfer may still happen.
    pub async fn transfer_leadership(&self, to: &NodeId) -> bool {
        let is_asked = self.running.nominate(to.clone()).await;
        let leads = timeout(self.transfer_max, self.running.wait_for_leader(to));
        is_asked && leads.await.unwrap_or(false)
    }

    /// The replication below this handle: changes of the members, writes that wait for all copies, and the
    /// progress of each replica.
    #[must_use]
    pub const fn replication(&self) -> &Running<EncodedStateMachine<S>, Elected> {
        &self.running
    }

    /// Transfers the leadership if this node leads, stops, and waits until the port and the data directory
    /// are free.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the node may keep running until its last handle is dropped.
    pub async fn stop(self) -> End {
        let next = self.running.watch(|node, _| Some(successor(node)));
        if let Ok(Some(Some(next))) = timeout(self.transfer_max, next).await {
            self.transfer_leadership(&next).await;
        }
        self.running.stop().await
    }

    /// Waits until the node has stopped, and returns the reason.
    pub async fn ended(&self) -> End {
        self.running.ended().await
    }
}

/// The node that should lead next, if this one leads: the target of the current transfer, or the best one.
fn successor<S: quorate_core::RawStateMachine>(node: &Replicated<S, Elected>) -> Option<NodeId> {
    if !node.is_leading() {
        return None;
    }
    let voter = &node.leadership().0;
    if let Some(target) = voter.transfer_target() {
        return Some(target.clone());
    }
    let members = node.log().configuration();
    let may_lead = |peer: &Progress| {
        let follows = peer.state == PeerState::Streaming && voter.hears(&peer.id);
        follows && members.is_electable(&peer.id)
    };
    let peers = node.replicator().progress().filter(may_lead);
    peers.max_by_key(|peer| peer.durable).map(|peer| peer.id)
}

impl<S: StateMachine> Clone for Raft<S> {
    fn clone(&self) -> Self {
        Self { running: self.running.clone(), drop_fields: self.drop_fields.clone(), ..*self }
    }
}

impl<S: StateMachine> fmt::Debug for Raft<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Raft").field("id", self.id()).finish_non_exhaustive()
    }
}

/// The default timeout of a call.
const WITHIN: Duration = Duration::from_secs(5);

/// Marks a directory without data as checked, before the start writes any. Returns whether it has the mark.
fn mark_if_new(data_dir: &Path) -> Result<bool, ReplicationStartError> {
    let mut disk = FileDisk::open(data_dir)?;
    let mut mark = || {
        let mut names = disk.names()?;
        names.retain(|name| !name.starts_with('.'));
        if !names.is_empty() {
            return Ok(names.iter().any(|name| name == CHECKED));
        }
        disk.open(CHECKED)?.sync()?;
        disk.sync_names().map(|()| true)
    };
    mark().map_err(|error: std::io::Error| ReplicationStartError::Disk(error.to_string()))
}
