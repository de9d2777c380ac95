//! Errors of the file system, with the path that they concern.

use std::io::{self, ErrorKind};
use std::path::Path;

use crate::disk::platform::advice;

/// `error` with the path of the file `path`, which is the data directory `directory` or in it. If this user
/// may not use the file, the text also has the command that helps.
pub(crate) fn with_path(error: io::Error, directory: &Path, path: &Path) -> io::Error {
    let kind = error.kind();
    let mut text = format!("{}: {error}", path.display());
    if kind == ErrorKind::PermissionDenied {
        text.push_str(&advice(directory, path));
    }
    io::Error::new(kind, text)
}
