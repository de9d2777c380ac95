//! Invariant E12: the bootstrap creates at most one cluster under any faults, and exactly one after
//! the faults have ended.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_core::{
    BootstrapBallot, BootstrapPromise, BootstrapProposal, ClusterId, Configuration, DiskId,
    Instant, Machine as _, Member, MemberKind, NodeId, Outbox, Rng,
};
use quorate_election::{
    Bootstrap, BootstrapConfig, BootstrapInput, BootstrapMessage, BootstrapOutput, BootstrapStatus,
    Candidate, Discovery,
};
use quorate_testnet::{World as _, catch_violation, node_id as id};

use crate::bootstrap_simulation::BootstrapSimulation;

/// Runs without faults until all first members know their cluster.
fn must_create_cluster(simulation: &mut BootstrapSimulation, context: &str) {
    simulation.heal();
    simulation.run(30_000);
    let first = simulation.created.clone().map(|(_, members)| members);
    let formed = simulation.nodes_with(|node| node.formed);
    assert_eq!(first, Some(formed), "{context}: {}", simulation.statuses());
}

/// Runs for thirty seconds. Returns whether a node reported `status` meanwhile.
fn reports(simulation: &mut BootstrapSimulation, status: &str) -> bool {
    let mut was_reported = false;
    for _ in 0..300 {
        simulation.run(100);
        was_reported |= simulation.statuses().contains(status);
    }
    was_reported
}

/// `count` nodes that are all seeds and all needed, on slow disks.
fn on_slow_disks(seed: u64, count: usize) -> BootstrapSimulation {
    let mut simulation = BootstrapSimulation::new(seed, count, (0..count).collect(), count);
    simulation.disk_millis = 300;
    simulation
}

/// All ways to divide `count` nodes into groups. Each result lists the group of every node.
fn partitions(count: usize) -> Vec<Vec<usize>> {
    let mut all = vec![vec![]];
    for _ in 0..count {
        all = all
            .into_iter()
            .flat_map(|parts: Vec<usize>| {
                let groups = parts.iter().max().map_or(0, |most| most + 1);
                (0..=groups).map(move |group| [parts.clone(), vec![group]].concat())
            })
            .collect();
    }
    all
}

fn subset(bits: usize, count: usize) -> Vec<usize> {
    (0..count).filter(|index| bits & (1 << index) != 0).collect()
}

#[test]
#[ignore = "slow"]
fn e12_every_partition_leads_to_at_most_one_cluster() {
    for count in 2..=4 {
        for groups in partitions(count) {
            for bits in 1..1 << count {
                for min_nodes in 2..=count {
                    let seeds = subset(bits, count);
                    let context = format!("{groups:?} seeds {seeds:?} min_nodes {min_nodes}");
                    println!("{context}");
                    let mut simulation = BootstrapSimulation::new(7, count, seeds, min_nodes);
                    simulation.net.partition(&groups);
                    simulation.run(6_000);
                    must_create_cluster(&mut simulation, &context);
                }
            }
        }
    }
}

fn run_with_faults(seed: u64) -> BootstrapSimulation {
    let mut rng = Rng::stream(seed, "storm");
    let count = 2 + rng.index(6);
    let bits = 1 + rng.index((1 << count) - 1);
    let min_nodes = 2 + rng.index(count - 1);
    let mut simulation = BootstrapSimulation::new(seed, count, subset(bits, count), min_nodes);
    simulation.start_faults(&mut rng);
    simulation.run(20_000);
    simulation
}

#[test]
fn e12_a_few_runs_with_random_faults_create_one_cluster() {
    for seed in 0..10 {
        must_create_cluster(&mut run_with_faults(seed), &format!("seed {seed}"));
    }
}

#[test]
#[ignore = "slow"]
fn e12_random_faults_lead_to_at_most_one_cluster() {
    let mut created_clusters = 0;
    let mut crashes = 0;
    for seed in 0..400 {
        println!("seed {seed}");
        let mut simulation = run_with_faults(seed);
        created_clusters += usize::from(simulation.created.is_some());
        crashes += simulation.crashes_while_writing;
        must_create_cluster(&mut simulation, &format!("seed {seed}"));
    }
    assert!(
        created_clusters > 100,
        "the faults must leave time for bootstraps: {created_clusters}"
    );
    assert!(crashes > 100, "crashes must lose promises: {crashes}");
}

