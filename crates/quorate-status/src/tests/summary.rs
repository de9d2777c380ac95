//! What the health summary says.

use std::time::Duration;

use quorate_config::Config;
use quorate_core::DiskId;
use quorate_core::MemberKind::{Learner, Witness};
use quorate_membership::State;

use super::{cluster, id, three};
use crate::Level::{self, Bad, Good, Warning};
use crate::internal::{Facts, RecentRefusal, summarize};
use crate::problem::Problem;

/// Checks the level, the worst problem with its node, and that the summary has each of `texts`, in this order.
#[track_caller]
fn check(facts: &Facts, level: Level, worst: &str, texts: &[&str]) {
    let verdict = summarize(facts);
    let found = verdict.problems.first().map(|it| match &it.node {
        Some(node) => format!("{:?} {node}", it.code),
        None => format!("{:?}", it.code),
    });
    assert_eq!((verdict.level, &*found.unwrap_or_default()), (level, worst), "{verdict:?}");
    let all = prose(facts);
    let mut rest = &*all;
    for text in texts {
        rest = rest.split_once(text).unwrap_or_else(|| panic!("no {text:?} in {all}")).1;
    }
}

/// The first step follows `=> `.
fn prose(facts: &Facts) -> String {
    let verdict = summarize(facts);
    format!("{}\n{}\n=> {}", verdict.title, verdict.because.join("\n"), verdict.next.join("\n"))
}

#[test]
fn each_warning_comes_with_a_first_step() {
    check(&three(), Good, "", &["All is well", "1 more may fail"]);
    check(&cluster("a"), Good, "", &["=> one voter"]);
    let warns = |facts: Facts, worst, title, step| {
        check(&facts, Warning, worst, &[title, &format!("=> {step}")]);
    };
    warns(three().dead("c"), "MemberUnreachable c", "c is not responding", "Start c again");
    warns(three().unconnected("c"), "MemberUnreachable c", "c is not", "`c` is running, but");
    let stopped = three().with_peers("c", |peer| peer.state = State::Left);
    warns(stopped, "MemberStopped c", "c was stopped", "Start c again, or remove");
    warns(
        three().with(|it| it.has_single_copy = true),
        "SingleCopy",
        "none may fail",
        "New writes",
    );
    let behind = three().kind("c", Witness).with(|it| it.is_behind = true);
    warns(behind, "MayBeBehind a", "a may lack", "Wait");
    warns(three().tagged("b", "lacks=entries"), "Behind b", "b is behind", "b lacks");
    warns(
        three().tagged("b", "memory=full"),
        "MemoryAlmostFull b",
        "memory limit of b",
        "Delete keys (`quoratectl kv usage`",
    );
    warns(three().tagged("b", "cut_off=c"), "LinkBroken b", "cannot reach each", "`b` and `c`");
    let look = "See what is wrong with b: `quoratectl --api b:8080 health`";
    warns(three().sick("b"), "ChecksFailing b", "Health checks are failing on b", look);
    warns(three().primary("a", "b").paused(), "FailoverPaused", "needs attention", "failover is");
    let expired = || three().tagged("c", "cluster.tls_cert=1");
    warns(expired(), "CertificateExpired c", "needs attention", "the certificate");
    warns(expired().dead("c"), "MemberUnreachable c", "c is not", "the certificate");
    warns(cluster(""), "NoCluster a", "a has not joined", "peer discovery");
    let removed = cluster("b").with(|it| it.configuration.removed.push(id("a")));
    warns(removed, "Removed a", "a was removed", "Stop a permanently");
    warns(Facts { unready: Some(Problem::Joining), ..three() }, "Joining a", "joining", "Wait");
}

#[test]
fn a_service_that_is_down_is_never_a_mere_warning() {
    let dead = three().primary("b", "").sick("a b");
    check(&dead, Bad, "ServiceDown b", &["service is down", "2 are needed.", "wrong with b"]);
    check(&three().primary("b", "a").tagged("b", "service=unready"), Bad, "ServiceDown b", &[]);
    check(&three().tagged("b", "role=primary").sick("b"), Bad, "ServiceDown b", &[]);
    check(&three().sick("a b c"), Bad, "ServiceDown", &["so the service is down"]);
    let run = "Run `quoratectl resume`, or `quoratectl switchover b`.";
    check(&three().primary("", "b").paused(), Bad, "NoPrimary", &["No node is primary", run]);
    check(&three().tagged("b", "failover_problem=no_primary"), Bad, "NoPrimary", &["b reports"]);
}

