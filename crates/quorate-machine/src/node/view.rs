//! What drivers, tests and checks can see of a [`NodeMachine`].

use std::any::Any;
use std::time::Duration;

use quorate_core::{Instant, LogId, MemberKind, NodeId};
use quorate_election::Voter;
use quorate_membership::Membership;
use quorate_replication::{self as replication, Replicator};

use super::NodeMachine;
use super::collect_status::status_of;
use crate::applier::StateImage;
use crate::cluster::leadership_transfer::DRAIN_MAX;
use crate::cluster::members::Members;
use crate::cluster::state_cap::other_cap;
use crate::cluster::vote_transfer::VOTE_MOVES_MAX;
use crate::event::NodeEvent;
use crate::limit_usage::{LimitUsage, memory_row};
use crate::memory_limit::MemoryLimit;
use crate::replica::apply_lag::APPLY_BEHIND;
use crate::requests::read_view::ReadView;
use crate::state_machine::NamedStateMachine;
use crate::status::NodeStatus;

impl NodeMachine {
    /// The status of the node now.
    #[must_use]
    pub fn status(&self) -> NodeStatus {
        let waits_for = self.lacking_next_format().cloned().collect();
        let bootstrap = self.bootstrapping.status(&self.peers);
        status_of(&self.raft, &self.peers, bootstrap, waits_for, self.requests.open())
    }

