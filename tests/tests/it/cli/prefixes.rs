//! `quoratectl kv usage` and `kv delete --prefix`.

use serde_json::json;

use super::exports::{count, fill, lines};
use crate::common::{ctl, ctl_at, ctl_command, ctl_json, ctl_ok, single_node};

#[test]
fn usage_adds_up_each_segment_however_many_pages_it_has() {
    let cluster = single_node();
    let api = cluster.api_address(0);
    let parts = [("a/", 3), ("b/x/", 1_500), ("b/y/", 700), ("b0", 1_200), ("c/", 900)];
    fill(&cluster, &parts.map(|(prefix, count)| lines(prefix, count)).concat());
    // Each row has its prefix, six digits, and a value of one byte.
    let all = json!([
        {"prefix": "b/", "keys": 2_200, "bytes": 24_200},
        {"prefix": null, "keys": 1_200, "bytes": 10_800},
        {"prefix": "c/", "keys": 900, "bytes": 8_100},
        {"prefix": "a/", "keys": 3, "bytes": 27},
    ]);
    assert_eq!(ctl_json(api, "kv usage")["segments"], all);
    let table = "PREFIX  KEYS   SIZE\nb/x/    1,500  16.11 KiB\nb/y/    700    7.52 KiB\n";
    assert_eq!(ctl_ok(api, "kv usage b/"), table);
}

#[test]
fn a_prefix_is_deleted_only_after_a_yes() {
    let cluster = single_node();
    let api = cluster.api_address(0);
    fill(&cluster, &(lines("row/", 1_200) + &lines("rows/", 1)));
    let answer = |text: &str| {
        let output = ctl_command(api, "kv delete --prefix row/", text.as_bytes()).output();
        let output = output.expect("it is built");
        assert!(String::from_utf8_lossy(&output.stderr).contains("the 1200 keys"), "{output:?}");
        (output.status.code(), count(&cluster, 0))
    };
    assert_eq!([answer(""), answer("n\n")], [(Some(3), 1_201); 2]);
    assert_eq!(ctl_at(api, "kv delete --yes --prefix=").0, 64);
    assert!(ctl_ok(api, "kv delete row/").contains("--prefix"));
    assert_eq!(ctl_ok(api, "kv delete other/"), "");
    assert_eq!(answer("y\r\n"), (Some(0), 1));
    assert_eq!(ctl_ok(api, "kv delete --prefix row/"), "0 keys deleted\n");
}

#[test]
fn a_misplaced_database_url_does_not_reveal_its_password() {
    let url = "postgresql://shop:hunter2@127.0.0.1:1/shop";
    for arguments in [
        &["kv", "export", "--from", url][..],
        &["restore", "FILE", url],
        &["restore", url, "--into", url],
        &["backup", "-", "--form", url],
        &["backup", "-", "--from", url],
        &["backup", url],
    ] {
        let (code, text) = ctl(&[arguments, &["--api", "127.0.0.1:1"]].concat());
        assert!(code != 0 && !text.contains("hunter2"), "{text}");
    }
}
