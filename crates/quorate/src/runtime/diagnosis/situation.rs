//! The facts behind a health summary.

use std::time::Duration;

use quorate_core::{MemberKind, NodeId, since_1970};
use quorate_failover::{FailoverState, FailoverStatus};
use quorate_machine::{LimitUsage, NodeState, NodeStatus};

use super::advice::{api_address, ask, disk_of, problems};
use super::apply_lag::{Lagging, lagging};
use super::certificate_expiry::renewals;
use super::impairments::impairments;
use super::service_work::{is_primary_failing, job_advice, primary_advice};
use super::warning_tags::{ATTENTION, FAILOVER, HANGS, NO_PRIMARY};
use crate::runtime::handles::Node;
use crate::runtime::inner::RecentRefusal;

/// The cluster, as this node sees it.
#[derive(Debug, Default)]
pub(super) struct Situation {
    pub(super) me: String,
    pub(super) data_dir: String,
    /// The numbers of all voters, of reachable ones, and of those that a quorum needs.
    pub(super) voters: usize,
    pub(super) reachable: usize,
    pub(super) needed: usize,
    pub(super) leader: Option<String>,
    /// This node hears the leader, but its requests get no response.
    pub(super) is_unheard: bool,
    /// Why this node has stopped, if it has.
    pub(super) stop_reason: Option<String>,
    /// An operator removed this node.
    pub(super) is_removed: bool,
    /// The members that are not responding.
    pub(super) away: Vec<Away>,
    /// The voters that are down or partitioned from this node.
    pub(super) lost: Vec<String>,
    /// The voters that run with an empty disk.
    pub(super) emptied: Vec<String>,
    /// The members that run and have data, with or without the newest writes.
    pub(super) with_data: Vec<String>,
    /// Why this node and others refused each other lately.
    pub(super) refusals: Vec<RecentRefusal>,
    /// This node is the only member although it has seeds.
    pub(super) is_alone: bool,
    /// There has been no leader for longer than nodes take to start.
    pub(super) is_lasting: bool,
    /// Of the voters that this node reaches, some cannot connect to each other.
    pub(super) are_apart: bool,
    /// The API of another member.
    pub(super) other_api: Option<String>,
    /// The members that were stopped.
    pub(super) stopped: Vec<String>,
    /// The members that report bad health, with the addresses of their APIs.
    pub(super) unwell: Vec<(String, Option<String>)>,
    /// The running members with a disk that hangs, and the number of voters among them.
    pub(super) hanging: Vec<String>,
    pub(super) hanging_voters: usize,
    /// The running nodes whose state machine is behind.
    pub(super) lagging: Vec<Lagging>,
    /// The title and the next step for each member with unusable certificates or missing data.
    pub(super) impairments: Vec<(String, String)>,
    /// `None` while failover is off.
    pub(super) failover: Option<Failover>,
    /// If failover is off here, the step after another member has reported that no node is primary.
    pub(super) reported_no_primary: Option<String>,
    /// The same for the other problems of failover.
    pub(super) reported_failover_problem: Option<String>,
    /// Acknowledged writes may be on one disk only.
    pub(super) has_single_copy: bool,
    /// This node may lack the newest writes.
    pub(super) is_behind: bool,
    /// The steps for certificates that have expired, which may be the cause of all other problems.
    pub(super) expired: Vec<String>,
    /// The title and the next step for each limit that is almost reached.
    pub(super) limits: Vec<(String, String)>,
    /// The title and the next step for each job that needs an operator, the worst one first.
    pub(super) jobs: Vec<(String, String)>,
    /// Further problems that need attention.
    pub(super) advice: Vec<String>,
    /// Advice that would make the cluster stronger.
    pub(super) hints: Vec<String>,
    /// On an ephemeral node, the steps in case it has no leader.
    pub(super) ephemeral_steps: Option<Vec<String>>,
}

/// A member that is not responding.
#[derive(Debug, Default)]
pub(super) struct Away {
    pub(super) id: String,
    pub(super) votes: bool,
    /// It runs, and `advice` says that this node cannot connect to it.
    pub(super) runs: bool,
}

#[derive(Debug, Default)]
pub(super) struct Failover {
    pub(super) has_primary: bool,
    pub(super) is_paused: bool,
    /// Whether an operator must choose the next primary.
    pub(super) needs_order: bool,
    pub(super) reason: String,
    pub(super) ready: Vec<String>,
    /// The step after a recent failure of the primary's work.
    pub(super) failure: Option<String>,
    pub(super) keeps_failing: bool,
    /// Whether this node cannot tell if there is a primary.
    pub(super) is_detecting: bool,
}

