//! The shards of the service: continuous jobs that spread over its pods.

use quorate::{Lock, Runner};

use super::Service;
use crate::product::world::shards::{SHARDS, Stay};
use crate::product::world::{Invariant, Shared, World, seconds};

pub(super) fn add_shards(mut runner: Runner, service: &Service) -> Runner {
    let spread = service.state.spread("shards");
    for shard in 0..SHARDS {
        let job = spread.job(format!("shard/{shard}")).takeover(seconds(4));
        let service = service.clone();
        let work = job.try_run(move |lock| {
            let serving = Serving::begin(&service, shard, &lock);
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
struct Serving {
    world: Shared,
    stay: Stay,
}

impl Serving {
    fn begin(service: &Service, shard: usize, lock: &Lock) -> Self {
        let stay = Stay { cluster: service.cluster(), shard, token: lock.token().0 };
        let World { shards, conditions, .. } = &mut *service.world().lock();
        shards.begin(stay, service.process.pod, conditions.now());
        Self { world: service.world().clone(), stay }
    }

    /// Stores the shard's position, which must be refused once another pod has begun to serve the shard.
    async fn write(&self, lock: &Lock) {
        let was_replaced = self.world.lock().shards.is_replaced(self.stay);
        let written = lock.state().set(format!("position/{}", self.stay.shard), "").await;
        if was_replaced && written.is_ok() {
            let detail = format_args!("shard {}", self.stay.shard);
            self.world.violate(Invariant::OneWriter, "a shard has one writer", detail);
        }
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        self.world.lock().shards.end(self.stay);
    }
}
