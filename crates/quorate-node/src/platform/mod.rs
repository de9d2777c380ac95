//! What `quorated` does differently on each operating system.

use std::io;
use std::process::Command;

#[cfg(unix)]
pub(crate) mod file_limit;
#[cfg(unix)]
pub(crate) mod pid_one;
#[cfg(unix)]
pub(crate) mod systemd;

/// Replaces this process with `command`. Returns only if that fails.
#[cfg(unix)]
pub(crate) fn exec(command: &mut Command) -> io::Error {
    std::os::unix::process::CommandExt::exec(command)
}

/// Always fails. A child process would be no substitute, because it would outlive a kill of this one.
#[cfg(windows)]
pub(crate) fn exec(_: &mut Command) -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "Windows cannot replace a running process")
}

/// Windows has no limit of open files to raise.
#[cfg(windows)]
pub(crate) mod file_limit {
    pub(crate) const fn raise() {}
}

/// Windows has no process that must reap orphans.
#[cfg(windows)]
pub(crate) mod pid_one {
    pub(crate) const fn run() -> Option<std::process::ExitCode> {
        None
    }
}

/// Windows has no systemd to report to.
#[cfg(windows)]
pub(crate) mod systemd {
    pub(crate) async fn extend_start() {
        std::future::pending::<()>().await;
    }

    pub(crate) async fn report(_: quorate::Node) {}

    pub(crate) const fn stopping() {}
}
