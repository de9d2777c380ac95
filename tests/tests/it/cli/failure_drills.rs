//! An operator follows the failure drills of `docs/operations/recovery.md`: each command runs,
//! and prints the output on the page.

use std::collections::VecDeque;
use std::fs;
use std::io::Write as _;
use std::process::{Command, Stdio};

use quorate_tests::{Cluster, PATIENCE, binary, say, wait_until};
use serde_json::json;

use crate::common::{exit_of, sigterm, three_nodes};

/// A section of the page.
struct Exercise {
    title: String,
    /// The arguments of each `quoratectl`, and the parts of its output.
    steps: VecDeque<(Vec<String>, Vec<String>)>,
    commands: usize,
}

fn page() -> String {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/operations/recovery.md");
    fs::read_to_string(file).expect("the page is there")
}

/// `text` with single spaces, because a longer path moves the ends of lines.
fn words(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

impl Exercise {
    fn new(title: &str) -> Self {
        let page = page();
        let section = page.split(&format!("\n### {title}\n")).nth(1).expect("the section is there");
        let section = section.split("\n### ").next().unwrap_or_default();
        let step = |text: &str| {
            let (command, output) = text.split("\n```").next()?.split_once('\n')?;
            let parts = output.split("...").map(words).filter(|part| !part.is_empty());
            Some((command.split(' ').map(str::to_owned).collect(), parts.collect()))
        };
        let steps = section.split("```console\n$ quoratectl ").skip(1).filter_map(step).collect();
        Self { title: title.to_owned(), steps, commands: 0 }
    }

    /// Runs the next command on `n1`, until it prints the output on the page.
    fn next(&mut self, cluster: &Cluster) {
        let (arguments, parts) = self.steps.pop_front().expect("the page has another command");
        self.commands += 1;
        let mut seen = String::new();
        let done = wait_until(PATIENCE, || {
            seen = run(cluster, &arguments);
            parts.iter().all(|part| seen.contains(part)).then_some(())
        });
        assert!(
            done.is_some(),
            "{arguments:?} lacks one of {parts:#?}:\n{seen}\n{}",
            cluster.logs()
        );
    }

    fn end(self) {
        assert!(self.steps.is_empty(), "the page has more commands");
        say(&format!("{}: {} commands", self.title, self.commands));
    }
}

/// The output of `quoratectl` on `n1`, as it is on a machine with the usual port and directory.
fn run(cluster: &Cluster, arguments: &[String]) -> String {
    let api = cluster.api_address(0);
    let directory = cluster.data_dir(0).display().to_string();
    let usual = "/var/lib/quorate/data";
    let mut quoratectl = Command::new(binary().with_file_name("quoratectl"));
    quoratectl.args(arguments.iter().map(|argument| argument.replace(usual, &directory)));
    quoratectl.env("QUORATE_API", api).stdin(Stdio::piped());
    let mut child = quoratectl
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("quoratectl is built");
    // `recover` asks for the name of the node. Other commands may have ended already.
    let _ = child.stdin.take().expect("it is piped").write_all(b"n1\n");
    let output = child.wait_with_output().expect("it ends");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
    let text =
        text.replace(&format!("--api {api} "), "").replace(cluster.api_address(1), "n2:8080");
    words(&text.replace(&directory, usual))
}

#[test]
fn a_dead_node() {
    let mut exercise = Exercise::new("A node dies");
    let (mut cluster, _) = three_nodes(&[]);
    cluster.kill(2);
    exercise.next(&cluster);
    cluster.start_node(2).expect("it starts");
    exercise.next(&cluster);
    exercise.end();
}

#[test]
fn a_lost_quorum() {
    let mut exercise = Exercise::new("The quorum is lost");
    let (mut cluster, _) = three_nodes(&["--stabilisation", "300ms"]);
    for lost in [1, 2] {
        cluster.kill(lost);
        fs::remove_dir_all(cluster.data_dir(lost)).expect("it is there");
    }
    exercise.next(&cluster);
    cluster.kill(0);
    exercise.next(&cluster);
    cluster.start_node(0).expect("it starts");
    for lost in [1, 2] {
        let joins = ["--min-nodes", "1", "--join"].map(str::to_owned);
        cluster.start_node_with(lost, &joins).expect("it starts");
    }
    exercise.next(&cluster);
    exercise.end();
}

#[test]
fn a_planned_switchover() {
    let mut exercise = Exercise::new("A planned switchover");
    let (mut cluster, _) = three_nodes(&["--enable", "failover"]);
    cluster.until(|| {
        let order = json!({"to": "n1"});
        cluster.client(0).call("POST", "/v1/failover/switchover", Some(&order));
        cluster.client(0).probe("/primary").then_some(())
    });
    for _ in 0..3 {
        exercise.next(&cluster);
    }
    sigterm(&mut cluster, 0);
    exit_of(&mut cluster, 0);
    cluster.start_node(0).expect("it starts");
    exercise.next(&cluster);
    exercise.end();
}
