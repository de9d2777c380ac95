//! Nodes on a full disk: they stop, lose no acknowledged write, and continue after disk space is
//! free.

use std::time::Duration;

use quorate_tests::{
    Client, Cluster, ClusterOptions, Outcome, PATIENCE, SmallDisk, free_port, run_to_end, skip,
    wait_until,
};

use crate::common::{exit_of, prepared};

/// The size of the disk in KiB: room for four journal segments of 256 KiB.
const DISK_KIB: u32 = 1_200;

/// A small file system. If the system permits none, the test is reported as skipped.
fn small_disk(test: &str) -> Option<SmallDisk> {
    SmallDisk::mount(DISK_KIB)
        .inspect_err(|error| skip(test, &format!("cannot mount a file system: {error}")))
        .ok()
}

/// A cluster with the data directory of the first node on `disk`.
fn cluster_on(disk: &SmallDisk, nodes: usize) -> Cluster {
    let mut cluster = prepared(ClusterOptions::of(nodes));
    start_on(&mut cluster, disk);
    for node in 1..nodes {
        cluster.start_node(node).expect("the process starts");
    }
    cluster
}

/// Starts the first node on `disk`.
fn start_on(cluster: &mut Cluster, disk: &SmallDisk) {
    let config = disk.path().join("q.toml");
    if !config.exists() {
        std::fs::write(&config, "[storage]\nsegment_bytes = 262144\n").expect("room for a file");
    }
    let flags = ["--data-dir", "n1", "--config", "q.toml"];
    let place = |flag: &str| match flag.strip_prefix("--") {
        Some(_) => flag.to_owned(),
        None => disk.path().join(flag).display().to_string(),
    };
    cluster.start_node_with(0, &flags.map(place)).expect("the process starts");
}

/// Writes numbered values until a write fails. Returns the number of acknowledged writes, and the
/// outcome of the failed write.
fn write_until_refused(client: &Client, from: usize) -> (usize, Outcome<u64>) {
    for n in from.. {
        match client.put(&key(n), &value(n)) {
            Outcome::Ok(_) => {}
            other => return (n, other),
        }
        assert!(n < 100_000, "the disk is never full");
    }
    unreachable!("the range has no end");
}

fn key(n: usize) -> String {
    format!("key {n}")
}

fn value(n: usize) -> String {
    format!("{n}").repeat(200)
}

/// Checks that all acknowledged writes exist, and that a failed write had no effect.
fn check(client: &Client, acknowledged: usize, refused: &Outcome<u64>) {
    for n in 0..acknowledged {
        let item = client.get_with_retry(&key(n));
        assert_eq!(item.map(|item| item.value), Some(value(n)), "{}", key(n));
    }
    if matches!(refused, Outcome::Failed(..)) {
        assert_eq!(client.get_with_retry(&key(acknowledged)), None, "failed means: no effect");
    }
}

#[test]
#[ignore = "slow"]
fn a_node_with_a_full_disk_stops_and_loses_no_acknowledged_write() {
    let name = "a_node_with_a_full_disk_stops_and_loses_no_acknowledged_write";
    let Some(mut disk) = small_disk(name) else { return };
    let mut cluster = cluster_on(&disk, 1);
    cluster.ready();
    let client = cluster.client(0);
    let (acknowledged, refused) = write_until_refused(&client, 0);
    assert!(acknowledged > 100, "{acknowledged} writes, then {refused:?}");
    let status = exit_of(&mut cluster, 0);
    assert_eq!(status.code(), Some(70), "{}", cluster.logs());
    let message = "the disk is full: free space and start again; nothing acknowledged is lost";
    assert!(cluster.log(0).contains(message), "{}", cluster.logs());
    let path = disk.path().join("n1").display().to_string();
    let names_path = |line: &str| line.contains(&path) && line.contains("No space left on device");
    assert!(cluster.log(0).lines().any(names_path), "{}", cluster.logs());

    // On the full disk the node either starts with all its data or stops with the same error.
    start_on(&mut cluster, &disk);
    let stopped = wait_until(PATIENCE, || {
        let daemon = cluster.daemon(0)?;
        let status = daemon.wait_exit(Duration::ZERO);
        (status.is_some() || client.probe("/readyz")).then_some(status)
    });
    match stopped.unwrap_or_else(|| panic!("neither\n{}", cluster.logs())) {
        Some(status) => assert_eq!(status.code(), Some(70), "{}", cluster.logs()),
        None => check(&client, acknowledged, &refused),
    }

    // With free space it accepts writes again.
    cluster.kill(0);
    disk.grow(8 * DISK_KIB).expect("the disk is enlarged");
    start_on(&mut cluster, &disk);
    cluster.ready();
    check(&client, acknowledged, &refused);
    for n in acknowledged..2 * acknowledged {
        client.put(&key(n), &value(n)).ok().unwrap_or_else(|| panic!("{}", cluster.logs()));
    }
    check(&client, 2 * acknowledged, &Outcome::Ok(0));
}

#[test]
#[ignore = "slow"]
fn a_cluster_works_while_one_disk_is_full_and_that_node_catches_up_later() {
    let name = "a_cluster_works_while_one_disk_is_full_and_that_node_catches_up_later";
    let Some(mut disk) = small_disk(name) else { return };
    let mut cluster = cluster_on(&disk, 3);
    cluster.ready();
    let others = [cluster.client(1), cluster.client(2)];
    let warns = || {
        let (_, info) = others[0].call("GET", "/v1/cluster", None)?;
        info["advice"].to_string().contains("the disk of `n1` is almost full").then_some(())
    };
    wait_until(PATIENCE, warns).expect("another node warns before the disk is full");
    let mut written = 0;
    while cluster.daemon(0).expect("the node was started").is_running() {
        let client = &others[written % 2];
        // If the node with the full disk was the leader, a few outcomes are unknown. A retry writes
        // the same value.
        if client.put(&key(written), &value(written)).ok().is_some() {
            written += 1;
        }
        assert!(written < 100_000, "the disk is never full");
    }
    for n in written..written + 100 {
        cluster.until(|| others[0].put(&key(n), &value(n)).ok());
    }
    cluster.kill(0);
    disk.grow(8 * DISK_KIB).expect("the disk is enlarged");
    start_on(&mut cluster, &disk);
    cluster.ready();
    check(&cluster.client(0), written + 100, &Outcome::Ok(0));
}

#[test]
fn a_disk_that_is_full_at_the_first_start_is_not_reported_as_damage() {
    let name = "a_disk_that_is_full_at_the_first_start_is_not_reported_as_damage";
    let Some(disk) = small_disk(name) else { return };
    disk.fill().expect("the disk can be filled");
    let message = refused_as_full(&disk);
    assert!(message.contains("the disk is full; free some space and start again"), "{message}");
    disk.fill_names().expect("the disk can be filled");
    std::fs::remove_dir_all(disk.path().join("n1")).expect("the directory of the first attempt");
    std::fs::write(disk.path().join("one more"), "").expect("an inode is free");
    let message = refused_as_full(&disk);
    assert!(message.contains("No space left on device"), "{message}");
}

/// Starts a node on a full disk, and returns its error output.
fn refused_as_full(disk: &SmallDisk) -> String {
    let data = disk.path().join("n1").display().to_string();
    let api = format!("127.0.0.1:{}", free_port());
    let bind = format!("127.0.0.1:{}", free_port());
    let flags = ["--data-dir", &data, "--bind", &bind, "--api-bind", &api];
    let output = run_to_end(&flags, &[]).expect("quorated exits");
    let message = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(70), "{message}");
    message
}
