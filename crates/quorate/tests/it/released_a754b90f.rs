//! Opens the data directory and the backup that release `a754b90f` (0.1.3) wrote; `tests/released` describes how they
//! were made.

use std::fs::{self, File};
use std::path::Path;

use quorate::offline::{Backup, inspect, restore};
use quorate::state::Revision;
use quorate::status::ClusterId;
use quorate::{FencingToken, Node};
use quorate_core::LogId;
use quorate_kv::SessionId;

use crate::common::{PATIENCE, started, until};
use crate::released::{check_lock, check_session, config, directory, format, node, value};
use crate::released_6bb20eb6_state::check_ttls;
use crate::released_a754b90f_spread::{check_spread, plan};
use crate::test_node::id;

const DEADLINE: u64 = 2_114_542_425;

const PLAN: &str = concat!(
    r#"{"members":{"18":{"slot":0,"is_healthy":true,"is_settled":true,"jobs":["shard/0","shard/1"],"lacks":[]},"#,
    r#""20":{"slot":1,"is_healthy":true,"is_settled":true,"jobs":["shard/3","shard/2"],"lacks":[]}}}"#,
);

/// Starts a node on `directory`, and checks what both the directory and the backup hold.
async fn start_and_check(directory: &Path) -> Node {
    let node = started(config(directory).flag("replication.mode", "multi_master")).await;
    let state = node.state().within(PATIENCE);
    assert_eq!(value(&state, "greeting").await.as_deref(), Some("hello again"));
    assert_eq!(value(&state, "visits/home").await.as_deref(), Some("7"));
    assert_eq!(value(&state, "gone").await, None);
    check_ttls(&state, DEADLINE).await;
    assert_eq!(plan(&state).await, PLAN);
    let merged = node.merged().expect("it is enabled");
    until("it is ready", || merged.is_ready()).await;
    assert_eq!((merged.get("colour"), merged.count("likes")), (Some("green".into()), 7));
    node
}

/// That release computed this digest itself.
#[test]
fn the_directory_is_whole_and_keeps_its_digest() {
    let copy = directory("a754b90f");
    let found = inspect(copy.path()).expect("it can be read");
    assert!(found.damage.is_none() && found.torn.is_none(), "{found:?}");
    assert_eq!(found.snapshot.map(|it| it.0), Some(LogId::new(1, 43)));
    assert_eq!(found.tip, LogId::new(1, 56));
    assert_eq!(node(copy.path(), 56).store().digest(), 5_007_268_252_417_016_804);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_sessions_locks_and_spread_jobs_continue() {
    let copy = directory("a754b90f");
    // The repository has the segment without its preallocated zeros.
    let segment = copy.path().join("merged/journal-0000000000000001");
    fs::create_dir(copy.path().join("merged")).unwrap();
    fs::write(&segment, include_bytes!("../released/a754b90f.multi-master")).unwrap();
    File::options().write(true).open(segment).unwrap().set_len(8 << 20).unwrap();

    let node = start_and_check(copy.path()).await;
    let state = node.state().within(PATIENCE);
    assert_eq!(node.status().cluster, Some(ClusterId(0xff40_af7a_a1a5_3e14_f2ec_5461_e634_2bab)));
    check_session(&state, SessionId(10), Revision(6)).await;
    check_lock(&state, FencingToken(12)).await;
    check_spread(&state, [(18, "web-1"), (20, "web-2")]).await;
    node.shutdown().await;
    assert_eq!(format(copy.path()), 4, "nothing new was used, so a downgrade must work");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_backup_restores_keys_the_plan_and_multi_master_data() {
    let backup = Backup::from_bytes(include_bytes!("../released/a754b90f.backup")).unwrap();
    assert_eq!(backup.revision(), Revision(28));
    let restored = tempfile::tempdir().unwrap();
    restore(restored.path(), id("n2"), &backup, 0).unwrap().carry_out().unwrap();
    start_and_check(restored.path()).await.shutdown().await;
}
