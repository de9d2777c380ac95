//! The steps that partition pods for a while.

use std::time::Duration;

use super::{Checked, Operator};
use crate::product::world::seconds;
use crate::product::world::trap::{Moment, Trap};
use crate::product::world::work::Name;

pub(super) async fn at_random(operator: &mut Operator) -> Checked {
    if operator.template.is_ephemeral {
        let count = [3, 4, 5][operator.rng.index(3)];
        operator.scale(count).await?;
    }
    let pods = operator.shuffled_replicas();
    let hidden = 1 + operator.rng.index(2);
    operator.partition(&pods[..hidden]);
    operator.wait(Duration::ZERO, seconds(15)).await;
    operator.partition(&[]);
    operator.settle(pods.len()).await
}

/// The lock expires while its holder is working.
pub(super) async fn of_lock_holder(operator: &mut Operator) -> Checked {
    begin_at(operator, Moment::Work(Name::Checkout)).await;
    operator.wait(seconds(5), seconds(9)).await;
    Ok(())
}

pub(super) async fn of_job_holder(operator: &mut Operator) -> Checked {
    begin_at(operator, Moment::Work(Name::Feed)).await;
    operator.wait(seconds(5), seconds(9)).await;
    Ok(())
}

/// The partition ends before the deadline of the update, which is therefore sent again.
pub(super) async fn during_updates(operator: &mut Operator) -> Checked {
    for _ in 0..3 {
        begin_at(operator, Moment::Update).await;
        operator.wait(seconds(1), seconds(4)).await;
        operator.partition(&[]);
        operator.wait(seconds(2), seconds(3)).await;
    }
    Ok(())
}

async fn begin_at(operator: &Operator, moment: Moment) {
    operator.world.lock().trap = Some(Trap::Partition(moment));
    operator.until(seconds(15), |world| world.trap.is_none()).await;
}
