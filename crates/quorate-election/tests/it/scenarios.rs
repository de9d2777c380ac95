//! Scripted scenarios for one voter, with their transcripts.

use std::time::Duration;

use expect_test::{Expect, expect};
use quorate_core::{
    Ballot, Configuration, Instant, LogId, LogIndex, MemberKind, NodeId, Rng, Term, check_contract,
};
use quorate_election::{Config, Input, Message, Role, StandaloneElection};

use crate::script::{Script, ballot, id};

fn check(script: &mut Script, expected: &Expect) {
    expected.assert_eq(&script.take());
}

fn elected(term: u64) -> Script {
    let mut script = Script::three(term - 1);
    script.until(299).would_grant("b", term - 1).persisted().granted("b", term);
    assert_eq!(script.voter.role(), Role::Leader);
    script.take();
    script
}

#[test]
fn an_election_from_the_timeout_to_the_first_heartbeat() {
    let mut script = Script::three(0);
    script.until(299).would_grant("b", 0).persisted().granted("c", 1);
    check(
        &mut script,
        &expect![[r#"
        271ms wake
          -> b pre-vote t0 tip 0-0
          -> c pre-vote t0 tip 0-0
        299ms <- b pre-vote yes, t0 asked t0 tip 0-0
          persist t1 for a
          campaigns t1
          -> b vote t1 tip 0-0
          -> c vote t1 tip 0-0
        299ms durable t1 for a
        299ms <- c vote yes, t1 tip 0-0
          elected t1
          leads t1
          -> b heartbeat t1 (overtakes)
          -> c heartbeat t1 (overtakes)
    "#]],
    );
}

#[test]
fn votes_count_only_once_the_candidates_own_vote_is_durable() {
    let mut script = Script::three(0);
    script.until(299).would_grant("b", 0).take();
    // After a crash, this node would not remember its own vote.
    script.granted("b", 1).granted("c", 1);
    assert_eq!(script.voter.role(), Role::Candidate);
    check(
        &mut script,
        &expect![[r#"
        299ms <- b vote yes, t1 tip 0-0
        299ms <- c vote yes, t1 tip 0-0
    "#]],
    );
    script.persisted();
    check(
        &mut script,
        &expect![[r#"
        299ms durable t1 for a
          elected t1
          leads t1
          -> b heartbeat t1 (overtakes)
          -> c heartbeat t1 (overtakes)
    "#]],
    );
}

#[test]
fn a_single_voter_leads_once_its_own_vote_is_durable() {
    let mut script = Script::new(&["a"], 3, Config::fast());
    script.until(149);
    assert_eq!(script.voter.role(), Role::Candidate);
    script.persisted().until(700);
    check(
        &mut script,
        &expect![[r#"
        135ms wake
          persist t4 for a
          campaigns t4
        149ms durable t4 for a
          elected t4
          leads t4
    "#]],
    );
    assert_eq!(script.voter.role(), Role::Leader);
}

#[test]
fn a_voter_that_hears_its_leader_refuses_other_candidates() {
    let mut script = Script::three(4);
    let term = Term(9);
    let tip = LogId::new(9, 9);
    script.heartbeat("b", 4).until(100);
    script.receive("c", Message::PreVote { term, tip });
    script.receive("c", Message::Vote { term, tip });
    check(
        &mut script,
        &expect![[r#"
        0ms <- b heartbeat t4
          follows b t4
          -> b heartbeat reply t4 (overtakes)
        100ms <- c pre-vote t9 tip 9-9
          -> c pre-vote no, t4 asked t9 tip 0-0
        100ms <- c vote t9 tip 9-9
    "#]],
    );
    // The leader has been silent for `election_min`, so the request counts.
    script.until(150).receive("c", Message::PreVote { term, tip });
    script.receive("c", Message::Vote { term, tip });
    check(
        &mut script,
        &expect![[r#"
        150ms <- c pre-vote t9 tip 9-9
          -> c pre-vote yes, t4 asked t9 tip 0-0
        150ms <- c vote t9 tip 9-9
          follows no leader t9
          persist t9 for c
          -> c vote yes, t9 tip 0-0
    "#]],
    );
}

#[test]
fn a_leader_that_hears_a_quorum_refuses_to_be_replaced() {
    let mut script = elected(5);
    let term = Term(9);
    let tip = LogId::new(9, 9);
    script.receive("c", Message::PreVote { term, tip }).receive("c", Message::Vote { term, tip });
    check(
        &mut script,
        &expect![[r#"
        299ms <- c pre-vote t9 tip 9-9
          -> c pre-vote no, t5 asked t9 tip 0-0
        299ms <- c vote t9 tip 9-9
    "#]],
    );
}

#[test]
fn a_leader_steps_down_on_a_higher_term_and_soon_campaigns_again() {
    let mut script = elected(5);
    script.receive("c", Message::HeartbeatReply { term: Term(8) });
    check(
        &mut script,
        &expect![[r#"
        299ms <- c heartbeat reply t8
          follows no leader t8
          persist t8 for no candidate
    "#]],
    );
    script.persisted().until(450);
    check(
        &mut script,
        &expect![[r#"
        299ms durable t8 for no candidate
        423ms wake
          -> b pre-vote t8 tip 0-0
          -> c pre-vote t8 tip 0-0
    "#]],
    );
}

#[test]
fn a_stale_leader_learns_the_higher_term() {
    let mut script = Script::three(7);
    script.heartbeat("b", 6);
    check(
        &mut script,
        &expect![[r#"
        0ms <- b heartbeat t6
          -> b heartbeat reply t7 (overtakes)
    "#]],
    );
}

#[test]
fn a_voter_grants_one_candidate_per_term_and_repeats_its_reply() {
    let mut script = Script::three(2);
    let vote = |tip| Message::Vote { term: Term(3), tip };
    script.log.tip = LogId::new(2, 4);
    script.receive("b", vote(LogId::new(2, 3))).receive("c", vote(LogId::new(2, 4)));
    script.receive("b", vote(LogId::new(2, 9))).receive("c", vote(LogId::new(2, 4)));
    check(
        &mut script,
        &expect![[r#"
        0ms <- b vote t3 tip 2-3
          persist t3 for no candidate
          -> b vote no, t3 tip 2-4
        0ms <- c vote t3 tip 2-4
          persist t3 for c
          -> c vote yes, t3 tip 2-4
        0ms <- b vote t3 tip 2-9
          -> b vote no, t3 tip 2-4
        0ms <- c vote t3 tip 2-4
          -> c vote yes, t3 tip 2-4
    "#]],
    );
}

#[test]
fn a_reply_to_a_heartbeat_waits_for_the_ballot_of_its_term() {
    let mut script = Script::three(2);
    script.heartbeat("b", 3).persisted().heartbeat("b", 3);
    check(
        &mut script,
        &expect![[r#"
        0ms <- b heartbeat t3
          persist t3 for no candidate
          follows b t3
          -> b heartbeat reply t3
        0ms durable t3 for no candidate
        0ms <- b heartbeat t3
          -> b heartbeat reply t3 (overtakes)
    "#]],
    );
}

#[test]
fn a_partitioned_follower_repeats_pre_votes_and_reports_the_lost_quorum() {
    let mut script = Script::three(2);
    script.heartbeat("b", 2).until(800).heartbeat("b", 2);
    check(
        &mut script,
        &expect![[r#"
            0ms <- b heartbeat t2
              follows b t2
              -> b heartbeat reply t2 (overtakes)
            271ms wake
              follows no leader t2
              -> b pre-vote t2 tip 0-0
              -> c pre-vote t2 tip 0-0
            321ms wake
              -> b pre-vote t2 tip 0-0
              -> c pre-vote t2 tip 0-0
            371ms wake
              -> b pre-vote t2 tip 0-0
              -> c pre-vote t2 tip 0-0
            421ms wake
              -> b pre-vote t2 tip 0-0
              -> c pre-vote t2 tip 0-0
            471ms wake
              -> b pre-vote t2 tip 0-0
              -> c pre-vote t2 tip 0-0
            521ms wake
              -> b pre-vote t2 tip 0-0
              -> c pre-vote t2 tip 0-0
            533ms wake
              quorum lost
              -> b pre-vote t2 tip 0-0
              -> c pre-vote t2 tip 0-0
            583ms wake
              -> b pre-vote t2 tip 0-0
              -> c pre-vote t2 tip 0-0
            633ms wake
              -> b pre-vote t2 tip 0-0
              -> c pre-vote t2 tip 0-0
            683ms wake
              -> b pre-vote t2 tip 0-0
              -> c pre-vote t2 tip 0-0
            698ms wake
              -> b pre-vote t2 tip 0-0
              -> c pre-vote t2 tip 0-0
            748ms wake
              -> b pre-vote t2 tip 0-0
              -> c pre-vote t2 tip 0-0
            798ms wake
              -> b pre-vote t2 tip 0-0
              -> c pre-vote t2 tip 0-0
            800ms <- b heartbeat t2
              follows b t2
              quorum regained
              -> b heartbeat reply t2 (overtakes)
        "#]],
    );
    assert_eq!(script.voter.term(), Term(2));
}

#[test]
fn a_leader_that_resigns_waits_one_election_timeout() {
    let mut script = elected(2);
    script.input(Input::Resign).until(299 + 300 + 149);
    check(
        &mut script,
        &expect![[r#"
        299ms resign
          follows no leader t2
    "#]],
    );
}

#[test]
fn a_candidate_with_a_hanging_disk_does_not_campaign_again() {
    let mut script = Script::three(0);
    script.until(299).would_grant("b", 0).take();
    script.until(5_000);
    check(
        &mut script,
        &expect![[r#"
        464ms wake
          quorum lost
          follows no leader t1
    "#]],
    );
}

#[test]
fn a_voter_of_priority_zero_yields_to_voters_with_its_log() {
    let reluctant = |voters: &[&str]| {
        let mut script = Script::new(voters, 0, Config { priority: 0, ..Config::lan() });
        let members = &mut script.log.configuration.members;
        members.get_mut(&id("a")).expect("the test made it so").priority = 0;
        members.get_mut(&id("c")).expect("the test made it so").kind = MemberKind::Witness;
        script.until(599);
        assert_eq!(script.take(), "");
        script.until(899).take();
        assert_eq!(script.voter.role(), Role::PreCandidate);
        script
    };
    // The electable voter has the same log.
    let mut script = reluctant(&["a", "b", "c"]);
    script.would_grant("c", 0);
    assert_eq!(script.voter.role(), Role::PreCandidate);
    script.would_grant("b", 0);
    assert_eq!(script.voter.role(), Role::Follower);
    // The electable voter does not answer.
    let mut script = reluctant(&["a", "b", "c"]);
    script.would_grant("c", 0).until(1_200);
    assert_eq!(script.voter.role(), Role::Candidate);
    // No other voter is electable.
    let mut script = Script::new(&["a"], 0, Config { priority: 0, ..Config::lan() });
    script.until(300);
    assert_eq!(script.voter.role(), Role::Candidate);
}

#[test]
fn an_invalid_configuration_names_the_inequality_and_the_fix() {
    let broken = |change: fn(&mut Config)| {
        let mut config = Config::lan();
        change(&mut config);
        config.validate().unwrap_err().to_string()
    };
    for preset in [Config::fast(), Config::lan(), Config::wan()] {
        assert_eq!(preset.validate(), Ok(()));
    }
    expect!["heartbeat > 0 does not hold: set heartbeat to 50ms, or use a preset"]
        .assert_eq(&broken(|config| config.heartbeat = Duration::ZERO));
    expect!["election_min >= 3 x heartbeat does not hold: 100ms < 3 x 50ms; raise election_min to 150ms or more, or shorten heartbeat"].assert_eq(&broken(|config| config.election_min = Duration::from_millis(100)));
    expect!["election_max >= election_min + heartbeat does not hold: 160ms < 150ms + 50ms; raise election_max to 200ms or more"].assert_eq(&broken(|config| config.election_max = Duration::from_millis(160)));
}

#[test]
fn the_machine_contract_holds() {
    let inputs = |seed: u64| -> Vec<(Instant, Input)> {
        let mut rng = Rng::seeded(seed);
        let mut now = 0;
        let mut script = Vec::new();
        for _ in 0..200 {
            now += rng.below(120);
            let from: NodeId = id(["a", "b", "c", "x"][rng.index(4)]);
            let term = Term([rng.below(4), rng.below(4), u64::MAX][rng.index(3).min(rng.index(9))]);
            let tip = LogId::new(rng.below(3), rng.below(3));
            let granted = rng.chance(500_000);
            let message = match rng.below(8) {
                0 => Message::PreVote { term, tip },
                1 => Message::PreVoteReply { term, asked: term, granted, tip },
                2 => Message::Vote { term, tip },
                3 => Message::VoteReply { term, granted, tip },
                4 => Message::Heartbeat { term, held: LogIndex::ZERO },
                5 => Message::TimeoutNow { term, tip },
                6 => Message::VoteAtOnce { term, tip },
                _ => Message::HeartbeatReply { term },
            };
            let input = match rng.below(15) {
                0 => Input::TermSeen { term, from },
                1 => Input::LeaderHeard { leader: from, term },
                2 => Input::PeerHeard { peer: from },
                3 => Input::Resign,
                12 => Input::TransferLeadership { to: from },
                13 => Input::CaughtUp { peer: from },
                14 => Input::LeaderLost { leader: from },
                4 | 5 => Input::Persisted(ballot(rng.below(4), granted.then_some("a"))),
                _ => Input::Received { from, message },
            };
            script.push((Instant::from_millis(now), input));
        }
        script
    };
    for seed in 0..200 {
        let make = || {
            let configuration = Configuration::of_voters(["a", "b", "c"].map(id));
            let ballot = Ballot::default();
            StandaloneElection::new(
                id("a"),
                Config::lan(),
                configuration,
                ballot,
                Rng::seeded(9),
                Instant::ZERO,
            )
        };
        check_contract(make, inputs(seed)).expect("the test made it so");
    }
}

fn transfer_to(to: &str) -> Input {
    Input::TransferLeadership { to: id(to) }
}

#[test]
fn a_leader_transfers_leadership_once_the_target_has_caught_up() {
    let mut script = elected(3);
    script.input(transfer_to("b")).input(Input::CaughtUp { peer: id("b") });
    script.until(360).receive("b", Message::VoteAtOnce { term: Term(4), tip: LogId::ZERO });
    script.persisted().heartbeat("b", 4);
    check(
        &mut script,
        &expect![[r#"
        299ms transfer to b
          transfer to b begins
        299ms b has caught up
          -> b timeout now t3 tip 0-0 (overtakes)
        349ms wake
          -> b timeout now t3 tip 0-0 (overtakes)
          -> b heartbeat t3 (overtakes)
          -> c heartbeat t3 (overtakes)
        360ms <- b vote at once t4 tip 0-0
          follows no leader t4
          persist t4 for b
          -> b vote yes, t4 tip 0-0
        360ms durable t4 for b
        360ms <- b heartbeat t4
          follows b t4
          b leads t4 after transfer
          -> b heartbeat reply t4 (overtakes)
    "#]],
    );
}

#[test]
fn a_transfer_ends_after_an_election_timeout() {
    let mut script = elected(3);
    script.input(transfer_to("b")).take();
    script.until(598);
    assert_eq!(script.voter.transfer_target(), Some(&id("b")));
    script.heartbeat("b", 2).until(600);
    assert_eq!(script.voter.transfer_target(), None);
    assert!(script.take().contains("b did not become leader"));
}

#[test]
fn only_an_electable_voter_can_be_the_transfer_target() {
    for (name, kind, priority) in [
        ("a", MemberKind::Voter, 100),
        ("b", MemberKind::Voter, 0),
        ("b", MemberKind::Witness, 100),
    ] {
        let mut script = elected(3);
        let member = script.log.configuration.members.get_mut(&id("b")).expect("b is a member");
        member.kind = kind;
        member.priority = priority;
        script.input(transfer_to(name));
        assert!(script.take().ends_with("did not become leader\n"), "{name} {kind:?} {priority}");
        assert_eq!(script.voter.transfer_target(), None);
    }
}

#[test]
fn a_transfer_target_campaigns_without_a_pre_vote() {
    let mut script = Script::three(3);
    script.heartbeat("b", 3).take();
    let told = Message::TimeoutNow { term: Term(3), tip: LogId::ZERO };
    script.receive("b", told).persisted();
    check(
        &mut script,
        &expect![[r#"
        0ms <- b timeout now t3 tip 0-0
          follows no leader t3
          persist t4 for a
          campaigns t4
          -> b vote at once t4 tip 0-0
          -> c vote at once t4 tip 0-0
        0ms durable t4 for a
    "#]],
    );
}

#[test]
fn only_the_leader_can_start_a_transfer_and_only_to_a_node_with_its_log() {
    let told = |term, tip| Message::TimeoutNow { term: Term(term), tip };
    let mut script = Script::three(3);
    script.heartbeat("b", 3);
    script.receive("b", told(3, LogId::new(3, 1)));
    script.receive("c", told(3, LogId::ZERO)).receive("b", told(2, LogId::ZERO));
    assert_eq!((script.voter.role(), script.voter.term()), (Role::Follower, Term(3)));
}

#[test]
fn a_voter_with_newer_entries_refuses_the_transfer_target() {
    let mut script = Script::three(3);
    script.log.tip = LogId::new(3, 8);
    script.heartbeat("b", 3).take();
    script.receive("c", Message::VoteAtOnce { term: Term(4), tip: LogId::new(3, 7) });
    assert_eq!(script.voter.term(), Term(3));
    script.receive("c", Message::VoteAtOnce { term: Term(4), tip: LogId::new(3, 8) });
    assert_eq!(script.voter.term(), Term(4));
}

#[test]
fn a_leader_with_a_dead_process_is_replaced_within_a_heartbeat() {
    let mut script = Script::three(3);
    script.until(20).heartbeat("b", 3).until(40).take();
    script.input(Input::LeaderLost { leader: id("c") });
    script.receive("c", Message::PreVote { term: Term(3), tip: LogId::ZERO });
    assert!(script.take().contains("pre-vote no"), "the lost node is not the leader");
    script.input(Input::LeaderLost { leader: id("b") });
    script.receive("c", Message::PreVote { term: Term(3), tip: LogId::ZERO });
    assert!(script.take().contains("pre-vote yes"));
    script.until(40 + 50);
    assert_eq!(script.voter.role(), Role::PreCandidate);
}
