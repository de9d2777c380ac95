//! Inputs and outputs of the [`Replicator`](crate::Replicator).

use bytes::Bytes;
use quorate_core::{
    Change, ChangeRefused, Lane, LeadershipProof, LogId, LogIndex, NodeId, Record, Snapshot,
    StateDigest, Term,
};

use crate::message::{Message, SnapshotHead};

/// Identifies a proposal in its answer; chosen by the owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ProposalId(pub u64);

/// Identifies a read in its answer; chosen by the owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ReadId(pub u64);

/// An event for the [`Replicator`](crate::Replicator).
#[derive(Debug)]
pub enum Input {
    /// This node was elected. It appends an entry of its term and replicates its log.
    Lead(LeadershipProof),
    /// This node no longer leads: its voter promised a later term, or resigned.
    StepDown,
    /// A message arrived. Its term has been shown to the voter.
    Received {
        /// The sender.
        from: NodeId,
        /// The message.
        message: Message,
    },
    /// The record with the entry or snapshot `tip`, and every record before it, is on this node's
    /// disk.
    Persisted {
        /// The last entry of the [`Record::Entries`] or [`Record::Snapshot`].
        tip: LogId,
    },
    /// Append a command.
    Propose {
        /// Identifies the request in its answer.
        id: ProposalId,
        /// The command, encoded.
        command: Bytes,
    },
    /// Change the cluster membership.
    Change {
        /// Identifies the request in its answer.
        id: ProposalId,
        /// The change.
        change: Change,
    },
    /// All members can read this format. The leader appends the entry that begins it, such as
    /// [`Payload::Format3`](quorate_core::Payload::Format3), if its log is in the preceding format
    /// and it has committed an entry of its term.
    BeginFormat(u32),
    /// A linearizable read. The answer is the index that must be applied first.
    Read {
        /// Identifies the request in its answer.
        id: ReadId,
    },
    /// A read that the leader may serve by its lease. Without a lease it is handled as
    /// [`Read`](Self::Read).
    LeaseRead {
        /// Identifies the request in its answer.
        id: ReadId,
    },
    /// A snapshot of this node's state machine, made by [`crate::Log::snapshot_of`].
    Snapshotted(Snapshot),
    /// The result of [`SnapshotHead::of`] for the preceding snapshot, computed elsewhere. Without
    /// it the replicator computes it when it first sends the snapshot, which takes about 0.2 ms per
    /// MB.
    Described(SnapshotHead),
    /// The digest of this node's state machine, taken right after
    /// [`Payload::Compare`](quorate_core::Payload::Compare) was applied. A node that sends no
    /// digests is left out of the comparison.
    Digested(StateDigest),
    /// Begins a leadership transfer. The leader refuses proposals until
    /// [`CancelTransfer`](Self::CancelTransfer). [`Output::CaughtUp`] tells when the target may
    /// campaign.
    TransferLeadership {
        /// The transfer target.
        to: NodeId,
    },
    /// The leadership transfer failed: this leader accepts proposals again.
    CancelTransfer,
    /// This node is connected to the peer. A leader probes the peer's log at once.
    PeerConnected(NodeId),
    /// The connection to the peer is lost, and with it the messages in flight.
    PeerLost(NodeId),
    /// The connection to the peer is lost, and the peer's host reports that its process has exited.
    PeerGone(NodeId),
}

