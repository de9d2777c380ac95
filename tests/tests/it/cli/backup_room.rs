//! Backups on a small disk.

use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use quorate_tests::{Cluster, ClusterOptions, RawHttp, SmallDisk, skip};

use super::backup_series::files;
use crate::common::{ctl_at, ctl_ok, prepared, single_node};

const MIB: usize = 1 << 20;

/// `None` if the system permits no such disk.
fn disk_with_backups(bytes: usize) -> Option<(SmallDisk, PathBuf)> {
    let disk = SmallDisk::mount((bytes / 1024) as u32).inspect_err(|error| {
        let why = format!("cannot mount a file system: {error}");
        skip(thread::current().name().unwrap_or_default(), &why);
    });
    let disk = disk.ok()?;
    let backups = disk.path().join("backups");
    fs::create_dir(&backups).expect("it is writable");
    Some((disk, backups))
}

fn node_on(disk: &SmallDisk) -> Cluster {
    let mut cluster = prepared(ClusterOptions::of(1));
    let flags = ["--data-dir".to_owned(), disk.path().join("data").display().to_string()];
    cluster.start_node_with(0, &flags).expect("the process starts");
    cluster.ready();
    cluster
}

/// Writes 1 MiB to each of the `keys`.
fn write(cluster: &Cluster, keys: impl Iterator<Item = usize>) {
    let mut wire = RawHttp::connect(cluster.api_address(0)).expect("it listens");
    let head = "content-type: application/octet-stream\r\n";
    for key in keys {
        let written = wire.call("PUT", &format!("/v1/kv/{key}"), head, &vec![7; MIB]);
        assert_eq!(written.expect("a response").status, 200, "{}", cluster.logs());
    }
}

#[test]
fn the_oldest_backups_make_room_but_only_if_that_is_enough() {
    // It has room for three backups, but not for what the node needs free on its own disk.
    let Some((disk, at)) = disk_with_backups(7 * MIB) else { return };
    let cluster = single_node();
    let api = cluster.api_address(0);
    let keep = format!("backup --keep 7 {}", at.display());
    write(&cluster, 0..2);
    for _ in 0..3 {
        ctl_ok(api, &keep);
    }
    let first = files(&at);
    assert_eq!(ctl_at(api, &format!("backup {}", at.display())).0, 3);
    assert_eq!(files(&at), first);

    ctl_ok(api, &keep);
    let second = files(&at);
    assert_eq!(Vec::from_iter(first.difference(&second)), [first.first().unwrap()]);

    // This one would fit only without the newest.
    write(&cluster, 2..5);
    let (code, said) = ctl_at(api, &keep);
    assert!(code == 3 && said.contains("nothing was deleted"), "{said}");
    assert_eq!(files(&at), second);
    drop(disk);
}

#[test]
fn a_backup_that_would_take_the_room_of_the_node_is_refused_and_shown() {
    let Some((mut disk, at)) = disk_with_backups(90 * MIB) else { return };
    let cluster = node_on(&disk);
    let api = cluster.api_address(0);
    for target in [at.clone(), at.join("by-hand")] {
        let (code, said) = ctl_at(api, &format!("backup {}", target.display()));
        assert!(code == 3 && said.contains("the node needs"), "{said}");
    }
    assert!(files(&at).is_empty());
    // A container sees the same disk under another device number.
    let (_overlay, inside) = disk_with_backups(90 * MIB).unwrap();
    assert_eq!(ctl_at(api, &format!("backup {}", inside.display())).0, 3);

    disk.grow(200_000).unwrap();
    let title = "WARNING: The last backup from n1 was refused";
    cluster.until(|| ctl_at(api, "status").1.starts_with(title).then_some(()));
    ctl_ok(api, &format!("backup {}", at.display()));
    cluster.until(|| (ctl_at(api, "status").0 == 0).then_some(()));
}

#[test]
fn surplus_backups_leave_room_for_the_state_to_grow() {
    // Beside the node's 200 MB, five backups would fit.
    let Some((disk, at)) = disk_with_backups(200_000_000 + 11 * MIB) else { return };
    let cluster = node_on(&disk);
    write(&cluster, 0..2);
    for _ in 0..4 {
        ctl_ok(cluster.api_address(0), &format!("backup --keep 7 {}", at.display()));
    }
    assert_eq!(files(&at).len(), 2);
}

#[test]
#[ignore = "slow"]
fn a_disk_of_the_documented_size_lasts_through_a_month_of_backups() {
    const KEYS: usize = 32;
    let Some((disk, at)) = disk_with_backups(5 * KEYS * MIB + 200_000_000) else { return };
    let cluster = node_on(&disk);
    let api = cluster.api_address(0);
    write(&cluster, 0..KEYS);
    let is_over = AtomicBool::new(false);
    let outcomes = thread::scope(|scope| {
        let keys = (0..KEYS).cycle().take_while(|_| !is_over.load(Ordering::Relaxed));
        scope.spawn(|| write(&cluster, keys));
        let keep = format!("backup --keep 30 {}", at.display());
        let outcomes = [(); 30].map(|()| [ctl_at(api, &keep), ctl_at(api, "status")]);
        is_over.store(true, Ordering::Relaxed);
        outcomes
    });
    for [(code, said), (_, status)] in outcomes {
        assert!(code == 0 && !status.contains("almost full"), "{said}{status}");
    }
    assert!((2..30).contains(&files(&at).len()));
}
