//! Kills a command together with everything that it started.

use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, ChildStderr, ChildStdout, Command};

use super::command_output::CommandOutput;
use super::descendants;
use super::environment::filtered;
use super::platform::{join_group, kill, kill_group};

/// A command and the processes that it started. They are killed on drop, and also when this process dies.
///
/// The first process of their group is a guard: a shell that waits for the end of a pipe from this process, and
/// then kills the group. Until the drop the guard is not waited for, so no other group can have its id.
pub(super) struct ProcessGroup {
    command: Child,
    /// `None` once the processes may keep running.
    guard: Option<Child>,
    /// Whether the processes keep running when this process exits.
    survives: bool,
    pub(super) output: CommandOutput<ChildStdout>,
    pub(super) errors: CommandOutput<ChildStderr>,
}

impl ProcessGroup {
    pub(super) fn spawn(command: &mut Command) -> io::Result<Self> {
        let mut guard = filtered("/bin/sh");
        guard.args(["-c", "read -r _ || kill -KILL 0"]).kill_on_drop(true);
        guard.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let guard = join_group(&mut guard, 0)?.spawn()?;
        let group = guard.id().and_then(|id| id.try_into().ok()).unwrap_or(0);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut command = join_group(command, group)?.spawn()?;
        let output = command.stdout.take().into();
        let errors = command.stderr.take().into();
        Ok(Self { command, guard: Some(guard), survives: false, output, errors })
    }

    /// Sets whether the processes keep running when this process exits.
    pub(super) async fn set_survives(&mut self, survives: bool) {
        self.survives = survives;
        if survives
            && let Some(guard) = &mut self.guard
            && let Some(mut pipe) = guard.stdin.take()
        {
            // The guard exits when it reads this line. An error means that it has exited already.
            let _ = pipe.write_all(b"\n").await;
            self.leave_output();
        }
    }

    /// Waits for the end of the command, and reads its output.
    pub(super) async fn wait(&mut self) -> io::Result<ExitStatus> {
        let Self { command, output, errors, .. } = self;
        let reading = async { tokio::join!(output.read(), errors.read()) };
        tokio::pin!(reading);
        tokio::select! {
            biased;
            _ = &mut reading => {}
            status = command.wait() => {
                // A child in the background may keep the pipes open.
                let _ = tokio::time::timeout(REST_MAX, reading).await;
                return status;
            }
        }
        command.wait().await
    }

    /// Lets the command and its background processes keep running.
    pub(super) fn release(mut self) {
        self.leave_output();
        self.guard = None;
    }

    /// Lets other processes read the output. Without a reader, the next line would end the command.
    fn leave_output(&mut self) {
        let pipes = [self.output.take_open(), self.errors.take_open()];
        for pipe in pipes.into_iter().flatten() {
            let mut reader = filtered("cat");
            reader.stdin(pipe).stdout(Stdio::null()).stderr(Stdio::null());
            if let Err(error) = join_group(&mut reader, 0).and_then(Command::spawn) {
                tracing::warn!(%error, "cannot read the output of a recovery");
            }
        }
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if self.survives {
            return;
        }
        let Some(guard) = &self.guard else { return };
        // Programs such as `timeout` make a group of their own.
        let started = self.command.id().map_or_default(descendants);
        // An error means that the processes have ended.
        let _ = self.command.start_kill();
        for process in started {
            kill(process);
        }
        if let Some(group) = guard.id() {
            kill_group(group);
        }
    }
}

/// How long the last output of a command is awaited after its end.
const REST_MAX: Duration = Duration::from_millis(50);
