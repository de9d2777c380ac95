//! `quoratectl lock`: runs a command while it holds a lock.

use std::time::Duration;

use clap::Args;

use crate::duration;

/// Runs a command while holding a lock, so that no two machines run it at the same time
///
///   quoratectl lock nightly -- /usr/local/bin/report
///   quoratectl lock nightly --at-least 1m -- /usr/local/bin/report   # from cron on several machines
///   sudo quoratectl lock nightly -- /usr/local/bin/report            # not `.. -- sudo /usr/local/bin/report`
///
/// The command finds the fencing token in `QUORATE_LOCK_TOKEN`. If no node extends the lock, the command
/// gets SIGTERM, and SIGKILL before another machine can have the lock. If the lock turns out to be gone
/// already, as after a forced release, the command gets SIGKILL at once. If quoratectl gets SIGTERM, SIGINT,
/// SIGQUIT or SIGHUP, the command gets SIGTERM, and the lock is held until it has exited. Ctrl-C and
/// Ctrl-\ in a terminal act on the command as without quoratectl; Ctrl-Z does nothing, because a stopped
/// command would lose its lock. A command that is started with `&` cannot read the terminal. All this
/// includes the processes that the command has started: those in the background get SIGTERM when the
/// command exits. Start a service that must keep running through its manager, as `systemctl start` does.
/// quoratectl exits with the code of the command; with 1 if the lock was lost or stayed taken.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Lock {
    /// The name of the lock
    pub(super) name: String,
    /// How long to wait for the lock, such as 5s or 10m; a plain number means seconds
    // One request waits for at most 60 s, so a longer wait rejoins the end of the queue every minute.
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = duration::parse)]
    pub(super) wait: Duration,
    /// The TTL: the lock expires this long after this machine dies
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration::within(3..=86_400))]
    pub(super) ttl: Duration,
    /// Hold the lock for at least this long; choose more than the clock skew between the machines
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = duration::parse)]
    pub(super) at_least: Duration,
    /// The command and its arguments
    #[arg(required = true, last = true)]
    pub(super) command: Vec<String>,
}

#[cfg(not(target_os = "linux"))]
impl Lock {
    /// Only Linux lets a process adopt the orphans of its command, and tells it when its parent dies.
    pub(crate) fn run(
        self,
        _: &super::Api,
        _: &[std::ffi::OsString],
    ) -> Result<u8, crate::exit::CommandError> {
        Err(crate::exit::CommandError::Refused(
            "`quoratectl lock` needs Linux: on this system the command's child processes could outlive the \
             lock. Nothing was started; take the lock in your program instead"
                .to_owned(),
        ))
    }
}