/// Each proposer reaches most of the seeds but not the other proposer. Only one of them may create
/// a cluster.
#[test]
fn two_proposers_that_share_one_seed_create_one_cluster() {
    for seed in quorate_testnet::seeds(50) {
        let mut simulation = BootstrapSimulation::new(seed, 7, vec![4, 5, 6], 2);
        for (a, b) in [(0, 2), (0, 3), (1, 2), (1, 3), (0, 6), (1, 6), (2, 4), (3, 4)] {
            simulation.net.disconnect(a, b);
        }
        simulation.run(10_000);
        must_create_cluster(&mut simulation, &format!("seed {seed}"));
    }
}

fn discovery_of(count: usize, disk: DiskId) -> Discovery {
    let candidate = |index: usize| {
        let address = format!("n{index}:1");
        (id(index), Candidate { priority: 100, address, disk, kind: MemberKind::Voter })
    };
    Discovery {
        candidates: (0..count).map(candidate).collect(),
        seeds: (0..count).map(|index| Some(id(index))).collect(),
        ..Discovery::default()
    }
}

/// A node with an empty disk.
fn new_node(me: usize, config: BootstrapConfig) -> Bootstrap {
    Bootstrap::new(id(me), config, BootstrapPromise::default(), None, Rng::seeded(1), Instant::ZERO)
}

fn fresh(me: usize, discovery: &Discovery) -> Bootstrap {
    let mut bootstrap = new_node(me, BootstrapConfig::new(discovery.candidates.len()));
    let saw = BootstrapInput::Saw(discovery.clone());
    bootstrap.handle(Instant::ZERO, saw, &mut Outbox::new());
    bootstrap
}

#[test]
fn a_waiting_node_says_that_a_witness_does_not_count() {
    let mut discovery = discovery_of(3, DiskId::NONE);
    discovery.candidates.get_mut(&id(2)).unwrap().kind = MemberKind::Witness;
    let text = fresh(0, &discovery).status().beside_witness().to_string();
    assert!(text.contains("2 of 3 are found, and a witness, which does not count"), "{text}");
    assert!(text.contains("or set min_nodes = 2"), "{text}");
}

/// The first of `count` candidates, which has begun a round.
fn proposer(count: usize) -> Bootstrap {
    let mut bootstrap = fresh(0, &discovery_of(count, DiskId(1)));
    let asked = drive(&mut bootstrap, Instant::from_millis(1_000));
    assert!(asked.iter().any(|(_, message)| matches!(message, BootstrapMessage::Prepare { .. })));
    bootstrap
}

#[test]
fn a_node_with_an_ambiguous_seed_neither_proposes_nor_accepts() {
    let ambiguous_seed = Some("all:1".to_owned());
    let discovery = Discovery { ambiguous_seed, ..discovery_of(2, DiskId(1)) };
    let mut bootstrap = fresh(0, &discovery);
    let mut out = Outbox::new();
    bootstrap.wake(Instant::from_millis(5_000), &mut out);
    let ballot = BootstrapBallot { round: 9, priority: 100, proposer: Some(id(1)) };
    let message = BootstrapMessage::Prepare { ballot };
    let received = BootstrapInput::Received { from: id(1), message };
    bootstrap.handle(Instant::from_millis(5_001), received, &mut out);
    assert_eq!(out.as_slice(), []);

    let mut begun = proposer(2);
    begun.handle(Instant::from_millis(1_001), BootstrapInput::Saw(discovery), &mut out);
    begun.wake(Instant::from_millis(2_000), &mut out);
    assert_eq!(out.as_slice(), [], "a round that has begun ends");
}

/// Seed lists may change. A node that hears of the old cluster must not create a new one.
#[test]
fn a_node_that_knows_a_cluster_creates_none_and_reports_it() {
    let discovery = discovery_of(2, DiskId::NONE);
    for known in [None, Some(ClusterId(7))] {
        let mut bootstrap = new_node(0, BootstrapConfig::new(2));
        let mut out = Outbox::new();
        let discovery = Discovery { cluster: known, ..discovery.clone() };
        bootstrap.handle(Instant::ZERO, BootstrapInput::Saw(discovery), &mut out);
        bootstrap.wake(Instant::from_millis(5_000), &mut out);
        assert_eq!(out.is_empty(), known.is_some(), "a round is begun: {:?}", out.as_slice());

        out.drain();
        let ballot = BootstrapBallot { round: 9, priority: 100, proposer: Some(id(1)) };
        let message = BootstrapMessage::Prepare { ballot };
        let received = BootstrapInput::Received { from: id(1), message };
        bootstrap.handle(Instant::from_millis(5_001), received, &mut out);
        let promised = BootstrapOutput::Persist(bootstrap.promise().clone());
        let answer = known.map_or(promised, |cluster| BootstrapOutput::Send {
            to: id(1),
            message: BootstrapMessage::Exists { cluster },
        });
        assert_eq!(out.as_slice().first(), Some(&answer));
    }
}

