//! A state that is large enough for snapshots to be encoded on demand.

use quorate::{Found, Node, Query, ReadLevel};

use crate::common::{PATIENCE, member, started, until};

const KEYS: u8 = 100;

fn value(key: u8, round: u8) -> Vec<u8> {
    [key, round, 7].repeat(67_000 + usize::from(key))
}

async fn assert_has_round(node: &Node, round: u8) {
    let state = node.state().within(PATIENCE);
    state.get("key 0").await.expect("the cluster works");
    let level = ReadLevel::Session { seen: quorate::Revision(u64::from(KEYS) * u64::from(round)) };
    for key in 0..KEYS {
        let found = state.read(Query::Get { key: format!("key {key}").into() }, level).await;
        assert!(
            matches!(found, Ok(Found::Item(Some(item))) if item.value == value(key, round)),
            "key {key}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_snapshot_reaches_the_disk_and_a_new_member() {
    let directory = tempfile::tempdir().expect("a directory");
    let start = |id, seed| started(member(directory.path(), id, seed));
    let first = start("a", None).await;
    let state = first.state().within(PATIENCE);
    // The state has 20 MB, and keys change after each snapshot.
    for round in 1..=3 {
        for key in 0..KEYS {
            state.set(format!("key {key}"), value(key, round)).await.expect("it is written");
        }
    }
    let has_snapshot = |id: &str| {
        let mut files = directory.path().join(id).read_dir().expect("a data directory").flatten();
        files.any(|file| {
            let name = file.file_name().to_string_lossy().into_owned();
            let is_large = file.metadata().is_ok_and(|file| file.len() > 20_000_000);
            name.starts_with("snapshot") && !name.ends_with(".tmp") && is_large
        })
    };
    until("the snapshot is on the disk", || has_snapshot("a")).await;
    first.shutdown().await;
    drop(state);

    let first = start("a", None).await;
    assert_has_round(&first, 3).await;
    let second = start("b", Some(first.address())).await;
    assert_has_round(&second, 3).await;
    until("the new member has stored a snapshot", || has_snapshot("b")).await;
}
