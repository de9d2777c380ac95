//! Disaster recovery from the data directory of one member.

use std::time::Duration;

use quorate_core::{
    Change, ClusterId, Configuration, DiskId, LogId, LogIndex, LogView as _, Member, MemberKind,
    Payload, Record, Rng, Term,
};
use quorate_kv::{Answer, Command, Op, Reply, Request, SessionId};
use quorate_machine::{Effect, NodeInput};
use quorate_offline::internal::prepare_ephemeral_recovery;
use quorate_offline::{OfflineError, Recovery};
use quorate_storage::{CrashMode, SimDisk};

use crate::common::{
    DISK_A, OLD, STRIDE, directory, entry, history, identity, member, put, read, records, start,
    value, write,
};
use crate::test_node::{TestNode, id, set};

/// The same directory after a recovery.
fn recovered() -> SimDisk {
    let disk = directory();
    let recovery = Recovery::prepare(disk.attach(), 0).expect("it can be recovered");
    recovery.carry_out().expect("the disk works");
    disk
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
#[ignore = "slow"]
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
    let began = u64::try_from(quorate_core::since_1970().as_micros()).unwrap();
    let disk = recovered();
    let mut node = start("a", &read(&disk));
    let deadline = node.now + Duration::from_secs(5);
    node.ask(1, deadline, set("first", "new"));
    let open = Command { tag: None, op: Op::OpenSession { ttl_ms: 60_000 } };
    let level = quorate_replication::ConsistencyLevel::Quorum;
    node.ask(2, deadline, Request::Write { command: open, level });
    node.run_until(node.now + Duration::from_secs(1), true);
    let [Answer::Written { reply: Reply::Set { mod_revision, version }, at, .. }] =
        node.answers(1)[..]
    else {
        panic!("{:?}", node.answers(1))
    };
    assert!(mod_revision.0 > began, "{mod_revision}");
    assert_eq!(*version, 2);
    assert!(at.term > Term(1 << 32) && at.index > LogIndex(STRIDE), "{at}");
    let [Answer::Written { reply: Reply::Session { session, .. }, .. }] = node.answers(2)[..]
    else {
        panic!("{:?}", node.answers(2))
    };
    assert!(session.0 > STRIDE, "the lost nodes may have opened any lower one");
}

/// Each recovery starts from a random earlier directory. The operator remembers none of the others.
#[test]
fn u3_each_recovery_continues_above_every_earlier_one() {
    for seed in quorate_testnet::seeds(6) {
        let mut rng = Rng::seeded(seed);
        let mut highest = (Term(3), 2);
        let mut directories = vec![directory().image()];
        for _ in 0..5 {
            let disk = SimDisk::new();
            disk.restore(&directories[rng.index(directories.len())]);
            let began = u64::try_from(quorate_core::since_1970().as_micros()).unwrap();
            let recovery = Recovery::prepare(disk.attach(), 0).expect("it can be");
            let statement = recovery.carry_out().expect("the disk works");
            let next = (statement.terms.1, statement.revisions.1.0);
            assert!(next.0 > highest.0 && next.1 > highest.1, "seed {seed}: {statement}");
            // It also exceeds the numbers used since the last recovery, at up to one per microsecond.
            assert!(next.0.0.min(next.1) >= began, "seed {seed}: {statement}");
            highest = next;
            directories.push(disk.image());
        }
    }
    let spent = Recovery::prepare(directory().attach(), u32::MAX);
    assert!(matches!(spent, Err(OfflineError::Spent)), "{spent:?}");
}

#[test]
fn u3_the_number_of_an_ephemeral_cluster_continues_above_it_and_not_ahead_of_the_clock() {
    let ephemeral = prepare_ephemeral_recovery(directory().attach(), None).unwrap();
    let before = ephemeral.carry_out().unwrap();
    let number = u32::try_from(before.number).unwrap();
    let after = Recovery::prepare(directory().attach(), number).unwrap().carry_out().unwrap();
    assert!(after.revisions.1 > before.revisions.1, "{after}");
    assert!(u128::from(after.revisions.1.0) <= quorate_core::since_1970().as_micros());
    assert_eq!([before.number, after.number], [1_024; 2]);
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
