//! The document describes requests in a form that generators can use, and states the limits that the node applies.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;

use quorate_tests::{Cluster, ClusterOptions, RawHttp};
use serde_json::Value;

use super::document::{DOCUMENT, Operation};
use super::schema::{elements, fields, resolve};
use crate::common::ready_cluster;

/// `schema` and all schemas of its fields, items and choices.
fn nested(schema: &'static Value) -> Vec<&'static Value> {
    let schema = resolve(&DOCUMENT, schema);
    let mut inner: Vec<&Value> = fields(&schema["properties"]).map(|(_, field)| field).collect();
    inner.extend(schema.get("items"));
    inner.extend(elements(&schema["oneOf"]));
    inner.extend(elements(&schema["allOf"]));
    inner.into_iter().flat_map(nested).chain([schema]).collect()
}

#[test]
fn request_bodies_suit_client_generators() {
    for operation in Operation::all() {
        let name = operation.name();
        for (kind, content) in fields(&operation.spec["requestBody"]["content"]) {
            // A generator drops a body without a schema.
            assert!(content["schema"].is_object(), "{name} has no schema for {kind}");
            for schema in nested(&content["schema"]) {
                // The names that a generator invents for anonymous choices can collide.
                let is_named = elements(&schema["oneOf"]).all(|it| it.get("$ref").is_some());
                assert!(is_named, "{name} has an anonymous choice: {schema}");
                let is_open = schema["type"] == "object" && schema["additionalProperties"] != false;
                assert!(!is_open, "{name} allows unknown fields: {schema}");
                let is_bounded = schema["minimum"].is_number() && schema["maximum"].is_number();
                assert!(schema["type"] != "integer" || is_bounded, "{name} has no range: {schema}");
            }
        }
    }
}

/// A request with a placeholder `@`, a value for it that is just within a limit, and one that is just beyond it.
type Limit = (&'static str, &'static str, &'static str);

const U64_MAX: &str = "18446744073709551615";
const BEYOND_U64: &str = "18446744073709551616";

const NUMBERS: &[Limit] = &[
    (r#"PUT /v1/kv/t {"value":"","ttl_ms":@}"#, "1", "0"),
    (r#"PUT /v1/kv/t?ttl_ms=@ {"value":""}"#, "315619200000", "315619200001"),
    (r#"POST /v1/kv/t/cas {"value":"","expected":null,"ttl_ms":@}"#, "1", "0"),
    (r#"POST /v1/txn {"then":[{"set":{"key":"t","value":"","ttl_ms":@}}]}"#, "1", "0"),
    (r#"POST /v1/sessions {"ttl_ms":@}"#, "1", "0"),
    (r#"POST /v1/sessions {"ttl_ms":@}"#, "86400000", "86400001"),
    (r#"POST /v1/locks/a/acquire {"ttl_ms":@}"#, "100", "99"),
    (r#"POST /v1/locks/b/acquire {"ttl_ms":@}"#, "86400000", "86400001"),
    (r#"POST /v1/locks/c/acquire {"ttl_ms":1000,"timeout_ms":@}"#, U64_MAX, BEYOND_U64),
    (r#"POST /v1/locks/a/release {"fencing_token":@}"#, "0", "-1"),
    (r#"POST /v1/members/absent/priority {"priority":@}"#, "255", "256"),
    (r#"POST /v1/merged/counter/a {"add":@}"#, "9223372036854775807", "9223372036854775808"),
    ("GET /v1/kv?prefix=none&limit=@", "4294967295", "4294967296"),
    ("GET /v1/kv/a?consistency=bounded&max_age_ms=@", U64_MAX, BEYOND_U64),
];

const PATTERNS: &[Limit] = &[
    ("GET /v1/can-stop/@", "Az0._-", "a:b"),
    ("GET /v1/replication/rejected/@", "0-1", "1-0"),
    ("GET /v1/watch?after=@", "1.2", "1."),
    ("GET /read-only?max_lag=@", "1.5kB", "64kX"),
    (r#"POST /v1/keyring/use {"id":"@"}"#, "0123abCD", "0123abc"),
    (
        r#"POST /v1/keyring/install {"key":"@"}"#,
        "0123456789012345678901234567890123456789abc=",
        "0123456789012345678901234567890123456789abd=",
    ),
];

const FIELDS: &[Limit] = &[
    (r#"PUT /v1/kv/t {"value":"","ttl_ms":1@}"#, "", r#","session":1"#),
    (r#"PUT /v1/kv/a {"value":""@}"#, "", r#","unknown":1"#),
    (r#"POST /v1/kv/a/cas {"value":""@}"#, r#","expected_revision":1"#, ""),
    (r#"POST /v1/kv/a/cas {"value":"","expected":null@}"#, "", r#","expected_revision":1"#),
    ("POST /v1/merged/set/a {@}", r#""remove":"x""#, ""),
    (r#"POST /v1/merged/set/a {"insert":"x"@}"#, "", r#","remove":"x""#),
    (r#"POST /v1/txn {"then":[{"delete":{"key":"@"}}]}"#, "a", ""),
];

/// Requests with the greatest length of the text at `@`.
const LENGTHS: &[(&str, usize)] = &[
    ("GET /v1/can-stop/@", 64),
    (r#"POST /v1/locks/@/acquire {"ttl_ms":1000}"#, 4_096),
    (r#"POST /v1/locks/d/acquire {"ttl_ms":1000,"owner":"@"}"#, 4_096),
    (r#"POST /v1/txn {"then":[{"set":{"key":"@","value":""}}]}"#, 4_096),
    (r#"POST /v1/merged/register/@ {"value":""}"#, 1_024),
    // In base64, 4 KiB and 1 MiB each end with two padding characters.
    ("GET /v1/kv/@==?key_encoding=base64url", 5_462),
    (r#"PUT /v1/kv/a {"value":"@==","encoding":"base64"}"#, 1_398_102),
    (r#"POST /v1/merged/register/a {"value":"@==","encoding":"base64"}"#, 1_398_102),
];

#[test]
fn the_document_and_the_node_agree_on_limits() {
    let directory = tempfile::tempdir().expect("a directory");
    let keyring = directory.path().join("keyring");
    let file = fs::File::options().write(true).create_new(true).mode(0o600).open(&keyring);
    writeln!(file.expect("a file"), "{}", "0123".repeat(16)).expect("it is written");
    let file = "[replication]\nmode = 'multi_master'\n";
    let options = ClusterOptions { file: Some(file.into()), ..ClusterOptions::of(1) };
    let (cluster, _) =
        ready_cluster(options.with_flags(&["--keyring-file", &keyring.display().to_string()]));

    for (request, within, beyond) in [NUMBERS, PATTERNS, FIELDS].concat() {
        check(&cluster, request, within, beyond);
    }
    for &(request, length) in LENGTHS {
        check(&cluster, request, &"A".repeat(length), &"A".repeat(length + 1));
    }
    let deletes = |count: usize| {
        let delete = |key: usize| format!(r#"{{"delete":{{"key":"{key}"}}}}"#);
        (0..count).map(delete).collect::<Vec<_>>().join(",")
    };
    check(&cluster, r#"POST /v1/txn {"then":[@]}"#, &deletes(128), &deletes(129));
}

fn check(cluster: &Cluster, template: &str, within: &str, beyond: &str) {
    for (value, is_valid) in [(within, true), (beyond, false)] {
        let request = template.replace('@', value);
        let (method, rest) = request.split_once(' ').expect("a method and a target");
        let (target, body) = rest.split_once(' ').unwrap_or((rest, ""));
        let is_allowed = Operation::of(method, target).validate_request(target, body).is_ok();
        assert_eq!(is_allowed, is_valid, "the document, on {template} with {value:.50}");

        let status = cluster.until(|| {
            let mut wire = RawHttp::connect(cluster.api_address(0)).ok()?;
            wire.ask(method, target, "", body.as_bytes()).ok()?;
            Some(wire.receive_head().ok()?.status).filter(|status| *status < 500)
        });
        let is_accepted = !matches!(status, 400 | 413);
        assert_eq!(is_accepted, is_valid, "the node, on {template} with {value:.50}: {status}");
    }
}
