//! One test per invariant of the crate. The simulator checks the same for whole clusters.

use quorate_core::{
    Change, ChangeRefused, Configuration, DiskId, Instant, LogId, LogIndex, LogView as _, Member,
    MemberKind, Recovered, Term,
};
use quorate_election::{Message, Role};
use quorate_kv::{Answer, Failure, Reply, Request, UnknownOutcome};
use quorate_machine::{AutopilotConfig, Effect, NodeInput, PeerMessage};
use quorate_replication::Message as Log;

use crate::test_node::{DISK, TestNode, id, set};

#[test]
fn f1_every_request_ends_by_its_deadline() {
    // Without a leader nothing was proposed, so the request fails.
    let mut alone = TestNode::new(&["a", "b", "c"]);
    let deadline = Instant::from_millis(700);
    alone.ask(1, deadline, set("k", "v"));
    alone.run_until(Instant::from_millis(699), true);
    assert!(alone.answers(1).is_empty());
    alone.run_until(deadline, true);
    assert_eq!(alone.answers(1), [&Answer::Failed(Failure::NoLeader)]);
    // If the leader's disk hangs, the write is proposed but not committed: its outcome is unknown.
    let mut leader = TestNode::new(&["a"]);
    leader.sync();
    leader.run_until(Instant::from_millis(2_000), true);
    let deadline = Instant::from_millis(2_500);
    leader.ask(2, deadline, set("k", "v"));
    leader.run_until(deadline, false);
    let [Answer::Unknown(UnknownOutcome::Indeterminate { reached: None, acked, .. })] =
        leader.answers(2)[..]
    else {
        panic!("the outcome is unknown: {:?}", leader.answers(2));
    };
    assert!(acked.is_empty(), "its own disk has not answered: {acked:?}");
}

#[test]
fn f2_a_failed_request_has_no_effect_later() {
    let mut node = TestNode::new(&["a", "b", "c"]);
    node.sync();
    let deadline = Instant::from_millis(100);
    node.ask(1, deadline, set("k", "v"));
    node.run_until(deadline, true);
    assert_eq!(node.answers(1), [&Answer::Failed(Failure::NoLeader)]);
    // A leader appears. The failed write must not be forwarded to it.
    node.connect("b");
    node.follow("b", Term(1));
    node.run_until(Instant::from_millis(150), true);
    let forwarded = |effect: &Effect| {
        matches!(effect, Effect::Send { message: PeerMessage::Forward { .. }, .. })
    };
    assert!(!node.effects.iter().any(forwarded));
    // A new request is forwarded, which shows that the check above works.
    node.ask(2, Instant::from_millis(9_000), set("k", "w"));
    assert!(node.effects.iter().any(forwarded));
}

#[test]
fn f3_a_vote_leaves_only_when_it_is_durable() {
    let mut node = TestNode::new(&["a", "b", "c"]);
    node.sync();
    let before = node.sends();
    // Both logs have the first configuration at index 1.
    let message = Message::Vote { term: Term(1), tip: LogId::new(0, 1) };
    node.receive("b", PeerMessage::Election(message));
    assert_eq!(node.sends(), before, "nothing leaves before the disk has it");
    node.sync();
    assert_eq!(node.sends(), before + 1);
}

#[test]
fn f4_an_entry_is_applied_once_despite_repeated_disk_confirmations() {
    let mut node = TestNode::new(&["a"]);
    node.sync();
    node.run_until(Instant::from_millis(2_000), true);
    node.ask(1, Instant::from_millis(9_000), set("k", "v"));
    node.run_until(Instant::from_millis(2_001), true);
    for _ in 0..3 {
        node.sync();
    }
    node.run_until(Instant::from_millis(3_000), true);
    let answers = node.answers(1);
    let [Answer::Written { reply: Reply::Set { version, .. }, .. }] = answers[..] else {
        panic!("one answer is due, not {answers:?}");
    };
    assert_eq!(*version, 1);
    assert_eq!(node.node.store().revision().0, 1);
}

/// The new disk of a node that lost its old one.
const OTHER_DISK: DiskId = DiskId(0xe);

/// Three voters, each with [`DISK`].
fn three_voters() -> Configuration {
    let mut configuration = Configuration::of_voters(["a", "b", "c"].map(id));
    for member in configuration.members.values_mut() {
        member.disk = DISK;
    }
    configuration
}

impl TestNode {
    /// `b` grants its vote in the term of this node's campaign.
    fn b_votes(&mut self, disk: DiskId) {
        let term = self.node.voter().term();
        let tip = LogId::new(0, 1);
        for message in [
            Message::PreVoteReply { term, asked: term, granted: true, tip },
            Message::VoteReply { term, granted: true, tip },
        ] {
            let message = PeerMessage::Election(message);
            self.handle(NodeInput::Message { from: id("b"), disk, message });
        }
        self.sync();
    }