/// An action for the owner. Actions are carried out in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Write a record to the journal. Commands that a record truncates come before it, in a
    /// [`Record::Rejected`].
    Persist(Record),
    /// Send to a peer.
    Send {
        /// The receiver.
        to: NodeId,
        /// The priority. Messages of one lane keep their order.
        lane: Lane,
        /// The message.
        message: Message,
        /// Whether the message may be sent before the records that were pushed ahead of it, in this
        /// step or an earlier one, are durable. A [`PersistBarrier`](quorate_core::PersistBarrier)
        /// holds all others back.
        ///
        /// True for a leader's appends and snapshot chunks. They say nothing about the leader's own
        /// disk: the leader counts itself only when its entries are durable, and its term was
        /// durable at a quorum before it led.
        ///
        /// True for probes and their replies. A reply says that no later term had been promised
        /// *when the probe arrived*. A later leader needs a promise that this node makes
        /// afterwards. An earlier leader cannot commit past the quorum that elected the prober.
        ///
        /// False for every message about a follower's log.
        overtakes: bool,
    },
    /// The command was appended and is not committed yet. It took effect if `at` is still the entry
    /// at its index when that index commits. For a membership change, `at` is the entry that
    /// completes the change: after a joint configuration the one that leaves it.
    Proposed {
        /// The proposal.
        id: ProposalId,
        /// The entry.
        at: LogId,
    },
    /// The command was not appended. It had no effect and will have none.
    Refused {
        /// The proposal.
        id: ProposalId,
        /// The reason.
        why: ProposeRefused,
    },
    /// The membership change was not appended. It had no effect and will have none.
    ChangeRefused {
        /// The proposal.
        id: ProposalId,
        /// The reason; `None` if this node does not lead.
        why: Option<ChangeRefused>,
    },
    /// The committed configuration has no vote for this node, which led until now. Its voter must
    /// resign. The entries that this node appended are on their way to the others.
    Removed,
    /// The read may be answered once all entries up to `index` are applied.
    ReadAt {
        /// The read.
        id: ReadId,
        /// The lowest applied index that the read may see.
        index: LogIndex,
    },
    /// The read failed: this node does not lead, or too many reads wait.
    ReadRefused {
        /// The read.
        id: ReadId,
    },
    /// The commit index rose to this value. The owner applies the entries up to it, each once. They
    /// are on the disks of a quorum, perhaps not on this node's disk.
    Committed(LogIndex),
    /// Replace the state of the state machine by this snapshot. Continue with the entry after
    /// [`Snapshot::last`].
    Install(Snapshot),
    /// A message of the term's leader arrived.
    LeaderHeard {
        /// The leader.
        leader: NodeId,
        /// Its term.
        term: Term,
    },
    /// A follower answered this leader in this term.
    PeerHeard {
        /// The follower.
        peer: NodeId,
    },
    /// The transfer target has this log on its disk, and all of it is committed. So every proposal
    /// is answered before the leader changes.
    CaughtUp {
        /// The transfer target.
        peer: NodeId,
    },
    /// This node stopped leading. Its open proposals are in the log. They take effect if their
    /// entries are committed.
    Deposed,
    /// The log is larger than its limits: answer with [`Input::Snapshotted`] soon. Comes before the
    /// [`Committed`](Self::Committed) that exceeded the limit.
    SnapshotWanted {
        /// The best index for the snapshot; any later index will do. All replicas get the same
        /// index. So a follower that received half of one leader's snapshot can continue with the
        /// next leader's.
        at: LogIndex,
    },
    /// This replica's state differs from the state that a quorum computed from the same log. Its
    /// memory or disk is damaged, or its state machine is not deterministic. Stop serving clients;
    /// see [`Replicator::has_diverged`](crate::Replicator::has_diverged).
    Diverged {
        /// The index at which the digests differed.
        at: LogIndex,
    },
    /// The states of this leader and of `peer` differ. If a quorum agrees on one of them, the log
    /// soon shows which state is right.
    StatesDiffer {
        /// The peer.
        peer: NodeId,
        /// The index at which the digests were taken.
        at: LogIndex,
    },
    /// A peer sent a message that no correct peer of this cluster can send. The message was
    /// ignored. Count it and raise an alarm.
    Distrusted {
        /// The peer.
        peer: NodeId,
        /// The violation.
        why: Distrust,
    },
}

/// Why a proposal was refused. It had no effect and will have none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ProposeRefused {
    /// Another node leads, or no node does.
    #[error("this node is not the leader; send the request to the leader")]
    NotLeading,
    /// A leadership transfer is under way. Try again when it is over.
    #[error("a leadership transfer is in progress; try again in a moment")]
    LeadershipTransfer,
    /// Too many entries wait for their commit, or for the leader's own disk. Try again later.
    #[error("too many uncommitted entries; try again later")]
    Overloaded,
    /// The command is larger than [`Config::command_bytes`](crate::Config::command_bytes).
    #[error("the command is larger than `command_bytes`; split it")]
    TooLarge,
}

/// A violation of the protocol by a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Distrust {
    /// The peer leads without an entry that is committed here, or has reused the id of one. Both happen only after disks
    /// have lost acknowledged writes. This node takes no further entries or snapshots.
    #[error(
        "its entry at {at} differs from the committed one here, so it has lost acknowledged writes. This node may \
         hold their only copy: stop it, and keep its data directory"
    )]
    CommittedDiffers {
        /// The index.
        at: LogIndex,
    },
    /// The peer leads the term in which this node leads.
    #[error("two leaders in term {term}")]
    SecondLeader {
        /// The term.
        term: Term,
    },
    /// The peer's entries are not consecutive, or their term or time goes back.
    #[error("malformed entries")]
    Malformed,
    /// The peer treats this data node as a witness, or this witness as a data node.
    #[error(
        "it treats this data node as a witness, or this witness as a data node: remove the member, \
         and add it again with the right kind"
    )]
    OtherKind,
    /// The snapshot is larger than [`Config::snapshot_bytes`](crate::Config::snapshot_bytes).
    #[error("the leader's snapshot is larger than `snapshot_bytes`; raise it on this node")]
    SnapshotTooLarge,
}
