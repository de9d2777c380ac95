//! A leader serves a forwarded read without a probe only if the sender's confirmation completes a quorum.

use quorate_core::{Change, Configuration, DiskId, LogView as _, MemberKind, Term};
use quorate_kv::{Answer, Query, ReadLevel, Request, Revision};
use quorate_machine::{Effect, NodeInput, PeerMessage};

use crate::requests::levels::elect;
use crate::test_node::{DISK, LATE, TestNode, id};

/// The level of a forwarded read whose sender confirms `term`.
pub(crate) const fn confirming(term: u64) -> ReadLevel {
    ReadLevel::Session { seen: Revision(term) }
}

/// `a` leads term 1 with the voter `b`, the witness `w`, a learner `l` and an observer `o`. Nothing is committed yet.
fn new_leader() -> TestNode {
    let mut configuration = Configuration::of_voters(["a", "b", "l", "o", "w"].map(id));
    for (name, member) in &mut configuration.members {
        member.disk = DISK;
        member.kind = match name.as_str() {
            "l" => MemberKind::Learner,
            "o" => MemberKind::Observer,
            "w" => MemberKind::Witness,
            _ => MemberKind::Voter,
        };
    }
    let mut node = TestNode::with_configuration(configuration);
    elect(&mut node, "b");
    assert_eq!(node.node.voter().term(), Term(1));
    node
}

fn leader() -> TestNode {
    let mut node = new_leader();
    node.run_until(node.now, true);
    node.holds_all("b");
    node
}

impl TestNode {
    /// Whether it serves a read that `sender` forwards from `disk`, before anyone has answered a probe.
    fn serves(&mut self, sender: &str, disk: DiskId, level: ReadLevel) -> bool {
        let request = Request::Read { query: Query::Revision, level };
        let message = PeerMessage::Forward { id: 1, wait_ms: 1_000, request };
        self.effects.clear();
        self.handle(NodeInput::Message { from: id(sender), disk, message });
        self.run_until(self.now, true);
        self.effects.iter().any(|effect| {
            let Effect::Send { message: PeerMessage::Answer { answer, .. }, .. } = effect else {
                return false;
            };
            matches!(answer, Answer::Found { .. })
        })
    }
}

#[test]
fn k1_only_a_member_with_a_vote_saves_the_probe() {
    let serves = |sender| leader().serves(sender, DISK, confirming(1));
    assert_eq!(["b", "w", "l", "o", "stranger"].map(serves), [true, true, false, false, false]);
}

#[test]
fn k1_another_term_another_disk_and_an_older_release_need_a_probe() {
    assert!(!leader().serves("b", DISK, confirming(0)));
    assert!(!leader().serves("b", DISK, confirming(2)));
    assert!(!leader().serves("b", DiskId(77), confirming(1)));
    assert!(!leader().serves("b", DISK, ReadLevel::Linearizable));
}

#[test]
fn k1_a_new_leader_first_commits_an_entry_of_its_term() {
    assert!(!new_leader().serves("b", DISK, confirming(1)));
}

/// The leader and `b` are a majority of the old three voters, but not of the new four.
#[test]
fn k1_a_membership_change_counts_from_its_append_on() {
    let mut node = leader();
    for peer in ["b", "l", "w"] {
        node.connect(peer);
        node.holds_all(peer);
    }
    node.ask(9, LATE, Request::Change(Change::Promote { ids: [id("l")].into() }));
    assert!(node.node.log().configuration().votes(&id("l")), "{:?}", node.answers(9));
    assert!(!node.serves("b", DISK, confirming(1)));
}
