//! What the primary does if it can't stop its program in a planned move.

use std::time::Duration;

use quorate::internal::{passes_primary_check, prolong_handover, record_failed_stop};
use quorate::{Lock, Node};
use tokio::time::sleep;

/// Records the failure, and returns when the role may move. That is when the program no longer passes a check, when it is
/// `stopped` after all, or when this node stops. It also returns when the role is lost.
pub(super) async fn keep_role(node: &Node, lock: &Lock, stopped: impl Future<Output = ()>) {
    let failover = node.failover();
    prolong_handover(&failover, Some(lock.token())).await;
    tokio::select! {
        biased;
        () = lock.lost() => {}
        () = while_program_serves(node, lock, stopped) => {}
    }
    prolong_handover(&failover, None).await;
}

async fn while_program_serves(node: &Node, lock: &Lock, stopped: impl Future<Output = ()>) {
    let health = node.health();
    let is_serving = tokio::select! {
        biased;
        () = node.stopping() => false,
        passes = passes_primary_check(&health) => passes,
    };
    if let Err(error) = record_failed_stop(&node.failover(), lock.token(), is_serving).await {
        tracing::warn!(%error, "could not record that failover.command has not stopped");
    }
    if !is_serving {
        return;
    }
    tracing::warn!(
        "failover.command still passes its check, so this node keeps the role: stop the program manually, and then \
         fix failover.stop"
    );
    let check_fails = async {
        while passes_primary_check(&health).await {
            sleep(CHECK_EVERY).await;
        }
    };
    tokio::select! {
        biased;
        () = node.stopping() => {}
        () = stopped => {}
        () = check_fails => {}
    }
}

const CHECK_EVERY: Duration = Duration::from_secs(1);