/// A promise for the last possible round would prevent all later rounds.
#[test]
fn a_round_too_far_ahead_is_not_promised() {
    let mut bootstrap = new_node(0, BootstrapConfig::new(2));
    let mut out = Outbox::new();
    let ballot = BootstrapBallot { round: u64::MAX, priority: 255, proposer: Some(id(1)) };
    let message = BootstrapMessage::Prepare { ballot };
    let received = BootstrapInput::Received { from: id(1), message };
    bootstrap.handle(Instant::ZERO, received, &mut out);
    assert!(out.is_empty());
    assert_eq!(*bootstrap.promise(), BootstrapPromise::default());
}

/// The only node that knows the chosen proposal is gone, and only gossip about the cluster remains.
/// The other nodes have accepted the proposal, so they do not wait to be added. They ask for the
/// answer of the missing node, report this, and complete the bootstrap when it returns.
#[test]
fn gossip_about_an_accepted_proposal_does_not_stop_its_completion() {
    let mut lost = 0;
    for seed in 0..60 {
        let mut simulation = on_slow_disks(seed, 3);
        let informed = |it: &BootstrapSimulation| it.nodes_with(|node| node.known_cluster);
        while simulation.created.is_none() {
            simulation.run(1);
        }
        // The other nodes discover each other, but the decision does not reach them in time.
        simulation.run(250);
        let [decider] = Vec::from_iter(informed(&simulation))[..] else { continue };
        simulation.lose(decider);
        simulation.heal();
        simulation.run(1_000);
        if !informed(&simulation).is_empty() {
            continue;
        }
        lost += 1;
        let was_asked = reports(&mut simulation, &format!("waiting for the answer of n{decider}"));
        let formed = simulation.nodes_with(|node| node.formed);
        assert!(was_asked && formed.is_empty(), "seed {seed}: {}", simulation.statuses());
        simulation.start(decider);
        must_create_cluster(&mut simulation, &format!("seed {seed}"));
    }
    assert!(lost > 5, "the node that knows the proposal must be lost in time: {lost}");
}

/// One node has accepted a proposal, and all others lose their disks before they know it. The
/// proposal may have been chosen, so no other replaces it. A cluster on lost disks could never
/// elect a leader, so the nodes wait until an operator aborts the bootstrap.
#[test]
fn no_cluster_is_created_without_a_quorum_on_the_proposed_disks() {
    let mut blocked = BTreeSet::new();
    for (count, seed) in (2..=4).flat_map(|count| (0..40).map(move |seed| (count, seed))) {
        let mut simulation = on_slow_disks(seed, count);
        let follower = loop {
            simulation.run(1);
            if let Some(follower) = simulation.follower() {
                break follower;
            }
        };
        if simulation.created.is_some() {
            continue;
        }
        for other in (0..count).filter(|node| *node != follower) {
            simulation.lose_disk(other);
        }
        simulation.heal();
        let was_asked = reports(&mut simulation, "waiting for the answer of n");
        assert!(simulation.created.is_none() && was_asked, "{count} nodes, seed {seed}");
        blocked.insert(count);
        simulation.abort();
        must_create_cluster(&mut simulation, &format!("{count} nodes, seed {seed}, aborted"));
    }
    assert_eq!(blocked, BTreeSet::from([2, 3, 4]), "the disks must be lost in time");
}

/// After a cluster was reset node by node, one node still hears of it in gossip. The other nodes
/// hear of it from that node, and must not confirm it to each other.
#[test]
fn peers_do_not_keep_reports_of_a_deleted_cluster_alive() {
    for seed in 0..40 {
        let mut simulation = BootstrapSimulation::new(seed, 3, vec![0, 1, 2], 3);
        let hears = Rng::seeded(seed).index(3);
        simulation.nodes[hears].gossiped_cluster = Some(ClusterId(7));
        simulation.run(20_000);
        assert!(simulation.created.is_none(), "seed {seed}");
        let told = simulation.statuses().matches("waiting to be added").count();
        assert!(told > 1, "seed {seed}: {}", simulation.statuses());
        simulation.nodes[hears].gossiped_cluster = None;
        simulation.run(30_000);
        must_create_cluster(&mut simulation, &format!("seed {seed}"));
    }
}

