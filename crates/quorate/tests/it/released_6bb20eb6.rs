//! Opens the data directory and the backup that release `6bb20eb6` (0.1.2) wrote; `tests/released` describes how they
//! were made.

use quorate::FencingToken;
use quorate::offline::{Backup, restore};
use quorate::state::Revision;
use quorate_kv::SessionId;

use crate::common::{PATIENCE, started};
use crate::released::{check_lock, check_session, config, directory, format, node, start, value};
use crate::released_6bb20eb6_state::{check_retry, check_ttls};
use crate::test_node::id;

const DEADLINE: u64 = 2_114_398_526;

/// That release computed this digest itself.
#[test]
fn the_state_with_deadlines_keeps_its_digest() {
    let copy = directory("6bb20eb6");
    assert_eq!(node(copy.path(), 30).store().digest(), 2_885_762_145_266_816_158);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_deadlines_sessions_locks_and_jobs_continue() {
    let copy = directory("6bb20eb6");
    let node = start(copy.path()).await;
    let state = node.state().within(PATIENCE);
    assert_eq!(value(&state, "greeting").await.as_deref(), Some("hello again"));
    check_ttls(&state, DEADLINE).await;
    check_session(&state, SessionId(11), Revision(6)).await;
    check_lock(&state, FencingToken(15)).await;
    check_retry(&state).await;
    node.shutdown().await;
    assert_eq!(format(copy.path()), 4, "nothing new was used, so a downgrade must work");
    check_ttls(&start(copy.path()).await.state().within(PATIENCE), DEADLINE).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_backup_restores_deadlines_and_multi_master_data() {
    let backup = Backup::from_bytes(include_bytes!("../released/6bb20eb6.backup")).unwrap();
    let restored = tempfile::tempdir().unwrap();
    restore(restored.path(), id("n2"), &backup, 0).unwrap().carry_out().unwrap();
    let node = started(config(restored.path()).flag("replication.mode", "multi_master")).await;
    check_ttls(&node.state().within(PATIENCE), DEADLINE).await;
    let merged = node.merged().expect("it is enabled");
    assert_eq!((merged.get("colour"), merged.count("likes")), (Some("green".into()), 7));
}
