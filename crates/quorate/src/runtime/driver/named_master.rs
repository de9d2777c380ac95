//! Named master: transfers leadership to the node that an external source names.

use std::time::Duration;

use quorate_core::internal::Backoff;
use quorate_core::{MasterSource, NodeId};
use quorate_machine::NodeState;
use quorate_status::Problem;
use tokio::time::Instant;

use crate::runtime::handles::Node;

/// While this node leads, transfers leadership to the node that `source` names, as soon as that
/// node has nearly all entries. Writes wait during a transfer.
///
/// Elections still take place. They decide which node leads while none is named, or the named one cannot lead.
pub(super) async fn follow(mut source: Box<dyn MasterSource>, node: Node) {
    let mut stopped = std::pin::pin!(node.stopped());
    let mut named: Option<NodeId> = None;
    let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX).after(1);
    let mut not_before = Instant::now();
    loop {
        tokio::select! {
            biased;
            _ = &mut stopped => return,
            nomination = source.named() => named = Some(nomination.owner),
            // Check again regularly: another node may have been elected.
            () = tokio::time::sleep(CHECK_EVERY) => {}
        }
        let problem = source
            .problem()
            .map(|why| format!("the source that nominates the leader is failing: {why}"));
        node.inner.symptoms.set_problem(Problem::MasterSourceFailing, problem);
        let leads = node.status().leader.as_ref() == Some(node.id());
        let Some(owner) = &named else { continue };
        if !leads || owner == node.id() {
            continue;
        }
        // A degraded node would transfer leadership back at once.
        let is_well = node.status().nodes().get(owner) == Some(&NodeState::Active);
        if !is_well || Instant::now() < not_before || !follows_closely(&node, owner).await {
            continue;
        }
        match node.cluster().transfer_leadership(Some(owner.clone()), TRANSFER_MAX).await {
            Ok(_) => {
                tracing::info!(%owner, "transferred leadership to the named master");
                backoff.reset();
            }
            // The transfer is retried, and each attempt emits events.
            Err(error) => {
                tracing::debug!(%owner, %error, "the named master cannot lead yet");
            }
        }
        not_before = Instant::now() + backoff.full_pause();
    }
}

/// Whether `owner` can catch up before a transfer times out.
async fn follows_closely(node: &Node, owner: &NodeId) -> bool {
    let patience = node.inner.config.election_config().election_max;
    let status = node.replication().status(TRANSFER_MAX).await;
    let lag = status.ok().and_then(|status| Some(status.nodes.get(owner)?.replica.durable.lag));
    lag.is_some_and(|lag| lag.age < patience)
}

/// How soon a newly elected leader transfers its leadership to the named node.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// The shortest pause between two transfers by this node, so that a flapping source cannot keep the cluster electing.
const PAUSE_MIN: Duration = Duration::from_secs(10);

/// The longest pause between two attempts, each of which delays writes for an election timeout.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Longer than any transfer takes.
const TRANSFER_MAX: Duration = Duration::from_secs(10);
