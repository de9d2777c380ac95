//! The first write with a TTL in a cluster.

use quorate_core::MemberKind;
use quorate_kv::Answer;
use quorate_machine::AutopilotConfig;

use crate::cluster::members::{FIRST, Scene};
use crate::requests::key_expiry::set_with_ttl;
use crate::test_node::LATE;

#[test]
fn the_first_ttl_needs_only_a_quorum() {
    let members = ["a", "b", "c"].map(|name| (name, MemberKind::Voter));
    let mut scene = Scene::new(&members, AutopilotConfig::default());
    scene.start("b", FIRST, MemberKind::Voter);
    scene.start("c", FIRST, MemberKind::Voter);
    scene.run(3);
    scene.kill("c");
    scene.run(12);
    scene.node.ask(1, LATE, set_with_ttl("k", 60_000));
    scene.run(1);
    assert!(matches!(scene.replies[..], [(1, Answer::Written { .. })]), "{:?}", scene.replies);
}
