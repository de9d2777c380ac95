//! Offline tools: inspection, recovery and the abort of a bootstrap.

use std::time::Duration;

use bytes::Bytes;
use quorate::offline::{BootstrapAbort, OfflineError, Recovery, inspect, lock};
use quorate::{
    Answer, Command, DataDirError, Effect, NodeInput, Op, PeerMessage, Reply, Request, SessionId,
};
use quorate_core::{
    Ballot, BootEpoch, BootstrapBallot, BootstrapPromise, BootstrapProposal, Change, ClusterId,
    ClusterTime, Configuration, Disk, DiskId, Entry, Identity, LeaseTiming, LogId, LogIndex,
    LogView as _, Member, MemberKind, Payload, Record, Recovered, Rng, Term,
};
use quorate_election::BootstrapMessage;
use quorate_storage::{CrashMode, FileDisk, Journal, Options, SimDisk};

use crate::test_node::{TestNode, id, set};

/// The lost cluster, and the disk of its member `a`.
const OLD: ClusterId = ClusterId(7);
const DISK_A: DiskId = DiskId(0xa);
/// How much a recovery raises the revision.
const STRIDE: u64 = 1 << 40;

const fn member(disk: u64) -> Member {
    let disk = DiskId(disk);
    Member { kind: MemberKind::Voter, priority: 100, address: String::new(), disk }
}

fn identity(node: &str, cluster: ClusterId, disk: DiskId) -> Record {
    let node = id(node);
    let boot = BootEpoch(5);
    let lease = LeaseTiming::NONE;
    Record::Identity(Identity { node, cluster, boot, disk, lease })
}

const fn entry(term: u64, index: u64, payload: Payload) -> Entry {
    Entry { id: LogId::new(term, index), time: ClusterTime(index), payload }
}

fn command(op: Op) -> Payload {
    let bytes = quorate_wire::encode(&Command { tag: None, op }).expect("a command is short");
    Payload::Command(Bytes::from(bytes))
}

fn put(key: &'static str, value: &'static str) -> Payload {
    command(Op::Set { key: key.into(), value: value.into() })
}

