//! Real masters on loopback, with sockets and journals. Each test waits for a condition, with a very
//! generous deadline.

use std::future::Future;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{
    ClusterTime, Configuration, Instant, LogId, Machine as _, NodeId, Outbox, Record, Recovered,
    Snapshot,
};
use quorate_multi_master::{
    Actor, ConsistencyLevel, End, Input, Key, Link, Merged, MultiMaster, MultiMasterStartError,
    Options, RequestId, Store, Write, WriteError,
};
use quorate_tokio::{FileDisk, Journal, JournalOptions, MemoryPermit, encode};
use tokio::sync::mpsc;

use crate::loopback::own_address;

/// The deadline of every call. Only a failing test waits this long.
const PATIENCE: Duration = Duration::from_secs(120);

async fn patiently<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, future).await.expect("within the test's deadline")
}

async fn until(master: &Merged, holds: impl Fn(&Merged) -> bool) {
    assert!(patiently(master.wait_until(holds)).await, "the master has ended");
}

type Addresses = Vec<(NodeId, String)>;

fn addresses(count: usize) -> Addresses {
    let master = |n| (NodeId::new(&format!("m{n}")).unwrap(), own_address().to_string());
    (0..count).map(master).collect()
}

async fn start(masters: &Addresses, at: usize, folder: &Path) -> Merged {
    let (id, address) = masters[at].clone();
    let options = Options::new("test", id.clone(), folder.join(id.as_str()))
        .bind(address.parse().unwrap())
        .masters(masters.clone());
    patiently(MultiMaster::start(options)).await.unwrap().within(PATIENCE)
}

fn reaches_all(master: &Merged) -> bool {
    !master.status().is_empty() && master.status().iter().all(|other| other.reachable)
}

#[tokio::test(flavor = "multi_thread")]
async fn masters_take_writes_while_others_are_away_and_converge() {
    let folder = tempfile::tempdir().unwrap();
    let masters = addresses(3);
    let a = start(&masters, 0, folder.path()).await;
    let alone = a.set("k", "v").await;
    assert_eq!(alone, Err(WriteError::Empty));
    let b = start(&masters, 1, folder.path()).await;
    let c = start(&masters, 2, folder.path()).await;
    for master in [&a, &b, &c] {
        until(master, reaches_all).await;
    }
    let quorum = a.at_level(ConsistencyLevel::Quorum);
    let strong = a.at_level(ConsistencyLevel::Strong);
    strong.add("visits", 2).await.unwrap();
    assert_eq!((b.count("visits"), c.count("visits")), (2, 2));

    // One master is away, and both sides write.
    let stopped = c.clone();
    // A master whose disk has just stalled is not ready for a moment.
    patiently(async {
        while !c.is_ready() {
            tokio::task::yield_now().await;
        }
    })
    .await;
    assert_eq!(patiently(c.stop()).await, End::Asked);
    assert!(!stopped.is_ready());
    drop(stopped);
    until(&a, |a| !reaches_all(a)).await;
    let refused = strong.add("visits", 1).await;
    assert!(matches!(refused, Err(WriteError::Unavailable { needed: 3, .. })), "{refused:?}");
    quorum.add("visits", 3).await.unwrap();
    a.set("k", "from a").await.unwrap();
    a.insert("tags", "red").await.unwrap();
    a.delete("none").await.unwrap();
    for master in [a, b] {
        patiently(master.stop()).await;
    }
    let c = start(&masters, 2, folder.path()).await;
    assert_eq!(c.count("visits"), 2, "the journal was not read");
    c.set("k", "from c").await.unwrap();
    c.add("visits", -1).await.unwrap();

    let a = start(&masters, 0, folder.path()).await;
    let b = start(&masters, 1, folder.path()).await;
    for master in [&a, &b, &c] {
        until(master, |data| data.count("visits") == 4 && data.get("k").unwrap() == "from c").await;
        until(master, |data| data.contains("tags", b"red")).await;
        assert_eq!(master.elements("tags", None, 9), ["red"]);
        until(master, |data| data.status().iter().all(|other| other.lag == Some(0))).await;
    }
    assert!(c.clock_ahead() < PATIENCE);
}

