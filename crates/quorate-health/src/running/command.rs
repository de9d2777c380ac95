//! Runs the commands of checks and recoveries.

use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::environment::filtered;
use super::process_group::ProcessGroup;
use crate::status::{Finding, HealthStatus};

/// A command for `sh -c`.
#[derive(Clone)]
pub(super) struct Command(Arc<str>);

impl Command {
    pub(super) fn new(command: String) -> Self {
        Self(command.into())
    }

    pub(super) fn text(&self) -> Arc<str> {
        self.0.clone()
    }

    fn spawn(&self) -> std::io::Result<ProcessGroup> {
        let mut shell = filtered(SHELL);
        // In the shell's arguments, the pattern of `pgrep -f` would match the shell itself. The command may contain a
        // password, so the programs that it starts don't inherit the variable.
        shell.args(["-c", r#"eval "unset HEALTH_COMMAND; $HEALTH_COMMAND""#]);
        shell.env("HEALTH_COMMAND", &*self.0);
        shell.stdin(Stdio::null());
        ProcessGroup::spawn(&mut shell)
    }
}

const SHELL: &str = "/bin/sh";

/// What the exit code of a check means.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ExitCodes {
    Plain,
    Nagios,
}

/// Runs a command as a check.
pub(super) async fn check(command: Command, codes: ExitCodes) -> Finding {
    let run = async {
        let mut group = command.spawn()?;
        let status = group.wait().await?;
        Ok::<_, std::io::Error>(finding(status, &group, codes))
    };
    // An error says nothing about the component.
    let unknown =
        |error| Finding::new(HealthStatus::Unknown, format!("cannot run the command: {error}"));
    run.await.unwrap_or_else(unknown)
}

fn finding(status: ExitStatus, group: &ProcessGroup, codes: ExitCodes) -> Finding {
    let reason = reason(status, group);
    match status.code() {
        Some(0) => Finding::new(HealthStatus::Healthy, group.output.first_line()),
        _ if codes == ExitCodes::Plain => Finding::unhealthy(reason),
        Some(3) => Finding::new(HealthStatus::Unknown, reason),
        Some(1) => Finding::degraded(format!("{reason} (exit code 1 means degraded)")),
        _ => Finding::unhealthy(reason),
    }
}

/// The first line of the output or, without output, the last line of the errors.
fn reason(status: ExitStatus, group: &ProcessGroup) -> String {
    let lines = [group.output.first_line(), group.errors.last_line(), status.to_string()];
    let line = lines.into_iter().find(|line| !line.is_empty()).unwrap_or_default();
    if !line.starts_with(&format!("{SHELL}: ")) {
        return line;
    }
    // The shell's own messages quote the command, which may contain a password.
    match status.code() {
        Some(126) => "a program of the command is not executable: check its permissions".to_owned(),
        Some(127) => "a program of the command was not found: check its name and PATH".to_owned(),
        _ => format!("the shell reported an error ({status}): run the command manually to see it"),
    }
}

/// Runs a command as a recovery. A successful one may leave the repaired service in the background.
///
/// The recovery may also be the repaired service itself. `works` examines the component: if it works after
/// `longest`, or when this process exits, the processes keep running. Otherwise they are killed.
pub(super) async fn recover<W: Future<Output = bool>>(
    command: &Command,
    longest: Duration,
    works: impl Fn() -> W,
) -> Result<(), String> {
    let cannot_run = |error| format!("cannot run the command: {error}");
    let mut group = command.spawn().map_err(cannot_run)?;
    let end = Instant::now() + longest;
    while Instant::now() < end {
        tokio::select! {
            biased;
            ended = group.wait() => match ended {
                Ok(status) if status.success() => {
                    group.release();
                    return Ok(());
                }
                Ok(status) => return Err(reason(status, &group)),
                Err(error) => return Err(cannot_run(error)),
            },
            works = async {
                sleep(EXAMINE_EVERY.min(longest)).await;
                works().await
            } => group.set_survives(works).await,
        }
    }
    if !works().await {
        group.set_survives(false).await;
        return Err(format!(
            "killed after {longest:?}, because the component is not responding: let a server that needs \
             longer start in the background, as in `SERVER &`"
        ));
    }
    tracing::info!("a recovery is still running after {longest:?}, and may continue");
    group.release();
    Ok(())
}

/// How often a component is examined while its recovery runs.
const EXAMINE_EVERY: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    /// A server that runs in the foreground answers one request.
    #[tokio::test]
    async fn a_recovery_that_still_runs_goes_on_if_the_component_works() {
        let directory = tempfile::tempdir().unwrap();
        let [requests, answers] = ["requests", "answers"].map(|name| {
            let path = directory.path().join(name);
            assert!(std::process::Command::new("mkfifo").arg(&path).status().unwrap().success());
            path
        });
        // It prints more than the buffer of a pipe after its recovery has ended.
        let prints = "yes | head -c 1000000; echo";
        let [from, to] = [&requests, &answers].map(|path| path.display());
        let server = format!("it=$(cat {from}); {prints}; printf %s $it > {to}");
        let server = Command::new(server);
        let limit = Duration::from_millis(100);
        let killed = recover(&server, limit, || ready(false)).await.unwrap_err();
        assert!(killed.contains("as in `SERVER &`"), "{killed}");
        recover(&server, limit, || ready(true)).await.unwrap();
        let ask = || std::fs::write(requests, "ping").and_then(|()| std::fs::read(answers));
        let answer = tokio::task::spawn_blocking(ask).await.unwrap();
        assert_eq!(answer.unwrap(), b"ping");
    }
}
