//! Members neither form nor follow a second cluster.

use std::path::Path;
use std::time::Duration;

use quorate_core::{Change, LogView as _, Member, MemberKind, NodeId};
use quorate_raft::{Options, Raft, ReplicationStartError};
use tokio::time::{sleep, timeout};

use crate::clocks::without_stalls;
use crate::{Ledger, PATIENCE, apply, members, patiently, start, start_all};

/// Long enough for a cluster to form and elect a leader, or for a leader to reach a member.
const CHANCE: Duration = Duration::from_secs(5);

type Members = [(NodeId, String)];

/// Runs `members` until they all have applied the numbers 1 to 3.
async fn fill(members: &Members, root: &Path) {
    let nodes = start_all(members, root).await;
    for number in 1..=3 {
        apply(&nodes, number).await;
    }
    for node in &nodes {
        has_ledger(node, &[1, 2, 3]).await;
    }
    for node in nodes {
        patiently(node.replication().clone().stop()).await;
    }
}

async fn has_ledger(node: &Raft<Ledger>, ledger: &'static [u32]) {
    let has = node.replication().watch(move |node, _| (node.state().0 == ledger).then_some(()));
    patiently(has).await.unwrap();
}

async fn last_index(node: &Raft<Ledger>) -> u64 {
    node.replication().watch(|node, _| Some(node.log().tip().index.0)).await.unwrap()
}

/// Makes the directories look like those of 0.1.2.
fn forget_origins(members: &Members, root: &Path) {
    for (id, _) in members {
        std::fs::remove_file(root.join(id.as_str()).join("origin")).unwrap();
    }
}

#[test]
fn a_longer_list_creates_nothing_and_the_leader_can_add_its_members() {
    without_stalls(async {
        let root = tempfile::tempdir().unwrap();
        let members = members();
        fill(&members[..1], root.path()).await;
        // The empty members are first, and have time to meet.
        let empty = [
            start(&members[1], &members, root.path()).await,
            start(&members[2], &members, root.path()).await,
        ];
        sleep(Duration::from_millis(300)).await;
        let old = [start(&members[0], &members, root.path()).await];
        assert!(timeout(CHANCE, empty[0].wait_for_leader()).await.is_err());
        assert_eq!(apply(&old, 4).await, (4, 0));
        for (node, (id, address)) in empty.iter().zip(members[1..].to_vec()) {
            assert_eq!(last_index(node).await, 0);
            let disk = node.replication().disk();
            let member = Member { kind: MemberKind::Learner, priority: 100, address, disk };
            old[0].replication().change(Change::Add { id, member }, PATIENCE).await.unwrap();
            has_ledger(node, &[1, 2, 3, 4]).await;
        }
    });
}

#[test]
fn empty_members_that_have_met_the_cluster_create_none_after_a_restart() {
    without_stalls(async {
        let root = tempfile::tempdir().unwrap();
        let members = members();
        fill(&members[..1], root.path()).await;
        let nodes = start_all(&members, root.path()).await;
        patiently(async {
            while !["b/origin", "c/origin"].iter().all(|file| root.path().join(file).exists()) {
                sleep(Duration::from_millis(10)).await;
            }
        })
        .await;
        for node in nodes {
            patiently(node.stop()).await;
        }
        let b = start(&members[1], &members, root.path()).await;
        let _c = start(&members[2], &members, root.path()).await;
        assert!(timeout(CHANCE, b.wait_for_leader()).await.is_err());
    });
}

#[test]
fn a_member_that_has_crashed_right_after_creating_its_cluster_continues() {
    without_stalls(async {
        let root = tempfile::tempdir().unwrap();
        let members = members();
        fill(&members[..1], root.path()).await;
        let crashed = tempfile::tempdir().unwrap();
        std::fs::create_dir(crashed.path().join("a")).unwrap();
        std::fs::copy(root.path().join("a/origin"), crashed.path().join("a/origin")).unwrap();
        assert_eq!(apply(&start_all(&members[..1], crashed.path()).await, 1).await, (1, 0));
    });
}

