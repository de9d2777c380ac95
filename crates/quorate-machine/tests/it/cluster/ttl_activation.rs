//! The first write with a TTL, in a cluster whose members may be away or older.

use std::time::Duration;

use quorate_core::{LogView as _, MemberKind, Term};
use quorate_kv::{Answer, Failure};
use quorate_machine::AutopilotConfig;

use crate::cluster::members::{FIRST, Scene};
use crate::requests::key_expiry::set_with_ttl;
use crate::test_node::{LATE, TestNode, id};

/// The response to a write that may wait for `seconds`, if it comes within two.
fn write(scene: &mut Scene, seconds: u64) -> Option<Answer> {
    scene.node.ask(1, scene.node.now + Duration::from_secs(seconds), set_with_ttl("k", 60_000));
    scene.run(2);
    scene.replies.pop().map(|(_, answer)| answer)
}

#[test]
fn only_the_first_ttl_needs_all_members_up_and_upgraded() {
    let members = ["a", "b", "c"].map(|name| (name, MemberKind::Voter));
    let mut scene = Scene::new(&members, AutopilotConfig::default());
    scene.older = ("c", 4);
    scene.start("b", FIRST, MemberKind::Voter);
    scene.start("c", FIRST, MemberKind::Voter);
    scene.run(3);
    let blocked_by = |name| Some(Answer::Failed(Failure::TtlBlocked { members: vec![id(name)] }));
    assert_eq!(write(&mut scene, 60), blocked_by("c"));

    scene.kill("c");
    scene.older.0 = "";
    scene.start("c", FIRST, MemberKind::Voter);
    scene.run(12);
    scene.kill("b");
    assert_eq!(write(&mut scene, 1), blocked_by("b"));
    assert_eq!(write(&mut scene, 60), blocked_by("b"), "no write waits for a dead member");
    assert!(scene.node.node.store().key_deadlines().is_none(), "the cluster can still roll back");

    scene.start("b", FIRST, MemberKind::Voter);
    scene.run(12);
    scene.kill("b");
    scene.node.ask(1, LATE, set_with_ttl("k", 60_000));
    scene.start("b", FIRST, MemberKind::Voter);
    scene.run(2);
    assert!(matches!(scene.replies.pop(), Some((_, Answer::Written { .. }))));
    scene.kill("b");
    scene.run(12);
    assert!(matches!(write(&mut scene, 1), Some(Answer::Written { .. })));
}

#[test]
fn an_older_node_joins_only_a_cluster_that_has_never_used_a_ttl() {
    for (uses_ttl, members) in [(false, 2), (true, 1)] {
        let mut scene = Scene::new(&[("a", MemberKind::Voter)], AutopilotConfig::default());
        scene.run(1);
        if uses_ttl {
            assert!(matches!(write(&mut scene, 1), Some(Answer::Written { .. })));
        }
        scene.older = ("b", 4);
        scene.start("b", FIRST, MemberKind::Voter);
        scene.run(10);
        assert_eq!(scene.node.node.log().configuration().ids().count(), members);
    }
}

#[test]
fn a_ttl_is_not_forwarded_to_a_leader_whose_release_is_unknown() {
    let mut node = TestNode::new(&["a", "b", "c"]);
    node.sync();
    node.connect("b");
    node.follow("b", Term(1));
    node.ask(1, LATE, set_with_ttl("k", 1));
    assert!(node.forwards("b").is_empty() && node.answers(1).is_empty());
}
