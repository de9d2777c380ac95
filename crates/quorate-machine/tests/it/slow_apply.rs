//! A state machine that is slow or stuck: backpressure, reports and leadership transfers.

use std::time::Duration;

use quorate_core::LogView as _;
use quorate_kv::{Answer, Failure, Op, Request};
use quorate_machine::internal::apply_needs_restart;
use quorate_machine::{NodeInput, RequestId};
use quorate_membership::HealthDigest;
use quorate_replication::ConsistencyLevel;
use quorate_testnet::World as _;

use crate::seeded_bugs::assert_found;
use crate::test_node::{set, write};
use crate::three_nodes::{Cluster, name, work};

const OVERLOADED: Answer = Answer::Failed(Failure::Overloaded);

const fn is_written(answer: &Answer) -> bool {
    matches!(answer, Answer::Written { .. })
}

fn count(cluster: &Cluster, ids: &[RequestId], wanted: fn(&Answer) -> bool) -> usize {
    ids.iter().filter(|id| cluster.answer(**id).is_some_and(wanted)).count()
}

/// Blocks the state machines of `places` in their next command.
fn block(cluster: &mut Cluster, places: &[usize]) {
    for place in places {
        cluster.is_blocked[*place] = true;
    }
    cluster.ask(cluster.leader(), work(0));
}

/// The followers, in the order of their names.
fn followers(leader: usize) -> [usize; 2] {
    [usize::from(leader == 0), if leader == 2 { 1 } else { 2 }]
}

#[test]
fn a_stuck_leader_hands_over_and_is_reported() {
    let (mut cluster, stuck) = Cluster::start();
    block(&mut cluster, &[stuck]);
    cluster.run(2_000);
    let leader = cluster.leader();
    assert_ne!(leader, stuck);
    assert!(is_written(&cluster.call(stuck, set("k", "v"))));
    cluster.run(6_000);
    assert_eq!(cluster.tag(leader, stuck).as_deref(), Some("stuck"));
    assert_eq!(cluster.tag(stuck, leader), None);

    cluster.is_blocked[stuck] = false;
    cluster.run(6_000);
    assert_eq!(cluster.tag(leader, stuck), None);
}

#[test]
fn a_command_that_is_slow_on_all_nodes_moves_no_leadership() {
    let (mut cluster, leader) = Cluster::start();
    let term = cluster.node(leader).voter().term();
    assert!(is_written(&cluster.call(leader, work(4_000))));
    cluster.run(3_000);
    assert_eq!(cluster.node(leader).voter().term(), term);
}

#[test]
fn a_node_needs_a_restart_after_a_minute_without_progress() {
    let (mut cluster, leader) = Cluster::start();
    let [stuck, other] = followers(leader);
    block(&mut cluster, &[stuck]);
    cluster.run(59_000);
    assert!(!apply_needs_restart(cluster.node(stuck)));
    cluster.run(2_000);
    assert!(apply_needs_restart(cluster.node(stuck)));
    assert!(!apply_needs_restart(cluster.node(other)));
    cluster.is_blocked[stuck] = false;
    cluster.run(1);
    assert!(!apply_needs_restart(cluster.node(stuck)));
}

#[test]
fn a_command_that_blocks_everywhere_restarts_no_node() {
    let (mut cluster, _) = Cluster::start();
    block(&mut cluster, &[0, 1, 2]);
    cluster.run(70_000);
    assert!(!cluster.net.machines().any(|(_, node)| apply_needs_restart(node)));
}

#[test]
fn a_warning_makes_room_while_a_node_reports_that_it_is_stuck() {
    let (mut cluster, leader) = Cluster::start();
    let [stuck, _] = followers(leader);
    let is_warned = |cluster: &Cluster| {
        let member = cluster.node(leader).membership().member(&name(stuck));
        member.is_some_and(|member| member.info.tags.extra.contains_key("warning"))
    };
    // This leaves 2 of the 256 bytes.
    cluster.input(stuck, NodeInput::Tag { name: "warning".into(), value: Some("x".repeat(220)) });
    cluster.run(2_000);
    assert!(is_warned(&cluster));
    block(&mut cluster, &[stuck]);
    cluster.run(8_000);
    assert_eq!(cluster.tag(leader, stuck).as_deref(), Some("stuck"));
    cluster.is_blocked[stuck] = false;
    cluster.run(6_000);
    assert!(is_warned(&cluster));
}