    const fn members(&self) -> Members<'_> {
        Members::new(&self.raft, &self.peers)
    }

    /// The shared state as far as it is applied.
    #[must_use]
    pub const fn store(&self) -> &quorate_kv::Store {
        self.raft.applier().store()
    }

    /// The last entry that the shared state contains.
    #[must_use]
    pub const fn applied(&self) -> LogId {
        self.raft.applier().applied()
    }

    /// The state of the program's state machine. `None` until it is activated, on a witness, and while this
    /// node repairs its state.
    #[must_use]
    pub fn own_state(&self) -> Option<&dyn Any> {
        let applier = self.raft.applier();
        let is_complete = self.raft.has_state() && applier.store().state_machine().is_some();
        if !is_complete || !applier.is_whole() {
            return None;
        }
        applier.own().map(NamedStateMachine::state)
    }

    /// The active version of the program's state machine; `None` until it is activated here.
    #[must_use]
    pub fn state_machine_version(&self) -> Option<u32> {
        self.raft.applier().active_version()
    }

    /// The log, for tests and checks.
    #[must_use]
    pub const fn log(&self) -> &replication::Log {
        self.raft.log()
    }

    /// The progress of each replica, as this leader reports it; empty on other nodes.
    #[must_use]
    pub fn replicas(&self, now: Instant) -> Vec<replication::Replica> {
        self.raft.replicas(now)
    }

    /// The replication, which knows the progress of each peer.
    #[must_use]
    pub const fn replicator(&self) -> &Replicator {
        self.raft.replicator()
    }

    /// The election, for tests and checks.
    #[must_use]
    pub const fn voter(&self) -> &Voter {
        self.raft.voter()
    }

    /// The gossip membership, for tests and checks.
    #[must_use]
    pub const fn membership(&self) -> &Membership {
        self.peers.membership()
    }

    /// Whether this node is a witness.
    #[must_use]
    pub const fn is_witness(&self) -> bool {
        self.raft.is_witness()
    }

    /// The error that prevents the node from continuing; the driver must stop it.
    #[must_use]
    pub fn failure(&self) -> Option<&quorate_core::RestoreError> {
        self.raft.state().failure().map(|why| &why.error)
    }

    /// How many records the journal has not confirmed yet.
    #[must_use]
    pub fn records_in_flight(&self) -> usize {
        self.raft.records_in_flight()
    }

    /// The format in force, from 2 to 4. The next one is activated once every member has shown that it reads it. Until
    /// then, refuse commands that need it, and name [`Self::lacking_next_format`] in the error.
    #[must_use]
    pub const fn format(&self) -> u32 {
        self.raft.log().format()
    }

    /// The members that this node does not reach, or that do not report by gossip that they read the next format.
    /// Empty in the newest format.
    pub fn lacking_next_format(&self) -> impl Iterator<Item = &NodeId> {
        self.members().lacking_next_format()
    }

    /// The members that do not run the state machine of this program, as far as this node knows, or that
    /// it does not reach. The state machine is activated once there are none. Witnesses do not need it.
    pub fn lacking_state_machine(&self) -> impl Iterator<Item = &NodeId> {
        self.members().lacking_state_machine()
    }

    /// Whether the disk can be trusted: it holds everything that the reachable peers remember of
    /// this node's promises. Until then the node does not vote and acknowledges nothing.
    #[must_use]
    pub const fn is_disk_trusted(&self) -> bool {
        self.raft.disk_trust().is_trusted()
    }

    /// Whether the driver must restart the node. Either the disk has a new id, which the handshakes must name, because
    /// it was restored from an old copy or its state [diverged](Self::has_diverged). Or the state
    /// [is damaged](NodeEvent::StateDamaged) in memory, and must be loaded from the disk again.
    #[must_use]
    pub const fn must_restart(&self) -> bool {
        self.raft.disk_trust().is_renamed() || self.raft.state().is_damaged()
    }

    /// Whether the disk was restored from an old copy or its state diverged, but the configuration
    /// names no disk for this node ([`DiskLossRisk::UnnamedDisk`](quorate_core::DiskLossRisk::UnnamedDisk)),
    /// so it cannot rejoin by itself. The driver must stop the node permanently and report the reason.
    #[must_use]
    pub const fn is_stranded(&self) -> bool {
        self.raft.disk_trust().is_stranded()
    }

    /// Whether this node's state differs from the one that a quorum computed from the same log, or from its own digest.
    #[must_use]
    pub const fn has_diverged(&self) -> bool {
        self.raft.replicator().has_diverged() || self.raft.state().is_damaged()
    }

    /// How long a leader's disk may hang before another voter should lead: the longest election
    /// timeout, or 3 times as long as the followers take.
    #[must_use]
    pub fn disk_patience(&self, now: Instant) -> Duration {
        self.leadership.disk_patience(now, &self.raft)
    }

    /// The time before which this leader doesn't look for a better one, because an earlier transfer failed.
    #[must_use]
    pub const fn keeps_leadership_until(&self) -> Instant {
        self.leadership.keeps_until()
    }

    /// Whether this stopping node still waits for another leader, or for another voter to take over
    /// its vote.
    #[must_use]
    pub fn is_transferring_leadership(&self) -> bool {
        self.leadership.is_transferring(&self.raft, &self.peers)
    }

    /// How long a stopping node waits until another node leads: the longest election timeout, 3 s more if the others
    /// have no quorum without this node, and 5 s more if its state machine has commands to finish first.
    #[must_use]
    pub fn transfer_patience(&self) -> Duration {
        let mut patience = self.raft.config().election_max;
        let state = self.raft.state();
        let has_commands = !is_state_whole(self) || self.requests.has_open();
        if state.runs_batches() && has_commands && !state.lag().is_stuck() {
            patience += DRAIN_MAX;
        }
        let is_needed = self.leadership.votes(&self.raft, &self.peers).are_needed();
        if is_needed {
            patience += VOTE_MOVES_MAX;
        }
        patience
    }

    /// Whether this ephemeral node has drained, and its removal is committed.
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.lifecycle.as_ref().is_some_and(|lifecycle| lifecycle.has_left(&self.raft))
    }

    /// Whether this stopping node still waits for another leader, or for the outcome of writes.
    #[must_use]
    pub fn is_finishing(&self) -> bool {
        // A node that was removed never learns whether its last entries are committed.
        let is_applying =
            if self.has_left() { !is_state_whole(self) } else { self.raft.state().is_finishing() };
        let has_open = self.leadership.is_stopping() && (self.requests.has_open() || is_applying);
        self.is_transferring_leadership() || has_open
    }
}

/// For reads on other threads; `None` if this node must not serve any from its state.
#[must_use]
pub fn read_view(machine: &NodeMachine) -> Option<ReadView> {
    if machine.leadership.is_stopping() {
        return None;
    }
    machine.requests.read_view(&machine.raft)
}

