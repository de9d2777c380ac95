//! Secret options appear in no response, log line, error, `Debug` output or child's environment.

use std::fs;
use std::path::Path;
use std::process::Command;

use quorate::Config;
use quorate::health::{Check, Recovery};
use quorate_tests::{Cluster, ClusterOptions, PATIENCE, binary, free_port};
use ureq::Body;
use ureq::http::Response;

use crate::common::terminate;

const OPTIONS: &str = include_str!("../../../crates/quorate-config/src/options.txt");

/// A part of every secret. It is hexadecimal, so that it fits into a gossip key.
const MARKER: &str = "5ec2e75ec2e75ec2";

/// Each process writes its environment to the file of this name.
const CHILDREN: [&str; 4] = ["program", "stop", "check", "recovery"];

/// The names of all options whose type in the table is a secret one.
fn secret_options() -> Vec<&'static str> {
    let rows = OPTIONS.lines().map(|row| row.split('|').map(str::trim).collect::<Vec<_>>());
    let secrets = rows.filter(|cells| ["secret", "secrets", "lines"].contains(&cells[1]));
    secrets.map(|cells| cells[0]).collect()
}

fn variable(option: &str) -> String {
    format!("QUORATE__{}", option.to_uppercase().replace('.', "__"))
}

/// A valid value with the marker.
fn value(option: &str, directory: &Path) -> String {
    let directory = directory.display();
    let dump =
        |child| format!("cd {directory}; env >{child}.new; mv {child}.new {child}; : {MARKER}");
    match option {
        "cluster.keyring" => MARKER.repeat(4),
        "store.url" => format!("postgresql://app:{MARKER}@127.0.0.1/shop"),
        "failover.command" => format!("{}; exec sleep 600", dump("program")),
        "failover.stop" => dump("stop"),
        "health.checks" => format!(
            "app={{ exec = '{}; false', recover = '{}; /none/{MARKER}', every = '50ms', timeout = 60 }}\n\
             web={{ url = 'http://127.0.0.1:{}/?key={MARKER}' }}",
            dump("check"),
            dump("recovery"),
            free_port(),
        ),
        _ => format!("{MARKER}-{option}"),
    }
}

fn variables(directory: &Path) -> Vec<(String, String)> {
    let options = secret_options().into_iter();
    options.map(|option| (variable(option), value(option, directory))).collect()
}

#[track_caller]
fn assert_hidden(place: &str, text: &str) {
    assert!(!text.contains(MARKER), "a secret is in {place}: {text}");
}

#[test]
fn a_running_node_shows_no_secret_and_passes_none_on() {
    let directory = tempfile::tempdir().unwrap();
    let mut options =
        ClusterOptions::of(1).with_flags(&["--enable", "failover", "--role", "primary"]);
    options.variables = variables(directory.path());
    // This build has no outside store, so the node must ignore that variable. It is a secret in any case of its letters.
    let store = options.variables.iter_mut().find(|(name, _)| *name == variable("store.url"));
    store.unwrap().0.make_ascii_lowercase();
    options.variables.push(("QUORATE__Api__Token".into(), value("api.token", directory.path())));
    options.variables.push(("QUORATE_LOG".into(), "trace".into()));
    options.variables.push(("QUORATE_TOKEN".into(), "for-scripts".into()));
    let mut cluster = Cluster::start(options).unwrap();

    for child in CHILDREN {
        let environment = cluster.until(|| fs::read_to_string(directory.path().join(child)).ok());
        assert!(environment.contains("QUORATE_TOKEN=for-scripts"), "{child}: {environment}");
        assert_hidden(child, &environment);
    }
    cluster.until(|| cluster.log(0).contains("a recovery failed").then_some(()));

    let token = value("api.token", directory.path());
    let client = cluster.client(0).with_header("quorate-token", &token);
    let (_, document) = client.call_with_retry("GET", "/openapi.json", None);
    let api = cluster.api_address(0).to_owned();
    let get = |path: &str| {
        let request = ureq::get(format!("http://{api}{path}")).header("quorate-token", &token);
        let request = request.config().http_status_as_error(false).timeout_global(Some(PATIENCE));
        let response = request.build().call().unwrap();
        assert_ne!(response.status(), 401, "{path}");
        response
    };
    let assert_clean = |path: &str, mut response: Response<Body>| {
        let body = response.body_mut().read_to_vec().unwrap();
        let text = format!("{:?} {}", response.headers(), String::from_utf8_lossy(&body));
        assert_hidden(path, &text);
    };
    let mut streams = Vec::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        let path = path.replace("{component}", "app").replace(['{', '}'], "");
        match path.as_str() {
            "/v1/events" => streams.push(get("/v1/events?after=0")),
            "/v1/watch" => streams.push(get(&path)),
            _ if methods["get"].is_object() => assert_clean(&path, get(&path)),
            _ => {}
        }
    }
    // The streams end with the node.
    terminate(&mut cluster, 0);
    for stream in streams {
        assert_clean("a stream", stream);
    }
    assert_hidden("the log", &cluster.log(0));
}

#[test]
fn no_listing_and_no_debug_output_shows_a_secret() {
    let variables = variables(Path::new("/none"));
    let mut check_config = Command::new(binary());
    check_config.args(["--check-config", "--store-for", "leader", "--data-dir", "/none"]);
    let output = check_config.envs(variables.clone()).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("store.url"), "{output:?}");
    assert_hidden("--check-config", &format!("{output:?}"));

    let builder = Config::builder().environment(variables).flag("store_for", "leader");
    assert_hidden("the builder", &format!("{builder:?}"));
    let node = quorate::Node::builder(builder.build().unwrap());
    assert_hidden("the configuration", &format!("{node:?}"));
    let check = Check::command("app", MARKER).recover(Recovery::exec(MARKER));
    assert_hidden("a check", &format!("{check:?}"));
}

#[test]
fn no_error_quotes_a_secret() {
    let texts = [
        "M",
        "M M\nM",
        "[M",
        "[\"M\", 1]",
        "{ M",
        "a=M",
        "a=exec:M",
        "a={ exec = M }",
        "a={ url = 'tcp://M' }",
    ];
    let values = ["M", "'M", "['M', 1]", "[['M']]", "{ a = 'M' }", "{ a = { exec = ['M'] } }"];
    for option in secret_options() {
        let in_variables = texts.map(|text| {
            Config::builder().environment([(variable(option), text.replace('M', MARKER))])
        });
        let in_files = values.map(|value| {
            Config::builder().file(&format!("{option} = {}", value.replace('M', MARKER)))
        });
        for builder in in_variables.into_iter().chain(in_files) {
            if let Err(error) = builder.build() {
                assert_hidden(option, &format!("{error} {error:?}"));
            }
        }
    }
    let error = Config::builder().file(&format!("check = 'a={MARKER}")).build().unwrap_err();
    assert_hidden("the name of a flag in a file", &error.to_string());
}