/// The log of a cluster of three with `first`, a session and `second`. The last write is after the
/// commit index on the disk.
fn history() -> Vec<Entry> {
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

fn write(disk: Box<dyn Disk>, records: &[Record]) {
    let (mut journal, _) = Journal::open(disk, Options::default()).expect("it is sound");
    records.iter().for_each(|record| journal.write(record).expect("it fits"));
    journal.mark_durable().expect("the disk works");
}

fn records() -> Vec<Record> {
    vec![
        identity("a", OLD, DISK_A),
        Record::Ballot(Ballot { term: Term(3), vote: Some(id("b")) }),
        Record::Entries(history()),
        Record::Commit(LogIndex(4)),
    ]
}

/// The data directory of a member of the lost cluster.
fn directory() -> SimDisk {
    let disk = SimDisk::new();
    write(disk.attach(), &records());
    disk
}

/// The same directory after a recovery.
fn recovered() -> SimDisk {
    let disk = directory();
    let recovery = Recovery::prepare(disk.attach(), 0).expect("it can be recovered");
    recovery.carry_out().expect("the disk works");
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

/// Roughly how many disk operations a recovery of [`directory`] takes.
fn changes() -> u64 {
    let disk = directory();
    let recovery = Recovery::prepare(disk.attach(), 0).expect("it can be recovered");
    let before = disk.counters();
    recovery.carry_out().expect("the disk works");
    let after = disk.counters();
    after.writes + after.syncs + after.name_syncs - before.writes - before.syncs - before.name_syncs
}

#[test]
fn u1_a_crash_leaves_the_old_directory_or_the_recovered_one() {
    let mut old = 0;
    let mut new = 0;
    let before = read(&directory());
    let changes = changes();
    for seed in 0..48_u64 {
        let disk = directory();
        let mut rng = Rng::seeded(seed);
        let recovery = Recovery::prepare(disk.attach(), 0).expect("it can be recovered");
        let to = recovery.statement().to;
        // Most operations fill segments with zeros, and the important ones come last. Creating and
        // renaming files is not counted.
        disk.cut_power_after(rng.between(changes - 12, changes + 14));
        let done = recovery.carry_out();
        disk.crash(&mut rng, CrashMode::ALL[seed as usize % 4]);
        let after = read(&disk);
        if after == before {
            assert!(done.is_err(), "seed {seed}: a completed recovery is lost");
            old += 1;
        } else {
            let identity = after.identity.expect("the directory has an identity");
            assert_eq!((identity.cluster, after.entries.len()), (to, 0), "seed {seed}");
            assert!(after.snapshot.is_some() && after.ballot.vote.is_none(), "seed {seed}");
            new += 1;
        }
    }
    assert!(old > 5 && new > 5, "{old} stayed and {new} were recovered: too few to tell");
}

#[test]
fn u2_a_recovered_node_has_all_entries_of_its_directory() {
    let disk = directory();
    let recovery = Recovery::prepare(disk.attach(), 0).expect("it can be recovered");
    let statement = recovery.statement().clone();
    assert_eq!(
        (statement.commit, statement.tip, statement.in_doubt),
        (LogIndex(4), LogId::new(3, 6), 1)
    );
    assert_eq!(statement.cut_off, [id("b"), id("c")]);
    assert_eq!(read(&disk), read(&directory()), "nothing has changed yet");
    recovery.carry_out().expect("the disk works");
    let node = start("a", &read(&disk));
    assert!(node.node.replicator().is_leading(), "it leads alone");
    assert_eq!(value(&node, "first").as_deref(), Some(&b"1"[..]));
    assert_eq!(value(&node, "second").as_deref(), Some(&b"2"[..]));
    // Clients can go on retrying with their session.
    assert!(node.node.store().session(SessionId(4)).is_some());
}

/// The others went on without this node, so one of them may have writes that it never received.
#[test]
fn the_directory_of_a_lagging_member_is_marked() {
    for (kind, is_voters) in
        [(MemberKind::Voter, true), (MemberKind::Lagging, false), (MemberKind::Learner, false)]
    {
        let mut records = records();
        let members =
            [("a", 0xa, kind), ("b", 0xb, MemberKind::Voter), ("w", 0xc, MemberKind::Witness)];
        let members = members.map(|(name, disk, kind)| (id(name), Member { kind, ..member(disk) }));
        let configuration = Configuration::of_members(members.into());
        let last = entry(3, 7, Payload::Configuration(configuration));
        records.push(Record::Entries(vec![last]));
        let disk = SimDisk::new();
        write(disk.attach(), &records);
        let recovery = Recovery::prepare(disk.attach(), 0).expect("it can be recovered");
        assert_eq!(recovery.statement().is_voters, is_voters, "{kind:?}");
    }
}

#[test]
fn u3_terms_indexes_and_revisions_continue_above_the_old_ones() {
    let disk = recovered();
    let mut node = start("a", &read(&disk));
    let deadline = node.now + Duration::from_secs(5);
    node.ask(1, deadline, set("first", "new"));
    let open = Command { tag: None, op: Op::OpenSession { ttl_ms: 60_000 } };
    let level = quorate::ConsistencyLevel::Quorum;
    node.ask(2, deadline, Request::Write { command: open, level });
    node.run_until(node.now + Duration::from_secs(1), true);
    let [Answer::Written { reply: Reply::Set { mod_revision, version }, at, .. }] =
        node.answers(1)[..]
    else {
        panic!("{:?}", node.answers(1))
    };
    assert_eq!((mod_revision.0, *version), (STRIDE + 3, 2));
    assert!(at.term > Term(1 << 32) && at.index > LogIndex(STRIDE), "{at}");
    let [Answer::Written { reply: Reply::Session { session, .. }, .. }] = node.answers(2)[..]
    else {
        panic!("{:?}", node.answers(2))
    };
    assert!(session.0 > STRIDE, "the lost nodes may have opened any lower one");
}

/// Each recovery starts from a random earlier directory. The operator knows either the number of
/// recoveries, or only the number in the last statement.
#[test]
fn u3_each_recovery_continues_above_every_earlier_one() {
    for seed in 0..6 {
        let mut rng = Rng::seeded(seed);
        let mut highest = (Term(3), 2);
        let mut directories = vec![directory().image()];
        let mut number = 0;
        for count in 0..5_u32 {
            let disk = SimDisk::new();
            disk.restore(&directories[rng.index(directories.len())]);
            let earlier = if rng.chance(500_000) { count } else { number };
            let recovery =
                Recovery::prepare(disk.attach(), earlier.max(number)).expect("it can be");
            let statement = recovery.carry_out().expect("the disk works");
            let next = (statement.terms.1, statement.revisions.1.0);
            // It also exceeds the numbers used since the last recovery.
            assert!(next.0.0 >= highest.0.0 + (1 << 31), "seed {seed}: {statement}");
            assert!(next.1 >= highest.1 + STRIDE / 2, "seed {seed}: {statement}");
            highest = next;
            number = u32::try_from(statement.number).expect("there were few");
            directories.push(disk.image());
        }
    }
    let spent = Recovery::prepare(directory().attach(), u32::MAX);
    assert!(matches!(spent, Err(OfflineError::Spent)), "{spent:?}");
}

/// Delivers the messages between the two nodes.
fn relay(nodes: &mut [TestNode; 2]) {
    for from in 0..2 {
        let me = nodes[from].node.status().node;
        let disk = read_disk(&nodes[from]);
        let peer = nodes[1 - from].node.status().node;
        for effect in std::mem::take(&mut nodes[from].effects) {
            if let Effect::Send { to, message, .. } = effect
                && to == peer
            {
                nodes[1 - from].handle(NodeInput::Message { from: me.clone(), disk, message });
                nodes[1 - from].sync();
            }
        }
    }
}

fn read_disk(node: &TestNode) -> DiskId {
    let configuration = node.node.log().configuration();
    let named = configuration.disk(&node.node.status().node);
    named.filter(|disk| *disk != DiskId::NONE).unwrap_or(DiskId(0xb))
}

/// A member crashed after it received the log, but before it knew its cluster's id, so its
/// handshake looks like that of a new node. It knows a committed write that the recovered directory
/// never had.
#[test]
fn u4_a_copy_of_the_old_log_is_replaced_as_a_whole() {
    let disk = recovered();
    let nameless = SimDisk::new();
    let more = vec![entry(3, 7, put("only b", "lost")), entry(3, 8, Payload::Noop)];
    let log = Record::Entries(history().into_iter().chain(more).collect());
    let commit = Record::Commit(LogIndex(8));
    write(nameless.attach(), &[identity("b", ClusterId::NONE, DiskId(0xb)), log, commit]);
    let mut nodes = [start("a", &read(&disk)), start("b", &read(&nameless))];
    assert!(value(&nodes[1], "only b").is_some());
    assert!(!nodes[1].node.replicator().is_leading());

    // The old voter asks for votes, but the vote of the recovered node does not count for it.
    nodes[0].now = nodes[0].now.max(nodes[1].now);
    let disks = [read(&disk).identity.expect("it has an identity").disk, DiskId(0xb)];
    for (at, peer) in [(0, "b"), (1, "a")] {
        let disk = disks[1 - at];
        nodes[at].handle(NodeInput::PeerConnected { peer: id(peer), disk });
    }
    let learner = Member { kind: MemberKind::Learner, ..member(0xb) };
    let join = Request::Change(Change::Add { id: id("b"), member: learner });
    let deadline = nodes[0].now + Duration::from_secs(20);
    nodes[0].ask(1, deadline, join);
    for _ in 0..400 {
        relay(&mut nodes);
        for node in &mut nodes {
            node.run_until(node.now + Duration::from_millis(10), true);
        }
        assert!(!nodes[1].node.replicator().is_leading(), "the old cluster elected a leader");
    }
    let [a, b] = &nodes;
    assert_eq!(b.node.applied(), a.node.applied(), "{:?}", b.node.status());
    assert_eq!(b.node.store().digest(), a.node.store().digest(), "both have the same state");
    assert_eq!(value(b, "only b"), None);
}

#[test]
fn u4_cluster_and_disk_get_new_ids() {
    let disk = recovered();
    let after = read(&disk);
    let identity = after.identity.expect("the directory has an identity");
    assert!(identity.cluster != OLD && identity.cluster != ClusterId::NONE);
    assert!(identity.disk != DISK_A && identity.disk != DiskId::NONE);
    let members = after.snapshot.expect("the state").configuration;
    assert!(members.members.keys().eq([&id("a")]) && !members.is_joint());
    assert_eq!(members.disk(&id("a")), Some(identity.disk));
}

#[test]
fn u5_a_damaged_directory_is_inspected_but_not_changed() {
    let temporary = tempfile::tempdir().expect("a temporary directory");
    let path = temporary.path();
    assert!(matches!(inspect(path), Err(OfflineError::Unused)));
    assert!(matches!(lock(path), Err(OfflineError::Unused)));
    assert!(matches!(inspect(path.join("absent")), Err(OfflineError::Folder(_))));
    assert!(matches!(lock(path.join("absent")), Err(OfflineError::Folder(_))));
    assert!(!path.join("absent").exists(), "it is not created");

    write(Box::new(FileDisk::open(path).expect("it is free")), &records());
    let segment =
        std::fs::read_dir(path).expect("it is there").map(|it| it.expect("a file").path());
    let segment = segment.filter(|it| it.to_string_lossy().contains("journal-")).max();
    let segment = segment.expect("there is a journal");
    let whole = std::fs::read(&segment).expect("it can be read");
    let used = whole.iter().rposition(|byte| *byte != 0).expect("it is not empty");
    let mut damaged = 0;
    for at in (0..used).step_by(7) {
        let mut bytes = whole.clone();
        bytes[at] ^= 0x10;
        std::fs::write(&segment, &bytes).expect("it can be written");
        let found = inspect(path).expect("it is described");
        if found.damage.is_some() {
            damaged += 1;
            let refused = Recovery::prepare(lock(path).expect("it is free"), 0);
            assert!(matches!(refused, Err(OfflineError::Damaged(_))), "{refused:?}");
            let refused = BootstrapAbort::prepare(lock(path).expect("it is free"));
            assert!(matches!(refused, Err(OfflineError::Damaged(_))), "{refused:?}");
        }
        // The first record holds the identity.
        if at > used / 2 {
            assert_eq!(found.identity.map(|it| it.node), Some(id("a")), "byte {at}");
        }
        assert!(std::fs::read(&segment).expect("it can be read") == bytes, "it was changed");
    }
    assert!(damaged > 10, "{damaged}");
}

#[test]
fn u5_a_directory_in_use_is_inspected_but_not_changed() {
    let temporary = tempfile::tempdir().expect("a temporary directory");
    let disk = FileDisk::open(temporary.path()).expect("it is free");
    let (mut journal, _) = Journal::open(Box::new(disk), Options::default()).expect("it is new");
    records().iter().for_each(|record| journal.write(record).expect("it fits"));
    journal.sync().expect("the disk works");
    let found = inspect(temporary.path()).expect("it can be read");
    assert!(found.in_use && found.damage.is_none());
    assert_eq!((found.tip, found.commit), (LogId::new(3, 6), LogIndex(4)));
    let refused = lock(temporary.path()).map(drop);
    assert!(matches!(refused, Err(OfflineError::Folder(DataDirError::Locked { .. }))));
    drop(journal);
    assert!(!inspect(temporary.path()).expect("it can be read").in_use);
    assert!(lock(temporary.path()).is_ok());
}

/// A proposal of `b` in this round.
fn proposal_of_b(round: u64) -> (BootstrapBallot, BootstrapProposal) {
    let ballot = BootstrapBallot { round, priority: 100, proposer: Some(id("b")) };
    let configuration = Configuration::of_voters(["a", "b", "c"].map(id));
    (ballot, BootstrapProposal { cluster: OLD, configuration })
}

/// The data directory of a node that has accepted the proposal of `b`.
fn accepted(ballot: &BootstrapBallot, proposal: &BootstrapProposal) -> SimDisk {
    let accepted = Some((ballot.clone(), proposal.clone()));
    let pledge = BootstrapPromise { promised: ballot.clone(), accepted };
    let disk = SimDisk::new();
    write(disk.attach(), &[identity("a", ClusterId::NONE, DISK_A), Record::Pledge(pledge)]);
    disk
}

#[test]
fn u6_an_interrupted_abort_changes_all_or_nothing_and_can_be_repeated() {
    let (ballot, proposal) = proposal_of_b(4);
    let mut kept = 0;
    let mut withdrawn = 0;
    let mut finished = 0;
    for (seed, after) in (0..).zip((0..60).flat_map(|after| [after; 4])) {
        let disk = accepted(&ballot, &proposal);
        let mut rng = Rng::seeded(seed);
        let abort = BootstrapAbort::prepare(disk.attach()).expect("it has no cluster");
        disk.cut_power_after(after);
        let done = abort.carry_out();
        disk.crash(&mut rng, CrashMode::ALL[seed as usize % 4]);
        let again = BootstrapAbort::prepare(disk.attach()).expect("it has no cluster");
        match again.accepted() {
            None => withdrawn += 1,
            Some(found) => {
                assert!(done.is_err() && *found == proposal, "seed {seed}: an abort is lost");
                kept += 1;
            }
        }
        again.carry_out().expect("the disk works");
        let BootstrapPromise { promised, accepted } = read(&disk).pledge;
        assert!(accepted.is_none() && promised > ballot, "seed {seed}: {promised:?}");
        // The power now lasts for the whole abort, so later cuts would repeat the same runs.
        finished += u32::from(done.is_ok());
        if finished == 8 {
            break;
        }
    }
    assert_eq!(finished, 8, "the power was never cut after the last step");
    assert!(kept > 5 && withdrawn > 5, "{kept} kept and {withdrawn} withdrawn: too few to tell");
}

#[test]
fn u6_an_aborted_bootstrap_is_not_accepted_again() {
    let (ballot, proposal) = proposal_of_b(4);
    let disk = accepted(&ballot, &proposal);
    let abort = BootstrapAbort::prepare(disk.attach()).expect("it has no cluster");
    assert_eq!(abort.accepted(), Some(&proposal));
    abort.carry_out().expect("the disk works");
    let again = BootstrapAbort::prepare(disk.attach()).expect("it has no cluster");
    assert_eq!(again.accepted(), None);

    let mut node = start("a", &read(&disk));
    assert_eq!(
        node.node.status().cluster,
        None,
        "its promise keeps it from creating a cluster \
        alone"
    );
    // `b` is still running, or its message was delayed.
    let accept = BootstrapMessage::Accept { ballot: ballot.clone(), proposal };
    node.receive("b", PeerMessage::Bootstrap(accept));
    node.receive("b", PeerMessage::Bootstrap(BootstrapMessage::Prepare { ballot }));
    node.sync();
    let replies = node.effects.iter().filter_map(|effect| match effect {
        Effect::Send { message: PeerMessage::Bootstrap(message), .. } => Some(message),
        _ => None,
    });
    let replies: Vec<_> = replies.collect();
    let refused = |message: &&BootstrapMessage| matches!(message, BootstrapMessage::Refused { .. });
    assert!(replies.len() == 2 && replies.iter().all(refused), "{replies:?}");
}

#[test]
fn u6_a_node_with_a_cluster_cannot_abort_its_bootstrap() {
    let refused = BootstrapAbort::prepare(directory().attach());
    assert!(matches!(refused, Err(OfflineError::Born { cluster: OLD })), "{refused:?}");
    // With the log but without the cluster's id, and the reverse.
    for records in [
        vec![identity("a", ClusterId::NONE, DISK_A), Record::Entries(history())],
        vec![identity("a", OLD, DISK_A)],
    ] {
        let disk = SimDisk::new();
        write(disk.attach(), &records);
        let refused = BootstrapAbort::prepare(disk.attach());
        assert!(matches!(refused, Err(OfflineError::Born { .. })), "{refused:?}");
    }
    let disk = SimDisk::new();
    write(disk.attach(), &[identity("a", ClusterId::NONE, DISK_A)]);
    let without_cluster = Recovery::prepare(disk.attach(), 0);
    assert!(matches!(without_cluster, Err(OfflineError::NoCluster)), "{without_cluster:?}");
}
