//! New builds of the state machine on one node's data directory.

use std::path::Path;

use quorate_raft::{
    Applied, ApplyError, NodeId, Options, Raft, ReplicationStartError, StateMachine,
};
use serde::{Deserialize, Serialize};

use crate::{PATIENCE, patiently};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Old {
    sum: u64,
}

impl StateMachine for Old {
    type Command = u64;
    type Reply = u64;
    fn apply(&mut self, _: Applied, amount: u64) -> u64 {
        self.sum += amount;
        self.sum
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct New<const VERSION: u32> {
    sum: u64,
    #[serde(default)]
    fee: u64,
    #[serde(default)]
    last: u64,
    /// Without `default`, a state with an empty list cannot be read back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lists: Option<Lists>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Lists {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    items: Vec<u8>,
}

const BREAKS_SNAPSHOTS: u64 = 13;
const NEEDS_VERSION_2: u64 = 200;

impl<const VERSION: u32> StateMachine for New<VERSION> {
    const VERSION: u32 = VERSION;
    type Command = u64;
    type Reply = u64;
    fn upgrade(&mut self, _: u32) {
        self.fee += 1;
    }
    fn required_version(amount: &u64) -> u32 {
        if *amount == NEEDS_VERSION_2 { 2 } else { 1 }
    }
    fn apply(&mut self, _: Applied, amount: u64) -> u64 {
        if amount == BREAKS_SNAPSHOTS {
            self.lists = Some(Lists { items: Vec::new() });
        }
        self.sum = self.sum + amount - self.fee;
        self.last = amount;
        self.sum
    }
}

/// A cluster of one node that takes a snapshot after each entry.
fn options(directory: &Path) -> Options {
    let me = NodeId::new("a").unwrap();
    let log = quorate_replication::Config { compact_log_entries: 1, ..Default::default() };
    Options::new("test", me.clone(), directory).bootstrap([(me, "127.0.0.1:1")]).log(log)
}

async fn start<S: StateMachine + Default>(
    options: Options,
) -> Result<Raft<S>, ReplicationStartError> {
    let node = patiently(Raft::start(options, S::default())).await?.within(PATIENCE);
    patiently(node.wait_for_leader()).await;
    Ok(node)
}

#[tokio::test]
async fn a_new_rule_applies_only_after_finalization_and_locks_out_old_builds() {
    let directory = tempfile::tempdir().unwrap();
    let node = start::<New<2>>(options(directory.path())).await.unwrap();
    assert_eq!(node.apply(100).await, Ok(100));
    assert_eq!(
        node.apply(NEEDS_VERSION_2).await,
        Err(ApplyError::UpgradePending { required: 2, active: 1 })
    );
    assert_eq!([node.finalize_upgrade().await, node.finalize_upgrade().await], [Ok(2), Ok(2)]);
    assert_eq!(node.apply(NEEDS_VERSION_2).await, Ok(299));
    node.stop().await;
    let refused = format!("{:?}", start::<New<1>>(options(directory.path())).await.unwrap_err());
    assert!(refused.contains("is at version 2, but this program supports 1"), "{refused}");
}

#[tokio::test]
async fn a_build_that_would_drop_a_field_needs_permission_unless_the_data_is_from_an_earlier_release()
 {
    let directory = tempfile::tempdir().unwrap();
    let node = start::<New<1>>(options(directory.path())).await.unwrap();
    assert_eq!([node.apply(7).await, node.apply(7).await], [Ok(7), Ok(14)]);
    node.stop().await;
    let refused = format!("{:?}", start::<Old>(options(directory.path())).await.unwrap_err());
    assert!(refused.contains("the field `last`"), "{refused}");
    let mark = directory.path().join("state-machine-checked");
    std::fs::remove_file(&mark).unwrap();
    start::<Old>(options(directory.path()).log(Default::default()))
        .await
        .expect("it only warns")
        .stop()
        .await;
    std::fs::write(mark, "").unwrap();
    let node = start::<Old>(options(directory.path()).drop_fields(["last"])).await.unwrap();
    assert_eq!(node.apply(1).await, Ok(15));
}

#[tokio::test]
async fn a_new_volume_is_checked_even_if_its_first_start_fails() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("lost+found")).unwrap();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let failed =
        Raft::start(options(directory.path()).bind(taken.local_addr().unwrap()), Old::default());
    assert!(failed.await.is_err());
    assert!(directory.path().join("state-machine-checked").exists());
}

#[tokio::test]
async fn a_state_that_cannot_be_read_back_does_not_replace_the_log() {
    let directory = tempfile::tempdir().unwrap();
    let node = start::<New<1>>(options(directory.path())).await.unwrap();
    assert_eq!([node.apply(BREAKS_SNAPSHOTS).await, node.apply(1).await], [Ok(13), Ok(14)]);
    node.stop().await;
    let node = start::<New<1>>(options(directory.path())).await.unwrap();
    assert_eq!(node.apply(1).await, Ok(15));
}
