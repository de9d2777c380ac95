//! Aborting a bootstrap.

use quorate_core::{
    BootstrapBallot, BootstrapPromise, BootstrapProposal, ClusterId, Configuration, Record, Rng,
};
use quorate_election::BootstrapMessage;
use quorate_machine::{Effect, PeerMessage};
use quorate_offline::{BootstrapAbort, OfflineError, Recovery};
use quorate_storage::{CrashMode, SimDisk};

use crate::common::{DISK_A, OLD, directory, history, identity, read, start, write};
use crate::test_node::id;

/// A proposal of `b` in this round.
fn proposal_of_b(round: u64) -> (BootstrapBallot, BootstrapProposal) {
    let ballot = BootstrapBallot { round, priority: 100, proposer: Some(id("b")) };
    let configuration = Configuration::of_voters(["a", "b", "c"].map(id));
    (ballot, BootstrapProposal { cluster: OLD, configuration })
}

/// The data directory of a node that has accepted the proposal of `b`.
fn accepted(ballot: &BootstrapBallot, proposal: &BootstrapProposal) -> SimDisk {
    let accepted = Some((ballot.clone(), proposal.clone()));
    let promise = BootstrapPromise { promised: ballot.clone(), accepted };
    let disk = SimDisk::new();
    write(
        disk.attach(),
        &[identity("a", ClusterId::NONE, DISK_A), Record::BootstrapPromise(promise)],
    );
    disk
}

#[test]
#[ignore = "slow"]
fn u6_an_interrupted_abort_changes_all_or_nothing_and_can_be_repeated() {
    let (ballot, proposal) = proposal_of_b(4);
    let mut kept = 0;
    let mut withdrawn = 0;
    let mut finished = 0;
    for (seed, after) in (0..).zip((0..60).flat_map(|after| [after; 4])) {
        let disk = accepted(&ballot, &proposal);
        let mut rng = Rng::seeded(seed);
        let abort = BootstrapAbort::prepare(disk.attach()).expect("it has no cluster");
        disk.cut_power_after(after);
        let done = abort.carry_out();
        disk.crash(&mut rng, CrashMode::ALL[seed as usize % 4]);
        let again = BootstrapAbort::prepare(disk.attach()).expect("it has no cluster");
        match again.accepted() {
            None => withdrawn += 1,
            Some(found) => {
                assert!(done.is_err() && *found == proposal, "seed {seed}: an abort is lost");
                kept += 1;
            }
        }
        again.carry_out().expect("the disk works");
        let BootstrapPromise { promised, accepted } = read(&disk).promise;
        assert!(accepted.is_none() && promised > ballot, "seed {seed}: {promised:?}");
        // The power now lasts for the whole abort, so later cuts would repeat the same runs.
        finished += u32::from(done.is_ok());
        if finished == 8 {
            break;
        }
    }
    assert_eq!(finished, 8, "the power was never cut after the last step");
    assert!(kept > 5 && withdrawn > 5, "{kept} kept and {withdrawn} withdrawn: too few to tell");
}

#[test]
fn u6_an_aborted_bootstrap_is_not_accepted_again() {
    let (ballot, proposal) = proposal_of_b(4);
    let disk = accepted(&ballot, &proposal);
    let abort = BootstrapAbort::prepare(disk.attach()).expect("it has no cluster");
    assert_eq!(abort.accepted(), Some(&proposal));
    abort.carry_out().expect("the disk works");
    let again = BootstrapAbort::prepare(disk.attach()).expect("it has no cluster");
    assert_eq!(again.accepted(), None);

    let mut node = start("a", &read(&disk));
    assert_eq!(
        node.node.status().cluster,
        None,
        "its promise keeps it from creating a cluster \
        alone"
    );
    // `b` is still running, or its message was delayed.
    let accept = BootstrapMessage::Accept { ballot: ballot.clone(), proposal };
    node.receive("b", PeerMessage::Bootstrap(accept));
    node.receive("b", PeerMessage::Bootstrap(BootstrapMessage::Prepare { ballot }));
    node.sync();
    let replies = node.effects.iter().filter_map(|effect| match effect {
        Effect::Send { message: PeerMessage::Bootstrap(message), .. } => Some(message),
        _ => None,
    });
    let replies: Vec<_> = replies.collect();
    let refused = |message: &&BootstrapMessage| matches!(message, BootstrapMessage::Refused { .. });
    assert!(replies.len() == 2 && replies.iter().all(refused), "{replies:?}");
}

#[test]
fn u6_a_node_with_a_cluster_cannot_abort_its_bootstrap() {
    let refused = BootstrapAbort::prepare(directory().attach());
    assert!(matches!(refused, Err(OfflineError::Born { cluster: OLD })), "{refused:?}");
    // With the log but without the cluster's id, and the reverse.
    for records in [
        vec![identity("a", ClusterId::NONE, DISK_A), Record::Entries(history())],
        vec![identity("a", OLD, DISK_A)],
    ] {
        let disk = SimDisk::new();
        write(disk.attach(), &records);
        let refused = BootstrapAbort::prepare(disk.attach());
        assert!(matches!(refused, Err(OfflineError::Born { .. })), "{refused:?}");
    }
    let disk = SimDisk::new();
    write(disk.attach(), &[identity("a", ClusterId::NONE, DISK_A)]);
    let without_cluster = Recovery::prepare(disk.attach(), 0);
    assert!(matches!(without_cluster, Err(OfflineError::NoCluster)), "{without_cluster:?}");
}
