//! Node id conflicts, restarts at another address, and nodes that leave and join again.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::{BootEpoch, ClusterId, Instant, Machine, Outbox};
use quorate_membership::{
    Body, Config, Event, Input, Membership, Output, Packet, State, Tags, Update,
};

use crate::hostile::{node, packet, receive_packet};
use crate::net::{LinkQuality, Net, address_of, id};
use crate::script::{Script, announce, gossip, update_of};

/// A second process with a copy of the data directory is rejected, and the original stays a member.
pub(crate) fn duplicate_id(seed: u64) -> Result<(), String> {
    let mut net = Net::joined(seed, LinkQuality::GOOD, Config::lan(), 3);
    net.add_duplicate("copy", "n02", address_of(50));
    net.run_for(3_000)?;
    let rejected = |event: &Event| matches!(event, Event::Refused { .. });
    if !net.events.iter().any(|(_, by, event)| *by == id("copy") && rejected(event)) {
        return Err(format!("the copy was not rejected: {:?}", net.events));
    }
    let known = net.node("n00").member(&id("n02")).ok_or("n02 is no member")?.info;
    if known.address != address_of(2).to_string() {
        return Err(format!("n02 is known at {}", known.address));
    }
    Ok(())
}

#[test]
fn a_copy_of_a_data_directory_is_rejected_while_the_original_answers() {
    for seed in 0..20 {
        duplicate_id(seed).unwrap();
    }
}

#[test]
fn a_crashed_node_restarted_at_another_address_is_accepted_at_once() {
    for seed in 0..20 {
        let mut net = Net::joined(seed, LinkQuality::GOOD, Config::lan(), 5);
        net.crash("n03");
        net.relocate("n03");
        net.start("n03");
        let there = net.address("n03").to_string();
        let back = |net: &Net| {
            net.running().iter().filter(|by| **by != id("n03")).all(|by| {
                let known = net.node(by.as_str()).member(&id("n03"));
                known.is_some_and(|m| m.state == State::Alive && m.info.address == there)
            })
        };
        let took = net.run_until(5_000, back).unwrap().expect("it joins again");
        // The old port refuses connections, so the nodes need not wait for a timeout.
        assert!(took <= Duration::from_millis(300), "{seed}: {took:?}");
    }
}

#[test]
fn a_restarted_node_is_accepted_after_its_old_address_was_silent_for_half_a_second() {
    for seed in 0..20 {
        let config = Config { streams: false, ..Config::lan() };
        let mut net = Net::joined(seed, LinkQuality::GOOD, config, 5);
        net.crash("n03");
        net.relocate("n03");
        net.start("n03");
        let there = net.address("n03").to_string();
        let known = |net: &Net, address: &str| {
            net.running().iter().filter(|by| **by != id("n03")).all(|by| {
                let member = net.node(by.as_str()).member(&id("n03"));
                member.is_some_and(|member| member.info.address == address)
            })
        };
        net.run_for(450).unwrap();
        assert!(known(&net, &address_of(3).to_string()), "{seed}");
        let took = net.run_until(5_000, |net| known(net, &there)).unwrap();
        assert!(took.is_some_and(|took| took < Duration::from_millis(500)), "{seed}: {took:?}");
    }
}

#[test]
fn a_node_joins_again_after_a_leave_in_the_same_process() {
    for seed in 0..10 {
        let mut net = Net::joined(seed, LinkQuality::GOOD, Config::lan(), 4);
        // The network would stop a node after the acknowledgement of its leave. This node keeps
        // running.
        net.tell("n02", Input::Leave);
        net.run_for(30).unwrap();
        net.tell("n02", Input::Join);
        net.run_for(5_000).unwrap();
        assert!(net.is_converged(), "{seed}: {}", net.show());
    }
}

/// The update of `b` after a restart at another address.
fn moved() -> Update {
    let mut moved = update_of("b", State::Alive, 2, 0);
    Arc::make_mut(&mut moved.info).address = address_of(7).to_string();
    moved
}

/// A packet of the restarted `b`.
fn packet_of_moved(body: Body, updates: Vec<Update>) -> Packet {
    let packet = packet("b", body, updates);
    Packet { incarnation: moved().info.incarnation, ..packet }
}

