//! The events of a node, and their texts for people and programs.

use std::time::Duration;

use quorate_core::{BootEpoch, ClusterId, DiskId, LogId, LogIndex, NodeId, Term};
use quorate_membership::Event as MemberEvent;
use quorate_wire::TOO_OLD;
use tracing::Level;

/// Events of a node, for logs and listeners.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum NodeEvent {
    /// Another node is primary, or the first one. After its start, a node also reports the present primary, without `from`.
    PrimaryChanged {
        /// The primary before.
        from: Option<NodeId>,
        /// The new primary.
        to: NodeId,
        /// The reason in words.
        reason: String,
    },
    /// This node was elected leader.
    BecameLeader {
        /// The term.
        term: Term,
    },
    /// This node follows. `leader` is `None` until this node has heard one.
    BecameFollower {
        /// The term.
        term: Term,
        /// The leader.
        leader: Option<NodeId>,
    },
    /// The cluster was created, and this node is one of its first members.
    Founded {
        /// The id of the cluster.
        cluster: ClusterId,
    },
    /// Alarm: a second cluster of the same name was created. A seed lost its disk, or the lists of
    /// seeds differ. This node stays in its own cluster.
    TwoClusters {
        /// This node's cluster.
        ours: ClusterId,
        /// The other cluster.
        theirs: ClusterId,
    },
    /// Gossip shows a process whose release is too old to run beside this one. The driver must refuse its connections.
    OlderRelease {
        /// The node.
        peer: NodeId,
        /// Its process.
        boot: BootEpoch,
    },
    /// A change of a gossip member, or a problem that gossip found.
    Member(MemberEvent),
    /// This leader transfers its leadership; writes wait until the end of the transfer.
    TransferStarted {
        /// The target.
        to: NodeId,
        /// The reason.
        why: TransferReason,
    },
    /// The transfer succeeded: the target leads.
    TransferCompleted {
        /// The new leader.
        to: NodeId,
        /// Its term.
        term: Term,
    },
    /// A transfer failed within an election timeout.
    TransferFailed {
        /// The target.
        to: NodeId,
    },
    /// This node reaches no majority: reported at once by a leader, by others after another
    /// election timeout.
    QuorumLost,
    /// This node reaches a majority again.
    QuorumRegained,
    /// The state was replaced by the leader's snapshot.
    Installed {
        /// The last entry in the snapshot.
        last: LogId,
    },
    /// A connected member lost its disk and runs on another one. Its votes and acknowledgements do
    /// not count. A leader with autopilot makes it a learner if the other voters have a quorum;
    /// otherwise remove the member and add it again.
    AnotherDisk {
        /// The member.
        peer: NodeId,
        /// The disk that the configuration names.
        named: DiskId,
        /// The disk that it runs on.
        disk: DiskId,
    },
    /// This node's disk was restored from an old copy: a peer remembers more than it holds.
    RestoredFromOldCopy {
        /// The peer that remembers more.
        witness: NodeId,
        /// Whether the node restarts as one that lost its disk and becomes a learner. If not, the
        /// others have no quorum without it, so it continues with its data.
        leaves: bool,
    },
    /// The state of this node differs from the one that a quorum computed from the same log: its
    /// memory is damaged, or there is a bug. The node serves no reads from this state.
    Diverged {
        /// The log index at which the states were compared.
        at: LogIndex,
        /// Whether the node restarts now as one that lost its disk, and copies the state of the
        /// others. If not, they have no quorum without it, and it waits until they have.
        leaves: bool,
    },
    /// The states of this leader and of `peer` differ. The state that a quorum shares is right, and
    /// the node with the other state rejoins by itself. Without such a quorum an operator must
    /// decide.
    StatesDiffer {
        /// The peer.
        peer: NodeId,
        /// The log index at which the states were compared.
        at: LogIndex,
    },
    /// A peer broke the protocol. Its message changed nothing here.
    Distrusted {
        /// The peer.
        peer: NodeId,
        /// The violation.
        why: quorate_replication::Distrust,
    },
    /// Writes in this node's log were rolled back, and may have been acknowledged at the level
    /// `eventual`. The node keeps them, so that an operator can have them written again. Reported
    /// once the loss is certain, and after each start.
    Rejected {
        /// The id of the batch: see [`Request::Rejected`](quorate_kv::Request::Rejected).
        id: LogId,
        /// The number of writes.
        writes: usize,
    },
    /// Too many rolled-back writes were kept, so the oldest batch was dropped. Its writes are lost.
    RejectedForgotten {
        /// The id that the batch had.
        id: LogId,
        /// The number of writes.
        writes: usize,
    },
    /// A node does not have the state machine of this node's program, or has one that this node does not
    /// have. They cannot be in one cluster. If one of them doesn't support the active version, both names end with a
    /// version.
    OtherStateMachine {
        /// The node.
        peer: NodeId,
        /// The name of its state machine; empty if it has none.
        theirs: String,
        /// The name of this node's state machine; empty if it has none.
        ours: String,
    },
    /// The log was compacted up to this index.
    Compacted {
        /// The last entry of the snapshot.
        index: LogIndex,
    },
    /// While this node was taking a snapshot or a backup, it found that its state in memory doesn't match its digest. It
    /// made no copy, and restarts to load the state from its disk.
    StateDamaged,
    /// A health check of this node has a new status.
    CheckChanged {
        /// The name of the check.
        check: String,
        /// `healthy`, `degraded`, `unhealthy` or `unknown`.
        status: String,
        /// The reason for that status; may be empty.
        detail: String,
    },
    /// This new leader has found that the log missed some time, as it does while all nodes are down. That time counts
    /// towards the TTL of all existing keys.
    DowntimeCounted {
        /// The missed time.
        downtime: Duration,
    },
}

