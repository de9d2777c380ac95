//! [`HandOver`]: the user's command that takes a backup off this machine.

use std::io;
use std::path::{self, Path};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use quorate_core::{BootClock, Clock as _};
use serde::{Deserialize, Serialize};

use crate::exit::CommandError;
use crate::online::pause;

/// A command for bash, which gets the file as its first argument. It has no `Debug`, because it may hold a password.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct HandOver(String);

impl TryFrom<String> for HandOver {
    type Error = &'static str;

    /// Tools differ in where they take the file, and a command that ignores it could succeed without making a copy.
    fn try_from(text: String) -> Result<Self, Self::Error> {
        if ["$1", "${1", "$@"].iter().any(|argument| text.contains(argument)) {
            return Ok(Self(text));
        }
        Err(
            r#"the command must name the file as "$1". Put it in single quotes, as in './ship.sh "$1"' or 'rclone copy "$1" remote:backups'"#,
        )
    }
}

impl HandOver {
    pub(crate) fn text(&self) -> &str {
        &self.0
    }

    pub(super) fn run(&self, file: &Path) -> Result<(), CommandError> {
        let why = match self.run_within(RUN_MAX, file) {
            Ok(status) if status.success() => return Ok(()),
            Ok(status) => status.to_string(),
            Err(error) => format!("bash: {error}"),
        };
        Err(CommandError::Failed(format!(
            "the command of --then has failed ({why}), so the backup is not completed. {} is verified, but may be the \
             only copy",
            file.display()
        )))
    }

    fn run_within(&self, limit: Duration, file: &Path) -> io::Result<ExitStatus> {
        // Not every `sh` has `pipefail`, without which `gpg <"$1" | ssh ..` would succeed with an empty copy.
        let mut command = Command::new("bash");
        command.args(["-e", "-o", "pipefail", "-c", &self.0, "bash"]);
        // A relative path could look like an option or like `HOST:FILE`, and would be wrong after `cd`.
        command.arg(path::absolute(file)?);
        let mut child = command.env_remove("QUORATE_TOKEN").stdin(Stdio::null()).spawn()?;
        let end = BootClock.now() + limit;
        while BootClock.now() < end {
            if let Some(status) = child.try_wait()? {
                return Ok(status);
            }
            pause(Duration::from_millis(20));
        }
        child.kill()?;
        child.wait()?;
        Err(io::Error::other(format!(
            "it has not ended within {}",
            humantime::format_duration(limit)
        )))
    }
}

/// Enough for the largest state at 4 Mbit/s. A command that hangs must not keep tomorrow's backup from starting.
const RUN_MAX: Duration = Duration::from_secs(6 * 3_600);

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_command_that_hangs_is_ended() {
        let command = HandOver("exec sleep 600 # $1".to_owned());
        let error = command.run_within(Duration::from_millis(30), Path::new("file")).unwrap_err();
        assert_eq!(error.to_string(), "it has not ended within 30ms");
    }
}
