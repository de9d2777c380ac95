//! [`Problem`]: everything that can be wrong, and what follows from it.

use std::time::Duration;

use quorate_machine::internal::{APPLY_BEHIND, APPLY_SLOW, APPLY_STUCK};
use serde::Serialize;

use crate::readiness::NotReady;
use crate::summary::Level;

/// The stable code of a problem. JSON has it in snake case, such as `service_down`.
///
/// Problems are ordered by urgency, the worst one first. Later releases may add codes anywhere in that order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Problem {
    /// This node has stopped.
    NodeStopped,
    /// A node holds acknowledged writes that the leader lacks, perhaps their only copy: keep its data directory.
    WritesLost,
    /// This node was removed from the cluster.
    Removed,
    /// This node has not joined a cluster yet.
    NoCluster,
    /// So many disks hang that there is no quorum.
    DisksBlockWrites,
    /// This node knows no leader.
    NoLeader,
    /// This node hears the leader, but its requests get no response.
    LeaderUnreachable,
    /// The leader's state machine is stuck.
    LeaderStuck,
    /// No node is primary.
    NoPrimary,
    /// The service's critical checks fail on the primary or, without failover, on all nodes that have some.
    ServiceDown,
    /// The default level is `strong`, and a data node is missing.
    StrongWritesFail,
    /// Too few masters are reachable for the default level of multi-master writes.
    MultiMasterWritesFail,
    /// The data has reached a limit, so writes that add to it are refused.
    LimitReached,
    /// No ephemeral node has data: run `quoratectl init`.
    NeedsInit,
    /// Ephemeral nodes have lost their quorum: run `quoratectl recover --live` on the named node.
    NeedsRecovery,
    /// Another cluster has replaced that of this ephemeral node: delete the node.
    Superseded,
    /// A member is not responding.
    MemberUnreachable,
    /// A member was stopped.
    MemberStopped,
    /// A disk has completed no write for several seconds.
    DiskHangs,
    /// A node is degraded or unhealthy.
    ChecksFailing,
    /// A state machine makes no progress.
    StateMachineStuck,
    /// A state machine applies commands late.
    StateMachineSlow,
    /// A node can't reload the certificate files of its cluster port.
    ClusterTlsUnusable,
    /// A node can't reload the certificate files of its API.
    ApiTlsUnusable,
    /// A node is copying multi-master data, or hasn't met another master yet.
    MultiMasterBehind,
    /// A data node has no multi-master data, although others do.
    NotMultiMaster,
    /// A node lacks committed writes.
    Behind,
    /// The data has reached 80 % of a limit.
    LimitNear,
    /// Another member needs over 80 % of its memory limit.
    MemoryAlmostFull,
    /// New writes are on one disk only.
    SingleCopy,
    /// The work of the primary keeps failing.
    PrimaryFailing,
    /// The primary lost its role while a node's disk was slow to sync.
    DiskSlow,
    /// The program of a node failed when it last was the primary, and hasn't served since.
    ProgramFailed,
    /// A node could become the primary, but lacks the `failover.command` that others have.
    CommandMissing,
    /// `failover.stop` has lately failed on a node, or has not finished in time.
    StopCommandFailed,
    /// A node reports that failover is paused, its store doesn't respond, or the primary keeps failing. Only nodes
    /// without failover use this code.
    FailoverImpaired,
    /// A job has given up.
    JobGaveUp,
    /// Several attempts of a job in a row have failed. A continuous job counts as failing until it has run for a
    /// minute.
    JobFailing,
    /// Several attempts of a job in a row have lost their nodes.
    JobLosingNodes,
    /// A job should have run by now.
    JobOverdue,
    /// A node has begun to stop.
    Stopping,
    /// A critical check fails, or has not passed yet.
    ServiceUnready,
    /// This node refuses multi-master writes.
    MultiMasterRefused,
    /// This node has lost its disk, and waits for the data.
    Repairing,
    /// This node keeps the primary role in another store than its group.
    OtherFailoverStore,
    /// This ephemeral node is not a member yet.
    Joining,
    /// There are several data nodes, but none is ready to replace the primary.
    NoSecondary,
    /// This node may lack writes that the other data node and the witness have committed.
    MayBeBehind,
    /// A certificate has expired.
    CertificateExpired,
    /// The members don't agree on `limits.state_bytes`.
    CapsDiffer,
    /// Expired keys are not deleted in time.
    ExpiryBehind,
    /// The store of the primary role refuses calls or doesn't respond.
    FailoverStoreFailing,
    /// This node is loading a large state.
    LoadingState,
    /// This node is receiving a large state.
    ReceivingState,
    /// The source that names the master is failing.
    MasterSourceFailing,
    /// Peer discovery is failing.
    DiscoveryFailing,
    /// This ephemeral node can't find out which nodes have data.
    SurveyFailing,
    /// A seed belongs to another cluster.
    ForeignSeed,
    /// This node can't take a snapshot.
    SnapshotFailing,
    /// The nodes run incompatible state machines.
    StateMachinesDiffer,
    /// A call of the state machine took long.
    SlowStateMachineCall,
    /// This node's state differed from that of the others.
    Diverged,
    /// A background task has panicked.
    TaskPanicked,
    /// The program's tokio runtime was blocked.
    RuntimeBlocked,
    /// This node has refused requests because of its load.
    Overloaded,
    /// This node has refused a client's connection.
    TooManyClients,
    /// Clients have too many waiting requests at this node.
    TooManyWaits,
    /// A node waits for an operator to add it.
    WaitingToJoin,
    /// A member has returned with a new disk.
    DiskReplaced,
    /// A replica is unreachable.
    ReplicaUnreachable,
    /// Writes no longer wait for a voter.
    VoterLagging,
    /// A membership change waits for an unreachable node.
    ChangeBlocked,
    /// Two running nodes can't connect to each other.
    LinkBroken,
    /// A member is connected, but its gossip can't be read.
    GossipUnreadable,
    /// A removed node is still running.
    RemovedNodeRunning,
    /// Another member can't reach the leader.
    MemberWithoutLeader,
    /// A disk is almost full.
    DiskAlmostFull,
    /// The last backup from a node was refused, because its disk lacks room.
    BackupRefused,
    /// The last backup from a node was not stored, or not handed on.
    BackupFailed,
    /// There are three or more zones, but the loss of one would cost the quorum.
    ZoneHoldsQuorum,
    /// A node has no zone, although others do.
    ZoneMissing,
    /// Only some voters are ephemeral.
    MixedEphemeral,
    /// Gossip arrives over TCP only.
    UdpBlocked,
    /// A certificate expires soon.
    CertificateExpiring,
    /// A node accepts old tokens, so their rotation is unfinished.
    OldTokens,
    /// An operator has paused failover.
    FailoverPaused,
}