/// Runs `bootstrap` until `until` with a fast disk, and returns the messages that it sends.
fn drive(bootstrap: &mut Bootstrap, until: Instant) -> Vec<(NodeId, BootstrapMessage)> {
    let mut out = Outbox::new();
    let mut sent = Vec::new();
    loop {
        for output in out.drain().collect::<Vec<_>>() {
            match output {
                BootstrapOutput::Persist(promise) => {
                    bootstrap.handle(until, BootstrapInput::Persisted(promise), &mut out);
                }
                BootstrapOutput::Send { to, message } => sent.push((to, message)),
                _ => {}
            }
        }
        match bootstrap.deadline().filter(|due| *due < until) {
            Some(due) => bootstrap.wake(due, &mut out),
            None if out.is_empty() => return sent,
            None => {}
        }
    }
}

/// A first member that learns of the cluster days later could create a second cluster with members
/// that have lost their disks meanwhile.
#[test]
fn e12_all_proposed_members_must_accept() {
    let mut bootstrap = proposer(3);
    let ballot = bootstrap.promise().promised.clone();
    for other in 1..3 {
        let message = BootstrapMessage::Promise { ballot: ballot.clone(), accepted: None };
        received_from(&mut bootstrap, other, message);
    }
    let durable = BootstrapInput::Persisted(bootstrap.promise().clone());
    bootstrap.handle(Instant::from_millis(2), durable, &mut Outbox::new());
    let accepted = || BootstrapMessage::Accepted { ballot: ballot.clone() };
    let bootstraps = |outputs: &[BootstrapOutput]| {
        outputs.iter().any(|output| matches!(output, BootstrapOutput::Founded(_)))
    };
    assert!(!bootstraps(&received_from(&mut bootstrap, 1, accepted())), "two of three");
    assert!(bootstraps(&received_from(&mut bootstrap, 2, accepted())), "all three");
}

/// The node could not vote from its new disk, and the cluster could not elect a leader.
#[test]
fn a_node_refuses_a_proposal_that_needs_its_lost_disk() {
    for (count, answers) in [(2, false), (3, true)] {
        let mut discovery = discovery_of(count, DiskId(1));
        discovery.candidates.get_mut(&id(0)).expect("it sees itself").disk = DiskId(2);
        let mut bootstrap = fresh(0, &discovery);
        let members = (0..count).map(|index| {
            let address = format!("n{index}:1");
            let disk = DiskId(1);
            (id(index), Member { kind: MemberKind::Voter, priority: 100, address, disk })
        });
        let configuration = Configuration::of_members(members.collect());
        let proposal = BootstrapProposal { cluster: ClusterId(7), configuration };
        let ballot = BootstrapBallot { round: 1, priority: 100, proposer: Some(id(1)) };
        let message = BootstrapMessage::Accept { ballot, proposal };
        let said = received_from(&mut bootstrap, 1, message);
        assert_eq!(!said.is_empty(), answers, "{count} members: {said:?}");
    }
}

/// The first candidate may only join clusters, or its disk may hang. It then never proposes.
#[test]
fn the_second_candidate_proposes_if_the_first_does_not() {
    let mut bootstrap = fresh(1, &discovery_of(3, DiskId::NONE));
    let mut out = Outbox::new();
    let mut asked_at = None;
    while let Some(due) = bootstrap.deadline().filter(|due| *due < Instant::from_millis(60_000)) {
        bootstrap.wake(due, &mut out);
        if !out.is_empty() {
            asked_at = Some(due);
            break;
        }
    }
    let asked_at = asked_at.expect("the second candidate proposes");
    assert!(
        asked_at > Instant::from_millis(3_000),
        "the first candidate has time to propose: {asked_at}"
    );
}

fn received(bootstrap: &mut Bootstrap, message: BootstrapMessage) -> Vec<BootstrapOutput> {
    received_from(bootstrap, 1, message)
}

fn received_from(
    bootstrap: &mut Bootstrap,
    from: usize,
    message: BootstrapMessage,
) -> Vec<BootstrapOutput> {
    let mut out = Outbox::new();
    let received = BootstrapInput::Received { from: id(from), message };
    bootstrap.handle(Instant::from_millis(1), received, &mut out);
    out.drain().collect()
}

