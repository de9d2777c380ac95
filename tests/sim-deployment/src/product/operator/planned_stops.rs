//! Weakens a resting service, and then stops every node that `can-stop` approves. Nothing that worked may stop working.

use quorate::Node;
use quorate::health::HealthStatus::Unhealthy;
use quorate::internal::stop_guards;
use quorate_core::Rng;
use tokio::time::sleep;

use super::{Checked, FailedCheck, Operator, REPLICAS};
use crate::product::service::has_checks;
use crate::product::world::pods::PodId;
use crate::product::world::{Invariant, seconds};

pub(super) async fn expect_approvals_to_hold(operator: &mut Operator) -> Checked {
    operator.rng = Rng::stream(operator.world.lock().conditions.seed(), "planned stops");
    let is_weakened = weaken(operator).await;
    let stopped = stop_approved(operator).await;
    operator.world.lock().sick.clear();
    operator.clean_up();
    operator.settle(REPLICAS).await?;
    ensure(stopped? > 0 || is_weakened, "some node of a healthy cluster can stop")
}

/// Breaks the service on some nodes, or crashes a node, or neither. Returns whether it has done anything.
async fn weaken(operator: &mut Operator) -> bool {
    let pods = operator.shuffled_replicas();
    if has_checks(&operator.world) {
        let sick = &pods[..=operator.rng.index(2)];
        operator.note(format_args!("the service is dead on {sick:?}"));
        operator.world.lock().sick = sick.iter().map(|pod| (*pod, Unhealthy)).collect();
        // Three failed checks, and a failover.
        sleep(seconds(20)).await;
        return true;
    }
    let crashes = operator.rng.chance(300_000);
    if crashes {
        operator.crash(pods[0]);
    }
    sleep(seconds(3)).await;
    crashes
}

/// Returns how many nodes it has stopped.
async fn stop_approved(operator: &mut Operator) -> Result<usize, FailedCheck> {
    let mut stopped = 0;
    for pod in operator.shuffled_replicas() {
        let name = operator.world.lock().pods[pod].name.clone();
        let asked = operator.shuffled_replicas()[0];
        let guards =
            |node: Node| async move { stop_guards(&node.cluster(), &name, seconds(2)).await };
        let guards = operator.exec(asked, guards).await;
        operator.note(format_args!("can-stop {} returns {guards:?}", operator.name_of(pod)));
        if matches!(&guards, Some(Ok(guards)) if guards.is_empty()) {
            operator.stop(&[pod]).await;
            stopped += 1;
            ensure(soon_serves(operator).await, "a stop that `can-stop` approves stops nothing")?;
        }
    }
    Ok(stopped)
}

/// Whether some node can do everything, after the few seconds that a takeover needs.
async fn soon_serves(operator: &Operator) -> bool {
    for _ in 0..5 {
        for pod in operator.replicas() {
            if serves(operator, pod).await {
                return true;
            }
        }
        sleep(seconds(1)).await;
    }
    false
}

/// Whether the service works on `pod`, which is the primary if there is one, and writes at the default levels.
async fn serves(operator: &Operator, pod: PodId) -> bool {
    if operator.world.lock().sick.contains_key(&pod) {
        return false;
    }
    let works = |node: Node| async move {
        if node.failover().last_status().await.is_ok_and(|status| !status.is_primary) {
            return false;
        }
        if let Some(data) = node.merged()
            && data.set("probe", "").await.is_err()
        {
            return false;
        }
        node.state().within(seconds(1)).delete("probe").await.is_ok()
    };
    operator.exec(pod, works).await == Some(true)
}

const fn ensure(holds: bool, claim: &'static str) -> Checked {
    if holds { Ok(()) } else { Err(FailedCheck { invariant: Invariant::TrueStatus, claim }) }
}
