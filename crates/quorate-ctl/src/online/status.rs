//! `quoratectl status`: the health of the cluster, its leader, its primary and the next steps.

use std::io::{IsTerminal as _, stdout};
use std::time::Duration;

use clap::Args;
use serde_json::Value;

use super::members::print_members;
use super::{Api, pause, rows, texts};
use crate::exit::CommandError;
use crate::output::{is_output_closed, print_line, print_wrapped};

/// Shows the health of the cluster, its leader, its primary and the next steps
///
/// It exits with 1 if the cluster needs attention.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Status {
    /// Repeat it every second until Ctrl-C
    #[arg(short, long)]
    watch: bool,
}

impl Status {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        loop {
            let shown = self.show(api);
            if !self.watch {
                return shown;
            }
            if let Err(error) = shown {
                print_line(error.text());
            }
            print_line("");
            if is_output_closed() {
                return Ok(());
            }
            pause(Duration::from_secs(1));
        }
    }

    fn show(&self, api: &Api) -> Result<(), CommandError> {
        let cluster = api.get("/v1/cluster")?;
        if !api.output.print_json(&cluster) {
            let members = api.get("/v1/members")?;
            if self.watch && stdout().is_terminal() {
                // Clears the screen, and begins at its top.
                print_line("\x1b[2J\x1b[H");
            }
            print_summary(api, &cluster["summary"]);
            print_line("");
            print_unless_many(api, rows(&members["members"]));
            print_line("");
            print_wrapped("", &describe_release(&cluster));
        }
        if cluster["summary"]["level"] == "good" {
            Ok(())
        } else {
            Err(CommandError::Failed("the cluster needs attention".to_owned()))
        }
    }
}

/// The version of the node that has responded with `cluster`.
fn describe_release(cluster: &Value) -> String {
    let node = cluster["meta"]["node"].as_str().unwrap_or("This node");
    let release = &cluster["release"];
    match (release["version"].as_str(), rows(&release["data_formats"])) {
        (Some(version), [oldest, .., newest]) => {
            format!("{node} runs quorate {version}, which reads data formats {oldest} to {newest}.")
        }
        _ => format!("{node} does not report its release."),
    }
}

/// Prints the members. Of a large cluster, it prints only those with problems, so that the summary stays on the screen.
fn print_unless_many(api: &Api, members: &[Value]) {
    if members.len() <= MEMBERS_MAX {
        return print_members(members);
    }
    let is_well = |member: &Value| matches!(member["state"].as_str(), Some("LEADER" | "ACTIVE"));
    let (well, others): (Vec<Value>, Vec<Value>) = members.iter().cloned().partition(is_well);
    if !others.is_empty() {
        print_members(&others);
    }
    let well = well.len();
    let all = members.len();
    let command = api.command("members");
    print_line(&format!("{well} of {all} members are healthy: `{command}` lists them"));
}

/// This many members fit into a terminal of 24 lines, together with the summary.
const MEMBERS_MAX: usize = 10;

fn print_summary(api: &Api, summary: &Value) {
    let level = match summary["level"].as_str() {
        Some("good") => "OK",
        Some("warning") => "WARNING",
        Some("bad") => "DOWN",
        _ => return print_line("This node runs a different release: see `-o json`"),
    };
    print_wrapped("", &format!("{level}: {}", summary["title"].as_str().unwrap_or_default()));
    for reason in texts(&summary["because"]) {
        print_wrapped("  ", reason);
    }
    let mut next = texts(&summary["next"]).peekable();
    if next.peek().is_some() {
        let is_good = summary["level"] == "good";
        print_line(if is_good { "Suggestions:" } else { "What to do:" });
    }
    for step in next {
        print_wrapped("  - ", &api.complete(step));
    }
}
