//! `quoratectl kv put --stdin` and `kv get --raw`.

use crate::common::{ctl_at, ctl_command, ctl_json, ctl_ok, single_node};

#[test]
fn any_bytes_round_trip() {
    let cluster = single_node();
    let api = cluster.api_address(0);
    let put =
        |value: &[u8]| ctl_command(api, "kv put k --stdin", value).output().unwrap().status.code();
    for value in
        [(0..=255).collect(), vec![0; 1 << 20], Vec::new(), b"base64:/w==\n".to_vec(), vec![255]]
    {
        assert_eq!(put(&value), Some(0));
        let read = ctl_command(api, "kv get k --raw", b"").output().unwrap();
        assert!(read.status.success() && read.stdout == value, "{} bytes", value.len());
    }
    assert_eq!(put(&vec![0; 5 << 20]), Some(1));
    assert_eq!(ctl_ok(api, "kv get k"), "base64:/w==\n");
    assert_eq!(ctl_json(api, "kv get k")["value"], "/w==");
    assert_eq!(ctl_at(api, "-o json kv get k --raw").0, 64);
}

#[test]
#[cfg(target_os = "linux")]
fn a_raw_value_that_is_not_written_is_an_error() {
    let cluster = single_node();
    cluster.client(0).put_with_retry("k", "v");
    let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
    let read = ctl_command(cluster.api_address(0), "kv get k --raw", b"").stdout(full).output();
    assert_eq!(read.unwrap().status.code(), Some(1));
}
