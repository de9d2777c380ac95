//! `/openapi.json` agrees with the routes, requests and responses of real nodes.

mod audit;
mod document;
mod requests;
mod responses;
mod schema;
mod tokens;

use std::collections::BTreeSet;

use quorate_tests::{Cluster, ClusterOptions, RawHttp, Reply};
use serde_json::json;

use self::document::{DOCUMENT, Operation};
use self::schema::fields;
use crate::common::single_node;

/// Sends a request to the first node, with a valid value for each path parameter.
fn call(cluster: &Cluster, method: &str, path: &str, head: &str, body: &str) -> Reply {
    let (path, query) = path.split_at(path.find('?').unwrap_or(path.len()));
    let parts = path.split('/').map(|part| if part.starts_with('{') { "1-1" } else { part });
    let target = parts.collect::<Vec<_>>().join("/") + query;
    let mut wire = cluster.until(|| RawHttp::connect(cluster.api_address(0)).ok());
    wire.call(method, &target, head, body.as_bytes()).expect("a response")
}

#[test]
fn paths_and_methods_are_those_of_the_router() {
    let cluster = single_node();
    // A router cannot list its paths, but it names the methods of a path when it refuses another.
    let source = include_str!("../../../../crates/quorate-api/src/routes/mod.rs");
    let paths = source.split('"').skip(1).step_by(2).filter(|text| text.starts_with('/'));
    let mut real = BTreeSet::new();
    for path in paths {
        let refused = call(&cluster, "PATCH", path, "", "");
        let allowed = refused.header("allow").unwrap_or_else(|| panic!("{path}: {refused:?}"));
        real.extend(allowed.split(',').map(|method| format!("{method} {path}")));
    }
    let mut described = BTreeSet::new();
    for operation in Operation::all() {
        described.insert(operation.name());
        if operation.method == "GET" {
            described.insert(format!("HEAD {}", operation.path));
        }
        if operation.spec["tags"] == json!(["probes"]) {
            described.insert(format!("OPTIONS {}", operation.path));
        }
    }
    let lacking: Vec<_> = real.difference(&described).collect();
    let gone: Vec<_> = described.difference(&real).collect();
    assert!(
        lacking.is_empty() && gone.is_empty(),
        "openapi.json lacks {lacking:?}, and has {gone:?} in excess"
    );
}

#[test]
fn query_parameters_and_body_fields_are_those_that_the_node_accepts() {
    let cluster = single_node();
    // The refusal of an unknown name lists the known ones in backquotes.
    let known = |refused: Reply| -> BTreeSet<String> {
        let problem = refused.json();
        let names = problem["detail"].as_str().and_then(|detail| detail.split_once("expected"));
        let names = names.map_or("", |(_, names)| names).split('`').skip(1).step_by(2);
        names.map(str::to_owned).collect()
    };
    for operation in Operation::all() {
        let Operation { method, path, .. } = &operation;
        let name = operation.name();
        let query = known(call(&cluster, method, &format!("{path}?unknown=1"), "", ""));
        // A read of an earlier `revision` is recognised only to be answered with 501.
        let query = query.iter().map(String::as_str).filter(|it| *it != "revision");
        assert_eq!(operation.query_parameters(), query.collect(), "the query of {name}");
        // The errors of this route quote nothing, because the body is secret.
        if method != "GET" && *path != "/v1/keyring/install" {
            let body = known(call(&cluster, method, path, "", r#"{"unknown":1}"#));
            // New clients need only the current name of `fencing_token`.
            let body = body.iter().map(String::as_str).filter(|it| *it != "lock_id");
            let described = fields(&operation.body()["properties"]).map(|(name, _)| name);
            assert_eq!(described.collect::<BTreeSet<_>>(), body.collect(), "the body of {name}");
        }
    }
}

#[test]
fn the_node_serves_the_document_and_asks_for_a_token_where_it_says() {
    let file = "[state]\nenabled = true\n[api]\ntoken = 'token-of-the-operator'\nread_token = 'token-of-the-readers'\n";
    let options = ClusterOptions { file: Some(file.into()), ..ClusterOptions::of(1) };
    let cluster = Cluster::start(options).unwrap();
    for head in [
        "authorization: Bearer token-of-the-readers\r\n",
        "quorate-token: token-of-the-readers\r\n",
    ] {
        let served = call(&cluster, "GET", "/openapi.json", head, "");
        assert!(served.json() == *DOCUMENT, "status {}", served.status);
    }
    for operation in Operation::all() {
        let is_open = call(&cluster, &operation.method, operation.path, "", "").status != 401;
        assert_eq!(operation.spec["security"] == json!([]), is_open, "{}", operation.name());
    }
}