/// A node that knows `b` before the restart and has just received its announce.
fn node_with_conflict(moved: Update) -> (Membership, Vec<Output>) {
    let mut node = node(Config::lan());
    receive_packet(
        &mut node,
        Instant::ZERO,
        packet("b", gossip(), vec![update_of("b", State::Alive, 1, 0)]),
    );
    let sent =
        receive_packet(&mut node, Instant::ZERO, packet_of_moved(announce(1, 1), vec![moved]));
    (node, sent)
}

/// The answer to the first ping in `sent`.
fn ack(sent: &[Output]) -> Body {
    let asked = sent.iter().find_map(|output| match output {
        Output::Send { packet: Packet { body: Body::Ping { seq, .. }, .. }, .. } => Some(*seq),
        _ => None,
    });
    Body::Ack { seq: asked.expect("the holder is asked") }
}

fn bodies(sent: Vec<Output>) -> Vec<Body> {
    let body = |output| match output {
        Output::Send { packet, .. } => Some(packet.body),
        _ => None,
    };
    sent.into_iter().filter_map(body).collect()
}

#[test]
fn a_restarted_node_that_also_answers_at_its_old_address_is_accepted() {
    let (mut node, sent) = node_with_conflict(moved());
    // Both addresses belong to the same host, so the new process answers at the old address.
    let bodies =
        bodies(receive_packet(&mut node, Instant::ZERO, packet_of_moved(ack(&sent), Vec::new())));
    assert!(bodies.iter().any(|body| matches!(body, Body::Welcome { seq: 1, .. })), "{bodies:?}");
    let known = node.member(&id("b")).expect("it is a member").info;
    assert_eq!(known.address, moved().info.address);
}

#[test]
fn m4_a_newcomer_of_another_cluster_is_rejected_after_the_id_check() {
    let mut foreign = moved();
    Arc::make_mut(&mut foreign.info).tags.cluster = ClusterId(2);
    let (mut node, _) = node_with_conflict(foreign);
    let mut out = Outbox::new();
    // This node joins a cluster while it pings the known process.
    let tags = Tags { cluster: ClusterId(1), ..Tags::default() };
    node.handle(Instant::ZERO, Input::SetTags(tags), &mut out);
    for millis in 1..1_000 {
        node.wake(Instant::from_millis(millis), &mut out);
    }
    let known = node.member(&id("b")).expect("it is a member").info;
    assert_eq!(known.tags.cluster, ClusterId::NONE);
    assert_eq!(known.incarnation.boot, BootEpoch(1));
}

#[test]
fn a_copy_that_knows_only_the_original_is_rejected_by_the_original() {
    for seed in 0..20 {
        let mut net = Net::cluster(seed, LinkQuality::GOOD, Config::lan(), 1);
        net.run_for(3_000).unwrap();
        net.add_duplicate("copy", "n00", address_of(50));
        net.run_for(3_000).unwrap();
        let refused = |(_, by, event): &(_, _, Event)| {
            *by == id("copy")
                && matches!(event, Event::Refused { holder, .. }
                if *holder == address_of(0).to_string())
        };
        assert!(net.events.iter().any(refused), "{seed}: {:?}", net.events);
    }
}

#[test]
fn requests_received_during_a_leave_are_discarded() {
    let mut script = Script::knowing(&["b", "c"]);
    script.responsive = vec!["b", "c"];
    script.input(Input::Leave).input(Input::Refused { address: address_of(2) });
    let newcomer = script.packet("b", announce(1, 1), &[moved()]);
    script.receive("h", newcomer).until(2_000).input(Input::Join).take();
    script.until(8_000);
    let text = script.take();
    assert!(text.contains("ping c"), "{text}");
    script.responsive.clear();
    let newcomer = script.packet("b", announce(2, 1), &[moved()]);
    script.receive("h", newcomer).until(9_000);
    let known = script.node.member(&id("b")).expect("it is a member").info;
    assert_eq!(known.address, moved().info.address);
}

#[test]
fn a_node_that_joins_again_gossips_at_once() {
    let mut script = Script::knowing(&["b", "c"]);
    script.responsive = vec!["b", "c"];
    script.input(Input::Leave).until(2_000).input(Input::Join).take();
    script.until(2_050);
    let text = script.take();
    assert!(text.contains("gossip [a alive 2.1"), "{text}");
}

