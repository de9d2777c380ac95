//! States that are large enough to be streamed: at a start, to a follower, and through a backup.

use std::path::Path;

use quorate::offline::{Backup, Recovery, inspect, lock, restore};
use quorate::parts::{Found, Query, ReadLevel};
use quorate::{Node, NodeId};
use quorate_core::{BootClock, Clock as _};

use crate::common::{PATIENCE, local, member, started, until, until_advised, with_lasting_leader};

const KEYS: u8 = 100;

/// All values together have 20 MB.
fn value(key: u8, round: u8) -> Vec<u8> {
    [key, round, 7].repeat(67_000 + usize::from(key))
}

async fn write_round(node: &Node, round: u8) {
    let state = node.state().within(PATIENCE);
    for key in 0..KEYS {
        state.set(format!("key {key}"), value(key, round)).await.expect("it is written");
    }
}

async fn catch_up(node: &Node) {
    let written = node.state().within(PATIENCE).set("marker", "").await;
    let seen = written.expect("the cluster works").mod_revision;
    until("the node has applied it", || Some(node.status().revision) >= seen).await;
}

/// Checks the node's own copy, once it has caught up.
async fn assert_has_round(node: &Node, round: u8) {
    catch_up(node).await;
    let state = node.state().within(PATIENCE);
    for key in 0..KEYS {
        let query = Query::Get { key: format!("key {key}").into() };
        let found = state.read(query, ReadLevel::Local).await;
        assert!(
            matches!(found, Ok(Found::Item(Some(item))) if item.value == value(key, round)),
            "key {key}"
        );
    }
}

