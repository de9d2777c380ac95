//! Multi-master data of running nodes.

use crate::common::{PATIENCE, member, started, until};

/// The cluster has grown from one node, so its log begins with a configuration that has only `a`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_lost_its_disk_never_takes_itself_for_the_only_master() {
    let directory = tempfile::tempdir().unwrap();
    let start = |id, seed| {
        started(member(directory.path(), id, seed).flag("replication.mode", "multi_master"))
    };
    let a = start("a", None).await;
    for _ in 0..60 {
        a.state().within(PATIENCE).set("filler", vec![0; 100_000]).await.unwrap();
    }
    let b = start("b", Some(a.address())).await;
    let _c = start("c", Some(a.address())).await;
    until("all vote", || b.status().committed_configuration().voters().count() == 3).await;
    a.shutdown().await;
    std::fs::remove_dir_all(directory.path().join("a")).unwrap();

    let a = start("a", Some(b.address())).await;
    let merged = a.merged().unwrap();
    until("it accepts writes", || merged.is_ready()).await;
    assert_eq!(merged.status().len(), 2);
}