/// Two masters over a network of the caller. The messages stay in memory.
async fn pair(folder: &Path) -> [(Merged, Arc<Link>); 2] {
    let names = ["a", "b"].map(|name| NodeId::new(name).unwrap());
    let mut pair = Vec::new();
    let mut queues = Vec::new();
    for name in &names {
        let (queue, sent) = mpsc::unbounded_channel();
        let send = move |_: &NodeId, bytes: Bytes| drop(queue.send(bytes));
        let started = MultiMaster::start_over(name.clone(), folder.join(name.as_str()), send);
        let (merged, link) = patiently(started).await.unwrap();
        link.masters(names.clone().into()).await;
        pair.push((merged.within(PATIENCE), Arc::new(link)));
        queues.push(sent);
    }
    for (at, mut sent) in queues.into_iter().enumerate() {
        let from = names[at].clone();
        let link = Arc::clone(&pair[1 - at].1);
        tokio::spawn(async move {
            while let Some(bytes) = sent.recv().await {
                link.received(from.clone(), &bytes, MemoryPermit::default()).await;
            }
        });
    }
    pair.try_into().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conflict_is_reported_over_a_network_of_the_caller() {
    let folder = tempfile::tempdir().unwrap();
    let [(a, from_a), (b, from_b)] = pair(folder.path()).await;
    let connect = async || {
        from_a.connected(b.id().clone()).await;
        from_b.connected(a.id().clone()).await;
        until(&a, reaches_all).await;
        until(&b, reaches_all).await;
    };
    connect().await;
    from_a.lost(b.id().clone()).await;
    from_b.lost(a.id().clone()).await;
    until(&a, |a| !reaches_all(a)).await;
    until(&b, |b| !reaches_all(b)).await;
    a.set("k", "first").await.unwrap();
    b.set("k", "second").await.unwrap();
    let mut at_a = a.conflicts();
    let mut at_b = b.conflicts();
    connect().await;
    let conflict = patiently(async {
        tokio::select! { conflict = at_a.recv() => conflict, conflict = at_b.recv() => conflict }
    });
    assert_eq!(conflict.await.unwrap().key, Key::Register("k".into()));
    until(&a, |a| a.get("k") == b.get("k")).await;
}

#[test]
fn a_master_takes_writes_while_another_thread_encodes_its_data() {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().max_blocking_threads(1).build().unwrap();
    runtime.block_on(async {
        let folder = tempfile::tempdir().unwrap();
        let master = start(&addresses(1), 0, folder.path()).await;
        // The only other thread is busy, so nothing can be encoded.
        let (release, released) = std::sync::mpsc::channel::<()>();
        let busy = tokio::task::spawn_blocking(move || released.recv());
        let directory = folder.path().join("m0");
        let mut writes = 0;
        let mut write = async || {
            master.set(&format!("k{writes}"), vec![7; 900_000]).await.unwrap();
            writes += 1;
        };
        for _ in 0..30 {
            write().await;
        }
        assert_eq!(files_of(&directory, "snapshot-"), 0, "the loop has encoded the data");
        drop(release);
        busy.await.unwrap().unwrap_err();
        while files_of(&directory, "snapshot-") == 0 {
            write().await;
        }
        patiently(master.stop()).await;
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_journal_is_compacted_and_read_again() {
    let folder = tempfile::tempdir().unwrap();
    let masters = addresses(1);
    let master = start(&masters, 0, folder.path()).await;
    let value = vec![7_u8; 500_000];
    for n in 0..30 {
        master.set(&format!("k{}", n % 3), value.clone()).await.unwrap();
        master.add("writes", 1).await.unwrap();
    }
    patiently(master.stop()).await;
    let size = |entry: std::io::Result<std::fs::DirEntry>| entry.unwrap().metadata().unwrap().len();
    let files = std::fs::read_dir(folder.path().join("m0")).unwrap();
    let snapshots = files.filter(|file| {
        let name = file.as_ref().unwrap().file_name();
        name.to_string_lossy().contains("snap")
    });
    assert!(snapshots.map(size).sum::<u64>() > 1_000_000, "there is no snapshot");
    let master = start(&masters, 0, folder.path()).await;
    assert_eq!((master.count("writes"), master.get("k2").unwrap().len()), (30, 500_000));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_journal_is_compacted_although_each_run_writes_little() {
    let folder = tempfile::tempdir().unwrap();
    let masters = addresses(1);
    for _ in 0..5 {
        let master = start(&masters, 0, folder.path()).await;
        master.set("k", vec![7; 900_000]).await.unwrap();
        patiently(master.stop()).await;
    }
    let master = start(&masters, 0, folder.path()).await;
    patiently(async {
        while files_of(&folder.path().join("m0"), "snapshot-") == 0 {
            // A refused write turns the master's loop, and adds nothing to the journal.
            master.set("", "no name").await.unwrap_err();
        }
    })
    .await;
    patiently(master.stop()).await;
}

/// Flips a byte of the first file in `directory` that contains `text`, within that text.
fn damage(directory: &Path, text: &[u8]) {
    for file in std::fs::read_dir(directory).unwrap() {
        let path = file.unwrap().path();
        let mut bytes = std::fs::read(&path).unwrap();
        if let Some(at) = bytes.windows(text.len()).position(|found| found == text) {
            bytes[at] ^= 1;
            return std::fs::write(path, bytes).unwrap();
        }
    }
    panic!("no file has the text");
}

/// The number of files whose names begin with `prefix`.
fn files_of(directory: &Path, prefix: &str) -> usize {
    let files = std::fs::read_dir(directory).unwrap().map(|file| file.unwrap().file_name());
    files.filter(|name| name.to_string_lossy().starts_with(prefix)).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_master_continues_with_the_readable_part_of_a_damaged_journal() {
    let folder = tempfile::tempdir().unwrap();
    let masters = addresses(1);
    let directory = folder.path().join("m0");
    let master = start(&masters, 0, folder.path()).await;
    for (name, value) in [("first", "a value"), ("second", "a damaged value"), ("third", "a value")]
    {
        master.set(name, value).await.unwrap();
    }
    master.add("visits", 3).await.unwrap();
    patiently(master.stop()).await;
    damage(&directory, b"a damaged value");
    let master = start(&masters, 0, folder.path()).await;
    let values = |master: &Merged| ["first", "second", "third"].map(|name| master.get(name));
    let value = Some(Bytes::from("a value"));
    assert_eq!(values(&master), [value.clone(), None, value.clone()]);
    assert_eq!((master.count("visits"), files_of(&directory, "aside-") > 0), (3, true));
    master.add("visits", 1).await.unwrap();
    patiently(master.stop()).await;
    let master = start(&masters, 0, folder.path()).await;
    assert_eq!((values(&master), master.count("visits")), ([value.clone(), None, value], 4));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_master_continues_with_the_readable_part_of_a_damaged_snapshot() {
    let folder = tempfile::tempdir().unwrap();
    let masters = addresses(1);
    let directory = folder.path().join("m0");
    let master = start(&masters, 0, folder.path()).await;
    for n in 0..6 {
        let value = [format!("value {n}").into_bytes(), vec![0; 900_000]].concat();
        master.set(&format!("k{n}"), value).await.unwrap();
    }
    while files_of(&directory, "snapshot-") == 0 {
        master.add("writes", 1).await.unwrap();
    }
    patiently(master.stop()).await;
    damage(&directory, b"value 4");
    let master = start(&masters, 0, folder.path()).await;
    assert!(master.get("k0").is_some() && master.get("k4").is_none());
    assert!(files_of(&directory, "aside-") > 0);
    master.set("k4", "new").await.unwrap();
}

#[tokio::test]
async fn a_data_directory_belongs_to_one_master() {
    let folder = tempfile::tempdir().unwrap();
    let options = |name: &str| Options::new("test", NodeId::new(name).unwrap(), folder.path());
    let master = patiently(MultiMaster::start(options("a"))).await.unwrap();
    let second = patiently(MultiMaster::start(options("a"))).await;
    assert!(matches!(second, Err(MultiMasterStartError::DataDir(_))), "{second:?}");
    patiently(master.stop()).await;
    let other = patiently(MultiMaster::start(options("b"))).await.unwrap_err();
    assert_eq!(
        other.to_string(),
        "the data directory belongs to a, not to b: give each master its own"
    );
}

fn journal(directory: &Path) -> (Journal, Recovered) {
    let disk = Box::new(FileDisk::open(directory).expect("the master has stopped"));
    Journal::open(disk, JournalOptions::default()).expect("it is intact")
}

/// Gives the stopped master `m0` two values of `bytes`. A master that lacks its forgotten deletion copies all data.
fn write_data_with_a_forgotten_deletion(directory: &Path, bytes: usize) {
    let me = NodeId::new("m0").expect("an id");
    let now = Instant::ZERO;
    let mut out = Outbox::new();
    let mut master = MultiMaster::new(me.clone(), Actor(7), Store::default(), now);
    master.handle(now, Input::Masters([me].into()), &mut out);
    let set = |name: &str| Write::Set { name: name.into(), value: vec![7; bytes].into() };
    for write in [set("stays"), set("stays too"), Write::Delete { name: "goes".into() }] {
        let id = RequestId(1);
        let level = ConsistencyLevel::Eventual;
        master.handle(now, Input::Write { id, write, level, wall: 0, within: PATIENCE }, &mut out);
    }
    master.wake(now + PATIENCE, &mut out);
    assert_eq!(master.store().cells().len(), 2, "the deletion is forgotten");
    let snapshot = Snapshot {
        last: LogId::new(1, 100),
        time: ClusterTime::ZERO,
        configuration: Configuration::default(),
        state: encode(&(1_u32, master.store())).expect("it is small").into(),
    };
    let (mut journal, _) = journal(directory);
    journal
        .write(&Record::Snapshot(snapshot))
        .and_then(|()| journal.sync())
        .expect("it is written");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_all_data_survives_a_restart() {
    // A copy comes in parts of 256 KiB.
    for bytes in [10, 300_000] {
        let folder = tempfile::tempdir().unwrap();
        let masters = addresses(2);
        patiently(start(&masters, 0, folder.path()).await.stop()).await;
        write_data_with_a_forgotten_deletion(&folder.path().join("m0"), bytes);
        let a = start(&masters, 0, folder.path()).await;
        let b = start(&masters, 1, folder.path()).await;
        until(&b, |b| b.is_ready() && b.get("stays too").is_some()).await;
        patiently(a.stop()).await;
        patiently(b.stop()).await;
        let b = start(&masters, 1, folder.path()).await;
        assert_eq!(b.get("stays too").unwrap().len(), bytes);
    }
}

/// Each side has a write that the other lacks, and one has deleted a register and discarded the tombstone.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_merges_with_an_older_or_a_newer_directory() {
    use quorate_multi_master::internal::{back_up, restore};

    for deletes in [0, 1] {
        let masters = addresses(1);
        let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let restore_to = |side: usize, backup: &[u8]| {
            restore(&folders[side].path().join("m0"), &masters[0].0, backup).unwrap();
        };
        let first = start(&masters, 0, folders[0].path()).await;
        first.set("deleted", "v").await.unwrap();
        first.add("visits", 1).await.unwrap();
        let mut backup = back_up(&first).unwrap();
        first.stop().await;
        restore_to(1, &backup);
        for (side, visits) in [(0, 10), (1, 100)] {
            let master = start(&masters, 0, folders[side].path()).await;
            master.add("visits", visits).await.unwrap();
            if side == deletes {
                let before = master.size_bytes();
                master.delete("deleted").await.unwrap();
                until(&master, |it| it.size_bytes() < before - 64).await;
            }
            backup = back_up(&master).unwrap();
            master.stop().await;
        }
        // A crash can make a node do this twice.
        restore_to(0, &backup);
        restore_to(0, &backup);
        let both = start(&masters, 0, folders[0].path()).await;
        assert_eq!((both.count("visits"), both.get("deleted")), (111, None));
    }
}
