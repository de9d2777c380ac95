//! The title and the steps for each problem.

pub(crate) mod certificates;
pub(crate) mod ephemeral;
mod failover;
pub(crate) mod jobs;
pub(crate) mod limits;
mod members;
mod no_leader;
pub(crate) mod size;
pub(crate) mod zones;

use std::collections::BTreeSet;

use quorate_core::NodeId;

use crate::problem::Problem;
use crate::text::join;
use crate::view::View;

#[derive(Default)]
pub(crate) struct Advice {
    /// `None` if each step describes its problem itself.
    pub(crate) title: Option<String>,
    pub(crate) steps: Vec<String>,
}

impl Advice {
    fn new(title: impl Into<String>, steps: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { title: Some(title.into()), ..Self::untitled(steps) }
    }

    fn untitled(steps: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { title: None, steps: steps.into_iter().map(Into::into).collect() }
    }

    /// The first of these titles, and all steps.
    fn of_all(cases: impl IntoIterator<Item = (String, String)>) -> Self {
        let (titles, steps): (Vec<_>, _) = cases.into_iter().unzip();
        Self { title: titles.into_iter().next(), steps }
    }
}

impl Problem {
    /// The advice for this problem on `nodes`.
    #[expect(clippy::too_many_lines, reason = "a table with one row for each problem")]
    pub(crate) fn advice(self, view: &View<'_>, nodes: &BTreeSet<NodeId>) -> Advice {
        let View { facts, me, .. } = *view;
        let first = nodes.first().unwrap_or(me);
        let each = |step: &dyn Fn(&NodeId) -> String| nodes.iter().map(step).collect::<Vec<_>>();
        let see_checks =
            |id: &NodeId| format!("See what is wrong with {id}: {}", view.command_at(id, "health"));
        let unblock = |id: &NodeId| {
            format!(
                "`apply` has not returned on {id} for 5 s: find what blocks it, or restart {id}."
            )
        };
        match self {
            Self::NodeStopped => Advice { title: Some(format!("{me} has stopped")), steps: Vec::new() },
            Self::WritesLost => Advice::new(format!("{first} holds acknowledged writes that the cluster has lost"), each(&|id| format!(
                "Stop {id} and keep its data directory, which may hold the only copy of those writes. Then follow \
                 \"A node holds lost writes\" in docs/operations/recovery.md."
            ))),
            Self::Removed => members::removed(view),
            Self::NoCluster => Advice::new(format!("{me} has not joined a cluster yet"), no_leader::without_cluster(view)),
            Self::DisksBlockWrites => {
                let hanging = view.members().ids().filter(|id| view.reports(id, Self::DiskHangs));
                let disks = members::hanging_disks(&hanging.cloned().collect());
                Advice { title: disks.title.map(|title| format!("{title}, so the cluster cannot accept writes")), ..disks }
            }
            // The others may have a leader: this node cannot know.
            Self::NoLeader => Advice::new(format!("{me} has no leader, so it {}", no_leader::effect(view)), no_leader::steps(view)),
            Self::LeaderUnreachable => Advice::new(
                format!("{me} gets no response from its leader, so it {}", no_leader::effect(view)),
                [format!("Allow TCP and UDP from {me} to {first}.")],
            ),
            Self::LeaderStuck => Advice::new(
                format!("The state machine of {first} is stuck, so the cluster {}", no_leader::effect(view)),
                each(&unblock),
            ),
            Self::NoPrimary => failover::no_primary(view),
            Self::ServiceDown if nodes.is_empty() => Advice::new(
                "The health checks pass on no running node, so the service is down",
                view.data_members().filter(|id| view.is_service_down_on(id)).map(see_checks),
            ),
            Self::ServiceDown => Advice::new(format!("The service is down on its primary, {first}"), each(&see_checks)),
            Self::StrongWritesFail => Advice::new(
                "Writes at the default level, strong, fail because a data node is missing",
                ["Bring that node back, remove it, or lower `replication.consistency`."],
            ),
            Self::MultiMasterWritesFail => Advice::new(
                "Too few masters are reachable for multi-master writes at their default level",
                ["Multi-master writes need more masters: bring the other data nodes back with the same \
                  `replication.mode`, or write at the level eventual."],
            ),
            Self::NeedsInit => Advice::untitled(ephemeral::INIT),
            Self::NeedsRecovery => Advice::untitled(ephemeral::recover_on(first, view)),
            Self::Superseded => Advice::untitled(ephemeral::beside_successor(view).unwrap_or_default()),
            Self::MemberUnreachable => members::unreachable(view, nodes),
            Self::MemberStopped => members::stopped(view, nodes),
            Self::DiskHangs => members::hanging_disks(nodes),
            Self::ChecksFailing => Advice::new(format!("Health checks are failing on {}", join(nodes, "and")), each(&see_checks)),
            Self::ServiceUnready => Advice::new(format!("The service is not ready on {}", join(nodes, "and")), each(&see_checks)),
            Self::StateMachineStuck => Advice::new(format!("The state machine of {first} is stuck"), each(&unblock)),
            Self::StateMachineSlow => Advice::new(
                format!("The state machine of {first} cannot keep up"),
                each(&|id| format!("{id} applies commands over 1 s late: reduce the load, or speed up `apply`.")),
            ),
            Self::ClusterTlsUnusable | Self::ApiTlsUnusable => {
                let section = if self == Self::ApiTlsUnusable { "api" } else { "cluster" };
                Advice::new(format!("{first} cannot use its certificate files"), each(&|id| format!(
                    "Correct the files of the options `{section}.tls_*` on {id} before you restart any node. \
                     Its log says what is wrong with them."
                )))
            }
            Self::MultiMasterBehind => Advice::new(format!("{first} lacks multi-master data"), each(&|id| format!(
                "Keep the other data nodes running, with the same `replication.mode`, until {id} has \
                 copied their multi-master data."
            ))),
            Self::NotMultiMaster => Advice::new(format!("{first} has no multi-master data"), each(&|id| format!(
                "Set `replication.mode` to multi_master on {id}, as on the other data nodes, and restart it."
            ))),
            Self::MultiMasterRefused => Advice::new(
                format!("{me} refuses multi-master writes"),
                [format!("{me} accepts multi-master writes once it has met another master, and while its disk works.")],
            ),
            Self::Behind => Advice::new(format!("{first} is behind"), each(&|id| format!(
                "{id} lacks committed writes: keep the other nodes running until it has caught up. If it \
                 does not, check its disk and its network."
            ))),
            Self::MayBeBehind => Advice::new(format!("{me} may lack the newest writes"), [WAIT]),
            Self::Repairing => Advice::new(format!("{me} is waiting for a copy of the data"), [WAIT]),
            Self::Joining => Advice::new(format!("{me} is still joining the cluster"), [WAIT]),
            Self::Stopping => Advice::new(format!("{first} is stopping"), ["Keep the other nodes running meanwhile."]),
            Self::LimitReached => Advice::of_all(limits::reached(view)),
            Self::LimitNear => Advice::of_all(limits::near(view)),
            Self::MemoryAlmostFull => Advice::new(
                format!("The state is close to the memory limit of {}", join(nodes, "and")),
                [format!("Delete keys (`quoratectl kv usage` shows what takes the room), or give {} more memory.", join(nodes, "and"))],
            ),
            Self::SingleCopy => Advice::new(
                "New writes are on one disk only",
                ["New writes are on one disk only, until the other data node has caught up: keep the leader \
                  running."],
            ),
            Self::PrimaryFailing => failover::failing(view),
            Self::DiskSlow => failover::slow_disks(nodes),
            Self::ProgramFailed => failover::failed_programs(view, nodes),
            Self::CommandMissing => failover::missing_commands(nodes),
            Self::StopCommandFailed => failover::failed_stops(view, nodes),
            Self::FailoverImpaired => Advice::new("Failover needs attention", failover::reported(view, self)),
            Self::FailoverPaused => failover::paused(view),
            Self::NoSecondary => Advice::new(format!("No node is ready to replace the primary, {first}"), [failover::ADD_SECONDARY]),
            Self::OtherFailoverStore => Advice::new(
                format!("Failover on {me} uses another store than on the other nodes"),
                [format!("Restart {me} with the failover store of the other nodes.")],
            ),
            Self::JobGaveUp | Self::JobFailing | Self::JobLosingNodes | Self::JobOverdue => jobs::advice(self, &facts.jobs),
            Self::CertificateExpired | Self::CertificateExpiring => {
                let mut renewals = certificates::renewals(view.status, facts.date);
                renewals.retain(|it| it.has_expired == (self == Self::CertificateExpired));
                Advice::untitled(renewals.into_iter().map(|it| it.text))
            }
            Self::WaitingToJoin => Advice::untitled(each(&|id| format!(
                "`{id}` is waiting to join, because `cluster.autopilot` is off: `quoratectl add {id}`"
            ))),
            Self::DiskReplaced => Advice::untitled(view.status.another_disk.iter().map(|(id, disk)| format!(
                "`{id}` has returned with a new disk, {disk}: it cannot vote until it has joined again"
            ))),
            Self::ReplicaUnreachable => Advice::untitled(each(&|id| format!(
                "replica `{id}` is unreachable: strong writes fail, other writes have one copy fewer"
            ))),
            Self::VoterLagging => Advice::untitled(each(&|id| format!(
                "voter `{id}` is lagging, so writes do not wait for it: check this node"
            ))),
            Self::ChangeBlocked => Advice::untitled(each(&|id| format!(
                "a membership change is waiting for `{id}`, which is unreachable: start this node"
            ))),
            Self::LinkBroken => members::broken_links(view),
            Self::GossipUnreadable => Advice::untitled([format!(
                "there are connections to {}, but their gossip cannot be read: compare the options \
                 cluster.keyring and cluster.name, unless the node is still loading a large state",
                each(&|id| format!("`{id}`")).join(", ")
            )]),
            Self::RemovedNodeRunning => Advice::untitled(each(&members::still_running)),
            Self::MemberWithoutLeader => Advice::untitled(each(&|id| format!(
                "`{id}` is running, but cannot reach a leader, so its clients fail. To see why: {}",
                view.command_at(id, "status")
            ))),
            Self::DiskAlmostFull => Advice::untitled(each(&|id| format!(
                "the disk of `{id}` is almost full (`df`, `df -i`): free some space, or {id} will stop"
            ))),
            Self::BackupRefused => Advice::new(format!("The last backup from {first} was refused for lack of disk space"), each(&|id| format!(
                "Free or add space where the backups from {id} go, and make another one. {SEE_BACKUP}"
            ))),
            Self::BackupFailed => Advice::new(format!("The last backup from {first} has failed"), each(&|id| format!(
                "Find out why the backup from {id} has failed, and make another one. {SEE_BACKUP}"
            ))),
            Self::OldTokens => Advice::new(format!("{first} still accepts old tokens"), [format!(
                "Once all programs have the new tokens, restart {} without the old ones. After `setup`, its option \
                 `--revoke-old-tokens` prints the steps, and steps.txt keeps them.",
                join(nodes, "and")
            )]),
            Self::ZoneHoldsQuorum => zones::spread_votes(view),
            Self::ZoneMissing => zones::name_zones(nodes),
            Self::MixedEphemeral => Advice::untitled(ephemeral::mixed_voters(view.status)),
            Self::UdpBlocked => Advice::untitled(["gossip arrives over TCP only: allow UDP to the cluster port as well"]),
            // The task that notices one of these knows the details.
            Self::CapsDiffer | Self::ExpiryBehind | Self::FailoverStoreFailing | Self::LoadingState | Self::ReceivingState | Self::MasterSourceFailing | Self::DiscoveryFailing | Self::SurveyFailing | Self::ForeignSeed | Self::SnapshotFailing | Self::StateMachinesDiffer | Self::SlowStateMachineCall | Self::Diverged | Self::TaskPanicked | Self::RuntimeBlocked | Self::Overloaded | Self::TooManyClients | Self::TooManyWaits => {
                let symptoms = facts.symptoms.iter().filter(|(problem, _)| *problem == self);
                Advice::untitled(symptoms.map(|(_, step)| step))
            }
        }
    }
}

const WAIT: &str = "Wait for it to catch up. If it does not, check its log.";
const SEE_BACKUP: &str = "The output of `quoratectl backup` has the details; after `setup`, that is \
                          `journalctl -u quorate-backup` on that machine.";
