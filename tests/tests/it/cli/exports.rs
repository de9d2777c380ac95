//! `quoratectl kv export` and `kv import`.

use std::process::{Output, Stdio};

use quorate_tests::Cluster;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::random_keys::{client_of, ensure_has, for_random_keys, write};
use crate::common::{ctl_command, ctl_ok, single_node, three_nodes};

/// Returns the exit code, and the standard output or else the error.
fn run(cluster: &Cluster, line: &str, input: &[u8]) -> (i32, String) {
    let Output { status, stdout, stderr } =
        ctl_command(cluster.api_address(0), line, input).output().expect("it is built");
    let text = if status.success() { stdout } else { stderr };
    (status.code().expect("it was not killed"), String::from_utf8(text).expect("it is text"))
}

#[track_caller]
fn ok(cluster: &Cluster, line: &str, input: &[u8]) -> String {
    let (code, text) = run(cluster, line, input);
    assert_eq!(code, 0, "{line}: {text}");
    text
}

/// An export of `count` keys below `prefix`.
pub(crate) fn lines(prefix: &str, count: u32) -> String {
    (0..count)
        .map(|n| format!("{}\n", json!({"key": format!("{prefix}{n:06}"), "value": "v"})))
        .collect()
}

pub(crate) fn fill(cluster: &Cluster, export: &str) {
    ok(cluster, "kv import", export.as_bytes());
}

pub(crate) fn count(cluster: &Cluster, node: usize) -> u64 {
    let (_, count) = cluster.client(node).call_with_retry("GET", "/v1/count", None);
    count["keys"].as_u64().expect("a number")
}

#[test]
fn random_keys_survive_an_export_of_a_cluster_or_of_its_backup() {
    let runtime = Runtime::new().expect("a runtime");
    for_random_keys(5, |keys| {
        let source = single_node();
        let _session = runtime.block_on(async { write(&client_of(&source).await?, keys).await })?;
        let backup = ctl_command(source.api_address(0), "backup -", b"").output()?.stdout;
        for export in [ok(&source, "kv export", b""), ok(&source, "kv export --from -", &backup)] {
            let target = single_node();
            fill(&target, &export);
            let again = ok(&target, "kv import -o json", export.as_bytes());
            anyhow::ensure!(serde_json::from_str::<Value>(&again)?["same"] == keys.len());
            runtime.block_on(async { ensure_has(&client_of(&target).await?, keys).await })?;
        }
        Ok(())
    });
}

#[test]
fn an_export_is_readable_and_imports_the_same_however_it_was_saved() {
    let cluster = single_node();
    let export = "{\"key\":\"a/größe\",\"value\":\"{\\\"m\\\":1}\"}\n{\"key_base64\":\"Yf8=\",\"value_base64\":\"/w==\"}\n";
    let windows = format!("\u{feff}\r\n{}  \r\n", export.replace('\n', "\r\n\r\n"));
    let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for saved in [export.as_bytes(), export.trim_end().as_bytes(), windows.as_bytes(), &utf16] {
        assert!(ok(&cluster, "kv import", saved).starts_with("2 keys written"));
        assert_eq!(ok(&cluster, "kv export a", b""), export);
        ok(&cluster, "kv delete --prefix a --yes", b"");
    }
}

#[test]
fn an_export_cannot_control_a_terminal() {
    let cluster = single_node();
    let export = "{\"key\":\"a\\u007f\",\"value\":\"\\u001b\"}\n{\"key\":\"b\",\"value\":\"ü\\u009b\\u202e\"}\n";
    fill(&cluster, export);
    assert_eq!(ok(&cluster, "kv export", b""), export);
}

#[test]
fn a_failed_export_is_not_imported() {
    let cluster = single_node();
    let failed = ctl_command(cluster.api_address(0), "kv export --from mistyped", b"").output();
    let export = [lines("row/", 1).into_bytes(), failed.expect("it is built").stdout].concat();
    let (code, text) = run(&cluster, "kv import", &export);
    assert!(code == 3 && text.contains("line 2: the export has failed"), "{text}");
}