#[test]
fn the_summary_promises_only_what_survives_a_crash() {
    check(&three().primary("a", "b"), Good, "", &["1 more may fail", "Ready to take over: b."]);
    check(&cluster("a b c d e").primary("a", "b"), Good, "", &["1 more may fail"]);
    let texts = ["2 are needed.", "A crash of a stops the service."];
    check(&three().primary("a", ""), Warning, "NoSecondary a", &texts);
    check(&cluster("a").primary("a", ""), Good, "", &[]);
    let pair = cluster("a b").primary("a", "b");
    let texts = ["only for a planned", "A crash of a or b stops the service.", "--witness"];
    check(&pair, Good, "", &texts);
    let outside = Facts { has_failover_store: true, ..pair };
    check(&outside, Good, "", &["Ready to take over", "A crash of a or b stops writes"]);
}

#[test]
fn writes_are_judged_at_their_default_level() {
    let strong = || three().tagged("a b c", "writes=strong");
    check(&strong(), Good, "", &["A crash of a, b or c stops writes"]);
    check(&strong().dead("c"), Bad, "StrongWritesFail", &["Start c again"]);
    check(&strong().unconnected("c"), Bad, "StrongWritesFail", &[]);
    check(&strong().unconnected("c").led_by("b"), Warning, "MemberUnreachable c", &[]);
    let masters = three().kind("c", Witness).tagged("a b", "merged=quorum");
    check(&masters.dead("b"), Bad, "MultiMasterWritesFail", &[]);

    let region = |level| Facts {
        accepts_multi_master_writes: true,
        silent_masters: [(id("b"), Some(50))].into(),
        ..cluster("a b").tagged("a b", level).dead("b").led_by("")
    };
    let texts = ["accepts only multi-master writes", "b lacks 50", "is running, fix the network"];
    check(&region("merged=eventual"), Bad, "NoLeader a", &texts);
    check(&region("merged=quorum"), Bad, "NoLeader a", &["cannot accept writes"]);
}

/// An operator who follows the last step must not lose writes that a running node has.
#[test]
fn the_advice_to_recover_names_a_node_with_the_data() {
    let advises = |facts: Facts, texts: &[&str]| check(&facts.led_by(""), Bad, "NoLeader a", texts);
    let alone = || three().dead("b c");
    let recover =
        "stop a and continue with its data: `quoratectl recover --from-this-node --data-dir /data`";
    advises(alone(), &["=> Query another node", "start b or c: you need at least 1", recover]);
    advises(three().dead("b"), &["=> Wait", "start b: the others may lack"]);
    advises(three().unconnected("c"), &["=> `c` is running, but"]);
    advises(cluster("a b c d e").dead("c d e"), &["stop a and b, compare their data"]);
    let emptied = |facts: Facts, name| facts.with(|it| it.another_disk.insert(id(name), DiskId(2)));
    advises(emptied(emptied(three(), "b"), "c"), &["=> b and c started without data", recover]);
    // A witness and a node that lags are a majority, and cannot elect a leader.
    advises(emptied(three().kind("c", Witness), "b"), &["=> b started without data", recover]);

    let refusal = RecentRefusal { node: Some(id("b")), text: "another cluster name".to_owned() };
    let refused = || Facts { refusals: vec![refusal.clone()], ..alone() };
    advises(refused(), &["=> another cluster name"]);
    let starting = Facts { leaderless_for: Duration::from_secs(5), ..alone() };
    let empty = alone().with(|it| it.is_repairing = true);
    for facts in [refused(), starting, empty, alone().kind("a", Witness)] {
        let text = prose(&facts.led_by(""));
        assert!(!text.contains("recover"), "{text}");
    }
}

#[test]
fn no_problem_hides_the_steps_of_another() {
    let both = three().primary("", "").dead("c").sick("b");
    check(&both, Bad, "NoPrimary", &["Start c again", "wrong with b"]);
    let hanging = || three().tagged("b", "node.data_dir=hangs");
    let single = hanging().with(|it| it.has_single_copy = true);
    check(&single, Warning, "DiskHangs b", &["none may fail", "keep its data", "one disk only"]);
    check(&hanging().dead("c"), Bad, "DisksBlockWrites", &["disk of b hangs, so", "Start c"]);
}

