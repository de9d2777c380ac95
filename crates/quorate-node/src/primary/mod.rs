//! Holds the primary role on behalf of a service that runs next to this process.

#[cfg(target_os = "linux")]
mod command;
#[cfg(target_os = "linux")]
mod failed_stop;
#[cfg(target_os = "linux")]
mod supervised;

use quorate::Node;
use quorate::errors::Unanswered;
#[cfg(target_os = "linux")]
pub(crate) use supervised::run_supervisor;

/// Removes what an earlier run of `failover.command` may have left behind, and then competes for the role.
pub(crate) async fn run(node: Node) {
    #[cfg(target_os = "linux")]
    supervised::clean_up(node.config()).await;
    if node.config().failover.enabled {
        hold(&node).await;
    }
}

/// Takes the role whenever it is this node's turn, until the node stops.
async fn hold(node: &Node) {
    #[cfg(target_os = "linux")]
    if node.config().failover.command.is_some() {
        return command::run_while_primary(node).await;
    }
    hold_for_polling_service(node).await;
}

/// The service polls `/primary` to learn whether it may act.
///
/// When the role has to move, or is lost, `/primary` fails at once. The node releases the role a third of
/// the lease later, because the service needs time to notice it and to stop.
async fn hold_for_polling_service(node: &Node) {
    let grace = node.failover().lease() / 3;
    loop {
        match node.failover().primary().await {
            Ok(primary) => {
                primary.ends().await;
                tokio::time::sleep(grace).await;
                drop(primary);
            }
            Err(Unanswered::Stopped) => return,
            Err(error) => return tracing::error!(%error, "failover is not running"),
        }
    }
}
