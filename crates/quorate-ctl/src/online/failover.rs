//! `quoratectl failover`, `switchover`, `failback`, `pause` and `resume`: shows the primary and
//! moves its role.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde_json::{Value, json};

use super::{Api, texts, time};
use crate::exit::CommandError;
use crate::output::{print_line, print_wrapped, printable};

/// Shows the primary, or why there is none, and moves the primary role
///
/// Without an action it exits with 1 if no node is primary.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Failover {
    #[arg(value_enum)]
    action: Option<FailoverAction>,
    /// The next primary, for `switchover` and `trigger`; by default the best ready node
    #[arg(long, value_name = "NODE", requires = "action")]
    to: Option<String>,
}

/// Moves the primary role permanently, for example before maintenance on its machine
///
/// `quoratectl failover trigger` moves it only until the old primary has been healthy for a while.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Switchover {
    /// The next primary; by default the best ready node
    node: Option<String>,
}

/// Pauses automatic failover; the primary role can still be moved manually
#[derive(Debug, Args)]
pub(crate) struct Pause {
    /// Also suspend the recoveries of health checks, so that you can stop a service for maintenance
    #[arg(long)]
    recoveries: bool,
}

/// An operator's action on the primary role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum FailoverAction {
    /// Move the role permanently: the new primary becomes its home
    Switchover,
    /// Fail over now; the role fails back to its home later
    #[value(name = "trigger")]
    Failover,
    /// Move the role back to its home
    Failback,
    /// Pause automatic failover; the role can still be moved manually
    Pause,
    /// Resume automatic failover
    Resume,
}

impl Failover {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        if let Some(order) = self.action {
            return order.run(api, self.to);
        }
        let status = api.get("/v1/failover")?;
        let is_json = api.output.print_json(&status);
        if !is_json {
            print_primary(&status);
        }
        let Some(primary) = status["primary_node"].as_str() else {
            return Err(CommandError::Failed("no node is primary".to_owned()));
        };
        if !is_json && texts(&status["secondary_nodes"]).next().is_some() {
            let home = status["home_node"].as_str().unwrap_or(primary);
            let permanent = api.command("switchover");
            let temporary = api.command("failover trigger");
            let next = format!(
                "`{permanent}` moves the role permanently, and `{temporary}` until {home} has been \
                 healthy for a while."
            );
            print_wrapped("Next: ", &next);
        }
        Ok(())
    }
}

impl Switchover {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        FailoverAction::Switchover.run(api, self.node)
    }
}

impl Pause {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        FailoverAction::Pause.send(api, &json!({"recoveries": self.recoveries}))
    }
}

impl FailoverAction {
    pub(crate) fn run(self, api: &Api, to: Option<String>) -> Result<(), CommandError> {
        self.send(api, &to.map_or_else(|| json!({}), |to| json!({"to": to})))
    }

    fn send(self, api: &Api, body: &Value) -> Result<(), CommandError> {
        let name = match self {
            Self::Switchover => "switchover",
            Self::Failover => "failover",
            Self::Failback => "failback",
            Self::Pause => "pause",
            Self::Resume => "resume",
        };
        // If the target is primary already, the response is the earlier change that made it so.
        let has_target = body.get("to").is_some() || matches!(self, Self::Failback);
        let before = if has_target { api.get("/v1/failover").ok() } else { None };
        if !matches!(self, Self::Pause | Self::Resume) && io::stderr().is_terminal() {
            let _ = writeln!(
                io::stderr(),
                "waiting until the primary has stopped, and the next one serves"
            );
        }
        let done = api.call("POST", &format!("/v1/failover/{name}"), Some(body), MOVE_MAX)?;
        if api.output.print_json(&done) {
            return Ok(());
        }
        match api.get("/v1/failover") {
            Ok(status) => print_primary(&status),
            Err(error) => {
                let why = printable(error.text());
                print_line(&format!(
                    "`{name}` has succeeded, but the status is unavailable: {why}"
                ));
            }
        }
        if before.is_some_and(|status| has_change(&status, &done)) {
            let to = done["to"].as_str().unwrap_or_default();
            print_line(&format!("{to} already had the role, so nothing moved"));
        } else if let Some(next) = self.next(api, &done) {
            print_wrapped("Next: ", &next);
        }
        Ok(())
    }

    /// The usual next step after an action whose response is `done`.
    fn next(self, api: &Api, done: &Value) -> Option<String> {
        match self {
            Self::Switchover | Self::Failover => {
                let from = done["from"].as_str()?;
                let command = api.command(&format!("can-stop {from}"));
                Some(format!("`{command}` says whether {from} can stop now."))
            }
            Self::Pause => Some(format!("`{}` resumes automatic failover.", api.command("resume"))),
            Self::Failback | Self::Resume => None,
        }
    }
}

fn has_change(status: &Value, change: &Value) -> bool {
    status["changes"].as_array().into_iter().flatten().any(|it| it["epoch"] == change["epoch"])
}

fn print_primary(status: &Value) {
    let reason = printable(status["reason"].as_str().unwrap_or_default());
    print_line(&format!("{}: {reason}", status["state"].as_str().unwrap_or_default()));
    if status["is_paused"] == true {
        print_line("failover is paused: no node replaces a failed primary");
    }
    if status["are_recoveries_paused"] == true {
        print_line("recoveries are paused: no node repairs a failed component");
    }
    let ready: Vec<&str> = texts(&status["secondary_nodes"]).collect();
    let ready = if ready.is_empty() { "no other node".to_owned() } else { ready.join(", ") };
    print_line(&format!("ready to take over: {ready}"));
    for node in texts(&status["failed_nodes"]) {
        print_line(&format!(
            "only as a last resort: {node}, whose program failed and hasn't served since"
        ));
    }
    let failure = &status["last_failure"];
    if let Some(error) = failure["error"].as_str() {
        let node = failure["node"].as_str().unwrap_or_default();
        print_line(&format!("last failure, on {node} at {}: {error:?}", time(&failure["at_ms"])));
    }
}

/// The node ends a move sooner, unless `failover.stop_timeout` is very long.
const MOVE_MAX: Duration = Duration::from_secs(900);