/// `a` was one of the `first` members. While it is down, `b` and `c` start on empty directories.
fn keeps_its_data_beside_a_second_cluster(first: usize, is_released: bool) {
    without_stalls(async {
        let root = tempfile::tempdir().unwrap();
        let members = members();
        fill(&members[..first], root.path()).await;
        if is_released {
            forget_origins(&members[..first], root.path());
        }
        let empty = tempfile::tempdir().unwrap();
        let second = [
            start(&members[1], &members, empty.path()).await,
            start(&members[2], &members, empty.path()).await,
        ];
        assert_eq!(apply(&second, 9).await.0, 1);
        let old = start(&members[0], &members, root.path()).await;
        let other_leader = old
            .replication()
            .watch(|node, _| node.leader().filter(|leader| leader.as_str() != "a").cloned());
        assert!(timeout(CHANCE, other_leader).await.is_err());
        assert_eq!(apply(&second, 10).await.0, 2, "nor does the second cluster follow `a`");
        assert!(last_index(&old).await >= 5);
    });
}

#[test]
fn a_single_member_does_not_follow_a_cluster_that_formed_while_it_was_down() {
    keeps_its_data_beside_a_second_cluster(1, false);
}

#[test]
fn a_member_does_not_follow_a_majority_that_has_lost_its_disks() {
    keeps_its_data_beside_a_second_cluster(3, false);
}

#[test]
fn a_directory_of_an_older_release_is_protected_too() {
    keeps_its_data_beside_a_second_cluster(1, true);
}

#[test]
fn a_majority_that_has_lost_its_disks_gets_the_data_of_the_member_that_answers() {
    without_stalls(async {
        let root = tempfile::tempdir().unwrap();
        let members = members();
        let mut nodes = start_all(&members, root.path()).await;
        apply(&nodes, 1).await;
        has_ledger(&nodes[0], &[1]).await;
        for lost in nodes.split_off(1) {
            patiently(lost.replication().clone().stop()).await;
        }
        // A new term makes the leader forget what the two had.
        let steps_down =
            nodes[0].replication().watch(|node, _| node.leader().is_none().then_some(()));
        patiently(steps_down).await;
        let empty = tempfile::tempdir().unwrap();
        for at in &members[1..] {
            nodes.push(start(at, &members, empty.path()).await);
        }
        assert_eq!(apply(&nodes, 2).await.0, 2);
        for node in &nodes {
            has_ledger(node, &[1, 2]).await;
        }
        let may_campaign = |name: &&str| {
            let origin = std::fs::read_to_string(empty.path().join(name).join("origin")).unwrap();
            origin.contains("first-member")
        };
        assert!(["b", "c"].into_iter().filter(may_campaign).count() < 2);
    });
}

#[test]
fn a_new_majority_starts_alone_and_the_last_member_joins_after_one_has_failed() {
    without_stalls(async {
        let root = tempfile::tempdir().unwrap();
        let members = members();
        let mut nodes = vec![
            start(&members[1], &members, root.path()).await,
            start(&members[2], &members, root.path()).await,
        ];
        apply(&nodes, 1).await;
        patiently(nodes.remove(0).replication().clone().stop()).await;
        nodes.push(start(&members[0], &members, root.path()).await);
        has_ledger(&nodes[1], &[1]).await;
    });
}

#[test]
fn directories_of_an_older_release_open_and_admit_a_joiner_without_a_list() {
    without_stalls(async {
        let root = tempfile::tempdir().unwrap();
        let members = members();
        fill(&members, root.path()).await;
        forget_origins(&members, root.path());
        let nodes = start_all(&members, root.path()).await;
        let (reply, leader) = apply(&nodes, 4).await;
        assert_eq!(reply, 4);
        let id = NodeId::new("d").unwrap();
        let options = Options::new("test", id.clone(), root.path().join("d"));
        let joiner = Raft::start(options, Ledger::default()).await.unwrap();
        let member = Member {
            kind: MemberKind::Learner,
            priority: 100,
            address: joiner.replication().local_addr().to_string(),
            disk: joiner.replication().disk(),
        };
        nodes[leader].replication().change(Change::Add { id, member }, PATIENCE).await.unwrap();
        has_ledger(&joiner, &[1, 2, 3, 4]).await;
    });
}

#[test]
fn a_damaged_origin_is_refused_with_the_fix() {
    without_stalls(async {
        let root = tempfile::tempdir().unwrap();
        let members = members();
        fill(&members[..1], root.path()).await;
        std::fs::write(root.path().join("a/origin"), "").unwrap();
        let options = Options::new("test", members[0].0.clone(), root.path().join("a"));
        let started = Raft::start(options, Ledger::default()).await;
        assert!(
            matches!(started, Err(ReplicationStartError::Disk(why)) if why.contains("copy it from"))
        );
    });
}
