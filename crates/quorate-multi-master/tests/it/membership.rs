//! Masters that are removed under load, and masters that meet after they have run independently.

use quorate_core::Rng;
use quorate_multi_master::ConsistencyLevel::{Eventual, Quorum};
use quorate_multi_master::{Write, WriteError};
use quorate_testnet::seeds;

use crate::cluster::{Cluster, Faults, with_claims};

const SECOND: u64 = 1_000_000_000;

fn set(name: &str, value: &'static str) -> Write {
    Write::Set { name: name.into(), value: value.into() }
}

fn delete(name: &str) -> Write {
    Write::Delete { name: name.into() }
}

fn faults_that_keep_disks(rng: &mut Rng) -> Faults {
    Faults { wipe: 0, restore: 0, ..Faults::mixed(rng) }
}

#[test]
fn g4_a_master_that_is_removed_under_load_delivers_its_writes() {
    for seed in seeds(60) {
        println!("seed {seed}");
        let mut rng = Rng::stream(seed, "faults");
        let nodes = 2 + rng.index(4);
        let mut cluster = Cluster::new(seed, nodes, faults_that_keep_disks(&mut rng));
        cluster.flush();
        cluster.run(500);
        let first = rng.index(nodes);
        for node in (first..nodes).chain(0..first) {
            cluster.set_masters(node, 1..nodes);
            cluster.run(rng.below(300));
        }
        cluster.settle();
        cluster.check();
    }
}

#[test]
fn g4_the_lag_includes_the_writes_from_a_damaged_journal() {
    let lag = |cluster: &Cluster| cluster.nodes[0].machine.as_ref().unwrap().status()[0].lag;
    let mut cluster = Cluster::new(1, 3, Faults::default());
    cluster.flush();
    cluster.write(0, set("cart", "v1"), Eventual);
    cluster.flush();
    cluster.crash(1);
    cluster.crash(2);
    cluster.write(0, set("cart", "v2"), Eventual);
    cluster.flush();
    cluster.crash(0);
    cluster.nodes[0].disk = with_claims(&cluster.nodes[0].disk, cluster.nodes[1].disk.seen());
    cluster.start(0);
    cluster.start(1);
    // The write isn't passed on while master 2 is down.
    for _ in 0..5 {
        wait(&mut cluster);
        assert_eq!(lag(&cluster), Some(1));
    }
    cluster.settle();
    assert_eq!(lag(&cluster), Some(0));
    assert_cart(&cluster, Some("v2"));
}

#[test]
fn g8_a_removed_master_counts_for_no_level() {
    let mut cluster = Cluster::new(1, 3, Faults::default());
    cluster.flush();
    cluster.set_masters(0, 0..2);
    let waiting = cluster.write(0, set("k", "v"), Quorum);
    cluster.crash(1);
    let refused = cluster.write(0, set("k", "v"), Quorum);
    cluster.flush();
    assert_eq!(cluster.answers.get(&waiting), None);
    let error = WriteError::Unavailable { level: Quorum, needed: 2, reachable: 1 };
    assert_eq!(cluster.answers[&refused], Err(error));
}

/// The masters below `split` and the others form two groups that have never heard of each other.
fn two_groups(seed: u64, nodes: usize, split: usize) -> Cluster {
    let mut cluster = Cluster::new(seed, nodes, Faults::default());
    cluster.has_groups = true;
    for node in 0..nodes {
        cluster.wipe(node);
        cluster.set_masters(node, if node < split { 0..split } else { split..nodes });
    }
    cluster.settle();
    cluster
}

/// Lets master 0 delete a key, and waits until its group has forgotten that.
fn forget_a_deletion(cluster: &mut Cluster) {
    cluster.pass(SECOND);
    cluster.write(0, delete("presence"), Eventual);
    wait(cluster);
}

fn wait(cluster: &mut Cluster) {
    for _ in 0..5 {
        cluster.flush();
        cluster.pass(SECOND);
    }
}

/// Starts `node` as a member of the group of all lower ones.
fn join(cluster: &mut Cluster, node: usize) {
    for member in 0..=node {
        cluster.set_masters(member, 0..node + 1);
    }
    cluster.start(node);
}

fn assert_cart(cluster: &Cluster, expected: Option<&'static str>) {
    cluster.check();
    let store = cluster.nodes[0].machine.as_ref().unwrap().store();
    assert_eq!(store.register("cart").cloned(), expected.map(Into::into));
}

/// As after a restored backup: a new group has begun without the data, and the old masters join it one by one.
#[test]
fn g3_independent_groups_converge_on_the_latest_writes() {
    // In the first two, a master replays a mutual replacement. In the last, a sender is replaced during a pull.
    for seed in [285, 351, 1_602].into_iter().chain(seeds(150)) {
        println!("seed {seed}");
        let mut rng = Rng::stream(seed, "faults");
        let split = 1 + rng.index(2);
        let nodes = split + 1 + rng.index(3);
        let mut cluster = two_groups(seed, nodes, split);
        cluster.run(rng.below(600));
        if rng.chance(500_000) {
            cluster.settle();
        }
        cluster.cut(&[split]);
        cluster.run(rng.below(300));
        for node in split..nodes {
            cluster.crash(node);
        }
        forget_a_deletion(&mut cluster);
        cluster.faults = faults_that_keep_disks(&mut rng);
        for node in split..nodes {
            cluster.crash(node);
            join(&mut cluster, node);
            if rng.chance(500_000) {
                wait(&mut cluster);
            } else {
                cluster.run(rng.below(600));
            }
        }
        cluster.settle();
        cluster.check();
    }
}

#[test]
fn g4_a_stale_master_that_joins_first_does_not_undo_a_later_write() {
    for (later, expected) in [(set("cart", "v2"), Some("v2")), (delete("cart"), None)] {
        let mut cluster = two_groups(1, 3, 1);
        cluster.write(1, set("cart", "v1"), Eventual);
        cluster.flush();
        cluster.crash(1);
        cluster.write(2, later, Eventual);
        cluster.flush();
        cluster.crash(2);
        forget_a_deletion(&mut cluster);
        for node in 1..3 {
            join(&mut cluster, node);
            wait(&mut cluster);
        }
        assert_cart(&cluster, expected);
    }
}

#[test]
fn g6_masters_that_each_lack_a_forgotten_deletion_of_the_other_keep_both() {
    let mut cluster = two_groups(1, 2, 1);
    cluster.write(1, set("cart", "v1"), Eventual);
    cluster.flush();
    // Master 0 continues from a copy of that data, and still knows no other master.
    cluster.crash(0);
    cluster.nodes[0].disk = cluster.data_of(1);
    cluster.start(0);
    cluster.write(1, delete("cart"), Eventual);
    forget_a_deletion(&mut cluster);
    for node in 0..2 {
        cluster.set_masters(node, 0..2);
    }
    cluster.settle();
    assert_cart(&cluster, None);
}
