//! Rollback check: a node starts on a disk that its peers remember.

use quorate_core::{
    Ballot, BootEpoch, ClusterId, ClusterTime, Configuration, DiskId, Entry, Identity, LeaseTiming,
    LogId, LogIndex, Payload, Record, Recovered, Term,
};
use quorate_election::{PeerMemory, RollbackCheckMessage};
use quorate_kv::{ReadLevel, Request};
use quorate_machine::{Effect, PeerMessage};
use quorate_replication::Message as Log;

use crate::requests::confirmed_reads::confirming;
use crate::test_node::{DISK, LATE, TestNode, get, id};

/// A restarted follower in term 3, connected to b and c.
fn restarted() -> TestNode {
    restarted_with(DISK)
}

/// The same; the configuration names `disk` for all members.
fn restarted_with(disk: DiskId) -> TestNode {
    let mut configuration = Configuration::of_voters(["a", "b", "c"].map(id));
    for member in configuration.members.values_mut() {
        member.disk = disk;
    }
    let payload = Payload::Configuration(configuration);
    let first = Entry { id: LogId::new(0, 1), time: ClusterTime::ZERO, payload };
    let boot = BootEpoch(1);
    let lease = LeaseTiming::NONE;
    let recovered = Recovered {
        identity: Some(Identity { node: id("a"), cluster: ClusterId(7), boot, disk: DISK, lease }),
        ballot: Ballot { term: Term(3), vote: None },
        entries: vec![first],
        commit: LogIndex(1),
        ..Recovered::default()
    };
    let mut setup = TestNode::setup_without_cluster(3, &[]);
    setup.was_used = true;
    let mut node = TestNode::start(setup, &recovered);
    for peer in ["b", "c"] {
        node.connect(peer);
    }
    node
}

impl TestNode {
    /// The leader b sends an entry. Returns whether it is acknowledged.
    fn acknowledges(&mut self, index: u64) -> bool {
        let entry =
            Entry { id: LogId::new(3, index), time: ClusterTime::ZERO, payload: Payload::Noop };
        let prev = LogId::new(if index == 2 { 0 } else { 3 }, index - 1);
        let term = Term(3);
        let commit = LogIndex(1);
        let entries = vec![entry];
        let append = Log::Append { term, prev, commit, attempt: 1, entries };
        self.effects.clear();
        self.receive("b", PeerMessage::Replication(append));
        self.sync();
        let is_copy = |effect: &Effect| {
            let Effect::Send { message: PeerMessage::Replication(message), .. } = effect else {
                return false;
            };
            matches!(message, Log::Appended { .. })
        };
        self.effects.iter().any(is_copy)
    }

    fn receive_memory(&mut self, from: &str, promised: PeerMemory) {
        let boot = BootEpoch(1);
        let tip = LogId::ZERO;
        let configuration = Configuration::default();
        let message = RollbackCheckMessage::Tell { boot, promised, tip, configuration };
        self.receive(from, PeerMessage::RollbackCheck(message));
    }
}

#[test]
fn entries_are_acknowledged_after_all_peers_have_reported_their_memory() {
    let mut node = restarted();
    assert!(!node.acknowledges(2), "no peer has reported");
    node.receive_memory("b", PeerMemory::default());
    assert!(!node.acknowledges(3), "c has not reported");
    node.receive_memory("c", PeerMemory { term: Term(3), voted: false, held: LogIndex(1) });
    assert!(node.node.is_disk_trusted() && node.acknowledges(4));
}

#[test]
fn x10_a_forwarded_read_confirms_the_term_only_once_the_check_is_passed() {
    let mut node = restarted();
    node.follow("b", Term(3));
    for (number, reporter, expected) in [(1, "b", ReadLevel::Linearizable), (2, "c", confirming(3))]
    {
        node.receive_memory(reporter, PeerMemory::default());
        node.effects.clear();
        node.ask(number, LATE, get("k"));
        let [(_, Request::Read { level, .. })] = node.forwards("b")[..] else { panic!("no read") };
        assert_eq!(*level, expected);
    }
}

#[test]
fn a_disk_restored_from_an_old_copy_gets_a_new_id_and_falls_silent() {
    let mut node = restarted();
    node.receive_memory("b", PeerMemory { term: Term(3), voted: false, held: LogIndex(2) });
    let renamed = node.effects.iter().any(|effect| match effect {
        Effect::Persist { record: Record::Identity(identity), .. } => {
            identity.disk != DISK && identity.cluster == ClusterId(7)
        }
        _ => false,
    });
    assert!(renamed && !node.node.must_restart(), "not before that is durable");
    node.receive_memory("c", PeerMemory::default());
    assert!(!node.acknowledges(2));
    assert!(node.node.must_restart());
    node.run_until(node.now + std::time::Duration::from_secs(5), true);
    let speaks = |effect: &Effect| match effect {
        Effect::Send { message, .. } => message.term().is_some(),
        _ => false,
    };
    assert!(!node.effects.iter().any(speaks), "{:?}", node.effects);
}

/// The configuration accepts messages of this node from any disk, so a new id would not keep the
/// restored disk from voting.
#[test]
fn x10_a_restored_disk_that_the_configuration_does_not_name_falls_silent_and_keeps_its_id() {
    let mut node = restarted_with(DiskId::NONE);
    node.receive_memory("b", PeerMemory { term: Term(3), voted: false, held: LogIndex(2) });
    let renames =
        |effect: &Effect| matches!(effect, Effect::Persist { record: Record::Identity(_), .. });
    assert!(node.node.is_stranded() && !node.effects.iter().any(renames));
    node.receive_memory("c", PeerMemory::default());
    assert!(!node.acknowledges(2) && !node.node.must_restart());
}
