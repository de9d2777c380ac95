//! The signals, limits and socket options that differ between operating systems.

use std::time::Duration;

pub(crate) use signals::{Hangup, Interrupt, Terminate, hangup, interrupt, terminate};
use socket2::Socket;

#[cfg(unix)]
mod signals {
    use std::io;

    pub(crate) use tokio::signal::unix::{
        Signal as Hangup, Signal as Interrupt, Signal as Terminate,
    };
    use tokio::signal::unix::{SignalKind, signal};

    pub(crate) fn terminate() -> io::Result<Terminate> {
        signal(SignalKind::terminate())
    }

    pub(crate) fn interrupt() -> io::Result<Interrupt> {
        signal(SignalKind::interrupt())
    }

    pub(crate) fn hangup() -> io::Result<Hangup> {
        signal(SignalKind::hangup())
    }
}

#[cfg(windows)]
mod signals {
    pub(crate) use tokio::signal::windows::{
        CtrlBreak as Terminate, CtrlC as Interrupt, CtrlClose as Hangup, ctrl_break as terminate,
        ctrl_c as interrupt, ctrl_close as hangup,
    };
}

/// The soft limit of open files of this process, if there is one.
#[cfg(unix)]
pub(crate) fn open_files_max() -> Option<u64> {
    rustix::process::getrlimit(rustix::process::Resource::Nofile).current
}

/// Windows has no such limit for handles.
#[cfg(windows)]
pub(crate) const fn open_files_max() -> Option<u64> {
    None
}

/// Limits the unsent data of a connection, and how long sent data may stay unacknowledged.
#[cfg(any(target_os = "linux", target_os = "android"))]
pub(crate) fn limit_pending_data(socket: &Socket, unacknowledged_max: Duration) {
    const UNSENT_MAX: u32 = 256 << 10;
    let _ = socket.set_tcp_notsent_lowat(UNSENT_MAX);
    let _ = socket.set_tcp_user_timeout(Some(unacknowledged_max));
}

/// Other systems keep their defaults, so a connection to a vanished host closes later.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
pub(crate) const fn limit_pending_data(_: &Socket, _: Duration) {}
