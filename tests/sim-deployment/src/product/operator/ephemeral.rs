//! The everyday steps of a Deployment, whose pods have new names, new addresses and empty disks.

use std::time::Duration;

use super::{Checked, Operator, REPLICAS};
use crate::product::world::pods::{Kind, PodId};
use crate::product::world::trap::Trap;
use crate::product::world::{Invariant, World, millis, seconds};

pub(super) async fn surge_rollout(operator: &mut Operator) -> Checked {
    operator.change_release();
    operator.roll_out(Kind::Node, 1, 0).await
}

pub(super) async fn lean_rollout(operator: &mut Operator) -> Checked {
    operator.change_release();
    operator.roll_out(Kind::Node, 0, 1).await
}

pub(super) async fn quarter_rollout(operator: &mut Operator) -> Checked {
    let count: usize = [4, 5, 8][operator.rng.index(3)];
    operator.scale(count).await?;
    operator.change_release();
    operator.roll_out(Kind::Node, count.div_ceil(4), count / 4).await
}

/// Follows the manual: one rollout with both the registry and seeds, and one without the seeds.
pub(super) async fn move_to_registry(operator: &mut Operator) -> Checked {
    // During a partition, three new pods would take the empty registry for a new installation.
    operator.await_calm().await;
    operator.template.registry = Some(operator.template.registry.map_or(0, |number| number + 1));
    operator.template.has_seeds = true;
    operator.roll_out(Kind::Node, 1, 0).await?;
    operator.template.has_seeds = false;
    operator.roll_out(Kind::Node, 1, 0).await
}

pub(super) async fn scale_widely(operator: &mut Operator) -> Checked {
    for count in [10, 2, 1] {
        operator.scale(count).await?;
    }
    Ok(())
}

pub(super) async fn stop_two(operator: &mut Operator) -> Checked {
    for pod in &operator.shuffled_replicas()[1..] {
        operator.delete(*pod);
    }
    Ok(())
}

/// Deletes up to all pods at about the same time. The voters must wait for the replacements.
pub(super) async fn evict(operator: &mut Operator) -> Checked {
    let count = [2, 3, 4, 6][operator.rng.index(4)];
    operator.scale(count).await?;
    let pods = operator.shuffled_replicas();
    let kept = operator.rng.index(2);
    if kept == 0 {
        // Without a ready pod, requests fail.
        operator.disturb();
    }
    for pod in &pods[kept..] {
        operator.delete(*pod);
        operator.wait(Duration::ZERO, millis(100)).await;
    }
    operator.wait(Duration::ZERO, seconds(3)).await;
    Ok(())
}

pub(super) async fn stop_successor(operator: &mut Operator) -> Checked {
    operator.scale(1).await?;
    let voter = operator.replicas()[0];
    operator.scale(2).await?;
    operator.disturb();
    let are_partitioned = operator.rng.chance(700_000);
    operator.world.lock().trap = Some(Trap::DeleteSuccessors { are_partitioned });
    operator.delete(voter);
    operator.wait(seconds(1), seconds(3)).await;
    Ok(())
}

pub(super) async fn kill(operator: &mut Operator) -> Checked {
    let pod = operator.shuffled_replicas()[0];
    operator.destroy(pod);
    operator.wait(Duration::ZERO, seconds(10)).await;
    Ok(())
}

pub(super) async fn kill_during_rollout(operator: &mut Operator) -> Checked {
    set_kill_trap(operator);
    operator.roll_out(Kind::Node, 1, 0).await
}

pub(super) async fn kill_while_scaling_down(operator: &mut Operator) -> Checked {
    let count = [4, 5, 7][operator.rng.index(3)];
    operator.scale(count).await?;
    set_kill_trap(operator);
    operator.scale(REPLICAS).await
}

fn set_kill_trap(operator: &mut Operator) {
    let position = operator.rng.index(1_000);
    operator.world.lock().trap = Some(Trap::KillMember(position));
}

pub(super) async fn bad_release(operator: &mut Operator) -> Checked {
    operator.scale(1).await?;
    let bad = operator.create(Kind::Node)?;
    operator.wait(seconds(1), seconds(10)).await;
    operator.destroy(bad);
    expect_write(operator, "a single pod survives a bad release").await
}

pub(super) async fn stop_beside_partition(operator: &mut Operator) -> Checked {
    let pods = operator.shuffled_replicas();
    operator.partition(&pods[..1]);
    operator.wait(seconds(1), seconds(4)).await;
    operator.delete(pods[1]);
    let claim = (Invariant::FreeStops, "a voter can leave beside an unreachable one");
    operator.expect(claim, seconds(4), |world| has_lost_vote(world, pods[1], pods[2])).await?;
    expect_write(operator, claim.1).await
}

/// Whether `witness` has committed a configuration in which `pod` has no vote.
fn has_lost_vote(world: &World, pod: PodId, witness: PodId) -> bool {
    let status = world.pods[witness].status(world.conditions.now());
    status.is_some_and(|status| !status.committed_configuration().votes(&world.pods[pod].name))
}

pub(super) async fn third_seat(operator: &mut Operator) -> Checked {
    let pods = operator.shuffled_replicas();
    operator.partition(&pods[..1]);
    operator.wait(seconds(12), seconds(15)).await;
    operator.destroy(pods[1]);
    operator.partition(&[]);
    expect_write(operator, "an unreachable third voter keeps its seat").await
}

async fn expect_write(operator: &Operator, claim: &'static str) -> Checked {
    let since = operator.world.now() + seconds(1);
    let has_written = |world: &World| {
        world.clusters.current().is_some_and(|cluster| world.data.wrote_at(cluster) > Some(since))
    };
    operator.expect((Invariant::Rest, claim), seconds(25), has_written).await
}

/// Follows the manual's procedure for a cluster that began without the option.
pub(super) async fn migrate(operator: &mut Operator) -> Checked {
    // A mixed cluster has no procedure for the loss of its majority.
    operator.await_calm().await;
    operator.template.is_ephemeral = true;
    operator.template.joins = false;
    for old in operator.replicas() {
        let new = operator.create(Kind::Node)?;
        let is_ready = |world: &World| world.pods[new].is_ready(world.conditions.now());
        operator.expect((Invariant::Rest, "a rollout ends"), seconds(60), is_ready).await?;
        operator.wait(seconds(90), seconds(90)).await;
        operator.delete(old);
    }
    Ok(())
}
