//! How a program starts itself again.

use std::ffi::OsString;

/// The command line that starts the running executable, even if an upgrade has replaced its file. It is empty if the
/// system can't tell.
pub fn own_launcher() -> Vec<OsString> {
    let own = std::fs::read_link("/proc/self/exe").map(|_| "/proc/self/exe".into());
    own.or_else(|_| std::env::current_exe()).map_or_default(|path| vec![path.into()])
}
