//! Breaks the critical checks of a resting service, which must move the primary and the shards only to a better node.

use quorate::Node;
use quorate::health::HealthStatus::{self, Degraded, Unhealthy};
use quorate::status::{Level, Problem};
use tokio::time::sleep;

use super::{Checked, FailedCheck, Operator};
use crate::product::options::{CLIENT, SPREAD};
use crate::product::service::has_checks;
use crate::product::world::pods::PodId;
use crate::product::world::work::{Attempt, Name};
use crate::product::world::{Invariant, World, seconds};

pub(super) async fn expect_role_to_follow(operator: &Operator) -> Checked {
    if !has_checks(&operator.world) {
        return Ok(());
    }
    let pods = operator.replicas();
    let [home, other, ..] = pods[..] else { return Ok(()) };
    // Afterwards no failback is due, and the work has begun while resting, so it behaves.
    move_role(operator, other).await?;
    move_role(operator, home).await?;
    sleep(seconds(2)).await;
    let before = primary(&operator.world.lock());

    for status in [Unhealthy, Degraded] {
        set_sick(operator, &pods, status);
        sleep(seconds(14)).await;
        let reported = expect_report(operator, &pods, status == Unhealthy).await;
        set_sick(operator, &[], status);
        reported?;
        sleep(seconds(10)).await;
    }
    let has_stayed = primary(&operator.world.lock()) == before;
    ensure(has_stayed, "a failure on all nodes moves no primary")?;

    set_sick(operator, &[other], Unhealthy);
    let has_moved = switch_over(operator, other).await;
    set_sick(operator, &[], Unhealthy);
    ensure(!has_moved, "no switchover goes to a dead service")?;

    set_sick(operator, &[home], Unhealthy);
    let claim = (Invariant::Rest, "the role leaves a dead service");
    let left = operator.expect(claim, seconds(30), |world| primary(world) > before).await;
    set_sick(operator, &[], Unhealthy);
    left
}

pub(super) async fn expect_shards_to_follow(operator: &Operator) -> Checked {
    let world = &operator.world;
    let pods = operator.replicas();
    if !has_checks(world) || !world.has(SPREAD) || world.has(CLIENT) || pods.len() < 2 {
        return Ok(());
    }
    set_sick(operator, &pods[..1], Unhealthy);
    let have_left = |world: &World| {
        world.clusters.current().is_some_and(|cluster| !world.shards.has_any(cluster, pods[0]))
    };
    let claim = (Invariant::Rest, "the shards leave a dead service");
    let left = operator.expect(claim, seconds(30), have_left).await;
    set_sick(operator, &[], Unhealthy);
    sleep(seconds(10)).await;
    left
}

/// Every node must report a dead service as down, and no node a degraded one.
async fn expect_report(operator: &Operator, pods: &[PodId], is_dead: bool) -> Checked {
    let is_right = |world: &World, pod: PodId| {
        let summary = world.pods[pod].container.as_ref().and_then(|it| it.verdict.as_ref());
        summary.is_some_and(|(_, verdict)| {
            let has_code = verdict.problems.iter().any(|it| it.code == Problem::ServiceDown);
            has_code == is_dead && (verdict.level == Level::Bad) == is_dead
        })
    };
    let claim = (Invariant::TrueStatus, "a service that stays down is reported as down");
    operator.expect(claim, seconds(3), |world| pods.iter().all(|pod| is_right(world, *pod))).await
}

/// Retries for longer than the longest pause after failed work.
async fn move_role(operator: &Operator, to: PodId) -> Checked {
    for _ in 0..60 {
        if switch_over(operator, to).await {
            return Ok(());
        }
        sleep(seconds(1)).await;
    }
    ensure(false, "a switchover to a healthy node succeeds")
}

async fn switch_over(operator: &Operator, to: PodId) -> bool {
    let order = |node: Node| async move {
        node.failover().switch_over(Some(node.id().clone())).await.is_ok()
    };
    operator.exec(to, order).await == Some(true)
}

/// All other pods are healthy.
fn set_sick(operator: &Operator, pods: &[PodId], status: HealthStatus) {
    operator.note(format_args!("the check is {status} on {pods:?}"));
    operator.world.lock().sick = pods.iter().map(|pod| (*pod, status)).collect();
}

fn primary(world: &World) -> Option<Attempt> {
    world.works.newest(world.clusters.current()?, Name::Primary)
}

const fn ensure(holds: bool, claim: &'static str) -> Checked {
    if holds { Ok(()) } else { Err(FailedCheck { invariant: Invariant::Rest, claim }) }
}
