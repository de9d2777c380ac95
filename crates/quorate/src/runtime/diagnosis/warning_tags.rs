//! Publishes what only this node can see as gossip tags, because an operator may query any node.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_config::internal::has_old_tokens;
use quorate_core::{BootClock, Clock as _, NodeId, since_1970};
use quorate_failover::FailoverStatus;
use quorate_machine::internal::CUT_OFF;
use quorate_machine::{NodeInput, NodeStatus};
use quorate_status::Problem;
use quorate_status::internal::{
    Debouncer, OwnTags, critical_checks_tag, failing_checks_tag, lacks_command, removed_nodes_tag,
    shared_facts,
};
use quorate_storage::internal::Room;
use tokio::task::JoinHandle;

use super::disk_room::disk_room;
use super::facts::failover_in_use;
use super::slow_syncs::SlowSyncs;
use crate::runtime::handles::Node;
use crate::runtime::handles::node::current_config;
use crate::runtime::inner::Inner;

/// Publishes the tags until the node stops.
pub(crate) async fn publish(node: Node) {
    let inner = &node.inner;
    let mut published = OwnTags::new();
    let mut checks = SelfChecks::default();
    loop {
        let tags = checks.run(&node).await;
        for name in published.keys().filter(|name| !tags.contains_key(*name)) {
            set_tag(inner, name, None).await;
        }
        for (name, value) in tags.iter().filter(|(name, value)| published.get(*name) != Some(value))
        {
            set_tag(inner, name, Some(value.clone())).await;
        }
        published = tags;
        tokio::select! {
            biased;
            () = tokio::time::sleep(CHECK_EVERY) => {}
            // Gossip reports a node as left only after its drain.
            () = inner.stop.stopping(), if !checks.is_stopping => checks.is_stopping = true,
            _ = inner.stop.ended().wait() => return,
        }
    }
}

/// The results of the earlier checks of this node.
#[derive(Debug, Default)]
struct SelfChecks {
    /// The pending check of whether the disk is almost full. It blocks if the file system hangs.
    space_check: Option<JoinHandle<Option<Room>>>,
    is_almost_full: bool,
    /// The places at which the Raft log and the multi-master journal were waiting for the disk.
    disk_waits: [Option<u64>; 2],
    slow_syncs: SlowSyncs,
    is_stopping: bool,
    debouncer: Debouncer,
}

impl SelfChecks {
    async fn run(&mut self, node: &Node) -> OwnTags {
        let inner = &node.inner;
        let failover = node.failover().last_status().await.ok();
        let status = inner.published.status();
        let mut present = self.problems(node, &status).await;
        if failover.as_ref().is_some_and(|failover| self.is_disk_too_slow(inner, failover)) {
            present.insert(Problem::DiskSlow);
        }
        let failover = failover.and_then(|status| failover_in_use(node, &status));
        // A node without a leader reports that instead.
        if status.leader.is_some()
            && let Some(failover) = &failover
        {
            present.extend(failover.gossiped_problem(&inner.me));
        }
        let (lasting, mut tags) = self.debouncer.settle(BootClock.now(), &present);
        inner.symptoms.disk().set_hangs(lasting.contains(&Problem::DiskHangs));

        tags.extend(shared_facts(&inner.me, &current_config(node), failover.as_ref()));
        tags.extend(removed_nodes_tag(&status));
        tags.extend(failing_checks_tag(&inner.health.failing_checks()));
        if failover.is_none() && inner.health.has_critical_checks() {
            tags.extend([critical_checks_tag(inner.health.is_ready())]);
        }
        for (option, validity) in inner.network.certificates() {
            if let Some(validity) = validity
                && validity.ends_soon(since_1970())
            {
                tags.insert(option, validity.until.as_secs().to_string());
            }
        }
        let voters = |id: &NodeId| status.configuration.votes(id);
        let cut_off = status.cut_off(BootClock.now()).into_keys().filter(voters);
        let cut_off: Vec<String> = cut_off.take(NAMED_MAX).map(|id| id.to_string()).collect();
        if !cut_off.is_empty() {
            tags.insert(CUT_OFF, cut_off.join(","));
        }
        tags
    }

