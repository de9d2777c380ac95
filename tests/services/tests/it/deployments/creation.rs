//! How pods create a cluster, and how that cluster differs from an earlier one.

use std::future::pending;
use std::time::Duration;

use quorate::parts::{DiskId, PeerSource as _};
use quorate_client::Client;

use super::{address, advice, config, on_new_disk, pod, registry, seeds};
use crate::support::scene::{FOREVER, at, crash, note, play};

#[test]
fn pods_with_seeds_create_no_cluster_without_init() {
    let notes = play((1, 20), &[], |me| async move {
        let node = on_new_disk(pod(&me, "pod", 7001).seeds(seeds(7001)))?.start().await?;
        at(15_000).await;
        let status = node.status();
        assert_eq!(status.neighbours.len(), 3);
        assert_eq!(status.cluster, None);
        note(&me, "waits");
        Ok(())
    });
    assert_eq!(notes.all("waits").len(), 3, "{notes:?}");
}

#[test]
fn a_pod_with_a_new_registry_creates_a_cluster_only_if_min_nodes_is_set() {
    let notes = play((1, 20), &[], |me| async move {
        let config = config(&me, "pod", 7001).ephemeral().cluster_name(me.index().to_string());
        let config = if me.index() == 0 { config.min_nodes(1) } else { config };
        let node = on_new_disk(config)?.peers(registry()).start().await?;
        at(15_000).await;
        if node.status().cluster.is_some() {
            note(&me, "created");
        } else {
            let summary = advice(&node).await;
            assert!(summary.contains("`cluster.min_nodes` is not set"), "{summary}");
            note(&me, "refused");
        }
        Ok(())
    });
    assert_eq!([notes.all("created").len(), notes.all("refused").len()], [1, 2], "{notes:?}");
}

#[test]
fn pods_that_were_connected_before_init_learn_the_cluster_id_within_seconds() {
    let registry = registry();
    let notes = play((1, 10), &[], move |me| {
        let registry = registry.clone();
        async move {
            // Another disk has the right to create the first cluster, so the pods wait for `init`.
            registry.may_create(DiskId(1)).await?;
            let node = on_new_disk(pod(&me, "pod", 7001))?.peers(registry).start().await?;
            if me.index() == 0 {
                // The leader reaches the others between two of their polls of the registry.
                at(4_300).await;
                node.init().await?;
            }
            at(8_000).await;
            assert!(node.status().cluster.is_some());
            note(&me, "joined");
            Ok(())
        }
    });
    assert_eq!(notes.all("joined").len(), 3, "{notes:?}");
}

#[test]
fn a_new_cluster_issues_higher_fencing_tokens_than_an_earlier_one() {
    let notes = play((1, 15), &[], |me| async move {
        if me.index() != 0 {
            return Ok(());
        }
        let first_token_of_new_cluster = async |port| {
            let node = on_new_disk(pod(&me, "pod", port).seeds(seeds(port)))?.start().await?;
            node.init().await?;
            let lock = node.state().within(FOREVER).lock("stock", Duration::from_secs(10)).await?;
            anyhow::Ok(lock.token())
        };
        let earlier = first_token_of_new_cluster(7001).await?;
        let later = first_token_of_new_cluster(7002).await?;
        assert!(later > earlier, "{later:?} follows {earlier:?}");
        note(&me, "higher");
        Ok(())
    });
    notes.time("higher");
}

#[test]
fn the_runner_of_a_client_fails_once_another_cluster_has_replaced_its_own() {
    let notes = play((1, 30), &[(5_000, crash(0, 1_000))], |me| async move {
        if me.index() == 0 {
            // Each start has an empty disk, and therefore creates a new cluster.
            on_new_disk(config(&me, "n", 7001).min_nodes(1))?.start().await?;
        } else if me.index() == 1 {
            at(2_000).await;
            let client = Client::connect([address(0, 7001)]).await?;
            let job =
                client.job("tick").every(Duration::from_secs(1)).try_run(|_| async { Ok(()) });
            let ended = client.runner().task("tick", job).run_until(pending::<()>()).await;
            let error = ended.expect_err("nobody has stopped the runner").to_string();
            assert!(error.contains("restart the client"), "{error}");
            note(&me, "failed");
        }
        Ok(())
    });
    // The client keeps looking for its own cluster for 10 s.
    assert!(notes.time("failed") > 15_000, "{notes:?}");
}
