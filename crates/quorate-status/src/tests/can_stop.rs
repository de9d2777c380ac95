//! Which nodes can stop.

use std::sync::Arc;

use quorate_core::MemberKind::{Lagging, Learner, Replica, Witness};
use quorate_membership::HealthDigest::Healthy;

use super::{cluster, id, ids, three};
use crate::StopGuard::{self, Certificate, MultiMasterWrites, Primary, Service, StrongWrites};
use crate::internal::{Facts, stop_guards};

#[track_caller]
fn check(facts: &Facts, node: &str, expected: impl Into<Option<StopGuard>>) {
    assert_eq!(stop_guards(facts, &id(node), |_| true), Vec::from_iter(expected.into()));
}

fn quorum(unwell: &str) -> StopGuard {
    StopGuard::Quorum { unwell: ids(unwell) }
}

#[test]
fn the_others_must_have_a_quorum() {
    check(&three(), "a", None);
    check(&three().dead("b"), "a", quorum("b"));
    check(&three().dead("b"), "b", None);
    assert_eq!(stop_guards(&three(), &id("a"), |node| *node != id("b")), [quorum("b")]);
    check(&cluster("a"), "a", quorum(""));
    let witnessed = || three().kind("c", Witness);
    check(&witnessed(), "a", None);
    check(&witnessed().dead("b"), "c", quorum("b"));
    check(&witnessed().kind("b", Lagging), "a", quorum("b"));
    check(&witnessed().kind("b", Lagging), "b", None);
}

#[test]
fn one_of_two_nodes_can_stop_if_its_vote_can_move() {
    let two = || cluster("a b");
    check(&two().primary("a", "b"), "a", None);
    check(&two().dead("b"), "a", quorum("b"));
    check(&two().kind("b", Replica), "a", None);
    check(&two().kind("b", Replica), "b", None);
    check(&two().kind("b", Replica).dead("b"), "a", quorum(""));
    check(&two().kind("b", Learner), "a", quorum(""));
    let mut manual = two();
    Arc::make_mut(&mut manual.config).cluster.autopilot = false;
    check(&manual, "a", quorum(""));
}

#[test]
fn the_others_must_reach_each_other() {
    let apart = three().tagged("b", "cut_off=c");
    check(&apart, "a", StopGuard::Apart { nodes: ids("b c") });
    check(&apart, "b", None);
    let five = cluster("a b c d e").tagged("b", "cut_off=c");
    check(&five, "a", None);
    check(&five, "d", None);
}

#[test]
fn a_node_with_a_mere_warning_still_counts() {
    for (impairment, warning) in [
        ("apply_behind=stuck", "apply_behind=slow"),
        ("node.data_dir=hangs", "node.data_dir=full"),
        ("bad_tls=cluster", "bad_tls=api"),
        ("cluster.tls_cert=99", "cluster.tls_cert=101"),
        ("copying=400", "copying=0"),
        ("stopping=true", "service=unready"),
    ] {
        check(&three().tagged("b", impairment), "a", quorum("b"));
        check(&three().tagged("b", warning), "a", None);
    }
    check(&three().tagged("b", "bad_tls=api"), "b", Certificate);
}

#[test]
fn the_last_node_with_a_working_service_must_stay() {
    check(&three().primary("a", "b"), "a", None);
    check(&three().primary("a", "b"), "b", None);
    check(&three().primary("a", ""), "a", Primary);
    check(&three().primary("a", "b").paused(), "a", Primary);
    check(&three().primary("a", "b").sick("a"), "b", Primary);
    check(&three().primary("a", "").sick("a"), "a", None);
    check(&three().sick("a b"), "c", Service);
    check(&three().sick("a b"), "b", None);
    let without_failover = || three().tagged("b", "role=primary");
    check(&without_failover(), "b", Primary);
    check(&without_failover().tagged("b", "successor=c"), "b", None);
}

#[test]
fn writes_must_keep_their_default_level() {
    let witnessed = |tag| three().kind("a", Witness).led_by("b").tagged("b c", tag);
    check(&witnessed("writes=strong"), "b", StrongWrites);
    check(&witnessed("writes=strong"), "a", None);
    check(&witnessed("writes=strong").dead("c"), "c", None);
    check(&witnessed("merged=eventual"), "b", None);
    check(&witnessed("merged=quorum"), "b", MultiMasterWrites);
    check(&three().tagged("a b c", "merged=strong"), "b", MultiMasterWrites);
    let mut masters = three().tagged("a b", "merged=quorum");
    check(&masters, "b", None);
    masters.silent_masters.insert(id("c"), None);
    check(&masters, "b", MultiMasterWrites);
}

#[test]
fn a_service_that_has_just_restarted_counts_once_its_checks_pass() {
    let restarted = || three().tagged("a", "checks=pass").tagged("b", "checks=fail");
    check(&restarted(), "a", Service);
    check(&restarted().tagged("b", "checks=pass"), "a", None);
    let with_older_release = restarted().with_peers("c", |it| it.tags.health = Healthy);
    check(&with_older_release, "a", None);
}

#[test]
fn a_node_in_another_mode_cannot_replace_a_master() {
    check(&cluster("a b").tagged("b", "merged=eventual"), "b", MultiMasterWrites);
}

#[test]
fn a_primary_that_could_not_stop_its_program_must_keep_running() {
    let failed = || three().tagged("b", "stop=failed");
    check(&failed().primary("b", "a c"), "b", StopGuard::ProgramNotStopped);
    check(&failed().primary("a", "b c"), "b", None);
}
