//! [`Guard`]: a shell that stops the program if the supervisor is killed. The supervisor has the same executable as
//! `quorated`, so one `kill` may hit both.

use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt as _;
use std::process::{ChildStdin, Command, Stdio};
use std::time::Duration;

use rustix::process::Pid;

use super::spec::{COMMAND, STOP_COMMAND};

/// It waits for the end of its input, and then signals its process group, which the program has joined.
pub(super) struct Guard {
    input: Option<ChildStdin>,
    group: Pid,
}

impl Guard {
    /// The guard leaves `grace` between the first step and SIGKILL, and keeps `socket` open until then. Call this before the
    /// supervisor adopts orphans, so that the guard doesn't count as a part of the program.
    pub(super) fn start(grace: Duration, socket: OwnedFd) -> io::Result<Self> {
        let script = format!(
            r#"trap '' HUP INT TERM; exec 3<&0
            set -- "${STOP_COMMAND}"; unset {COMMAND} {STOP_COMMAND}
            {{
                read -r _ <&3 && exit
                if [ "$1" ]; then /bin/sh -c "$1" >&2 & else kill -TERM 0; fi
                sleep {}
                kill -KILL 0
            }} &"#,
            grace.as_secs_f64()
        );
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &script]).stdin(Stdio::piped()).stdout(socket).process_group(0);
        let mut shell = shell.spawn()?;
        let guard = Self { input: shell.stdin.take(), group: Pid::from_child(&shell) };
        shell.wait()?;
        Ok(guard)
    }

    pub(super) const fn group(&self) -> Pid {
        self.group
    }

    /// Lets the guard exit, because the program has ended.
    pub(super) fn dismiss(self) {
        if let Some(mut input) = self.input {
            // An error means that somebody has killed it.
            let _ = input.write_all(b"\n");
        }
    }
}