#[test]
#[ignore = "slow"]
fn a_node_that_is_far_behind_but_makes_progress_needs_no_restart() {
    let (mut cluster, leader) = Cluster::start();
    let [behind, _] = followers(leader);
    block(&mut cluster, &[behind]);
    for _ in 0..70 {
        cluster.call(leader, work(1_000));
    }
    cluster.is_blocked[behind] = false;
    cluster.run(65_000);
    assert_eq!(cluster.tag(leader, behind).as_deref(), Some("slow"));
    assert!(!apply_needs_restart(cluster.node(behind)));
}

#[test]
fn a_stuck_follower_is_not_chosen_as_successor() {
    let (mut cluster, leader) = Cluster::start();
    let [stuck, healthy] = followers(leader);
    block(&mut cluster, &[stuck]);
    cluster.run(3_000);
    let named = cluster.call(leader, Request::TransferLeadership { to: Some(name(stuck)) });
    assert_eq!(named, Answer::Failed(Failure::TransferTimedOut));
    cluster.call(leader, Request::TransferLeadership { to: None });
    assert_eq!(cluster.leader(), healthy);

    block(&mut cluster, &[leader]);
    cluster.run(3_000);
    let any = cluster.call(healthy, Request::TransferLeadership { to: None });
    assert_eq!(any, Answer::Failed(Failure::NoTransferTarget));
}

#[test]
fn a_leader_that_is_behind_refuses_writes_before_upkeep() {
    let (mut cluster, leader) = Cluster::start();
    let upkeep = || write(Op::OpenSession { ttl_ms: 60_000 }, ConsistencyLevel::Quorum);
    block(&mut cluster, &[0, 1, 2]);
    cluster.run(900);
    let early = cluster.ask(leader, set("k", "v"));
    cluster.run(300);
    assert_eq!(cluster.call(leader, set("k", "v")), OVERLOADED);
    let session = cluster.ask(leader, upkeep());
    cluster.run(4_000);
    assert_eq!(cluster.call(leader, upkeep()), OVERLOADED);
    cluster.is_blocked = [false; 3];
    cluster.run(10);
    assert_eq!(count(&cluster, &[early, session], is_written), 2);
}

#[test]
fn a_pause_of_the_process_does_not_count_as_lag() {
    let (mut cluster, leader) = Cluster::start();
    block(&mut cluster, &[0, 1, 2]);
    cluster.run(20);
    cluster.pause(10_000);
    cluster.run(10_001);
    assert_eq!([0, 1, 2].map(|place| cluster.tag(place, place)), [None, None, None]);
    let write = cluster.ask(leader, set("k", "v"));
    assert_ne!(cluster.answer(write), Some(&OVERLOADED));
}

#[test]
fn overload_is_refused_and_ends_with_the_load() {
    // Twice and 25 times as many commands as the state machine can apply.
    for pause in [25, 2] {
        let (mut cluster, leader) = Cluster::start();
        let mut commands = Vec::new();
        for _ in 0..20_000 / pause {
            commands.push(cluster.ask(leader, work(50)));
            cluster.run(pause);
        }
        assert_eq!(cluster.tag(leader, leader).as_deref(), Some("slow"));
        cluster.run(5_000);
        let written = count(&cluster, &commands, is_written);
        let refused = count(&cluster, &commands, |answer| *answer == OVERLOADED);
        assert!(written >= 350, "400 fit into 20 s, but {written} were written");
        assert_eq!(written + refused, commands.len(), "no outcome is unknown");
        assert!(is_written(&cluster.call(leader, set("k", "v"))));
    }
}

#[test]
fn replies_leave_while_later_commands_wait() {
    let (mut cluster, leader) = Cluster::start();
    let commands: Vec<_> = (0..200).map(|_| cluster.ask(leader, work(50))).collect();
    cluster.run(1_000);
    let written = count(&cluster, &commands, is_written);
    assert!((18..=20).contains(&written), "{written}");
}