/// Why a leader transfers its leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransferReason {
    /// A client or operator asked for it.
    Asked,
    /// The node stops.
    Stopping,
    /// The target has a higher priority.
    Preferred,
    /// The leader's vote moved to the target.
    Moved,
    /// The leader's disk hangs, its state machine trails that of a follower, or it reports itself as degraded.
    Unwell,
}

/// The text of an event in the log, the API, `quoratectl events` and the dashboard.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct EventDescription {
    /// The type of the event in the API.
    pub name: &'static str,
    /// The level in the log. Events below `INFO` matter only to programs.
    pub level: Level,
    /// A sentence about the event, often followed by the next step of the operator.
    pub text: String,
}

impl NodeEvent {
    /// The other node that the event is about.
    #[must_use]
    pub const fn node(&self) -> Option<&NodeId> {
        match self {
            Self::Member(
                MemberEvent::Joined { id }
                | MemberEvent::Updated { id }
                | MemberEvent::Unreachable { id }
                | MemberEvent::Reachable { id }
                | MemberEvent::Dead { id }
                | MemberEvent::Left { id }
                | MemberEvent::Restarted { id }
                | MemberEvent::SeedListsDiffer { id, .. }
                | MemberEvent::ForeignCluster { id, .. },
            )
            | Self::OlderRelease { peer: id, .. }
            | Self::AnotherDisk { peer: id, .. }
            | Self::StatesDiffer { peer: id, .. }
            | Self::Distrusted { peer: id, .. }
            | Self::OtherStateMachine { peer: id, .. } => Some(id),
            _ => None,
        }
    }