impl Problem {
    /// How urgent the problem is.
    #[must_use]
    pub fn level(self) -> Level {
        self.rule().level
    }

    /// The problems whose rule has a tag.
    pub(crate) const GOSSIPED: &[Self] = &[
        Self::WritesLost,
        Self::NoPrimary,
        Self::LimitReached,
        Self::DiskHangs,
        Self::StateMachineStuck,
        Self::StateMachineSlow,
        Self::ClusterTlsUnusable,
        Self::ApiTlsUnusable,
        Self::MultiMasterBehind,
        Self::Behind,
        Self::MemoryAlmostFull,
        Self::DiskSlow,
        Self::CommandMissing,
        Self::StopCommandFailed,
        Self::FailoverImpaired,
        Self::Stopping,
        Self::ServiceUnready,
        Self::NoSecondary,
        Self::MemberWithoutLeader,
        Self::DiskAlmostFull,
        Self::BackupRefused,
        Self::BackupFailed,
        Self::OldTokens,
    ];

    pub(crate) fn rule(self) -> Rule {
        match self {
            Self::DisksBlockWrites
            | Self::LeaderUnreachable
            | Self::LeaderStuck
            | Self::ServiceDown
            | Self::StrongWritesFail
            | Self::MultiMasterWritesFail => BAD,
            Self::NodeStopped => BAD.unready(NotReady::Stopping),
            Self::WritesLost => BAD.unreliable().tag("writes_lost", "true", AT_ONCE),
            Self::LimitReached => BAD.tag("memory_limit", "reached", AT_ONCE),
            Self::NoLeader => BAD.unready(NotReady::NoLeader),
            Self::NoPrimary => BAD.tag(FAILOVER, "no_primary", LASTING),
            Self::DiskHangs => WARNING.unreliable().tag(DATA_DIR, "hangs", Duration::from_secs(5)),
            Self::StateMachineStuck => WARNING.unreliable().tag(APPLY_BEHIND, APPLY_STUCK, AT_ONCE),
            Self::StateMachineSlow => WARNING.tag(APPLY_BEHIND, APPLY_SLOW, AT_ONCE),
            Self::ClusterTlsUnusable => WARNING.unreliable().tag(BAD_TLS, "cluster", AT_ONCE),
            Self::ApiTlsUnusable => WARNING.tag(BAD_TLS, "api", AT_ONCE),
            Self::MultiMasterBehind => {
                WARNING.unready(NotReady::MergedBehind).tag(LACKS, "merged", CATCH_UP_MAX)
            }
            Self::Behind => WARNING.unready(NotReady::Behind).tag(LACKS, "entries", CATCH_UP_MAX),
            Self::MemoryAlmostFull => WARNING.tag("memory", "full", AT_ONCE),
            Self::DiskSlow => WARNING.tag("syncs", "slow", AT_ONCE),
            Self::CommandMissing => WARNING.tag("no_command", "true", AT_ONCE),
            Self::StopCommandFailed => WARNING.tag("stop", "failed", AT_ONCE),
            Self::FailoverImpaired => WARNING.tag(FAILOVER, "attention", LASTING),
            Self::Stopping => {
                WARNING.unreliable().unready(NotReady::Stopping).tag("stopping", "true", AT_ONCE)
            }
            Self::ServiceUnready => WARNING.unready(NotReady::Component(String::new())).tag(
                "service",
                "unready",
                Duration::from_secs(2),
            ),
            Self::MultiMasterRefused => WARNING.unready(NotReady::Merged),
            Self::Repairing => WARNING.unready(NotReady::Repairing),
            Self::OtherFailoverStore => WARNING.unready(NotReady::FailoverStore),
            Self::Joining => WARNING.unready(NotReady::Joining),
            Self::NoSecondary => WARNING.tag("no_secondary", "true", LASTING),
            Self::MemberWithoutLeader => WARNING.tag("no_leader", "true", LASTING),
            Self::DiskAlmostFull => WARNING.tag(DATA_DIR, "full", AT_ONCE),
            Self::BackupRefused => WARNING.tag(BACKUP, "refused", AT_ONCE),
            Self::BackupFailed => WARNING.tag(BACKUP, "failed", AT_ONCE),
            Self::OldTokens => WARNING.tag("tokens", "old", AT_ONCE),
            Self::Removed
            | Self::NoCluster
            | Self::NeedsInit
            | Self::NeedsRecovery
            | Self::Superseded
            | Self::MemberUnreachable
            | Self::MemberStopped
            | Self::ChecksFailing
            | Self::NotMultiMaster
            | Self::LimitNear
            | Self::SingleCopy
            | Self::PrimaryFailing
            | Self::ProgramFailed
            | Self::JobGaveUp
            | Self::JobFailing
            | Self::JobLosingNodes
            | Self::JobOverdue
            | Self::MayBeBehind
            | Self::CertificateExpired
            | Self::CapsDiffer
            | Self::ExpiryBehind
            | Self::FailoverStoreFailing
            | Self::LoadingState
            | Self::ReceivingState
            | Self::MasterSourceFailing
            | Self::DiscoveryFailing
            | Self::SurveyFailing
            | Self::ForeignSeed
            | Self::SnapshotFailing
            | Self::StateMachinesDiffer
            | Self::SlowStateMachineCall
            | Self::Diverged
            | Self::TaskPanicked
            | Self::RuntimeBlocked
            | Self::Overloaded
            | Self::TooManyClients
            | Self::TooManyWaits
            | Self::WaitingToJoin
            | Self::DiskReplaced
            | Self::ReplicaUnreachable
            | Self::VoterLagging
            | Self::ChangeBlocked
            | Self::LinkBroken
            | Self::GossipUnreadable
            | Self::RemovedNodeRunning
            | Self::ZoneHoldsQuorum
            | Self::ZoneMissing
            | Self::MixedEphemeral
            | Self::UdpBlocked
            | Self::CertificateExpiring
            | Self::FailoverPaused => WARNING,
        }
    }
}

