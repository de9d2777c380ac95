//! Scenarios: the exact outputs of one node, as golden transcripts.

use std::sync::Arc;
use std::time::Duration;

use expect_test::{Expect, expect};
use quorate_core::{ClusterId, Instant};
use quorate_membership::{Accusation, Body, Config, Input, Output, Packet, State, Tags, Update};

use crate::hostile::{node, packet, receive_packet};
use crate::script::{announce, gossip, welcome};

use crate::net::{address_of, id};
use crate::script::{Script, update_of};

fn check(script: &mut Script, expected: &Expect) {
    expected.assert_eq(&script.take());
}

#[test]
fn a_new_node_announces_itself_to_its_seed_and_requests_the_view() {
    let mut script = Script::new(&["10.0.0.1:7946"]);
    script.until(0);
    let seq = script.seq(1);
    let alive = update_of("b", State::Alive, 1, 0);
    let mut welcome = script.packet("b", welcome(seq), &[alive]);
    welcome.view = 1;
    script.receive("b", welcome);
    let page = [update_of("c", State::Alive, 1, 4), update_of("d", State::Dead, 1, 0)];
    script.receive_from("b", Body::Page { left: 0 }, &page);
    check(
        &mut script,
        &expect![[r#"
        0ms wake
          -> b announce #1 [a alive 2.0]
        0ms <- b welcome [b alive 1.0]
          joined: b
          -> b digest of 64 parts [b alive 1.0]
        0ms <- b page, 0 parts left [c alive 1.4, d dead 1.0]
          joined: c
    "#]],
    );
    let seeds = script.node.seeds();
    assert_eq!(seeds[0].node, Some(id("b")));
}

#[test]
fn lists_that_omit_only_their_own_node_do_not_differ() {
    let reported = |seeds: &[&str]| {
        let mut script = Script::new(seeds);
        script.until(0);
        let announce = Body::Announce { seq: 1, instance: 1, seeds: 7, cluster: ClusterId::NONE };
        script.receive_from("b", announce, &[]);
        script.take().contains("seed lists differ: b")
    };
    assert!(!reported(&["10.0.0.1:7946"]), "as two regions, each with the other as its seed");
    assert!(reported(&["10.0.0.0:7946", "10.0.0.1:7946"]), "this node is in its own list");
    assert!(reported(&["10.0.0.2:7946"]), "b is not in the list");
}

#[test]
fn lists_are_compared_when_their_names_have_addresses() {
    let mut script = Script::new(&["b.example:7946"]);
    script.until(0);
    let mut reported = || {
        let announce = Body::Announce { seq: 1, instance: 1, seeds: 7, cluster: ClusterId::NONE };
        script.receive_from("b", announce, &[]);
        let is_reported = script.take().contains("seed lists differ: b");
        let name = "b.example:7946".to_owned();
        let addresses = vec![address_of(2)];
        script.input(Input::Resolved { name, addresses });
        is_reported
    };
    assert!(!reported(), "`b.example` may be b");
    assert!(reported(), "it is c");
}

#[test]
fn a_silent_member_is_unreachable_soon_and_dead_later() {
    let mut script = Script::knowing(&["b", "c", "d"]);
    script.responsive = vec!["b", "d"];
    // The successor in hash order is probed first.
    script.until(2_500);
    let text = script.take();
    let of_c: Vec<_> = text.lines().filter(|line| line.contains(": c")).collect();
    assert_eq!(of_c, ["  unreachable: c", "  dead: c"], "{text}");
    // The suspect is informed repeatedly until its death.
    assert!(text.matches("ping c").count() > 10, "{text}");
}

/// A node announces itself to its own address, too, if that is one of its seeds.
#[test]
fn a_node_whose_firewall_refuses_its_own_connection_stays_alive() {
    let mut script = Script::knowing(&["b"]);
    script.input(Input::Refused { address: address_of(0) });
    script.until(30_000);
    let own = script.node.member(&id("a")).expect("a node knows itself");
    assert_eq!(own.state, State::Alive, "{}", script.take());
}

#[test]
fn a_probe_uses_relays_and_observers_before_a_suspicion() {
    let mut script = Script::knowing(&["b", "c", "d"]);
    script.responsive = vec!["b", "d"];
    script.until(1_000);
    check(
        &mut script,
        &expect![[r#"
            487ms wake
              -> c ping c #1
            587ms wake
              -> c ping c #2
            687ms wake
              -> c ping c #3
              -> b please ping c #1
              -> d please ping c #1
            687ms <- b nack
            687ms <- d nack
            787ms wake
              -> c ping c #4
              -> c ping c #4
            887ms wake
              -> d do you reach c #5
              -> b do you reach c #5
              -> d ping d #6
            887ms <- d nack
              unreachable: c
            887ms <- b nack
              -> c ping c #7 [c suspect 1.0]
            887ms <- d ack
            927ms wake
              -> b gossip [c suspect 1.0]
              -> d gossip [c suspect 1.0]
            967ms wake
              -> b gossip [c suspect 1.0]
              -> d gossip [c suspect 1.0]
        "#]],
    );
}

#[test]
fn a_suspect_is_informed_and_refutes_with_a_higher_incarnation() {
    let mut script = Script::knowing(&["b", "c"]);
    script.receive_from("c", gossip(), &[update_of("b", State::Suspect, 1, 0)]);
    script.receive_from("b", Body::ping(9, &id("a")), &[]);
    script.receive_from("c", gossip(), &[update_of("b", State::Alive, 1, 1)]);
    // The outdated suspicion changes nothing.
    script.receive_from("c", gossip(), &[update_of("b", State::Suspect, 1, 0)]);
    check(
        &mut script,
        &expect![[r#"
        400ms <- c gossip [b suspect 1.0]
          unreachable: b
        400ms <- b ping a
          -> b ack [b suspect 1.0]
        400ms <- c gossip [b alive 1.1]
          reachable: b
        400ms <- c gossip [b suspect 1.0]
    "#]],
    );
}

#[test]
fn a_suspicion_about_this_node_is_refuted_at_once() {
    let mut script = Script::knowing(&["b", "c"]);
    let ping = Body::ping(9, &id("a"));
    script.receive_from("b", ping, &[update_of("a", State::Suspect, 2, 0)]);
    script.receive_from("c", gossip(), &[update_of("a", State::Dead, 2, 3)]);
    // The update is outdated, but its sender needs a correction.
    script.receive_from("c", gossip(), &[update_of("a", State::Dead, 1, 7)]);
    check(
        &mut script,
        &expect![[r#"
        400ms <- b ping a [a suspect 2.0]
          -> b ack [a alive 2.1]
        400ms <- c gossip [a dead 2.3]
          -> c gossip [a alive 2.4]
        400ms <- c gossip [a dead 1.7]
          -> c gossip [a alive 2.4]
    "#]],
    );
}

#[test]
fn a_reported_death_is_accepted_after_the_minimum_suspicion_time() {
    let mut script = Script::knowing(&["b", "c", "d"]);
    script.receive_from("c", gossip(), &[update_of("b", State::Dead, 1, 0)]);
    let transcript = script.take();
    for step in 5..21 {
        script.until(step * 100).receive_from("c", gossip(), &[]).take();
        let state = script.node.member(&id("b")).map(|member| member.state);
        let dead = step * 100 >= 400 + 1_000;
        assert_eq!(state, Some(if dead { State::Dead } else { State::Suspect }), "{step}");
    }
    expect![[r#"
        400ms <- c gossip [b dead 1.0]
          unreachable: b
          -> b ping b #1 [b suspect 1.0]
    "#]]
    .assert_eq(&transcript);
}

#[test]
fn packets_received_during_a_pause_are_read_before_any_death() {
    let mut script = Script::knowing(&["b", "c", "d"]);
    script.responsive = vec!["c", "d"];
    script.receive_from("c", gossip(), &[update_of("b", State::Dead, 1, 0)]);
    // The suspicion times out at 1,400 ms. The refutation arrived just before, while this node was
    // paused for half a second.
    script.until(1_350).take();
    script.stall(1_850);
    script.receive_from("b", gossip(), &[update_of("b", State::Alive, 1, 1)]);
    script.until(2_000);
    let text = script.take();
    assert!(!text.contains("dead: b"), "{text}");
    assert!(text.contains("reachable: b"), "{text}");
    // A member that stays silent is declared dead despite the pause.
    script.receive_from("c", gossip(), &[update_of("b", State::Dead, 1, 1)]);
    script.until(2_950).take();
    script.stall(3_150).until(3_400);
    assert!(script.take().contains("dead: b"));
}

#[test]
fn a_member_with_an_unresolved_name_is_not_suspected() {
    let mut script = Script::knowing(&["c", "d"]);
    script.responsive = vec!["c", "d"];
    let mut named = update_of("b", State::Alive, 1, 0);
    Arc::make_mut(&mut named.info).address = "b.example:7946".to_owned();
    script.receive_from("c", gossip(), &[named.clone()]);
    script.until(6_000);
    let text = script.take();
    assert!(text.contains("unreachable: b") && !text.contains("b suspect"), "{text}");
    // Another member may know the address.
    assert!(text.contains("please ping b"), "{text}");
    let addresses = vec![address_of(1)];
    script.input(Input::Resolved { name: named.info.address.clone(), addresses });
    script.until(12_000);
    assert!(script.take().contains("b suspect"));
}

#[test]
fn a_restarted_member_returns_at_a_new_address() {
    let mut script = Script::knowing(&["b", "c"]);
    script.receive_from("c", gossip(), &[update_of("b", State::Left, 1, 0)]);
    script.receive_from("b", Body::ping(9, &id("a")), &[]);
    let mut again = update_of("b", State::Alive, 2, 0);
    Arc::make_mut(&mut again.info).address = address_of(7).to_string();
    script.receive_from("b", announce(1, 1), std::slice::from_ref(&again));
    Arc::make_mut(&mut again.info).incarnation.boot = again.info.incarnation.boot.next();
    script.receive_from("b", announce(2, 1), &[again]);
    check(
        &mut script,
        &expect![[r#"
        400ms <- c gossip [b left 1.0]
          left: b
        400ms <- b ping a
          -> b ack [b left 1.0]
        400ms <- b announce [b alive 2.0]
          joined: b
          -> b welcome [a alive 2.0, b alive 2.0]
        400ms <- b announce [b alive 3.0]
          restarted: b
          -> b welcome [a alive 2.0, b alive 3.0]
    "#]],
    );
}

#[test]
fn a_duplicate_with_a_higher_boot_epoch_is_reported() {
    let mut script = Script::knowing(&["b"]);
    script.input(Input::SetTags(Tags { cluster: ClusterId(5), ..Tags::default() })).take();
    let announce = announce(1, 1);
    let mut duplicate = script.packet("a", announce, &[update_of("a", State::Alive, 3, 0)]);
    script.receive("g", duplicate.clone());
    duplicate.incarnation.boot = quorate_core::BootEpoch(3);
    script.receive("g", duplicate.clone());
    script.receive("g", duplicate);
    check(
        &mut script,
        &expect![[r#"
        400ms <- g announce [a alive 3.0]
          -> g refused, it is at 10.0.0.0:7946
        400ms <- g announce [a alive 3.0]
          duplicate id: g 3
        400ms <- g announce [a alive 3.0]
    "#]],
    );
    assert_eq!(script.node.counters().twins, 3);
}

#[test]
fn a_duplicate_id_is_reported_despite_a_flood_of_other_warnings() {
    let mut script = Script::knowing(&["b"]);
    script.input(Input::SetTags(Tags { cluster: ClusterId(5), ..Tags::default() }));
    for index in 0..200 {
        let mut foreign = script.packet("c", gossip(), &[]);
        foreign.from = id(&format!("x{index}"));
        foreign.cluster = 6;
        script.receive("c", foreign);
    }
    script.take();
    script.receive_from("b", gossip(), &[update_of("a", State::Alive, 3, 0)]);
    check(
        &mut script,
        &expect![[r#"
        400ms <- b gossip [a alive 3.0]
          duplicate id: b 3
    "#]],
    );
}

#[test]
fn a_duplicate_with_the_same_boot_epoch_is_counted() {
    let mut script = Script::knowing(&["b"]);
    let mut duplicate = update_of("a", State::Alive, 2, 0);
    script.receive_from("b", gossip(), std::slice::from_ref(&duplicate));
    assert_eq!(script.node.counters().twins, 0);
    Arc::make_mut(&mut duplicate.info).address = address_of(9).to_string();
    script.receive_from("b", gossip(), &[duplicate]);
    assert_eq!(script.node.counters().twins, 1);
}

#[test]
fn a_node_finds_its_own_address_among_the_seeds() {
    let mut script = Script::new(&["10.0.0.0:7946", "10.0.0.1:7946", "b.example:7946"]);
    script.until(0);
    let own = announce(script.seq(1), 7);
    script.receive_from("a", own, &[]);
    script.input(Input::Resolved { name: "b.example:7946".to_owned(), addresses: Vec::new() });
    let text: Vec<_> = (script.node.seeds().iter())
        .map(|seed| format!("{} {:?} {:?}", seed.name, seed.address, seed.node))
        .collect();
    expect![[r#"
        10.0.0.0:7946 Some(10.0.0.0:7946) Some(a)
        10.0.0.1:7946 Some(10.0.0.1:7946) None
        b.example:7946 None None"#]]
    .assert_eq(&text.join("\n"));
    // All addresses of a name count. A duplicate address counts once.
    let addresses = vec![address_of(1), address_of(2)];
    script.input(Input::Resolved { name: "b.example:7946".to_owned(), addresses });
    assert_eq!(script.node.seeds().len(), 3);
    script.until(6_000);
    check(
        &mut script,
        &expect![[r#"
            0ms wake
              -> a announce #1 [a alive 2.0]
              -> b announce #2 [a alive 2.0]
              resolve b.example:7946
            0ms <- a announce
            0ms b.example:7946 is at []
            0ms b.example:7946 is at [10.0.0.1:7946, 10.0.0.2:7946]
            0ms wake
              -> c announce #3 [a alive 2.0]
            842ms wake
              -> b announce #4 [a alive 2.0]
            1243ms wake
              -> c announce #5 [a alive 2.0]
            2000ms wake
              -> a announce #6 [a alive 2.0]
            2438ms wake
              -> b announce #7 [a alive 2.0]
            2786ms wake
              -> a announce #8 [a alive 2.0]
            3663ms wake
              -> c announce #9 [a alive 2.0]
            3814ms wake
              -> a announce #10 [a alive 2.0]
            4696ms wake
              -> a announce #11 [a alive 2.0]
            5526ms wake
              -> a announce #12 [a alive 2.0]
            5617ms wake
              -> b announce #13 [a alive 2.0]
        "#]],
    );
}

#[test]
fn a_failed_name_lookup_is_retried_with_backoff() {
    let mut script = Script::new(&["b.example:7946"]);
    let mut asked = Vec::new();
    for second in 0..60 {
        script.until(second * 1_000);
        if script.take().contains("resolve b.example") {
            asked.push(second);
        }
    }
    assert_eq!(asked, [0, 1, 3, 7, 15, 25, 35, 45, 55]);
    // A resolved name is looked up less often.
    let addresses = vec![address_of(1)];
    script.input(Input::Resolved { name: "b.example:7946".to_owned(), addresses });
    script.until(125_000);
    let looked_up = script.take().matches("resolve b.example").count();
    assert!((6..=7).contains(&looked_up), "{looked_up}");
}

#[test]
fn a_node_announces_itself_to_a_known_peer_until_the_peer_answers() {
    let mut script = Script::new(&[]);
    script.input(Input::Known { id: id("b"), address: address_of(1).to_string() });
    script.until(9_000);
    script.receive_from("b", welcome(1), &[update_of("b", State::Alive, 1, 0)]);
    let transcript = script.take();
    script.until(9_400);
    let after = script.take();
    assert!(!after.contains("announce"), "{after}");
    expect![[r#"
        0ms known: b at 10.0.0.1:7946
        0ms wake
          -> b announce #1 [a alive 2.0]
        1000ms wake
          -> b announce #2 [a alive 2.0]
        2746ms wake
          -> b announce #3 [a alive 2.0]
        5517ms wake
          -> b announce #4 [a alive 2.0]
        9000ms <- b welcome [b alive 1.0]
          joined: b
          -> b digest of 64 parts [b alive 1.0]
    "#]]
    .assert_eq(&transcript);
}

#[test]
fn a_known_peer_is_contacted_at_its_latest_address() {
    let mut script = Script::knowing(&["b", "c"]);
    let mut moved = update_of("b", State::Alive, 2, 0);
    Arc::make_mut(&mut moved.info).address = address_of(6).to_string();
    script.receive_from("c", gossip(), &[moved.clone()]);
    moved.state = State::Dead;
    script.receive_from("c", gossip(), &[moved]);
    script.responsive = vec!["c"];
    script.until(4_000).take();
    assert_eq!(script.node.member(&id("b")).map(|member| member.state), Some(State::Dead));
    // The replicated log contains the old address.
    script.input(Input::Known { id: id("b"), address: address_of(1).to_string() });
    script.until(10_000);
    let text = script.take();
    assert!(text.contains("-> g announce"), "{text}");
    assert!(!text.contains("-> b announce"), "{text}");
}

#[test]
fn the_rate_of_announces_is_limited_with_many_lost_peers() {
    let mut script = Script::new(&[]);
    let dead = |index: u32| {
        let mut update = update_of("b", State::Dead, 1, 0);
        update.id = id(&format!("b{index}"));
        update
    };
    for page in 0..20_u32 {
        let page: Vec<_> = (0..20).map(|index| dead(page * 20 + index)).collect();
        script.receive_from("z", Body::Page { left: 0 }, &page);
    }
    script.take();
    let mut rates = Vec::new();
    for minute in 1..=30 {
        script.until(minute * 60_000);
        rates.push(script.take().matches(" announce").count());
    }
    // Eight per second at first (plus a random quarter), one per second later.
    assert!(rates.iter().all(|rate| *rate <= 8 * 60 * 5 / 4), "{rates:?}");
    let late: usize = rates[10..].iter().sum();
    assert!((20 * 30..20 * 90).contains(&late), "{rates:?}");
}

#[test]
fn packets_of_other_clusters_are_rejected() {
    let mut script = Script::knowing(&["b"]);
    script.input(Input::SetTags(Tags { cluster: ClusterId(5), ..Tags::default() }));
    let other = update_of("c", State::Alive, 1, 0);
    let foreign =
        Packet { name: 1, ..script.packet("c", announce(1, 1), std::slice::from_ref(&other)) };
    script.receive("c", foreign.clone()).receive("c", foreign);
    let seq = 1;
    let instance = 1;
    let seeds = 0;
    let cluster = ClusterId(6);
    let body = Body::Announce { seq, instance, seeds, cluster };
    let foreign = Packet { cluster: 6, ..script.packet("c", body, &[other]) };
    script.receive("c", foreign.clone()).receive("c", foreign);
    check(
        &mut script,
        &expect![[r#"
            400ms tags  100
            400ms <- c announce [c alive 1.0]
              -> c of another cluster: test
              foreign name: c ?
            400ms <- c announce [c alive 1.0]
            400ms <- c announce [c alive 1.0]
              -> c of another cluster: test
              foreign cluster: c 6
            400ms <- c announce [c alive 1.0]
        "#]],
    );
    assert!(script.node.member(&id("c")).is_none());
}

#[test]
fn a_leave_ends_when_all_members_acknowledged_it() {
    let mut script = Script::knowing(&["b", "c"]);
    script.input(Input::Leave);
    // An answer to an older ping does not count.
    script.receive_from("b", Body::Ack { seq: 0 }, &[]);
    script.receive_from("b", Body::Ack { seq: script.seq(1) }, &[]);
    script.until(550);
    script.receive_from("c", Body::Ack { seq: script.seq(2) }, &[]);
    check(
        &mut script,
        &expect![[r#"
            400ms leave
              -> b ping b #1 [a left 2.0]
              -> c ping c #2 [a left 2.0]
            400ms <- b ack
            400ms <- b ack
            440ms wake
              -> c gossip [a left 2.0]
              -> b gossip [a left 2.0]
            480ms wake
              -> c gossip [a left 2.0]
              -> b gossip [a left 2.0]
            500ms wake
              -> c ping c #2 [a left 2.0]
            520ms wake
              -> c gossip [a left 2.0]
              -> b gossip [a left 2.0]
            550ms <- c ack
              leave spread
        "#]],
    );
}

#[test]
fn a_leave_does_not_wait_for_members_that_have_gone_since() {
    let mut script = Script::knowing(&["b", "c", "d"]);
    script.input(Input::Leave);
    script.receive_from("b", Body::Ack { seq: script.seq(1) }, &[]);
    let gone = [update_of("c", State::Left, 1, 0), update_of("d", State::Dead, 1, 0)];
    script.receive_from("b", gossip(), &gone);
    script.until(700);
    let text = script.take();
    assert!(text.contains("leave spread"), "{text}");
}

#[test]
fn a_node_with_the_same_id_in_another_cluster_is_no_duplicate() {
    let mut script = Script::knowing(&["b"]);
    script.input(Input::SetTags(Tags { cluster: ClusterId(5), ..Tags::default() })).take();
    let mut other = update_of("a", State::Alive, 9, 0);
    Arc::make_mut(&mut other.info).tags.cluster = ClusterId(6);
    let mut foreign = script.packet("a", announce(1, 1), std::slice::from_ref(&other));
    foreign.cluster = 6;
    foreign.incarnation = other.info.incarnation;
    script.receive("g", foreign);
    // A node without a cluster may know members of both clusters.
    script.receive_from("b", gossip(), &[other]);
    check(
        &mut script,
        &expect![[r#"
            400ms <- g announce [a alive 9.0]
              -> g of another cluster: test
              foreign cluster: a 0
            400ms <- b gossip [a alive 9.0]
        "#]],
    );
}

#[test]
fn an_isolated_node_raises_no_suspicions() {
    let mut script = Script::knowing(&["b", "c", "d"]);
    // Neither the probed members nor the observers answer.
    script.until(10_000);
    let text = script.take();
    for name in ["b", "c", "d"] {
        assert!(text.contains(&format!("unreachable: {name}")), "{text}");
        assert!(!text.contains(&format!("{name} suspect")), "{text}");
    }
    // The node receives packets again.
    script.responsive = vec!["b", "c", "d"];
    script.receive_from("b", gossip(), &[]).until(12_000);
    let text = script.take();
    assert!(!text.contains("suspect") && !text.contains("dead"), "{text}");
    for name in ["b", "c", "d"] {
        assert!(text.contains(&format!("reachable: {name}")), "{text}");
    }
}

#[test]
fn a_paused_observer_reads_the_answer_before_it_votes() {
    let mut script = Script::knowing(&["b", "c", "d"]);
    script.receive_from("b", Body::Observe { seq: 9, target: id("c") }, &[]).until(510).take();
    script.stall(760);
    script.receive_from("c", Body::Ack { seq: script.seq(1) }, &[]);
    let text = script.take();
    assert!(!text.contains("nack"), "{text}");
    assert!(text.contains("-> b ack"), "{text}");
}

#[test]
fn the_successor_is_probed_regularly_again_after_observers_reached_it() {
    let mut script = Script::knowing(&["b", "c", "d"]);
    script.responsive = vec!["b", "d"];
    // The successor is `c`. It misses one probe, but its observers reach it.
    script.until(850).take();
    script.reaches_all = true;
    script.until(1_000);
    let text = script.take();
    assert!(text.contains("do you reach c"), "{text}");
    script.responsive.push("c");
    // The view stays the same, and packets keep arriving.
    let mut looks = 0;
    for step in 0..80 {
        script.until(1_000 + step * 300).receive_from("b", gossip(), &[]);
        looks += script.take().matches("-> c ping c").count();
    }
    assert!(looks >= 18, "{looks} in 40 periods");
}

#[test]
fn an_added_peer_is_in_known_peers() {
    let mut script = Script::new(&[]);
    let before = script.node.known_peers_version();
    let known = Input::Known { id: id("b"), address: address_of(1).to_string() };
    script.input(known.clone());
    let after = script.node.known_peers_version();
    assert!(after != before && script.node.known_peers().count() == 1);
    script.input(known);
    assert_eq!(script.node.known_peers_version(), after, "nothing changed");
}

#[test]
fn a_tombstone_gets_older_when_it_is_forwarded() {
    let tombstone_horizon = Duration::from_millis(20_900);
    let mut node = node(Config { tombstone_horizon, ..Config::lan() });
    let left = vec![update_of("b", State::Left, 1, 0)];
    receive_packet(&mut node, Instant::ZERO, packet("c", gossip(), left));
    // `b` receives the update about itself.
    let ping = packet("b", Body::ping(9, &id("a")), vec![update_of("b", State::Alive, 1, 0)]);
    let sent = receive_packet(&mut node, Instant::from_millis(800), ping);
    let updates = sent.iter().find_map(|output| match output {
        Output::Send { packet, .. } => packet.updates.first(),
        _ => None,
    });
    assert_eq!(updates.map(|update| (update.state, update.gone_secs)), Some((State::Left, 1)));
}

#[test]
fn a_member_that_only_this_node_cannot_reach_is_reprobed_soon() {
    const NAMES: [&str; 22] = [
        "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p", "q", "r", "s",
        "t", "u", "v", "w",
    ];
    let mut script = Script::knowing(&NAMES);
    // Packets arrive from all members, but no answers to pings.
    let pass = |script: &mut Script, but: &str| {
        script.until(script.millis() + 50);
        for name in NAMES.iter().filter(|name| **name != but) {
            script.receive_from(name, Body::Nack { seq: 0 }, &[]);
        }
        let text = script.take();
        let question = text.lines().find_map(|line| line.split_once("do you reach "));
        question.and_then(|(_, rest)| rest.split_whitespace().next()).map(str::to_owned)
    };
    let silent =
        (0..100).find_map(|_| pass(&mut script, "")).expect("observers are asked about a member");
    let state = |script: &Script| script.node.member(&id(&silent)).expect("it is known").state;
    for _ in 0..20 {
        pass(&mut script, &silent);
    }
    assert_eq!(state(&script), State::Suspect);
    assert_eq!(script.node.counters().accusations, 0, "its packets still arrive");
    // The member answers pings again, but sends no other packets.
    script.responsive = NAMES.to_vec();
    script.until(script.millis() + 2_000);
    assert_eq!(state(&script), State::Alive);
}

#[test]
fn a_node_with_a_different_view_asks_others_before_declaring_a_death() {
    let mut script = Script::knowing(&["b", "c", "d", "e", "f", "g"]);
    script.responsive = vec!["c", "d", "e", "f", "g"];
    let mut accused = update_of("b", State::Suspect, 1, 0);
    accused.accusation = Some(Accusation { by: 7, corroborated: true });
    script.receive_from("c", gossip(), &[accused]);
    // All other nodes already know the refutation.
    let tell = |script: &mut Script, name: &str, millis: u64| {
        script.until(millis);
        let mut ping = script.packet(name, Body::ping(9, &id("a")), &[]);
        ping.view = 1;
        script.receive(name, ping);
    };
    tell(&mut script, "d", 800);
    tell(&mut script, "e", 1_100);
    script.take();
    script.until(1_450);
    let text = script.take();
    assert!(!text.contains("dead: b"), "{text}");
    let asks = |line: &&str| line.contains("-> ") && line.ends_with("[b suspect 1.0]");
    let asked: Vec<_> = text.lines().filter(asks).filter(|line| !line.contains("-> b")).collect();
    assert_eq!(asked.len(), 3, "{text}");
    script.receive_from("f", Body::Page { left: 0 }, &[update_of("b", State::Alive, 1, 1)]);
    script.until(2_000);
    let text = script.take();
    assert!(text.contains("reachable: b") && !text.contains("dead: b"), "{text}");
}

#[test]
fn a_ping_with_a_refuted_suspicion_is_answered_with_the_refutation() {
    let mut script = Script::knowing(&["b", "c"]);
    script.responsive = vec!["b", "c"];
    script.receive_from("b", gossip(), &[update_of("b", State::Alive, 1, 1)]);
    script.until(1_500);
    script.take();
    script.receive_from("c", Body::ping(9, &id("a")), &[update_of("b", State::Suspect, 1, 0)]);
    script.receive_from("c", gossip(), &[update_of("b", State::Suspect, 1, 0)]);
    check(
        &mut script,
        &expect![[r#"
            1500ms <- c ping a [b suspect 1.0]
              -> c ack [b alive 1.1]
            1500ms <- c gossip [b suspect 1.0]
        "#]],
    );
}

#[test]
fn deaths_are_confirmed_for_a_few_suspects_at_a_time() {
    const SUSPECTS: [&str; 12] = ["b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m"];
    const WELL: [&str; 5] = ["n", "o", "p", "q", "r"];
    let mut script = Script::knowing(&[SUSPECTS.as_slice(), &WELL].concat());
    script.responsive = WELL.to_vec();
    for name in SUSPECTS {
        let accusation = Some(Accusation { by: 0, corroborated: true });
        let accused = Update { accusation, ..update_of(name, State::Suspect, 1, 0) };
        script.receive_from("n", gossip(), &[accused]);
    }
    script.until(1_100);
    let mut ping = script.packet("o", Body::ping(9, &id("a")), &[]);
    ping.view = 1;
    script.receive("o", ping);
    script.take();
    script.until(1_420);
    let text = script.take();
    let dead = text.matches("dead: ").count();
    assert_eq!(dead, SUSPECTS.len() - 8, "{text}");
}

#[test]
fn one_node_with_the_same_view_does_not_hide_a_difference_to_the_majority() {
    let ping_of = |script: &mut Script, name: &str, view: Option<u64>| {
        let mut ping = script.packet(name, Body::ping(9, &id("a")), &[]);
        ping.view = view.unwrap_or(ping.view);
        script.receive(name, ping);
    };
    // `b` has the same view. It is probed so often that without a counter the difference would
    // never last.
    let mut script = Script::knowing(&["b", "c", "d", "e"]);
    script.responsive = vec!["b"];
    for (turn, name) in ["c", "d", "e"].iter().cycle().take(12).enumerate() {
        script.until(500 + turn as u64 * 250);
        ping_of(&mut script, name, Some(1));
        if turn % 3 == 2 {
            ping_of(&mut script, "b", None);
        }
    }
    let text = script.take();
    assert!(text.contains("digest"), "{text}");
    // A majority of equal views ends the difference. The next difference may be an update under
    // way.
    let mut script = Script::knowing(&["b", "c", "d", "e"]);
    script.responsive = vec!["b", "c", "d", "e"];
    script.until(500);
    ping_of(&mut script, "c", Some(1));
    ping_of(&mut script, "b", None);
    script.until(3_000);
    ping_of(&mut script, "e", Some(1));
    let text = script.take();
    assert!(!text.contains("digest"), "{text}");
}
