//! Adds the affected path to file system errors.

use std::io::{self, ErrorKind};
use std::path::Path;

use crate::disk::platform::advice;

/// Prefixes `error` with `path`, which is the data directory `directory` or a file in it. If
/// permission was denied, the message also suggests a command that fixes it.
pub(crate) fn with_path(error: io::Error, directory: &Path, path: &Path) -> io::Error {
    let kind = error.kind();
    let mut text = format!("{}: {error}", path.display());
    if kind == ErrorKind::PermissionDenied {
        text.push_str(&advice(directory, path));
    }
    io::Error::new(kind, text)
}