    fn campaign(&mut self, disk: DiskId) {
        for _ in 0..20 {
            self.run_until(self.now + std::time::Duration::from_millis(100), true);
            self.b_votes(disk);
            // Without further heartbeat replies the leader soon steps down.
            if self.node.voter().role() == Role::Leader {
                return;
            }
        }
    }
}

#[test]
fn s9_votes_and_acknowledgements_from_another_disk_do_not_count() {
    let mut node = TestNode::with_configuration(three_voters());
    node.sync();
    node.campaign(OTHER_DISK);
    assert_ne!(node.node.voter().role(), Role::Leader, "b voted with a disk that has no vote");
    node.campaign(DISK);
    assert_eq!(node.node.voter().role(), Role::Leader);
    // Acknowledgements from another disk do not count either.
    node.run_until(node.now + std::time::Duration::from_millis(5), true);
    let term = node.node.voter().term();
    let tip = node.node.log().tip();
    let appended = |attempt| {
        let matched = tip.index;
        let commit = LogIndex(1);
        PeerMessage::Replication(Log::Appended { term, attempt, matched, commit })
    };
    for disk in [OTHER_DISK, DISK] {
        for attempt in 0..4 {
            let message = appended(attempt);
            node.handle(NodeInput::Message { from: id("b"), disk, message });
        }
        node.run_until(node.now + std::time::Duration::from_millis(5), true);
        let counts = node.node.log().commit() == tip.index;
        assert_eq!(counts, disk == DISK, "{disk} counts");
    }
}

#[test]
fn s9_a_node_on_another_disk_never_campaigns() {
    let mut lost = three_voters();
    lost.members.get_mut(&id("a")).unwrap().disk = OTHER_DISK;
    let mut node = TestNode::with_configuration(lost);
    node.sync();
    node.campaign(DISK);
    assert_eq!(node.node.voter().role(), Role::Follower);
    assert_eq!(node.node.voter().term(), Term::ZERO);
    assert!(node.node.status().another_disk.contains_key(&id("a")), "and the status shows why");
}

/// A leader without other members and with autopilot; `d` is connected from disk 2.
fn leader_with_a_new_node() -> TestNode {
    let mut three = three_voters();
    three.members.retain(|member, _| *member == id("a"));
    let mut setup = TestNode::setup_of(three);
    setup.autopilot = Some(AutopilotConfig::default());
    let mut node = TestNode::start(setup, &Recovered::default());
    node.run_two_seconds();
    assert_eq!(node.node.voter().role(), Role::Leader);
    node.handle(NodeInput::PeerConnected { peer: id("d"), disk: DiskId(2) });
    node
}

impl TestNode {
    /// Runs for two seconds with a fast disk.
    fn run_two_seconds(&mut self) {
        self.run_until(self.now + std::time::Duration::from_secs(2), true);
    }

    fn change(&mut self, number: u64, change: Change) {
        let deadline = self.now + std::time::Duration::from_secs(1);
        self.ask(number, deadline, Request::Change(change));
        self.run_two_seconds();
    }

    fn disk_of_d(&self) -> Option<DiskId> {
        self.node.log().configuration().disk(&id("d"))
    }
}

#[test]
fn s9_a_member_is_added_with_the_disk_that_it_runs_on() {
    let mut node = leader_with_a_new_node();
    let learner = |disk| Change::Add {
        id: id("d"),
        member: Member {
            kind: MemberKind::Learner,
            priority: 100,
            address: "d:1".to_owned(),
            disk,
        },
    };
    node.change(1, learner(DiskId(3)));
    let refused = ChangeRefused::OtherDisk { id: id("d"), there: DiskId(2), asked: DiskId(3) };
    assert_eq!(node.answers(1), [&Answer::Failed(Failure::Change(refused))]);
    node.change(2, learner(DiskId::NONE));
    assert_eq!(node.disk_of_d(), Some(DiskId(2)));
    // A stream from another disk may be a dead one; a message from that disk proves the change.
    node.handle(NodeInput::PeerConnected { peer: id("d"), disk: DiskId(3) });
    node.run_two_seconds();
    assert_eq!(node.disk_of_d(), Some(DiskId(2)));
    let term = node.node.voter().term();
    let attempt = 0;
    let matched = LogIndex::ZERO;
    let commit = LogIndex::ZERO;
    let message = PeerMessage::Replication(Log::Appended { term, attempt, matched, commit });
    node.handle(NodeInput::Message { from: id("d"), disk: DiskId(3), message });
    node.run_two_seconds();
    assert_eq!(node.disk_of_d(), Some(DiskId(3)));
    // `DiskId::NONE` would accept messages from any disk, so it is replaced by the real id.
    node.handle(NodeInput::PeerConnected { peer: id("d"), disk: DiskId(4) });
    node.change(3, Change::Rejoin { id: id("d"), disk: DiskId::NONE });
    assert_eq!(node.disk_of_d(), Some(DiskId(4)));
}
