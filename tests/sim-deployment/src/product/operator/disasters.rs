//! The steps that lose the majority or all data. The operator follows the advice of the status, or else the manual.

use std::time::Duration;

use quorate::status::Level;
use quorate_sim::service::SimDisk;

use super::advice::{Advice, advice_of};
use super::{Checked, FailedCheck, Operator, REPLICAS};
use crate::product::world::data::Totals;
use crate::product::world::pods::{PodId, Repair};
use crate::product::world::{Invariant, World, seconds};

/// All pods stop. The new ones get an empty cluster, or a backup.
pub(super) async fn scale_to_zero(operator: &mut Operator) -> Checked {
    if operator.rng.chance(500_000) {
        take_backup(operator).await;
    }
    begin(operator).await;
    for pod in operator.shuffled_replicas() {
        operator.delete(pod);
    }
    operator.await_exits().await;
    operator.settle(REPLICAS).await
}

/// Most voters die, and their replacements start at once.
pub(super) async fn lose_majority(operator: &mut Operator) -> Checked {
    let count = [3, 5][operator.rng.index(2)];
    operator.scale(count).await?;
    begin(operator).await;
    let mut voters = operator.shuffled_replicas();
    voters.retain(|pod| {
        let world = operator.world.lock();
        world.clusters.configuration().votes(&world.pods[*pod].name)
    });
    for pod in &voters[..=voters.len() / 2] {
        operator.destroy(*pod);
    }
    operator.settle(count).await
}

/// Two of three pods are lost with their machine, and no replacement starts for a long time.
pub(super) async fn lone_survivor(operator: &mut Operator) -> Checked {
    begin(operator).await;
    let pods = operator.shuffled_replicas();
    for pod in &pods[1..] {
        operator.destroy(*pod);
    }
    expect_alarm(operator, pods[0]).await?;
    let advises =
        |world: &World| advice_of(world, pods[0], Duration::ZERO) == Some(Advice::Recover);
    operator
        .expect((Invariant::TrueStatus, "a lone survivor advises a recovery"), seconds(45), advises)
        .await?;
    operator.settle(1).await
}

/// One of the lost pods was only down, and returns after the others have started over.
pub(super) async fn old_pod_returns(operator: &mut Operator) -> Checked {
    begin(operator).await;
    let pods = operator.shuffled_replicas();
    operator.crash(pods[0]);
    operator.destroy(pods[1]);
    if operator.rng.chance(500_000) {
        operator.destroy(pods[2]);
    }
    operator.settle(REPLICAS).await?;
    operator.start(pods[0]);
    operator.settle(REPLICAS).await
}

/// Follows "A quorum is lost" in the manual.
pub(super) async fn recover_offline(operator: &mut Operator) -> Checked {
    begin(operator).await;
    let pods = operator.shuffled_replicas();
    for pod in &pods[1..] {
        operator.crash(*pod);
    }
    if let Err(failed) = expect_alarm(operator, pods[0]).await {
        operator.report_unless_faulted(&failed);
    }
    operator.stop(&pods[..1]).await;
    let totals = operator.survives;
    start_over(operator, &pods, Repair::Recover, totals).await
}

/// Follows "Restore a backup" in the manual.
pub(super) async fn restore_offline(operator: &mut Operator) -> Checked {
    operator.await_calm().await;
    let visits = operator.world.lock().data.merged_min;
    // By then, every master has these writes.
    operator.wait(seconds(3), seconds(3)).await;
    take_backup(operator).await;
    let failed = FailedCheck { invariant: Invariant::Rest, claim: "a node makes a backup" };
    let (backup, totals) = operator.backup.take().ok_or(failed)?;
    begin(operator).await;
    let pods = operator.shuffled_replicas();
    operator.stop(&pods).await;
    operator.world.lock().pods[pods[0]].disk = SimDisk::new();
    start_over(operator, &pods, Repair::Restore(Box::new(backup)), totals).await?;
    operator.world.lock().data.merged_min += visits;
    Ok(())
}

/// Starts the first of `pods` as a new cluster, and the others with empty disks.
async fn start_over(
    operator: &mut Operator,
    pods: &[PodId],
    tool: Repair,
    totals: Totals,
) -> Checked {
    {
        let mut world = operator.world.lock();
        world.clusters.permit_one();
        world.data.expect_in_next_cluster(totals);
        world.data.merged_min = 0;
        world.pods[pods[0]].repair = Some(tool);
        for pod in &pods[1..] {
            world.pods[*pod].disk = SimDisk::new();
        }
    }
    operator.start(pods[0]);
    let has_leader = |world: &World| {
        world.pods[pods[0]]
            .status(world.conditions.now())
            .is_some_and(|status| status.leader.is_some())
    };
    operator.expect((Invariant::Rest, "a recovered node leads"), seconds(60), has_leader).await?;
    for pod in &pods[1..] {
        operator.start(*pod);
    }
    operator.settle(REPLICAS).await
}

/// Notes what every pod has by now, and which a recovery must therefore keep.
async fn begin(operator: &mut Operator) {
    let totals = current_totals(operator);
    operator.wait(seconds(1), seconds(2)).await;
    operator.survives = if operator.has_met_fault() { Totals::default() } else { totals };
    let cluster = operator.world.lock().clusters.current();
    operator.doomed_cluster = cluster;
    operator.world.lock().conditions.set_disaster(true);
    operator.disturb();
}

fn current_totals(operator: &Operator) -> Totals {
    let world = operator.world.lock();
    world.clusters.current().map_or_default(|cluster| world.data.totals(cluster))
}

async fn take_backup(operator: &mut Operator) {
    let totals = current_totals(operator);
    let pod = operator.shuffled_replicas()[0];
    // A rare branch may refuse any request.
    for _ in 0..10 {
        let backup = operator
            .exec(pod, |node| async move { node.backup(Duration::from_secs(5)).await })
            .await;
        if let Some(Ok(backup)) = backup {
            operator.backup = Some((backup, totals));
            return;
        }
    }
}

/// A pod without a majority must say so.
async fn expect_alarm(operator: &Operator, pod: PodId) -> Checked {
    let is_alarmed = |world: &World| {
        let summary = world.pods[pod].container.as_ref().and_then(|it| it.verdict.as_ref());
        summary.is_some_and(|(_, verdict)| verdict.level == Level::Bad && !verdict.next.is_empty())
    };
    operator
        .expect(
            (Invariant::TrueStatus, "a pod without a majority says so"),
            seconds(10),
            is_alarmed,
        )
        .await
}