/// The consequences of a problem.
pub(crate) struct Rule {
    level: Level,
    /// Why the node with the problem is not ready.
    pub(crate) not_ready: Option<NotReady>,
    /// Whether the cluster must not count on that node when another one stops.
    pub(crate) is_unreliable: bool,
    pub(crate) tag: Option<Tag>,
}

/// How a node tells the others of its problem. Other releases read these names and values, too.
#[derive(Clone, Copy)]
pub(crate) struct Tag {
    pub(crate) name: &'static str,
    pub(crate) value: &'static str,
    /// How long the problem must have lasted.
    pub(crate) delay: Duration,
}

const WARNING: Rule =
    Rule { level: Level::Warning, not_ready: None, is_unreliable: false, tag: None };
const BAD: Rule = Rule { level: Level::Bad, not_ready: None, is_unreliable: false, tag: None };

impl Rule {
    fn unready(self, why: NotReady) -> Self {
        Self { not_ready: Some(why), ..self }
    }

    fn unreliable(self) -> Self {
        Self { is_unreliable: true, ..self }
    }

    fn tag(self, name: &'static str, value: &'static str, delay: Duration) -> Self {
        Self { tag: Some(Tag { name, value, delay }), ..self }
    }
}

const BACKUP: &str = "backup";
const BAD_TLS: &str = "bad_tls";
const DATA_DIR: &str = "node.data_dir";
const FAILOVER: &str = "failover_problem";
const LACKS: &str = "lacks";

const AT_ONCE: Duration = Duration::ZERO;

/// Longer than an election or a failover takes.
const LASTING: Duration = Duration::from_secs(4);

/// A restarted voter has usually caught up by then, and the masters of a new cluster have met.
const CATCH_UP_MAX: Duration = Duration::from_secs(8);
