//! Collects what this node knows, for the crate `quorate-status`.

use std::collections::BTreeMap;

use quorate_core::{BootClock, Clock as _, NodeId, since_1970};
use quorate_failover::FailoverStatus;
use quorate_status::internal::{Discovery, Facts, Failover, MultiMasterState};

use crate::runtime::handles::Node;

/// `failover` is `None` if failover is off, or if the node is stopping.
pub(super) fn collect(node: &Node, failover: Option<&FailoverStatus>) -> Facts {
    let inner = &node.inner;
    let now = BootClock.now();
    let status = inner.published.status();
    Facts {
        config: inner.current_config.get(),
        now,
        date: since_1970(),
        stop_reason: inner.stop.ended().subscribe().borrow().as_ref().map(ToString::to_string),
        unready: inner.readiness_facts(&status).check().err().map(|(problem, _)| problem),
        status,
        leaderless_for: inner.published.leaderless_for(now),
        is_unheard: false,
        symptoms: inner.symptoms.problems(),
        lacks_datagrams: node.lacks_datagrams(),
        refusals: inner.symptoms.refusals().recent(now),
        silent_seeds: inner.symptoms.silent_seeds(),
        discovery: inner.config.cluster.ephemeral.then(|| Discovery {
            survey: inner.discovery.survey(),
            obstacle: inner.discovery.obstacle(),
            awaits_source: inner.discovery.awaits_source(),
        }),
        failover: failover.and_then(|status| failover_in_use(node, status)),
        has_failover_store: inner.symptoms.has_failover_store(),
        silent_masters: silent_masters(node),
        accepts_multi_master_writes: matches!(
            inner.multi_master_state(),
            MultiMasterState::Returning | MultiMasterState::Serving
        ),
        limits: node.limits(),
        jobs: inner.symptoms.failing_jobs(),
        paused_jobs: inner.symptoms.paused_jobs(),
        pending_upgrade: pending_upgrade(node),
    }
}

/// `None` if failover is only enabled in case the program wants a primary, and it never has.
pub(super) fn failover_in_use(node: &Node, status: &FailoverStatus) -> Option<Failover> {
    let is_used = !node.inner.symptoms.is_primary_optional() || status.epoch.0 > 0;
    is_used.then(|| Failover::new(status, since_1970()))
}

#[cfg(feature = "multi-master")]
fn silent_masters(node: &Node) -> BTreeMap<NodeId, Option<u64>> {
    let mut masters = node.merged().map_or_default(|data| data.status());
    masters.retain(|it| !it.reachable);
    masters.into_iter().map(|it| (it.master, it.lag)).collect()
}

#[cfg(not(feature = "multi-master"))]
const fn silent_masters(_: &Node) -> BTreeMap<NodeId, Option<u64>> {
    BTreeMap::new()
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