#[test]
fn invalid_messages_are_ignored() {
    let ballot = BootstrapBallot { round: 1, priority: 100, proposer: Some(id(1)) };
    let sound = Configuration::of_voters([id(0), id(1)]);
    let mut learners = sound.clone();
    for member in learners.members.values_mut() {
        member.kind = MemberKind::Learner;
    }
    let mut long = sound.clone();
    for member in long.members.values_mut() {
        member.address = "x".repeat(10_000);
    }
    let joint = Configuration { outgoing: Some(sound.members.clone()), ..sound.clone() };
    let crowd = Configuration::of_voters((0..1_000).map(id));
    let proposal = |cluster, configuration| BootstrapProposal { cluster, configuration };
    let absurd = [
        proposal(ClusterId::NONE, sound),
        proposal(ClusterId(7), Configuration::default()),
        proposal(ClusterId(7), learners),
        proposal(ClusterId(7), long),
        proposal(ClusterId(7), joint),
        proposal(ClusterId(7), crowd),
    ];
    for proposal in absurd {
        let mut bootstrap = new_node(0, BootstrapConfig::new(2));
        let before = bootstrap.status();
        let ballot = ballot.clone();
        for message in [
            BootstrapMessage::Accept { ballot: ballot.clone(), proposal: proposal.clone() },
            BootstrapMessage::Chosen { ballot: ballot.clone(), proposal: proposal.clone() },
            BootstrapMessage::Exists { cluster: ClusterId::NONE },
        ] {
            assert_eq!(received(&mut bootstrap, message.clone()), [], "{message:?}");
        }
        assert_eq!(bootstrap.status(), before);
        assert_eq!(*bootstrap.promise(), BootstrapPromise::default());
    }
}

#[test]
fn a_higher_round_is_always_possible() {
    for round in [1 << 32, (1 << 32) - 1, u64::MAX - 1, u64::MAX] {
        let mut bootstrap = new_node(0, BootstrapConfig::new(2));
        let ballot = BootstrapBallot { round, priority: 255, proposer: Some(id(1)) };
        received(&mut bootstrap, BootstrapMessage::Prepare { ballot: ballot.clone() });
        let promise = bootstrap.promise().clone();
        let mut out = Outbox::new();
        let now = Instant::from_millis(2);
        bootstrap.handle(now, BootstrapInput::Persisted(promise.clone()), &mut out);
        bootstrap.handle(now, BootstrapInput::Saw(discovery_of(2, DiskId::NONE)), &mut out);
        bootstrap.wake(Instant::from_millis(5_000), &mut out);
        assert!(bootstrap.promise().promised > promise.promised, "no round is higher than {round}");
    }
}

#[test]
fn a_node_that_only_joins_reports_it() {
    let mut bootstrap = new_node(0, BootstrapConfig::new(1));
    let mut out = Outbox::new();
    bootstrap.handle(Instant::ZERO, BootstrapInput::Saw(discovery_of(1, DiskId::NONE)), &mut out);
    bootstrap.wake(Instant::from_millis(60_000), &mut out);
    assert!(out.is_empty());
    assert_eq!(bootstrap.status(), BootstrapStatus::OnlyJoins);
}

#[test]
fn a_single_node_without_seeds_creates_its_cluster_at_once() {
    let mut bootstrap =
        new_node(0, BootstrapConfig { settle: Duration::ZERO, ..BootstrapConfig::new(1) });
    let discovery = Discovery { seeds: Vec::new(), ..discovery_of(1, DiskId::NONE) };
    let mut out = Outbox::new();
    bootstrap.handle(Instant::ZERO, BootstrapInput::Saw(discovery), &mut out);
    bootstrap.wake(Instant::ZERO, &mut out);
    let is_bootstrapped = |output: &BootstrapOutput| matches!(output, BootstrapOutput::Founded(_));
    assert!(out.as_slice().iter().any(is_bootstrapped), "{:?}", out.as_slice());
    assert!(matches!(bootstrap.status(), BootstrapStatus::Formed(_)));
}

#[test]
#[ignore = "slow"]
fn every_seeded_bug_of_the_bootstrap_is_found() {
    let mut missed = Vec::new();
    for name in [
        "bootstrap-half-of-the-seeds",
        "bootstrap-seeds-not-asked",
        "bootstrap-promises-backwards",
        "bootstrap-forgets-accepted",
        "bootstrap-promise-not-durable",
    ] {
        quorate_core::choose_mutant(Some(name));
        let caught = (0..4_000).any(|seed| catch_violation(|| run_with_faults(seed)).is_err());
        quorate_core::choose_mutant(None);
        if !caught {
            missed.push(name);
        }
    }
    assert!(missed.is_empty(), "not caught: {missed:?}");
}
