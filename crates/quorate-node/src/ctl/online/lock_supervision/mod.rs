//! Holds the lock of `quoratectl lock`, and stops the command before the lock expires. Linux only.

mod lock_deadline;
mod locked_command;
mod process_groups;
mod running_command;
mod signals;

use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant, Lease};
use rustix::process::Signal;
use serde_json::{Value, json};

use self::locked_command::KILL;
pub(crate) use self::locked_command::LockedCommand;
use self::running_command::RunningCommand;
use self::signals::{Received, Signals};
use super::http_client::encode;
use super::{Api, Lock, pause};
use crate::exit::CommandError;

impl Lock {
    pub(crate) fn run(self, api: &Api) -> Result<(), CommandError> {
        let ttl = Duration::from_secs(self.ttl);
        let path = |action: &str| format!("/v1/locks/{}/{action}", encode(&self.name));
        // First, because the time of a held lock runs.
        let mut nodes = Nodes::of(api);
        let mut lease = Lease::new(ttl, BootClock.now());
        let lock = nodes.acquire(&path("acquire"), ttl, Duration::from_secs(self.wait))?;
        let begun = BootClock.now();
        let body = json!({ "lock_id": lock["lock_id"] });
        let mut extend = |lease: &mut Lease, within: Duration| {
            let sent = BootClock.now();
            lease.renewing(sent);
            let answer = nodes.call(&path("extend"), &body, within.min(lease.renewal_timeout()))?;
            match answer["extended"].as_bool() {
                Some(true) => lease.renewed(sent),
                _ => lease.lose(),
            }
            Ok(())
        };
        if !lease.is_fresh(BootClock.now()) {
            extend(&mut lease, Duration::MAX)?;
        }
        if lease.is_lost() {
            return Err(CommandError::Failed(
                "the lock was lost immediately: raise --ttl".to_owned(),
            ));
        }
        let failed = |error: std::io::Error| CommandError::Failed(error.to_string());
        // If the parent ignores SIGCHLD, the exit code of a child is lost.
        let mut signals = Signals::new(&[Signal::CHILD]).map_err(failed)?;
        let token = lock["fencing_token"].to_string();
        let started = RunningCommand::start(&self.command, &token, lease.until());
        let ended = match started {
            Ok(command) => {
                let until = begun + Duration::from_secs(self.at_least);
                hold(command, until, lease, &mut signals, &mut extend)
            }
            Err(error) => Err(CommandError::Failed(format!("cannot start a process: {error}"))),
        };
        // If this fails, the lock expires.
        let _ = nodes.call(&path("release"), &body, ANSWER_WITHIN);
        match ended? {
            0 => Ok(()),
            code => std::process::exit(code),
        }
    }
}

/// The nodes of the cluster. If one does not answer, the next one is asked.
struct Nodes(Vec<Api>);

impl Nodes {
    /// The nodes of `api`, and the others that they know.
    fn of(api: &Api) -> Self {
        let known = api.get("/v1/members").unwrap_or_default();
        let members = known["members"].as_array().into_iter().flatten();
        let members = members.filter(|member| member["node_id"] != known["meta"]["node"]);
        let addresses = members.filter_map(|member| member["api_address"].as_str());
        let others = addresses.map(|address| api.at(address));
        Self(api.nodes().chain(others).collect())
    }

    /// Acquires a lock within `wait`. Its TTL begins after this call.
    fn acquire(
        &mut self,
        path: &str,
        ttl: Duration,
        wait: Duration,
    ) -> Result<Value, CommandError> {
        let end = BootClock.now() + wait;
        // A later attempt gets the lock that an earlier one got without an answer.
        let owner = owner();
        let mut attempts = 0;
        loop {
            attempts += 1;
            let wait = end.since(BootClock.now()).min(WAIT_MAX);
            let ttl = ttl.as_millis() as u64;
            let timeout = wait.as_millis() as u64;
            let body = json!({ "ttl_ms": ttl, "timeout_ms": timeout, "owner": owner });
            match self.0[0].call("POST", path, Some(&body), wait + ANSWER_WITHIN) {
                // A second try without a wait could run a short command again.
                Err(CommandError::Held(_)) if BootClock.now() < end => {}
                Err(CommandError::Later(_) | CommandError::Unknown(_))
                    if attempts < self.0.len() || BootClock.now() < end => {}
                answer => return answer,
            }
            self.0.rotate_left(1);
            pause(POLL);
        }
    }

    /// Asks one node after the other until one answers, for `within` in all.
    fn call(&mut self, path: &str, body: &Value, within: Duration) -> Result<Value, CommandError> {
        let end = BootClock.now() + within;
        // Without the last one, which is tried outside of the loop.
        for _ in 1..self.0.len() {
            let left = end.since(BootClock.now());
            if let Ok(answer) = self.0[0].call("POST", path, Some(body), left / 2) {
                return Ok(answer);
            }
            self.0.rotate_left(1);
        }
        self.0[0].call("POST", path, Some(body), end.since(BootClock.now()).max(POLL))
    }
}

/// Extends the lock until the command has ended and the time `until` has come. Returns the exit code of the
/// command.
///
/// It writes no messages: if nobody reads them, a write may block or fail, and the command would outlive its lock.
fn hold(
    mut command: RunningCommand,
    until: Instant,
    mut lease: Lease,
    signals: &mut Signals,
    extend: &mut impl FnMut(&mut Lease, Duration) -> Result<(), CommandError>,
) -> Result<i32, CommandError> {
    let failed = |error: std::io::Error| CommandError::Failed(error.to_string());
    let lost = || {
        let text = "the lock was lost before the command finished: no node extended it";
        Err(CommandError::Failed(text.to_owned()))
    };
    let mut is_lost = false;
    let mut is_asked = false;
    let mut is_signalled = false;
    let mut code = None;
    loop {
        if code.is_none() {
            code = command.code().map_err(failed)?;
        }
        // One turn later: by then the supervisor knows whether it has got the same signal.
        if std::mem::take(&mut is_signalled) {
            command.tell(Signal::TERM);
        }
        for Received { signal, is_typed, .. } in signals.arrived() {
            if signal == Signal::CHILD {
                continue;
            }
            // The terminal sends a key to the command, too, but not to all processes that it has started.
            match signal {
                // A stopped command would go on without its lock.
                Signal::TSTP => command.tell(Signal::CONT),
                _ if is_typed && command.gets_keys => command.tell(signal),
                _ => is_signalled = true,
            }
            // A program such as `java` answers Ctrl-\ and goes on.
            is_asked |= signal != Signal::TSTP && !(is_typed && signal == Signal::QUIT);
        }
        let now = BootClock.now();
        match code {
            Some(_) if is_lost => return lost(),
            Some(code) if now >= until || is_asked || now >= lease.until() => {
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
        // The request ends before the command must be stopped. If it fails, it is repeated when it is due again.
        if now >= lease.renew_at()
            && !is_lost
            && extend(&mut lease, stop_at.since(now).min(ANSWER_WITHIN)).is_ok()
        {
            command.extend(lease.until());
        }
        pause(POLL);
    }
}

/// This process among all machines, as `GET /v1/locks` shows it.
fn owner() -> String {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let random = RandomState::new().build_hasher().finish();
    format!("quoratectl on {host}, process {}, {random:016x}", std::process::id())
}

/// The longest wait of one call.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// How long the node may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// How often the end of the command is checked.
const POLL: Duration = Duration::from_millis(50);
