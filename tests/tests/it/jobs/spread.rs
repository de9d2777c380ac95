//! Scenes of jobs that spread over the processes.

use quorate_lock::Spread;

use super::*;

const SHARDS: usize = 4;

pub(super) fn scenes() -> Scenes {
    scenes! { scene:
        "a spread follows its members" => {
            let _first = member(&scene, "a");
            until_held_by(&scene, "aaaa").await;
            let second = member(&scene, "b");
            until_held_by(&scene, "aabb").await;
            drop(second);
            until_held_by(&scene, "aaaa").await;
        },
    }
}

fn member(scene: &Scene, node: &str) -> JoinSet<Result<(), Unanswered>> {
    let spread = Spread::new(scene.store.clone(), scene.name);
    let offer = |shard| {
        spread.job(format!("shard/{shard}")).on(node).try_run(async |lock| {
            lock.ends().await;
            Ok(())
        })
    };
    (0..SHARDS).map(offer).collect()
}

async fn until_held_by(scene: &Scene, nodes: &str) {
    loop {
        let mut holders = Vec::new();
        for shard in 0..SHARDS {
            let job = scene.jobs().get(&format!("shard/{shard}")).await;
            holders.extend(job.ok().and_then(|job| job.node));
        }
        holders.sort();
        if holders.concat() == nodes {
            return;
        }
        sleep(POLL).await;
    }
}