fn has_large_snapshot(directory: &Path) -> bool {
    directory.read_dir().expect("a data directory").flatten().any(|file| {
        let name = file.file_name().to_string_lossy().into_owned();
        let is_large = file.metadata().is_ok_and(|file| file.len() > 20_000_000);
        name.starts_with("snapshot") && !name.ends_with(".tmp") && is_large
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_snapshot_reaches_the_disk_a_new_member_and_one_that_lags() {
    let directory = tempfile::tempdir().expect("a directory");
    let start = |id, seed| started(member(directory.path(), id, seed));
    let first = start("a", None).await;
    for round in 1..=3 {
        write_round(&first, round).await;
    }
    until("the snapshot is on the disk", || has_large_snapshot(&directory.path().join("a"))).await;
    first.shutdown().await;

    let first = start("a", None).await;
    assert_has_round(&first, 3).await;
    let second = start("b", Some(first.address())).await;
    assert_has_round(&second, 3).await;
    assert!(has_large_snapshot(&directory.path().join("b")));

    second.shutdown().await;
    until("the leader has noticed", || first.status().connected.is_empty()).await;
    write_round(&first, 4).await;
    let second = start("b", Some(first.address())).await;
    assert_has_round(&second, 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_too_long_for_memory_is_replayed_by_a_start_and_by_a_recovery() {
    let directory = tempfile::tempdir().expect("a directory");
    let data = directory.path().join("a");
    let config = || member(directory.path(), "a", None).flag("storage.compact_bytes", "100000000");
    let node = started(config()).await;
    write_round(&node, 1).await;
    write_round(&node, 2).await;
    let tip = node.status().tip;
    node.shutdown().await;
    let found = inspect(&data).expect("a data directory");
    assert!(found.snapshot.is_none() && found.tip >= tip, "{found:?}");

    Recovery::prepare(lock(&data).unwrap(), 0).unwrap().carry_out().unwrap();
    assert!(inspect(&data).unwrap().snapshot.is_some_and(|(_, bytes)| bytes > 20_000_000));
    let node = started(config()).await;
    assert_has_round(&node, 2).await;
    write_round(&node, 3).await;
    write_round(&node, 4).await;
    node.shutdown().await;

    // The log is far from `compact_bytes`, but a restart must not postpone the snapshot forever.
    let before = inspect(&data).unwrap().snapshot;
    let node = started(config()).await;
    assert_has_round(&node, 4).await;
    until("the next snapshot", || inspect(&data).unwrap().snapshot > before).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleting_most_of_a_large_state_shortens_the_journal() {
    let directory = tempfile::tempdir().expect("a directory");
    let data = directory.path().join("a");
    let config = member(directory.path(), "a", None).flag("storage.compact_bytes", "100000000");
    let node = started(config).await;
    write_round(&node, 1).await;
    for key in 1..KEYS {
        node.state().within(PATIENCE).delete(format!("key {key}")).await.expect("it is deleted");
    }
    let has_small_snapshot = || {
        let snapshot = inspect(&data).ok().and_then(|found| found.snapshot);
        snapshot.is_some_and(|(_, bytes)| (200_000..2_000_000).contains(&bytes))
    };
    until("a snapshot replaces the log", has_small_snapshot).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_backup_is_restored_offline_and_on_an_ephemeral_node() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = started(member(directory.path(), "a", None)).await;
    write_round(&node, 1).await;
    let backup = node.backup(PATIENCE).await.expect("a backup");
    node.state().within(PATIENCE).set("key 0", "later").await.expect("it is written");
    let mut file = Vec::new();
    backup.write_to(&mut file).expect("memory");
    node.shutdown().await;

    let backup = Backup::read_from(&*file).expect("it is whole");
    let id = NodeId::new("b").unwrap();
    restore(directory.path().join("b"), id, &backup, 0).unwrap().carry_out().unwrap();
    assert_has_round(&started(member(directory.path(), "b", None)).await, 1).await;

    let config = local("c").data_dir(directory.path().join("c")).enable_state().ephemeral();
    let node = started(config.seeds([crate::loopback::own_address().to_string()])).await;
    node.init_from(backup).await.expect("no cluster exists");
    assert_has_round(&node, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cap_takes_effect_only_when_all_members_have_it() {
    let directory = tempfile::tempdir().expect("a directory");
    let start = |id, seed, cap| {
        let config = with_lasting_leader(member(directory.path(), id, seed));
        started(config.flag("limits.state_bytes", cap))
    };
    let large = vec![0; 600_000];
    let fits = async |node: &Node| {
        let state = node.state().within(PATIENCE);
        state.set("first", large.clone()).await.expect("one value fits");
        let fits = state.set("second", large.clone()).await.is_ok();
        state.delete("second").await.expect("the cluster works");
        fits
    };
    let first = start("a", None, "1MiB").await;
    until("the cap is stored", || first.status().revision.0 > 0).await;
    assert!(!fits(&first).await);

    let second = start("b", Some(first.address()), "2MiB").await;
    until_advised(&first, "is 1048576 on a but 2097152 on b").await;
    assert!(!fits(&second).await);

    first.shutdown().await;
    let first = start("a", Some(second.address()), "2MiB").await;
    tokio::time::timeout(PATIENCE, async { while !fits(&first).await {} }).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_is_away_holds_up_a_new_cap_and_is_named() {
    let directory = tempfile::tempdir().expect("a directory");
    let config = |id, seed| with_lasting_leader(member(directory.path(), id, seed));
    let first = started(config("a", None)).await;
    let second = started(config("b", Some(first.address()))).await;
    catch_up(&second).await;
    second.shutdown().await;
    first.shutdown().await;

    let first = started(config("a", None).flag("limits.state_bytes", "1MiB")).await;
    until_advised(&first, "is not in force, because b is away").await;
    for key in ["first", "second"] {
        first.state().within(PATIENCE).set(key, vec![0; 600_000]).await.expect("it fits");
    }
}

/// On a single thread, the loop has not had its first turn when the start returns.
#[tokio::test]
async fn the_time_that_a_start_takes_does_not_count_as_a_stuck_loop() {
    let directory = tempfile::tempdir().expect("a directory");
    let before = BootClock.now();
    let config = member(directory.path(), "a", None).build().expect("a whole configuration");
    let node = Node::builder(config).share_runtime().start().await.expect("it starts");
    assert!(node.stats().since_last_turn <= BootClock.now().since(before));
}