/// From now on, commands of the program's state machine run in [`Effect::Decode`](crate::Effect::Decode), outside of the node's loop.
pub const fn run_commands_in_batches(machine: &mut NodeMachine) {
    machine.raft.use_batches();
}

/// From now on, large states are never encoded as a whole. The driver must use
/// [`encode_for_node`](crate::internal::encode_for_node), and carry out [disk tasks](crate::Effect::Disk).
pub fn stream_large_states(machine: &mut NodeMachine) {
    machine.raft.stream_large_states();
}

/// From now on, this node refuses writes while it leads if the state would outgrow `limit`.
pub fn limit_memory(machine: &mut NodeMachine, limit: MemoryLimit) {
    machine.raft.limit_catch_up(limit.catch_up_bytes());
    machine.requests.limit_memory(limit);
}

/// From now on, this node takes no entries or snapshots, because it holds writes that its cluster has lost.
pub fn freeze_log(machine: &mut NodeMachine) {
    machine.raft.freeze_log();
}

/// How much of its memory limit this node needs; `None` if it has none.
#[must_use]
pub fn memory_usage(machine: &NodeMachine) -> Option<LimitUsage> {
    let limit = machine.requests.memory_limit()?;
    Some(memory_row(limit.needed_for(machine.store()), limit.bytes()))
}

/// A member that doesn't agree with this node's cap on the size of the state, with its own cap unless it is away.
#[must_use]
pub fn other_state_cap(machine: &NodeMachine) -> Option<(&NodeId, Option<u64>)> {
    other_cap(&machine.raft, &machine.peers)
}

/// Whether the program's state machine has made no progress for a minute, while that of another member keeps up.
///
/// A command that blocks everywhere would block again, and restarting all nodes at once can lose ephemeral data.
#[must_use]
pub fn apply_needs_restart(machine: &NodeMachine) -> bool {
    let keeps_up = |id| {
        machine.peers.membership().member(id).is_some_and(|member| {
            let tags = &member.info.tags;
            member.state.is_live()
                && tags.kind != MemberKind::Witness
                && !tags.extra.contains_key(APPLY_BEHIND)
        })
    };
    machine.raft.state().lag().is_hopeless() && machine.raft.configuration().ids().any(keeps_up)
}

/// Whether the program's state machine is running commands that were committed only a moment ago.
#[must_use]
pub fn is_applying_on_time(machine: &NodeMachine) -> bool {
    let runs_batch = !is_state_whole(machine) && !machine.raft.applier().is_unloaded();
    runs_batch && !machine.raft.state().lag().is_behind()
}

/// Whether no batch of commands is in progress and no snapshot is being loaded, so that the state can be read or copied.
#[must_use]
pub const fn is_state_whole(machine: &NodeMachine) -> bool {
    machine.raft.applier().is_whole()
}

/// Why a live node cannot be in one cluster with this one, if the reason is its state machine.
#[must_use]
pub fn state_machine_conflict(machine: &NodeMachine) -> Option<NodeEvent> {
    machine.requests.activation().conflict()
}

/// A copy of the state, which shares its memory; `None` if this node has no complete state.
pub fn copy_state(machine: &NodeMachine) -> Option<StateImage> {
    (machine.raft.has_state() && is_state_whole(machine)).then(|| machine.raft.applier().image())
}

/// The lock tickets that the entries after `index` changed; `None` if there were too many, or if a snapshot has replaced
/// the state.
pub fn tickets_after(
    machine: &NodeMachine,
    index: quorate_core::LogIndex,
) -> Option<impl Iterator<Item = &(bytes::Bytes, quorate_kv::FencingToken)> + Clone> {
    machine.raft.state().recent_tickets().after(index)
}

/// How long ago the oldest overdue key should have been deleted; zero if there is none.
#[must_use]
pub fn expiry_lag(machine: &NodeMachine, now: Instant) -> Duration {
    let Some(earliest) = machine.raft.applier().earliest_deadline() else { return Duration::ZERO };
    Duration::from_micros(machine.replicator().cluster_time(now).0.saturating_sub(earliest.0))
}

/// How many bytes of snapshots and entries the journal may hold at once, for a state of the current size.
#[must_use]
pub fn journal_bytes_max(machine: &NodeMachine) -> u64 {
    machine.raft.state().journal_bytes_max()
}
