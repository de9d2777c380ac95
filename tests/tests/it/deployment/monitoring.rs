//! The alerting rules and the Grafana dashboard in `examples/deploy/` fit the metrics of real nodes.

use std::collections::{BTreeMap, BTreeSet};

use quorate_tests::{Authority, Certificates, Cluster, ClusterOptions, PATIENCE, wait_until};
use serde_json::Value;

use crate::common::ready_cluster;

pub(crate) const RULES: &str = include_str!("../../../../examples/deploy/prometheus-alerts.yaml");
const DASHBOARD: &str = include_str!("../../../../examples/deploy/grafana-dashboard.json");
const TOKEN: &str = "token-of-the-clients";

/// The words in the queries that are neither metrics nor functions.
const OPERATORS: [&str; 8] = ["and", "or", "unless", "offset", "sum", "min", "max", "count"];

#[test]
fn queries_name_only_metrics_and_labels_that_nodes_export() {
    let directory = tempfile::tempdir().unwrap();
    let Certificates { ca, cert, key } = Authority::create().issue(directory.path());
    // Metrics without values are absent, so the cluster has peers, certificates, a health check and a job.
    let file = format!(
        "api.insecure = true\n[cluster]\nclient_token = {TOKEN:?}\ntls_ca = {ca:?}\ntls_cert = {cert:?}\ntls_key = {key:?}\n\
         [health.checks.data]\ndisk = '{}'\nfree = '1KiB'\n",
        directory.path().display()
    );
    let (cluster, _) =
        ready_cluster(ClusterOptions { file: Some(file), ..ClusterOptions::default() });
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let client = quorate_client::Client::builder().cluster_name("test").token(TOKEN).tls_ca(&ca);
    let client = runtime.block_on(client.connect([cluster.cluster_address(0)])).unwrap();
    runtime.spawn(client.job("j").cron("0 0 0 1 1 * 2999", "UTC").try_run(|_| async { Ok(()) }));

    let queries: Vec<Query> = alerts().into_iter().chain(panels()).chain(variables()).collect();
    let mut exported = Exported::default();
    let mut problems = Vec::new();
    wait_until(PATIENCE, || {
        exported.scrape(&cluster);
        problems = queries.iter().flat_map(|query| query.problems(&exported)).collect();
        problems.is_empty().then_some(())
    });
    assert!(problems.is_empty(), "\n{}", problems.join("\n"));
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn alerts() -> Vec<Query> {
    let file: Value = serde_saphyr::from_str(RULES).expect("it is YAML");
    let rules = list(&file["groups"]).flat_map(|group| list(&group["rules"]));
    let query =
        |rule: &Value| Query::new(&rule["expr"], words_after(&rule["annotations"], "$labels."));
    some(rules.map(query))
}

pub(crate) fn panels() -> Vec<Query> {
    let file: Value = serde_json::from_str(DASHBOARD).expect("it is JSON");
    // A collapsed row contains its panels.
    let panels = list(&file["panels"]).flat_map(|panel| list(&panel["panels"]).chain([panel]));
    let targets = panels.flat_map(|panel| list(&panel["targets"]));
    some(targets.map(|it| Query::new(&it["expr"], words_after(&it["legendFormat"], "{{"))))
}

fn variables() -> Vec<Query> {
    let file: Value = serde_json::from_str(DASHBOARD).expect("it is JSON");
    let query = |variable: &Value| {
        let arguments = variable["query"].as_str()?.strip_prefix("label_values(")?;
        let (expr, label) = arguments.strip_suffix(')')?.rsplit_once(',')?;
        Some(Query::new(&expr.into(), vec![label.trim().to_owned()]))
    };
    let variables = list(&file["templating"]["list"]).filter(|it| it["type"] == "query");
    some(variables.map(|it| query(it).expect("label_values(SELECTOR, LABEL)")))
}

fn some(queries: impl Iterator<Item = Query>) -> Vec<Query> {
    let queries: Vec<Query> = queries.collect();
    assert!(!queries.is_empty(), "the file has no queries where this test looks for them");
    queries
}

/// The word after each `marker` in the texts of `value`.
fn words_after(value: &Value, marker: &str) -> Vec<String> {
    let word = |rest: &str| split_word(rest.trim_start()).0.to_owned();
    value.to_string().split(marker).skip(1).map(word).collect()
}

fn split_word(text: &str) -> (&str, &str) {
    text.split_at(text.find(|it: char| !it.is_alphanumeric() && it != '_').unwrap_or(text.len()))
}

/// The names, operators and values in `a="1", b=~"2"`. A value must not contain a comma.
fn matchers(text: &str) -> impl Iterator<Item = (&str, &str, &str)> {
    text.split(',').filter_map(|matcher| {
        let (name, rest) = split_word(matcher.trim());
        let (operator, value) = rest.split_once('"')?;
        Some((name, operator.trim(), value.trim_end_matches('"')))
    })
}

/// The values of each label of each metric, as Prometheus stores them.
#[derive(Default)]
struct Exported(BTreeMap<String, BTreeMap<String, BTreeSet<String>>>);

impl Exported {
    fn scrape(&mut self, cluster: &Cluster) {
        for node in cluster.running() {
            let Some((200, Value::String(page))) =
                cluster.client(node).call("GET", "/metrics", None)
            else {
                continue;
            };
            // Prometheus adds `up` itself.
            for line in page.lines().filter(|line| !line.starts_with('#')).chain(["up 1"]) {
                self.add(line, cluster.api_address(node));
            }
        }
    }

    fn add(&mut self, sample: &str, instance: &str) {
        let (metric, rest) = split_word(sample);
        let labels = self.0.entry(metric.to_owned()).or_default();
        let mut add = |name: &str, value: &str| {
            labels.entry(name.to_owned()).or_default().insert(value.to_owned())
        };
        add("job", "quorate");
        add("instance", instance);
        let own = rest.strip_prefix('{').and_then(|rest| rest.rsplit_once('}'));
        for (name, _, value) in matchers(own.map_or("", |(own, _)| own)) {
            // The label of the target keeps the name.
            add(if name == "job" { "exported_job" } else { name }, value);
        }
    }
}

/// The names in a Prometheus query.
pub(crate) struct Query {
    pub(crate) expr: String,
    /// Each metric, with the text between its braces.
    selectors: Vec<(String, String)>,
    /// The labels by which it groups or joins, and those in its legend or message.
    labels: Vec<String>,
}

impl Query {
    fn new(expr: &Value, mut labels: Vec<String>) -> Self {
        let expr = expr.as_str().expect("a query");
        let mut selectors = Vec::new();
        let mut rest = expr;
        while let Some(at) = rest.find(|it: char| it.is_alphanumeric() || it == '[') {
            let (word, after) = split_word(&rest[at..]);
            rest = after.trim_start();
            if word.is_empty() {
                take_enclosed(&mut rest, '[', ']');
            } else if ["by", "on", "without", "ignoring"].contains(&word) {
                let names = take_enclosed(&mut rest, '(', ')').split(',');
                labels.extend(names.map(|name| name.trim().to_owned()));
            } else if !(rest.starts_with('(')
                || OPERATORS.contains(&word)
                || word.starts_with(char::is_numeric))
            {
                selectors.push((word.to_owned(), take_enclosed(&mut rest, '{', '}').to_owned()));
            }
        }
        assert!(!selectors.is_empty(), "{expr} names no metric");
        Self { expr: expr.to_owned(), selectors, labels }
    }

    fn problems(&self, exported: &Exported) -> Vec<String> {
        let mut missing = Vec::new();
        let mut known = BTreeSet::new();
        for (metric, filter) in &self.selectors {
            let Some(labels) = exported.0.get(metric) else {
                missing.push(format!("the metric {metric}"));
                continue;
            };
            known.extend(labels.keys());
            for (name, operator, value) in matchers(filter) {
                let is_literal = !operator.contains('~') && !value.starts_with('$');
                if !labels.get(name).is_some_and(|values| !is_literal || values.contains(value)) {
                    missing.push(format!("{metric} with {name}=\"{value}\""));
                }
            }
        }
        let unknown = self.labels.iter().filter(|label| !known.contains(label));
        missing.extend(unknown.map(|label| format!("the label {label}")));
        missing.iter().map(|what| format!("no node exports {what}: {}", self.expr)).collect()
    }
}

/// Removes the brackets at the start of `rest`, if it has any, and returns their content.
fn take_enclosed<'a>(rest: &mut &'a str, open: char, close: char) -> &'a str {
    let Some(opened) = rest.strip_prefix(open) else { return "" };
    let (inside, after) = opened.split_once(close).expect("a closing bracket");
    *rest = after;
    inside
}