    /// Describes the event for people.
    #[must_use]
    pub fn describe(&self) -> EventDescription {
        const ERROR: Level = Level::ERROR;
        const INFO: Level = Level::INFO;
        let (level, name, text) = match self {
            Self::PrimaryChanged { from: Some(from), to, reason } if from != to => {
                let text = format!("{to} is primary in place of {from}: {reason}");
                (INFO, "primary_changed", text)
            }
            Self::PrimaryChanged { to, reason, .. } => {
                (INFO, "primary_changed", format!("{to} is primary: {reason}"))
            }
            Self::CheckChanged { check, status, detail } => {
                let colon = if detail.is_empty() { "" } else { ": " };
                // Backquotes would mark a command.
                let text =
                    format!("the check {check} is {status}{colon}{detail}").replace('`', "'");
                (INFO, "check_changed", text)
            }
            Self::BecameLeader { term } => {
                (INFO, "became_leader", format!("this node is the leader in term {term}"))
            }
            Self::BecameFollower { term, leader: Some(leader) } => {
                (INFO, "became_follower", format!("{leader} is the leader in term {term}"))
            }
            Self::BecameFollower { leader: None, .. } => {
                (INFO, "became_follower", "this node is waiting for a leader".to_owned())
            }
            Self::TransferStarted { to, why } => {
                let text = format!("leadership moves to {to}, because {}", reason(*why));
                (INFO, "handing_over", text)
            }
            Self::TransferCompleted { to, .. } => {
                (INFO, "handed_over", format!("{to} has taken over the leadership"))
            }
            Self::TransferFailed { to } => {
                (INFO, "not_handed_over", format!("{to} did not take over the leadership"))
            }
            Self::QuorumLost => {
                let text = "this node cannot reach a majority of the voters";
                (INFO, "quorum_lost", text.to_owned())
            }
            Self::QuorumRegained => {
                let text = "this node can reach a majority of the voters again";
                (INFO, "quorum_regained", text.to_owned())
            }
            Self::Founded { cluster } => {
                (INFO, "founded", format!("the cluster was created, with the id {cluster}"))
            }
            Self::TwoClusters { ours, theirs } => {
                let text = format!(
                    "another cluster with the same name exists ({theirs}, this one is {ours}): its \
                     nodes are refused"
                );
                (ERROR, "two_clusters", text)
            }
            Self::OlderRelease { peer, .. } => {
                (ERROR, "older_release", format!("{peer} is refused, because {TOO_OLD}"))
            }
            Self::AnotherDisk { peer, .. } => describe_another_disk(peer),
            Self::RestoredFromOldCopy { witness, leaves } => describe_old_copy(witness, *leaves),
            Self::Diverged { at, leaves } => describe_diverged(*at, *leaves),
            Self::StateDamaged => describe_state_damaged(),
            Self::StatesDiffer { peer, at } => describe_states_differ(peer, *at),
            Self::Distrusted { peer, why } => {
                (ERROR, "distrusted", format!("{peer} violated the protocol: {why}"))
            }
            Self::Rejected { id, writes } => describe_rejected(*id, *writes),
            Self::RejectedForgotten { writes, .. } => describe_rejected_forgotten(*writes),
            Self::OtherStateMachine { peer, theirs, ours } => {
                let text = format!(
                    "{peer} has {}, and this node {}, so they cannot be in one cluster: start the \
                     same program on all nodes",
                    state_machine(theirs),
                    state_machine(ours)
                );
                (ERROR, "other_state_machine", text)
            }
            Self::DowntimeCounted { downtime } => describe_downtime(*downtime),
            Self::Installed { .. } => {
                let text = "this node received a copy of the data";
                (INFO, "snapshot_installed", text.to_owned())
            }
            Self::Compacted { index } => {
                let text = format!("a snapshot replaced the log up to index {index}");
                (Level::DEBUG, "log_compacted", text)
            }
            Self::Member(event) => describe_member(event),
        };
        EventDescription { name, level, text }
    }
}

