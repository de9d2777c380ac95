//! The steps in which pods keep their names, and those for the service as a remote client.

use std::time::Duration;

use quorate_sim::service::SimDisk;

use super::{Checked, Operator, REPLICAS};
use crate::product::world::pods::Kind;
use crate::product::world::{Action, World, seconds};

/// A container restarts on its disk, after a crash or a failed liveness probe.
pub(super) async fn restart_container(operator: &mut Operator) -> Checked {
    let pod = operator.shuffled_replicas()[0];
    if operator.rng.chance(500_000) {
        operator.crash(pod);
    } else {
        operator.stop(&[pod]).await;
    }
    operator.wait(Duration::ZERO, seconds(12)).await;
    operator.start(pod);
    Ok(())
}

pub(super) async fn roll_out_apps(operator: &mut Operator) -> Checked {
    for _ in 0..2 {
        operator.change_release();
        operator.roll_out(Kind::App, 1, 0).await?;
    }
    Ok(())
}

pub(super) async fn kill_app(operator: &mut Operator) -> Checked {
    let apps = operator.world.lock().pods.running(Kind::App);
    let app = apps[operator.rng.index(apps.len())];
    operator.destroy(app);
    operator.wait(Duration::ZERO, seconds(10)).await;
    Ok(())
}

/// As in a `StatefulSet`, each pod returns with its name and its disk, and perhaps at another address.
pub(super) async fn rolling_restart(operator: &mut Operator) -> Checked {
    operator.change_release();
    for pod in operator.shuffled_replicas() {
        operator.stop(&[pod]).await;
        {
            let World { pods, findings, .. } = &mut *operator.world.lock();
            pods[pod].template = operator.template;
            if operator.rng.chance(500_000) {
                pods.relocate(pod, findings);
            }
        }
        operator.start(pod);
        operator.settle(REPLICAS).await?;
    }
    Ok(())
}

/// While one node is down, another one restarts at its address.
pub(super) async fn swap_addresses(operator: &mut Operator) -> Checked {
    let pods = operator.shuffled_replicas();
    operator.crash(pods[0]);
    operator.stop(&pods[1..2]).await;
    operator.world.lock().pods.swap_addresses(pods[0], pods[1]);
    operator.world.count(Action::ReuseAddress);
    operator.start(pods[1]);
    operator.expect_steady_cluster().await
}

/// A node with a new name takes the place of a dead one.
pub(super) async fn replace_machine(operator: &mut Operator) -> Checked {
    let pod = operator.shuffled_replicas()[0];
    operator.destroy(pod);
    operator.wait(Duration::ZERO, seconds(5)).await;
    Ok(())
}

pub(super) async fn lose_disk(operator: &mut Operator) -> Checked {
    let pod = operator.shuffled_replicas()[0];
    operator.crash(pod);
    operator.wait(seconds(1), seconds(5)).await;
    operator.world.lock().pods[pod].disk = SimDisk::new();
    operator.start(pod);
    // The manual says not to stop another node before this one votes again.
    operator.wait(seconds(10), seconds(10)).await;
    Ok(())
}