impl Situation {
    /// `failover` is `None` if failover is off.
    pub(super) fn of(node: &Node, failover: Option<FailoverStatus>) -> Self {
        let inner = &node.inner;
        let status = node.status();
        let now = node.now();
        let info = node.cluster().info();
        let members = &status.configuration;
        let nodes = status.nodes();
        let in_state = |wanted: NodeState| {
            let nodes = nodes.iter().filter(move |(_, state)| **state == wanted);
            nodes.map(|(id, _)| id)
        };
        let cut_off = status.cut_off(now);
        // Connected members with unreadable gossip. `advice` names them.
        let deaf = status.without_gossip(now);
        let is_heard_member = |id: &&NodeId| members.member(id).is_some() && !deaf.contains(id);
        let lost_data = |id: &&NodeId| {
            status.another_disk.contains_key(*id) || **id == status.node && status.is_repairing
        };
        let runs = |id: &&NodeId| {
            !matches!(nodes.get(*id), None | Some(NodeState::Unreachable | NodeState::Leaving))
        };
        let has_data = |id: &&NodeId| {
            runs(id) && !lost_data(id) && members.kind(id) != Some(MemberKind::Witness)
        };
        let hangs = |id: &&NodeId| runs(id) && disk_of(&status, id) == Some(HANGS);
        let away = |id: &NodeId| Away {
            id: id.to_string(),
            votes: members.voters().any(|voter| voter == id),
            runs: cut_off.contains_key(id),
        };
        let others = || members.ids().filter(|id| **id != status.node);
        let renewals = renewals(&status, since_1970());
        let mut advice = problems(node, &renewals);
        let failover = failover.map(Failover::from);
        if failover.as_ref().is_some_and(|failover| failover.is_paused && failover.has_primary) {
            advice.push(PAUSED.to_owned());
        }
        let reported =
            |problem| if failover.is_none() { failover_report(&status, problem) } else { None };
        let data_dir = inner.config.node.data_dir.as_ref();
        Self {
            me: status.node.to_string(),
            data_dir: data_dir.map_or_else(String::new, |path| path.display().to_string()),
            voters: info.voters,
            reachable: info.reachable,
            needed: info.needed,
            leader: status.leader.as_ref().map(NodeId::to_string),
            is_unheard: false,
            stop_reason: inner.stop.ended().subscribe().borrow().as_ref().map(ToString::to_string),
            is_removed: members.removed.contains(&status.node)
                && members.member(&status.node).is_none(),
            away: in_state(NodeState::Unreachable)
                .filter(|id| is_heard_member(id) && !lost_data(id))
                .map(away)
                .collect(),
            lost: names(members.voters().filter(|id| !runs(id) && !lost_data(id))),
            emptied: names(members.voters().filter(lost_data)),
            with_data: names(members.ids().filter(has_data)),
            refusals: inner.symptoms.refusals().recent(now),
            is_alone: members.members.len() == 1 && !inner.config.cluster.seeds.is_empty(),
            is_lasting: inner.published.leaderless_for(now) > START_MAX,
            are_apart: status.cut_links(now).iter().any(|link| link.iter().all(|id| runs(&id))),
            other_api: others()
                .filter(runs)
                .chain(others())
                .find_map(|id| api_address(&status, id)),
            stopped: names(in_state(NodeState::Leaving).filter(is_heard_member)),
            unwell: in_state(NodeState::Degraded)
                .map(|id| (id.to_string(), api_address(&status, id)))
                .collect(),
            hanging: names(members.ids().filter(hangs)),
            hanging_voters: members.voters().filter(hangs).count(),
            lagging: lagging(&status),
            impairments: impairments(&status),
            reported_no_primary: reported(NO_PRIMARY),
            reported_failover_problem: reported(ATTENTION),
            failover,
            has_single_copy: info.is_single_copy,
            is_behind: status.is_behind && members.has_witness(),
            expired: renewals
                .into_iter()
                .filter(|cert| cert.has_expired)
                .map(|cert| cert.text)
                .collect(),
            advice,
            ephemeral_steps: inner
                .config
                .ephemeral
                .enabled
                .then(|| super::ephemeral::without_leader(inner, &status)),
            limits: node.limits().iter().filter_map(LimitUsage::problem).collect(),
            jobs: inner.symptoms.failing_jobs().iter().map(job_advice).collect(),
            hints: pending_upgrade(node).into_iter().chain(node.cluster().size_advice()).collect(),
        }
    }
}

/// The next step, if a running member reports `problem` in its tag [`FAILOVER`].
fn failover_report(status: &NodeStatus, problem: &str) -> Option<String> {
    let (id, _) = status.neighbours.iter().find(|(id, peer)| {
        let reports = peer.tags.extra.get(FAILOVER).is_some_and(|value| value == problem);
        reports && peer.state.is_live() && status.configuration.member(id).is_some()
    })?;
    let why = ask(api_address(status, id).as_deref(), "status", &format!("on {id}"));
    Some(format!("{id} reports a problem with failover. To see why: {why}"))
}

fn pending_upgrade(node: &Node) -> Option<String> {
    let runs = node.inner.dry_runs.as_ref()?;
    let name = runs.state_machine.name();
    let active = runs.active();
    let supported = runs.state_machine.supported_version();
    (1..supported).contains(&active).then(|| {
        format!("the state machine {name} is at version {active}: call `finalize_upgrade` to activate version {supported}")
    })
}

fn names<'a>(ids: impl Iterator<Item = &'a NodeId>) -> Vec<String> {
    ids.map(NodeId::to_string).collect()
}

impl From<FailoverStatus> for Failover {
    fn from(status: FailoverStatus) -> Self {
        Self {
            failure: primary_advice(&status),
            keeps_failing: is_primary_failing(&status),
            is_detecting: status.state == FailoverState::Detecting,
            has_primary: status.primary_node.is_some(),
            is_paused: status.is_paused,
            needs_order: status.action_required,
            reason: status.reason,
            ready: status.secondary_nodes.iter().map(ToString::to_string).collect(),
        }
    }
}

const PAUSED: &str =
    "failover is paused, so no node replaces a failed primary: `quoratectl resume`";

/// Nodes that start together know their leader by then.
const START_MAX: Duration = Duration::from_secs(15);
