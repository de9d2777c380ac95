//! `quoratectl verify-backup`.

use crate::common::{ctl_command, ctl_json, ctl_ok, single_node};

#[test]
fn damage_anywhere_in_a_backup_is_found_without_a_node() {
    let mut cluster = single_node();
    let api = cluster.api_address(0).to_owned();
    let revision = cluster.client(0).put_with_retry("k", &"v".repeat(600_000));
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("backup").display().to_string();
    ctl_ok(&api, &format!("backup {file}"));
    cluster.kill(0);
    assert!(
        ctl_json(&api, &format!("verify-backup {file}"))["revision"].as_u64() >= Some(revision)
    );

    let verify =
        |bytes: &[u8]| ctl_command(&api, "verify-backup -", bytes).output().unwrap().status.code();
    let whole = std::fs::read(&file).unwrap();
    assert_eq!(verify(&whole), Some(0));
    for at in [0, whole.len() / 2, whole.len() - 1] {
        let mut damaged = whole.clone();
        damaged[at] ^= 1;
        assert_eq!(verify(&damaged), Some(1), "a wrong bit at {at}");
        assert_eq!(verify(&whole[..at]), Some(1), "cut at {at}");
    }
}