#[test]
fn a_planned_transfer_leaves_no_write_unknown() {
    for stops in [false, true] {
        let (mut cluster, leader) = Cluster::start();
        let [follower, _] = followers(leader);
        // More work than fits into the election timeout that limits a transfer.
        let mut writes: Vec<_> =
            (0..4).map(|n| cluster.ask([leader, follower][n % 2], work(200))).collect();
        cluster.run(10);
        if stops {
            cluster.input(leader, NodeInput::Stop);
            assert!(cluster.node(leader).transfer_patience() > Duration::from_secs(1));
        } else {
            cluster.ask(leader, Request::TransferLeadership { to: None });
        }
        for _ in 0..20 {
            writes.push(cluster.ask(follower, work(5)));
            cluster.run(50);
        }
        cluster.run(1_000);
        assert_ne!(cluster.leader(), leader);
        assert_eq!(count(&cluster, &writes, is_written), writes.len());
    }
}

#[test]
fn a_stopping_node_finishes_its_commands_in_batches_and_starts_no_later_ones() {
    let (mut cluster, leader) = Cluster::start();
    let [stopping, _] = followers(leader);
    for _ in 0..4 {
        cluster.ask(leader, work(250));
    }
    cluster.run(10);
    let last = cluster.node(leader).log().tip();
    cluster.input(stopping, NodeInput::Stop);
    assert!(cluster.node(stopping).transfer_patience() > Duration::from_secs(1));
    cluster.ask(leader, work(5_000));
    for _ in 0..900 {
        cluster.run(1);
        assert!(cluster.node(stopping).is_finishing());
    }
    cluster.run(300);
    assert!(!cluster.node(stopping).is_finishing());
    assert_eq!(cluster.node(stopping).applied(), last);
}

#[test]
fn a_burst_of_slow_commands_neither_blocks_other_writes_nor_ends_unknown() {
    let (mut cluster, leader) = Cluster::start();
    let [follower, _] = followers(leader);
    // The window grows for fast commands, and must not stay that large.
    let fast: Vec<_> = (0..1_000).map(|_| cluster.ask(leader, work(0))).collect();
    cluster.run(100);
    assert_eq!(count(&cluster, &fast, is_written), 1_000);
    cluster.run(2_000);

    let slow: Vec<_> =
        (0..200).map(|n| cluster.ask([leader, follower][n % 2], work(200))).collect();
    cluster.run(2_000);
    let other = cluster.ask(follower, set("k", "v"));
    cluster.run(500);
    assert_eq!(count(&cluster, &[other], is_written), 1);
    cluster.run(2_600);
    let written = count(&cluster, &slow, is_written);
    assert!(written >= 22, "25 fit into 5 s, but {written} were written");
    assert_eq!(written + count(&cluster, &slow, |answer| *answer == OVERLOADED), 200);
    assert_eq!(cluster.node(leader).applied(), cluster.node(leader).log().tip());
}

#[test]
fn a_run_of_fast_commands_does_not_let_in_many_slow_ones() {
    let (mut cluster, leader) = Cluster::start();
    for (commands, millis) in [(20, 100), (30, 0), (20, 100)] {
        for _ in 0..commands {
            cluster.ask(leader, work(millis));
        }
    }
    for _ in 0..10 {
        let other = cluster.ask(leader, set("k", "v"));
        cluster.run(700);
        assert_eq!(count(&cluster, &[other], is_written), 1);
    }
}

#[test]
fn queued_commands_reach_the_next_leader() {
    for stops in [false, true] {
        let (mut cluster, leader) = Cluster::start();
        let [follower, _] = followers(leader);
        let commands: Vec<_> = (0..60).map(|_| cluster.ask(follower, work(50))).collect();
        cluster.run(10);
        if stops {
            cluster.input(leader, NodeInput::Stop);
        } else {
            cluster.ask(leader, Request::TransferLeadership { to: None });
        }
        cluster.run(1_000);
        assert_ne!(cluster.leader(), leader);
        cluster.run(3_000);
        assert_eq!(count(&cluster, &commands, is_written), 60);
    }
}

