//! The boot id, paths and private files, which differ between operating systems.

use std::path::{Path, PathBuf};
use std::{fs, io};

/// An id that is unique for each boot of any machine, if the system has one.
#[cfg(not(target_os = "macos"))]
pub(crate) fn boot_id() -> Option<String> {
    Some(fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?.trim().to_owned())
}

#[cfg(target_os = "macos")]
pub(crate) fn boot_id() -> Option<String> {
    let mut sysctl = std::process::Command::new("/usr/sbin/sysctl");
    let output = sysctl.args(["-n", "kern.bootsessionuuid"]).output().ok()?;
    let id = String::from_utf8(output.stdout).ok()?.trim().to_owned();
    (output.status.success() && !id.is_empty()).then_some(id)
}

/// Creates a new file that only its owner can read.
#[cfg(unix)]
pub(crate) fn create_private(path: &Path) -> io::Result<fs::File> {
    use std::os::unix::fs::OpenOptionsExt as _;
    fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)
}

/// Returns `false` if all users have access to `file`. Otherwise it takes the access away from the group, if the file
/// belongs to this user.
#[cfg(unix)]
pub(crate) fn keep_private(file: &Path) -> io::Result<bool> {
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
    let metadata = fs::metadata(file)?;
    if metadata.mode() & 0o007 != 0 {
        return Ok(false);
    }
    // A mounted secret belongs to another user, and is readable through its group.
    if metadata.uid() == rustix::process::geteuid().as_raw() && metadata.mode() & 0o070 != 0 {
        // Kubernetes permits the group of a pod to read each file on its volume, at each start. On a read-only
        // volume this fails, and the group can only be that of the pod.
        let _ = fs::set_permissions(file, fs::Permissions::from_mode(0o600));
    }
    Ok(true)
}

#[cfg(windows)]
pub(crate) fn create_private(_: &Path) -> io::Result<fs::File> {
    Err(unsupported())
}

#[cfg(windows)]
pub(crate) fn keep_private(_: &Path) -> io::Result<bool> {
    Err(unsupported())
}

/// Without Unix file modes, nothing here could tell whether other users can read the keys.
#[cfg(windows)]
fn unsupported() -> io::Error {
    let text = "a keyring file is not supported on Windows: use the option cluster.keyring";
    io::Error::new(io::ErrorKind::Unsupported, text)
}

/// `path` as an absolute path, for a file that is used after the program may have changed its working directory.
pub(crate) fn anchored(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}
