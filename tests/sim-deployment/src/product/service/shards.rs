//! The shards of the service: continuous jobs that spread over its pods.

use quorate::{Lock, Runner};

use super::Service;
use crate::product::world::shards::{SHARDS, Shards, Stay};
use crate::product::world::{Invariant, Shared, World, seconds};

pub(super) fn add_shards(mut runner: Runner, service: &Service) -> Runner {
    let spread = service.state.spread("shards");
    for shard in 0..SHARDS {
        let job = spread.job(format!("shard/{shard}")).takeover(seconds(4));
        let service = service.clone();
        let work = job.try_run(move |lock| {
            let serving = Serving::begin(&service, |world| &mut world.shards, shard, &lock);
            async move {
                lock.ends().await;
                serving.write(&lock).await;
                Ok(())
            }
        });
        runner = runner.task(format!("shard/{shard}"), work);
    }
    runner
}

/// The world learns when this is dropped.
pub(super) struct Serving {
    world: Shared,
    holders: Holders,
    stay: Stay,
}

/// Chooses between the shards and the tenants.
type Holders = fn(&mut World) -> &mut Shards;

impl Serving {
    pub(super) fn begin(service: &Service, holders: Holders, shard: usize, lock: &Lock) -> Self {
        let stay = Stay { cluster: service.cluster(), shard, token: lock.token().0 };
        let now = service.world().now();
        holders(&mut service.world().lock()).begin(stay, service.process.pod, now);
        Self { world: service.world().clone(), holders, stay }
    }

    /// Stores the shard's position, which must be refused once another pod has begun to serve the shard.
    pub(super) async fn write(&self, lock: &Lock) {
        let was_replaced = (self.holders)(&mut self.world.lock()).is_replaced(self.stay);
        let written = lock.state().set(format!("position/{}", self.stay.shard), "").await;
        if was_replaced && written.is_ok() {
            let detail = format_args!("shard {}", self.stay.shard);
            self.world.violate(Invariant::OneWriter, "a shard has one writer", detail);
        }
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        (self.holders)(&mut self.world.lock()).end(self.stay);
    }
}
