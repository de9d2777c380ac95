//! Nodes that start on a disk that may have been restored from an old copy.

use std::time::Duration;

use quorate_core::{
    Ballot, BootEpoch, Configuration, DiskId, Instant, LogId, LogIndex, Outbox, Term,
};
use quorate_election::{
    Config, Message, PeerMemory, RollbackCheck, RollbackCheckInput, RollbackCheckMessage,
    RollbackCheckOutput,
};

use crate::script::{Log, Script, id};

const DISK: DiskId = DiskId(1);
const BOOT: BootEpoch = BootEpoch(4);

const fn memory(term: u64, voted: bool, held: u64) -> PeerMemory {
    PeerMemory { term: Term(term), voted, held: LogIndex(held) }
}

/// The node `a`. Its disk held term 3 without a vote, and seven entries.
struct TestNode {
    check: RollbackCheck,
    log: Log,
    now: Instant,
}

impl TestNode {
    fn new(members: &[&str]) -> Self {
        let configuration = Configuration::of_voters(members.iter().map(|name| id(name)));
        let log = Log { tip: LogId::new(3, 7), configuration };
        let now = Instant::from_millis(1);
        let found = Some(memory(3, false, 7));
        let mut node =
            Self { check: RollbackCheck::new(id("a"), BOOT, found, &Config::lan(), now), log, now };
        node.advance(Duration::ZERO);
        node
    }

    fn input(&mut self, input: RollbackCheckInput) -> Vec<RollbackCheckOutput> {
        let mut out = Outbox::new();
        self.check.step(self.now, input, &self.log, &mut out);
        out.drain().collect()
    }

    fn answer_with_members(
        &mut self,
        from: &str,
        promised: PeerMemory,
        (tip, members): (LogId, &[&str]),
    ) -> Vec<RollbackCheckOutput> {
        self.input(RollbackCheckInput::Connected(id(from)));
        let configuration = Configuration::of_voters(members.iter().map(|name| id(name)));
        let message = RollbackCheckMessage::Tell { boot: BOOT, promised, tip, configuration };
        self.input(RollbackCheckInput::Received { from: id(from), disk: DISK, message })
    }

    fn answer(&mut self, from: &str, promised: PeerMemory) -> Vec<RollbackCheckOutput> {
        self.answer_with_members(from, promised, (LogId::ZERO, &[]))
    }

    fn advance(&mut self, wait: Duration) -> Vec<RollbackCheckOutput> {
        let end = self.now + wait;
        let mut out = Outbox::new();
        self.check.wake(self.now, &self.log, &mut out);
        while let Some(due) = self.check.deadline().filter(|due| *due <= end) {
            assert!(due > self.now, "it makes no progress");
            self.now = due;
            self.check.wake(self.now, &self.log, &mut out);
        }
        self.now = end;
        out.drain().collect()
    }
}

fn wait_max() -> Duration {
    Config::lan().election_max * 2
}

#[test]
fn x10_a_disk_that_lacks_remembered_records_is_given_up() {
    for promised in [memory(4, false, 0), memory(3, true, 0), memory(3, false, 8)] {
        let mut node = TestNode::new(&["a", "b", "c"]);
        assert!(!node.check.is_over());
        let outputs = node.answer("b", promised);
        assert_eq!(
            outputs,
            [RollbackCheckOutput::RestoredFromOldCopy { witness: id("b"), leaves: true }]
        );
        node.answer("c", PeerMemory::default());
        node.advance(wait_max() * 2);
        assert!(!node.check.is_over() && !node.check.may_send_to(&id("c")), "{promised:?}");
    }
}

#[test]
fn x10_a_voter_neither_votes_nor_campaigns_during_the_check() {
    let mut script = Script::three(3);
    script.voter.doubt_disk(true);
    let tip = LogId::new(3, 7);
    script.receive("b", Message::Vote { term: Term(9), tip });
    script.receive("b", Message::PreVote { term: Term(9), tip });
    script.heartbeat("c", 3).receive("c", Message::TimeoutNow { term: Term(3), tip: LogId::ZERO });
    script.until(2_000);
    let text = script.take();
    assert!(!text.contains(" yes") && !text.contains(" no,"), "{text}");
    assert_eq!(*script.voter.ballot(), Ballot { term: Term(3), vote: None });
    script.voter.doubt_disk(false);
    script.until(3_000);
    assert!(script.take().contains("pre-vote"), "it campaigns after the check");
}

