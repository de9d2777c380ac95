//! Backups of a running node, and the cluster that is restored from one.

use quorate::internal::stop_now;
use quorate::offline::{Backup, InvalidBackup, OfflineError, Recovery, restore, restore_to};
use quorate::{ConfigBuilder, Node};
use quorate_core::{Ballot, NodeId, Record, Term};
use quorate_storage::{FileDisk, Journal, Options, SimDisk};

use crate::common::{PATIENCE, local, started, started_in_memory};

async fn start(directory: &std::path::Path) -> Node {
    started(local("a").data_dir(directory).enable_state()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn u7_a_restored_cluster_continues_above_the_old_one() {
    let old = tempfile::tempdir().unwrap();
    let new = tempfile::tempdir().unwrap();
    let node = start(old.path()).await;
    let state = node.state().within(PATIENCE);
    state.set("k", "before").await.expect("a write");
    let session = state.session(std::time::Duration::from_secs(600)).await.expect("a session");
    let backup = node.backup(PATIENCE).await.expect("a backup");
    let after = state.set("k", "after").await.expect("a write").mod_revision.unwrap();
    assert!(backup.revision() < after);
    drop(session);
    node.shutdown().await;

    let bytes = backup.to_bytes().expect("it is small");
    assert_eq!(Backup::from_bytes(&bytes), Ok(backup.clone()));
    assert_eq!(Backup::from_bytes(&bytes[..bytes.len() - 1]), Err(InvalidBackup::Checksum));
    assert_eq!(Backup::from_bytes(b"a letter"), Err(InvalidBackup::Format));

    let me = || NodeId::new("a").unwrap();
    assert!(matches!(restore(old.path(), me(), &backup, 0), Err(OfflineError::Used)));
    // Other programs may keep a journal without the identity of a node.
    let foreign = SimDisk::new();
    let (mut journal, _) = Journal::open(foreign.attach(), Options::default()).unwrap();
    journal.write(&Record::Ballot(Ballot { term: Term(1), vote: None })).unwrap();
    journal.sync().unwrap();
    let refused = restore_to(foreign.attach(), me(), &backup, 0, None);
    assert!(matches!(refused, Err(OfflineError::Used)), "{refused:?}");
    drop(restore(new.path(), me(), &backup, 0).expect("it is prepared"));
    // A crash or a full disk ended the first restore.
    std::fs::write(new.path().join("recoveries"), "unix=1 node").unwrap();
    Journal::open(Box::new(FileDisk::open(new.path()).unwrap()), Options::default()).unwrap();
    let statement = restore(new.path(), me(), &backup, 0).and_then(|it| it.carry_out()).unwrap();
    assert_ne!(statement.from, statement.to);
    let node = start(new.path()).await;
    let item =
        node.state().within(PATIENCE).get("k").await.expect("a read").expect("the key exists");
    assert_eq!(item.value, "before");
    let next = node
        .state()
        .within(PATIENCE)
        .set("k", "anew")
        .await
        .expect("a write")
        .mod_revision
        .unwrap();
    assert!(next.0 > after.0 + (1 << 39), "{next} after {after}");
    node.shutdown().await;
}

/// Such a disk is left if the creator fails just after it has sent the backup to a new node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_with_nothing_but_the_backup_of_init_can_be_recovered() {
    let directory = tempfile::tempdir().unwrap();
    let old = start(directory.path()).await;
    old.state().within(PATIENCE).set("k", "v").await.unwrap();
    let backup = old.backup(PATIENCE).await.unwrap();
    let start_on = async |disk: &SimDisk| {
        let config = local("b")
            .enable_state()
            .ephemeral()
            .seeds([crate::loopback::own_address().to_string()]);
        Node::builder(config.build().unwrap()).disk(disk.attach()).start().await.unwrap()
    };
    let whole = SimDisk::new();
    let creator = start_on(&whole).await;
    creator.init_from(backup).await.unwrap();
    stop_now(&creator);
    creator.stopped().await;

    let (_, stored) = Journal::open(whole.attach(), Options::default()).unwrap();
    let disk = SimDisk::new();
    let (mut journal, _) = Journal::open(disk.attach(), Options::default()).unwrap();
    journal.write(&Record::Identity(stored.identity.unwrap())).unwrap();
    journal.write(&Record::Snapshot(stored.snapshot.unwrap())).unwrap();
    journal.sync().unwrap();
    Recovery::prepare(journal.into_disk(), 0).and_then(Recovery::carry_out).unwrap();
    let item = start_on(&disk).await.state().within(PATIENCE).get("k").await.unwrap();
    assert_eq!(item.unwrap().value, "v");
}

#[tokio::test]
async fn a_witness_says_that_it_has_no_state_to_back_up() {
    // The seed is a port of this test that never responds.
    let seed = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let config = local("w").seeds([seed.local_addr().unwrap().to_string()]).enable_state();
    let node = started_in_memory(config.flag("cluster.witness", "true").build().unwrap()).await;
    assert!(matches!(node.backup(PATIENCE).await, Err(quorate::errors::BackupError::Incomplete)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn multi_master_data_returns_from_a_backup_even_after_a_start_in_the_other_mode() {
    let [old, new] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let master = |id| local(id).enable_state().flag("replication.mode", "multi_master");
    let node = started(master("old").data_dir(old.path())).await;
    crate::common::until("it is ready", || node.readiness().is_ok()).await;
    node.merged().unwrap().within(PATIENCE).set("cart", "tea").await.unwrap();
    let backup = node.backup(PATIENCE).await.unwrap();

    restore(new.path(), NodeId::new("a").unwrap(), &backup, 0).unwrap().carry_out().unwrap();
    start(new.path()).await.shutdown().await;
    assert!(!new.path().join("merged-backup").exists());
    let merged = started(master("a").data_dir(new.path())).await.merged().unwrap();
    assert_eq!(merged.get("cart").unwrap(), "tea");
    assert_eq!(merged.status(), [], "it waits for no master of the old cluster");
}

/// A node that waits for `init`, and is its own only seed.
async fn waiting(config: ConfigBuilder, directory: &std::path::Path) -> Node {
    let address = crate::loopback::own_address();
    started(config.bind(address).seeds([address.to_string()]).join().data_dir(directory)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn init_restores_multi_master_data_durably_and_continues_above_the_old_numbers() {
    let master = |id| local(id).enable_state().flag("replication.mode", "multi_master");
    let old = tempfile::tempdir().unwrap();
    let node = started(master("old").data_dir(old.path())).await;
    crate::common::until("it is ready", || node.readiness().is_ok()).await;
    node.merged().unwrap().within(PATIENCE).add("visits", 7).await.unwrap();
    node.state().within(PATIENCE).set("k", "before").await.unwrap();
    let backup = node.backup(PATIENCE).await.unwrap();
    let before = node.status();

    for config in [master("a"), local("a").enable_state()] {
        let new = tempfile::tempdir().unwrap();
        let node = waiting(config, new.path()).await;
        // A service gets this handle when it starts.
        let merged = node.merged();
        node.init_from(backup.clone()).await.unwrap();
        if let Some(merged) = merged {
            assert_eq!(merged.count("visits"), 7);
        }
        assert_eq!(node.state().within(PATIENCE).get("k").await.unwrap().unwrap().value, "before");
        let after = node.status();
        assert!(after.term.0 > before.term.0 + (1 << 31), "{}", after.term);
        assert!(after.revision.0 > before.revision.0 + (1 << 39), "{}", after.revision);
        stop_now(&node);
        node.stopped().await;
        let restarted = waiting(master("a"), new.path()).await;
        assert_eq!(restarted.merged().unwrap().count("visits"), 7);
    }
}
