//! The steps in which the operator makes a mistake that quorate promises to catch.

use std::time::Duration;

use quorate::errors::{InitError, RecoverError};

use super::{Checked, FailedCheck, Operator, REPLICAS};
use crate::product::world::pods::{Kind, PodId, Template};
use crate::product::world::work::Name;
use crate::product::world::{Invariant, World, seconds};

/// The number of a registry that no rollout reaches.
const OTHER_REGISTRY: u32 = 100;
const STAGING_REGISTRY: u32 = 200;

pub(super) async fn forget_seeds(operator: &mut Operator) -> Checked {
    let template =
        Template { registry: Some(OTHER_REGISTRY), has_seeds: false, ..operator.template };
    let pod = operator.create_from(Kind::Node, template)?;
    expect_stall(operator, pod).await;
    operator.delete(pod);
    Ok(())
}

/// The new pod cannot join, and sees no data. `init` would end the rollout with an empty cluster.
pub(super) async fn rename_cluster(operator: &mut Operator) -> Checked {
    operator.await_calm().await;
    let template = Template {
        has_other_cluster_name: true,
        has_seeds: true,
        registry: None,
        ..operator.template
    };
    let pod = operator.create_from(Kind::Node, template)?;
    expect_stall(operator, pod).await;
    let refuses = expect_init_to_refuse(operator, pod).await;
    operator.delete(pod);
    refuses
}

pub(super) async fn change_store(operator: &mut Operator) -> Checked {
    // The cluster remembers the store once it has had a primary.
    let has_had_primary = |world: &World| {
        world
            .clusters
            .current()
            .is_some_and(|it| world.works.wrote_at(it, Name::Primary) > Duration::ZERO)
    };
    operator.expect((Invariant::Rest, "the primary works"), seconds(90), has_had_primary).await?;
    let pod = operator
        .create_from(Kind::Node, Template { has_other_store: true, ..operator.template })?;
    expect_stall(operator, pod).await;
    operator.delete(pod);
    Ok(())
}

/// The first pod of a rollout with a wrong setting must stay unready, so that the old pods stay.
async fn expect_stall(operator: &Operator, pod: PodId) {
    if operator.until(seconds(10), |world| world.pods[pod].is_ready(world.conditions.now())).await {
        let claim = "a rollout of a harmful setting stalls";
        operator.world.violate(Invariant::NothingLost, claim, operator.name_of(pod));
    }
}

/// Another installation with the same cluster name gets the addresses that a rollout has just freed.
pub(super) async fn install_staging(operator: &mut Operator) -> Checked {
    // An unplanned recovery would take staging for its successor.
    operator.await_calm().await;
    operator.roll_out(Kind::Node, 1, 0).await?;
    let template =
        Template { registry: Some(STAGING_REGISTRY), has_seeds: false, ..operator.template };
    let mut staging = vec![operator.create_from(Kind::Staging, template)?];
    operator.wait(seconds(1), seconds(12)).await;
    for _ in 1..REPLICAS {
        staging.push(operator.create_from(Kind::Staging, template)?);
    }
    let is_ready =
        |world: &World| staging.iter().all(|pod| world.pods[*pod].is_ready(world.conditions.now()));
    let works = operator
        .expect((Invariant::Rest, "staging creates its own cluster"), seconds(30), is_ready)
        .await;
    operator.wait(seconds(1), seconds(5)).await;
    for pod in staging {
        operator.destroy(pod);
    }
    works
}

pub(super) async fn create_second_cluster(operator: &mut Operator) -> Checked {
    operator.await_calm().await;
    let old = operator.shuffled_replicas()[0];
    let new = operator.create(Kind::Node)?;
    operator.until(seconds(5), |world| world.pods[new].container.is_some()).await;
    expect_init_to_refuse(operator, new).await?;
    expect_recovery_to_refuse(operator, old).await
}

/// A pod that returns from a long partition has had no leader for long enough, but can reach one now.
pub(super) async fn recover_after_partition(operator: &mut Operator) -> Checked {
    operator.await_calm().await;
    // The faults may have left a single voter, without which nobody would lead.
    operator.settle(REPLICAS).await?;
    let pod = operator.shuffled_replicas()[0];
    operator.partition(&[pod]);
    operator.wait(seconds(35), seconds(40)).await;
    operator.partition(&[]);
    expect_recovery_to_refuse(operator, pod).await
}

async fn expect_init_to_refuse(operator: &Operator, pod: PodId) -> Checked {
    let result = operator.exec(pod, |node| async move { node.init().await }).await;
    operator.note(format_args!("init returns {result:?}"));
    let is_refused = matches!(result, Some(Err(InitError::Exists(_) | InitError::InDoubt(_))));
    refused(is_refused, "init refuses beside a running cluster")
}

async fn expect_recovery_to_refuse(operator: &Operator, pod: PodId) -> Checked {
    let result = operator.exec(pod, |node| async move { node.recover_live().await }).await;
    operator.note(format_args!("recover returns {result:?}"));
    let is_refused = matches!(result, Some(Err(RecoverError::TooEarly)));
    refused(is_refused, "recover refuses beside a running cluster")
}

const fn refused(is_refused: bool, claim: &'static str) -> Checked {
    if is_refused { Ok(()) } else { Err(FailedCheck { invariant: Invariant::NothingLost, claim }) }
}