#[test]
fn answers_of_all_voters_end_the_check_and_a_quorum_does_after_two_timeouts() {
    let mut node = TestNode::new(&["a", "b", "c"]);
    node.answer("b", memory(3, false, 7));
    assert!(!node.check.is_over());
    assert!(node.answer("c", memory(2, true, 9)).contains(&RollbackCheckOutput::Over));
    let mut node = TestNode::new(&["a", "b", "c"]);
    node.answer("b", PeerMemory::default());
    assert!(
        !node.advance(wait_max() - Duration::from_millis(1)).contains(&RollbackCheckOutput::Over)
    );
    assert!(node.advance(Duration::from_millis(1)).contains(&RollbackCheckOutput::Over));
    assert!(node.check.may_send_to(&id("b")) && !node.check.may_send_to(&id("c")));
    let outputs = node.answer("c", memory(4, true, 0));
    assert_eq!(
        outputs,
        [RollbackCheckOutput::RestoredFromOldCopy { witness: id("c"), leaves: true }]
    );
    let mut node = TestNode::new(&["a", "b", "c"]);
    node.advance(wait_max() * 9);
    assert!(!node.check.is_over(), "no peer has answered");
}

#[test]
fn single_and_new_nodes_skip_the_check() {
    assert!(TestNode::new(&["a"]).check.is_over());
    let check = RollbackCheck::new(id("a"), BOOT, None, &Config::lan(), Instant::ZERO);
    assert!(check.is_over() && check.may_send_to(&id("b")) && check.deadline().is_none());
}

#[test]
fn the_check_does_not_wait_for_dead_processes() {
    let mut node = TestNode::new(&["a", "b", "c"]);
    node.input(RollbackCheckInput::Lost { peer: id("c"), refused: true });
    assert!(!node.check.is_over(), "one of three is no quorum");
    assert!(node.answer("b", PeerMemory::default()).contains(&RollbackCheckOutput::Over));
    // The process may still run behind a broken link.
    let mut node = TestNode::new(&["a", "b", "c"]);
    node.input(RollbackCheckInput::Lost { peer: id("c"), refused: false });
    node.answer("b", PeerMemory::default());
    assert!(!node.check.is_over());
}

/// The cluster has replaced b and c by d and e.
#[test]
fn the_newest_log_names_the_members() {
    let mut node = TestNode::new(&["a", "b", "c"]);
    let tip = LogId::new(5, 9);
    let members = ["a", "d", "e"];
    node.answer_with_members("d", PeerMemory::default(), (tip, &members));
    assert!(node.advance(wait_max()).contains(&RollbackCheckOutput::Over));
}

/// One of four members was removed after the first answer, so two others are enough.
#[test]
fn a_waiting_node_learns_newer_members() {
    let mut node = TestNode::new(&["a", "b", "c", "d"]);
    node.answer("b", PeerMemory::default());
    let asked = node.advance(wait_max() * 2);
    assert!(!asked.contains(&RollbackCheckOutput::Over));
    let asks_b = |output: &RollbackCheckOutput| matches!(output, RollbackCheckOutput::Send { to, message: RollbackCheckMessage::Ask { .. } } if *to == id("b"));
    assert!(asked.iter().any(asks_b), "{asked:?}");
    let tip = LogId::new(5, 9);
    let members = ["a", "b", "c"];
    let outputs = node.answer_with_members("b", PeerMemory::default(), (tip, &members));
    assert!(outputs.contains(&RollbackCheckOutput::Over));
}

/// Neither of two voters can do without the other, and each has all committed entries.
#[test]
fn one_of_two_voters_continues_after_a_pause() {
    let mut node = TestNode::new(&["a", "b"]);
    assert_eq!(node.answer("b", memory(3, true, 9)), []);
    let outputs = node.advance(wait_max());
    assert!(
        outputs.contains(&RollbackCheckOutput::RestoredFromOldCopy {
            witness: id("b"),
            leaves: false
        })
    );
    assert!(node.check.is_over());
}

#[test]
fn a_node_is_told_the_memory_of_its_own_disk() {
    let mut node = TestNode::new(&["a", "b", "c"]);
    node.check.heard(&id("b"), DISK, &Message::Vote { term: Term(8), tip: LogId::ZERO });
    node.check.note(&id("b"), DISK, memory(8, false, 5));
    for (disk, promised) in [(DISK, memory(8, true, 5)), (DiskId(2), PeerMemory::default())] {
        let message = RollbackCheckMessage::Ask { boot: BootEpoch(9) };
        let outputs = node.input(RollbackCheckInput::Received { from: id("b"), disk, message });
        let [RollbackCheckOutput::Send { to, message }] = &outputs[..] else {
            panic!("{outputs:?}")
        };
        let RollbackCheckMessage::Tell { boot: BootEpoch(9), promised: answer, .. } = message
        else {
            panic!("{message:?}")
        };
        assert_eq!((to, *answer), (&id("b"), promised));
    }
}