#[test]
fn a_stuck_leader_hands_over_to_a_degraded_node() {
    let (mut cluster, _) = Cluster::start();
    for place in 0..3 {
        cluster.input(place, NodeInput::Health(HealthDigest::Degraded));
    }
    cluster.run(5_000);
    let stuck = cluster.leader();
    block(&mut cluster, &[stuck]);
    cluster.run(3_000);
    assert_ne!(cluster.leader(), stuck);
}

#[test]
fn the_only_voter_applies_its_commands_before_leadership_follows_its_vote() {
    let (mut cluster, leader) = Cluster::with_voters(1);
    let commands: Vec<_> = (0..4).map(|_| cluster.ask(leader, work(200))).collect();
    let transfer = cluster.call(leader, Request::TransferLeadership { to: None });
    assert!(matches!(transfer, Answer::TransferCompleted { .. }), "{transfer:?}");
    assert_eq!(count(&cluster, &commands, is_written), 4);
}

#[test]
fn the_only_voter_leaves_its_vote_to_a_stuck_node_when_it_stops() {
    let (mut cluster, leader) = Cluster::with_voters(1);
    block(&mut cluster, &followers(leader));
    cluster.run(3_000);
    cluster.input(leader, NodeInput::Stop);
    cluster.run(100);
    assert_ne!(cluster.leader(), leader);
}

/// Sends 100 writes of 1 MiB within half a second, and returns how many of them the node `observed` has taken.
fn flood(cluster: &mut Cluster, observed: usize) -> u64 {
    let before = cluster.node(observed).log().tip().index;
    let op = Op::Set { key: "k".into(), value: vec![7; 1 << 20].into() };
    for _ in 0..100 {
        cluster.ask(cluster.leader(), write(op.clone(), ConsistencyLevel::Quorum));
        cluster.run(5);
    }
    cluster.node(observed).log().tip().index.0 - before.0
}

#[test]
fn the_unapplied_entries_of_a_leader_are_bounded() {
    let (mut cluster, leader) = Cluster::start();
    block(&mut cluster, &[0, 1, 2]);
    let taken = flood(&mut cluster, leader);
    assert!((60..70).contains(&taken), "{taken} MiB");
}

#[test]
fn the_unapplied_entries_of_a_follower_are_bounded_and_it_catches_up_later() {
    let (mut cluster, leader) = Cluster::start();
    let [stuck, _] = followers(leader);
    block(&mut cluster, &[stuck]);
    let taken = flood(&mut cluster, stuck);
    assert!((60..70).contains(&taken), "{taken} MiB");
    cluster.run(30_000);
    cluster.is_blocked[stuck] = false;
    cluster.run(3_000);
    assert_eq!(cluster.node(stuck).applied(), cluster.node(leader).applied());
}

#[test]
#[ignore = "slow"]
fn every_seeded_bug_is_found() {
    assert_found(
        "window-forgets-slow-commands",
        a_run_of_fast_commands_does_not_let_in_many_slow_ones,
    );
    assert_found(
        "log-ignores-the-drain",
        the_only_voter_applies_its_commands_before_leadership_follows_its_vote,
    );
    assert_found(
        "stops-with-the-only-vote",
        the_only_voter_leaves_its_vote_to_a_stuck_node_when_it_stops,
    );
    assert_found(
        "burst-enters-the-log",
        a_burst_of_slow_commands_neither_blocks_other_writes_nor_ends_unknown,
    );
    assert_found("apply-not-watched", a_stuck_leader_hands_over_and_is_reported);
    assert_found("apply-not-watched", a_leader_that_is_behind_refuses_writes_before_upkeep);
    assert_found("backlog-unbounded", the_unapplied_entries_of_a_leader_are_bounded);
    assert_found(
        "backlog-unbounded",
        the_unapplied_entries_of_a_follower_are_bounded_and_it_catches_up_later,
    );
    assert_found("hands-over-before-replies", a_planned_transfer_leaves_no_write_unknown);
    assert_found("successor-may-be-stuck", a_stuck_follower_is_not_chosen_as_successor);
}
