//! The data directory of a lost cluster, and helpers that start a node on it.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{
    Ballot, BootEpoch, ClusterId, ClusterTime, Configuration, Disk, DiskId, Entry, Identity,
    LeaseTiming, LogId, LogIndex, Member, MemberKind, Payload, Record, Recovered, Term,
};
use quorate_kv::{Command, Op};
use quorate_storage::{Journal, Options, SimDisk};

use crate::test_node::{TestNode, id};

/// The lost cluster, and the disk of its member `a`.
pub(crate) const OLD: ClusterId = ClusterId(7);

pub(crate) const DISK_A: DiskId = DiskId(0xa);

/// How much a recovery raises the revision.
pub(crate) const STRIDE: u64 = 1 << 40;

pub(crate) const fn member(disk: u64) -> Member {
    let disk = DiskId(disk);
    Member { kind: MemberKind::Voter, priority: 100, address: String::new(), disk }
}

pub(crate) fn identity(node: &str, cluster: ClusterId, disk: DiskId) -> Record {
    let node = id(node);
    let boot = BootEpoch(5);
    let lease = LeaseTiming::NONE;
    Record::Identity(Identity { node, cluster, boot, disk, lease })
}

pub(crate) const fn entry(term: u64, index: u64, payload: Payload) -> Entry {
    Entry { id: LogId::new(term, index), time: ClusterTime(index), payload }
}

fn command(op: Op) -> Payload {
    let bytes = quorate_wire::encode(&Command { tag: None, op }).expect("a command is short");
    Payload::Command(Bytes::from(bytes))
}

pub(crate) fn put(key: &'static str, value: &'static str) -> Payload {
    command(Op::Set { key: key.into(), value: value.into() })
}

/// The log of a cluster of three with `first`, a session and `second`. The last write is after the
/// commit index on the disk.
pub(crate) fn history() -> Vec<Entry> {
    let members = [("a", 0xa), ("b", 0xb), ("c", 0xc)].map(|(name, disk)| (id(name), member(disk)));
    let configuration = Configuration::of_members(members.into());
    vec![
        entry(0, 1, Payload::Configuration(configuration)),
        entry(1, 2, Payload::Noop),
        entry(1, 3, put("first", "1")),
        entry(1, 4, command(Op::OpenSession { ttl_ms: 60_000 })),
        entry(3, 5, Payload::Noop),
        entry(3, 6, put("second", "2")),
    ]
}

pub(crate) fn write(disk: Box<dyn Disk>, records: &[Record]) {
    let (mut journal, _) = Journal::open(disk, Options::default()).expect("it is sound");
    for record in records {
        journal.write(record).expect("it fits");
    }
    journal.mark_durable().expect("the disk works");
}

pub(crate) fn records() -> Vec<Record> {
    vec![
        identity("a", OLD, DISK_A),
        Record::Ballot(Ballot { term: Term(3), vote: Some(id("b")) }),
        Record::Entries(history()),
        Record::Commit(LogIndex(4)),
    ]
}

/// The data directory of a member of the lost cluster.
pub(crate) fn directory() -> SimDisk {
    let disk = SimDisk::new();
    write(disk.attach(), &records());
    disk
}

pub(crate) fn read(disk: &SimDisk) -> Recovered {
    let examined = Journal::examine(&mut *disk.attach());
    assert!(examined.damage.is_none(), "{:?}", examined.damage);
    examined.recovered
}

/// Starts the node of a directory, and lets it lead if it can do so alone.
pub(crate) fn start(name: &str, recovered: &Recovered) -> TestNode {
    let mut setup = TestNode::setup_without_cluster(1, &[]);
    setup.me = id(name);
    setup.disk = recovered.identity.as_ref().expect("the directory has an identity").disk;
    let mut node = TestNode::start(setup, recovered);
    node.run_until(node.now + Duration::from_secs(2), true);
    node
}

pub(crate) fn value(node: &TestNode, key: &str) -> Option<Bytes> {
    node.node.store().get(key.as_bytes()).map(|item| item.value)
}