/// The level, name and text of an [`EventDescription`].
type Parts = (Level, &'static str, String);

fn describe_another_disk(peer: &NodeId) -> Parts {
    let text = format!(
        "{peer} lost its disk, and has no vote until it is a member with the new one. \
         With `cluster.autopilot` and a quorum of the others the leader arranges that. \
         Otherwise remove {peer}, add it again, and promote it when it has the data"
    );
    (Level::WARN, "another_disk", text)
}

fn describe_old_copy(witness: &NodeId, leaves: bool) -> Parts {
    let next = if leaves {
        "It restarts as a node that lost its disk, and joins again by itself"
    } else {
        "The others have no quorum without this node, so it continues. The other voter \
         has the missing entries"
    };
    let text = format!(
        "the data directory of this node was restored from an old copy: {witness} \
         remembers more. {next}"
    );
    (Level::ERROR, "set_back", text)
}

fn describe_diverged(at: LogIndex, leaves: bool) -> Parts {
    let next = if leaves {
        "The node sets its data aside, restarts as a node that lost its disk, and joins \
         again by itself. If another node was restored from an old copy, keep the `aside-*` files, \
         which may hold the only copy of lost writes"
    } else {
        "The node serves no reads, and joins again as soon as the others have a quorum \
         without it. See docs/operations/recovery.md"
    };
    let text = format!(
        "the data of this node differed from that of a majority at log index {at}: \
         the memory of its machine may be damaged. {next}"
    );
    (Level::ERROR, "diverged", text)
}

fn describe_state_damaged() -> Parts {
    let text = "the data in the memory of this node is damaged, so reads may have returned wrong \
                values. The node restarts and loads its data from the disk. Test the memory of \
                its machine, and see docs/operations/recovery.md";
    (Level::ERROR, "state_damaged", text.to_owned())
}

fn describe_states_differ(peer: &NodeId, at: LogIndex) -> Parts {
    let text = format!(
        "the data of {peer} and this node differed at log index {at}. If a majority \
         has equal data, the other node joins again by itself. Otherwise see \
         docs/operations/recovery.md"
    );
    (Level::ERROR, "states_differ", text)
}

fn describe_rejected(id: LogId, writes: usize) -> Parts {
    let text = format!(
        "{writes} writes of this node were rolled back after another node was elected. \
         This matters only if clients use the level `eventual`, because no other write among \
         them was acknowledged. `quoratectl rolled-back show {}-{}` lists them",
        id.term.0, id.index.0
    );
    (Level::WARN, "writes_rejected", text)
}

fn describe_rejected_forgotten(writes: usize) -> Parts {
    let text = format!(
        "{writes} rolled-back writes are lost, because too many were stored. Write the \
         others again or discard them with `quoratectl rolled-back`"
    );
    (Level::ERROR, "rejected_forgotten", text)
}

fn describe_downtime(downtime: Duration) -> Parts {
    let text = format!("{} s of downtime count towards the TTL of all keys", downtime.as_secs());
    (Level::INFO, "downtime_counted", text)
}

fn describe_member(event: &MemberEvent) -> Parts {
    match event {
        MemberEvent::Joined { id } => (Level::INFO, "member_joined", format!("{id} joined")),
        MemberEvent::Unreachable { id } => {
            (Level::INFO, "member_unreachable", format!("{id} is not responding"))
        }
        MemberEvent::Reachable { id } => {
            (Level::INFO, "member_reachable", format!("{id} answers again"))
        }
        MemberEvent::Dead { id } => {
            let text = format!("{id} is considered dead: if it does not return, start it again");
            (Level::WARN, "member_dead", text)
        }
        MemberEvent::Left { id } => (Level::INFO, "member_left", format!("{id} stopped")),
        MemberEvent::Restarted { id } => {
            (Level::INFO, "member_restarted", format!("{id} restarted"))
        }
        MemberEvent::SeedListsDiffer { id, .. } => {
            let text = format!("{id} has another list of seeds: use the same list on all nodes");
            (Level::WARN, "seed_lists_differ", text)
        }
        MemberEvent::Updated { id } => {
            (Level::DEBUG, "member_updated", format!("{id} changed its data"))
        }
        event => describe_packet(event),
    }
}

/// Describes a problem that packets report, also packets from outside of the cluster. The API has no such events.
fn describe_packet(event: &MemberEvent) -> Parts {
    match event {
        MemberEvent::ForeignCluster { id, theirs } => {
            let theirs = theirs.map_or_else(String::new, |theirs| format!(", {theirs}"));
            let text =
                format!("{id} belongs to another cluster with the same name{theirs}: refused");
            (Level::ERROR, "foreign_cluster", text)
        }
        MemberEvent::ForeignName { from, theirs } => {
            let theirs = theirs.as_ref().map_or_else(String::new, |name| format!(", {name:?}"));
            let text = format!(
                "the node at {from} has another cluster name{theirs}: correct `cluster.name` or \
                 `cluster.seeds`"
            );
            (Level::WARN, "foreign_name", text)
        }
        // Only an alarm, because any host can send a datagram. If another process with this node id
        // really runs, a peer refuses this node's connection, and the node stops.
        MemberEvent::DuplicateId { from, .. } => {
            let text = format!("a datagram from {from} reports a newer process with this node id");
            (Level::ERROR, "duplicate_id", text)
        }
        MemberEvent::Refused { by, holder } => {
            let text = format!(
                "a datagram from {by} reports another process with this node id, at {holder}: give this node \
                 another `node.id`, or stop the other process"
            );
            (Level::ERROR, "duplicate_id", text)
        }
        MemberEvent::ClockBehind { behind, boot } => {
            let behind = Duration::from_millis(250 * (boot.0 - behind.0));
            let text = format!(
                "the clock of this machine is {behind:?} behind: an earlier process with this node \
                 id started later than this one. The node joins nevertheless; set the clock"
            );
            (Level::WARN, "clock_behind", text)
        }
        MemberEvent::OtherVersion { from, theirs } => {
            let text = format!(
                "the node at {from} uses unknown gossip version {theirs}: upgrade the older node"
            );
            (Level::WARN, "other_version", text)
        }
        // No formatted details: a broadcast may be large, and the node's loop asks for the text.
        _ => (Level::DEBUG, "member", "another step of gossip".to_owned()),
    }
}

fn state_machine(name: &str) -> String {
    match name {
        "" => "no state machine".to_owned(),
        name => format!("the state machine {name:?}"),
    }
}

const fn reason(why: TransferReason) -> &'static str {
    match why {
        TransferReason::Asked => "an operator asked for it",
        TransferReason::Stopping => "this node stops",
        TransferReason::Preferred => "it has a higher priority",
        TransferReason::Moved => "it has this node's vote",
        TransferReason::Unwell => "this node is unhealthy",
    }
}
