//! Opens the data directories, the multi-master data and the backup that release `4ef273a5` (0.1.1)
//! wrote; `tests/released` describes how they were made.

use quorate::offline::{Backup, inspect, restore};
use quorate::state::Revision;
use quorate::status::ClusterId;
use quorate::{FencingToken, State};
use quorate_core::LogId;
use quorate_kv::SessionId;

use crate::common::PATIENCE;
use crate::released::{check_lock, check_session, directory, format, node, start, value};
use crate::test_node::id;

const FORMAT_4: &str = "4ef273a5";
const FORMAT_5: &str = "4ef273a5-format-5";

/// Checks the keys in the snapshot, and the key `last`, which follows in the log.
async fn check_keys(state: &State, format: u32, last_revision: Revision) {
    let item = async |key| state.get(key).await.expect("a read").expect("the key exists");
    let greeting = item("greeting").await;
    assert_eq!(greeting.value, "hello again");
    assert_eq!(greeting.create_revision, Revision(1));
    assert_eq!(greeting.mod_revision, Revision(3));
    assert_eq!(greeting.version, 2);
    assert_eq!(value(state, "gone").await, None);
    let last = item("last").await;
    assert_eq!(last.value, format!("in format {format}"));
    assert_eq!(last.mod_revision, last_revision);
}

/// Starts a node on the directory `name`, checks its contents, writes to it, and restarts it.
async fn check_directory(name: &str, stored_format: u32, last_revision: Revision) {
    let copy = directory(name);
    let node = start(copy.path()).await;
    let state = node.state().within(PATIENCE);
    check_keys(&state, stored_format, last_revision).await;
    assert_eq!(node.status().cluster, Some(ClusterId(0x2370_46ad_787f_9c8e_cbd7_cd98_d252_30f2)));
    check_session(&state, SessionId(10), Revision(6)).await;
    check_lock(&state, FencingToken(12)).await;
    state.set("new", "of this release").await.expect("a write");
    node.shutdown().await;
    assert_eq!(
        format(copy.path()),
        stored_format,
        "nothing new was used, so a downgrade must work"
    );

    let node = start(copy.path()).await;
    let state = node.state().within(PATIENCE);
    check_keys(&state, stored_format, last_revision).await;
    assert_eq!(value(&state, "new").await.as_deref(), Some("of this release"));
    node.shutdown().await;
}

#[test]
fn both_directories_are_whole_and_keep_their_digests() {
    for (name, snapshot, tip, digest) in [
        (FORMAT_4, LogId::new(1, 92), LogId::new(1, 93), 0x784a_b1fd_fd63_b8fb),
        (FORMAT_5, LogId::new(2, 125), LogId::new(2, 126), 0xc9fc_7051_4d15_d3ed),
    ] {
        let copy = directory(name);
        let found = inspect(copy.path()).expect("it can be read");
        assert!(found.damage.is_none() && found.torn.is_none(), "{found:?}");
        assert_eq!(found.snapshot.map(|it| it.0), Some(snapshot));
        assert_eq!(found.tip, tip);
        assert_eq!(node(copy.path(), tip.index.0).store().digest(), digest, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_sessions_and_locks_continue_in_format_4() {
    check_directory(FORMAT_4, 4, Revision(64)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_sessions_and_locks_continue_in_format_5() {
    check_directory(FORMAT_5, 5, Revision(96)).await;
}

#[cfg(feature = "cron")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn jobs_continue_where_they_stopped() {
    use crate::released_4ef273a5_jobs::{DueTimes, check_jobs};

    let copy = directory(FORMAT_4);
    let node = start(copy.path()).await;
    let due = DueTimes {
        invoice: 1_798_755_516_503,
        payroll: 1_798_755_510_403,
        report: [1_798_755_504_257, 1_798_755_502_243],
        sweep: [1_798_755_524_000, 1_798_755_523_000],
    };
    check_jobs(&node.state().within(PATIENCE), due).await;
}

#[cfg(feature = "multi-master")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn multi_master_data_keeps_its_values_and_accepts_writes() {
    use crate::common::{started, until};
    use crate::released::config;

    let copy = directory(FORMAT_4);
    // The repository has the segment without its preallocated zeros.
    let stored = include_bytes!("../released/4ef273a5.multi-master");
    let mut segment = vec![0; 8 << 20];
    segment[..stored.len()].copy_from_slice(stored);
    std::fs::create_dir(copy.path().join("merged")).unwrap();
    std::fs::write(copy.path().join("merged/journal-0000000000000001"), segment).unwrap();

    // The second start also reads what the first one has added.
    for likes in [7, 8] {
        let node = started(config(copy.path()).flag("replication.mode", "multi_master")).await;
        let merged = node.merged().expect("it is enabled").within(PATIENCE);
        until("it accepts writes", || merged.is_ready()).await;
        assert_eq!(merged.get("colour"), Some("green".into()));
        assert_eq!(merged.get("gone"), None);
        assert_eq!(merged.elements("tags", None, 10), ["sale"]);
        assert_eq!(merged.count("likes"), likes);
        merged.add("likes", 1).await.unwrap();
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_backup_restores_a_cluster_that_accepts_writes() {
    let backup = Backup::from_bytes(include_bytes!("../released/4ef273a5.backup")).unwrap();
    assert_eq!(backup.revision(), Revision(64));
    let restored = tempfile::tempdir().unwrap();
    restore(restored.path(), id("n2"), &backup, 0).unwrap().carry_out().unwrap();
    let node = start(restored.path()).await;
    let state = node.state().within(PATIENCE);
    check_keys(&state, 4, Revision(64)).await;
    assert_eq!(state.jobs().list().await.unwrap().len(), 4);
    let written = state.set("new", "of this release").await.unwrap();
    assert!(written.mod_revision > Some(Revision(64)), "{written:?}");
    node.shutdown().await;
}
