//! A state machine of the program, which a node replicates beside the key-value store.

use std::time::Duration;

use quorate_core::{
    Change, ChangeRefused, Configuration, DiskId, LogView as _, Member, MemberKind, Outbox,
    Recovered,
};
use quorate_kv::{Answer, Failure, Reply, Request};
use quorate_machine::{
    AutopilotConfig, Effect, NamedStateMachine, NodeError, NodeEvent, NodeInput, NodeMachine,
};
use quorate_replication::ConsistencyLevel;

use crate::cluster::members::{FIRST, Scene};
use crate::stock::{Stock, sell_3, stock};
use crate::test_node::{TestNode, id};

fn sell() -> Request {
    Request::Write { command: sell_3(), level: ConsistencyLevel::Quorum }
}

/// `a`, with the state machine `stock`, leads `b` and `c`.
fn scene() -> Scene {
    let members = ["a", "b", "c"].map(|name| (name, MemberKind::Voter));
    Scene::with(&members, AutopilotConfig::default(), Some(stock()))
}

fn in_seconds(scene: &Scene, seconds: u64) -> quorate_core::Instant {
    scene.node.now + Duration::from_secs(seconds)
}

fn left(scene: &Scene) -> Option<u32> {
    let state = scene.node.node.own_state()?;
    state.downcast_ref::<Stock>().map(|stock| stock.left)
}

#[test]
fn a_command_waits_until_all_members_run_the_state_machine() {
    let mut scene = scene();
    scene.state_machine = "stock";
    scene.start("b", FIRST, MemberKind::Voter);
    scene.state_machine = "";
    scene.start("c", FIRST, MemberKind::Voter);
    scene.run(3);
    assert_eq!((scene.node.node.format(), left(&scene)), (4, None));
    scene.node.ask(1, in_seconds(&scene, 1), sell());
    scene.run(2);
    let members = vec![id("c")];
    let missing = Answer::Failed(Failure::StateMachineMissing { members });
    assert_eq!(scene.replies, [(1, missing)]);

    scene.node.ask(2, in_seconds(&scene, 60), sell());
    scene.kill("c");
    scene.run(1);
    assert_eq!(scene.replies.len(), 1, "it waits");
    scene.state_machine = "stock";
    scene.start("c", FIRST, MemberKind::Voter);
    scene.run(2);
    let [_, (2, Answer::Written { reply: Reply::StateMachine { answer, revision }, .. })] =
        &scene.replies[..]
    else {
        panic!("{:?}", scene.replies)
    };
    assert_eq!((&answer[..], left(&scene)), (&b"\x07"[..], Some(7)));
    assert_eq!(revision.0, 1, "reads at other nodes wait for it");
}

#[test]
fn a_node_with_another_state_machine_does_not_join() {
    let mut scene = scene();
    scene.state_machine = "stock";
    scene.start("b", FIRST, MemberKind::Voter);
    scene.start("c", FIRST, MemberKind::Voter);
    scene.run(3);
    assert_eq!(left(&scene), Some(10));
    for (name, theirs) in [("d", "shop"), ("e", "")] {
        scene.state_machine = theirs;
        scene.start(name, FIRST, MemberKind::Voter);
        scene.run(10);
        assert_eq!(scene.node.node.log().configuration().member(&id(name)), None);
        let kind = MemberKind::Learner;
        let priority = Member::PRIORITY_DEFAULT;
        let member = Member { kind, priority, address: String::new(), disk: DiskId::NONE };
        let add = Request::Change(Change::Add { id: id(name), member });
        scene.node.ask(1, in_seconds(&scene, 5), add);
        scene.run(1);
        let theirs = theirs.to_owned();
        let ours = "stock".to_owned();
        let peer = id(name);
        let named = theirs.clone();
        let event = NodeEvent::OtherStateMachine { peer, theirs: named, ours: ours.clone() };
        assert_eq!(scene.events.iter().filter(|it| **it == event).count(), 1);
        let refused = ChangeRefused::OtherStateMachine { id: id(name), theirs, ours };
        assert_eq!(scene.replies.pop(), Some((1, Answer::Failed(Failure::Change(refused)))));
    }
    // A witness holds no data.
    scene.state_machine = "";
    scene.start("f", FIRST, MemberKind::Witness);
    assert!(scene.node.node.lacking_state_machine().next().is_none());
}

#[test]
fn a_snapshot_contains_the_state_as_it_was() {
    let mut setup = TestNode::setup_of(Configuration::of_voters([id("a")]));
    setup.replication.compact_log_entries = 1;
    let mut node = TestNode::start_with(setup, Some(stock()), &Recovered::default());
    node.run_until(node.now + Duration::from_secs(3), true);
    let sell = |node: &mut TestNode| {
        node.ask(1, node.now + Duration::from_secs(1), sell());
        node.run_until(node.now + Duration::from_secs(1), true);
    };
    let image_of = |node: &mut TestNode| {
        let effects = std::mem::take(&mut node.effects).into_iter();
        let mut images = effects.filter_map(|effect| match effect {
            Effect::Encode(image) => Some(image),
            _ => None,
        });
        images.next().expect("each entry is compacted")
    };
    sell(&mut node);
    let first = image_of(&mut node).encode().expect("it is small");
    node.handle(NodeInput::Encoded(first));
    sell(&mut node);
    let image = image_of(&mut node);
    let snapshot = image.clone().encode().expect("it is small");
    // The image shares the state with the node until the next command.
    sell(&mut node);
    assert_eq!(image.encode().as_ref(), Some(&snapshot));
    let left = |node: &NodeMachine| node.own_state()?.downcast_ref::<Stock>().map(|it| it.left);
    assert_eq!(left(&node.node), Some(1));
    let restart = |own| {
        let recovered = Recovered { snapshot: Some(snapshot.clone()), ..Recovered::default() };
        let setup = TestNode::setup_without_cluster(1, &[]);
        let now = node.now;
        let out = &mut Outbox::new();
        NodeMachine::with_state_machine(setup, own, &recovered, 1, now, out)
    };
    let restored = restart(Some(stock())).expect("it starts");
    assert_eq!(left(&restored), Some(7));
    for own in [None, Some(NamedStateMachine::new("shop", Stock { left: 10 }))] {
        assert!(matches!(restart(own), Err(NodeError::StateMachine(_))));
    }
}
