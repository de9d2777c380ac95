//! A backup of a cluster under load, and the new cluster from it.

use std::fs;
use std::io::Write as _;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use quorate_tests::{Client, PATIENCE, SetOnDrop, binary, wait_until};
use serde_json::json;

use crate::common::{ctl, three_nodes};

/// Sets two keys to the same number, in one transaction. Returns whether that is confirmed.
fn write(client: &Client, number: u64) -> bool {
    let set = |key: &str| json!({"set": {"key": key, "value": number.to_string()}});
    let body = json!({"conditions": [], "then": [set("left"), set("right")]});
    client.call("POST", "/v1/txn", Some(&body)).is_some_and(|(status, _)| status == 200)
}

#[test]
fn a_backup_under_load_restores_a_state_that_existed() {
    let (mut cluster, leader) = three_nodes(&[]);
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("quorate.backup").display().to_string();
    let confirmed = AtomicU64::new(0);
    let is_over = AtomicBool::new(false);
    let writer = cluster.client(leader);
    let before = thread::scope(|scope| {
        let _stop = SetOnDrop(&is_over);
        scope.spawn(|| {
            for number in 1.. {
                if is_over.load(Ordering::Relaxed) {
                    break;
                }
                if write(&writer, number) {
                    confirmed.store(number, Ordering::SeqCst);
                }
            }
        });
        let some = || (confirmed.load(Ordering::SeqCst) > 50).then_some(());
        let is_writing = wait_until(PATIENCE, some).is_some();
        let before = confirmed.load(Ordering::SeqCst);
        // A follower makes the backup, too.
        let (code, text) = ctl(&["backup", &file, "--api", cluster.api_address((leader + 1) % 3)]);
        assert!(is_writing && code == 0, "{text}\n{}", cluster.logs());
        before
    });
    let after = confirmed.load(Ordering::SeqCst);

    // Through pipes, as in `quoratectl backup - | gzip`.
    let api = cluster.api_address(leader);
    let piped = Command::new(binary().with_file_name("quoratectl"))
        .args(["backup", "-", "--api", api])
        .current_dir(directory.path())
        .output()
        .expect("quoratectl is built");
    assert!(piped.status.success() && piped.stderr.is_empty(), "{piped:?}");
    assert!(!directory.path().join("-").exists());
    let through_pipe = directory.path().join("piped").display().to_string();
    let mut restore = Command::new(binary().with_file_name("quoratectl"))
        .args(["restore", "-", "--node-id", "n1", "--data-dir", &through_pipe])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .expect("quoratectl is built");
    restore.stdin.take().expect("a pipe").write_all(&piped.stdout).expect("it reads");
    assert!(restore.wait().is_ok_and(|status| status.success()));

    let mut damaged = fs::read(&file).expect("the backup");
    damaged[100] ^= 1;
    let copy = directory.path().join("damaged").display().to_string();
    fs::write(&copy, damaged).expect("a file");
    for node in 0..3 {
        cluster.kill(node);
    }
    let data = cluster.data_dir(0).display().to_string();
    let to = ["--node-id", "n1", "--data-dir", &data];
    let (code, text) = ctl(&[&["restore", &file], &to[..]].concat());
    assert!(code == 3 && text.contains("new directory"), "{text}");
    for node in 0..3 {
        fs::remove_dir_all(cluster.data_dir(node)).expect("the directory exists");
    }
    let (code, text) = ctl(&[&["restore", &copy], &to[..]].concat());
    assert!(code == 64 && text.contains("checksum"), "{text}");
    let (code, text) = ctl(&[&["restore", &file], &to[..]].concat());
    assert_eq!(code, 0, "{text}");

    cluster.start_node(0).expect("the node starts");
    for node in [1, 2] {
        let joins = ["--min-nodes", "1", "--join"].map(str::to_owned);
        cluster.start_node_with(node, &joins).expect("the node starts");
    }
    let client = cluster.client(0);
    let number = |key| client.get_with_retry(key).and_then(|item| item.value.parse::<u64>().ok());
    let restored = number("left").unwrap_or_else(|| panic!("{}", cluster.logs()));
    assert_eq!(number("right"), Some(restored), "the state of no moment");
    assert!((before..=after + 1).contains(&restored), "{before} <= {restored} <= {after}");
    let is_whole = wait_until(PATIENCE, || {
        let (_, members) = client.call("GET", "/v1/members", None)?;
        let members = members["members"].as_array()?;
        (members.iter().filter(|member| member["kind"] == "voter").count() == 3).then_some(())
    });
    assert!(
        is_whole.is_some(),
        "{:?}\n{}",
        client.call("GET", "/v1/members", None),
        cluster.logs()
    );
}
