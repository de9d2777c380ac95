//! [`Supervised`]: keeps the supervisor of `failover.command` informed of the lease, and logs what it reports.

use std::future::pending;
use std::io::{self, Write as _};
use std::process::{Command, ExitCode};
use std::time::Duration;

use quorate::config::Secret;
use quorate::internal::remove_secrets;
use quorate::{Config, Lock};
use quorate_core::{BootClock, Clock as _, Instant};
use quorate_supervisor::internal::{Program, ProgramOrder, ProgramSpec, Report, supervise_program};
use tokio::time::timeout;

/// Runs this process as the supervisor, if it was started as one.
pub(crate) fn run_supervisor() -> Option<ExitCode> {
    let arguments: Vec<_> = std::env::args_os().skip(1).collect();
    let Err(error) = supervise_program(&arguments)? else { return Some(ExitCode::SUCCESS) };
    let _ = writeln!(io::stderr(), "cannot run failover.command: {error}");
    Some(ExitCode::FAILURE)
}

/// Runs `failover.stop` once, to remove what a crash may have left behind.
pub(super) async fn clean_up(config: &Config) {
    if config.failover.stop.is_none() {
        return;
    }
    tracing::info!("running failover.stop, in case an earlier run has left something behind");
    // Many stop commands fail if nothing is running, so the health summary stays quiet.
    run_stop_command(config, &|text| tracing::warn!("{text}")).await;
}

/// Runs `failover.stop` without a program, and returns whether it succeeded.
pub(super) async fn run_stop_command(config: &Config, report: &(dyn Fn(&str) + Sync)) -> bool {
    let spec = ProgramSpec { command: None, ..program_spec(config) };
    let is_clean = async {
        let mut supervised = Supervised::start(&spec, None, report)?;
        supervised.finish(ProgramOrder::Stop).await?;
        io::Result::Ok(supervised.is_clean())
    };
    is_clean
        .await
        .inspect_err(|error| report(&format!("cannot run failover.stop: {error}")))
        .unwrap_or(false)
}

pub(super) fn program_spec(config: &Config) -> ProgramSpec {
    let text = |command: &Secret| command.reveal().to_owned();
    ProgramSpec {
        command: config.failover.command.as_ref().map(text),
        stop_command: config.failover.stop.as_ref().map(text),
        stop_timeout: config.failover.stop_timeout,
        lease: config.failover_policy().lease(),
    }
}

pub(super) struct Supervised<'a> {
    program: Program,
    /// The role; `None` if no program runs.
    lock: Option<&'a Lock>,
    /// When the role is lost unless it is extended.
    until: Instant,
    report_stop_failure: &'a (dyn Fn(&str) + Sync),
    exit_code: Option<i32>,
    /// Whether the stop command has succeeded, if there is one; `None` until the supervisor has finished.
    is_clean: Option<bool>,
}

impl<'a> Supervised<'a> {
    pub(super) fn start(
        spec: &ProgramSpec,
        lock: Option<&'a Lock>,
        report_stop_failure: &'a (dyn Fn(&str) + Sync),
    ) -> io::Result<Self> {
        let program = Program::start(spec, |process| set_environment(process, lock))?;
        let until = if lock.is_some() { BootClock.now() } else { Instant::FAR };
        Ok(Self { program, lock, until, report_stop_failure, exit_code: None, is_clean: None })
    }

    /// Gives `order` until `event`. Returns `None` if all processes end first.
    pub(super) async fn until<T>(
        &mut self,
        order: ProgramOrder,
        event: impl Future<Output = T>,
    ) -> io::Result<Option<T>> {
        tokio::pin!(event);
        while !self.program.has_ended()? {
            self.tell(order);
            while let Some(report) = self.program.report() {
                self.note(report);
            }
            // What happens to a program that has exited is no news.
            if self.exit_code.is_some() {
                tokio::time::sleep(POLL).await;
            } else if let Ok(output) = timeout(POLL, &mut event).await {
                return Ok(Some(output));
            }
        }
        Ok(None)
    }

    /// Gives `order`, and waits until all processes have ended.
    pub(super) async fn finish(&mut self, order: ProgramOrder) -> io::Result<()> {
        self.until(order, pending::<()>()).await.map(drop)
    }

    /// Why the processes have ended without an order. `None` if the supervisor has stopped them, as it does when the lease
    /// runs out.
    pub(super) fn failure(&self) -> Option<io::Error> {
        Some(io::Error::other(match self.exit_code {
            Some(0) => {
                "failover.command exited with code 0; if nobody stopped it, keep it in the foreground".to_owned()
            }
            Some(code) => format!("failover.command exited with code {code}"),
            None if self.is_clean.is_some() => return None,
            None => "the supervisor of failover.command was killed".to_owned(),
        }))
    }

    /// Whether the stop sequence has run to its end, and left nothing behind.
    pub(super) fn is_clean(&self) -> bool {
        self.is_clean == Some(true)
    }

    fn tell(&mut self, mut order: ProgramOrder) {
        match self.lock.map(held_until) {
            Some(Some(until)) => self.until = until,
            Some(None) => order = ProgramOrder::Abort,
            None => {}
        }
        self.program.tell(order, self.until);
    }

    fn note(&mut self, report: Report) {
        match report {
            Report::Exited(code) => self.exit_code = Some(code),
            Report::Ended { is_clean } => self.is_clean = Some(is_clean),
            Report::StopFailed(code) => (self.report_stop_failure)(&format!(
                "failover.stop exited with code {code}: check that nothing of the program is left, and let that command \
                 succeed if there is nothing to stop"
            )),
            Report::StopTimedOut => (self.report_stop_failure)(
                "failover.stop did not finish in time, and was killed: check that nothing of the program is left",
            ),
            Report::Overdue => tracing::warn!(
                "failover.command has not exited in time, so all its processes get SIGTERM. In a script, start the \
                 program with `exec`; for a slow program, raise failover.stop_timeout"
            ),
            Report::Killed => {
                tracing::warn!("failover.command has not exited after SIGTERM, and is killed");
            }
            Report::Denied => tracing::error!(
                "a process of failover.command runs as another user, and can't be signalled: stop it with failover.stop"
            ),
        }
    }
}

fn set_environment(process: &mut Command, lock: Option<&Lock>) {
    // Only `quorated` reports to systemd.
    process.env_remove("NOTIFY_SOCKET");
    remove_secrets(process);
    process.envs(lock.map(|lock| ("QUORATE_LOCK_TOKEN", lock.token().to_string())));
}

/// When the role is lost unless it is extended; `None` if it is lost already.
fn held_until(lock: &Lock) -> Option<Instant> {
    // In this order, a pause of the process can only make the result earlier.
    let now = BootClock.now();
    let left = lock.until().saturating_duration_since(tokio::time::Instant::now());
    (!left.is_zero()).then(|| now + left)
}

/// How often the supervisor is checked and told the deadline.
const POLL: Duration = Duration::from_millis(20);
