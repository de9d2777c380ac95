//! `quoratectl jobs`: lists and controls the jobs of the cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::Value;

use super::http_client::encode;
use super::{Api, rows, time};
use crate::duration;
use crate::exit::CommandError;
use crate::output::{print_error, print_line, print_table, printable};

/// Lists the jobs with their nodes, runs and errors, and controls them
///
/// The list and `show` exit with 1 if a job is failing or has given up its last run, unless it is paused.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Jobs {
    #[command(subcommand)]
    action: Option<Action>,
    /// How long to wait for the store of the jobs
    #[arg(long, global = true, value_name = "DURATION", default_value = "10s", value_parser = duration::within(1..=60))]
    timeout: Duration,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Shows a job and its last ten runs
    Show { name: String },
    /// Lets the current attempt finish, and starts no other
    Pause { name: String },
    /// Ends a pause
    Resume { name: String },
    /// Retries a waiting run now, or asks for one extra run
    Run { name: String },
    /// Resumes a run that was given up, without repeating its finished steps
    Retry { name: String },
    /// Ends the current run
    Cancel { name: String },
    /// Removes a job that no program offers any more, which takes 10 s
    Forget { name: String },
}

impl Jobs {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let wait = self.timeout;
        match self.action {
            None => list(api, wait),
            Some(Action::Show { name }) => show(api, wait, &name),
            Some(Action::Pause { name }) => {
                control(api, wait, &name, "POST", "/pause", "is paused")
            }
            Some(Action::Resume { name }) => {
                control(api, wait, &name, "POST", "/resume", "is resumed")
            }
            Some(Action::Run { name }) => {
                control(api, wait, &name, "POST", "/run", "will run as soon as possible")
            }
            Some(Action::Retry { name }) => control(
                api,
                wait,
                &name,
                "POST",
                "/retry",
                "will resume its run as soon as possible",
            ),
            Some(Action::Cancel { name }) => {
                control(api, wait, &name, "POST", "/cancel", "is cancelling its run")
            }
            Some(Action::Forget { name }) => {
                print_error("if the job has no holder, this waits 10 s for one to appear");
                control(api, wait + FORGET_TAKES, &name, "DELETE", "", "is forgotten")
            }
        }
    }
}

const FORGET_TAKES: Duration = Duration::from_secs(10);

/// Sends a command to the job `name`. `done` completes the message that confirms it.
fn control(
    api: &Api,
    wait: Duration,
    name: &str,
    method: &str,
    command: &str,
    done: &str,
) -> Result<(), CommandError> {
    let answer = api.call(method, &format!("/v1/jobs/{}{command}", encode(name)), None, wait)?;
    if !api.output.print_json(&answer) {
        print_line(&format!("{} {done}", printable(name)));
    }
    Ok(())
}

fn list(api: &Api, wait: Duration) -> Result<(), CommandError> {
    let answer = api.call("GET", "/v1/jobs", None, wait)?;
    let jobs = rows(&answer["jobs"]);
    if !api.output.print_json(&answer) {
        print_jobs(jobs);
        print_counts(jobs);
    }
    check(jobs)
}

fn show(api: &Api, wait: Duration, name: &str) -> Result<(), CommandError> {
    let job = [api.call("GET", &format!("/v1/jobs/{}", encode(name)), None, wait)?];
    if !api.output.print_json(&job[0]) {
        print_jobs(&job);
        print_line(&format!("\nschedule: {}\n", text(&job[0]["schedule"])));
        let row = |run: &Value| {
            let outcome = if run["outcome"] == "failed" && run["is_node_lost"] == true {
                "interrupted".to_owned()
            } else {
                text(&run["outcome"]).replace('_', " ")
            };
            let number = |field: &str| run[field].to_string();
            [
                time(&run["due_ms"]),
                time(&run["ended_ms"]),
                text(&run["node"]),
                outcome,
                number("attempts"),
                number("missed"),
                text(&run["error"]),
            ]
        };
        let heads = ["DUE", "ENDED", "NODE", "OUTCOME", "ATTEMPTS", "MISSED", "LAST ERROR"];
        print_table(heads, rows(&job[0]["history"]).iter().map(row).collect());
    }
    check(&job)
}

fn print_jobs(jobs: &[Value]) {
    print_table(
        ["JOB", "NODE", "LAST SUCCESS", "NEXT RUN", "STATE"],
        jobs.iter().map(row).collect(),
    );
    for job in jobs {
        let name = text(&job["name"]);
        let run = &job["run"];
        let last = &job["history"][0];
        if run["error"].is_string() {
            let current = run["attempt"].as_u64().unwrap_or(0);
            // The error of a running job comes from its previous attempt.
            let attempt =
                if job["state"] == "running" { current.saturating_sub(1) } else { current };
            let ended =
                if job["has_only_lost_nodes"] == true { "was interrupted" } else { "failed" };
            print_line(&format!("{name}: attempt {attempt} {ended}: {}", text(&run["error"])));
        } else if last["outcome"] == "gave_up" && is_failing(job) {
            print_line(&format!(
                "{name}: gave up after {} attempts: {}",
                last["attempts"],
                text(&last["error"])
            ));
        }
        if job["is_run_requested"] == true {
            print_line(&format!("{name}: a request to run is pending"));
        } else if job["given_up_run"].is_object() {
            let must_resume = job["is_paused"] == true && job["schedule"] == "continuous";
            let first = if must_resume { "after `quoratectl jobs resume`, " } else { "" };
            print_line(&format!(
                "{name}: {first}`quoratectl jobs retry` resumes the run that was given up"
            ));
        }
        if job["is_cancel_requested"] == true {
            print_line(&format!("{name}: a request to cancel its run is pending"));
        }
        if job["is_stuck"] == true {
            print_line(&format!("{name}: is stuck, because its function has not returned"));
        }
        if job["ignores_commands"] == true {
            print_line(&format!("{name}: its holder is still taking over"));
        }
    }
}

/// Shows how the jobs are spread.
fn print_counts(jobs: &[Value]) {
    let mut counts = BTreeMap::<&str, usize>::new();
    for node in jobs.iter().filter_map(|job| job["node"].as_str()) {
        *counts.entry(node).or_default() += 1;
    }
    if jobs.len() > 1 && !counts.is_empty() {
        let counts = counts.iter().map(|(node, count)| format!("{count} on {}", printable(node)));
        print_line(&format!("\n{} jobs: {}", jobs.len(), Vec::from_iter(counts).join(", ")));
    }
}

fn is_failing(job: &Value) -> bool {
    job["has_only_lost_nodes"] != true && job["failed_attempts"].as_u64() > Some(0)
}

fn check(jobs: &[Value]) -> Result<(), CommandError> {
    match jobs.iter().filter(|job| is_failing(job)).count() {
        0 => Ok(()),
        1 => Err(CommandError::Failed("a job is failing".to_owned())),
        count => Err(CommandError::Failed(format!("{count} jobs are failing"))),
    }
}

fn row(job: &Value) -> [String; 5] {
    let next = match &job["run"] {
        _ if job["state"] == "paused" => "-".to_owned(),
        run if run["retry_ms"].is_number() => time(&run["retry_ms"]),
        run if run.is_object() => "now".to_owned(),
        _ => time(&job["next_ms"]),
    };
    [
        text(&job["name"]),
        text(&job["node"]),
        time(&job["last"]["ended_ms"]),
        next,
        text(&job["state"]).replace('_', " "),
    ]
}

fn text(value: &Value) -> String {
    value.as_str().filter(|text| !text.is_empty()).map_or_else(|| "-".to_owned(), printable)
}
