//! What a node tells the others by gossip, so that an operator can query any node.

use std::collections::{BTreeMap, BTreeSet};

use quorate_config::{Config, ReplicationMode};
use quorate_core::{Instant, NodeId};
use quorate_failover::FailoverRole;
use quorate_machine::NodeStatus;
use quorate_replication::ConsistencyLevel;

use crate::facts::Failover;
use crate::problem::Problem;

/// The values of a node's tags, by name.
pub type OwnTags = BTreeMap<&'static str, String>;

/// The node's part in failover: [`PRIMARY`], `secondary`, `unready` or `standby`.
pub(crate) const ROLE: &str = "role";
pub(crate) const PRIMARY: &str = "primary";

/// On the primary, the best node that would take over by itself.
pub(crate) const SUCCESSOR: &str = "successor";

/// The node's default level for the shared state, if that is `strong`.
pub(crate) const WRITES: &str = "writes";

/// The node's default level for multi-master data, if it has such data.
pub(crate) const MERGED: &str = "merged";

/// On a candidate with a `failover.command`, its failover group.
const COMMAND: &str = "command";

/// Whether the node's critical checks [`PASS`] or `fail` at this moment, if it has some and no failover.
pub(crate) const CHECKS: &str = "checks";
pub(crate) const PASS: &str = "pass";

/// On the leader, the removed nodes that are running, separated by commas.
pub(crate) const REMOVED: &str = "removed";

/// The tags that let a node with other options, such as a witness, judge what this one needs.
#[must_use]
pub fn shared_facts(me: &NodeId, config: &Config, failover: Option<&Failover>) -> OwnTags {
    let mut tags = OwnTags::new();
    if config.cluster.witness {
        return tags;
    }
    if config.state.enabled && config.replication.consistency == ConsistencyLevel::Strong {
        tags.insert(WRITES, ConsistencyLevel::Strong.to_string());
    }
    if config.replication.mode == ReplicationMode::MultiMaster {
        tags.insert(MERGED, config.multi_master_consistency().to_string());
    }
    if is_candidate(config) && config.failover.command.is_some() {
        tags.insert(COMMAND, group_tag(config));
    }
    let Some(failover) = failover else { return tags };
    let role = if failover.primary.as_ref() == Some(me) {
        tags.extend(failover.successors.first().map(|id| (SUCCESSOR, id.to_string())));
        PRIMARY
    } else if failover.ready.contains(me) {
        "secondary"
    } else if config.failover.role == FailoverRole::Standby {
        "standby"
    } else {
        "unready"
    };
    tags.insert(ROLE, role.to_owned());
    tags
}

/// Whether this node could become the primary without the `failover.command` of another member of its group. Dead members
/// count, because their place is the one that it would take.
#[must_use]
pub fn lacks_command(config: &Config, status: &NodeStatus) -> bool {
    let group = group_tag(config);
    let mut members = status.configuration.ids().filter_map(|id| status.neighbours.get(id));
    is_candidate(config)
        && config.failover.command.is_none()
        && members.any(|peer| peer.tags.extra.get(COMMAND) == Some(&group))
}

fn is_candidate(config: &Config) -> bool {
    let failover = &config.failover;
    failover.enabled && failover.role != FailoverRole::Standby && !config.cluster.witness
}

fn group_tag(config: &Config) -> String {
    // Tags have little room.
    format!("{:.48}", config.failover.group)
}

/// Whether some member has multi-master data, going by the latest tags that this node has seen.
#[must_use]
pub fn has_masters(status: &NodeStatus) -> bool {
    let mut members = status.configuration.ids().filter_map(|id| status.neighbours.get(id));
    members.any(|peer| peer.tags.extra.contains_key(MERGED))
}

/// Tells removed nodes that they are, if this node leads.
#[must_use]
pub fn removed_nodes_tag(status: &NodeStatus) -> Option<(&'static str, String)> {
    let NodeStatus { configuration, neighbours, .. } = status;
    let is_running = |id: &&NodeId| {
        configuration.member(id).is_none()
            && neighbours.get(id).is_some_and(|it| it.state.is_live())
    };
    // Tags have little room.
    let running = configuration.removed.iter().filter(is_running).take(2);
    let names: Vec<&str> = running.map(NodeId::as_str).collect();
    let leads = status.leader.as_ref() == Some(&status.node);
    (leads && !names.is_empty()).then(|| (REMOVED, names.join(",")))
}

/// Says that this node runs the service, and whether that works.
#[must_use]
pub fn critical_checks_tag(pass: bool) -> (&'static str, String) {
    (CHECKS, if pass { PASS } else { "fail" }.to_owned())
}

/// The names of the checks that aren't healthy, for the dashboard.
#[must_use]
pub fn failing_checks_tag(names: &[String]) -> Option<(&'static str, String)> {
    let mut text = names.join(", ");
    // Tags have little room.
    if let Some((end, _)) = text.char_indices().find(|(at, _)| *at >= 48) {
        text.replace_range(end.., "…");
    }
    (!text.is_empty()).then_some(("failing_checks", text))
}

/// Holds a problem back until it has lasted long enough to be worth gossiping.
#[derive(Debug, Default)]
pub struct Debouncer {
    /// Since when some problem with each tag name has been present.
    since: BTreeMap<&'static str, Instant>,
}

impl Debouncer {
    /// Those of the `present` problems that have lasted, and their tags. Of two with one name, the worse one gets the tag.
    pub fn settle(&mut self, now: Instant, present: &BTreeSet<Problem>) -> (Vec<Problem>, OwnTags) {
        let before = std::mem::take(&mut self.since);
        let mut lasting = Vec::new();
        let mut tags = OwnTags::new();
        for problem in present {
            debug_assert!(Problem::GOSSIPED.contains(problem), "no node reads {problem:?}");
            let Some(tag) = problem.rule().tag else { continue };
            let mut since = now;
            if !tag.delay.is_zero() {
                since = before.get(tag.name).copied().unwrap_or(now);
                self.since.insert(tag.name, since);
            }
            if now.since(since) >= tag.delay {
                lasting.push(*problem);
                tags.entry(tag.name).or_insert_with(|| tag.value.to_owned());
            }
        }
        (lasting, tags)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_is_gossiped_only_once_it_has_lasted_without_a_break() {
        let mut debouncer = Debouncer::default();
        let seconds = [(0, true), (4, false), (6, true), (10, true), (11, true), (12, false)];
        let values = seconds.map(|(second, hangs)| {
            let mut present = BTreeSet::from([Problem::DiskAlmostFull]);
            present.extend(hangs.then_some(Problem::DiskHangs));
            let (_, tags) = debouncer.settle(Instant::from_millis(second * 1_000), &present);
            tags["node.data_dir"].clone()
        });
        assert_eq!(values, ["full", "full", "full", "full", "hangs", "full"]);
    }

    #[test]
    fn long_names_of_checks_are_cut_between_characters() {
        let (_, text) = failing_checks_tag(&["a".to_owned(), "ü".repeat(99)]).unwrap();
        assert_eq!(text, format!("a, {}…", "ü".repeat(23)));
    }
}
