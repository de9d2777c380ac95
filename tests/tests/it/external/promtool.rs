//! Prometheus accepts the alerting rules and the queries of the Grafana dashboard in `examples/deploy/`.

use std::fs;
use std::io::ErrorKind;
use std::process::Command;

use quorate_tests::skip;
use serde_json::{Value, json};

use crate::deployment::monitoring::{Query, RULES, panels};

const SCENARIOS: &str = include_str!("alert_scenarios.yaml");

#[test]
fn promtool_accepts_all_queries_and_the_alerts_fire_when_they_should() {
    // promtool checks queries only as part of a rule.
    let rule = |(n, query): (usize, &Query)| json!({ "record": format!("query_{n}"), "expr": query.expr.replace("$__rate_interval", "1m") });
    let rules: Vec<Value> = panels().iter().enumerate().map(rule).collect();
    let dashboard = json!({ "groups": [{ "name": "dashboard", "rules": rules }] }).to_string();
    let directory = tempfile::tempdir().unwrap();
    let files = [
        ("check", "alerts", RULES),
        ("check", "dashboard", &dashboard),
        ("test", "scenarios", SCENARIOS),
    ];
    for (command, name, text) in files {
        let file = directory.path().join(name);
        fs::write(&file, text).unwrap();
        let output = match Command::new("promtool").args([command, "rules"]).arg(file).output() {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return skip("the syntax of alerts and dashboard", "promtool is not installed");
            }
            output => output.unwrap(),
        };
        let report = [output.stdout, output.stderr].concat();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&report));
    }
}