    /// The problems of this moment, however brief.
    async fn problems(&mut self, node: &Node, status: &NodeStatus) -> BTreeSet<Problem> {
        let inner = &node.inner;
        let own = inner.readiness_facts(status);
        let is_member = status.configuration.member(&inner.me).is_some();
        let must_have_data = status.leader.is_some()
            && !status.is_repairing
            && status.configuration.votes(&inner.me);
        let is_behind = status.is_behind && own.lags_for >= CHECK_EVERY;
        let checks = [
            (Problem::Stopping, self.is_stopping),
            (Problem::ClusterTlsUnusable, inner.network.has_unusable_cluster_tls()),
            (Problem::ApiTlsUnusable, inner.network.has_unusable_api_tls()),
            (Problem::DiskHangs, self.is_disk_still(inner)),
            (Problem::DiskAlmostFull, self.is_almost_full(node).await),
            (Problem::BackupRefused, inner.symptoms.has_incident(Problem::BackupRefused)),
            (Problem::BackupFailed, inner.symptoms.has_incident(Problem::BackupFailed)),
            (Problem::OldTokens, has_old_tokens(&inner.config)),
            (Problem::WritesLost, inner.symptoms.has_problem(Problem::WritesLost)),
            (Problem::LimitReached, inner.symptoms.is_memory_limit_reached()),
            (Problem::MemoryAlmostFull, inner.symptoms.is_memory_limit_near()),
            (Problem::CommandMissing, lacks_command(&inner.current_config.get(), status)),
            (Problem::StopCommandFailed, inner.symptoms.has_incident(Problem::StopCommandFailed)),
            (Problem::MemberWithoutLeader, is_member && status.leader.is_none()),
            (Problem::Behind, must_have_data && is_behind),
            #[cfg(feature = "multi-master")]
            (
                Problem::MultiMasterBehind,
                must_have_data && inner.merged.get().is_some_and(|data| !data.merged().is_ready()),
            ),
            (Problem::ServiceUnready, own.failed_check.is_some()),
        ];
        checks.into_iter().filter_map(|(problem, applies)| applies.then_some(problem)).collect()
    }

    /// Whether a journal has been waiting for the same write since the last check.
    fn is_disk_still(&mut self, inner: &Inner) -> bool {
        let before = self.disk_waits;
        self.disk_waits[0] = inner.symptoms.disk().waits_after();
        #[cfg(feature = "multi-master")]
        {
            self.disk_waits[1] = inner.merged.get().and_then(|data| data.merged().waits_for_disk());
        }
        before.into_iter().zip(self.disk_waits).any(|(before, now)| now.is_some() && now == before)
    }

    fn is_disk_too_slow(&mut self, inner: &Inner, failover: &FailoverStatus) -> bool {
        let policy = inner.current_config.get().failover_policy();
        !inner.symptoms.has_failover_store()
            && self.slow_syncs.cost_the_role(
                BootClock.now(),
                &inner.sync_durations,
                &policy,
                failover,
            )
    }

    async fn is_almost_full(&mut self, node: &Node) -> bool {
        if node.inner.journal_directory.is_none() {
            return false;
        }
        let space_check =
            self.space_check.get_or_insert_with(|| tokio::spawn(disk_room(node.clone())));
        if let Ok(answer) = tokio::time::timeout(CHECK_EVERY, space_check).await {
            self.space_check = None;
            self.is_almost_full = matches!(answer, Ok(Some(room)) if room.is_lacking());
        }
        self.is_almost_full
    }
}

async fn set_tag(inner: &Inner, name: &str, value: Option<String>) {
    let tag = NodeInput::Tag { name: name.to_owned(), value };
    // An error means that the node has stopped.
    let _ = inner.calls.inputs().send(tag.into()).await;
}

/// How many unreachable voters a tag names. Tags have little room.
const NAMED_MAX: usize = 2;

/// A check costs microseconds.
const CHECK_EVERY: Duration = Duration::from_secs(1);
