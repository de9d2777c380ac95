//! [`ProgramSpec`]: what a supervisor runs, and how it learns that.

use std::ffi::OsString;
use std::process::{Command, Stdio};
use std::time::Duration;

use quorate_core::millis;

/// The commands of a program, and the times for stopping it.
#[derive(Clone)]
#[expect(missing_debug_implementations, reason = "a command may contain a password")]
pub struct ProgramSpec {
    /// A shell command. Without one, only the stop command runs.
    pub command: Option<String>,
    /// A shell command that stops the program.
    pub stop_command: Option<String>,
    /// How long the program may take to stop in a planned move.
    pub stop_timeout: Duration,
    /// The lease of the primary.
    pub lease: Duration,
}

/// The first argument of a supervisor.
const NAME: &str = "supervise-program";

/// The commands are no arguments, because `pkill -f PROGRAM` must not hit the supervisor.
pub(super) const COMMAND: &str = "QUORATE_SUPERVISED_COMMAND";
pub(super) const STOP_COMMAND: &str = "QUORATE_SUPERVISED_STOP";

impl ProgramSpec {
    /// Makes `process` the supervisor of this program.
    pub(super) fn pass_to(&self, process: &mut Command) {
        process
            .arg(NAME)
            .args([self.stop_timeout, self.lease].map(|time| millis(time).to_string()));
        for (variable, command) in [(COMMAND, &self.command), (STOP_COMMAND, &self.stop_command)] {
            match command {
                Some(command) => process.env(variable, command),
                None => process.env_remove(variable),
            };
        }
    }

    /// `None` unless this process was started as a supervisor.
    pub(super) fn received(arguments: &[OsString]) -> Option<Self> {
        let [name, stop_timeout, lease] = arguments else { return None };
        let time = |text: &OsString| text.to_str()?.parse().ok().map(Duration::from_millis);
        (name == NAME).then_some(Self {
            command: std::env::var(COMMAND).ok(),
            stop_command: std::env::var(STOP_COMMAND).ok(),
            stop_timeout: time(stop_timeout)?,
            lease: time(lease)?,
        })
    }
}

/// The process for one of the two commands.
pub(super) fn shell(command: &str) -> Command {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", command]).env_remove(COMMAND).env_remove(STOP_COMMAND).stdin(Stdio::null());
    shell
}
