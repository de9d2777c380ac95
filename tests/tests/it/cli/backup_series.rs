//! `quoratectl backup` into a directory.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use quorate_tests::{Cluster, RawHttp, binary};

use crate::common::{ctl, ctl_at, ctl_json, ctl_ok, single_node, three_nodes};

pub(super) fn files(directory: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(directory).expect("it exists");
    entries.map(|entry| entry.expect("it is readable").file_name().display().to_string()).collect()
}

/// Returns the name of the new file.
fn back_up(cluster: &Cluster, directory: &Path, flags: &str) -> String {
    let before = files(directory);
    ctl_ok(cluster.api_address(0), &format!("backup {}{flags}", directory.display()));
    files(directory).difference(&before).next().expect("a new file").clone()
}

fn has_completed_a_backup(cluster: &Cluster) -> bool {
    let mut wire = RawHttp::connect(cluster.api_address(0)).expect("it listens");
    let page = wire.call("GET", "/metrics", "", b"").expect("a response").body;
    !String::from_utf8_lossy(&page).contains("\nquorate_backup_completed_timestamp_seconds 0\n")
}

#[test]
fn only_older_backups_of_the_same_cluster_are_deleted() {
    let cluster = single_node();
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    let made = [(); 3].map(|()| back_up(&cluster, at, ""));
    let (_, suffix) = made[0].split_once('Z').unwrap();
    let mut stays = BTreeSet::from([
        back_up(&single_node(), at, " --keep 1"),
        format!("{}.gz", made[0]),
        format!("quorate-before-the-migration{suffix}"),
        format!("quorate-20200101T000000.000Z{suffix}.part"),
        "notes.part".to_owned(),
    ]);
    assert_eq!(files(at).len(), 4);
    let killed = format!("quorate-20200102T000000.000Z{suffix}.part");
    let open = |name: &String| File::create(at.join(name)).unwrap();
    let running: Vec<File> = stays.iter().map(open).collect();
    running.iter().for_each(|file| file.lock().unwrap());
    open(&killed);

    let newest = back_up(&cluster, at, " --keep 2");
    ctl_ok(cluster.api_address(0), &format!("verify-backup {}", at.join(&newest).display()));
    stays.extend([made[2].clone(), newest]);
    assert_eq!(files(at), stays);
}

#[test]
fn the_new_backup_stays_after_the_clock_was_set_back() {
    let cluster = single_node();
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    let first = back_up(&cluster, at, "");
    fs::rename(at.join(&first), at.join(first.replacen("-2", "-3", 1))).unwrap();
    let second = back_up(&cluster, at, " --keep 1");
    assert_eq!(files(at), [second].into());
}

#[test]
fn a_failed_backup_deletes_nothing_and_does_not_count_as_completed() {
    let mut cluster = single_node();
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    let good = back_up(&cluster, at, " --keep 1");
    assert!(has_completed_a_backup(&cluster));
    cluster.kill(0);
    cluster.start_node(0).unwrap();
    cluster.ready();

    let mut without_room = Command::new("sh");
    without_room.args(["-c", "trap '' XFSZ; ulimit -f 0; exec \"$@\"", "sh"]);
    without_room.arg(binary().with_file_name("quoratectl"));
    without_room.args(["--api", cluster.api_address(0), "backup", "--keep=1"]).arg(at);
    assert_eq!(without_room.output().unwrap().status.code(), Some(1));
    assert_eq!(files(at), [good].into());
    assert!(!has_completed_a_backup(&cluster));
    assert!(ctl_at(cluster.api_address(0), "status").1.contains("backup from n1 has failed"));

    for wrong in [
        "DIR --keep 0",
        "DIR/missing --keep 1",
        "DIR/missing/",
        "- --keep 1",
        "- --then $1",
        "DIR --then true",
    ] {
        let line = format!("backup {wrong}").replace("DIR", &at.display().to_string());
        assert_eq!(ctl_at(cluster.api_address(0), &line).0, 64, "{wrong}");
    }
}

#[test]
fn a_backup_is_completed_only_once_its_command_has_succeeded() {
    let (cluster, _) = three_nodes(&[]);
    let directory = tempfile::tempdir().unwrap();
    let [here, away] = ["it's $(here)", "away"].map(|name| directory.path().join(name));
    fs::create_dir(&here).unwrap();
    let copy = format!(r#"cp "$1" {} | cat; true"#, away.join("copy").display());
    let back_up = || {
        let api = cluster.api_address(0);
        ctl(&["--api", api, "backup", "--keep=1", "--then", &copy, here.to_str().unwrap()])
    };
    let is_shown_elsewhere = || {
        let (_, status) = ctl_at(cluster.api_address(1), "-o json status");
        status.contains("backup_failed")
    };
    for _ in 0..2 {
        let (code, said) = back_up();
        assert!(code == 1 && said.contains("not completed"), "{said}");
        assert_eq!(files(&here).len(), 1);
    }
    assert!(!has_completed_a_backup(&cluster));
    cluster.until(|| is_shown_elsewhere().then_some(()));

    fs::create_dir(&away).unwrap();
    assert_eq!(back_up().0, 0);
    assert!(has_completed_a_backup(&cluster));
    let verify = format!("verify-backup {}", away.join("copy").display());
    assert!(ctl_json(cluster.api_address(0), &verify)["revision"].is_u64());
    cluster.until(|| (!is_shown_elsewhere()).then_some(()));
}