#[test]
fn the_second_of_two_nodes_should_not_stay_a_learner() {
    check(&cluster("a b").kind("b", Learner), Good, "", &["one disk only", "quoratectl promote b"]);
}

#[test]
fn a_region_without_a_leader_still_reports_its_failing_checks() {
    let verdict = summarize(&cluster("a b").dead("b").led_by("").sick("a"));
    assert!(verdict.problems.iter().any(|it| it.code == Problem::ChecksFailing), "{verdict:?}");
}

#[test]
fn an_unknown_lag_is_not_reported_as_none() {
    let mut restarted = cluster("a b").tagged("a b", "merged=eventual").dead("b").led_by("");
    restarted.silent_masters.insert(id("b"), None);
    check(&restarted, Bad, "NoLeader a", &["b may lack some of the multi-master writes of a"]);
}

#[test]
fn a_zone_that_holds_the_quorum_is_a_warning_once_there_are_three() {
    let zoned = |facts: Facts, zones: [&str; 3]| {
        let named = zones.into_iter().zip(["ap", "eu", "us"]);
        named.fold(facts, |facts, (nodes, zone)| {
            facts.with_peers(nodes, |it| it.tags.zone = zone.into())
        })
    };
    let five = || cluster("a b c d e");
    check(&zoned(five(), ["a b", "c d", "e"]), Good, "", &[]);
    check(&zoned(five(), ["a b c", "d e", ""]), Good, "", &[]);
    let texts = ["The loss of the zone eu would stop", "=> 3 of 5 voters are in eu. The autopilot"];
    check(&zoned(five(), ["a", "b c d", "e"]), Warning, "ZoneHoldsQuorum", &texts);

    let mut manual = zoned(cluster("a b c d").kind("d", Learner), ["a b", "c", "d"]);
    manual.config = Config::builder().option("cluster.autopilot", "false").build().unwrap().into();
    check(&manual, Warning, "ZoneHoldsQuorum", &["2 of 3 voters", "quoratectl promote"]);

    let without_us = |is_removed_by_operator: bool| {
        let facts = zoned(cluster("a b c d").dead("d"), ["a b", "c", "d"]);
        facts.with(|status| {
            let members = &mut status.configuration;
            members.members.remove(&id("d"));
            members.removed.extend(is_removed_by_operator.then(|| id("d")));
        })
    };
    check(&without_us(false), Warning, "ZoneHoldsQuorum", &["The loss of the zone ap"]);
    check(&without_us(true), Good, "", &[]);

    let texts = ["Only some nodes have a zone", "=> Restart d and e with `cluster.zone`"];
    check(&zoned(five(), ["a", "b", "c"]), Warning, "ZoneMissing d", &texts);
}

#[test]
fn the_holder_of_lost_writes_is_never_called_behind() {
    let elsewhere = three().tagged("b", "writes_lost=true").tagged("b", "lacks=entries");
    check(
        &elsewhere,
        Bad,
        "WritesLost b",
        &["b holds acknowledged", "=> Stop b and keep its data"],
    );
    let symptoms = vec![(Problem::WritesLost, String::new())];
    let here = Facts { symptoms, unready: Some(Problem::Behind), ..three().led_by("b") };
    check(&here, Bad, "WritesLost a", &["=> Stop a and keep its data"]);
    let stopped = three().tagged("b", "writes_lost=true").dead("b");
    check(&stopped, Bad, "WritesLost b", &["keep its data directory"]);
    for facts in [elsewhere, here, stopped] {
        assert_eq!(summarize(&facts).problems.len(), 1, "{}", prose(&facts));
    }
}

#[test]
fn a_limit_that_refuses_writes_is_an_outage() {
    let using = |used| Facts {
        limits: vec![quorate_machine::internal::multi_master_usage(used, 100)],
        ..three()
    };
    check(&using(98), Warning, "LimitNear", &["close to its limit"]);
    check(&using(99), Bad, "LimitReached", &["has reached its limit", "=> Delete"]);
    let full = || three().tagged("b", "memory=full").tagged("b", "memory_limit=reached");
    check(&full(), Warning, "MemoryAlmostFull b", &[]);
    check(
        &full().led_by("b"),
        Bad,
        "LimitReached",
        &["memory limit of the leader, b", "=> Delete"],
    );
}