#[test]
fn an_invalid_line_is_named_and_nothing_is_written() {
    let cluster = single_node();
    let valid = lines("row/", 9_000);
    let long = |field: &str, length| {
        let mut line = json!({"key": "k", "value": "v"});
        line[field] = "x".repeat(length).into();
        line.to_string()
    };
    for (line, cause) in [
        (r#"{"key":"a","value":"1"#, "jq -c"),
        ("quorate backup 1", "kv export --from"),
        (r#"{"key":"a"}"#, "`value`"),
        (r#"{"key":"a","value":7}"#, "expected a string"),
        (r#"{"key":"","value":""}"#, "between 1 and"),
        (r#"{"key":"\u0000quorate/cap","value":"1"}"#, "reserved"),
        (r#"{"key":"a","value_base64":"?"}"#, "base64"),
        (r#"{"key":"a","value":"1","expire_at":"2030-01-01T00:00:00Z"}"#, "unknown field"),
        (r#"{"key":"a","value":"1","expires_at":"tomorrow"}"#, "UTC"),
        (r#"{"key":"a","value":"1","expires_at":"2999-01-01T00:00:00Z"}"#, "ten years"),
        (&long("key", 4_097), "4096"),
        (&long("value", (1 << 20) + 1), "1048576"),
        (&long("value", 9 << 20), "too long"),
    ] {
        let (code, text) =
            run(&cluster, "kv import --overwrite", format!("{valid}\n{line}\n").as_bytes());
        assert!(code == 3 && text.contains("line 9002:") && text.contains(cause), "{text}");
    }
    assert_eq!(count(&cluster, 0), 0);
}

#[test]
fn another_value_is_replaced_or_kept_only_on_request() {
    let cluster = single_node();
    let client = cluster.client(0);
    let value = |key| client.get_with_retry(key).map(|item| item.value);
    client.put_with_retry("row/008999", "today");
    let export =
        lines("row/", 9_000) + r#"{"key":"gone","value":"","expires_at":"2020-01-01T00:00:00Z"}"#;
    let (code, text) = run(&cluster, "kv import", export.as_bytes());
    assert!(code == 3 && text.contains("line 9000:") && text.contains("--if-absent"), "{text}");
    assert_eq!(count(&cluster, 0), 1);

    let kept = ok(&cluster, "kv import --if-absent", export.as_bytes());
    assert_eq!(kept, "8999 keys written, 0 already there, 1 kept with another value, 1 expired\n");
    assert_eq!(value("row/008999").as_deref(), Some("today"));
    ok(&cluster, "kv import --overwrite", export.as_bytes());
    assert_eq!((value("row/008999").as_deref(), value("gone")), (Some("v"), None));

    let versions =
        |key| (0..40).map(move |n| format!("{}\n", json!({"key": key, "value": n.to_string()})));
    ok(&cluster, "kv import --if-absent", String::from_iter(versions("first")).as_bytes());
    ok(&cluster, "kv import --overwrite", String::from_iter(versions("last")).as_bytes());
    assert_eq!((value("first").as_deref(), value("last").as_deref()), (Some("0"), Some("39")));
}

#[test]
fn small_values_are_compared_with_large_ones() {
    let cluster = single_node();
    // More than two share a batch, and they exceed what one read may return.
    let export = lines("row/", 20);
    fill(&cluster, &export.replace("\"v\"", &format!("\"{}\"", "v".repeat(1 << 20))));
    assert!(ok(&cluster, "kv import --if-absent", export.as_bytes()).contains("20 kept"));
}

#[test]
fn one_pipe_undoes_a_delete_and_keeps_newer_writes() {
    let cluster = single_node();
    let api = cluster.api_address(0);
    fill(&cluster, &(lines("order/", 3) + &lines("outbox/", 1)));
    let backup = ctl_command(api, "backup -", b"").output().expect("it is built").stdout;
    for line in ["kv delete --prefix o --yes", "kv put order/000001 today", "kv put order/new 1"] {
        ctl_ok(api, line);
    }
    let mut export = ctl_command(api, "kv export order/ --from -", &backup);
    let mut export = export.stdout(Stdio::piped()).spawn().expect("it is built");
    let pipe = export.stdout.take().expect("a pipe");
    let import = ctl_command(api, "kv import --if-absent", b"").stdin(pipe).output();
    assert!(
        import.expect("it is built").status.success() && export.wait().expect("it ends").success()
    );
    let expected = "order/000000\tv\norder/000001\ttoday\norder/000002\tv\norder/new\t1\n";
    assert_eq!(ctl_ok(api, "kv list"), expected);
}

#[test]
fn killed_commands_can_be_repeated() {
    let cluster = single_node();
    let export = lines("row/", 30_000);
    let kill_once = |line, has_begun: &dyn Fn(u64) -> bool| {
        let mut command = ctl_command(cluster.api_address(0), line, export.as_bytes());
        let mut child = command.stdout(Stdio::piped()).spawn().expect("it is built");
        cluster.until(|| has_begun(count(&cluster, 0)).then_some(()));
        child.kill().and_then(|()| child.wait()).expect("it can be killed");
        ok(&cluster, line, export.as_bytes())
    };
    kill_once("kv import", &|count| count > 0);
    assert!(kill_once("kv export", &|_| true) == export);
    kill_once("kv delete --prefix row/ --yes", &|count| count < 30_000);
    assert_eq!(count(&cluster, 0), 0);
}

#[test]
fn an_import_outlasts_the_leader() {
    let (mut cluster, leader) = three_nodes(&[]);
    let follower = (leader + 1) % 3;
    let export = lines("row/", 30_000);
    let mut import = ctl_command(cluster.api_address(follower), "kv import", export.as_bytes());
    let import = import.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it is built");
    cluster.until(|| (count(&cluster, follower) > 0).then_some(()));
    cluster.kill(leader);
    let output = import.wait_with_output().expect("it ends");
    assert!(output.status.success(), "{output:?}");
    assert_eq!(count(&cluster, follower), 30_000);
}
