//! `quoratectl jobs`: the jobs of the cluster.

use std::time::{Duration, SystemTime};

use clap::Args;
use serde_json::Value;

use super::{Api, rows};
use crate::exit::CommandError;
use crate::output::{print_line, print_table};

/// Lists the jobs: which node runs each, its last and next run, and why a run failed
///
/// It exits with 1 if the last attempt of a run has failed.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Jobs {}

impl Jobs {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let answer = api.get("/v1/jobs")?;
        let jobs = rows(&answer["jobs"]);
        let failing: Vec<&Value> =
            jobs.iter().filter(|job| job["run"]["error"].is_string()).collect();
        if !api.output.print_json(&answer) {
            print_table(["JOB", "NODE", "LAST RUN", "NEXT RUN"], jobs.iter().map(row).collect());
            for job in &failing {
                let (run, name) = (&job["run"], job["name"].as_str().unwrap_or_default());
                let error = run["error"].as_str().unwrap_or_default();
                print_line(&format!("{name}: attempt {} failed: {error}", run["attempt"]));
            }
        }
        match failing.len() {
            0 => Ok(()),
            1 => Err(CommandError::Failed("a job fails".to_owned())),
            count => Err(CommandError::Failed(format!("{count} jobs fail"))),
        }
    }
}

fn row(job: &Value) -> [String; 4] {
    let text = |value: &Value| value.as_str().unwrap_or("-").to_owned();
    let next = if job["run"].is_object() { "now".to_owned() } else { time(&job["next_ms"]) };
    [text(&job["name"]), text(&job["node"]), time(&job["last"]["ended_ms"]), next]
}

/// A time in UTC, to the second.
fn time(ms: &Value) -> String {
    let Some(ms) = ms.as_u64() else { return "-".to_owned() };
    let time = SystemTime::UNIX_EPOCH + Duration::from_millis(ms);
    humantime::format_rfc3339_seconds(time).to_string()
}
