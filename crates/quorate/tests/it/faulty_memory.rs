//! A value that is damaged in memory gets into no backup and no snapshot.

use std::path::Path;

use quorate::Node;
use quorate::errors::{BackupError, StopReason};
use quorate_core::inject_divergence;
use quorate_core::internal::shrink_limits;

use crate::common::{PATIENCE, local, started};

/// A node whose key `a` has a flipped byte. It takes a snapshot after every megabyte of writes.
async fn damaged_node(directory: &Path, other_megabytes: u8) -> Node {
    let config =
        local("a").data_dir(directory).enable_state().flag("storage.compact_bytes", "1048576");
    // The fault is injected on this thread.
    let node = Node::builder(config.build().expect("it is valid")).share_runtime();
    let node = node.start().await.expect("it starts");
    let state = node.state().within(PATIENCE);
    state.set("a", "right").await.expect("a write");
    for key in 0..other_megabytes {
        state.set(format!("other {key}"), vec![0; 1 << 20]).await.expect("a write");
    }
    shrink_limits(vec!["flipped-values"]);
    inject_divergence(true);
    state.set("b", "").await.expect("a write");
    node
}

async fn assert_restart_repairs(node: Node, directory: &Path) {
    assert_eq!(tokio::time::timeout(PATIENCE, node.stopped()).await, Ok(StopReason::Diverged));
    let node = started(local("a").data_dir(directory).enable_state()).await;
    let item = node.state().within(PATIENCE).get("a").await.expect("a read");
    assert_eq!(item.expect("the key exists").value, "right");
    node.shutdown().await;
}

#[tokio::test]
async fn a_backup_of_a_damaged_state_fails() {
    let directory = tempfile::tempdir().unwrap();
    let node = damaged_node(directory.path(), 0).await;
    assert!(matches!(node.backup(PATIENCE).await, Err(BackupError::Damaged)));
    assert_restart_repairs(node, directory.path()).await;
}

#[tokio::test]
async fn a_damaged_state_of_any_size_does_not_replace_the_log() {
    // The state is encoded in the node's loop, on another thread, or lazily.
    for megabytes in [0, 2, 17] {
        let directory = tempfile::tempdir().unwrap();
        let node = damaged_node(directory.path(), megabytes).await;
        for _ in 0..200 {
            if node.state().within(PATIENCE).set("b", vec![0; 500_000]).await.is_err() {
                break;
            }
        }
        assert_restart_repairs(node, directory.path()).await;
    }
}
