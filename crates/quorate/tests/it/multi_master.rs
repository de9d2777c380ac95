//! Multi-master data of running nodes.

use quorate::internal::reconfigure;

use crate::common::{PATIENCE, member, started, until, until_advised};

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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_removed_while_it_was_down_refuses_writes() {
    let directory = tempfile::tempdir().unwrap();
    let start = |id, seed| {
        started(member(directory.path(), id, seed).flag("replication.mode", "multi_master"))
    };
    let a = start("a", None).await;
    let _b = start("b", Some(a.address())).await;
    let c = start("c", Some(a.address())).await;
    until("all vote", || c.status().committed_configuration().voters().count() == 3).await;
    until("it accepts writes", || c.merged().unwrap().is_ready()).await;
    let id = c.id().clone();
    c.shutdown().await;
    let removal = quorate::status::Change::Remove { id: id.clone(), may_return: false };
    let removed = async {
        while !a.status().committed_configuration().removed.contains(&id) {
            // With only two voters left, a stall of either one deposes the leader.
            let _ = a.cluster().change(removal.clone(), PATIENCE).await;
        }
    };
    tokio::time::timeout(PATIENCE, removed).await.expect("it is removed");
    // Only the leader that has removed it would send it that entry.
    let term = a.status().term;
    while a.status().term == term {
        let _ = a.cluster().transfer_leadership(None, PATIENCE).await;
    }

    let c = start("c", Some(a.address())).await;
    let merged = c.merged().unwrap();
    let is_refused =
        async || merged.add("n", 1).await == Err(quorate_multi_master::WriteError::Removed);
    let refused = async {
        while !is_refused().await {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(PATIENCE, refused).await.expect("it learns of its removal");
}

/// `b` waits for the data until `a` has opened its own.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_others_know_that_a_new_node_lacks_the_data() {
    let directory = tempfile::tempdir().unwrap();
    let config = |id, seed| member(directory.path(), id, seed);
    let master = |id, seed| config(id, seed).flag("replication.mode", "multi_master");
    let a = started(config("a", None)).await;
    let _b = started(master("b", Some(a.address()))).await;
    until_advised(&a, "until b has copied").await;

    reconfigure(&a, master("a", None).build().unwrap()).await.unwrap();
    let is_copying =
        || a.status().neighbours.values().any(|peer| peer.tags.extra.contains_key("copying"));
    until("it has the data", || !is_copying()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_delivers_the_writes_that_only_it_has() {
    let directory = tempfile::tempdir().unwrap();
    let config = |id, seed| member(directory.path(), id, seed);
    let master = |id, seed| config(id, seed).flag("replication.mode", "multi_master");
    let a = started(master("a", None)).await;
    let b = started(master("b", Some(a.address()))).await;
    until("it accepts writes", || b.merged().unwrap().is_ready()).await;
    // `a` receives nothing while its data is closed.
    reconfigure(&a, config("a", None).build().unwrap()).await.unwrap();
    b.merged().unwrap().within(PATIENCE).add("n", 1).await.unwrap();
    let removal = quorate::status::Change::Remove { id: b.id().clone(), may_return: false };
    while !a.status().configuration.removed.contains(b.id()) {
        // The autopilot may be in the middle of a change.
        let _ = a.cluster().change(removal.clone(), PATIENCE).await;
    }

    reconfigure(&a, master("a", None).build().unwrap()).await.unwrap();
    until("it has the write", || a.merged().unwrap().count("n") == 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_others_know_that_an_empty_voter_reaches_no_master() {
    let directory = tempfile::tempdir().unwrap();
    let config = |id, seed| member(directory.path(), id, seed);
    let a = started(config("a", None)).await;
    let b = started(config("b", Some(a.address()))).await;
    let _c = started(config("c", Some(a.address()))).await;
    until("all vote", || b.status().committed_configuration().voters().count() == 3).await;
    let master = config("a", None).flag("replication.mode", "multi_master");
    reconfigure(&a, master.build().unwrap()).await.unwrap();
    until_advised(&b, "until a has copied").await;
}