#[test]
fn a_rejection_has_the_sequence_number_of_the_announce() {
    let (mut node, sent) = node_with_conflict(moved());
    receive_packet(&mut node, Instant::ZERO, packet_of_moved(gossip(), vec![moved()]));
    let bodies =
        bodies(receive_packet(&mut node, Instant::ZERO, packet("b", ack(&sent), Vec::new())));
    assert!(bodies.iter().any(|body| matches!(body, Body::Refused { seq: 1, .. })), "{bodies:?}");
}

/// Otherwise a node that receives a misrouted datagram would count as a seed, and could create a
/// second cluster with the requester.
#[test]
fn only_a_node_at_the_seed_address_counts_as_the_seed() {
    let mut script = Script::new(&[&address_of(1).to_string()]);
    script.until(100);
    let welcome = |seq| Body::Welcome { seq, seeds: 0, cluster: ClusterId::NONE };
    let there = |script: &Script| script.node.seeds()[0].node.clone();
    let seq = script.seq(1);
    script.receive_from("c", welcome(seq), &[update_of("c", State::Alive, 1, 0)]);
    assert_eq!(there(&script), None);
    assert!(script.node.member(&id("c")).is_some(), "it is a member nevertheless");
    script.receive_from("b", welcome(seq), &[update_of("b", State::Alive, 1, 0)]);
    assert_eq!(there(&script), Some(id("b")));
}

/// A machine is replaced, and the clock of the new one is behind.
#[test]
fn m13_only_a_node_without_a_cluster_continues_after_its_predecessor() {
    for (cluster, state, address, continues) in [
        (0, State::Dead, 5, true),
        (0, State::Left, 5, true),
        (0, State::Alive, 0, true),
        (0, State::Alive, 5, false),
        (1, State::Dead, 0, false),
    ] {
        let mut script = Script::new(&[]);
        let tags = Tags { cluster: ClusterId(cluster), ..Tags::default() };
        script.input(Input::SetTags(tags));
        let mut earlier = update_of("a", state, 9, 0);
        Arc::make_mut(&mut earlier.info).address = address_of(address).to_string();
        script.receive_from("b", gossip(), &[earlier]);
        let boot = if continues { 10 } else { 2 };
        let case = (cluster, state, address);
        assert_eq!(script.node.own().incarnation.boot, BootEpoch(boot), "{case:?}");
        assert_eq!(script.take().contains("clock behind"), continues, "{case:?}");
    }
}

#[test]
fn the_earlier_of_two_processes_keeps_the_id_until_the_cluster_is_formed() {
    for (cluster, boot, refuses) in [(0, 1, false), (0, 3, true), (1, 1, true), (1, 3, false)] {
        let mut node = Script::new(&[]).node;
        let tags = Tags { cluster: ClusterId(cluster), ..Tags::default() };
        node.handle(Instant::ZERO, Input::SetTags(tags), &mut Outbox::new());
        let mut packet = packet("a", announce(1, 1), Vec::new());
        packet.incarnation.boot = BootEpoch(boot);
        let bodies = bodies(receive_packet(&mut node, Instant::ZERO, packet));
        let refused = bodies.iter().any(|body| matches!(body, Body::Refused { .. }));
        assert_eq!(refused, refuses, "{cluster} {boot}");
    }
}

#[test]
fn a_node_without_a_cluster_never_refuses_a_member_with_its_id() {
    for boot in [1, 2, 3] {
        let mut node = Script::new(&[]).node;
        let mut body = announce(1, 1);
        let Body::Announce { cluster, .. } = &mut body else { unreachable!() };
        *cluster = ClusterId(1);
        let mut packet = packet("a", body, Vec::new());
        packet.incarnation.boot = BootEpoch(boot);
        let bodies = bodies(receive_packet(&mut node, Instant::ZERO, packet));
        assert!(!bodies.iter().any(|body| matches!(body, Body::Refused { .. })), "{boot}");
    }
}

#[test]
fn a_node_that_moved_is_not_refused_as_a_duplicate_of_itself() {
    let (mut node, mut sent) = node_with_conflict(moved());
    // Another node has accepted it meanwhile, and gossips that.
    receive_packet(&mut node, Instant::ZERO, packet("c", gossip(), vec![moved()]));
    let answer = ack(&sent);
    sent = receive_packet(&mut node, Instant::ZERO, packet_of_moved(answer, Vec::new()));
    let bodies = bodies(sent);
    assert!(bodies.iter().any(|body| matches!(body, Body::Welcome { seq: 1, .. })), "{bodies:?}");
}
