//! Holds the lock of `quoratectl lock`, and stops the command before the lock expires. Linux only.

mod nodes;
mod running_command;

use std::ffi::OsString;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant, Lease};
use quorate_supervisor::internal::{KILL, LockedCommand, Received, Signals};
use rustix::process::Signal;
use serde_json::{Value, json};

use self::nodes::Nodes;
use self::running_command::RunningCommand;
use super::http_client::encode;
use super::{Api, Lock, pause};
use crate::exit::CommandError;

impl Lock {
    /// Returns the exit code of the command.
    pub(crate) fn run(self, api: &Api, launcher: &[OsString]) -> Result<u8, CommandError> {
        let ttl = self.ttl;
        // Find the nodes first, so that this doesn't use up the lock's TTL.
        let mut nodes = Nodes::of(api)?;
        let mut lease = Lease::new(ttl, BootClock.now());
        let acquired = nodes.acquire(&path(&self.name, "acquire"), ttl, self.wait)?;
        let begun = BootClock.now();
        let body = json!({ "fencing_token": acquired["fencing_token"] });
        let mut lock = HeldLock { name: &self.name, nodes, body };
        if !lease.is_fresh(BootClock.now()) {
            lock.extend(&mut lease, Duration::MAX)?;
        }
        if lease.is_lost() {
            return Err(CommandError::Failed(
                "the lock was lost immediately: raise --ttl".to_owned(),
            ));
        }
        let failed = |error: std::io::Error| CommandError::Failed(error.to_string());
        // If the parent ignores SIGCHLD, the exit code of a child is lost.
        let mut signals = Signals::new(&[Signal::CHILD]).map_err(failed)?;
        let token = acquired["fencing_token"].to_string();
        let started = RunningCommand::start(launcher, &self.command, &token, lease.until());
        let ended = match started {
            Ok(command) => {
                let until = begun + self.at_least;
                hold(command, until, lease, &mut signals, &mut lock)
            }
            Err(error) => Err(CommandError::Failed(format!("cannot start a process: {error}"))),
        };
        lock.release();
        Ok(u8::try_from(ended?).unwrap_or(u8::MAX))
    }
}

/// Runs this process as the supervisor, if it was started as one.
pub(crate) fn run_supervisor(arguments: &[OsString]) -> Option<Result<(), CommandError>> {
    let ended = LockedCommand::from_arguments(arguments)?.run();
    Some(ended.map_err(|error| match error.kind() {
        std::io::ErrorKind::InvalidInput => CommandError::Usage(error.to_string()),
        _ => CommandError::Failed(error.to_string()),
    }))
}

/// A lock that this process has acquired.
struct HeldLock<'a> {
    name: &'a str,
    nodes: Nodes,
    /// The body of the requests that extend and release it.
    body: Value,
}

impl HeldLock<'_> {
    /// Extends the lock, waiting at most `within`, and records the result in `lease`.
    fn extend(&mut self, lease: &mut Lease, within: Duration) -> Result<(), CommandError> {
        let sent = BootClock.now();
        lease.renewing(sent);
        let within = within.min(lease.renewal_timeout());
        let answer = self.nodes.call(&path(self.name, "extend"), &self.body, within)?;
        match answer["extended"].as_bool() {
            Some(true) => lease.renewed(sent),
            _ => lease.lose(),
        }
        Ok(())
    }

    /// Whether a node reports that the lock has ended before its lease, as after a forced release. This extends the
    /// lock, because the response to a release can't tell: a retried release finds the lock gone, too.
    fn has_ended_early(&mut self, lease: &mut Lease) -> bool {
        let left = lease.until().since(BootClock.now());
        if !left.is_zero() {
            // Without a response, the lease still shows that the lock has not expired.
            let _ = self.extend(lease, left.min(ANSWER_WITHIN));
        }
        lease.is_lost()
    }

    fn release(mut self) {
        // If this fails, the lock expires.
        let _ = self.nodes.call(&path(self.name, "release"), &self.body, ANSWER_WITHIN);
    }
}

fn path(lock: &str, action: &str) -> String {
    format!("/v1/locks/{}/{action}", encode(lock))
}

/// Extends the lock until the command has exited and the time `until` has come. Returns the exit code of the
/// command.
///
/// It writes no messages: if nobody reads them, a write may block or fail, and the command would outlive its lock.
fn hold(
    mut command: RunningCommand,
    until: Instant,
    mut lease: Lease,
    signals: &mut Signals,
    lock: &mut HeldLock<'_>,
) -> Result<i32, CommandError> {
    let failed = |error: std::io::Error| CommandError::Failed(error.to_string());
    let lost = || {
        let text = "the lock was lost before the command finished: no node extended it";
        Err(CommandError::Failed(text.to_owned()))
    };
    let mut is_lost = false;
    let mut is_asked_to_stop = false;
    let mut is_term_pending = false;
    let mut code = None;
    loop {
        if code.is_none() {
            code = command.code().map_err(failed)?;
            if code.is_some() && !is_lost {
                is_lost = lock.has_ended_early(&mut lease);
            }
        }
        // This is sent one iteration later, when the supervisor knows whether it received the same signal.
        if std::mem::take(&mut is_term_pending) {
            command.tell(Signal::TERM);
        }
        for Received { signal, is_typed, .. } in signals.arrived() {
            match signal {
                Signal::CHILD => continue,
                // A stopped command would later resume without its lock.
                Signal::TSTP => command.tell(Signal::CONT),
                // The terminal sends a key to the command, too, but not to all processes that it has started.
                _ if is_typed && command.gets_keys => command.tell(signal),
                _ => is_term_pending = true,
            }
            // A program such as `java` handles Ctrl-\ and keeps running.
            let keeps_running = signal == Signal::TSTP || (is_typed && signal == Signal::QUIT);
            if !keeps_running {
                is_asked_to_stop = true;
            }
        }
        let now = BootClock.now();
        match code {
            Some(_) if is_lost => return lost(),
            // This process was paused, and the supervisor has killed the command at the deadline.
            Some(KILLED) if now >= lease.until() => return lost(),
            Some(code) if now >= until || is_asked_to_stop || now >= lease.until() => {
                return Ok(code);
            }
            _ => {}
        }
        if now >= lease.until() {
            command.tell(KILL);
            while command.code().map_err(failed)?.is_none() {
                pause(POLL);
            }
            return lost();
        }
        // The command gets a tenth of the TTL to stop.
        let stop_at = lease.stop_at(lease.ttl() / 10);
        if now >= stop_at && !is_lost && code.is_none() {
            is_lost = true;
            command.tell(Signal::TERM);
        }
        // The request ends before the command must be stopped. If it fails, it is retried when it is due again.
        if now >= lease.renew_at()
            && !is_lost
            && lock.extend(&mut lease, stop_at.since(now).min(ANSWER_WITHIN)).is_ok()
        {
            command.extend(lease.until());
        }
        command.pause(POLL);
    }
}

/// The exit code of a command that has received SIGKILL.
const KILLED: i32 = 128 + 9;

/// How long the node may take to respond.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// How often to check the signals and the lease.
const POLL: Duration = Duration::from_millis(50);
